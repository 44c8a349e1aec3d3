"""What dead monitors leave until the next one starts, which in a test may never come."""

from __future__ import annotations

import contextlib
from pathlib import Path

from clussvc.linux.cgroups import ControlGroup


def remove_groups(folder: Path) -> None:
    """Remove the control groups of all monitors whose folders are in this one; nothing may run there any more."""
    for noted in folder.rglob("groups"):
        with contextlib.suppress(OSError):
            lines = noted.read_text(errors="replace").splitlines()
            # A user of the lab may have made a file of the same name.
            for line in (each for each in lines if "/clussvc-" in each):
                assert ControlGroup(Path(line)).remove(limit_ms=5_000), f"somebody is in {line}"
