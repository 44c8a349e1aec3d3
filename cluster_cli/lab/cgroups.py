"""Control groups (cgroups) in the lab: a layout in which containers run, and cleanup after dead resource monitors.

Normally the next monitor removes a dead one's groups, but a test may never start another one.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from clussvc.system.process.cgroups import ControlGroup
from clussvc.system.process.limits import V1_PREFIX_FILE, remove_v1_groups

_V2_ON_HYBRID_HOST: Final = "/sys/fs/cgroup/unified"
_V2_ON_MACHINE: Final = "/run/cgroup2"


def mount_commands() -> Iterator[list[str]]:
    """Yield the commands that leave a machine one cgroup version in /sys/fs/cgroup, as crun requires.

    Version 1 stays, because it has the controllers for limits. In a user namespace, the move fails and is left out.
    """
    if os.path.ismount(_V2_ON_HYBRID_HOST):
        yield ["mkdir", _V2_ON_MACHINE]
        yield ["sh", "-c", f"mount -n --move {_V2_ON_HYBRID_HOST} {_V2_ON_MACHINE} || true"]


def remove_groups(directory: Path) -> None:
    """Remove the control groups of all monitors with a run directory below ``directory``. The groups must be empty."""
    for prefix_file in directory.rglob(V1_PREFIX_FILE):
        remove_v1_groups(prefix_file)
    for record_file in directory.rglob("groups"):
        with contextlib.suppress(OSError):
            lines = record_file.read_text(errors="replace").splitlines()
            # A lab user may have created an unrelated file with the same name.
            for line in (each for each in lines if "/clussvc-" in each):
                on_host = Path(line.replace(_V2_ON_MACHINE, _V2_ON_HYBRID_HOST, 1))
                assert ControlGroup(on_host).remove(limit_ms=5_000), (
                    f"the control group {line} still contains processes"
                )
