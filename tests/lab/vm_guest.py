"""Minimal virtual machine guest: a boot sector that counts on the serial port and obeys the power button.

Every run of the guest, on any node, appends to the same file. The file therefore shows whether the guest ever ran twice
or resumed from an old state.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from cluster_cli.lab.lab import eventually

BOOTED, SHUT_DOWN, COUNTED = 0, 1, 0x80
PROGRAM: Final = bytes.fromhex(
    "ba0206 b80001 ef"  # Enable ACPI power button events.
    "31db"  # bl = BOOTED
    "fb f4"  # loop: wait for the timer, which fires 18 times a second.
    "baf803 88d8 ee"  # Write bl to the serial port.
    "fec3 80e37f 80cb80"  # bl = COUNTED | (bl + 1) % 128
    "ba0006 ed f6c401 74e7"  # Loop unless the button was pressed.
    "baf803 b001 ee"  # Write SHUT_DOWN.
    "ba0406 b80020 ef fa f4"  # Power off.
)


class Guest:
    """The guest's disk and its serial output."""

    def __init__(self, directory: Path) -> None:
        self.disk, self._serial_log = directory / "guest.img", directory / "guest.serial"
        self.disk.write_bytes((PROGRAM.ljust(510, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0"))
        self._serial_log.touch()
        self.options = f"-chardev file,id=log,path={self._serial_log},append=on -serial chardev:log"

    def lifecycle(self) -> list[str]:
        """Return the guest's boots and shutdowns. Raises AssertionError if a number is duplicated or missing."""
        events, last = [], SHUT_DOWN
        for byte in self._serial_log.read_bytes():
            if byte < COUNTED:
                events.append({BOOTED: "booted", SHUT_DOWN: "shut down"}[byte])
            else:
                assert last != SHUT_DOWN and byte == COUNTED | (last + 1) % COUNTED, f"{byte} after {last}"
            last = byte
        return events

    def runs(self) -> list[str]:
        """Wait until the guest has counted further, and return its lifecycle so far."""
        before = self._serial_log.stat().st_size
        eventually(lambda: self._serial_log.stat().st_size > before + 2, "the guest counts", timeout_s=60)
        return self.lifecycle()
