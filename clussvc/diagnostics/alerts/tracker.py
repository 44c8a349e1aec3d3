"""The tracker, which turns problems and events into incidents, and those into alerts.

A new problem or event is *pending*. If an open incident explains it, it joins that silently. Otherwise everything
that is pending becomes one incident, once the first item is due and the cluster has settled. The incident gets its
all-clear when none of its problems has been seen for CLEAR_MS.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from hashlib import blake2s
from typing import Final

from clussvc.diagnostics.alerts import messages, policy
from clussvc.diagnostics.alerts.messages import Alert, Redact
from clussvc.diagnostics.alerts.own_changes import EFFECT_MS, OwnChanges
from clussvc.model.config import Config
from clussvc.model.facts.alerts import NodesFailed, ServiceTrouble
from clussvc.model.outages.open_incidents import AlertKey, AlertState, OpenIncident
from clussvc.model.problems import Health, Problem
from clussvc.model.records import HistoryEntry, Record
from clussvc.model.reports import Severity
from clussvc.quorum.membership.links.history import RECOVERED_AFTER_MS

WAIT_MS: Final = 5_000
"""How long a problem must last, and how long an alert waits for further events."""
CHECK_WAIT_MS: Final = 15_000
"""How long the failure of a check must last beyond the check's interval."""
RELAPSE_MS: Final = 300_000
"""If a check fails again within this time, its earlier failures count towards that wait."""
HOLD_MS: Final = 20_000
"""How long a due alert waits for a failover to finish."""
CLEAR_MS: Final = 10_000
PATIENCE_MS: Final = 15 * 60_000
"""The wait of transitions and of expected side effects, and the pause between alerts on something that flaps."""
OUTAGE_PATIENCE_MS: Final = 60_000
"""The wait of an expected side effect that keeps a group from serving."""
FLAP_PERIOD_MS: Final = 3_600_000
FLAPS_MAX: Final = 2
"""Within FLAP_PERIOD_MS, this many alerts on the same thing are sent and cleared without a pause."""
EVENTS_MAX: Final = 5_000
"""The bound of each list of events. The oldest are dropped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Observation:
    """What the sending node sees at one moment."""

    config: Config
    problems: Mapping[AlertKey, Problem]
    now_ms: int
    """The steady clock."""
    wall_ms: int
    has_silent_node: bool = False
    """A node may have failed, but has not been declared down. It would be the root cause."""


@dataclass(slots=True, kw_only=True)
class _Pending:
    problem: Problem
    since_ms: int
    earlier_ms: int = 0
    """How long the problem has lasted in its previous episodes."""
    is_expected: bool = False
    is_certain: bool = False
    """An event has reported the problem, so it alerts even if it has ended."""


@dataclass(frozen=True, slots=True)
class _Event:
    entry: HistoryEntry
    seen_ms: int


@dataclass(slots=True, kw_only=True)
class _Incident:
    stored: OpenIncident
    seen_ms: dict[AlertKey, int]
    """When each of its problems was last seen."""
    changed_ms: int
    """When it was sent, or one of its nodes last returned."""
    root_seen_ms: int
    events: deque[HistoryEntry] = field(default_factory=lambda: deque(maxlen=EVENTS_MAX))
    """What has happened since the last message."""


class Tracker:
    """The incidents of one sender."""

    def __init__(self, stored: AlertState, sender: int, changes: OwnChanges, redact: Redact, now_ms: int) -> None:
        """Continue with the incidents of a predecessor."""
        self._sender = sender
        self._changes = changes
        self._redact = redact
        self._incidents = [_opened(incident, now_ms) for incident in stored.incidents]
        self._pending: dict[AlertKey, _Pending] = {}
        self._relapses: dict[AlertKey, _Pending] = {}
        """The failures of checks that have ended without an alert. ``since_ms`` is when they ended."""
        self._events: deque[_Event] = deque(maxlen=EVENTS_MAX)
        self._context: deque[_Event] = deque(maxlen=EVENTS_MAX)
        self._sent_ms: dict[AlertKey, list[int]] = {}
        """The times of the latest alerts on each problem and event."""
        self._stepped_ms = now_ms
        self._cursor = stored.cursor
        self.state = stored
        """What a successor needs to know."""

    @property
    def is_busy(self) -> bool:
        """Whether something is about to be sent or cleared."""
        is_ending = any(self._stepped_ms not in incident.seen_ms.values() for incident in self._incidents)
        return bool(self._pending or self._events) or is_ending

    def add_event(self, entry: HistoryEntry, seen_ms: int) -> None:
        """Take account of an event at the next step."""
        self._cursor = max(self._cursor, entry.cursor)
        if policy.may_alert(entry.record):
            self._events.append(_Event(entry, seen_ms))
        elif entry.record.name in policy.CONTEXT_EVENTS:
            self._context.append(_Event(entry, seen_ms))

    def resume(self, now_ms: int) -> None:
        """Continue after a time without observations, in which no problem counts as ended."""
        for incident in self._incidents:
            incident.seen_ms = dict.fromkeys(incident.seen_ms, now_ms)
        for pending in self._pending.values():
            pending.since_ms = now_ms

    def step(self, seen: Observation) -> list[Alert]:
        """Return the alerts that are due."""
        self._stepped_ms = seen.now_ms
        self._follow_incidents(seen)
        self._follow_pending(seen)
        self._place_events(seen)
        alerts = [*self._conclude(seen), *self._announce(seen)]
        self._forget(seen)
        incidents = tuple(replace(incident.stored, keys=tuple(incident.seen_ms)) for incident in self._incidents)
        if alerts or incidents != self.state.incidents:
            unsent = (event.entry.cursor - 1 for event in self._events if not self._is_postponed(event, seen))
            self.state = AlertState(incidents=incidents, cursor=min(unsent, default=self._cursor), sender=self._sender)
        return alerts

    # --- Open incidents -----------------------------------------------------------------------------------------------

    def _follow_incidents(self, seen: Observation) -> None:
        # A node that is down reports nothing, which does not end its problems.
        down = {node.name for node in seen.config.nodes.values() if not node.up}
        for incident in self._incidents:
            for key, seen_ms in list(incident.seen_ms.items()):
                if key in seen.problems or key.node in down:
                    incident.seen_ms[key] = seen.now_ms
                elif seen.now_ms - seen_ms >= self._clear_ms(key):
                    del incident.seen_ms[key]
                elif key.code == policy.NODE_ABSENT and seen.now_ms - seen_ms < CLEAR_MS:
                    incident.changed_ms = seen.now_ms
            if incident.stored.root in incident.seen_ms:
                incident.root_seen_ms = seen.now_ms

    def _clear_ms(self, key: AlertKey) -> int:
        """Return how long a problem must be absent to count as ended."""
        if self._flaps(key, FLAPS_MAX + 1):
            return PATIENCE_MS
        # The event that a link works again belongs into the all-clear.
        return CLEAR_MS + (RECOVERED_AFTER_MS if key.code == "link-failed" else 0)

    def _conclude(self, seen: Observation) -> Iterator[Alert]:
        """Yield the all-clears, and one more alert for each incident that has long outlasted its root cause."""
        for incident in list(self._incidents):
            remaining = {key: seen.problems[key] for key in incident.seen_ms if key in seen.problems}
            if not incident.seen_ms:
                self._incidents.remove(incident)
                yield messages.resolved(seen.config, incident.stored, incident.events, seen.wall_ms)
            elif remaining and seen.now_ms - incident.root_seen_ms >= PATIENCE_MS:
                remaining = messages.by_precedence(remaining)
                incident.stored = self._described(incident.stored.id, incident.stored.began_ms, remaining)
                incident.root_seen_ms = seen.now_ms
                events = [entry for entry in incident.events if entry.record.name != "group.moved"]
                incident.events.clear()
                yield messages.firing(seen.config, incident.stored, remaining, events, self._redact, seen.wall_ms)

    # --- Pending problems and events ----------------------------------------------------------------------------------

    def _follow_pending(self, seen: Observation) -> None:
        known = {key for incident in self._incidents for key in incident.seen_ms}
        previous = self._pending
        self._pending = {key: pending for key, pending in previous.items() if pending.is_certain}
        self._follow_relapses(previous, seen)
        for key, problem in seen.problems.items():
            if key in known or policy.is_muted(seen.config, problem):
                continue
            incident = next((incident for incident in self._incidents if _explains(incident, problem, seen)), None)
            if incident is not None:
                incident.seen_ms[key] = seen.now_ms
                continue
            pending = previous.get(key) or self._new_pending(key, problem, seen.now_ms)
            pending.problem = problem
            self._pending[key] = pending
        # The event of a change may arrive a moment after its effect.
        new = [pending for pending in self._pending.values() if seen.now_ms - pending.since_ms < WAIT_MS]
        effects = [pending for pending in new if pending.problem.code in policy.SIDE_EFFECTS]
        if effects:
            groups = {pending.problem.group for pending in effects}
            affected = self._changes.affected_groups(seen.config, groups, seen.now_ms)
            for pending in effects:
                pending.is_expected = pending.is_expected or pending.problem.group in affected

    def _follow_relapses(self, previous: Mapping[AlertKey, _Pending], seen: Observation) -> None:
        oldest_ms = seen.now_ms - RELAPSE_MS
        self._relapses = {key: ended for key, ended in self._relapses.items() if ended.since_ms >= oldest_ms}
        for key, pending in previous.items():
            if key not in seen.problems and pending.problem.code in policy.CHECK_RESULTS and not pending.is_expected:
                lasted_ms = pending.earlier_ms + seen.now_ms - pending.since_ms
                self._relapses[key] = replace(pending, since_ms=seen.now_ms, earlier_ms=lasted_ms)

    def _new_pending(self, key: AlertKey, problem: Problem, now_ms: int) -> _Pending:
        ended = self._relapses.pop(key, None)
        return _Pending(problem=problem, since_ms=now_ms, earlier_ms=ended.earlier_ms if ended else 0)

    def _place_events(self, seen: Observation) -> None:
        """Leave each event that an open incident explains to its all-clear."""
        events = list(self._events)
        self._events.clear()
        for event in events:
            record = event.entry.record
            incident = next((incident for incident in self._incidents if _covers(incident, record, seen)), None)
            if incident is not None:
                incident.events.append(event.entry)
                if record.name == "node.down":
                    incident.seen_ms[policy.absence_of(record.object)] = seen.now_ms
            elif not policy.is_expected_failure(seen.config, record):
                self._events.append(event)
                if record.name == "node.down":
                    self._note_failed_node(record, event.seen_ms, seen)

    def _note_failed_node(self, record: Record, seen_ms: int, seen: Observation) -> None:
        key = policy.absence_of(record.object)
        summary = NodesFailed(nodes=(record.object,), have_returned=True)
        past = Problem(
            code="node-down",
            health=Health.DEGRADED,
            kind="node",
            object=record.object,
            node=record.object,
            summary=summary,
            cause=record.because,
            next_step="",
        )
        pending = self._pending.setdefault(key, _Pending(problem=past, since_ms=seen_ms))
        pending.problem = seen.problems.get(key, past)
        pending.is_certain = True

    def _is_postponed(self, event: _Event, seen: Observation) -> bool:
        """Return whether the event repeats earlier alerts, and waits to be sent together with further repetitions."""
        record = event.entry.record
        key = _key_of(record)
        if record.name in policy.SERIOUS_EVENTS or record.name == "node.down" or not self._flaps(key, FLAPS_MAX):
            return False
        return seen.now_ms < self._sent_ms[key][-1] + PATIENCE_MS

    def _flaps(self, key: AlertKey, count: int) -> bool:
        return len(self._sent_ms.get(key, ())) >= count

    # --- New incidents ------------------------------------------------------------------------------------------------

    def _announce(self, seen: Observation) -> Iterator[Alert]:
        events = [event for event in self._events if not self._is_postponed(event, seen)]
        waits_ms = {key: _wait_ms(seen.config, pending) for key, pending in self._pending.items()}
        due_ms = {key: pending.since_ms + waits_ms[key] for key, pending in self._pending.items()}
        first_ms = min([*due_ms.values(), *(event.seen_ms + WAIT_MS for event in events)], default=None)
        if first_ms is None or seen.now_ms < first_ms or self._is_settling(events, first_ms, seen):
            return
        has_outage = any(event.entry.record.name == "cluster.outage" for event in events)
        chosen = {key for key in self._pending if waits_ms[key] == WAIT_MS or due_ms[key] <= seen.now_ms}
        if has_outage:  # The nodes that have returned from a blackout need no all-clear.
            chosen &= seen.problems.keys()
        began_ms = first_ms - WAIT_MS
        if any(key.code == policy.NODE_ABSENT for key in chosen):
            earliest_ms = began_ms - seen.config.timing.down_after_ms() - WAIT_MS
            chosen |= {
                key for key, pending in self._pending.items() if pending.since_ms >= earliest_ms
            } & seen.problems.keys()
        problems = messages.by_precedence(
            {key: pending.problem for key, pending in self._pending.items() if key in chosen}
        )
        lasted_ms = seen.now_ms - min([began_ms, *(self._pending[key].since_ms for key in problems)])
        self._pending = {
            key: pending for key, pending in self._pending.items() if key not in chosen and not pending.is_certain
        }
        self._events = deque((event for event in self._events if self._is_postponed(event, seen)), EVENTS_MAX)
        if not problems and not events:
            return
        entries = [event.entry for event in events] + self._take_context(max(began_ms, seen.now_ms - EFFECT_MS))
        for key in {*problems, *(_key_of(event.entry.record) for event in events)}:
            self._sent_ms[key] = [*self._sent_ms.get(key, ())[-FLAPS_MAX:], seen.now_ms]
        first_cause = next(iter(problems)) if problems else _key_of(events[0].entry.record)
        identity = blake2s(ascii((seen.wall_ms, self._sender, first_cause)).encode(), digest_size=8).hexdigest()
        if not problems:
            yield messages.occurred(seen.config, identity, entries, seen.wall_ms)
            return
        stored = self._described(identity, seen.wall_ms - lasted_ms, problems)
        self._incidents.append(_opened(stored, seen.now_ms))
        yield messages.firing(seen.config, stored, problems, entries, self._redact, seen.wall_ms)

    def _is_settling(self, events: Sequence[_Event], due_ms: int, seen: Observation) -> bool:
        """Return whether a due alert should wait, because its root cause or its outcome is not known yet."""
        late_ms = seen.now_ms - due_ms
        if seen.has_silent_node and late_ms < HOLD_MS + seen.config.timing.down_after_ms():
            return True
        if late_ms >= HOLD_MS:
            return False
        recent = (pending for pending in self._pending.values() if pending.since_ms >= due_ms - 2 * WAIT_MS)
        if any(policy.is_transition(pending.problem) for pending in recent):
            return True
        return any(seen.now_ms - event.seen_ms < WAIT_MS for event in events)

    def _described(self, identity: str, began_ms: int, problems: Mapping[AlertKey, Problem]) -> OpenIncident:
        return OpenIncident(
            id=identity,
            began_ms=began_ms,
            root=next(iter(problems)),
            summary=str(messages.summary_of(problems, self._redact)),
            nodes=tuple(key.object for key in problems if key.code == policy.NODE_ABSENT),
            keys=tuple(problems),
        )

    def _take_context(self, since_ms: int) -> list[HistoryEntry]:
        taken = [event.entry for event in self._context if event.seen_ms >= since_ms]
        self._context = deque((event for event in self._context if event.seen_ms < since_ms), EVENTS_MAX)
        return taken

    def _forget(self, seen: Observation) -> None:
        """Drop what no alert needs any more. The return of a node is kept for its all-clear."""
        context = list(self._context)
        self._context.clear()
        for event in context:
            record = event.entry.record
            incidents = (incident for incident in self._incidents if record.object in incident.stored.nodes)
            incident = next(incidents, None) if record.kind == "node" else None
            if incident is not None:
                incident.events.append(event.entry)
            elif seen.now_ms - event.seen_ms < EFFECT_MS:
                self._context.append(event)
        oldest_ms = seen.now_ms - FLAP_PERIOD_MS
        open_keys = {key for incident in self._incidents for key in incident.seen_ms}
        for key, times_ms in list(self._sent_ms.items()):
            if times_ms[0] < oldest_ms and not (key in open_keys and self._flaps(key, FLAPS_MAX + 1)):
                del times_ms[0]
            if not times_ms:
                del self._sent_ms[key]


def _opened(stored: OpenIncident, now_ms: int) -> _Incident:
    return _Incident(stored=stored, seen_ms=dict.fromkeys(stored.keys, now_ms), changed_ms=now_ms, root_seen_ms=now_ms)


def _key_of(record: Record) -> AlertKey:
    return AlertKey(code=record.name, object=record.object)


def _wait_ms(config: Config, pending: _Pending) -> int:
    problem = pending.problem
    is_expected = pending.is_expected and problem.code in policy.SIDE_EFFECTS
    if policy.is_transition(problem) or (is_expected and problem.health is not Health.FAILED):
        return PATIENCE_MS
    if problem.code in policy.CHECK_RESULTS:
        return max(0, CHECK_WAIT_MS + policy.check_interval_ms(config, problem) - pending.earlier_ms)
    return OUTAGE_PATIENCE_MS if is_expected else WAIT_MS


def _explains(incident: _Incident, problem: Problem, seen: Observation) -> bool:
    """Return whether a new problem is a consequence of the incident that needs no alert of its own."""
    is_transition = policy.is_transition(problem)
    if problem.health is Health.FAILED and not is_transition:
        return False
    is_effect = is_transition or problem.code in policy.SIDE_EFFECTS
    is_recent = seen.now_ms - incident.changed_ms < EFFECT_MS
    if problem.node in incident.stored.nodes and is_recent:
        return is_effect or problem.code in policy.SIGNS_OF_RETURN
    if AlertKey(code=policy.GROUP_OUTAGE, object=problem.group) in incident.seen_ms:
        return is_effect
    if problem.node in incident.stored.nodes:
        return is_effect
    return is_effect and is_recent and bool(incident.stored.nodes)


def _covers(incident: _Incident, record: Record, seen: Observation) -> bool:
    """Return whether an event only repeats or continues what the incident's alert has said."""
    keys = incident.seen_ms
    if record.name in policy.SERIOUS_EVENTS or ServiceTrouble.occurs_in(record.because):
        return False
    if record.name == "node.down":
        return policy.absence_of(record.object) in keys
    if record.name == "resource.event" and record.severity is Severity.ERROR:
        return AlertKey(code="task-failed", object=record.object) in keys
    if record.node in incident.stored.nodes:
        return True
    if record.name in policy.FAILURE_EVENTS:
        group = policy.listed_group_of(seen.config, record.kind, record.object)
        outage = AlertKey(code=policy.GROUP_OUTAGE, object=group)
        return outage in keys or AlertKey(code="resource-failed", object=record.object) in keys
    if record.name != "node.trouble":
        return False
    is_new = seen.now_ms - incident.changed_ms < HOLD_MS + WAIT_MS
    return any(key.code in policy.NODE_FAULTS and (is_new or key not in seen.problems) for key in keys)
