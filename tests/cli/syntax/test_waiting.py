"""Commands wait for their result when they are typed at a terminal, and not in scripts."""

import os
import shlex
import subprocess
import sys

import pytest

from clussvc.plugin.commands.session import UsageError
from cluster_cli.verbs.session import LinuxSession

PROBE = "import sys; from cluster_cli.verbs.waiting import waits_by_default; sys.exit(40 + waits_by_default())"
COMMAND = shlex.join([sys.executable, "-c", PROBE])
QUERY = {"output": "text", "cluster": None, "socket": None}


@pytest.mark.parametrize(
    ("typed", "waits"),
    [
        (COMMAND, True),
        (f"timeout 60 {COMMAND}", True),
        (f"{COMMAND} </dev/null", True),
        (f"{COMMAND} >/dev/null", False),
        (f"CLUSSVC_WAIT=no {COMMAND}", False),
        ("./script", False),
        ("bash -eu script -c", False),
        ("CLUSSVC_WAIT=yes ./script >/dev/null", True),
    ],
    ids=["typed", "wrapped", "input", "redirected", "declined", "script", "script-with-options", "requested"],
)
def test_only_a_typed_command_waits(tmp_path, monkeypatch, typed, waits):
    monkeypatch.delenv("CLUSSVC_WAIT", raising=False)
    script = tmp_path / "script"
    script.write_text(f"#!/bin/sh\n{COMMAND}\nexit $?\n")
    script.chmod(0o755)
    keyboard, terminal = os.openpty()
    try:
        os.write(keyboard, f"unset HISTFILE; {typed}; exit $?\n".encode())
        shell = ["setsid", "--ctty", "--wait", "bash", "--norc"]
        exit_code = subprocess.call(shell, stdin=terminal, stdout=terminal, stderr=terminal, cwd=tmp_path, timeout=60)
    finally:
        os.close(keyboard)
        os.close(terminal)

    assert exit_code == 40 + waits


@pytest.mark.parametrize(
    ("options", "limits"),
    [
        ({"wait": False}, (None, 10)),
        ({"wait": True}, (None, None)),
        ({"wait": False, "timeout": 5}, (5, 5)),
        ({"wait": False, "no_wait": True}, (0, 0)),
        ({"wait": False, "dry_run": True}, (10, 10)),
        ({}, (10, 10)),
    ],
)
def test_options_override_the_default_and_steps_keep_their_limits(monkeypatch, options, limits):
    monkeypatch.setenv("CLUSSVC_WAIT", "yes")
    session = LinuxSession(QUERY | options)

    assert (session.limit_s(10), session.bounded_limit_s(10)) == limits


def test_a_mistyped_variable_is_refused(monkeypatch):
    monkeypatch.setenv("CLUSSVC_WAIT", "60")

    with pytest.raises(UsageError, match="yes or no"):
        LinuxSession(QUERY | {"wait": False})
