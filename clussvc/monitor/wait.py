"""Polling for a condition, as used by ``Resource.wait_until``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from clussvc.model.errors import ClusterError
from clussvc.model.messages import Message
from clussvc.monitor.isolation import arguments
from clussvc.plugin.sdk.errors import describe_error
from clussvc.system.guarded import UnsafePathError
from clussvc.system.process.load import patience, work_ms

PERMANENT_ERRORS: Final = frozenset(
    {"program-not-found", "folder-not-found", "user-not-found", "not-permitted", "bad-command", "bad-argument"}
)
"""Error codes for which a retry cannot help."""

type ErrorClasses = tuple[type[Exception], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitPlan:
    """The limits of one wait."""

    limit_ms: int
    busy_every_ms: int
    awaits_start: bool
    """The limit does not apply while the server is loading."""
    is_patient: bool
    """Time that is lost to overload does not count."""


class Waiter(Protocol):
    """The part of a handle that a wait uses."""

    def plan_wait(self, limit_ms: int | None) -> WaitPlan:
        """Return the limits that suit the calling entry point."""

    def pause(self, pause_ms: int) -> None:
        """Sleep. Raises CallAborted as soon as the call is aborted."""

    def still_busy(self) -> None:
        """Restart the pending timeout."""

    def is_loading(self) -> bool:
        """Return whether the server is loading its data, and makes progress."""


def wait_until[T](
    waiter: Waiter,
    condition: Callable[[], T],
    limit_ms: int | None,
    every_ms: int,
    retry_on: ErrorClasses | None = None,
) -> T:
    """Return the first true result of ``condition``. Raises ClusterError(``not-in-time``) with the last outcome."""
    arguments.check_function("question", condition)
    arguments.check_duration("every_ms", every_ms)
    retried = (Exception,) if retry_on is None else retry_on
    arguments.check_error_classes("retry_on", retried)
    plan = waiter.plan_wait(limit_ms)
    with patience(plan.is_patient):
        return _poll(waiter, condition, plan, max(every_ms, 0), retried)


def _is_final(error: Exception) -> bool:
    """Return whether an error is a bug in the condition, or needs an administrator."""
    if isinstance(error, ClusterError):
        return error.code in PERMANENT_ERRORS
    return isinstance(error, NameError | UnsafePathError)


def _poll[T](waiter: Waiter, condition: Callable[[], T], plan: WaitPlan, every_ms: int, retried: ErrorClasses) -> T:
    limit_ms = plan.limit_ms
    started_ms = reported_ms = work_ms()
    while True:
        last = last_error = ""
        try:
            answer = condition()
            if answer:
                return answer
            last = f"the last result was {answer!r}"
        except retried as error:
            if _is_final(error):
                raise
            last_error = describe_error(error)
            last = f"the last error was: {last_error}"
        now_ms = work_ms()
        if now_ms - started_ms + every_ms > limit_ms and not (plan.awaits_start and waiter.is_loading()):
            name = getattr(condition, "__name__", "<lambda>")
            what = "the condition" if name == "<lambda>" else name
            template = "{what} was not true within {limit_s:g} s; {last}"
            message = Message(template, what=what, limit_s=limit_ms / 1000, last=last, last_error=last_error)
            raise ClusterError("not-in-time", message)
        if now_ms - reported_ms >= plan.busy_every_ms:
            reported_ms = now_ms
            waiter.still_busy()
        waiter.pause(every_ms)
