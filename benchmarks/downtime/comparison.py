"""Comparison of a client's outages with the recorded ones. Times are seconds of CLOCK_MONOTONIC.

A client samples the service with requests. It cannot tell at which moment of a request the service was down or up.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from tests.lab.downtime import RecordedOutage

SILENCE_S: Final = 0.25
"""A longer wait for an answer counts as downtime, even if no request fails."""
START_S: Final = 0.5
"""How long after its latest start an outage is checked. It may have periods of service later, which it declares."""


@dataclass(frozen=True, slots=True)
class Request:
    """One request of a client."""

    begun_s: float
    ended_s: float
    is_served: bool


@dataclass(frozen=True, slots=True)
class ClientOutage:
    """The time between two answers, and the requests that failed in it."""

    began_s: float
    ended_s: float
    failures: tuple[Request, ...]


@dataclass(frozen=True, slots=True)
class Mismatch:
    """A difference that the client's sampling does not explain."""

    at_s: float
    text: str


def client_outages(requests: Sequence[Request]) -> list[ClientOutage]:
    """Return the times between two answers in which a request failed, or that were too long."""
    outages = []
    answered_s = None
    failures: list[Request] = []
    for request in sorted(requests, key=lambda request: request.begun_s):
        if not request.is_served:
            failures.append(request)
            continue
        if answered_s is not None and (failures or request.ended_s - answered_s > SILENCE_S):
            outages.append(ClientOutage(answered_s, max(answered_s, request.ended_s), tuple(failures)))
        answered_s, failures = max(answered_s or 0, request.ended_s), []
    return outages


def mismatches(
    requests: Sequence[Request], recorded: Sequence[RecordedOutage], interval_s: float
) -> Iterator[Mismatch]:
    """Yield each client outage outside the recorded bounds, and each recorded one whose latest start is too early."""
    for outage in client_outages(requests):
        outside = [failure for failure in outage.failures if not _is_covered(failure, recorded, interval_s)]
        if outside:
            first_s, last_s = outside[0].begun_s - outage.began_s, outside[-1].begun_s - outage.began_s
            text = f"{len(outside)} requests failed outside the recorded bounds, from {first_s:.2f} to {last_s:.2f} s"
            yield Mismatch(outage.began_s, f"{text} into an outage of {outage.ended_s - outage.began_s:.2f} s")
    for row in recorded:
        # The end is when the owner learned of it, so only the start is a claim that the client can refute.
        from_s, until_s = row.latest_s + interval_s, min(row.latest_s + START_S, row.earliest_end_s - interval_s)
        within = [request for request in requests if from_s < request.begun_s and request.ended_s < until_s]
        if within and within[0].is_served:
            text = f"the client was served {within[0].begun_s - row.latest_s:.2f} s after the latest start of an outage"
            yield Mismatch(row.latest_s, f"{text} of {row.ended_s - row.latest_s:.2f} s: {row.cause}")


def _is_covered(failure: Request, recorded: Sequence[RecordedOutage], interval_s: float) -> bool:
    begun_s, ended_s = failure.begun_s - interval_s, failure.ended_s + interval_s
    return any(row.earliest_s <= ended_s and begun_s <= row.ended_s for row in recorded)
