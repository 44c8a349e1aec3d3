"""Orphans of resources that have left the monitor's control groups, written down for the monitor after this one.

A login session, which su(1) may open, and a container move their processes to groups of their own. As long as this
monitor lives they are its descendants, and their marks say whose they are. When it is killed, the next one knows them
by number and time of start, within the same boot of the kernel. Their descendants are found through them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from clussvc.resources.monitor.processes import started_at

_KERNEL_BOOT: Final = Path("/proc/sys/kernel/random/boot_id")


class Strays:
    """The note in one monitor's folder. Used from one thread at a time."""

    def __init__(self, run_folder: Path) -> None:
        self._file = run_folder / "strays"
        self._left = self._read()
        """Those of dead monitors, with their times of start."""
        self._noted = dict(self._left)

    def left(self) -> set[int]:
        """Those of dead monitors that live."""
        return {pid for pid, started in self._left.items() if started_at(pid) == started}

    def note(self, pids: Iterable[int]) -> None:
        """These are out there now."""
        found = {pid: started for pid in (*pids, *self.left()) if (started := started_at(pid)) is not None}
        if found != self._noted:
            self._write(found)
            self._noted = found

    def _read(self) -> dict[int, int]:
        with contextlib.suppress(OSError, ValueError):
            boot, *lines = self._file.read_text().splitlines()
            if boot == _KERNEL_BOOT.read_text().strip():
                return {int(pid): int(started) for pid, started in (line.split() for line in lines)}
        return {}

    def _write(self, found: dict[int, int]) -> None:
        if not found:
            self._file.unlink(missing_ok=True)
            return
        lines = [_KERNEL_BOOT.read_text().strip(), *(f"{pid} {started}" for pid, started in found.items())]
        fresh = self._file.with_suffix(".new")
        fresh.write_text("\n".join(lines) + "\n")
        fresh.replace(self._file)
