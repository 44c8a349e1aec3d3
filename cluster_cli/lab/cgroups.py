"""Control groups (cgroups) in the lab: which processes are frozen, and cleanup after dead resource monitors.

Normally the next monitor removes their groups, but a test may never start another one.
"""

from __future__ import annotations

import contextlib
import signal
from pathlib import Path

from clussvc.linux.process.cgroups import ControlGroup, is_frozen_process
from clussvc.linux.process.limits import V1_PREFIX_FILE, remove_v1_groups
from clussvc.linux.process.procfs import stat_fields

PF_EXITING = 0x4
SIGKILL_PENDING = 1 << signal.SIGKILL - 1


def can_act(pid: int) -> bool:
    """Return whether a process exists and is neither frozen nor dying.

    A frozen process that is killed leaves the freezer in order to exit, without running any of its own code.
    """
    if is_frozen_process(pid) is not False:
        return False
    try:
        fields = stat_fields(pid)
    except OSError:
        return False
    flags, pending = int(fields[6]), int(fields[28])
    return not (flags & PF_EXITING or pending & SIGKILL_PENDING)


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
