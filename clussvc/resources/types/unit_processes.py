"""The processes of a unit, seen and ended without systemd's help: by the control group that systemd made for them.

A look costs a few reads of files, where a question to systemd costs a process and some of the time of the one process
that everybody on the machine waits for. And it is possible while systemd is busy with itself.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from dataclasses import dataclass
from typing import Final

from clussvc.linux.cgroups import find_group
from clussvc.resources.monitor.kernel import monotonic_ms

KILL_AGAIN_MS: Final = 5


def members(name: str) -> set[int]:
    """The processes in the control group that systemd calls by that name; none where this machine does not show it."""
    group = find_group(name)
    return group.members() if group is not None else set()


@dataclass(frozen=True, slots=True)
class UnitProcesses:
    """Those of one unit that serves."""

    group: str
    main_pid: int = 0
    """0: there is none, or systemd does not know which it is."""

    def can_be_seen(self) -> bool:
        """To be asked while it serves: whether its group tells of it. If not, an empty one means nothing later."""
        return bool(members(self.group))

    def serve(self) -> bool:
        """Whether they still run, the main one among them."""
        left = members(self.group)
        return bool(left) and (not self.main_pid or self.main_pid in left)

    def kill(self, limit_ms: int) -> bool:
        """End them all at once; False when some may be left."""
        deadline_ms = monotonic_ms() + limit_ms
        while (left := members(self.group)) and monotonic_ms() < deadline_ms:
            group = find_group(self.group)
            if group is not None and not group.kill():
                for pid in left:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
            time.sleep(KILL_AGAIN_MS / 1000)
        return not left
