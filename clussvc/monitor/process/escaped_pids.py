"""Record of orphaned resource processes that have left the monitor's cgroups, kept for the next monitor.

A login session, which su(1) may open, and a container move their processes to other cgroups. While this monitor lives
they are its descendants, and their tags identify their resource. If it is killed, the next monitor recognises them by
pid and start time within the same boot, and finds their descendants through them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from pathlib import Path

from clussvc.system.files import replace_file
from clussvc.system.process.procfs import boot_id
from clussvc.system.process.tree import started_at


class EscapedPids:
    """The record in one monitor's directory. Use it from one thread at a time."""

    def __init__(self, run_dir: Path) -> None:
        self._file = run_dir / "strays"
        self._left = self._read()
        """The processes left by crashed monitors, with their start times."""
        self._recorded = dict(self._left)

    def left(self) -> set[int]:
        """Return the processes left by crashed monitors that are still alive."""
        return {pid for pid, started in self._left.items() if started_at(pid) == started}

    def record(self, pids: Iterable[int]) -> None:
        """Record the processes that are currently outside the cgroups."""
        found = {pid: started for pid in (*pids, *self.left()) if (started := started_at(pid)) is not None}
        if found != self._recorded:
            self._write(found)
            self._recorded = found

    def _read(self) -> dict[int, int]:
        with contextlib.suppress(OSError, ValueError):
            boot, *lines = self._file.read_text().splitlines()
            if boot == boot_id():
                return {int(pid): int(started) for pid, started in (line.split() for line in lines)}
        return {}

    def _write(self, found: dict[int, int]) -> None:
        if not found:
            self._file.unlink(missing_ok=True)
            return
        lines = [boot_id(), *(f"{pid} {started}" for pid, started in found.items())]
        replace_file(self._file, ("\n".join(lines) + "\n").encode())
