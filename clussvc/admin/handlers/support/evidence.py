"""Collects the input of :mod:`clussvc.diagnostics.history`: recorded events, and lines from all service logs."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.handlers.support.excerpts import PAGE, Excerpt, ExcerptReader, Scope, merged, object_filter
from clussvc.admin.wire import POLL_EVENTS_MAX
from clussvc.api.requests import encoded
from clussvc.diagnostics.history import absences, availability, dates, incidents, operations, past
from clussvc.diagnostics.history.causes import Suspect, configured_name, standing_cause
from clussvc.diagnostics.history.coverage import describe_periods, missing_periods
from clussvc.diagnostics.history.losses import LOSSES, OWN_LOSS, find_onsets
from clussvc.diagnostics.history.membership import KINDS, Members
from clussvc.diagnostics.history.outages import FARM_FAILED, FARM_HEALTH, Outage, farm_outages
from clussvc.diagnostics.history.replay import GroupHistory
from clussvc.diagnostics.history.timeline import timeline_rows
from clussvc.diagnostics.observed import is_current, unreachable_nodes
from clussvc.groups.autonomy.observation import describe_running, online_instances, serving_since
from clussvc.model.facts.nodes.down import Excluded
from clussvc.model.facts.nodes.releasing import QuorumLoss
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.availability import TimelineRow
from clussvc.model.outages.node import NODE_OUTAGE
from clussvc.model.outages.retention import STATE, Retained
from clussvc.model.records import GAP, HistoryEntry, Record, Selection
from clussvc.model.reports import Severity
from clussvc.model.sentences.events import without_times
from clussvc.model.service_log.lines import LogLine, format_duration, format_time, parse_log_lines

if TYPE_CHECKING:
    from clussvc.api.results.history import AvailabilityReport, IncidentReport

PAGES_MAX: Final = 3
FARM_FAILURES_MAX: Final = 20
SCOPES_MAX: Final = 65
"""Up to this many groups and instances, availability reads only their own events."""
UNKNOWN_START_MS: Final = 3_600_000
"""How far back the service logs are read for a loss whose start is not in the history."""
OWN_CURSOR: Final = 2**62
"""The first cursor of the events that stand for this node's current outage."""
NEAR_MS: Final = 60_000
"""A time given to the minute also covers the outages that began within that minute."""

Sections = list[tuple[str, list[str]]]
"""Lists of sentences, each with a title."""


class EvidenceCollector:
    """Collects the evidence for one request."""

    def __init__(self, access: ClusterAccess, now_ms: int) -> None:
        self._access = access
        self._now_ms = now_ms
        self._reader = ExcerptReader(access, now_ms)

    def newest(self, only: Selection, pages: int = PAGES_MAX) -> list[HistoryEntry]:
        """Return the newest matching events, oldest first."""
        found: list[HistoryEntry] = []
        for _ in range(pages):
            before = found[0].cursor if found else only.before
            page = self._access.history(after=0, limit=POLL_EVENTS_MAX, only=replace(only, newest=True, before=before))
            found = page + found
            if len(page) < POLL_EVENTS_MAX:
                break
        return found

    def names(self, kind: str, present: Iterable[str]) -> tuple[str, ...]:
        """Return the given names together with the objects' former names."""
        return self._reader.names(kind, present)

    def member_names(self, group: Group) -> tuple[str, ...]:
        """Return all names of the group, and of the resources that it has or once had."""
        names = [name for members in self._members(group) for kind in KINDS for name in members.names(kind)]
        return (*self._resource_names(group), *names)

    def changes_of(self, group: Group, entries: Iterable[HistoryEntry]) -> list[HistoryEntry]:
        """Keep the events of the group and its resources, and those of former resources while they were in it."""
        parts = self._members(group)
        present = set(self._resource_names(group))

        def is_own(entry: HistoryEntry) -> bool:
            key = entry.record.kind, entry.record.object
            return entry.record.object in present or any(members.has(key, entry.cursor) for members in parts)

        return list(filter(is_own, entries))

    def _resource_names(self, group: Group) -> tuple[str, ...]:
        resources = self._access.config().resources_of(group.instance_of or group.id)
        return self.names("resource", (resource.name for resource in resources))

    def _members(self, group: Group) -> list[Members]:
        """Include the parent of an instance, under which its changes are recorded."""
        config = self._access.config()
        membership = self._reader.membership([group])
        return [membership.of(config, config.groups[key]) for key in {group.id, group.instance_of or group.id}]

    def describe_missing(self, only: Selection, after: int = 0) -> list[str]:
        """Return a note if the event history lacks a part of the searched period."""
        return describe_periods(missing_periods(self._access.history, only, after))

    def logs(self, since_ms: int, until_ms: int, cursors: Collection[int] = ()) -> dict[str, list[LogLine]]:
        """Return the notable service log lines of each node that answers."""
        request = {"topic": "log", "since_ms": since_ms, "until_ms": until_ms, "cursors": list(cursors)}
        answers = self._access.inquire(request)
        return {node: list(parse_log_lines(node, result)) for node, result in answers.items() if "silent" not in result}

    def recent_outages(self, group: Group) -> list[Outage]:
        """Return the outages among the group's newest events."""
        scope = self._reader.scope(group)
        return scope.replay(self._reader.search(scope, 0, lambda _: True)).outages

    def _excerpt(self, scope: Scope, at_ms: int) -> Excerpt:
        """Return the events of the last outage, or of the next from that time on, with all that happened around it."""
        excerpt = self._reader.search(scope, at_ms, lambda history: bool(at_ms or history.outages))
        outages = scope.replay(excerpt).outages
        chosen = [outage for outage in outages if (outage.ended_ms or at_ms) >= at_ms][:1] if at_ms else outages[-1:]
        details: list[HistoryEntry] = []
        for outage in chosen:
            during = Retained(objects=scope.objects, before=0 if outage.missing else outage.steps[-1].cursor)
            details = self._reader.newest(during, PAGE, after=outage.steps[0].cursor)
        return replace(excerpt, entries=merged(excerpt.entries, details) + self._own_outage())

    def _own_outage(self) -> list[HistoryEntry]:
        """Return an event for this node's outage, if it is in one. The history gets it only when it has ended."""
        view = self._access.view()
        if view.outage_ms is None:
            return []
        name, began_ms = self._access.config().node_name(view.node), self._now_ms - view.outage_ms
        running = describe_running(self._access.config(), view)
        message = f"Node {name} has run {running} since {format_time(began_ms)}: {view.outage_because}."
        record = Record(name=OWN_LOSS, message=message, kind="node", object=name, node=name, severity=Severity.WARNING)
        records = [replace(record, because=view.outage_because)]
        event = "group.kept_running" if view.incarnation else "group.started_alone"
        for group in online_instances(self._access.config(), view):
            message = f"Group {group.name} runs on {name} without quorum."
            records.append(Record(name=event, message=message, kind="group", object=group.name, node=name))
        return [
            HistoryEntry(cursor=cursor, at_ms=began_ms, record=own) for cursor, own in enumerate(records, OWN_CURSOR)
        ]

    def _node_events(self, until_ms: int) -> list[HistoryEntry]:
        """Return the losses and returns of all nodes up to that time, and some later ones. 0 means now."""
        only = Retained(names=absences.EVENTS)
        known = self.newest(replace(only, until_ms=until_ms))
        known += self._access.history(after=known[-1].cursor if known else 0, limit=POLL_EVENTS_MAX, only=only)
        return known + self._own_outage()

    def _missing_nodes(self, outage: Outage) -> list[str]:
        """Return the root cause of the loss of quorum that began or prolonged the outage, if there was one."""
        losses = (each for each in (outage, *outage.setbacks) if each.cause.name == OWN_LOSS or each.onset.reports)
        found = (absences.describe_missing_nodes(each, self._node_events(each.steps[0].at_ms)) for each in losses)
        return next(filter(None, found), [])

    def _maintenance(self, group: Group, outage: Outage) -> list[HistoryEntry]:
        """Return the events of maintenance mode for the cluster, the group, and the nodes on which it was down."""
        parent = self._access.config().groups[group.instance_of or group.id]
        down = (each.record for each in outage.steps if each.record.name in (*LOSSES, "resource.failed"))
        names = {
            "group": self.names("group", [group.name, parent.name]),
            "node": (outage.cause.node, *(each.node for each in down)),
        }
        found = self.newest(Retained(names=operations.MAINTENANCE_EVENTS, until_ms=outage.ended_ms or 0), 1)
        return [e for e in found if e.record.kind == "cluster" or e.record.object in names[e.record.kind]]

    def _explain_farm(self, group: Group, at_ms: int) -> list[str]:
        """Explain the last time that no host of a farm accepted clients, or such a period around that time."""
        config = self._access.config()
        parts = (group, *config.instances_of(group.id))
        membership = self._reader.membership([group])
        health: list[HistoryEntry] = []
        names: tuple[str, ...] = ()
        for part in parts:
            members = membership.of(config, part)
            own = members.names("resource")
            names += own
            only = Retained(objects=own, names=(FARM_HEALTH, "resource.deleted"))
            health += members.select(self._reader.newest(only)) if own else []
        health.sort(key=lambda entry: entry.cursor)
        failures = [entry for entry in health if entry.record.because == FARM_FAILED]
        failures = [entry for entry in failures if not at_ms or entry.at_ms < at_ms + NEAR_MS]
        starts = Retained(objects=names, names=("resource.online",))
        for failure in failures[-FARM_FAILURES_MAX:]:
            health += self._access.history(after=failure.cursor, limit=1, only=starts)
        first = failures[-FARM_FAILURES_MAX:][0].cursor if failures else 0
        outages = farm_outages(entry for entry in health if entry.cursor >= first)
        if at_ms:
            outages = [e for e in outages if e.began_ms < at_ms + NEAR_MS and (e.ended_ms or at_ms) >= at_ms][:1]
        return past.describe_farm_outage(group.name, outages[-1], self._now_ms) if outages else []

    def _explain_isolation(self, group: Group, history: GroupHistory, at_ms: int) -> list[str]:
        """Explain this node's current outage for a group that ran elsewhere, and may or may not be affected."""
        own = next(iter(self._own_outage()), None)
        if own is None or not history.online or 0 < at_ms < own.at_ms or is_current(self._access.view()):
            return []
        return [
            f"{format_time(own.at_ms)}: {own.record.message}",
            f"{group.name} was last known to be online on {history.owner}. It is down unless nodes that "
            f"{own.record.node} cannot reach have quorum.",
            *self._missing_nodes(Outage([own])),
        ]

    def explain_group(self, group: Group, at_ms: int) -> Sections:
        """Explain the outage around that time, or the group's state then. 0 selects the last outage.

        The explanation of a farm's first instance begins with the outage of the farm as a whole, if it had one.
        """
        config, parent = self._access.config(), group.instance_of
        is_first = parent is not None and config.instances_of(parent)[0].id == group.id
        farm = self._explain_farm(config.groups[parent], at_ms) if parent is not None and is_first else []
        return [*([("", farm)] if farm else []), *self._explain_instance(group, at_ms)]

    def _explain_instance(self, group: Group, at_ms: int) -> Sections:
        scope = self._reader.scope(group)
        excerpt = self._excerpt(scope, at_ms)
        later = scope.replay(excerpt)
        recorded = [entry for entry in excerpt.entries if entry.cursor < OWN_CURSOR]
        then = scope.replay(replace(excerpt, entries=recorded), at_ms) if at_ms else later
        own = [entry for entry in scope.members.select(recorded) if entry.record.kind in ("group", "resource")]
        if isolation := self._explain_isolation(group, later, at_ms):
            return [("", isolation)]
        result, outages = [], later.outages[::-1]
        if at_ms:
            outages = [each for each in later.outages if (each.ended_ms or at_ms) >= at_ms]
            during = next((each for each in outages[:1] if each.began_ms <= at_ms), None)
            if outages and not during and (doubt := past.describe_doubt(group.name, then, at_ms, outages[0])):
                result = [doubt]
            else:
                result = list(past.describe_moment(group.name, then, at_ms, during))
                outages = [each for each in outages if each.began_ms < at_ms + NEAR_MS]
        if not outages:
            result += [] if at_ms else [f"The event history has no outage of {group.name}."]
            if at_ms < excerpt.began_ms and self.describe_missing(Selection(until_ms=excerpt.began_ms)):
                result.append(f"This node's record of outages begins at {format_time(excerpt.began_ms)}.")
            result += excerpt.omissions(at_ms)
            return [("", result + self._gaps(then.placed.cursor if at_ms and then.placed else 0))]
        sentences, steps = self._explain_outage(
            group, outages[0], own, past.suspension_of(outages[0], later.outages, own)
        )
        return [("", result + sentences + self._gaps(outages[0].steps[0].cursor)), ("Timeline:", steps)]

    def _explain_outage(
        self, group: Group, outage: Outage, own: Sequence[HistoryEntry], suspension: Record | None
    ) -> tuple[list[str], list[str]]:
        logs = self._logs_around(outage)
        lines = [line for log in logs.values() for line in log]
        nets = Selection(kind="network", since_ms=outage.began_ms - past.LOOKBACK_MS, until_ms=outage.steps[-1].at_ms)
        missing, outage = self._missing_nodes(outage), past.with_corrected_times(outage, lines)
        sentences = list(past.describe_outage(group.name, outage, self._now_ms, suspension))
        if outage.cause.name == "node.down" or (outage.cause.name == "node.up" and suspension is None):
            sentences += self._from_own_log(outage, logs)
        maintenance = self._maintenance(group, outage)
        sentences += [*missing, *operations.describe_maintenance(group.name, outage, maintenance)]
        sentences += self._preceding_changes(group, outage, own)
        return sentences, past.outage_steps(outage, [*self.newest(nets, 1), *maintenance], lines)

    def _preceding_changes(self, group: Group, outage: Outage, own: Sequence[HistoryEntry]) -> list[str]:
        """Describe the changes before the outage's resource failures, as far as this node has them."""
        failures = [step for step in outage.steps if step.record.name == "resource.failed"]
        if not failures:
            return []
        entries = self._with_changes(group, outage, own)
        searched = Selection(since_ms=failures[0].at_ms - past.CHANGES_LOOKBACK_MS, before=failures[-1].cursor)
        created = next((entry.cursor for entry in entries if entry.record.name == "group.created"), 0)
        notes = self.describe_missing(searched, created)
        sentences = list(past.preceding_changes(group.name, outage, entries, is_complete=not notes))
        return sentences + [f"Changes before the failure may be missing. {note}" for note in notes]

    def _with_changes(self, group: Group, outage: Outage, own: Sequence[HistoryEntry]) -> Sequence[HistoryEntry]:
        """Add the group's other events around an outage."""
        names = self.member_names(group)
        cursor = outage.steps[0].cursor
        only = Selection(objects=names, numbered=True)
        changes = self._access.history(after=0, limit=PAGE, only=replace(only, newest=True, before=cursor))
        changes += self._access.history(after=cursor, limit=PAGE, only=only)
        changes += self._access.history(after=0, limit=PAGE, only=Selection(objects=names, newest=True))
        return merged([entry for entry in own if entry.record.name != STATE], self.changes_of(group, changes))

    def _logs_around(self, outage: Outage) -> dict[str, list[LogLine]]:
        unknown = outage.onset.at_least and outage.cause.name in LOSSES
        since_ms = outage.began_ms - (UNKNOWN_START_MS if unknown else past.LOOKBACK_MS)
        return self.logs(since_ms, self._now_ms, [each.cursor for each in (*outage.steps[:50], *outage.steps[-50:])])

    @staticmethod
    def _from_own_log(outage: Outage, logs: Mapping[str, Sequence[LogLine]]) -> list[str]:
        """Return what the lost node's service log says, unless it says nothing and the node has reported the cause."""
        node = outage.cause.object
        if node not in logs and outage.onset.announced:
            return []  # The node has said what happened.
        if node not in logs and Excluded.occurs_in(outage.cause.because):
            return [f"{node} was still running when it was excluded. Its service log cannot be read from here."]
        reported = next(
            (without_times(e.record.because) for e in outage.onset.reports if e.record.name == NODE_OUTAGE), ""
        )
        found = past.describe_node_loss(node, outage.steps[0].at_ms, logs.get(node), outage.began_ms, reported)
        return [] if reported and (node not in logs or found == past.NO_ENTRIES.format(node)) else [found]

    def explain_node(self, name: str, at_ms: int) -> list[str]:
        """Explain the node's last loss up to that time, and whether it has rejoined."""
        known = self._node_events(at_ms)
        # The events of a flapping node must not hide those of this one.
        known = merged(
            known, self._reader.newest(Retained(objects=(name,), names=absences.EVENTS, until_ms=at_ms), PAGE)
        )
        onsets = find_onsets(known)
        events = [each for each in known if each.record.object == name and each.record.name in LOSSES]
        # The first admission ends no earlier incarnation.
        losses = [Outage([each], onset=onsets[each.cursor]) for each in events if each.cursor in onsets]
        losses = [each for each in losses if each.cause.name != "node.up" or each.steps[0] is not events[0]]
        loss = next((each for each in reversed(losses) if not at_ms or each.began_ms <= at_ms), None)
        if loss is None:
            first = [f"{format_time(e.at_ms)}: {e.record.message}" for e in events[:1] if not at_ms or e.at_ms <= at_ms]
            return first or [
                f"This node's event history has no events of {name} up to that time.",
                *self.describe_missing(Selection(until_ms=at_ms)),
            ]
        back = [each for each in events if each.record.name == "node.up" and each.cursor > loss.steps[0].cursor]
        own = (each.record for each in (loss.steps[0], *loss.onset.reports) if each.record.node == name)
        lost_quorum = any(QuorumLoss.occurs_in(each.because) for each in own)
        from_log, missing = [], absences.describe_missing_nodes(loss, known) if lost_quorum else []
        if loss.cause.name in ("node.down", "node.up") and not loss.onset.planned:
            logs = self._logs_around(loss)
            loss = past.with_corrected_times(loss, (line for log in logs.values() for line in log))
            from_log = self._from_own_log(loss, logs)
        # A failure is dated by its start, as in the explanation of a group's outage.
        dated_ms = loss.began_ms if loss.cause.name == "node.down" else loss.steps[0].at_ms
        what = absences.describe_stop(loss.steps[0], known) if loss.cause.name == "node.stopped" else loss.cause.message
        sentences = [f"{format_time(dated_ms)}: {what}", *past.describe_detection(loss)]
        if loss.cause.name != "node.up":
            sentences += [f"{format_time(each.at_ms)}: {each.record.message}" for each in back[:1]]
        return [*sentences, *past.describe_reports(loss), *from_log, *missing]

    def describe_contact(self, node: Node) -> list[str]:
        """Describe what this node sees of another one, if the event history may be out of date about that node."""
        config, view = self._access.config(), self._access.view()
        current, here = is_current(view), config.node_name(view.node)
        if node.id == view.node or (current and node.id not in unreachable_nodes(config, view)):
            return []
        silent_ms = view.peers[node.id].silent_ms if node.id in view.peers else None
        if silent_ms is None:
            contact = f"{node.name} has not answered {here} since the service on {here} started."
        elif silent_ms > config.timing.lease_ms:
            contact = f"{node.name} has not answered {here} since {format_time(self._now_ms - silent_ms)}."
        else:
            contact = f"{node.name} answers {here}."
        reason = "It has not been declared down yet" if current else f"{here} is not a member with quorum"
        return [contact, f"{reason}, so the event history below may be out of date."]

    def suspects(self, resources: Iterable[str]) -> list[Suspect]:
        """Return the changes that are still in effect and probably keep these resources from starting."""
        suspects = {}
        for name in resources:
            suspect = standing_cause(name, self.newest(Selection(objects=(name, configured_name(name)))))
            if suspect is not None:
                suspects[suspect.entry.cursor, suspect.change.object] = suspect  # Instances share their cause.
        return [*suspects.values()]

    def timeline(self, since_ms: int) -> list[TimelineRow]:
        """Return the downtimes since then."""
        excerpt = self._reader.since(since_ms, Retained(names=availability.EVENTS))
        config = self._access.config()
        membership = self._reader.membership(config.groups.values())
        return timeline_rows(config, excerpt.entries + self._own_outage(), since_ms, excerpt.began_ms, membership)

    def incidents(self, since_ms: int, until_ms: int) -> IncidentReport:
        """Return the incidents of all nodes in the part of the period that the history covers."""
        excerpt = self._reader.since(since_ms, Retained(names=incidents.EVENTS))
        entries = excerpt.entries
        first_ms = min(excerpt.began_ms, until_ms)
        notes = excerpt.omissions(since_ms)
        notes += self._gaps(max((entry.cursor for entry in entries if entry.at_ms < since_ms), default=0))
        if not is_current(self._access.view()):
            notes.append("This node is not a member with quorum, so it lacks the latest events of the others.")
        since_ms = max(since_ms, first_ms)
        rows = incidents.node_incidents(
            self._access.config(), entries + self._own_outage(), since_ms, until_ms, excerpt.began_ms
        )
        return {"since_ms": since_ms, "until_ms": until_ms, "nodes": [*map(encoded, rows)], "notes": notes}

    def availability(self, groups: Sequence[Group], since_ms: int, until_ms: int) -> AvailabilityReport:
        """Return the availability of these groups in the part of the period that the history covers."""
        config = self._access.config()
        parts = {part.id: part for group in groups for part in (group, *config.instances_of(group.id))}
        membership = self._reader.membership(groups)
        scopes = [self._reader.scope(part, membership) for part in parts.values() if len(parts) <= SCOPES_MAX]
        names = {name for scope in scopes for name in scope.objects}
        objects = object_filter(names) if all(scope.objects for scope in scopes) else ()
        excerpt = self._reader.since(since_ms, Retained(objects=objects, names=availability.EVENTS, is_quoted=False))
        entries = dates.without_future_dates(excerpt.entries, self._now_ms)
        first_ms = entries[0].at_ms if entries and excerpt.began_ms > self._now_ms else excerpt.began_ms
        notes = excerpt.omissions(since_ms)
        if dates.has_wrong_dates(excerpt.entries, self._now_ms):
            notes.append("A clock was wrong or has been set back, so outages of that time may be missing or too long.")
        isolated_ms = None
        serving = serving_since(config, self._access.view(), self._now_ms)
        for own in self._own_outage()[:1]:
            if own.at_ms < until_ms and not is_current(self._access.view()):
                isolated_ms = own.at_ms
                notes.append(
                    f"{own.record.message} That time counts as downtime of every {'other ' if serving else ''}group, "
                    "although other nodes may have quorum and run them."
                )
        if first_ms > since_ms:
            notes.append(
                f"This node's record of outages begins at {format_time(first_ms)}; earlier time is not counted."
            )
        gaps = [each for each in entries[1:] if each.record.name == GAP and each.at_ms > since_ms]
        notes += [
            f"This node missed events before {format_time(each.at_ms)}, and that time is not counted. Another node may "
            "have them."
            for each in gaps[-3:]
        ]
        known, period = (first_ms, self._now_ms), (since_ms, until_ms)
        rows = availability.availability(
            config,
            groups,
            entries,
            known,
            period,
            isolated_ms=isolated_ms,
            serving_since=serving,
            membership=membership,
        )
        if any(each.at_least for each in rows):
            notes.append("Some outages may have begun before they were noticed, so their downtime is a lower bound.")
        if most_ms := max((each.uncertainty_ms for each in rows), default=0):
            notes.append(
                "Some outages are known only roughly, as after a loss of power or quorum, or a network fault between "
                f"two nodes. The downtime shown for a group may be up to {format_duration(most_ms)} too long."
            )
        notes += availability.describe_offline_time(rows)
        shown = [*map(encoded, rows)]
        return {"since_ms": since_ms, "until_ms": until_ms, "at_ms": self._now_ms, "groups": shown, "notes": notes}

    def _gaps(self, after: int) -> list[str]:
        gaps = self._access.history(after=after, limit=1, only=Retained(names=(GAP,)))
        return [
            f"This node missed events before {format_time(each.at_ms)}; another node may have them." for each in gaps
        ]
