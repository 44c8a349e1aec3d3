"""The result of translating a Pacemaker configuration, as changes for the cluster and as text for the user."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from clussvc import api
from clussvc.api.requests import Change
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.security.secrets import MASK, looks_secret, masked_text
from cluster_cli.importers.plans import assignments, sections


class Untranslated(Exception):
    """Part of the configuration cannot be translated; the message gives the reason."""


def reachable[T](start: T, successors: Callable[[T], Iterable[T]]) -> list[T]:
    """Return ``start`` and everything that can be reached from it, each once."""
    found, seen = [start], {start}
    for each in found:
        new = [one for one in dict.fromkeys(successors(each)) if one not in seen]
        seen.update(new)
        found += new
    return found


@dataclass(slots=True, kw_only=True, eq=False)
class ImportedResource:
    """A resource to create, with the Pacemaker settings from which its group's placement is derived."""

    name: str
    type: str
    private: dict[str, str]
    common: dict[str, str] = field(default_factory=dict)
    meta: list[str] = field(default_factory=list)
    """The private property MetaAttributes."""
    needs: list[ImportedResource] = field(default_factory=list)
    banned: set[str] = field(default_factory=set)
    scores: dict[str, int] = field(default_factory=dict)
    """The location score of each node."""
    conditions: list[str] = field(default_factory=list)
    uses: dict[str, int] = field(default_factory=dict)
    stickiness: int = 0
    priority: int = 0
    previous: ImportedResource | None = None
    """The preceding member of its Pacemaker group."""
    replica: ImportedResource | None = None
    """The resource that this Leadership resource promotes."""
    follows: ImportedResource | None = None
    """The resource whose node is the first choice in a failover."""

    @property
    def enabled(self) -> bool:
        """Whether the resource starts with its group."""
        return "Enabled" not in self.common

    def disable(self) -> None:
        """Keep the resource offline when its group is brought online."""
        self.common["Enabled"] = "0"

    def depends_on(self, other: ImportedResource) -> bool:
        """Return whether this resource is ``other``, or depends on it directly or indirectly."""
        return other in reachable(self, lambda each: each.needs)

    @property
    def all_private(self) -> dict[str, str | list[str]]:
        """The private properties, including MetaAttributes."""
        return {**self.private, **({"MetaAttributes": self.meta} if self.meta else {})}


@dataclass(slots=True, kw_only=True, eq=False)
class ImportedGroup:
    """A group to create, with its resources in order."""

    name: str
    resources: list[ImportedResource]
    instances: int | None = None
    """The number of nodes that run it at once: 0 for all, None for an ordinary group."""
    interleave: bool = False
    preferred: list[str] = field(default_factory=list)
    settings: dict[str, str] = field(default_factory=dict)
    """The properties with one value."""
    lists: dict[str, list[str]] = field(default_factory=dict)
    """The properties with several values."""

    def append(self, name: str, value: str) -> None:
        """Add a value to a list property."""
        if value not in self.lists.setdefault(name, []):
            self.lists[name].append(value)

    @property
    def parallel(self) -> bool:
        """Whether the group was a clone."""
        return self.instances is not None

    @property
    def banned(self) -> list[str]:
        """The nodes on which it must not run."""
        return sorted({node for each in self.resources for node in each.banned})

    @property
    def kind(self) -> dict[str, str]:
        """The properties that make a group parallel."""
        return {"GroupType": "parallel", "MaxInstances": str(self.instances)} if self.parallel else {}

    @property
    def common(self) -> dict[str, str]:
        """All properties as text."""
        return self.kind | self.settings | {name: ",".join(values) for name, values in self.lists.items()}


@dataclass(slots=True, kw_only=True)
class ImportedNode:
    """The settings for a node that is in both clusters."""

    name: str
    id: str = ""
    """Pacemaker's id of the node."""
    paused: bool = False
    attributes: dict[str, str] = field(default_factory=dict)
    capacity: dict[str, int] = field(default_factory=dict)

    @property
    def limits(self) -> list[str]:
        """The property Limits."""
        return [f"{name}={amount}" for name, amount in self.capacity.items()]


@dataclass(frozen=True, slots=True, kw_only=True)
class Stonith:
    """A Pacemaker fence device, which may serve several nodes."""

    name: str
    agent: str
    parameters: dict[str, str]
    meta: Mapping[str, str] = field(default_factory=dict)


@dataclass(slots=True, kw_only=True)
class ImportPlan:
    """The translated groups, nodes and fencing, and messages about what differs."""

    level: int = LEVEL_MAX
    """The functional level of the cluster that the plan is for."""
    nodes: dict[str, ImportedNode] = field(default_factory=dict)
    other_nodes: list[str] = field(default_factory=list)
    """The nodes of this cluster that Pacemaker does not know."""
    groups: list[ImportedGroup] = field(default_factory=list)
    resources_by_id: dict[str, list[ImportedResource]] = field(default_factory=dict)
    """The resources that each Pacemaker id became. For a group, all its resources in order."""
    primaries: dict[str, ImportedResource] = field(default_factory=dict)
    """The resource that is online where a clone is promoted: its Leadership, or a replica that promotes itself."""
    fences: set[str] = field(default_factory=set)
    """The ids of fence devices, and of the groups and clones that contain nothing else."""
    stonith: dict[str, Stonith] = field(default_factory=dict)
    fence_notes: list[str] = field(default_factory=list)
    fence_commands: list[str] = field(default_factory=list)
    """Commands that complete the fencing; the administrator runs them."""
    fence_changes: list[Change] = field(default_factory=list)
    fence_problems: list[str] = field(default_factory=list)
    """The lines of ``untranslated`` that are about fencing."""
    notes: list[str] = field(default_factory=list)
    """Differences that leave the import complete."""
    untranslated: list[str] = field(default_factory=list)
    _group_of: dict[ImportedResource, ImportedGroup] = field(default_factory=dict)

    def report(self, subject: str, problem: str) -> None:
        """Record something that makes the import incomplete."""
        if (line := f"{subject}: {problem}") not in self.untranslated:
            self.untranslated.append(line)

    def note(self, subject: str, difference: str) -> None:
        """Record a difference that leaves the import complete. Subjects with the same difference share a line."""
        for position, line in enumerate(self.notes):
            if (subjects := line.removesuffix(f": {difference}")) != line:
                if subject not in subjects.split(", "):
                    self.notes[position] = f"{subjects}, {subject}: {difference}"
                return
        self.notes.append(f"{subject}: {difference}")

    def add(self, group: ImportedGroup) -> None:
        """Add a group with its resources."""
        self.groups.append(group)
        self._group_of |= dict.fromkeys(group.resources, group)

    def merge(self, group: ImportedGroup, other: ImportedGroup) -> None:
        """Move the resources of ``other`` into ``group``."""
        if len(group.resources) == 1 and (len(other.resources) > 1 or group.resources[0].replica):
            group.name = other.name  # A group's name is more meaningful than a single resource's.
        group.resources += other.resources
        self._group_of |= dict.fromkeys(other.resources, group)
        self.groups.remove(other)

    @property
    def resources(self) -> list[ImportedResource]:
        """All resources."""
        return [*self._group_of]

    def group_of(self, resource: ImportedResource) -> ImportedGroup:
        """Return the group that currently contains the resource."""
        return self._group_of[resource]

    def has_spares(self, group: ImportedGroup) -> bool:
        """Return whether a parallel group has fewer instances than usable nodes."""
        usable = {name for name, node in self.nodes.items() if not node.paused}.difference(group.banned)
        return 0 < (group.instances or 0) < len(usable)

    def changes(self) -> Iterator[Change]:
        """Yield the changes to request. Everything is created offline, and before anything refers to it."""
        for node in self.nodes.values():
            if node.paused:
                yield api.node.pause(node.name)
            if node.limits:
                yield api.node.set_properties(node.name, assignments({"Limits": node.limits}), [])
            if node.attributes:
                yield api.node.set_attributes(node.name, {**node.attributes})
        for group in sorted(self.groups, key=lambda each: not each.parallel):
            yield api.group.create(group.name, None)
            if group.parallel:
                yield api.group.set_properties(group.name, assignments(group.kind), [])
            for resource in group.resources:
                values = (assignments(resource.common), assignments(resource.all_private))
                yield api.resource.create(resource.name, resource.type, group.name, False, *values)
            for resource in group.resources:
                yield from (api.resource.add_dependency(resource.name, each.name) for each in resource.needs)
                yield from (api.resource.remove_owner(resource.name, node) for node in sorted(resource.banned))
            if group.preferred:
                yield api.group.set_owners(group.name, group.preferred)
        for group in self.groups:
            if group.settings or group.lists:
                yield api.group.set_properties(group.name, assignments(group.settings) + assignments(group.lists), [])
        yield from self.fence_changes

    def lines(self) -> Iterator[str]:
        """Yield a description of what would be created, and of what differs from Pacemaker."""
        for node in self.nodes.values():
            values = ["paused"] if node.paused else []
            values += [_shown({"Limits": node.limits})] if node.limits else []
            values += [f"attributes {_shown(node.attributes)}"] if node.attributes else []
            if values:
                yield ", ".join([f"Node {node.name}", *values])
        for group in self.groups:
            placements = (("preferably on", group.preferred), ("never on", group.banned))
            values = [f"{how} {' '.join(nodes)}" for how, nodes in placements if nodes]
            yield ", ".join([f"Group {group.name}", *values, *filter(None, [_shown(group.common)])])
            for resource in group.resources:
                needs = f" (after {', '.join(each.name for each in resource.needs)})" if resource.needs else ""
                yield f"  {resource.name}: {resource.type} {_shown({**resource.all_private, **resource.common})}{needs}"
        yield from sections({"Notes": self.notes, "Not translated": self.untranslated})

    def data(self) -> dict[str, Any]:
        """Return the plan for JSON output."""
        groups = [
            {
                "name": group.name,
                "common": group.common,
                "preferred_owners": group.preferred,
                "never_on": group.banned,
                "resources": [*map(_plain, group.resources)],
            }
            for group in self.groups
        ]
        fencing = {"note": " ".join(self.fence_notes), "commands": self.fence_commands}
        nodes = [
            {"name": each.name, "paused": each.paused, "limits": each.limits, "attributes": masked(each.attributes)}
            for each in self.nodes.values()
        ]
        return {
            "complete": not self.untranslated,
            "groups": groups,
            "nodes": nodes,
            "notes": self.notes,
            "not_translated": self.untranslated,
            "fencing": fencing,
        }


def _plain(resource: ImportedResource) -> dict[str, Any]:
    needs = [each.name for each in resource.needs]
    return {
        "name": resource.name,
        "type": resource.type,
        "private": masked(resource.all_private),
        "common": resource.common,
        "needs": needs,
    }


def masked(values: Mapping[str, str | list[str]]) -> dict[str, str]:
    """Return the values as text, without secrets."""
    texts = ((name, value if isinstance(value, str) else ",".join(value)) for name, value in values.items())
    return {name: MASK if looks_secret(name, text) else masked_text(text, is_value=True) for name, text in texts}


def _shown(values: Mapping[str, str | list[str]]) -> str:
    return " ".join(f"{name}={text}" for name, text in masked(values).items())
