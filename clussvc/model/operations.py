"""The replicated record of an operation: a change of several steps that the service runs to its end.

Field names are part of the stored format. :mod:`clussvc.api.engine` runs the steps.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from enum import Enum, unique
from typing import Final

from clussvc.model.facts.fact import Text
from clussvc.model.records import NOBODY, Author
from clussvc.model.win32 import Win32

RUNNING_MAX: Final = 16
FINISHED_KEPT: Final = 20
CANCELLED: Final = "operation-cancelled"
SUPERSEDED: Final = "operation-superseded"
WHOLE_CLUSTER: Final = "cluster"
"""The kind of lock that conflicts with every other lock."""


@unique
class Status(Enum):
    """The status of an operation, as users see it."""

    RUNNING = "running"
    ROLLING_BACK = "rolling-back"
    SUCCEEDED = "succeeded"
    CANCELLED = "cancelled"
    ROLLED_BACK = "rolled-back"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Lock:
    """An object that only one operation at a time may work on."""

    kind: str
    """``cluster``, ``node``, ``group``, or ``setting`` for common properties of the cluster."""
    name: str

    def overlaps(self, other: Lock) -> bool:
        """Return whether two operations cannot hold these locks at once."""
        if WHOLE_CLUSTER in (self.kind, other.kind):
            return True
        return self.kind == other.kind and self.name.casefold() == other.name.casefold()

    @property
    def title(self) -> str:
        """The locked object, for a sentence."""
        return "the whole cluster" if self.kind == WHOLE_CLUSTER else str(self)

    def __str__(self) -> str:
        return f"{self.kind} {self.name!r}"


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedStep:
    """One step of a plan."""

    name: str
    parameter: str = "null"
    """JSON."""
    has_undo: bool = False
    remedy: str = ""
    """Marks the point of no return, and says what to do if this step or a later one fails."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """Why an operation did not succeed."""

    code: str
    status: int
    message: Text


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """The part of the record that the running steps write."""

    position: int = 0
    """The number of steps that are done."""
    undone: int = 0
    """The number of undos that are done."""
    state: str = field(default="{}", repr=False)
    """What the steps have saved, as JSON. The API never returns it."""
    lines: tuple[str, ...] = ()
    """The latest progress sentences."""
    line_count: int = 0
    awaited: tuple[str, ...] = ()
    """The unreachable nodes for which the current action is waiting."""
    result: str = "{}"
    """JSON."""
    error: Failure | None = None
    left_behind: str = ""
    """What was neither finished nor reverted, with the remedy."""
    ended: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """One operation, running or finished."""

    number: int = 0
    request: str = ""
    """The id of the request that started it."""
    kind: str
    """The name of that request, such as ``Node.restart_service``."""
    description: str
    arguments: str = "{}"
    """The arguments without secrets and long values, as JSON."""
    packed_arguments: bytes = field(default=b"", repr=False)
    """All arguments, as compressed JSON. The API never returns them."""
    author: Author = NOBODY
    role: str = ""
    locks: tuple[Lock, ...] = ()
    steps: tuple[PlannedStep, ...] = ()
    progress: Progress = Progress()
    version: int = 0
    """Raised whenever the progress is saved. Only the holder of the current version can save or change anything."""
    cancelled_by: str = ""
    given_up: tuple[str, ...] = ()
    """The nodes for which it no longer waits, because it was cancelled when it could not roll back."""
    dismissed: bool = False
    """An administrator has dealt with what it left behind."""
    started_ms: int = 0
    ended_ms: int = 0

    @property
    def ended(self) -> bool:
        """Whether it has finished, and released its locks."""
        return self.progress.ended

    @property
    def reason(self) -> str:
        """The reason that the event history records for its changes."""
        return self.author.why or f"see 'cluster operation show {self.number}'"

    @property
    def remedy(self) -> str:
        """The remedy for a failure of the current step, if that is past the point of no return."""
        reached = self.steps[: self.progress.position + 1]
        return next((step.remedy for step in reversed(reached) if step.remedy), "")

    @property
    def can_cancel(self) -> bool:
        """Whether it is still going forward, and can go back."""
        progress = self.progress
        is_advancing = not progress.ended and progress.error is None and progress.position < len(self.steps)
        return is_advancing and not self.remedy

    @property
    def pending_undos(self) -> list[int]:
        """The positions of the steps that remain to be undone, in order. The step that failed may be half done."""
        progress = self.progress
        if progress.error is None or progress.left_behind:
            return []
        reached = self.steps[: progress.position + 1]
        positions = [position for position, step in enumerate(reached) if step.has_undo]
        return positions[::-1][progress.undone :]

    @property
    def needs_attention(self) -> bool:
        """Whether it has ended with something left behind that nobody has dealt with."""
        return self.ended and bool(self.progress.left_behind) and not self.dismissed

    @property
    def status(self) -> Status:
        """The status, which follows from the progress."""
        progress = self.progress
        if not progress.ended:
            return Status.ROLLING_BACK if self.pending_undos else Status.RUNNING
        if progress.error is None:
            return Status.SUCCEEDED
        if progress.left_behind:
            return Status.FAILED
        if progress.error.code == CANCELLED:
            return Status.CANCELLED
        return Status.ROLLED_BACK if progress.undone else Status.FAILED

    def with_progress(self, progress: Progress, at_ms: int) -> Operation:
        """Return the next version of the record. The last one loses everything that may hold a secret."""
        saved = replace(self, progress=progress, version=self.version + 1)
        if not progress.ended:
            return saved
        steps = tuple(replace(step, parameter="null") for step in self.steps)
        return replace(saved, progress=replace(progress, state="{}"), steps=steps, packed_arguments=b"", ended_ms=at_ms)

    def abandoned(self, because: str, at_ms: int) -> Operation:
        """Return the record as ended, without any undo or clean-up."""
        error = Failure(
            code="operation-abandoned", status=Win32.INVALID_STATE, message=f"The operation was abandoned: {because}."
        )
        left_behind = "Its steps and temporary changes were not reverted; check the objects that it had locked."
        return self.with_progress(replace(self.progress, error=error, left_behind=left_behind, ended=True), at_ms)


def find_operation(operations: Iterable[Operation], number: int) -> Operation | None:
    """Return the operation with that number, if it is still kept."""
    return next((operation for operation in operations if operation.number == number), None)


def running(operations: Iterable[Operation]) -> list[Operation]:
    """Return the operations that have not ended."""
    return [operation for operation in operations if not operation.ended]


def find_holder(operations: Iterable[Operation], locks: Iterable[Lock]) -> tuple[Operation, Lock] | None:
    """Return the first running operation that conflicts with these locks, and its lock."""
    wanted = list(locks)
    for operation in running(operations):
        for held in operation.locks:
            if any(held.overlaps(lock) for lock in wanted):
                return operation, held
    return None
