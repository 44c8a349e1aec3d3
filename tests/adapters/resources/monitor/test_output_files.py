"""Endless output does not fill the disk."""

from __future__ import annotations

import itertools
import os
import subprocess
from pathlib import Path

from clussvc.model.states import ResourceState
from clussvc.resources.monitor.process.output_files import BYTES_MAX, KEPT_BYTES, OutputFiles
from tests.adapters.resources.conftest import Driver, spec, wait_until

NOISY = """
import threading
def shout():
    while True:
        print("x" * 10_000, flush=True)
def online(resource):
    threading.Thread(target=shout, daemon=True).start()
def looks_alive(resource):
    return True
is_alive = looks_alive
"""


def test_the_output_of_scripts_and_programs_is_truncated(driver: Driver, tmp_path: Path) -> None:
    """Each prints several times the size limit, and its file shrinks repeatedly."""
    (tmp_path / "noisy.py").write_text(NOISY)
    noisy = spec("s", "Generic Script", ScriptFilepath=f"{tmp_path}/noisy.py")
    assert ResourceState.ONLINE is driver.online(noisy).state
    for log, name in ((tmp_path / "run" / "monitor.log", "s"), (tmp_path / "run" / "log" / "yes.log", "yes")):
        if name == "yes":
            driver.online(spec(name, "Generic Application", CommandLine="yes"))
        sizes = [0]

        def was_cut(log: Path = log, sizes: list[int] = sizes) -> bool:
            if log.exists():
                sizes.append(log.stat().st_size)
            return sum(now < before for before, now in itertools.pairwise(sizes)) >= 3

        wait_until(was_cut, f"{log} is cut again and again")


def test_the_output_of_a_daemon_left_by_a_command_is_truncated(tmp_path: Path) -> None:
    """The unnamed file is kept as long as the daemon has it open."""
    outputs = OutputFiles(tmp_path)
    (tmp_path / "log").mkdir()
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
