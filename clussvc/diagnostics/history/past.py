"""Explanations of past events: outages, node losses and configuration changes.

The outage table has the times and the cause, and the event history what the cluster decided. A node's service log, if
available, shows what happened on that node.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.history.causes import Suspect, likely_cause, likely_cause_on_node
from clussvc.diagnostics.history.outages import (
    NOTABLE_MS,
    SLACK_MS,
    Account,
    certain_spans,
    describe_length,
    end_of,
    is_planned,
    node_loss,
)
from clussvc.model.config import Config
from clussvc.model.facts import outages as causes
from clussvc.model.facts.changes.audit import undone_change
from clussvc.model.facts.fact import facts_within
from clussvc.model.facts.history import OutOfServiceNow
from clussvc.model.facts.nodes.down import Silence
from clussvc.model.facts.nodes.outages import SelfFenced, UncleanStop, WatchdogReset
from clussvc.model.facts.resources.causes import ProcessEnded
from clussvc.model.facts.resources.events import ResourceFailed
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group, configured_name
from clussvc.model.outages.outage import Outage
from clussvc.model.properties.common import find_property
from clussvc.model.records import HistoryEntry, Record, ValueChange
from clussvc.model.security.secrets import MASK
from clussvc.model.service_log.lines import LogLine, format_duration, format_time
from clussvc.model.suggestions import advice, command
from clussvc.state.object_values import POSSIBLE_OWNERS, PRIVATE

LOOKBACK_MS: Final = 30_000
"""How long before a node was declared down its own problem may have begun."""
CHANGES_LOOKBACK_MS: Final = 86_400_000
RECENT_OUTAGE_MS: Final = 86_400_000
CHANGES_MAX: Final = 3
STEPS_MAX: Final = 40
MOVES_MAX: Final = 4
SUSPENSION_ENDS: Final = ("group.resumed", "group.terminated")


def with_corrected_times(steps: Iterable[HistoryEntry], lines: Iterable[LogLine]) -> list[HistoryEntry]:
    """Replace each event's time, which is from the proposer's clock, by the time at which the first node logged it."""
    read: dict[str, int] = {}
    for line in lines:
        if not line.is_caught_up and (cursor := line.fields.get("cursor")):
            read[cursor] = min(line.at_ms, read.get(cursor, line.at_ms))
    return [replace(step, at_ms=read.get(str(step.cursor), step.at_ms)) for step in steps]


def describe_cause(outage: Outage) -> Iterator[str]:
    """Describe how an outage began, when that was noticed if noticeably later, and what the node has reported."""
    yield f"{format_time(outage.began_ms)}: {outage.cause}."
    loss = node_loss(outage)
    late_ms = (outage.noticed_ms or 0) - outage.began_ms
    when = f"at {format_time(outage.noticed_ms or 0)}, {format_duration(late_ms)} after"
    if late_ms >= SLACK_MS and loss is not None and loss.because:
        event = "its last sign of life" if Silence.occurs_in(loss.because) else "it had stopped serving"
        yield f"{loss.node} was declared down {when} {event}."
    elif late_ms >= SLACK_MS and isinstance(outage.cause, causes.ClientsCutOff):
        yield f"That was reported {when} the last heartbeat on that network."
    if loss is not None and loss.because and loss.reported and not loss.stopped:
        yield f"After its return, {loss.node} reported that {loss.reported}."


def describe_cluster_outage(account: Account) -> str:
    """Describe a time in which no node had quorum."""
    outage = account.outage
    length = describe_length(account.row, outage.began_ms)
    is_estimate = outage.latest_ms - outage.began_ms >= SLACK_MS
    basis = f" That counts from the last sign of life of {outage.node}." if is_estimate else ""
    return f"From {format_time(outage.began_ms)}, no node had quorum for {length}.{basis}"


def describe_outage(account: Account, now_ms: int, suspension: Record | None = None) -> Iterator[str]:
    """Describe the downtime of a group's outage, its cause, and where the group moved."""
    name, outage = account.name, account.outage
    if isinstance(outage.cause, OutOfServiceNow):
        duration = format_duration(now_ms - outage.began_ms)
        unless = f"unless nodes that {outage.node} cannot reach have taken it over"
        yield f"{name} has been down for {duration} so far, {unless}."
        yield from describe_cause(outage)
        return
    length, *doubts = _describe_downtime(account, now_ms)
    yield length
    yield from describe_cause(outage)
    yield from doubts
    if suspension is not None and suspension.name == "group.resumed":
        yield f"{name} was not restarted and has not moved."
    elif not isinstance(outage.cause, causes.FarmRefused | causes.DeletedInService):
        yield from _describe_moves(account)
    yield from _describe_setbacks(account)
    yield from _describe_errors(account)
    if suspension is not None:
        yield suspension.message


def _describe_moves(account: Account) -> list[str]:
    name, outage = account.name, account.outage
    moves = [step.record.message for step in account.events("group.moved")]
    if len(moves) > MOVES_MAX:
        return [*moves[:2], f"{name} made {len(moves) - 3} further moves, which are not listed.", moves[-1]]
    if moves:
        return moves
    if outage.new_node not in ("", outage.node):
        return [f"{name} moved to {outage.new_node}."]
    if isinstance(outage.cause, causes.ClientsCutOff) and not account.events("resource.online"):
        return [f"{name} kept running, but its clients need {outage.cause.network}."]
    return [f"{name} has not moved."]


def _describe_downtime(account: Account, now_ms: int) -> Iterator[str]:
    name, row, outage = account.name, account.row, account.outage
    length = describe_length(row, now_ms)
    is_doubtful = not outage.certain and not outage.continued
    if outage.ended_ms is None:
        yield f"{name} {'may have' if is_doubtful else 'has'} been down for {length} so far."
    elif row.is_cut:
        yield f"{name} was down for {length}. This node missed the end of the outage."
    elif not outage.recovered:
        yield f"{name} was down for {length}, and was then taken offline without having recovered."
    else:
        yield f"{name} {'may have been' if is_doubtful else 'was'} down for {length}."
    is_undated = row.is_undated or outage.began_ms - outage.earliest_ms >= SLACK_MS
    if is_undated and isinstance(outage.cause, causes.ResourceLost):
        yield "A health check found the failure. Clients may have noticed it earlier."
    elif is_undated and node_loss(outage):
        yield f"It is not known exactly when {outage.node} stopped serving."


def _describe_setbacks(account: Account) -> Iterator[str]:
    outage = account.outage
    if outage.setback:
        when = f" at {format_time(outage.failed_ms)}" if outage.failed_ms and outage.failed_ms > outage.began_ms else ""
        was = "was planned, but was" if outage.planned else "was"
        yield f"The outage {was} prolonged by a failure{when}: {outage.setback}."
    for from_ms, to_ms in outage.doubts[:MOVES_MAX]:
        if to_ms - from_ms >= NOTABLE_MS:
            yield (
                f"{account.name} may have been online for up to {format_duration(to_ms - from_ms)} before "
                f"{format_time(to_ms)}. It was starting, and the result was not recorded."
            )


def _describe_errors(account: Account) -> list[str]:
    """Quote the last error of each resource on each node, unless it is already given as the cause or a setback."""
    given = (account.outage.cause, account.outage.setback)
    lost = (cause for cause in given if isinstance(cause, causes.ResourceLost))
    quoted = {(cause.resource, cause.node, _without_process_id(cause.detail)) for cause in lost}
    latest = {(step.record.object, step.record.node): step for step in account.events("resource.failed")}
    errors = []
    for key, step in latest.items():
        failed = ResourceFailed.within(step.record.message)
        if (*key, _without_process_id(failed.failure if failed else step.record.because)) not in quoted:
            errors.append(f"During the outage, at {format_time(step.at_ms)}: {step.record.message}")
    return errors[:MOVES_MAX]


def _without_process_id(failure: str) -> object:
    """Return a value that is equal for each attempt that fails in the same way."""
    cause = cause_of(failure)
    if not ProcessEnded.occurs_in(cause):
        return str(cause)
    return tuple(
        (fact.code, name, value)
        for fact in facts_within(cause)
        for name, value in fact.fields.items()
        if name != "pid" and not any(facts_within(value))
    )


def outage_steps(account: Account, others: Iterable[HistoryEntry], lines: Iterable[LogLine], now_ms: int) -> list[str]:
    """List the cluster's decisions and the nodes' log lines, with the seconds since the outage began."""
    outage = account.outage
    began_ms = outage.began_ms
    last_ms = max([end_of(outage, now_ms), *(step.at_ms for step in account.steps[-1:])])
    decided = {entry.cursor: entry for entry in (*others, *account.steps)}.values()
    steps = [
        (entry.at_ms, entry.cursor, entry.record.author.who or "cluster", str(entry.record.message))
        for entry in decided
    ]
    steps += [(line.at_ms, 0, line.node, _step_text(line)) for line in lines if "cursor" not in line.fields]
    near = sorted(step for step in steps if began_ms - 1_000 <= step[0] <= last_ms)
    sentences = [f"{(at_ms - began_ms) / 1000:+z7.2f} s  {who}: {text}" for at_ms, _, who, text in near]
    half = STEPS_MAX // 2
    return (
        sentences
        if len(sentences) <= STEPS_MAX
        else [*sentences[:half], f"... {len(sentences) - STEPS_MAX} more ...", *sentences[-half:]]
    )


def _step_text(line: LogLine) -> str:
    if line.event == "service.started":
        return "The cluster service started."
    if line.event == "admin.refused" and "attempt" in line.fields:
        # Its message has remedies, which are meant for another user.
        code = line.fields.get("code", "")
        outcome = "the cluster did not confirm it" if code == "outcome-unknown" else f"that was refused ({code})"
        return f"{line.fields['attempt']}, and {outcome}."
    return f"{' '.join(line.message.split()).removesuffix('.')}."


def describe_node_loss(
    node: str, lost_ms: int, log: Sequence[LogLine] | None, began_ms: int | None = None, reported: str = ""
) -> str:
    """Explain what happened to a lost node, from its service log around that time. None: the log is unavailable.

    ``lost_ms`` is when the loss was recorded, and ``began_ms`` when it began, if that is known to be earlier.
    ``reported`` is the cause that the node gave after its return. Empty if the log adds nothing to that.
    """
    began_ms = lost_ms if began_ms is None else began_ms
    if log is None:
        unknown = f"{node} is unreachable, so it is not yet known whether it crashed or is only cut off."
        return "" if reported else unknown
    admitted = [at for at, line in enumerate(log) if line.event == "node.admitted"]
    begins = max((at + 1 for at in admitted if log[at].at_ms < lost_ms), default=0)
    between = log[begins : min((at for at in admitted if at >= begins), default=len(log))]
    first = {line.event: line for line in reversed(between)}
    if (line := first.get("fence.self")) is not None:
        return f"{node} self-fenced at {format_time(line.at_ms)}: {line.message}."
    if (line := first.get("service.dies")) is not None:
        return f"The service on {node} aborted at {format_time(line.at_ms)}: {line.message}."
    if (line := first.get("node.releasing")) is not None and "service.started" not in first:
        how = "was stalled" if line.at_ms > lost_ms else "kept running and took itself out of service"
        return f"{node} did not crash; it {how}. At {format_time(line.at_ms)} it logged: {line.message}."
    if (line := first.get("service.started")) is None or "machine_up_ms" not in line.fields:
        return "" if reported else f"The service log of {node} has no entries for that time."
    booted_ms = line.at_ms - int(line.fields["machine_up_ms"])
    rebooted = booted_ms > (log[begins - 1].at_ms if begins else began_ms - LOOKBACK_MS)
    was_out = not isinstance(reported, UncleanStop) if reported else "node.releasing" in first
    return _describe_restart(node, booted_ms if rebooted else None, reported, was_out=was_out)


def _describe_restart(node: str, booted_ms: int | None, reported: str, *, was_out: bool) -> str:
    """Explain a service log that ends without a shutdown. ``was_out``: the node had stopped serving before that."""
    if booted_ms is not None and (WatchdogReset.occurs_in(reported) or SelfFenced.occurs_in(reported)):
        return f"After that, the machine rebooted at {format_time(booted_ms)}."
    if was_out and booted_ms is not None:
        return (
            f"Later, when {node} was already out of service, it lost power or was reset, and the machine rebooted at "
            f"{format_time(booted_ms)}. That did not cause the outage, and the service log has no self-fence."
        )
    if was_out:
        return f"Later, when {node} was already out of service, its service exited. The machine {node} kept running."
    if booted_ms is not None:
        return f"The service log of {node} ends without a shutdown, and the machine rebooted: a power loss or a reset."
    return f"The machine {node} kept running; its service exited without logging a reason, as when it is killed."


def describe_moment(name: str, at_ms: int, outage: Outage) -> str:
    """Describe a group's state at a time that lies within the bounds of an outage."""
    if isinstance(outage.cause, OutOfServiceNow):
        return f"At {format_time(at_ms)} {name} did not run on {outage.node}. Only a node with quorum can know more."
    is_certain = any(start <= at_ms < end for start, end in certain_spans(outage, outage.ended_ms or at_ms + 1))
    return f"At {format_time(at_ms)} {name} {'was' if is_certain else 'may have been'} down."


def settings_changed(
    entries: Iterable[HistoryEntry], *, creations: bool = False
) -> list[tuple[HistoryEntry, ValueChange]]:
    """Return the administrators' changes. A creation or deletion is represented by the object's name alone."""
    found = []
    for entry in entries:
        record = entry.record
        if record.author.who and not record.name.endswith(("line",) if creations else ("created", "line")):
            whole = {(each.kind, each.object): each for each in record.changes if _is_whole_object(each)}
            found += [(entry, each) for each in record.changes if whole.get((each.kind, each.object), each) is each]
    return found


def _is_whole_object(change: ValueChange) -> bool:
    return change.name in ("Name", "NodeName") and None in (change.old, change.new)


def describe_change(
    entry: HistoryEntry,
    change: ValueChange,
    undone_by: int = 0,
    *,
    with_undo: bool = True,
    is_revert: bool = False,
    lead: str = "",
) -> str:
    """Describe who changed what, when and why, with the command that undoes it or the event that has undone it."""
    author, name = entry.record.author, change.name.removeprefix(PRIVATE)
    unset = "all nodes" if change.name == POSSIBLE_OWNERS else "nothing"
    old, new = (unset if each in (None, ()) else repr(each).strip("(,)") for each in (change.old, change.new))
    what = f"changed {name} of {change.object} from {old} to {new}"
    known = find_property(change.kind, change.name)
    undoable = MASK not in str(change.old) and (known is None or not known.read_only or name == "Name")
    if _is_whole_object(change):
        what = f"{'created' if change.old is None else 'deleted'} {change.kind} {change.object}"
        undoable = change.kind in ("group", "resource", "fence")
    reason = f": {author.why}" if author.why else ", without giving a reason"
    if undone := undone_change(entry.record):
        reason = f", which undid change {undone}{reason if author.why else ''}"
    sentence = f"{lead}{author.who} {what} at {format_time(entry.at_ms)}{reason}."
    if is_revert and not undone:
        sentence += " That reverted an earlier change."
    if undone_by:
        return f"{sentence} Event {undone_by} has undone this."
    return advice(f"{sentence} Undo:", "config undo", event=str(entry.cursor)) if undoable and with_undo else sentence


def reverted_by(entry: HistoryEntry, change: ValueChange, entries: Iterable[HistoryEntry]) -> int:
    """Return the cursor of the event that set the old value again, as a failed deployment does, or 0.

    That must be the property's next change, and the reverted value must not be in effect again.
    """
    if _is_whole_object(change) or change.partial or MASK in str(change.old):
        return 0
    later = [
        (event.cursor, other.new)
        for event in entries
        if event.cursor > entry.cursor
        for other in event.record.changes
        if (other.kind, other.object, other.name) == (change.kind, change.object, change.name)
    ]
    if not later:
        return 0
    (cursor, next_value), (_, last_value) = later[0], later[-1]
    return cursor if next_value == change.old and last_value != change.new else 0


def describe_suspect(suspect: Suspect, undone_by: int = 0) -> str:
    """Name a change as the likely cause of a failure, with the command that undoes it if it is still in effect."""
    where = f" on {suspect.node}" if suspect.node else ""
    lead = f"{suspect.change.object} failed to start{where} after this change, which is the likely cause: "
    sentence = describe_change(suspect.entry, suspect.change, undone_by, with_undo=not suspect.superseded, lead=lead)
    return f"{sentence} It has been changed again since." if suspect.superseded and not undone_by else sentence


def by_relevance(
    changes: Sequence[tuple[HistoryEntry, ValueChange]], failing: Collection[str], suspects: Iterable[Suspect]
) -> list[tuple[HistoryEntry, ValueChange]]:
    """Order changes: those of the failing resources first, and otherwise the newest. The suspects are left out."""
    named = [(each.entry.cursor, each.change) for each in suspects]
    others = [(entry, change) for entry, change in reversed(changes) if (entry.cursor, change) not in named]
    names = {*failing, *map(configured_name, failing)}
    return sorted(others, key=lambda each: each[1].kind != "resource" or each[1].object not in names)


def preceding_changes(account: Account, entries: Sequence[HistoryEntry], *, is_complete: bool = True) -> Iterator[str]:
    """List recent changes that may have caused a failure. ``entries`` are those of the group and its resources.

    Only a likely cause comes with its undo. The group's setup is left out, and so is everything but the failing
    resources if the outage began with the loss of a node. Only complete entries prove that nothing was changed.
    """
    failures = account.events("resource.failed")
    failed = {each.record.object: each for each in failures}
    candidates = (
        likely_cause(name, entries, failure.cursor) or likely_cause_on_node(failure, entries)
        for name, failure in failed.items()
    )
    suspects = [suspect for suspect in candidates if suspect is not None]
    for suspect in suspects[:CHANGES_MAX]:
        yield describe_suspect(suspect, reverted_by(suspect.entry, suspect.change, entries))
    first = failures[0]
    before = [each for each in entries if each.cursor < first.cursor]
    created = max((each.cursor for each in before if each.record.name == "group.created"), default=math.inf)
    set_up = next((each for each in before if each.record.name == "group.online" and each.cursor > created), None)
    recent = [each for each in before if each.at_ms > first.at_ms - CHANGES_LOOKBACK_MS]
    changes = settings_changed(each for each in recent if set_up is None or each.cursor > set_up.cursor)
    is_node_loss = node_loss(account.outage) is not None
    names = {*failed, *map(configured_name, failed)}
    changes = [each for each in changes if not is_node_loss or each[1].object in names]
    others = by_relevance(changes, failed, suspects[:CHANGES_MAX])
    if not others:
        period = "after it first came online" if set_up in recent else "in the preceding 24 hours"
        if is_complete and not suspects and not is_node_loss:
            yield f"{account.name} was not changed {period}."
        return
    shown = f" ({CHANGES_MAX} of {len(others)})" if others[CHANGES_MAX:] else ""
    yield f"{'Other changes' if suspects else 'Changes'} in the preceding 24 hours{shown}, which may be unrelated:"
    yield from (describe_change(*each, with_undo=False) for each in others[:CHANGES_MAX])


def point_to_recent_outage(config: Config, group: Group | None, now_ms: int) -> Iterator[str]:
    """Name the command that explains the last outage of a group, or of any, if it was a failure within a day."""
    groups = (group, *config.instances_of(group.id)) if group else config.groups.values()
    tracks = (config.outages.groups.get(candidate.id) for candidate in groups)
    last = (track.outages[-1] for track in tracks if track is not None and track.outages)
    failures = (outage for outage in last if outage.ended_ms is not None and not is_planned(outage))
    outage = max(failures, key=lambda failure: failure.began_ms, default=None)
    if outage is not None and now_ms - outage.began_ms < RECENT_OUTAGE_MS:
        name = config.groups[GroupId(outage.subject)].name
        explain = command("explain", name, "--last")
        yield f"{name} had an outage at {format_time(outage.began_ms)}. To explain it, run: {explain}"
