"""Workload clients: threads that read and change registers and lists through any node, and record each outcome.

The product has no registers, so the description of a group serves as one. A private property of a group holds a list of
at most SEGMENT_ENTRIES entries, and a full list continues in the next property. A client uses one node until that node
fails or for a number of operations, and then switches to another. A change is retried with the same request id, on any
node, until its outcome is known or RETRY_TIMEOUT_S has passed. That constantly tests that a request is applied only
once. A change is never retried with a new id.
"""

from __future__ import annotations

import itertools
import random
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clussvc.admin.client import UNREACHABLE, ClusterClient, CommandRefused, connect
from clussvc.model.errors import ClusterError
from tests.torture.appends import entries_of
from tests.torture.history import Kind, Operation, Outcome

CALL_TIMEOUT_S: Final = 4.0
"""The time without an answer after which a client switches nodes. It is longer than an election and shorter than most
freezes of a service.
"""
RETRY_TIMEOUT_S: Final = 10.0
"""How long an operation is retried. The cluster remembers 2048 request ids, which is 14 s at 150 changes a second."""
PAUSE_S: Final = 0.1
OPERATIONS_PER_NODE: Final = 60
"""The average number of operations after which a client switches nodes."""
AVOID_S: Final = 3.0
"""How long a client avoids a node after a failure."""
SEGMENT_ENTRIES: Final = 40
READ_FIRST_SHARE: Final = 0.7
"""The share of compare-and-sets that read first. The others expect the last value seen, and are often refused."""
MOVE_PAUSE_S: Final = (1.0, 4.0)
"""The range of pauses between the administrator's moves."""

NO_EFFECT_CODES: Final = frozenset({*UNREACHABLE, "no-quorum", "limit-reached", "disk-full"})
"""The error codes that guarantee that this attempt changed nothing."""
MOVE_REFUSALS: Final = frozenset(
    {
        "group-moving",
        "node-down",
        "node-paused",
        "node-stopping",
        "node-unfit",
        "group-unowned",
        "no-candidate",
        "stale",
    }
)

Numbers = itertools.count
"""The source of operation numbers. ``next`` on it is atomic."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CallResult:
    """The result of one call, after all attempts."""

    outcome: Outcome
    answer: Any = None
    attempts: int
    code: str = ""


class ClientThread(threading.Thread):
    """A thread that calls the cluster and switches between nodes."""

    def __init__(
        self,
        number: int,
        *,
        sockets: Mapping[str, str],
        rng: random.Random,
        numbers: Numbers[int],
        stop: threading.Event,
        think_s: float = 0.0,
    ) -> None:
        super().__init__(name=f"client-{number}", daemon=True)
        self.number = number
        self.history: list[Operation] = []
        self.codes: Counter[str] = Counter()
        """The number of refusals and errors for each code."""
        self.unexpected: list[str] = []
        """Replies that no injected fault explains."""
        self._sockets = sockets
        self._rng = rng
        self._numbers = numbers
        self._stop_asked = stop
        self._think_s = think_s
        self._node = rng.choice(sorted(sockets))
        self._avoid: dict[str, float] = {}
        self._connections: dict[str, ClusterClient] = {}

    def run(self) -> None:
        """Perform operations until the stop event is set."""
        try:
            while not self._stop_asked.wait(self._think_s):
                if self._rng.random() < 1 / OPERATIONS_PER_NODE:
                    self._node = self._rng.choice(sorted(self._sockets))
                self.turn()
        except Exception:  # noqa: BLE001 (a client that died would make the run look better than it was)
            self.unexpected.append(f"client {self.number} died: {traceback.format_exc()}")
        finally:
            self.close()

    def close(self) -> None:
        """Close all connections."""
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()

    def turn(self) -> None:
        """Perform one step of the workload."""
        raise NotImplementedError

    def call(
        self, object_: str, method: str, *args: Any, changes: bool, allowed: frozenset[str], **more: Any
    ) -> CallResult:
        """Retry a call until it is answered, RETRY_TIMEOUT_S has passed, or the stop event is set."""
        give_up_s = time.monotonic() + RETRY_TIMEOUT_S
        may_be_done = False
        code = ""
        for attempt in itertools.count(1):
            try:
                answer = self._connection().call_once(object_, method, *args, **more)
                return CallResult(outcome=Outcome.ACKNOWLEDGED, answer=answer, attempts=attempt, code=code)
            except CommandRefused as refused:
                code = refused.report.code
                if code in allowed:
                    return CallResult(outcome=Outcome.DIFFERENT, attempts=attempt, code=code)
                if code not in (*NO_EFFECT_CODES, "outcome-unknown", "no-configuration"):
                    self.unexpected.append(f"{self._node} refused {object_}.{method}: {code}: {refused}")
            except ClusterError as problem:
                code = problem.code
                if code not in (*NO_EFFECT_CODES, "connection-lost"):
                    self.unexpected.append(f"{self._node} at {object_}.{method}: {code}: {problem}")
            self.codes[code] += 1
            may_be_done = may_be_done or (changes and code not in NO_EFFECT_CODES)
            self._switch_node()
            if time.monotonic() > give_up_s or self._stop_asked.wait(PAUSE_S):
                outcome = Outcome.UNKNOWN if may_be_done else Outcome.FAILED
                return CallResult(outcome=outcome, attempts=attempt, code=code)
        raise AssertionError("unreachable")

    def record(self, kind: Kind, key: str, reply: CallResult, begun_ns: int, **more: Any) -> Operation:
        """Add an operation to the history."""
        operation = Operation(
            number=next(self._numbers),
            client=self.number,
            kind=kind,
            key=key,
            outcome=reply.outcome,
            begun_ns=begun_ns,
            ended_ns=time.monotonic_ns(),
            attempts=reply.attempts,
            told=reply.code,
            **more,
        )
        self.history.append(operation)
        return operation

    def _connection(self) -> ClusterClient:
        known = self._connections.get(self._node)
        if known is None:
            known = connect(socket_path=self._sockets[self._node], call_timeout_s=CALL_TIMEOUT_S)
            self._connections[self._node] = known
        return known

    def _switch_node(self) -> None:
        """Switch to a node that has not failed recently, if there is one."""
        lost = self._connections.pop(self._node, None)
        if lost is not None:
            lost.close()
        now_s = time.monotonic()
        self._avoid[self._node] = now_s + AVOID_S
        good = [node for node in sorted(self._sockets) if self._avoid.get(node, 0) <= now_s]
        self._node = self._rng.choice(good or sorted(self._sockets))


class Client(ClientThread):
    """A client that works on the registers and lists of the given groups."""

    def __init__(self, number: int, *, groups: Sequence[str], run: str, **more: Any) -> None:
        super().__init__(number, **more)
        self._groups = groups
        self._run = run
        self._sent = 0
        self._seen: dict[str, str] = {}
        """The last value that this client saw in each register."""

    def turn(self) -> None:
        """Perform one operation, or a read and a change that depends on it."""
        group = self._rng.choice(self._groups)
        choice = self._rng.random()
        if choice < 0.30:
            self.read_register(group)
        elif choice < 0.50:
            self.write(group)
        elif choice < 0.75:
            self.swap(group)
        else:
            self.append(group)

    def read_register(self, group: str) -> str | None:
        """Read a register. Return None if no node answered."""
        begun_ns = time.monotonic_ns()
        reply = self.call("Group", "properties", group, changes=False, allowed=frozenset(), fresh=True)
        value = None
        if reply.outcome is Outcome.ACKNOWLEDGED:
            value = next(str(line["value"]) for line in reply.answer if line["name"] == "Description")
            self._seen[group] = value
        self.record(Kind.READ, group, reply, begun_ns, value=value)
        return value

    def write(self, group: str) -> None:
        """Write a register unconditionally."""
        value = self._unique()
        begun_ns = time.monotonic_ns()
        reply = self._set("set_properties", group, "Description", value)
        self.record(Kind.WRITE, group, reply, begun_ns, value=value)
        if reply.outcome is Outcome.ACKNOWLEDGED:
            self._seen[group] = value

    def swap(self, group: str) -> None:
        """Compare and set a register, expecting the value that was last seen."""
        fresh = group not in self._seen or self._rng.random() < READ_FIRST_SHARE
        expected = self.read_register(group) if fresh else self._seen[group]
        if expected is None:
            return
        value = self._unique()
        begun_ns = time.monotonic_ns()
        reply = self._set("set_properties", group, "Description", value, expected=[_assigned("Description", expected)])
        self.record(Kind.SWAP, group, reply, begun_ns, value=value, expected=expected)
        if reply.outcome is Outcome.ACKNOWLEDGED:
            self._seen[group] = value

    def append(self, group: str) -> None:
        """Append one entry to a list, based on a consistent read."""
        begun_ns = time.monotonic_ns()
        reply = self.call("Group", "private", group, changes=False, allowed=frozenset(), fresh=True)
        segments = {line["name"]: str(line["value"]) for line in reply.answer or ()}
        segment = max(segments, default=segment_name(0))
        expected = segments.get(segment)
        self.record(Kind.READ, list_key(group, segment), reply, begun_ns, value=expected)
        if reply.outcome is not Outcome.ACKNOWLEDGED:
            return
        if len(entries_of(expected)) >= SEGMENT_ENTRIES:
            segment, expected = segment_name(segment_number(segment) + 1), None
        entry = self._unique()
        value = f"{expected} {entry}" if expected else entry
        condition: dict[str, Any] = {"expected_absent": [segment]}
        if expected is not None:
            condition = {"expected": [_assigned(segment, expected)]}
        begun_ns = time.monotonic_ns()
        reply = self._set("set_private", group, segment, value, **condition)
        key = list_key(group, segment)
        self.record(Kind.APPEND, key, reply, begun_ns, value=value, expected=expected, entry=entry)

    def _set(self, method: str, group: str, name: str, value: str, **condition: Any) -> CallResult:
        request = f"{self._run}-{self.number}-{self._sent}"
        args: tuple[Any, ...] = (request, group, [_assigned(name, value)], [])
        allowed = frozenset({"property-changed"} if condition else ())
        return self.call("Group", method, *args, changes=True, allowed=allowed, **condition)

    def _unique(self) -> str:
        self._sent += 1
        return f"{self.number}.{self._sent}"


class Administrator(ClientThread):
    """A client that moves groups during the test."""

    def __init__(self, number: int, *, groups: Sequence[str], run: str, rests: Callable[[], bool], **more: Any) -> None:
        """``rests`` is true while a recovery is timed. On a slow machine, some group would otherwise always move."""
        super().__init__(number, **more)
        self._groups = groups
        self._run = run
        self._rests = rests

    def turn(self) -> None:
        """Move one group unless it is time to rest, then pause."""
        if not self._rests():
            self._move()
        self._stop_asked.wait(self._rng.uniform(*MOVE_PAUSE_S))

    def _move(self) -> None:
        group, to = self._rng.choice(self._groups), self._rng.choice(sorted(self._sockets))
        begun_ns = time.monotonic_ns()
        request = f"{self._run}-move-{len(self.history)}"
        reply = self.call("Group", "move", request, group, to, changes=True, allowed=MOVE_REFUSALS)
        self.record(Kind.MOVE, group, reply, begun_ns, value=to)


def list_key(group: str, segment: str) -> str:
    """Return the register key for one list property of a group."""
    return f"{group}/{segment}"


def segment_name(number: int) -> str:
    """Return the property name of a list segment. The names sort in numerical order."""
    return f"list-{number:05d}"


def segment_number(name: str) -> int:
    """Return the number of a segment, the inverse of segment_name."""
    return int(name.removeprefix("list-"))


def _assigned(name: str, text: str) -> dict[str, str]:
    return {"name": name, "text": text}
