"""What happened, in sentences: an outage, the loss of a node, who changed what.

The history says what was decided. Whether that was so is told by the log of the node concerned, where it can be read.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.global_update.object_values import PRIVATE
from clussvc.insight.outages import Course, Outage
from clussvc.model.log_lines import LogLine, lasting, when
from clussvc.model.properties import find_property
from clussvc.model.records import HistoryEntry, ValueChange

BEFORE_MS: Final = 30_000
"""So long before a node is declared down its own trouble may have begun."""
SUSPECT_MS: Final = 86_400_000
STEPS_MAX: Final = 40


def by_one_clock(outage: Outage, lines: Iterable[LogLine]) -> Outage:
    """Each event bears the time of the node that proposed it; here each gets that at which the first node read it."""
    read: dict[str, int] = {}
    for line in lines:
        if cursor := line.fields.get("cursor"):
            read[cursor] = min(line.at_ms, read.get(cursor, line.at_ms))
    return replace(outage, steps=[replace(one, at_ms=read.get(str(one.cursor), one.at_ms)) for one in outage.steps])


def of_outage(group: str, outage: Outage, now_ms: int) -> Iterator[str]:
    """Its cause, where the group went, and what clients missed."""
    yield f"{when(outage.steps[0].at_ms)}: {outage.cause.message}"
    moves = [each.record for each in outage.steps if each.record.name in ("group.moved", "group.placed")]
    yield moves[-1].message if moves else f"{group} has not moved."
    if outage.ended_ms is None:
        yield f"Clients have missed {', '.join(sorted(outage.missing))} for {lasting(now_ms - outage.began_ms)}."
    elif outage.steps[-1].record.name.endswith("online"):
        about = "at most" if outage.planned else "at least" if outage.cause.name == "node.up" else "about"
        yield f"Clients missed {group} for {about} {lasting(outage.ended_ms - outage.began_ms)}."
    else:
        yield f"It was given up after {lasting(outage.ended_ms - outage.began_ms)}: {outage.steps[-1].record.message}"


def steps_of(outage: Outage, others: Iterable[HistoryEntry], lines: Iterable[LogLine]) -> list[str]:
    """What was decided and what single nodes noticed, with the seconds since the beginning."""
    began_ms, last_ms = outage.began_ms, outage.steps[-1].at_ms
    decided = {each.cursor: each for each in (*others, *outage.steps)}.values()
    steps = [(each.at_ms, each.cursor, each.record.author.who or "cluster", each.record.message) for each in decided]
    steps += [(each.at_ms, 0, each.node, f"{each.words}.") for each in lines if "cursor" not in each.fields]
    near = sorted(each for each in steps if began_ms - 1_000 <= each[0] <= last_ms)
    told = [f"{(at_ms - began_ms) / 1000:+7.2f} s  {who}: {words}" for at_ms, _, who, words in near]
    half = STEPS_MAX // 2
    return told if len(told) <= STEPS_MAX else [*told[:half], f"... {len(told) - STEPS_MAX} more ...", *told[-half:]]


def fate_of(node: str, lost_ms: int, log: Sequence[LogLine] | None) -> str:
    """What became of a node that was lost then, by its own log from shortly before; None: it cannot be asked."""
    if log is None:
        return f"{node} does not answer, so nobody knows yet whether it is dead or only cut off."
    admitted = [at for at, line in enumerate(log) if line.event == "node.admitted"]
    begins = max((at + 1 for at in admitted if log[at].at_ms < lost_ms), default=0)
    between = log[begins : min((at for at in admitted if at >= begins), default=len(log))]
    first = {line.event: line for line in reversed(between)}
    if (line := first.get("fence.self")) is not None:
        return f"{node} had to end itself at {when(line.at_ms)}: {line.words}."
    if (line := first.get("service.dies")) is not None:
        return f"The service of {node} ended itself at {when(line.at_ms)}: {line.words}."
    if (line := first.get("node.releasing")) is not None:
        how = "stood still" if line.at_ms > lost_ms else "was cut off, or could not act"
        return f"{node} was not dead; it {how}. At {when(line.at_ms)} it noted: {line.words}."
    if (line := first.get("service.started")) is None or "machine_up_ms" not in line.fields:
        return f"The log of {node} says nothing about that time."
    if line.at_ms - int(line.fields["machine_up_ms"]) > (log[begins - 1].at_ms if begins else lost_ms - BEFORE_MS):
        return f"The log of {node} ends without a shutdown, and its machine was started anew: a power loss or a reset."
    return f"The machine {node} ran on; its service ended without a word, as when it is killed."


def of_moment(group: str, course: Course, at_ms: int) -> Iterator[str]:
    """How it stood."""
    if not course.owner and course.placed is None:
        yield f"The history of this node knows nothing of {group} at {when(at_ms)}."
        return
    state = "not online" if course.open is not None else "online" if course.online else "offline"
    yield f"At {when(at_ms)} {group} was {state}, {f'on {course.owner}' if course.owner else 'and nobody had it'}."
    if course.open is None and (reason := course.placed if course.online else course.wish) is not None:
        yield f"{when(reason.at_ms)}: {reason.record.message}"


def settings_changed(entries: Iterable[HistoryEntry]) -> list[tuple[HistoryEntry, ValueChange]]:
    """What people have set of things that were there already."""
    return [
        (entry, change)
        for entry in entries
        if entry.record.author.who and not entry.record.name.endswith(("created", "line"))
        for change in entry.record.changes
    ]


def of_change(entry: HistoryEntry, change: ValueChange) -> str:
    """Who, what, when, why, and the way back."""
    author, name = entry.record.author, change.name.removeprefix(PRIVATE)
    old, new = ("nothing" if each in (None, ()) else repr(each).strip("(,)") for each in (change.old, change.new))
    why = f": {author.why}" if author.why else ", and gave no reason"
    said = f"{author.who} changed {name} of {change.object} from {old} to {new} at {when(entry.at_ms)}{why}."
    known = find_property(change.kind, name)
    if change.partial or isinstance(change.old, tuple) or (name == change.name and (known is None or known.read_only)):
        return said
    option = "/prop" if name == change.name else "/priv"
    back = [f"{option}:{name}", "/usedefault"] if change.old is None else [option, f"{name}={change.old}"]
    whose = [] if change.kind == "cluster" else [change.kind, change.object]
    return f"{said} Undo: {shlex.join(['cluster', *whose, *back])}"


def suspects(group: str, outage: Outage, entries: Iterable[HistoryEntry]) -> Iterator[str]:
    """Whether a change can have caused a failure; ``entries`` are those of the group and its resources."""
    first = outage.steps[0]
    before = settings_changed(e for e in entries if e.cursor < first.cursor and e.at_ms > first.at_ms - SUSPECT_MS)
    if not before:
        yield f"Nothing of {group} was changed in the day before."
        return
    yield f"The last of {len(before)} changes in the day before:" if before[3:] else "Changed in the day before:"
    yield from (of_change(*each) for each in before[-3:])
