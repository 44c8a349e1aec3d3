"""Collects the input of :mod:`clussvc.diagnostics.history`: outages, events, and lines from all service logs."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.wire import POLL_EVENTS_MAX
from clussvc.diagnostics.history import absences, operations, past
from clussvc.diagnostics.history.availability import Availability
from clussvc.diagnostics.history.causes import Suspect, standing_cause
from clussvc.diagnostics.history.coverage import describe_gaps, describe_periods, describe_trimmed, missing_periods
from clussvc.diagnostics.history.names import RENAMES, TRANSFERS, GroupNames, with_former_names
from clussvc.diagnostics.history.outages import (
    SLACK_MS,
    Account,
    describe_length,
    end_of,
    node_loss,
    own_account,
    own_outage,
    shown_name,
    with_own_outage,
)
from clussvc.diagnostics.history.timeline import timeline_rows
from clussvc.diagnostics.observed import is_current, unreachable_nodes
from clussvc.model.facts.nodes.down import AnnouncedStop, Excluded
from clussvc.model.facts.nodes.releasing import QuorumLoss
from clussvc.model.facts.outages import FarmRefused, NodeLost
from clussvc.model.objects.groups import INSTANCE_SIGN, Group, configured_name
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.availability import TimelineRow
from clussvc.model.outages.outage import Outage
from clussvc.model.outages.table import OutageQuery, OutageRow, OutageTable
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry, Record, Selection
from clussvc.model.service_log.lines import LogLine, format_time, parse_log_lines
from clussvc.model.states import ResourceState

PAGE: Final = 500
PAGES_MAX: Final = 3
UNKNOWN_START_MS: Final = 3_600_000
"""How far back the service logs are read for a loss whose start is not known."""
NEAR_MS: Final = 60_000
"""A time given to the minute also covers the outages that began within that minute."""
_NEVER_MS: Final = 2**62
_NODE_STEPS: Final = ("node.down", "node.stopping", "node.stopped", "node.up", "node.fenced")
_PLACEMENTS: Final = ("group.moved", "group.placed")

Sections = list[tuple[str, list[str]]]
"""Lists of sentences, each with a title."""


class EvidenceCollector:
    """Collects the evidence for one request."""

    def __init__(self, access: ClusterAccess, now_ms: int) -> None:
        self._access = access
        self._now_ms = now_ms

    # --- Events -------------------------------------------------------------------------------------------------------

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

    @cached_property
    def _renames(self) -> list[HistoryEntry]:
        return self.newest(Selection(names=RENAMES))

    @cached_property
    def _renames_and_transfers(self) -> list[HistoryEntry]:
        return _merged(self._renames, self.newest(Selection(names=TRANSFERS)))

    def names(self, kind: str, present: Iterable[str]) -> tuple[str, ...]:
        """Return the given names together with the objects' former names."""
        return with_former_names(kind, present, self._renames)

    def member_names(self, group: Group) -> tuple[str, ...]:
        """Return all names of the group, and of the resources that it has or once had."""
        configured = (*self._resource_names(group), *self._group_names(group).names())
        own = (name + _suffix(group) for name in configured)
        return tuple(dict.fromkeys((*configured, *own)))

    def changes_of(self, group: Group, entries: Iterable[HistoryEntry]) -> list[HistoryEntry]:
        """Keep the events of the group and its resources, and those of former resources while they were in it."""
        held = self._group_names(group)
        present = set(self._resource_names(group))

        def is_own(entry: HistoryEntry) -> bool:
            name = entry.record.object.removesuffix(_suffix(group))
            return name in present or held.has((entry.record.kind, name), entry.cursor)

        return list(filter(is_own, entries))

    def _resource_names(self, group: Group) -> tuple[str, ...]:
        resources = self._access.config().resources_of(group.instance_of or group.id)
        return self.names("resource", (resource.name for resource in resources))

    def _group_names(self, group: Group) -> GroupNames:
        """For an instance, these are its parent's, under which its changes are recorded."""
        config = self._access.config()
        parent = config.groups[group.instance_of or group.id]
        resources = (resource.name for resource in config.resources_of(parent.id))
        return GroupNames(parent.name, resources, self._renames_and_transfers)

    def describe_missing(self, only: Selection, after: int = 0) -> list[str]:
        """Return a note if the event history lacks a part of the searched period."""
        return describe_periods(missing_periods(self._access.history, only, after))

    def logs(
        self, since_ms: int, until_ms: int, cursors: Collection[int] = (), *, newest: bool = False
    ) -> dict[str, list[LogLine]]:
        """Return the first or the newest page of the notable service log lines of each node that answers."""
        request = {"topic": "log", "since_ms": since_ms, "until_ms": until_ms, "cursors": [*cursors], "newest": newest}
        answers = self._access.inquire(request)
        return {node: list(parse_log_lines(node, result)) for node, result in answers.items() if "silent" not in result}

    def suspects(self, resources: Iterable[str]) -> list[Suspect]:
        """Return the changes that are still in effect and probably keep these resources from starting."""
        suspects = {}
        for name in resources:
            suspect = standing_cause(name, self.newest(Selection(objects=(name, configured_name(name)))))
            if suspect is not None:
                suspects[suspect.entry.cursor, suspect.change.object] = suspect  # Instances share their cause.
        return [*suspects.values()]

    def _during(self, row: OutageRow, only: Selection) -> list[HistoryEntry]:
        """Return the first and the last events of an outage. It may have been recorded long after it began."""
        only = replace(only, before=(row.ended_index + 1) * RECORDS_PER_ENTRY_MAX if row.ended_index else 0)
        first = row.began_index * RECORDS_PER_ENTRY_MAX
        earlier = replace(only, before=first, since_ms=row.outage.began_ms - SLACK_MS // 2, newest=True)
        entries = self._access.history(after=0, limit=PAGE, only=earlier)
        entries += self._access.history(after=first - 1, limit=PAGE, only=only)
        return _merged(entries, self._access.history(after=first - 1, limit=PAGE, only=replace(only, newest=True)))

    # --- Outages ------------------------------------------------------------------------------------------------------

    def _table(self, query: OutageQuery) -> OutageTable:
        """Return a part of the table, with this node's current outage."""
        access = self._access
        table = with_own_outage(access.outages(query), access.config(), access.view(), self._now_ms)
        rows = (row for row in table.rows if row.outage.subject in query.subjects)
        until_ms = query.until_ms or _NEVER_MS
        return replace(table, rows=tuple(row for row in rows if row.outage.earliest_ms <= until_ms))

    def _chosen(self, subject: str, at_ms: int) -> tuple[OutageRow | None, OutageTable]:
        """Return the outage around that time, or for 0 the last one, and the part of the table that has it."""
        if not at_ms:
            table = self._table(OutageQuery(subjects=(subject,), limit=3))
            return max(table.rows, key=lambda row: end_of(row.outage, _NEVER_MS), default=None), table
        table = self._table(OutageQuery(subjects=(subject,), since_ms=at_ms, until_ms=at_ms + NEAR_MS, limit=PAGE))
        return min(table.rows, key=lambda row: row.outage.began_ms, default=None), table

    def outages_of(self, target: Group | Resource | Node, at_ms: int) -> list[TimelineRow]:
        """Return the outage around that time, or for 0 the last one. A parallel group has one for each instance."""
        config, subjects = self._access.config(), [str(target.id)]
        if not isinstance(target, Node):
            group = target.id if isinstance(target, Group) else target.group
            subjects = [group, *(instance.id for instance in config.instances_of(group))]
        rows = (self._chosen(subject, at_ms)[0] for subject in subjects)
        return timeline_rows(config, filter(None, rows), self._now_ms)

    def _surroundings(self, outage: Outage) -> list[OutageRow]:
        """Return the outages of the cluster and of its nodes during an outage."""
        subjects = ("", *map(str, self._access.config().nodes))
        until_ms = outage.ended_ms + SLACK_MS if outage.ended_ms else 0
        query = OutageQuery(subjects=subjects, since_ms=outage.earliest_ms, until_ms=until_ms, limit=PAGE)
        return [*self._table(query).rows]

    def _stop_requests(self, outage: Outage) -> list[HistoryEntry]:
        return self.newest(Selection(names=absences.STOP_EVENTS, until_ms=outage.ended_ms or 0), 1)

    def _quorum_loss(self, outage: Outage, *, with_nodes: bool = True) -> list[str]:
        """Describe the loss of quorum that began or prolonged the outage, if there was one."""
        rows = self._surroundings(outage)
        others = [row.outage for row in rows]
        whole = absences.cluster_outage_during(outage, others)
        sentences = [past.describe_cluster_outage(Account("", row)) for row in rows if row.outage is whole]
        if with_nodes:
            sentences += absences.describe_missing_nodes(outage, others, self._stop_requests(outage))
        return sentences

    # --- Groups -------------------------------------------------------------------------------------------------------

    def explain_group(self, group: Group, at_ms: int) -> Sections:
        """Explain the outage around that time, or the group's state then. 0 selects the last outage.

        The explanation of a farm's first instance begins with the outage of the farm as a whole, if it had one.
        """
        config, parent = self._access.config(), group.instance_of
        is_first = parent is not None and config.instances_of(parent)[0].id == group.id
        whole = self._chosen(parent, at_ms)[0] if parent is not None and is_first else None
        if whole is None:
            return self._explain_instance(group, at_ms)
        name = shown_name(config, whole.outage)
        is_balancer = FarmRefused.occurs_in(whole.outage.cause)
        account = Account(f"The load balancer of {name}" if is_balancer else f"{name} as a whole", whole)
        return [("", [*past.describe_outage(account, self._now_ms)]), *self._explain_instance(group, at_ms)]

    def _explain_instance(self, group: Group, at_ms: int) -> Sections:
        config = self._access.config()
        row, table = self._chosen(group.id, at_ms)
        is_down = row is not None and row.outage.ended_ms is None
        if not is_down and (isolation := self._explain_isolation(group, at_ms)):
            return [("", isolation)]
        name = shown_name(config, row.outage) if row else self._present_name(group)
        if not at_ms:
            sentences = [] if row else [f"No outage of {name} is recorded."]
        elif row is not None and row.outage.earliest_ms <= at_ms:
            sentences = [past.describe_moment(name, at_ms, row.outage)]
        else:
            sentences = self._describe_state(group, name, table, at_ms)
        since_ms = row.outage.began_ms if row and not at_ms else at_ms
        notes = describe_gaps(table.gaps, since_ms, at_ms + NEAR_MS if at_ms else self._now_ms)
        notes += describe_trimmed(table.gaps, {group.id: name}, since_ms)
        if row is None:
            return [("", sentences + notes)]
        explanation, steps = self._explain_outage(group, Account(name, row))
        return [("", sentences + explanation + notes), ("Timeline:", steps)]

    def _present_name(self, group: Group) -> str:
        config = self._access.config()
        if group.instance_of is None or group.owner is None:
            return group.name
        return f"{config.groups[group.instance_of].name} on {config.node_name(group.owner)}"

    def _explain_isolation(self, group: Group, at_ms: int) -> list[str]:
        """Explain this node's current outage for a group that ran elsewhere, and may or may not be affected."""
        config, view = self._access.config(), self._access.view()
        own = own_outage(config, view, self._now_ms)
        is_online = any(resource.state is ResourceState.ONLINE for resource in config.resources_of(group.id))
        if own is None or not is_online or 0 < at_ms < own.outage.began_ms or is_current(view):
            return []
        return [
            *past.describe_cause(own.outage),
            f"{config.groups[group.instance_of or group.id].name} was last known to be online on "
            f"{config.node_name(group.owner)}. It is down unless nodes that {own.outage.node} cannot reach have "
            "quorum.",
            *self._quorum_loss(own.outage),
        ]

    def _describe_state(self, group: Group, name: str, table: OutageTable, at_ms: int) -> list[str]:
        """Describe a group's state at a time outside its outages, and the event that led to it."""
        state = Availability(self._access.config(), table, self._now_ms).state_at(group, at_ms)
        if state == "absent":
            return [f"This node has no record of {name} at {format_time(at_ms)}."]
        only = Selection(objects=self.member_names(group), until_ms=at_ms)
        placed = self.changes_of(group, self.newest(replace(only, names=_PLACEMENTS), 1))[-1:]
        stops = self.changes_of(group, self.newest(replace(only, names=("group.wanted_offline",)), 1))[-1:]
        where = f" on {placed[0].record.node}" if placed and group.instance_of is None else ""
        word, reasons = ("online", placed) if state == "in-service" else ("offline", stops)
        return [f"At {format_time(at_ms)} {name} was {word}{where}.", *map(_dated, reasons)]

    def _explain_outage(self, group: Group, account: Account) -> tuple[list[str], list[str]]:
        outage = account.outage
        own = self.changes_of(group, self._during(account.row, Selection(objects=self.member_names(group))))
        owners = {outage.node, *(entry.record.node for entry in own)} - {""}
        of_nodes = self._during(account.row, Selection(objects=tuple(owners), names=_NODE_STEPS)) if owners else []
        steps = _merged(own, of_nodes)
        logs = self._logs_around(account.row, steps)
        lines = [line for log in logs.values() for line in log]
        account = replace(account, steps=past.with_corrected_times(steps, lines))
        suspension = self._suspension(group, account.row)
        sentences = list(past.describe_outage(account, self._now_ms, suspension))
        loss = node_loss(outage)
        if loss is not None and not outage.planned and (loss.because or suspension is None):
            sentences += _from_own_log(outage, loss, logs)
        maintenance = self._maintenance(group, outage, owners)
        sentences += [*self._quorum_loss(outage), *operations.describe_maintenance(account.name, outage, maintenance)]
        sentences += self._preceding_changes(group, account)
        since_ms = outage.began_ms - past.LOOKBACK_MS
        networks = self.newest(Selection(kind="network", since_ms=since_ms, until_ms=outage.ended_ms or 0), 1)
        return sentences, past.outage_steps(account, [*networks, *maintenance], lines, self._now_ms)

    def _suspension(self, group: Group, row: OutageRow) -> Record | None:
        """Return the event that ended the outage's suspension, if it had one. It may follow the end of the outage."""
        loss = node_loss(row.outage)
        if loss is None:
            return None
        after = (row.began_index + 1) * RECORDS_PER_ENTRY_MAX - 1
        node = Selection(objects=(row.outage.node,), names=("node.down", "node.stopped", "node.up"))
        # Until it is readmitted and lost again, the node can report only this suspension.
        later = self._access.history(after=after, limit=2, only=node)
        losses = later[1:] if loss.because else later
        only = Selection(objects=(group.name,), names=past.SUSPENSION_ENDS, before=losses[0].cursor if losses else 0)
        ends = self._access.history(after=after - RECORDS_PER_ENTRY_MAX, limit=1, only=only)
        return next((end.record for end in ends if end.record.node == row.outage.node), None)

    def _maintenance(self, group: Group, outage: Outage, owners: Collection[str]) -> list[HistoryEntry]:
        """Return the events of maintenance mode for the cluster, the group, and the nodes on which it was down."""
        parent = self._access.config().groups[group.instance_of or group.id]
        objects = {"group": self.names("group", [group.name, parent.name]), "node": owners}
        entries = self.newest(Selection(names=operations.MAINTENANCE_EVENTS, until_ms=outage.ended_ms or 0), 1)
        return [
            entry
            for entry in entries
            if entry.record.kind == "cluster" or entry.record.object in objects[entry.record.kind]
        ]

    def _preceding_changes(self, group: Group, account: Account) -> list[str]:
        """Describe the changes before the outage's resource failures, as far as this node has them."""
        failures = account.events("resource.failed")
        if not failures:
            return []
        entries = self._around(group, failures[0].cursor)
        searched = Selection(since_ms=failures[0].at_ms - past.CHANGES_LOOKBACK_MS, before=failures[-1].cursor)
        created = next((entry.cursor for entry in entries if entry.record.name == "group.created"), 0)
        notes = self.describe_missing(searched, created)
        sentences = list(past.preceding_changes(account, _merged(account.steps, entries), is_complete=not notes))
        return sentences + [f"Changes before the failure may be missing. {note}" for note in notes]

    def _around(self, group: Group, cursor: int) -> list[HistoryEntry]:
        """Return the group's events around a cursor, and its newest. Other events do not crowd out its changes."""
        events = Selection(objects=self.member_names(group))
        entries = self._access.history(after=0, limit=PAGE, only=replace(events, newest=True))
        for only in (events, replace(events, numbered=True), replace(events, names=("resource.online",))):
            entries += self._access.history(after=0, limit=PAGE, only=replace(only, newest=True, before=cursor))
            entries += self._access.history(after=cursor, limit=PAGE, only=only)
        return self.changes_of(group, _merged(entries))

    def _logs_around(self, row: OutageRow, steps: Sequence[HistoryEntry] = ()) -> dict[str, list[LogLine]]:
        outage = row.outage
        since_ms = outage.earliest_ms - past.LOOKBACK_MS
        if node_loss(outage) is not None:
            unknown_ms = outage.began_ms - UNKNOWN_START_MS
            since_ms = unknown_ms if row.is_undated else max(since_ms, unknown_ms)
        return self.logs(since_ms, self._now_ms, [step.cursor for step in (*steps[:50], *steps[-50:])])

    # --- Nodes --------------------------------------------------------------------------------------------------------

    def explain_node(self, node: Node, at_ms: int) -> list[str]:
        """Explain the node's last outage up to that time, and whether it has rejoined."""
        table = self._table(OutageQuery(subjects=(str(node.id),), until_ms=at_ms, limit=3))
        rows = (row for row in table.rows if not at_ms or row.outage.began_ms <= at_ms)
        row = max(rows, key=lambda row: end_of(row.outage, _NEVER_MS), default=None)
        if row is None:
            admissions = Selection(objects=(node.name,), names=("node.up",), until_ms=at_ms, newest=True)
            sentences = [*map(_dated, self._access.history(after=0, limit=1, only=admissions))]
            sentences = sentences or [f"No outage of {node.name} is recorded up to that time."]
            return sentences + describe_gaps(table.gaps, 0, at_ms or self._now_ms)
        outage, loss = row.outage, node_loss(row.outage)
        sentences = list(past.describe_cause(outage))
        if loss is not None and loss.stopped:
            stop = absences.describe_stop(outage, self._stop_requests(outage))
            sentences = [f"{format_time(outage.began_ms)}: {stop}"]
        if outage.ended_ms is not None and not row.is_cut:
            length = describe_length(row, self._now_ms)
            sentences.append(
                f"{format_time(outage.ended_ms)}: {node.name} rejoined. It was out of service for {length}."
            )
        if loss is not None and not outage.planned:
            sentences += _from_own_log(outage, loss, self._logs_around(row))
        return sentences + self._quorum_loss(outage, with_nodes=QuorumLoss.occurs_in(own_account(outage.cause)))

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


def _from_own_log(outage: Outage, loss: NodeLost, logs: Mapping[str, Sequence[LogLine]]) -> list[str]:
    """Return what the lost node's service log says, unless it says nothing and the node has reported the cause."""
    node = loss.node
    if node not in logs and AnnouncedStop.occurs_in(loss.because):
        return []  # The node has said what happened.
    if node not in logs and Excluded.occurs_in(loss.because):
        return [f"{node} was still running when it was excluded. Its service log cannot be read from here."]
    lost_ms = outage.noticed_ms or outage.began_ms
    sentence = past.describe_node_loss(node, lost_ms, logs.get(node), outage.began_ms, loss.reported)
    return [sentence] if sentence else []


def _merged(*parts: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    by_cursor = {entry.cursor: entry for part in parts for entry in part}
    return [by_cursor[cursor] for cursor in sorted(by_cursor)]


def _dated(entry: HistoryEntry) -> str:
    return f"{format_time(entry.at_ms)}: {entry.record.message}"


def _suffix(group: Group) -> str:
    """Return what an instance appends to the names of its parallel group and of that group's resources."""
    return f"{INSTANCE_SIGN}{group.instance}" if group.instance_of else ""
