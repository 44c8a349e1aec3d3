"""Linearizability checker for one register: the Wing and Gong search with Lowe's just-in-time linearization.

The start and end events of the history are processed in time order. The search keeps every state that the register may
be in: its value, and which pending operations have already taken effect. When an operation ends, it must have taken
effect in every remaining state, so from each state the search tries every order of pending operations that leads to it.
If no state remains, the history is not linearizable. A read-only operation (a read or a refusal) takes effect as soon
as a state allows it, because it cannot block any other.

Operations with an unknown outcome stay pending forever, and there may be many. They are therefore tried only where they
are needed: directly before the operation that sees their value or was refused because of it. This misses no valid
order. Such an operation can always take effect later, unless another write comes in between. In that case no client has
seen its value, and the history is the same without it. Written values are unique, so at most one operation can have
produced a needed value. Operations that certainly had no effect are removed beforehand.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from tests.torture.history import Kind, Operation, Outcome

STATES_MAX = 200_000
"""The limit of states tried at the end of one operation, beyond which the result is undecided. A few clients on one
register need a few dozen.
"""
CONTEXT_MAX = 12
"""The number of operations shown around the point where no order fits."""
VALUE_SHOWN_MAX = 24

State = tuple[str | None, frozenset[int]]
"""The register's value, and the pending operations that have taken effect."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """The result for one register."""

    key: str
    linearizable: bool | None
    """None if the search exceeded its limit."""
    checked: int
    because: str = ""
    around: tuple[Operation, ...] = ()


class _TooManyStatesError(Exception):
    pass


def check_register(key: str, operations: Iterable[Operation], *, initial: str | None) -> Verdict:
    """Check the operations of one register whose value was ``initial`` before all of them."""
    history = [one for one in operations if _is_relevant(one)]
    search = _Search(initial)
    for at_ns, ends, operation in sorted(_events(history), key=lambda event: (event[0], event[1], event[2].number)):
        if not ends:
            search.begin(operation)
            continue
        try:
            fits = search.end(operation)
        except _TooManyStatesError:
            because = f"more than {STATES_MAX} states at the end of operation {operation.number}"
            return Verdict(key=key, linearizable=None, checked=len(history), because=because)
        if not fits:
            because = (
                f"operation {operation.number} ({describe(operation)}) fits into no order of the recorded operations"
            )
            return Verdict(
                key=key,
                linearizable=False,
                checked=len(history),
                because=because,
                around=_around(history, at_ns),
            )
    return Verdict(key=key, linearizable=True, checked=len(history))


def describe(operation: Operation) -> str:
    """Return a short description of an operation."""
    if operation.kind is Kind.READ:
        return f"client {operation.client} read {_shortened(operation.value)}"
    what = f"client {operation.client}: {operation.kind.value} {_shortened(operation.value)}"
    if operation.kind in (Kind.SWAP, Kind.APPEND):
        what += f" expecting {_shortened(operation.expected)}"
    return f"{what}: {operation.outcome.value}"


def _shortened(value: str | None) -> str:
    """Return a value for display. A long list is shortened to its end, where the newest entries are."""
    if value is None or len(value) <= VALUE_SHOWN_MAX:
        return repr(value)
    return f"'...{value[-VALUE_SHOWN_MAX:]}'"


def _is_relevant(operation: Operation) -> bool:
    """Return whether the operation observed something or may have had an effect."""
    if operation.outcome is Outcome.UNKNOWN:
        return operation.kind is not Kind.READ
    return operation.outcome is not Outcome.FAILED


def _events(history: list[Operation]) -> Iterator[tuple[int, bool, Operation]]:
    """Yield start and end events. Starts sort before ends at the same time, so such operations overlap."""
    for operation in history:
        yield operation.begun_ns, False, operation
        if operation.outcome is not Outcome.UNKNOWN:
            yield operation.ended_ns, True, operation


def _around(history: list[Operation], at_ns: int) -> tuple[Operation, ...]:
    """Return the operations that were pending at this moment, and the last ones before them."""
    begun = sorted((one for one in history if one.begun_ns <= at_ns), key=lambda one: one.ended_ns)
    return tuple(sorted(begun[-CONTEXT_MAX:], key=lambda one: one.begun_ns))


class _Search:
    """The set of states that the register may currently be in."""

    def __init__(self, initial: str | None) -> None:
        self._states: set[State] = {(initial, frozenset())}
        self._under_way: dict[int, Operation] = {}
        """Pending operations that will end."""
        self._unknown: dict[str | None, Operation] = {}
        """Operations with an unknown outcome, by the value that they write."""

    def begin(self, operation: Operation) -> None:
        """Start an operation, which may take effect from now on."""
        if operation.outcome is Outcome.UNKNOWN:
            assert operation.value not in self._unknown, f"{operation.value!r} was written twice"
            self._unknown[operation.value] = operation
            return
        self._under_way[operation.number] = operation
        if _is_read_only(operation):
            self._states = {self._with_reads(state) for state in self._states}

    def end(self, operation: Operation) -> bool:
        """Keep only the states in which the operation has taken effect. Return False if none remains."""
        del self._under_way[operation.number]
        self._states = {
            (value, done - {operation.number})
            for state in self._states
            for value, done in self._until(state, operation)
        }
        return bool(self._states)

    def _until(self, start: State, operation: Operation) -> Iterator[State]:
        """Yield the states reachable by pending operations in which this operation has taken effect."""
        if operation.number in start[1]:
            yield start
            return
        seen = {start}
        waiting = [start]
        while waiting:
            state = waiting.pop()
            yield from self._apply(state, operation)
            for other in self._under_way.values():
                for after in self._apply(state, other):
                    if after not in seen:
                        seen.add(after)
                        waiting.append(after)
            if len(seen) > STATES_MAX:
                raise _TooManyStatesError

    def _apply(self, state: State, operation: Operation) -> Iterator[State]:
        """Yield the states after this operation, directly preceded by any unknown operations that it needs."""
        value, done = state
        if operation.number in done:
            return
        if _allows(operation, value):
            yield self._with_reads((_after(operation, value), done | {operation.number}))
            return
        for needed in self._enabling_writes(operation, self._unknown):
            for between, done_between in self._apply(state, needed):
                if operation.number in done_between:
                    yield between, done_between
                elif _allows(operation, between):
                    yield self._with_reads((_after(operation, between), done_between | {operation.number}))

    def _with_reads(self, state: State) -> State:
        """Return the state with all read-only operations applied that its value allows."""
        value, done = state
        reads = [one.number for one in self._under_way.values() if _is_read_only(one) and _allows(one, value)]
        return (value, done.union(reads)) if reads else state

    @staticmethod
    def _enabling_writes(operation: Operation, unknown: Mapping[str | None, Operation]) -> Iterable[Operation]:
        if operation.outcome is Outcome.DIFFERENT:
            return list(unknown.values())
        wanted = operation.value if operation.kind is Kind.READ else operation.expected
        maker = unknown.get(wanted)
        return [maker] if maker is not None and maker is not operation else []


def _is_read_only(operation: Operation) -> bool:
    return operation.kind is Kind.READ or operation.outcome is Outcome.DIFFERENT


def _allows(operation: Operation, value: str | None) -> bool:
    """Return whether the operation's outcome is possible when the register holds ``value``."""
    if operation.kind is Kind.READ:
        return value == operation.value
    if operation.kind is Kind.WRITE:
        return True
    if operation.outcome is Outcome.DIFFERENT:
        return value != operation.expected
    return value == operation.expected


def _after(operation: Operation, value: str | None) -> str | None:
    return value if _is_read_only(operation) else operation.value
