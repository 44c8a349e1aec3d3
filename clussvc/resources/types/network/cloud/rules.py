"""The rules for moving an address through a cloud API. Pure: the provider, the lease and the time are arguments.

1. Take, never give back. Stopping an address calls nobody, so a node that cannot reach the API can still stop in time.
2. Read, check the lease, and write on a condition. Every attempt begins with a new read.
3. Check again 1, 2, 5, 15 and 60 s after taking and then each minute, and repair. That undoes a former owner's late
   call, which never makes two owners, because the former one has stopped its resources.
4. An API that does not answer is no failure. A running address fails only if it points elsewhere and this node is
   refused the repair, since another node may then do better.
5. A node without its lease makes no call.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from clussvc.resources.types.network.cloud.provider import AddressProvider, Fault, ProviderError

CHECKS_AFTER_MS: Final = (1_000, 2_000, 5_000, 15_000, 60_000)
CHECK_PERIOD_MS: Final = 60_000
RETRY_PAUSES_MS: Final = (1_000, 2_000, 5_000, 15_000)
"""Pauses after consecutive errors. The last one is repeated."""
LEASE_POLL_MS: Final = 200
START_WAIT_MS: Final = 15_000
"""How long a start waits for an unavailable API. The address may point here already, so it then starts degraded."""
REFUSALS_MAX: Final = 3
"""Consecutive refused repairs that fail a running address. One could follow from a stale read."""
CONTESTED_REPAIRS: Final = 3
CONTESTED_PERIOD_MS: Final = 600_000
"""This many repairs within this period suggest that something else manages the address."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """The result of one read and the writes that followed it."""

    interrupted: bool = False
    """The node did not hold its lease throughout, so the attempt proves nothing."""
    found: str = ""
    """What the read found wrong; empty if the address pointed here or the read failed."""
    fault: Fault | None = None
    error: str = ""
    problems: tuple[str, ...] = ()


def attempt(provider: AddressProvider, may_call: Callable[[], bool]) -> Attempt:
    """Read where the address points and take it if necessary. ``may_call`` is checked before every call."""
    if not may_call():
        return Attempt(interrupted=True)
    try:
        reading = provider.read()
    except ProviderError as error:
        return Attempt(interrupted=not may_call(), fault=error.fault, error=error.message)
    result = Attempt(found=reading.writes[0].found if reading.writes else "", problems=reading.problems)
    for write in reading.writes:
        if not may_call():
            return Attempt(interrupted=True)
        try:
            provider.write(write)
        except ProviderError as error:
            if result.fault is None:
                result = replace(result, found=write.found, fault=error.fault, error=error.message)
            # After a conflict the reading is stale. A refusal may concern this write alone.
            if error.fault.temporary:
                break
    return replace(result, interrupted=not may_call())


@dataclass(frozen=True, slots=True, kw_only=True)
class Watch:
    """What the owner knows about its address, and when it calls the API next."""

    due_ms: int
    since_ms: int | None = None
    """The time from which the checks are counted. None until the first successful attempt."""
    confirmed: bool = False
    """A read has shown the address here since the last write. Until then, reads may lag behind that write."""
    errors: int = 0
    refusals: int = 0
    repairs_ms: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """What to report after an attempt."""

    warning: str | None = None
    """Why the address is degraded. Empty clears the warning, and None leaves it as it is."""
    event: str = ""
    failure: str = ""


def check_soon(watch: Watch, now_ms: int) -> Watch:
    """Restart the series of checks, after a suspension or when a node returns that may have a call outstanding."""
    since_ms = None if watch.since_ms is None else now_ms
    return replace(watch, since_ms=since_ms, due_ms=min(watch.due_ms, now_ms + CHECKS_AFTER_MS[0]))


def judge(watch: Watch, result: Attempt, now_ms: int, *, starting: bool) -> tuple[Watch, Verdict]:
    """Return the state after an attempt, and what to report. ``starting`` is true until the resource is online."""
    if result.interrupted:
        return replace(watch, due_ms=now_ms + LEASE_POLL_MS), Verdict()
    if result.fault is not None:
        return _judge_error(watch, result, result.fault, now_ms, starting)
    repaired = bool(result.found) and watch.confirmed
    recent_ms = tuple(each for each in watch.repairs_ms if now_ms - each < CONTESTED_PERIOD_MS)
    repairs_ms = (*recent_ms, now_ms)[-CONTESTED_REPAIRS:] if repaired else recent_ms
    since_ms = now_ms if result.found or watch.since_ms is None else watch.since_ms
    due_ms = next((since_ms + each for each in CHECKS_AFTER_MS if since_ms + each > now_ms), now_ms + CHECK_PERIOD_MS)
    warnings = list(result.problems)
    if len(repairs_ms) == CONTESTED_REPAIRS:
        warnings.append("something else keeps moving the address: check that no other cluster or tool manages it")
    return (
        Watch(due_ms=due_ms, since_ms=since_ms, confirmed=not result.found, repairs_ms=repairs_ms),
        Verdict(
            warning="; ".join(warnings),
            event=f"{result.found}; the address has been moved back to this node" if repaired else "",
        ),
    )


def _judge_error(watch: Watch, result: Attempt, fault: Fault, now_ms: int, starting: bool) -> tuple[Watch, Verdict]:
    refused = bool(result.found) and not fault.temporary
    after = replace(
        watch,
        due_ms=now_ms + RETRY_PAUSES_MS[min(watch.errors, len(RETRY_PAUSES_MS) - 1)],
        errors=watch.errors + 1,
        refusals=watch.refusals + 1 if refused else 0,
    )
    if result.found:
        text = f"{result.found}, and the address cannot be moved to this node: {result.error}"
    elif watch.since_ms is None:
        text = f"the address may not reach this node: {result.error}"
    else:
        text = f"the address cannot be checked, and a failover may not move it: {result.error}"
    if starting and not fault.temporary:
        return after, Verdict(failure=result.error)
    if after.refusals >= REFUSALS_MAX:
        return after, Verdict(failure=text)
    # A single throttled or lost request is routine.
    return after, Verdict(warning=text if after.errors > 1 or not fault.temporary else None)
