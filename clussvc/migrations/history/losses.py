"""When each loss of a node really began.

The history records a loss when the cluster acts on it, which after a loss of quorum or power may be hours later. The
start comes from the best source that exists: the node's silence as the others measured it, the node's own report
(``node.outage``), or another node's report that the whole cluster was down (``cluster.outage``).
"""

from __future__ import annotations

from bisect import bisect
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Final

from clussvc.migrations.history import sentences
from clussvc.migrations.history.sentences import CLUSTER_OUTAGE, NODE_OUTAGE, silences_in, times_of
from clussvc.model.hot_values import hot_value
from clussvc.model.records import HistoryEntry
from clussvc.model.reports import Severity

LOSSES: Final = ("node.down", "node.stopped", "node.up")
"""The events after which a node owns no groups. ``node.up`` is one of them, because a node stops its groups before it
is readmitted.
"""
SLACK_MS: Final = 2_000
"""How much two estimates of the same moment may differ, for example by the time to commit a log entry."""

_SIGNS_OF_LIFE: Final = (NODE_OUTAGE, "resource.online")
"""Events that a node reports about itself while it is a member."""


@hot_value
class Onset:
    """The real start of what an event records."""

    earlier_ms: int = 0
    """How long before the event it began."""
    uncertainty_ms: int = 0
    """How much later it may have begun."""
    at_least: bool = False
    """It may have begun earlier, by an unknown time."""
    announced: bool = False
    """The node announced it after stopping its resources, so it began earlier by the time that this took."""
    planned: bool = False
    reports: tuple[HistoryEntry, ...] = ()
    """The outage events that describe it, the node's own first."""

    @property
    def is_lower_bound(self) -> bool:
        """Whether the downtime was probably longer than the history shows."""
        return self.at_least or self.announced


@dataclass(frozen=True, slots=True)
class _Report:
    entry: HistoryEntry
    began_ms: int
    uncertainty_ms: int
    ended_ms: int
    ended_cursor: int
    """The admission of the reporting node."""


@dataclass(slots=True)
class _Loss:
    entry: HistoryEntry
    admitted_ms: int
    """When the incarnation that it ends had begun; 0 if the history does not say."""
    alive_cursor: int
    """The node's last sign of life before this loss."""
    observed: bool
    """Whether another node had been up for long enough to notice when it began."""
    report: _Report | None = None
    next_cursor: int | None = None
    """The node's next loss."""


@dataclass(slots=True)
class _NodeEvents:
    up_ms: int | None = 0
    """When the node was last admitted; None while it is down."""
    up_cursor: int = 0
    alive_cursor: int = 0
    last_loss: _Loss | None = None
    unreported: list[_Loss] = field(default_factory=list)


def find_onsets(entries: Iterable[HistoryEntry]) -> dict[int, Onset]:
    """Return the onset of every node loss and cluster outage, by the cursor of its event."""
    nodes: defaultdict[str, _NodeEvents] = defaultdict(_NodeEvents)
    losses: list[_Loss] = []
    cluster: list[_Report] = []
    node_reports: list[_Report] = []
    changed_ms = 0
    entries = list(entries)
    reported = sorted((entry.at_ms, entry.record.node) for entry in entries if entry.record.name == NODE_OUTAGE)
    for entry in entries:
        record = entry.record
        if record.name in _SIGNS_OF_LIFE and record.node in nodes:
            nodes[record.node].alive_cursor = entry.cursor
        if record.name in LOSSES:
            node = nodes[record.object]
            if node.up_ms is not None:
                others = [each.up_ms for each in nodes.values() if each is not node and each.up_ms is not None]
                observed = min(others, default=0) < entry.at_ms - sentences.silence_ms(entry.record)
                if node.last_loss is not None:
                    node.last_loss.next_cursor = entry.cursor
                node.last_loss = _Loss(entry, node.up_ms, node.alive_cursor, observed)
                losses.append(node.last_loss)
                node.unreported.append(node.last_loss)
            node.up_ms = entry.at_ms if record.name == "node.up" else None
            node.up_cursor, changed_ms = entry.cursor, entry.at_ms
        elif record.name in (NODE_OUTAGE, CLUSTER_OUTAGE) and (times := times_of(record.because)):
            # Count back from the admission, so that the offset of the node's own clock has no effect. If quorum was
            # lost in between, the node learned of it later: trust its clock up to the latest membership change.
            node = nodes[record.node]
            ended_ms = max(node.up_ms or entry.at_ms, min(entry.at_ms, changed_ms))
            report = _Report(entry, ended_ms - times[0], times[1], ended_ms, node.up_cursor or entry.cursor)
            report = _with_late_commit(report, reported)
            if record.name == CLUSTER_OUTAGE:
                cluster.append(report)
                continue
            node_reports.append(report)
            _attach(report, node.unreported, late_ms=report.uncertainty_ms - times[1])
            node.unreported = []
    onsets = {each.entry.cursor: _reported(each.entry, each, (each,)) for each in cluster}
    return onsets | {each.entry.cursor: _onset(each, cluster, node_reports) for each in losses}


def _attach(report: _Report, losses: list[_Loss], *, late_ms: int) -> None:
    """Give a report to the losses that it covers. An outage that could not be reported is merged with the next one."""
    # A node writes a sign of life when it becomes a member, so an admission well after the last one never took effect.
    last_sign_ms = report.began_ms + late_ms + SLACK_MS
    for loss, following in pairwise(losses):
        stayed_out = loss.entry.at_ms > report.began_ms and following.admitted_ms > last_sign_ms
        if stayed_out or loss.entry.at_ms > report.began_ms + report.uncertainty_ms:
            loss.report = report
    if losses:
        losses[-1].report = report


def _with_late_commit(report: _Report, reported: list[tuple[int, str]]) -> _Report:
    """Allow for an admission that was committed long after its date, for example because a disk was full.

    A node whose clock is ahead looks the same, unless another node's report confirms the time. ``reported`` has the
    time and the node of all reports, in order.
    """
    at_ms, duration_ms = report.entry.at_ms, report.ended_ms - report.began_ms
    late_ms = at_ms - report.ended_ms
    if not SLACK_MS < late_ms <= duration_ms:
        return report
    nearby = reported[bisect(reported, (at_ms - SLACK_MS, "")) : bisect(reported, (at_ms + SLACK_MS, ""))]
    if any(node != report.entry.record.node for _, node in nearby):
        return replace(report, began_ms=at_ms - duration_ms)
    return replace(report, uncertainty_ms=min(duration_ms, report.uncertainty_ms + late_ms))


def _onset(loss: _Loss, cluster: Iterable[_Report], node_reports: Iterable[_Report]) -> Onset:
    entry, record = loss.entry, loss.entry.record
    if record.name == "node.stopped":
        return Onset(planned=True)
    whole = next((each for each in cluster if _ends(each, loss) and not _ran_after(each, loss)), None)
    reports = [each for each in (loss.report, whole) if each is not None]
    silence_ms = sentences.silence_ms(entry.record)
    announced = sentences.is_announced_loss(record)
    measured = announced or (bool(silence_ms) and not sentences.began_earlier(record))
    if not reports:
        return Onset(earlier_ms=silence_ms, at_least=not (measured and loss.observed), announced=announced)
    best, noticed_ms = reports[0], entry.at_ms - silence_ms
    if best is whole:
        best = _from_last_heartbeat(best, record.object, node_reports)
    agrees = noticed_ms <= best.began_ms + best.uncertainty_ms + SLACK_MS
    if noticed_ms <= best.began_ms or (measured and agrees and whole is None):
        return Onset(earlier_ms=silence_ms, announced=announced, reports=tuple(each.entry for each in reports))
    return _reported(entry, best, reports)


def _from_last_heartbeat(whole: _Report, node: str, node_reports: Iterable[_Report]) -> _Report:
    """Extend a cluster outage back to a node's last heartbeat, if the silence of that node ended the quorum.

    The outage's reporter may never have heard the node. Then another node that lost quorum with it may know.
    """
    simultaneous = (report for report in node_reports if abs(report.began_ms - whole.began_ms) <= SLACK_MS)
    for report in (whole, *simultaneous):
        silences = silences_in(report.entry.record.because)
        if node in silences and silences[node] <= min(silences.values()) + SLACK_MS:
            earlier_ms = max(0, whole.began_ms - report.began_ms + silences[node])
            uncertainty_ms = whole.uncertainty_ms + earlier_ms
            return replace(whole, began_ms=whole.began_ms - earlier_ms, uncertainty_ms=uncertainty_ms)
    return whole


def _ran_after(whole: _Report, loss: _Loss) -> bool:
    """Return whether the lost incarnation ran after this cluster outage, which therefore did not end it."""
    # The uncertainty of a short outage reaches to its end, and so includes the admissions that ended it.
    latest_ms = min(whole.began_ms + whole.uncertainty_ms, max(whole.began_ms, whole.ended_ms - SLACK_MS))
    return loss.admitted_ms > latest_ms or loss.alive_cursor > whole.ended_cursor


def _ends(report: _Report, loss: _Loss) -> bool:
    """Return whether this cluster outage may have caused the loss, which was then recorded after it had begun."""
    if loss.entry.at_ms > report.began_ms + report.uncertainty_ms:
        return True
    # If the node was lost again before the report, the outage may have caused only that later loss.
    is_latest = loss.next_cursor is None or loss.next_cursor > report.entry.cursor
    return is_latest and loss.entry.at_ms > report.entry.at_ms - SLACK_MS


def _reported(entry: HistoryEntry, best: _Report, reports: Iterable[_Report]) -> Onset:
    earlier_ms = max(0, entry.at_ms - best.began_ms)
    return Onset(
        earlier_ms=earlier_ms,
        uncertainty_ms=min(best.uncertainty_ms, earlier_ms),
        planned=best.entry.record.severity is Severity.INFORMATION,
        reports=tuple(each.entry for each in reports),
    )
