"""Admission control: limits the memory and the number of threads that large requests use at once.

Every thread that computes delays the core, which must get the GIL many times per lease. So requests take turns by their
size, and queries also with others of the same method. A small change never waits. Administrators have a lane of their
own, which the lower roles cannot fill.
"""

from __future__ import annotations

import threading
import time
from collections import defaultdict
from typing import Final

from clussvc.admin.roles import Role
from clussvc.api.support.sizes import REQUEST_BYTES_MAX
from clussvc.model.errors import ClusterError

SMALL_BYTES_MAX: Final = 4 << 10
MEDIUM_BYTES_MAX: Final = 256 << 10
MEDIUM_TURNS: Final = 2
"""How many medium requests of a lane are handled at once. Larger ones are handled one at a time."""
QUERY_TURNS: Final = 2
"""How many queries of one method compute at once in a lane. Even a small one can take long, as a preview does."""
BLOCKED_AFTER_S: Final = 0.05
BLOCKED_CPU_S_MAX: Final = 0.000_2
"""A query that uses less processor time than this in BLOCKED_AFTER_S waits for something, and loses its turn."""
WAIT_S: Final = 30.0
"""How long a request waits for its turn. A client waits for the answer twice as long."""
BUFFER_BYTES_MAX: Final = 2 * REQUEST_BYTES_MAX
LOWER_BUFFER_BYTES_MAX: Final = 64 << 20
"""Limits on the large requests and answers that a lane holds as JSON. A single answer may be larger."""


LARGE_WORK: Final[set[object]] = set()
"""The requests and operations of this process that hold a large input, which a garbage collection would traverse."""


class QueryTurns:
    """Limits the threads that compute at once. One that is blocked, for example by another node, does not count."""

    def __init__(self) -> None:
        self._first_in_line = threading.Lock()
        self._changed = threading.Condition()
        self._clocks: dict[object, int] = {}
        """The processor clock of each holder's thread."""

    def take(self, holder: object) -> bool:
        """Wait for a turn for the calling thread. Returns False on timeout."""
        deadline_s = time.monotonic() + WAIT_S
        if not self._first_in_line.acquire(timeout=WAIT_S):
            return False
        try:
            with self._changed:
                while len(self._clocks) >= QUERY_TURNS:
                    if time.monotonic() >= deadline_s:
                        return False
                    self._wait_for_holders()
                self._clocks[holder] = time.pthread_getcpuclockid(threading.get_ident())
        finally:
            self._first_in_line.release()
        return True

    def give_back(self, holder: object) -> None:
        """End a turn, unless it was lost."""
        with self._changed:
            self._clocks.pop(holder, None)
            self._changed.notify()

    def _wait_for_holders(self) -> None:
        before_s = {holder: time.clock_gettime(clock) for holder, clock in self._clocks.items()}
        if self._changed.wait(BLOCKED_AFTER_S):
            return
        for holder, clock in list(self._clocks.items()):
            if time.clock_gettime(clock) - before_s[holder] < BLOCKED_CPU_S_MAX:
                del self._clocks[holder]


class Lane:
    """The turns and the buffer space that some roles share."""

    def __init__(self, buffer_bytes_max: int) -> None:
        self.medium = threading.Semaphore(MEDIUM_TURNS)
        self.large = threading.Semaphore(1)
        self.buffer_bytes = 0
        self._buffer_bytes_max = buffer_bytes_max
        self._lock = threading.Lock()
        self._queries: defaultdict[str, QueryTurns] = defaultdict(QueryTurns)

    def query_turns(self, method: str) -> QueryTurns:
        """Return the turns of a declared query."""
        with self._lock:
            return self._queries[method]

    def resize(self, old_bytes: int, new_bytes: int) -> bool:
        """Change one connection's share of the buffer space. Returns False if there is not enough."""
        with self._lock:
            others_bytes = self.buffer_bytes - old_bytes
            if new_bytes > old_bytes and others_bytes and others_bytes + new_bytes > self._buffer_bytes_max:
                return False
            self.buffer_bytes = others_bytes + new_bytes
            return True


class Lanes:
    """The lanes of one server."""

    def __init__(self) -> None:
        self._administrators = Lane(BUFFER_BYTES_MAX)
        self._others = Lane(LOWER_BUFFER_BYTES_MAX)

    def of(self, role: Role | None) -> Lane:
        """Return the lane of a role."""
        return self._administrators if role is Role.ADMINISTRATOR else self._others


class Admission:
    """What one connection holds. Only its own thread uses it."""

    def __init__(self, lanes: Lanes, role: Role | None) -> None:
        self._lanes = lanes
        self._lane = lanes.of(role)
        self._buffer_bytes = 0
        self._request_bytes = 0
        self._turn: threading.Semaphore | None = None
        self._query_turns: QueryTurns | None = None

    def reserve(self, size_bytes: int) -> None:
        """Set the buffer space that the connection uses. Raises ClusterError(``too-many-requests``)."""
        counted_bytes = size_bytes if size_bytes > MEDIUM_BYTES_MAX else 0
        if counted_bytes != self._buffer_bytes and not self._lane.resize(self._buffer_bytes, counted_bytes):
            raise _busy()
        self._buffer_bytes = counted_bytes

    def extend(self, size_bytes: int) -> None:
        """Like ``reserve``, but keep the space that the current request has."""
        self.reserve(max(size_bytes, self._buffer_bytes))

    def take_turn(self, request_bytes: int) -> None:
        """Wait until a request of this size may be handled. Raises ClusterError(``too-many-requests``)."""
        self._request_bytes = request_bytes
        self._wait_in(self._lane)

    def act_for(self, role: Role | None) -> None:
        """Move the request to the lane of the user for whom the console makes it. Raises like ``take_turn``."""
        if self._lanes.of(role) is not self._lane:
            self._wait_in(self._lanes.of(role))

    def take_query_turn(self, method: str, role: Role | None) -> None:
        """Wait until few other queries of this method compute. Raises like ``take_turn``."""
        if self._query_turns is not None:
            return
        turns = self._lanes.of(role).query_turns(method)
        if not turns.take(self):
            raise _busy()
        self._query_turns = turns

    def end_turn(self) -> None:
        """Let the next request begin, because this one has ended or only waits from now on."""
        if self._query_turns is not None:
            self._query_turns.give_back(self)
            self._query_turns = None
        if self._turn is not None:
            self._turn.release()
            self._turn = None
            LARGE_WORK.discard(self)

    def _wait_in(self, lane: Lane) -> None:
        self.end_turn()
        if self._request_bytes <= SMALL_BYTES_MAX:
            return
        turn = lane.medium if self._request_bytes <= MEDIUM_BYTES_MAX else lane.large
        if not turn.acquire(timeout=WAIT_S):
            raise _busy()
        self._turn = turn
        if turn is lane.large:
            LARGE_WORK.add(self)


def _busy() -> ClusterError:
    message = "This node is busy with other requests, so nothing was done. Try again, or use another node."
    return ClusterError("too-many-requests", message, retryable=True)
