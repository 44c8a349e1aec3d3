"""The root cause of a loss of quorum: which nodes were missing, since when, and why."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.diagnostics.history.losses import LOSSES, OWN_LOSS, SLACK_MS, find_onsets
from clussvc.diagnostics.history.outages import Outage
from clussvc.model.outages.node import CLUSTER_OUTAGE, NODE_OUTAGE
from clussvc.model.records import HistoryEntry
from clussvc.model.sentences.events import is_quorum_loss, silences_in, times_of, without_times
from clussvc.model.service_log.lines import format_duration, format_time

EVENTS: Final = (*LOSSES, "node.stopping", "node.evicted", NODE_OUTAGE, CLUSTER_OUTAGE)
"""The events that the explanation needs."""


@dataclass(frozen=True, slots=True)
class _Absence:
    """One period in which a node was not a member."""

    loss: Outage
    back_ms: int | None

    @property
    def own_reason(self) -> str:
        """The cause that the node itself reported after its return."""
        own = (each.record for each in self.loss.onset.reports if each.record.name == NODE_OUTAGE)
        return without_times(next((each.because for each in own), ""))


def describe_stop(stopped: HistoryEntry, entries: Sequence[HistoryEntry]) -> str:
    """Say who stopped a node and why. ``stopped`` is the event ``node.stopped``."""
    node = stopped.record.object
    earlier = (each.record for each in reversed(entries) if each.cursor < stopped.cursor and each.record.object == node)
    request = next((each for each in earlier if each.name in ("node.stopping", "node.up")), None)
    if request is not None and request.name == "node.stopping" and request.author.who:
        why = request.author.why.rstrip(".")
        return f"{request.author.who} stopped {node}{f': {why}' if why else ', without giving a reason'}."
    return f"{node} was stopped cleanly. No author is recorded, as after 'systemctl stop' or a shutdown of the machine."


def describe_missing_nodes(outage: Outage, entries: Sequence[HistoryEntry]) -> list[str]:
    """List the nodes whose absence cost the quorum, oldest first. Empty if the outage had another cause."""
    reports = [outage.steps[0]] if outage.cause.name == OWN_LOSS else outage.onset.reports
    is_whole = any(each.record.name == CLUSTER_OUTAGE for each in reports)
    report = next((each for each in reports if is_quorum_loss(each.record.because)), None)
    witness = None if report is None else report.record
    if witness is None and not is_whole:
        return []
    onsets = find_onsets(entries)
    whole = next((each for each in reports if each.record.name == CLUSTER_OUTAGE and each.cursor in onsets), None)
    began_ms = outage.began_ms if whole is None else whole.at_ms - onsets[whole.cursor].earlier_ms
    lost_ms = began_ms if report is None else _quorum_lost_ms(report, entries)
    until_ms = whole.at_ms if whole is not None else began_ms + SLACK_MS
    absences: dict[str, _Absence] = {}
    evictions = (entry for entry in entries if entry.record.name == "node.evicted" and entry.at_ms <= lost_ms)
    evicted = {entry.record.object: entry.cursor for entry in evictions}
    for each in _absences(entries):
        if each.loss.steps[0].cursor < evicted.get(each.loss.cause.object, 0):
            continue
        if each.loss.began_ms < until_ms and (each.back_ms is None or each.back_ms > began_ms):
            absences.setdefault(each.loss.cause.object, each)
    silences = silences_in(witness.because) if witness is not None else {}
    # Only if the other nodes went on does the history show that a node without an absence was up.
    went_on = not is_whole and outage.cause.name != OWN_LOSS
    found = [
        (lost_ms - ms, _describe_silent(name, witness.node, absences.get(name), went_on=went_on))
        for name, ms in silences.items()
        if witness is not None
    ]
    found += [
        (each.loss.began_ms, _describe_absent(each, entries))
        for name, each in absences.items()
        if name not in silences and not is_quorum_loss(each.own_reason)
        if is_whole or (name != outage.cause.object and each.loss.began_ms <= began_ms)
    ]
    lines = [f"  {format_time(at_ms)}: {text}" for at_ms, text in sorted(found)]
    return ["Root cause of the loss of quorum:", *lines] if lines else []


def _quorum_lost_ms(report: HistoryEntry, entries: Sequence[HistoryEntry]) -> int:
    """Return when the reporting node lost quorum. The duration counts back from its admission, not from the report."""
    if (times := times_of(report.record.because)) is None:
        return report.at_ms
    own = (each for each in reversed(entries) if each.cursor < report.cursor and each.record.node == report.record.node)
    return next((each.at_ms for each in own if each.record.name == "node.up"), report.at_ms) - times[0]


def _absences(entries: Sequence[HistoryEntry]) -> Iterator[_Absence]:
    onsets = find_onsets(entries)
    admissions: dict[str, list[HistoryEntry]] = {}
    for entry in (each for each in entries if each.record.name == "node.up"):
        admissions.setdefault(entry.record.object, []).append(entry)
    for entry in entries:
        onset, name = onsets.get(entry.cursor), entry.record.name
        # A readmission that the node has not explained has no known start.
        if onset is not None and name in LOSSES and name != OWN_LOSS and (name != "node.up" or onset.reports):
            own = admissions.get(entry.record.object, [])
            at = bisect(own, entry.cursor - 1, key=lambda each: each.cursor)
            yield _Absence(Outage([entry], onset=onset), own[at].at_ms if at < len(own) else None)


def _describe_silent(node: str, witness: str, absence: _Absence | None, *, went_on: bool) -> str:
    first = f"{node} stopped answering {witness}."
    is_known = went_on if absence is None else absence.back_ms is not None
    if not is_known:
        return f"{first} It is not yet known whether it crashed or is only cut off."
    if absence is None or is_quorum_loss(absence.own_reason):
        return f"{first} It kept running, so the network between them had failed or one of them was stalled."
    reported = f" It later reported that {absence.own_reason}." if absence.own_reason else ""
    return f"{first}{reported}{_describe_return(absence)}"


def _describe_absent(absence: _Absence, entries: Sequence[HistoryEntry]) -> str:
    loss = absence.loss
    node, onset = loss.cause.object, loss.onset
    if loss.cause.name == "node.stopped":
        text = describe_stop(loss.steps[0], entries)
    elif absence.own_reason:
        later = f" (or up to {format_duration(onset.uncertainty_ms)} later)" if onset.uncertainty_ms >= SLACK_MS else ""
        text = f"{node} went out of service{later}: {absence.own_reason}."
    elif onset.reports:
        text = f"{node} went out of service at about this time, and has not reported why."
    else:
        text = loss.cause.message
    return text + _describe_return(absence)


def _describe_return(absence: _Absence) -> str:
    return "" if absence.back_ms is None else f" It rejoined at {format_time(absence.back_ms)}."
