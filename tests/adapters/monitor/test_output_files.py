"""Endless output does not fill the disk."""

from __future__ import annotations

import itertools
import os
import subprocess
from pathlib import Path

from clussvc.model.states import ResourceState
from clussvc.monitor.process.output_files import BYTES_MAX, KEPT_BYTES, OutputFiles
from tests.adapters.resources.conftest import Driver, spec, wait_until

NOISY = """
import os, threading
def shout():
    while True:
        os.write(1, b"x" * 10_000)
def online(resource):
    threading.Thread(target=shout, daemon=True).start()
def looks_alive(resource):
    return True
is_alive = looks_alive
"""


def test_what_a_script_writes_to_the_descriptor_of_the_monitor_is_truncated(driver: Driver, tmp_path: Path) -> None:
    (tmp_path / "noisy.py").write_text(NOISY)
    noisy = spec("s", "Generic Script", ScriptFilepath=f"{tmp_path}/noisy.py")
    assert ResourceState.ONLINE is driver.online(noisy).state
    sizes = [0]

    def was_cut() -> bool:
        sizes.append((tmp_path / "run" / "monitor.log").stat().st_size)
        return sum(now < before for before, now in itertools.pairwise(sizes)) >= 3

    wait_until(was_cut, "monitor.log is cut again and again")


def test_the_output_of_a_daemon_left_by_a_command_is_truncated(tmp_path: Path) -> None:
    """The unnamed file is kept as long as the daemon has it open."""
    outputs = OutputFiles(tmp_path)
    output, theirs = outputs.begin()
    shout = f"head -c {BYTES_MAX + 1} /dev/zero; exec sleep 1000"
    with subprocess.Popen(["sh", "-c", shout], stdout=theirs) as daemon:
        os.close(theirs)
        outputs.end(output)
        try:
            assert not output.closed
            wait_until(lambda: os.fstat(output.fileno()).st_size > BYTES_MAX, "the daemon has printed")
            outputs.trim()
            assert KEPT_BYTES == os.fstat(output.fileno()).st_size
        finally:
            daemon.kill()
    outputs.trim()
    assert output.closed
