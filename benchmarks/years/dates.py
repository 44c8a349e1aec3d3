"""The date of the lab's machines. The host's clock and all monotonic clocks are left alone.

A library in each machine's private /etc/ld.so.preload shifts the time of day. libfaketime does not fit: it leaves the
monotonic clock alone only with a variable that servers do not inherit, and it shifts the times of old files too, so
that they would never reach a retention limit.
"""

from __future__ import annotations

import bisect
import os
import struct
import subprocess
import time
from pathlib import Path
from typing import Final

from benchmarks.campaign.subject import must
from cluster_cli.lab.lab import Node

YEAR_S: Final = 366 * 86_400
"""Ten of these exceed the validity of a certificate."""
JUMPS_BYTES: Final = 4_096
_NUMBER: Final = struct.Struct("q")


class Calendar:
    """The shared date of all processes that load ``library``. All users must be able to read its directory."""

    def __init__(self, directory: Path) -> None:
        self.library = directory / "dates.so"
        self._file = directory / "jumps"
        self._file.write_bytes(bytes(JUMPS_BYTES))
        self._jumps_s: list[float] = []
        constants = (f'-DJUMPS_FILE="{self._file}"', f"-DJUMPS_BYTES={JUMPS_BYTES}", f"-DYEAR_S={YEAR_S}")
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["cc", "-shared", "-fPIC", *constants, "-o", self.library, source], check=True)

    def install(self, machine: Node) -> None:
        """Make all later processes of a machine use this date."""
        assert not machine.paths, "the machine must have its own /etc"
        must(machine, "sh", "-c", f"echo {self.library} >/etc/ld.so.preload")

    @property
    def year(self) -> int:
        """The number of jumps so far."""
        return len(self._jumps_s)

    def advance(self) -> None:
        """Jump a year ahead, in running processes too."""
        now_ns = time.time_ns()
        self._jumps_s.append(now_ns / 1e9)
        with self._file.open("r+b") as file:
            os.pwrite(file.fileno(), _NUMBER.pack(now_ns), self.year * _NUMBER.size)
            os.pwrite(file.fileno(), _NUMBER.pack(self.year), 0)

    def shifted_s(self, real_s: float) -> float:
        """Return the machines' time at this time of the host."""
        return real_s + bisect.bisect(self._jumps_s, real_s) * YEAR_S

    def now_s(self) -> float:
        """Return the machines' present time."""
        return self.shifted_s(time.time())
