"""Which resource a process comes from, though it has left nothing behind by which it could be known.

Entry points run in threads of the monitor, and a script may start whatever it likes there: ``os.system("program &")``,
``subprocess``, ``su``. Such a process is forked from the monitor itself. It may have left its parents, its session and
its environment behind before anybody looks, and several scripts may do the same at that moment. Moving the thread into
the resource's control group before each call would settle it, but costs up to 20 ms a call, which the end of a lease
does not allow for.

So each call wears a mark that the kernel hands down: the *timer slack* of its thread, which is the default plus the
number of the resource in nanoseconds. Processes and threads get that of the thread that makes them, and keep it through
execve(2) and a change of the user. It is read in ``/proc/PID/timerslack_ns``. A process that sets a slack of its own,
or runs in real time, loses the mark; it is found by its descent, its session or its environment then.

Marks are numbers of one monitor, so they say something of its descendants alone.
"""

from __future__ import annotations

import threading
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.resources.monitor.kernel import get_timer_slack, set_timer_slack

MARKS_MAX: Final = 20_000
"""Numbers that are given out; 20 us of slack more delay nothing."""


def read_slack(pid: int) -> int:
    """The timer slack of a process; 0 when it cannot be read."""
    try:
        with open(f"/proc/{pid}/timerslack_ns", "rb", buffering=0) as slack:
            return int(slack.read(32))
    except (OSError, ValueError):
        return 0


class Marks:
    """The marks of one monitor. May be used from any thread."""

    def __init__(self) -> None:
        self._plain = get_timer_slack()
        self._lock = threading.Lock()
        self._numbers: dict[ResourceId, int] = {}
        self._owners: dict[int, ResourceId] = {}
        self._next = 1

    def of(self, resource: ResourceId) -> int:
        """The slack that marks what comes from a resource; 0: there are too many."""
        with self._lock:
            number = self._numbers.get(resource)
            if number is None:
                if len(self._owners) >= MARKS_MAX:
                    return 0
                # A number that was given back is used again as late as possible.
                while self._next in self._owners:
                    self._next = self._next % MARKS_MAX + 1
                number = self._numbers[resource] = self._next
                self._owners[number] = resource
                self._next = self._next % MARKS_MAX + 1
            return self._plain + number

    def forget(self, resource: ResourceId) -> None:
        """Nothing of the resource is left."""
        with self._lock:
            self._owners.pop(self._numbers.pop(resource, 0), None)

    def owner(self, pid: int) -> ResourceId | None:
        """The resource from which a descendant of this process comes."""
        return self._owners.get(read_slack(pid) - self._plain)

    def wear(self, resource: ResourceId | None) -> None:
        """What the calling thread starts from now on comes from that resource, or from none."""
        set_timer_slack((self.of(resource) if resource is not None else 0) or self._plain)
