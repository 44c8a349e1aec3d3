"""A program starts with nothing of its parent but what it was given."""

from __future__ import annotations

import os
import signal

import pytest

from clussvc.system.process.launch import Launch
from clussvc.system.process.spawn import spawn


def output_of(argv, directory="/", **environment):
    reader, writer = os.pipe()
    with open(reader) as output:
        try:
            pid = spawn(Launch(argv=argv, directory=str(directory), environment=environment), writer)
        finally:
            os.close(writer)
        text = output.read()
    os.waitpid(pid, 0)
    return pid, text


def test_it_gets_its_arguments_directory_and_environment(tmp_path):
    _, text = output_of(["/bin/sh", "-c", 'cat; echo "$0 $WORD $PWD" >&2', "één"], tmp_path, WORD="a=b")

    assert f"één a=b {tmp_path}\n" == text


@pytest.mark.safety
def test_it_inherits_no_descriptor():
    with open(os.devnull) as secret:
        os.dup2(secret.fileno(), 987, inheritable=True)
        try:
            _, text = output_of(["/bin/ls", "/proc/self/fd"])
        finally:
            os.close(987)

    assert ["0", "1", "2", "3"] == text.split()  # The last is the directory that ls reads.


def test_it_leads_a_session_and_ignores_no_signal():
    assert signal.getsignal(signal.SIGPIPE) is signal.SIG_IGN

    pid, text = output_of(["/bin/grep", "-E", "^(NSsid|SigIgn)", "/proc/self/status"])

    assert ["NSsid:", str(pid), "SigIgn:", "0" * 16] == text.split()


@pytest.mark.parametrize(
    ("argv", "directory", "environment", "error"),
    [
        (["/missing"], "/", {}, FileNotFoundError),
        (["/bin/true"], "/missing", {}, FileNotFoundError),
        (["/bin/true", "a\0b"], "/", {}, ValueError),
        (["/bin/true"], "/", {"A=B": "c"}, ValueError),
    ],
)
def test_a_bad_request_starts_nothing(argv, directory, environment, error):
    with pytest.raises(error):
        output_of(argv, directory, **environment)
