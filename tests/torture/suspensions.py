"""Suspension watcher: counts how suspensions end, from the kernel's control groups instead of the cluster's reports.

A resource is suspended while its processes are frozen. It has resumed if one of them still runs a while after the thaw,
and was terminated if they are gone. A suspension that is shorter than the interval between two ticks may be missed.
"""

from __future__ import annotations

import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Final

from clussvc.system.process.cgroups import ControlGroup, group_of_process
from cluster_cli.lab.lab import Lab, Node

SCAN_INTERVAL_S: Final = 1.0
RESUMED_AFTER_S: Final = 0.2
RESUMED: Final = "resumed"
TERMINATED: Final = "terminated"
PROGRAMS: Final = {"recorder.py": "recorder", "counter.py": "counter", "postgres": "PostgreSQL"}
"""The watched programs by file name. Only PostgreSQL's main process has its file name as an argument."""


class SuspensionWatcher:
    """Watches the main process of every workload's resource. Call ``tick`` frequently."""

    def __init__(self, lab: Lab) -> None:
        self.outcomes: Counter[tuple[str, str]] = Counter()
        """The number of suspensions for each program and outcome."""
        self._lab = lab
        self._watched: dict[int, tuple[Node, str, ControlGroup]] = {}
        self._frozen_s: dict[int, float] = {}
        """When each suspended process was last seen frozen."""
        self._scan_s = 0.0

    def tick(self) -> None:
        """Record the suspensions that have begun or ended."""
        now_s = time.monotonic()
        if now_s >= self._scan_s:
            self._scan_s = now_s + SCAN_INTERVAL_S
            self._scan()
        for pid, (_, program, group) in list(self._watched.items()):
            if not _runs(pid):
                del self._watched[pid]
                if self._frozen_s.pop(pid, None) is not None:
                    self.outcomes[program, TERMINATED] += 1
            elif group.frozen():
                self._frozen_s[pid] = now_s
            elif now_s >= self._frozen_s.get(pid, now_s) + RESUMED_AFTER_S:
                del self._frozen_s[pid]
                self.outcomes[program, RESUMED] += 1

    def hosts(self) -> list[Node]:
        """Return the node of each watched process, so that a node with more resources occurs more often."""
        return [node for node, _, _ in self._watched.values()]

    def is_suspended(self, node: Node) -> bool:
        """Return whether a resource on this node is frozen."""
        self.tick()
        return any(self._watched[pid][0] is node for pid in self._frozen_s)

    def _scan(self) -> None:
        for node in self._lab.nodes:
            for process in node.processes():
                names = [Path(word).name for word in process.argv if word.startswith("/")]
                program = next((PROGRAMS[name] for name in names if name in PROGRAMS), None)
                if program and process.pid not in self._watched and (group := group_of_process(process.pid)):
                    self._watched[process.pid] = node, program, group


def _runs(pid: int) -> bool:
    with suppress(OSError):
        return not Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    return False
