"""Control groups (cgroups) in the lab: cleanup after dead resource monitors.

Normally the next monitor removes their groups, but a test may never start another one.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from clussvc.linux.process.cgroups import ControlGroup
from clussvc.linux.process.limits import V1_PREFIX_FILE, remove_v1_groups


def remove_groups(directory: Path) -> None:
    """Remove the control groups of all monitors with a run directory below ``directory``. The groups must be empty."""
    for prefix_file in directory.rglob(V1_PREFIX_FILE):
        remove_v1_groups(prefix_file)
    for record_file in directory.rglob("groups"):
        with contextlib.suppress(OSError):
            lines = record_file.read_text(errors="replace").splitlines()
            # A lab user may have created an unrelated file with the same name.
            for line in (each for each in lines if "/clussvc-" in each):
                assert ControlGroup(Path(line)).remove(limit_ms=5_000), (
                    f"the control group {line} still contains processes"
                )
