"""The smallest guest for a virtual machine: a boot sector that counts aloud, and heeds the power button.

All its lives, on whichever node, write to one file. So that shows whether it ever ran twice, or from an old state.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from laboratory.lab import eventually

BOOTED, SHUT_DOWN, COUNTED = 0, 1, 0x80
PROGRAM: Final = bytes.fromhex(
    "ba0206 b80001 ef"  # Let ACPI report the power button.
    "31db"  # bl = BOOTED
    "fb f4"  # again: wait for the timer, which comes 18 times a second.
    "baf803 88d8 ee"  # Write bl to the serial port.
    "fec3 80e37f 80cb80"  # bl = COUNTED | (bl + 1) % 128
    "ba0006 ed f6c401 74e7"  # Unless the button was pressed: again.
    "baf803 b001 ee"  # Write SHUT_DOWN.
    "ba0406 b80020 ef fa f4"  # Switch the power off.
)


class Guest:
    """Its disk, and what it has said."""

    def __init__(self, folder: Path) -> None:
        self.disk, self._said = folder / "guest.img", folder / "guest.said"
        self.disk.write_bytes((PROGRAM.ljust(510, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0"))
        self._said.touch()
        self.options = f"-chardev file,id=said,path={self._said},append=on -serial chardev:said"

    def life(self) -> list[str]:
        """What has happened to it beside counting. Raises AssertionError if a number came twice or not at all."""
        story, last = [], SHUT_DOWN
        for byte in self._said.read_bytes():
            if byte < COUNTED:
                story.append({BOOTED: "booted", SHUT_DOWN: "shut down"}[byte])
            else:
                assert last != SHUT_DOWN and byte == COUNTED | (last + 1) % COUNTED, f"{byte} after {last}"
            last = byte
        return story

    def runs(self) -> list[str]:
        """Wait until it has counted on; its life by then."""
        before = self._said.stat().st_size
        eventually(lambda: self._said.stat().st_size > before + 2, "the guest counts", timeout_s=60)
        return self.life()
