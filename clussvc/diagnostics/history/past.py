"""Explanations of past events: outages, node losses and configuration changes.

The event history records what the cluster decided. A node's service log, if available, shows what happened on that
node.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.history.causes import Suspect, configured_name, likely_cause, likely_cause_on_node
from clussvc.diagnostics.history.losses import LOSSES, OWN_LOSS, SLACK_MS
from clussvc.diagnostics.history.outages import Outage
from clussvc.diagnostics.history.replay import GroupHistory
from clussvc.model.facts.changes.audit import undone_change
from clussvc.model.outages.network import CUT_OFF, RECONNECTED
from clussvc.model.outages.node import NODE_OUTAGE, UNCLEAN_STOPS
from clussvc.model.properties.common import find_property
from clussvc.model.records import HistoryEntry, Record, ValueChange
from clussvc.model.security.secrets import MASK
from clussvc.model.sentences.events import (
    delay_of,
    is_own_refusal,
    refusal_summary,
    with_stall_explained,
    without_process_ids,
    without_times,
)
from clussvc.model.service_log.lines import LogLine, format_duration, format_time
from clussvc.model.suggestions import advice
from clussvc.model.user_input.phrases import joined
from clussvc.state.object_values import POSSIBLE_OWNERS, PRIVATE

NO_ENTRIES: Final = "The service log of {} has no entries for that time."
LOOKBACK_MS: Final = 30_000
"""How long before a node was declared down its own problem may have begun."""
CHANGES_LOOKBACK_MS: Final = 86_400_000
CHANGES_MAX: Final = 3
STEPS_MAX: Final = 40
MOVES_MAX: Final = 4
SUSPENSION_ENDS: Final = ("group.resumed", "group.terminated")


def with_corrected_times(outage: Outage, lines: Iterable[LogLine]) -> Outage:
    """Replace each event's time, which is from the proposer's clock, by the time at which the first node logged it."""
    read: dict[str, int] = {}
    for line in lines:
        if cursor := line.fields.get("cursor"):
            read[cursor] = min(line.at_ms, read.get(cursor, line.at_ms))
    return replace(outage, steps=[replace(one, at_ms=read.get(str(one.cursor), one.at_ms)) for one in outage.steps])


def suspension_of(outage: Outage, later: Sequence[Outage], entries: Iterable[HistoryEntry]) -> Record | None:
    """Return the event that ended the outage's suspension, if it had one. ``entries`` are the group's own events.

    The node reports a suspension only after it has ended, so the event may follow the outage's last step.
    """
    if outage.cause.name not in LOSSES:
        return None
    first = outage.steps[0].cursor
    limit = min((each.steps[0].cursor for each in later if each.steps[0].cursor > first), default=math.inf)
    ends = (each.record for each in entries if first < each.cursor < limit and each.record.name in SUSPENSION_ENDS)
    return next((each for each in ends if each.node == outage.cause.object), None)


def describe_outage(group: str, outage: Outage, now_ms: int, suspension: Record | None = None) -> Iterator[str]:
    """Describe the cause of an outage, where the group moved, and the downtime."""
    yield f"{format_time(outage.began_ms)}: {with_stall_explained(outage.summary)}"
    yield from describe_detection(outage)
    yield from (each for each in describe_reports(outage) if each != with_stall_explained(outage.summary))
    if outage.cause.name == OWN_LOSS:
        node, duration = outage.cause.object, format_duration(now_ms - outage.began_ms)
        yield f"{group} has been down for {duration} so far, unless nodes that {node} cannot reach have taken it over."
        return
    if suspension is not None and suspension.name == "group.resumed":
        yield f"{group} was not restarted and has not moved."
    elif outage.cause.name == "group.deleted":
        yield f"{format_time(outage.steps[1].at_ms)}: {outage.steps[1].record.message}"
    elif outage.cause.name == CUT_OFF and all(each.record.kind == "network" for each in outage.steps):
        yield f"{group} kept running on {outage.cause.node}, but its clients need {outage.cause.object}."
    else:
        yield from _describe_moves(group, outage)
    yield from _describe_downtime(group, outage, now_ms)
    yield from _describe_errors(outage)
    if suspension is not None:
        yield suspension.message


def _describe_moves(group: str, outage: Outage) -> list[str]:
    moves = [each.record.message for each in outage.steps if each.record.name == "group.moved"]
    if len(moves) > MOVES_MAX:
        return [*moves[:2], f"{group} made {len(moves) - 3} further moves, which are not listed.", moves[-1]]
    return moves or [f"{group} has not moved."]


def describe_detection(outage: Outage) -> Iterator[str]:
    """Give the time of the first event if the outage is dated noticeably earlier."""
    if outage.onset.earlier_ms < SLACK_MS:
        return
    late_ms = delay_of(outage.cause.because) or outage.onset.earlier_ms
    when = f"at {format_time(outage.steps[0].at_ms)}, {format_duration(late_ms)} after"
    if outage.cause.name == "node.down":
        yield f"{outage.cause.object} was declared down {when} its last sign of life."
    elif outage.cause.name == CUT_OFF:
        yield f"That was reported {when} the last heartbeat on that network."


def describe_reports(outage: Outage) -> Iterator[str]:
    """Quote what was reported afterwards. A node's own estimate of the time is omitted if the others measured it."""
    is_measured = outage.cause.name == "node.down" and not outage.onset.uncertainty_ms
    for report in (each.record for each in outage.onset.reports):
        if is_measured and report.name == NODE_OUTAGE and report.message != outage.summary:
            cause = with_stall_explained(without_times(report.because))
            yield f"After its return, {report.object} reported the cause: {cause}."
        else:
            yield with_stall_explained(report.message)


def _describe_downtime(group: str, outage: Outage, now_ms: int) -> Iterator[str]:
    onset, last, doubt_ms = outage.onset, outage.steps[-1].record, outage.uncertainty_ms(now_ms)
    doubt_ms += sum(to_ms - from_ms for _, from_ms, to_ms in outage.unrecorded)
    duration_ms = (outage.ended_ms or now_ms) - outage.began_ms
    duration, shortest = format_duration(duration_ms), format_duration(duration_ms - doubt_ms)
    if outage.ended_ms is None:
        verb, waiting = "may have" if outage.doubtful_ms == 0 else "has", outage.missing_resources
        bound = "up to " if outage.unrecorded else "at least " * onset.is_lower_bound
        state = f"{joined(waiting)} {'are' if waiting[1:] else 'is'} not online" if waiting else ""
        yield f"{group} {verb} been down for {bound}{duration} so far; {state or 'its owner is still cut off'}."
    elif outage.is_cut:
        yield f"{group} was down for at least {duration}. This node missed the end of the outage."
    elif not last.name.endswith(("online", RECONNECTED)):
        yield f"The outage ended without recovery after {duration}: {last.message}"
    elif outage.doubtful_ms == 0:
        yield f"{group} may have been down for up to {duration}."
    elif doubt_ms and shortest != duration:
        yield f"{group} was down for between {shortest} and {duration}."
    else:
        about = "at least" if onset.is_lower_bound else "at most" if onset.planned else "about"
        yield f"{group} was down for {about} {duration}."
    if onset.at_least and outage.cause.name == "resource.failed":
        yield "That counts from the health check that found the failure. Clients may have noticed it earlier."
    elif onset.at_least and outage.cause.name in LOSSES:
        yield f"The event history does not say when {outage.cause.object} stopped serving."
    elif onset.announced:
        yield f"That does not include the time that {outage.cause.object} took to stop its resources and announce it."
    elif onset.at_least and outage.cause.name == CUT_OFF:
        yield "That counts from the report of the network failure. Clients may have noticed it earlier."
    yield from _describe_setbacks(group, outage)


def _describe_setbacks(group: str, outage: Outage) -> Iterator[str]:
    for at, each in enumerate(outage.setbacks[:MOVES_MAX]):
        was = "was planned, but was" if outage.onset.planned and not at else "was"
        when = format_time(each.began_ms) + (", before it began" if each.began_ms < outage.began_ms else "")
        yield f"The outage {was} prolonged by a failure at {when}: {with_stall_explained(each.summary)}"
    for node, from_ms, to_ms in outage.unrecorded[:MOVES_MAX]:
        yield (
            f"{group} may have been online on {node} for up to {format_duration(to_ms - from_ms)} before "
            f"{format_time(to_ms)}. It was starting there, and too few nodes were left to record the result."
        )


def _describe_errors(outage: Outage) -> list[str]:
    """Quote the last error of each resource on each node, unless it is already given as the cause or a setback."""
    quoted = {without_process_ids(part.summary) for part in (outage, *outage.setbacks[:MOVES_MAX])}
    failures = (step for step in outage.steps if step.record.name == "resource.failed")
    latest = {(step.record.object, step.record.node): step for step in failures}
    errors = [step for step in latest.values() if without_process_ids(step.record.message) not in quoted]
    return [f"During the outage, at {format_time(step.at_ms)}: {step.record.message}" for step in errors[:MOVES_MAX]]


def describe_farm_outage(farm: str, outage: Outage, now_ms: int) -> list[str]:
    """Describe a period in which the hosts of a farm ran, but none of them accepted clients."""
    duration = format_duration((outage.ended_ms or now_ms) - outage.began_ms)
    lasted = f"has accepted no clients for {duration} so far" if outage.missing else f"was down for about {duration}"
    return [f"{format_time(outage.began_ms)}: {outage.summary}", f"{farm} as a whole {lasted}."]


def outage_steps(outage: Outage, others: Iterable[HistoryEntry], lines: Iterable[LogLine]) -> list[str]:
    """List the cluster's decisions and the nodes' log lines, with the seconds since the outage began."""
    began_ms, last_ms = outage.began_ms, outage.steps[-1].at_ms
    decided = {each.cursor: each for each in (*others, *outage.steps)}.values()
    steps = [(each.at_ms, each.cursor, each.record.author.who or "cluster", each.record.message) for each in decided]
    lines = [each for each in lines if each.event != OWN_LOSS or outage.cause.name != OWN_LOSS]
    lines = [each for each in lines if not is_own_refusal(each.message)]
    steps += [(each.at_ms, 0, each.node, _step_text(each)) for each in lines if "cursor" not in each.fields]
    near = sorted(each for each in steps if began_ms - 1_000 <= each[0] <= last_ms)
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
    if line.event == "admin.refused" and (summary := refusal_summary(line.message)):
        return summary
    return f"{' '.join(line.message.split()).removesuffix('.')}."


def describe_node_loss(
    node: str, lost_ms: int, log: Sequence[LogLine] | None, began_ms: int | None = None, reported: str = ""
) -> str:
    """Explain what happened to a lost node, from its service log around that time. None: the log is unavailable.

    ``lost_ms`` is when the loss was recorded, and ``began_ms`` when it began, if that is known to be earlier.
    ``reported`` is the cause that the node gave after its return.
    """
    began_ms = lost_ms if began_ms is None else began_ms
    if log is None:
        return f"{node} is unreachable, so it is not yet known whether it crashed or is only cut off."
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
        return NO_ENTRIES.format(node)
    booted_ms = line.at_ms - int(line.fields["machine_up_ms"])
    rebooted = booted_ms > (log[begins - 1].at_ms if begins else began_ms - LOOKBACK_MS)
    was_out = reported not in UNCLEAN_STOPS if reported else "node.releasing" in first
    return _describe_restart(node, booted_ms if rebooted else None, reported, was_out=was_out)


def _describe_restart(node: str, booted_ms: int | None, reported: str, *, was_out: bool) -> str:
    """Explain a service log that ends without a shutdown. ``was_out``: the node had stopped serving before that."""
    if booted_ms is not None and ("watchdog" in reported or "self-fenced" in reported):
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


def describe_moment(group: str, history: GroupHistory, at_ms: int, outage: Outage | None = None) -> Iterator[str]:
    """Describe the group's state at that time.

    ``history`` has the events up to then. ``outage`` includes that time, and may have been recorded only later.
    """
    if not history.owner and history.placed is None:
        yield f"This node's event history has no record of {group} at {format_time(at_ms)}."
        return
    if outage is not None and history.open is None:
        node, onset = outage.cause.node or history.owner, outage.onset
        if outage.cause.name == OWN_LOSS:
            yield f"At {format_time(at_ms)} {group} did not run on {node}. Only a node with quorum can know more."
        else:
            # A node may serve for a while after its last heartbeat, but not for its whole silence.
            doubt_ms = onset.uncertainty_ms or (onset.earlier_ms // 2 if outage.summary == outage.cause.message else 0)
            doubt_ms = outage.uncertainty_ms(at_ms + 1) if outage.cause.name == CUT_OFF else doubt_ms
            is_certain = at_ms >= outage.began_ms + doubt_ms and not onset.planned
            yield f"At {format_time(at_ms)} {group} {'was' if is_certain else 'may have been'} down."
        return
    if history.open is not None and outage is not None:
        verb = "may have been" if history.open.doubtful_ms == 0 else "was"
        owner = f"Its owner was {history.owner}" if history.owner else "It had no owner"
        yield f"At {format_time(at_ms)} {group} {verb} down. {owner}."
        return
    where = f"on {history.owner}" if history.owner else "and had no owner"
    yield f"At {format_time(at_ms)} {group} was {'online' if history.online else 'offline'} {where}."
    if (reason := history.placed if history.online else history.last_request) is not None:
        yield f"{format_time(reason.at_ms)}: {reason.record.message}"


def describe_doubt(group: str, history: GroupHistory, at_ms: int, outage: Outage) -> str:
    """Return a sentence if the next outage has no known start, so that the group may have been down at that time."""
    if history.open is not None or not history.online or not outage.onset.at_least or outage.cause.name not in LOSSES:
        return ""
    return (
        f"It is not known whether {group} was online at {format_time(at_ms)}: it stopped on {outage.cause.object} at "
        f"some time before {format_time(outage.began_ms)}."
    )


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


def preceding_changes(
    group: str, outage: Outage, entries: Sequence[HistoryEntry], *, is_complete: bool = True
) -> Iterator[str]:
    """List recent changes that may have caused a failure. ``entries`` are those of the group and its resources.

    Only a likely cause comes with its undo. The group's setup is left out, and so is everything but the failing
    resources if the outage began with the loss of a node. Only complete entries prove that nothing was changed.
    """
    failures = [each for each in outage.steps if each.record.name == "resource.failed"]
    failed = {each.record.object: each for each in failures}
    causes = (
        likely_cause(name, entries, failure.cursor) or likely_cause_on_node(failure, entries)
        for name, failure in failed.items()
    )
    suspects = [suspect for suspect in causes if suspect is not None]
    for suspect in suspects[:CHANGES_MAX]:
        yield describe_suspect(suspect, reverted_by(suspect.entry, suspect.change, entries))
    first = failures[0]
    before = [each for each in entries if each.cursor < first.cursor]
    created = max((each.cursor for each in before if each.record.name == "group.created"), default=math.inf)
    set_up = next((each for each in before if each.record.name == "group.online" and each.cursor > created), None)
    recent = [each for each in before if each.at_ms > first.at_ms - CHANGES_LOOKBACK_MS]
    changes = settings_changed(each for each in recent if set_up is None or each.cursor > set_up.cursor)
    is_node_loss = outage.cause.name in LOSSES
    names = {*failed, *map(configured_name, failed)}
    changes = [each for each in changes if not is_node_loss or each[1].object in names]
    others = by_relevance(changes, failed, suspects[:CHANGES_MAX])
    if not others:
        period = "after it first came online" if set_up in recent else "in the preceding 24 hours"
        if is_complete and not suspects and not is_node_loss:
            yield f"{group} was not changed {period}."
        return
    shown = f" ({CHANGES_MAX} of {len(others)})" if others[CHANGES_MAX:] else ""
    yield f"{'Other changes' if suspects else 'Changes'} in the preceding 24 hours{shown}, which may be unrelated:"
    yield from (describe_change(*each, with_undo=False) for each in others[:CHANGES_MAX])
