"""The cluster as plans and steps query it, and the exceptions that reach them."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, unique
from typing import Final, NamedTuple, Protocol

from clussvc import api
from clussvc.api.requests import Query, R
from clussvc.model.reports import Report
from clussvc.model.waits import Waits

POLL_INTERVAL_S: Final = 0.1
FAILURE_CONFIRMED_S: Final = 1.5
"""How long a failure must persist before a wait reports it: a restart or a failover may be about to follow."""


class Failed(Exception):
    """A request was refused, or a plan, step or command cannot go on.

    ``status`` is the Win32 error number for the user, such as 87 for a bad argument.
    """

    def __init__(self, status: int, message: str, code: str = "failed") -> None:
        super().__init__(message)
        self.status, self.message, self.code = status, message, code

    @property
    def report(self) -> Report:
        """The failure as a refusal."""
        return Report(code=self.code, status=self.status, message=self.message)


class Aborted(Failed):
    """The step at the point of no return has failed without effect. It is not tried again, and is rolled back."""


class Cancelled(BaseException):
    """The operation was cancelled. Steps do not catch this."""


class Interrupted(BaseException):
    """This runner may no longer act. The next one runs the step again from its start. Steps do not catch this."""


@unique
class WaitState(Enum):
    """The state of something that is waited for."""

    PENDING = "pending"
    DONE = "done"
    FAILED = "failed"


class Outcome(NamedTuple):
    """The state of a wait, with an explanation in case it is not done."""

    state: WaitState
    reason: str = ""


class Connection(Protocol):
    """The way to the cluster, and a clock."""

    def call(self, query: Query[R]) -> R:
        """Run a query. Raises Failed."""

    def now_s(self) -> float:
        """Return a monotonic time, which is comparable only within this process."""

    def sleep(self, seconds: float) -> None:
        """Pause."""

    def new_id(self) -> str:
        """Return 24 random hexadecimal digits."""


class Cluster:
    """Queries and waits."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.now_s = connection.now_s
        self.new_id = connection.new_id

    def call(self, query: Query[R]) -> R:
        """Run a query. Raises Failed if it is refused."""
        return self._connection.call(query)

    def sleep(self, seconds: float) -> None:
        """Wait briefly."""
        self._connection.sleep(seconds)

    def waits(self) -> Waits:
        """Return the timeouts that follow from the cluster's timing profile. Raises Failed."""
        return Waits(pause_ms=self.call(api.cluster.status()).get("tolerated_pause_ms", 0))

    def wait(self, poll: Callable[[], Outcome], limit_s: float | None = None) -> Outcome:
        """Poll until the outcome is done, has stayed failed, or the limit has passed."""
        started_s = not_failed_s = self.now_s()
        while True:
            outcome = poll()
            now_s = self.now_s()
            if outcome.state is WaitState.PENDING:
                not_failed_s = now_s
            if outcome.state is WaitState.DONE or now_s - not_failed_s >= FAILURE_CONFIRMED_S:
                return outcome
            if limit_s is not None and now_s - started_s >= limit_s:
                return outcome
            self.sleep(POLL_INTERVAL_S)
