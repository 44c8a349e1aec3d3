"""Finding processes by the markers in their environment."""

import os
import subprocess
from contextlib import contextmanager

import pytest

from clussvc.system.process import tree


@contextmanager
def running(argv, environment):
    with subprocess.Popen(argv, env=environment) as process:
        try:
            yield process.pid
        finally:
            process.kill()


@pytest.mark.parametrize(
    "selector",
    [
        pytest.param(lambda run: tree.tree_of(tuple, f"{tree.RUN_MARKER}={run}"), id="one tree"),
        pytest.param(lambda run: tree.everything_of(run, own=False), id="leftovers"),
    ],
)
def test_a_process_is_found_while_it_starts_another_program(tmp_path, selector):
    """During execve(2), /proc shows an empty environment. This process does little else."""
    script = tmp_path / "again"
    script.write_text('exec /bin/sh "$0"\n')
    select = selector(str(tmp_path))

    with running(["/bin/sh", script], {tree.RUN_MARKER: str(tmp_path)}) as pid:
        missed = [scan for scan in range(100) if pid not in select(tree.list_processes())]

    assert missed == []


def test_a_process_without_an_environment_is_not_waited_for(tmp_path, monkeypatch):
    with subprocess.Popen(["/bin/cat"], env={}, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
        process.stdin.write(b"x")
        assert os.read(process.stdout.fileno(), 1) == b"x"
        only = {process.pid: tree.list_processes()[process.pid]}
        monkeypatch.setattr(tree.time, "sleep", lambda _: pytest.fail("the scan has waited"))

        assert tree.tree_of(tuple, f"{tree.RUN_MARKER}={tmp_path}")(only) == set()
