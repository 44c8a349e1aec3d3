"""What a node finds out about its own disk, on real folders."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from clussvc.membership.fitness import Abilities
from clussvc.service import abilities
from clussvc.service.abilities import MEMBER_BYTES, NEWCOMER_BYTES, AbilityWatcher, try_to_write
from laboratory.lab import eventually

REPOSITORY = Path(__file__).resolve().parents[3]
ON_A_SMALL_DISK = f"""
import subprocess, sys
from pathlib import Path
from clussvc.service.abilities import try_to_write
folder = Path(sys.argv[1])
subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "none", folder], check=True)
print(repr(try_to_write(folder / "run", {MEMBER_BYTES})))
print(try_to_write(folder / "run", {NEWCOMER_BYTES}))
subprocess.run(["mount", "-o", "remount,ro", folder], check=True)
print(try_to_write(folder / "run", {MEMBER_BYTES}))
"""


def test_what_was_written_to_try_is_removed(tmp_path: Path) -> None:
    assert try_to_write(tmp_path / "run", NEWCOMER_BYTES) == ""
    assert list((tmp_path / "run").iterdir()) == []


def test_a_file_in_the_way_is_named(tmp_path: Path) -> None:
    (tmp_path / "run").write_text("")

    assert str(tmp_path / "run") in try_to_write(tmp_path / "run", MEMBER_BYTES)


@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")
def test_a_disk_that_is_nearly_full_is_enough_for_a_member_alone(tmp_path: Path) -> None:
    """And one that may only be read is enough for nobody."""
    done = subprocess.run(
        ["unshare", "--mount", sys.executable, "-c", ON_A_SMALL_DISK, str(tmp_path)],
        cwd=REPOSITORY,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    member, newcomer, read_only = done.stdout.splitlines()
    assert member == "''"
    assert newcomer.endswith("No space left on device")
    assert read_only.endswith("Read-only file system")


def test_a_write_that_does_not_end_is_noticed_and_so_is_its_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(abilities, "STUCK_S", 0.2)
    monkeypatch.setattr(abilities, "WRITE_AGAIN_S", 0.05)
    answers = threading.Event()
    monkeypatch.setattr(abilities.os, "fdatasync", lambda descriptor: answers.wait(60))
    told: list[Abilities] = []
    watcher = AbilityWatcher(
        tmp_path / "run",
        unreached=lambda: {2: "no answer"},
        is_member=lambda: False,
        tell=lambda event: told.append(event.abilities),
    )
    watcher.start()
    try:
        eventually(lambda: told and told[-1].stuck, "the core is told that the disk hangs")
        assert told[-1].unwritable
        assert told[-1].unreached == {2: "no answer"}
        answers.set()
        eventually(lambda: not told[-1].unwritable and not told[-1].stuck, "and that it answers again")
    finally:
        answers.set()
        watcher.stop()
