"""Records the losses of nodes, and narrows them by what the nodes report after their return."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.nodes.down import HeartbeatTimeout, Silence, Withdrew
from clussvc.model.facts.outages import NodeLost
from clussvc.model.hot_values import replace
from clussvc.model.ids import NodeId
from clussvc.model.index import changed_keys
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.ledger import Track
from clussvc.model.outages.node import SIGN_OF_LIFE_MS
from clussvc.model.outages.outage import Outage
from clussvc.model.settings import Timing
from clussvc.state.apply.outages import intervals
from clussvc.state.apply.outages.recording import STOPPED, Recording
from clussvc.state.apply.outages.tracks import TrackEditor
from clussvc.state.updates import ReportNodeOutage

_UNKNOWN_START_MS: Final = 86_400_000
"""How long ago a node whose last report is unknown may have been lost."""


def record_nodes(recording: Recording) -> dict[NodeId, Outage]:
    """Record the nodes that were lost, admitted or removed. Return the losses as open outages."""
    before, after, at_ms = recording.before.nodes, recording.after.nodes, recording.at_ms
    losses = {}
    for key in changed_keys(before, after):
        old, new = before.get(key), after.get(key)
        if old is None or (new is not None and (old.up, old.incarnation) == (new.up, new.incarnation)):
            continue
        editor = recording.node(key)
        if old.up:
            losses[key] = _loss(recording, editor, old, new or old)
            editor.impair(STOPPED, losses[key])
        if new is None:
            editor.leave_service(at_ms)
        elif new.up:
            editor.restore(STOPPED, at_ms, at_ms)
            editor.track = replace(editor.track, confirmed_ms=at_ms)
    return losses


def _loss(recording: Recording, editor: TrackEditor, old: Node, new: Node) -> Outage:
    """Date a loss by the node's silence. Without one, it lies between the node's last report and now."""
    at_ms = recording.at_ms
    confirmed_ms = recording.confirmed_ms(old.id) or at_ms - _UNKNOWN_START_MS
    cause = NodeLost(node=old.name, because=new.down_because, stopped=new.stopped)
    if new.stopped:
        return editor.outage(cause, old.name, (at_ms, at_ms, at_ms), planned=True)
    earliest_ms, began_ms, latest_ms = confirmed_ms, at_ms, at_ms
    if (silence := Silence.within(cause)) is not None:
        began_ms = max(confirmed_ms, at_ms - silence.silent_ms)
        if isinstance(silence, HeartbeatTimeout) and silence.limit_ms:
            latest_ms = min(at_ms, began_ms + silence.limit_ms)
    if _is_measured(cause):
        earliest_ms = max(confirmed_ms, began_ms - recording.before.timing.heartbeat_interval_ms)
    elif recording.cluster is not None and confirmed_ms <= recording.cluster.latest_ms:
        began_ms = min(began_ms, max(confirmed_ms, recording.cluster.began_ms))
    return editor.outage(cause, old.name, (earliest_ms, began_ms, latest_ms))


def _is_measured(cause: str) -> bool:
    """Return whether the other nodes have seen a serving node fall silent."""
    silence = Silence.within(cause)
    return silence is not None and not silence.may_have_begun_earlier


def record_earlier_loss(editor: TrackEditor, loss: Outage, confirmed_ms: int) -> None:
    """Record that the owner may have been lost before the group was last taken offline. Its report will tell."""
    from_ms = max(confirmed_ms, editor.track.confirmed_ms)
    for position, outage in enumerate(editor.outages):
        if outage.ended_ms is not None:  # A start may have succeeded without a report.
            editor.outages[position] = intervals.with_doubt(outage, from_ms, min(loss.latest_ms, outage.ended_ms))
    for since_ms, offline_ms in (*editor.track.periods, *editor.track.abandoned):
        earliest_ms = max(loss.earliest_ms, editor.track.confirmed_ms, since_ms)
        if offline_ms is None or earliest_ms >= offline_ms:
            continue
        began_ms = max(earliest_ms, min(loss.began_ms, offline_ms - 1))
        outage = editor.outage(loss.cause, loss.node, (earliest_ms, began_ms, max(began_ms, loss.latest_ms)))
        editor.add(replace(intervals.ended(outage, offline_ms, offline_ms), recovered=False))


def record_return(recording: Recording, report: ReportNodeOutage) -> None:
    """Narrow the outages that began with the loss which the node reports, and record an outage of the cluster."""
    after = recording.after
    name = after.node_name(report.node)
    is_whole = after.outage_reported_ms != recording.before.outage_reported_ms
    if is_whole:
        recording.cluster = _cluster_outage(recording, report, name)
    editors = [recording.node(key) for key in after.nodes if key in recording.before.outages.nodes]
    for key, track in recording.before.outages.groups.items():
        if any(map(_has_loss, track.outages)) and recording.knows(key):
            editors.append(recording.known_group(key))
    for editor in editors:
        for position, outage in enumerate(editor.outages):
            if not isinstance(outage.cause, NodeLost) or outage.cause.stopped:
                narrowed = outage
            elif outage.node == name:
                narrowed = _narrowed(recording, outage, report, editor.served_from_ms(position), editor.track)
            else:
                narrowed = _dated_by_cluster(outage, report) if is_whole else outage
            editor.outages[position] = _with_narrowed_setback(recording, narrowed, report, name)
        editor.outages = [outage for outage in editor.outages if not outage.withdrawn]


def _has_loss(outage: Outage) -> bool:
    return isinstance(outage.cause, NodeLost) or isinstance(outage.setback, NodeLost)


def _cluster_outage(recording: Recording, report: ReportNodeOutage, node: str) -> Outage:
    ended_ms = report.began_ms + report.duration_ms
    outage = replace(
        recording.blank("cluster", "", recording.after.name),
        node=node,
        cause=report.because,
        planned=report.planned,
        earliest_ms=report.began_ms,
        began_ms=report.began_ms,
        latest_ms=report.began_ms + max(0, report.uncertainty_ms),
    )
    outage = intervals.ended(outage, ended_ms, ended_ms)
    previous = recording.cluster
    return outage if previous is None else intervals.not_before(outage, min(previous.ended_ms or 0, ended_ms))


def _stopped_by_ms(recording: Recording, report: ReportNodeOutage) -> int:
    """A service that hangs writes no sign of life, and its resources run until the lease expires."""
    timing = _timing_at_loss(recording, report)
    lease_ms = timing.lease_ms if _is_estimate(report) else 0
    return report.began_ms + max(0, report.uncertainty_ms) + lease_ms + timing.release_budget_ms


def _timing_at_loss(recording: Recording, report: ReportNodeOutage) -> Timing:
    ledger, timing = recording.before.outages, recording.after.timing
    if ledger.former_timing is None or report.began_ms > ledger.timing_changed_ms + ledger.former_timing.lease_ms:
        return timing
    return max(timing, ledger.former_timing, key=lambda candidate: candidate.lease_ms)


def _is_estimate(report: ReportNodeOutage) -> bool:
    return report.uncertainty_ms >= SIGN_OF_LIFE_MS


def _narrowed(
    recording: Recording, outage: Outage, report: ReportNodeOutage, served_from_ms: int, track: Track
) -> Outage:
    """Return the outage with the node's own account of its start; unchanged if the report is of another loss."""
    assert isinstance(outage.cause, NodeLost)
    # A node that loses its lease may have been unreachable for its clients since the last acknowledgement.
    from_ms = max(served_from_ms, report.began_ms - _timing_at_loss(recording, report).lease_ms)
    until_ms = _stopped_by_ms(recording, report)
    if outage.cause.reported or report.began_ms > (outage.noticed_ms or 0):
        return outage
    if until_ms < served_from_ms and all(since_ms != served_from_ms for since_ms, _ in track.periods):
        return outage  # It has served since.
    if not outage.recovered and outage.ended_ms is not None and report.began_ms >= outage.ended_ms:
        return replace(outage, withdrawn=True)
    observed = outage.cause.because
    outage = replace(outage, cause=outage.cause.with_fields(reported=report.because))
    if _is_estimate(report) and (_is_measured(observed) or Withdrew.occurs_in(observed)):
        # A disk that fails keeps an old sign of life, which therefore proves only that the node had served until then.
        return replace(outage, earliest_ms=min(max(outage.earliest_ms, from_ms), outage.began_ms))
    latest_ms = min(outage.latest_ms, max(until_ms, served_from_ms))
    is_dated = _is_measured(observed) or (bool(observed) and outage.began_ms >= from_ms)
    is_known = is_dated and outage.began_ms < until_ms
    began_ms = outage.began_ms if is_known else _likely_start_ms(outage, report, served_from_ms, latest_ms)
    earliest_ms = min(max(outage.earliest_ms, from_ms) if outage.earliest_ms <= report.began_ms else from_ms, began_ms)
    planned = report.planned and not observed
    return replace(outage, earliest_ms=earliest_ms, began_ms=began_ms, latest_ms=latest_ms, planned=planned)


def _likely_start_ms(outage: Outage, report: ReportNodeOutage, served_from_ms: int, latest_ms: int) -> int:
    """A crash is equally likely at any time between two signs of life. A measured start is taken as it is."""
    from_ms = min(max(report.began_ms, served_from_ms), latest_ms)
    if not _is_estimate(report):
        return from_ms
    until_ms = min(report.began_ms + report.uncertainty_ms, latest_ms)
    from_ms = max(from_ms, min(outage.earliest_ms, until_ms))
    return max(from_ms, (from_ms + until_ms) // 2)


def _with_narrowed_setback(recording: Recording, outage: Outage, report: ReportNodeOutage, node: str) -> Outage:
    """Shorten the time in which a later owner may have served before it was lost too."""
    setback = outage.setback
    if not isinstance(setback, NodeLost) or setback.node != node or setback.reported or not outage.doubts:
        return outage
    *earlier, (from_ms, until_ms) = outage.doubts
    stopped_by_ms = _stopped_by_ms(recording, report)
    # The report begins with an earlier loss if the node was admitted since then, but could not report.
    reporter = recording.node(report.node)
    admitted_ms = reporter.served_from_ms(len(reporter.outages) - 1) if reporter.outages else 0
    if not max(from_ms, admitted_ms) <= stopped_by_ms < until_ms:
        return outage
    return replace(
        outage, doubts=(*earlier, (from_ms, stopped_by_ms)), setback=setback.with_fields(reported=report.because)
    )


def _dated_by_cluster(outage: Outage, report: ReportNodeOutage) -> Outage:
    """Estimate a loss that nobody has measured by the start of the cluster's outage."""
    assert isinstance(outage.cause, NodeLost)
    if outage.cause.reported or _is_measured(outage.cause):
        return outage
    if outage.earliest_ms > report.began_ms + report.uncertainty_ms:
        return outage
    return replace(outage, began_ms=min(outage.began_ms, max(outage.earliest_ms, report.began_ms)))
