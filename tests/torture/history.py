"""Operation history: what each client did and its outcome, in memory and as JSON lines.

All times are nanoseconds of the host's monotonic clock, which all lab machines share. An operation takes effect, if at
all, at one moment between its start and its end. An operation with an unknown outcome has no end: it may take effect at
any later time, or never.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from enum import Enum, unique
from pathlib import Path
from typing import Any


@unique
class Kind(Enum):
    """The kinds of operations."""

    READ = "read"
    """A consistent read, which reflects every change that was acknowledged before it."""
    WRITE = "write"
    """An unconditional write."""
    SWAP = "compare-and-set"
    """A write that succeeds only if the register holds the expected value."""
    APPEND = "append"
    """A compare-and-set that adds an entry to the end of a list."""
    MOVE = "move a group"
    """An administrator's command. It is counted but not checked."""


@unique
class Outcome(Enum):
    """The outcome as the client saw it."""

    ACKNOWLEDGED = "acknowledged"
    DIFFERENT = "refused"
    """The register did not hold the expected value, or the cluster refused the move."""
    FAILED = "failed"
    """The operation certainly had no effect: no node was reachable, or none had quorum."""
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """One operation on one register. A ``value`` of None means that the register does not exist."""

    number: int
    """A number that is unique in the history."""
    client: int
    kind: Kind
    key: str
    outcome: Outcome
    begun_ns: int
    ended_ns: int
    """For an unknown outcome, the time at which the client gave up. The operation itself has no end."""
    value: str | None = None
    """The value that was read or was to be written. Written values are unique in the history."""
    expected: str | None = None
    entry: str = ""
    """For an append, the added entry."""
    attempts: int = 1
    """The number of attempts, all with the same request id."""
    told: str = ""
    """The last error or refusal code received."""


def write_history(path: Path, operations: Iterable[Operation]) -> None:
    """Write one JSON line for each operation."""
    with path.open("w") as lines:
        for operation in operations:
            plain = asdict(operation) | {"kind": operation.kind.value, "outcome": operation.outcome.value}
            lines.write(json.dumps(plain) + "\n")


def read_history(path: Path) -> Iterator[Operation]:
    """Read a history that write_history wrote, to check it again."""
    with path.open() as lines:
        for line in lines:
            plain: dict[str, Any] = json.loads(line)
            kinds = {"kind": Kind(plain["kind"]), "outcome": Outcome(plain["outcome"])}
            yield Operation(**(plain | kinds))
