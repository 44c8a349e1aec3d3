"""The recording of one log entry: its inputs, and the tracks that it has touched."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

from clussvc.model.config import Config
from clussvc.model.facts.outages import CauseUnknown
from clussvc.model.hot_values import replace
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.ledger import Track
from clussvc.model.outages.outage import Outage, ServiceChange, ServiceState
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import ResourceState
from clussvc.state.apply.outages.tracks import TrackEditor
from clussvc.state.resources.alternatives import without_spares
from clussvc.state.updates import Proposal, Update

STOPPED: Final = "stopped"
"""The impairment of a node that is down, and of a group of which a resource is missing."""


def wanted_resources(config: Config, group: GroupId) -> list[Resource]:
    """Return the resources that must be online for the group to serve."""
    return [resource for resource in without_spares(config.resources_of(group)) if resource.persistent_state]


def is_up(resource: Resource | None) -> bool:
    """Return whether the resource is online, and has not failed in maintenance mode."""
    return resource is not None and resource.state is ResourceState.ONLINE and IGNORED_FAILURE not in resource.warnings


class Recording:
    """The configurations before and after an entry, its accepted updates, and what has been recorded so far."""

    def __init__(self, before: Config, after: Config, proposal: Proposal, updates: Sequence[Update]) -> None:
        self.before = before
        self.after = after
        self.proposal = proposal
        self.at_ms = proposal.at_ms
        self.updates = updates
        self.groups: dict[GroupId, TrackEditor] = {}
        self.nodes: dict[NodeId, TrackEditor] = {}
        self.cluster = before.outages.cluster
        self.deleted = before.outages.deleted
        self.retired = before.outages.retired
        self.service_changes: list[ServiceChange] = []

    def blank(self, kind: Literal["group", "node", "cluster"], subject: str, name: str, parent: str = "") -> Outage:
        """Return an open outage of unknown cause that begins now."""
        return Outage(
            id=f"{subject or kind}/{self.at_ms}/{self.proposal.request}",
            kind=kind,
            subject=subject,
            name=name,
            parent=parent,
            node="",
            cause=_UNKNOWN,
            planned=False,
            earliest_ms=self.at_ms,
            began_ms=self.at_ms,
            latest_ms=self.at_ms,
            ended_ms=None,
            noticed_ms=self.at_ms,
        )

    def group(self, group: Group) -> TrackEditor:
        """Return the track of a group."""
        if group.id not in self.groups:
            track = self.before.outages.groups.get(group.id)
            blank = self.blank("group", group.id, group.name, group.instance_of or "")
            self.groups[group.id] = TrackEditor(track or Track(), blank)
            if track is None and group.id in self.before.groups:
                self._derive_group(group, blank)
        return self.groups[group.id]

    def knows(self, key: GroupId) -> bool:
        """Return whether the group exists, or has been deleted so recently that the ledger still has its track."""
        return key in self.after.groups or key in self.deleted

    def known_group(self, key: GroupId) -> TrackEditor:
        """Return the track of a group that the ledger has, although the group may have been deleted."""
        if key in self.after.groups:
            return self.group(self.after.groups[key])
        if key not in self.groups:
            deleted = self.deleted[key]
            blank = self.blank("group", key, deleted.name, deleted.parent)
            self.groups[key] = TrackEditor(self.before.outages.groups[key], blank)
        return self.groups[key]

    def _derive_group(self, group: Group, blank: Outage) -> None:
        editor = self.groups[group.id]
        wanted = wanted_resources(self.before, group.id)
        if not wanted:
            return
        self.note_change(group, "in-service", "in-service", self.at_ms)
        if group.parallel or all(map(is_up, wanted)):
            editor.enter_service(max(resource.since_ms for resource in wanted))
        else:
            editor.enter_service(self.at_ms)
            editor.impair(STOPPED, replace(blank, continued=True, certain=False))

    def node(self, key: NodeId) -> TrackEditor:
        """Return the track of a node."""
        if key not in self.nodes:
            track, old = self.before.outages.nodes.get(key), self.before.nodes.get(key)
            blank = self.blank("node", str(key), (self.after.nodes.get(key) or self.before.nodes[key]).name)
            editor = self.nodes[key] = TrackEditor(track or Track(periods=((0, None),)), blank)
            if track is None and old is not None and not old.up and not old.joining:
                unknown = editor.outage(_UNKNOWN, old.name, (old.down_ms or self.at_ms,) * 3, planned=old.stopped)
                editor.impair(STOPPED, replace(unknown, continued=True))
        return self.nodes[key]

    def confirmed_ms(self, node: NodeId | None) -> int:
        """Return when the node had last reported as a member before this entry; 0 if that is unknown."""
        track = self.before.outages.nodes.get(node) if node is not None else None
        return min(track.confirmed_ms, self.at_ms) if track else 0

    def note_change(self, group: Group, before: ServiceState, after: ServiceState, at_ms: int) -> None:
        """Record that a group has entered or left service, or was created or deleted."""
        parent = group.instance_of or ""
        change = ServiceChange(
            subject=group.id, name=group.name, parent=parent, at_ms=at_ms, before=before, after=after
        )
        self.service_changes.append(change)

    def enter_service(self, group: Group, at_ms: int) -> None:
        """Put a group in service unless it is already, not before the time at which it was requested to run."""
        editor = self.group(group)
        if not editor.in_service:
            self.note_change(group, "offline", "in-service", editor.enter_service(max(at_ms, editor.track.wanted_ms)))


_UNKNOWN: Final = CauseUnknown()
