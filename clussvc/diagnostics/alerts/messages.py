"""Alerts as they are sent, and the choice of their subjects."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum, unique
from typing import Final

from clussvc.diagnostics.alerts import policy
from clussvc.model.config import Config
from clussvc.model.facts import alerts as facts
from clussvc.model.facts.fact import Text
from clussvc.model.outages.open_incidents import AlertKey, OpenIncident
from clussvc.model.problems import Health, Problem
from clussvc.model.records import HistoryEntry
from clussvc.model.reports import Severity
from clussvc.model.states import ResourceState
from clussvc.model.user_input.phrases import shortened

LISTED_MAX: Final = 50
"""An alert lists at most this many problems, and as many events."""
NAMED_MAX: Final = 3
SUMMARY_LENGTH_MAX: Final = 150

Redact = Callable[[str], str]

_ROOT_EVENTS: Final = (policy.FORCED_QUORUM, "cluster.outage", "node.outage", "copies.forced", "resource.failed")
"""The events that explain others, in the order of precedence."""
_GROUP_KINDS: Final = ("group", "resource")


@unique
class AlertStage(StrEnum):
    """What a message says about its incident. The values are public."""

    FIRING = "firing"
    RESOLVED = "resolved"
    OCCURRED = "occurred"
    """It was over when it was sent, so no all-clear follows."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Alert:
    """One message, without secrets."""

    incident: str
    state: AlertStage
    subject: Text
    severity: Severity
    began_ms: int
    at_ms: int
    problems: tuple[Problem, ...] = ()
    """The present problems of the incident, root cause first."""
    events: tuple[HistoryEntry, ...] = ()
    omitted: int = 0
    """The number of problems and events beyond LISTED_MAX."""


def by_precedence(problems: Mapping[AlertKey, Problem]) -> dict[AlertKey, Problem]:
    """Sort problems so that causes come before their effects."""

    def rank(key: AlertKey) -> tuple[bool, ...]:
        problem = problems[key]
        is_effect = problem.code in policy.SIDE_EFFECTS or policy.is_transition(problem)
        is_failed = problem.health is Health.FAILED
        return key.code != policy.NODE_ABSENT, problem.kind in _GROUP_KINDS, is_effect, not is_failed

    return {key: problems[key] for key in sorted(problems, key=rank)}


def summary_of(problems: Mapping[AlertKey, Problem], redact: Redact) -> str:
    """Return the root cause among sorted problems as a clause."""
    root = next(iter(problems.values()))
    absent = tuple(key.object for key in problems if key.code == policy.NODE_ABSENT)
    if absent[1:]:
        have_returned = all(facts.NodesFailed.occurs_in(problems[policy.absence_of(node)].summary) for node in absent)
        return facts.NodesFailed(nodes=absent, have_returned=have_returned)
    is_vague = root.code == "resource-warning"
    return _one_line(redact(root.sentence if is_vague else root.summary))


def firing(
    config: Config,
    incident: OpenIncident,
    problems: Mapping[AlertKey, Problem],
    events: Sequence[HistoryEntry],
    redact: Redact,
    at_ms: int,
) -> Alert:
    """Return the alert for sorted problems."""
    root, *others = problems.values()
    stopped = (problem for problem in others if problem.health in (Health.FAILED, Health.UNKNOWN))
    down = [*dict.fromkeys(problem.group for problem in stopped if problem.group not in ("", root.group))]
    failed = {problem.group for problem in problems.values() if problem.health is Health.FAILED}
    still_down = _moved_and_down(config, events)
    effects = [*_effects(events, failed.union(still_down))]
    down += [name for name in still_down if name not in (*down, root.group)]
    if root.group in failed and root.kind == "resource" and root.code == "resource-failed":
        down.insert(0, root.group)
    if down:
        effects.append(facts.GroupsNotOnline(groups=tuple(down[:NAMED_MAX]), total=len(down)))
    cause = incident.summary
    names = {entry.record.name for entry in events}
    if policy.FORCED_QUORUM in names:
        cause, effects = _root_event(config, events), [incident.summary, *effects]
    elif "cluster.outage" in names:
        effects.insert(0, facts.WasOutOfService(name=config.name))
    is_error = bool(incident.nodes) or any(problem.health is Health.FAILED for problem in problems.values())
    listed = [*problems.values()][:LISTED_MAX]
    return Alert(
        incident=incident.id,
        state=AlertStage.FIRING,
        subject=facts.AlertFiring(cause=cause, effects=tuple(effects)),
        severity=Severity.ERROR if is_error else _severity(events),
        began_ms=incident.began_ms,
        at_ms=at_ms,
        problems=tuple(_redacted(problem, redact) for problem in listed),
        events=_listed(events),
        omitted=len(problems) - len(listed) + max(0, len(events) - LISTED_MAX),
    )


def occurred(config: Config, incident: str, events: Sequence[HistoryEntry], at_ms: int) -> Alert:
    """Return the alert for events that have left no problem."""
    effects = _effects(events, _moved_and_down(config, events))
    return Alert(
        incident=incident,
        state=AlertStage.OCCURRED,
        subject=facts.AlertOccurred(cause=_root_event(config, events), effects=effects),
        severity=_severity(events),
        began_ms=min(entry.at_ms for entry in events),
        at_ms=at_ms,
        events=_listed(events),
        omitted=max(0, len(events) - LISTED_MAX),
    )


def resolved(config: Config, incident: OpenIncident, events: Sequence[HistoryEntry], at_ms: int) -> Alert:
    """Return the all-clear, with the events since the first alert."""
    nodes = [config.node_named(name) for name in incident.nodes]
    have_returned = bool(nodes) and all(node is not None and node.up for node in nodes)
    subject: str = facts.AlertResolved(summary=incident.summary)
    return Alert(
        incident=incident.id,
        state=AlertStage.RESOLVED,
        subject=facts.NodesReturned(nodes=incident.nodes) if have_returned else subject,
        severity=Severity.INFORMATION,
        began_ms=incident.began_ms,
        at_ms=at_ms,
        events=_listed(events),
        omitted=max(0, len(events) - LISTED_MAX),
    )


def _root_event(config: Config, events: Sequence[HistoryEntry]) -> str:
    records = [entry.record for entry in events if policy.may_alert(entry.record)]
    roots = (record for name in _ROOT_EVENTS for record in records if record.name == name)
    record = next(roots, None) or max(records, key=lambda record: record.severity is Severity.ERROR)
    if record.name in ("cluster.outage", "node.outage"):
        return facts.WasOutOfService(name=record.object, because=record.because, node=record.node)
    if record.name != "resource.failed":
        return _one_line(record.message)
    resource = config.resource_named(record.object)
    runs_there = resource is not None and config.node_name(config.groups[resource.group].owned) == record.node
    is_online = resource is not None and resource.state is ResourceState.ONLINE
    return facts.ResourceHadFailed(resource=record.object, node=record.node, was_restarted=runs_there and is_online)


def _moved_and_down(config: Config, events: Sequence[HistoryEntry]) -> list[str]:
    """Return the moved groups whose outage continues, such as a crash loop that has an earlier alert."""
    down = {outage.name for outage in config.outages.open if outage.kind == "group"}
    moved = (entry.record.object for entry in events if entry.record.name == "group.moved")
    return [name for name in dict.fromkeys(moved) if name in down]


def _effects(events: Sequence[HistoryEntry], failed: Container[str] = ()) -> tuple[str, ...]:
    """Return the moves and the overlaps. The move of a group that has failed again would read like a recovery."""
    records = [entry.record for entry in events]
    moves = (record for record in records if record.name == "group.moved" and record.object not in failed)
    owners = {record.object: record.node for record in moves}
    overlaps = tuple(dict.fromkeys(record.object for record in records if record.name == "group.overlap"))
    effects: list[str] = []
    if owners:
        nodes = tuple(sorted(set(owners.values())))
        effects.append(facts.GroupsMoved(groups=tuple(owners)[:NAMED_MAX], total=len(owners), nodes=nodes))
    if overlaps:
        effects.append(facts.GroupsOverlapped(groups=overlaps[:NAMED_MAX], total=len(overlaps)))
    return tuple(effects)


def _severity(events: Sequence[HistoryEntry]) -> Severity:
    return Severity.ERROR if any(entry.record.severity is Severity.ERROR for entry in events) else Severity.WARNING


def _listed(events: Sequence[HistoryEntry]) -> tuple[HistoryEntry, ...]:
    """Return the most important events, in the order of their time."""

    def rank(entry: HistoryEntry) -> tuple[bool, bool]:
        return entry.record.name not in policy.SERIOUS_EVENTS, not policy.may_alert(entry.record)

    chosen = sorted(events, key=rank)[:LISTED_MAX]
    return tuple(sorted(chosen, key=lambda entry: (entry.cursor, entry.at_ms)))


def _redacted(problem: Problem, redact: Redact) -> Problem:
    summary, cause, next_step = map(redact, (problem.summary, problem.cause, problem.next_step))
    return replace(problem, summary=summary, cause=cause, next_step=next_step)


def _one_line(text: str) -> str:
    """Return the first line of a redacted text as a short clause."""
    line = text.strip().partition("\n")[0]
    return shortened(line.removesuffix("."), SUMMARY_LENGTH_MAX)
