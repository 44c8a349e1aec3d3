"""The root cause of a loss of quorum: which nodes were missing, since when, and why."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from clussvc.diagnostics.history.outages import SLACK_MS, node_loss, own_account
from clussvc.model.facts.history import OutOfServiceNow
from clussvc.model.facts.nodes.down import Silence
from clussvc.model.facts.nodes.releasing import QuorumLoss, VotesMissing
from clussvc.model.facts.outages import NodeLost
from clussvc.model.outages.outage import Outage
from clussvc.model.records import HistoryEntry
from clussvc.model.service_log.lines import format_duration, format_time

STOP_EVENTS: Final = ("node.stopping", "node.up")


def describe_stop(stop: Outage, requests: Sequence[HistoryEntry]) -> str:
    """Say who stopped a node and why. ``requests`` are the ``STOP_EVENTS``."""
    earlier = (entry.record for entry in reversed(requests) if entry.at_ms <= stop.began_ms)
    request = next((record for record in earlier if record.object == stop.node and record.name in STOP_EVENTS), None)
    if request is None:
        return f"{stop.node} was stopped cleanly."
    if request.name == "node.stopping" and request.author.who:
        why = request.author.why.rstrip(".")
        return f"{request.author.who} stopped {stop.node}{f': {why}' if why else ', without giving a reason'}."
    return (
        f"{stop.node} was stopped cleanly. No author is recorded, as after 'systemctl stop' or a shutdown of the "
        "machine."
    )


def cluster_outage_during(outage: Outage, others: Sequence[Outage]) -> Outage | None:
    """Return the first outage of the whole cluster that overlaps this one."""
    for other in others:
        has_begun = outage.ended_ms is None or other.began_ms < outage.ended_ms
        if other.kind == "cluster" and has_begun and (other.ended_ms or 0) > outage.began_ms:
            return other
    return None


def describe_missing_nodes(outage: Outage, others: Sequence[Outage], requests: Sequence[HistoryEntry]) -> list[str]:
    """List the nodes whose absence cost the quorum, oldest first. Empty if the outage had another cause.

    ``others`` are the outages of the cluster and of its nodes around that time.
    """
    whole = cluster_outage_during(outage, others)
    witness, reason, lost_ms = next(_quorum_losses(outage, whole), ("", "", outage.began_ms))
    if not witness and whole is None:
        return []
    began_ms = whole.began_ms if whole else outage.began_ms
    until_ms = whole.ended_ms if whole and whole.ended_ms else began_ms + SLACK_MS
    absences: dict[str, Outage] = {}
    for other in others:
        if other.kind == "node" and other.began_ms < until_ms and (other.ended_ms is None or other.ended_ms > began_ms):
            absences.setdefault(other.name, other)
    votes = VotesMissing.within(reason)
    silences = {name: silent_ms for silent_ms, names in (votes.together() if votes else ()) for name in names}
    # Only if the other nodes went on does the table show that a node without an outage was up.
    went_on = whole is None and not isinstance(outage.cause, OutOfServiceNow)
    lines = [
        (lost_ms - silent_ms, _describe_silent(name, witness, absences.get(name), went_on=went_on))
        for name, silent_ms in silences.items()
    ]
    for name, absence in absences.items():
        is_effect = name in silences or QuorumLoss.occurs_in(own_account(absence.cause))
        if not is_effect and (whole or (name != witness and absence.began_ms <= began_ms)):
            lines.append((absence.began_ms, _describe_absent(absence, requests)))
    listed = [f"  {format_time(at_ms)}: {text}" for at_ms, text in sorted(lines)]
    return ["Root cause of the loss of quorum:", *listed] if listed else []


def _quorum_losses(outage: Outage, whole: Outage | None) -> Iterator[tuple[str, str, int]]:
    """Yield the nodes that have reported a loss of quorum during the outage, each with its reason and its time."""
    if whole is not None and QuorumLoss.occurs_in(whole.cause):
        yield whole.node, whole.cause, whole.began_ms
    for cause, began_ms in ((outage.cause, outage.began_ms), (outage.setback, outage.failed_ms or outage.began_ms)):
        reason = own_account(cause)
        if isinstance(cause, NodeLost | OutOfServiceNow) and QuorumLoss.occurs_in(reason):
            # The others date the loss by the silence, which began for both sides at once.
            votes = VotesMissing.within(reason) if isinstance(cause, NodeLost) else None
            silences = [silent_ms for _, silent_ms in votes.silent_ms] if votes and Silence.occurs_in(cause) else []
            yield cause.node, reason, began_ms + min(silences, default=0)


def _describe_silent(node: str, witness: str, absence: Outage | None, *, went_on: bool) -> str:
    first = f"{node} stopped answering {witness}."
    is_known = went_on if absence is None else absence.ended_ms is not None
    if not is_known:
        return f"{first} It is not yet known whether it crashed or is only cut off."
    reason = own_account(absence.cause) if absence else ""
    if absence is None or QuorumLoss.occurs_in(reason):
        return f"{first} It kept running, so the network between them had failed or one of them was stalled."
    reported = f" It later reported that {reason}." if reason else ""
    return f"{first}{reported}{_describe_return(absence)}"


def _describe_absent(absence: Outage, requests: Sequence[HistoryEntry]) -> str:
    loss, reason = node_loss(absence), own_account(absence.cause)
    if loss is not None and loss.stopped:
        text = describe_stop(absence, requests)
    elif reason:
        doubt_ms = absence.latest_ms - absence.began_ms
        later = f" (or up to {format_duration(doubt_ms)} later)" if doubt_ms >= SLACK_MS else ""
        text = f"{absence.name} went out of service{later} because {reason}."
    elif loss is not None and loss.because and _was_observed(absence):
        text = f"{loss}."
    else:
        text = f"{absence.name} went out of service at about this time, and has not reported why."
    return text + _describe_return(absence)


def _was_observed(absence: Outage) -> bool:
    """Return whether the outage is dated by what the other nodes saw of it."""
    silence = Silence.within(absence.cause)
    observed_ms = (absence.noticed_ms or 0) - (silence.silent_ms if silence else 0)
    return observed_ms - absence.began_ms < SLACK_MS


def _describe_return(absence: Outage) -> str:
    has_returned = absence.ended_ms is not None and absence.recovered
    return f" It rejoined at {format_time(absence.ended_ms or 0)}." if has_returned else ""
