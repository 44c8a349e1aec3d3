"""The result of translating a Pacemaker configuration, as changes for the cluster and as text for the user."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from clussvc.model.security.secrets import MASK, looks_secret, masked_text
from cluster_cli.pacemaker.cib import INFINITY, add_scores


@dataclass(slots=True, kw_only=True, eq=False)
class ImportedResource:
    """A resource to create."""

    name: str
    type: str
    private: dict[str, str]
    common: dict[str, str] = field(default_factory=dict)
    needs: list[ImportedResource] = field(default_factory=list)
    stickiness: int = 0

    def depends_on(self, other: ImportedResource) -> bool:
        """Return whether this resource is ``other``, or depends on it directly or indirectly."""
        visited, waiting = set(), [self]
        while waiting:
            visited.add(resource := waiting.pop())
            waiting += [each for each in resource.needs if each not in visited]
        return other in visited


@dataclass(slots=True, kw_only=True, eq=False)
class ImportedGroup:
    """A group to create, with its resources in order."""

    name: str
    resources: list[ImportedResource]
    instances: int | None = None
    """The number of nodes that run it at once: 0 for all, None for an ordinary group."""
    scores: dict[str, int] = field(default_factory=dict)
    """The location score of each node."""
    classes: list[str] = field(default_factory=list)
    """Its anti-affinity classes."""

    def add_score(self, node: str, score: int) -> None:
        """Add to a node's location score."""
        self.scores[node] = add_scores(self.scores.get(node, 0), score)

    @property
    def preferred(self) -> list[str]:
        """The preferred owners, most preferred first."""
        return sorted((node for node, score in self.scores.items() if score > 0), key=lambda node: -self.scores[node])

    @property
    def banned(self) -> list[str]:
        """The nodes on which it must not run."""
        return [node for node, score in self.scores.items() if score == -INFINITY]

    @property
    def common(self) -> dict[str, str]:
        """The group's properties. Pacemaker fails back if a node's score advantage exceeds the stickiness."""
        found: dict[str, str] = {}
        if self.instances is not None:
            found |= {"GroupType": "parallel", "MaxInstances": str(self.instances)}
        best, second, *_ = (*(self.scores[node] for node in self.preferred), 0, 0)
        if self.preferred and best - second > sum(resource.stickiness for resource in self.resources):
            found["AutoFailbackType"] = "1"
        if self.classes:
            found["AntiAffinityClassNames"] = ",".join(self.classes)
        return found


@dataclass(frozen=True, slots=True, kw_only=True)
class Stonith:
    """A Pacemaker fence device, which may serve several nodes."""

    name: str
    agent: str
    parameters: dict[str, str]
    meta: Mapping[str, str] = field(default_factory=dict)


@dataclass(slots=True, kw_only=True)
class ImportPlan:
    """The translated groups and fencing, and messages about what was not translated."""

    groups: list[ImportedGroup] = field(default_factory=list)
    resources_by_id: dict[str, list[ImportedResource]] = field(default_factory=dict)
    """The resources that each Pacemaker id became. For a group, all its resources in order."""
    primaries: dict[str, ImportedResource] = field(default_factory=dict)
    """The Leadership resource that each clone's promoted role became."""
    fences: set[str] = field(default_factory=set)
    """The ids of fence devices, whose location constraints are ignored."""
    stonith: dict[str, Stonith] = field(default_factory=dict)
    fence_notes: list[str] = field(default_factory=list)
    fence_commands: list[str] = field(default_factory=list)
    """Commands that set up the same fencing; the administrator runs them."""
    fence_changes: list[Sequence[Any]] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    untranslated: list[str] = field(default_factory=list)

    def group_of(self, resource: ImportedResource) -> ImportedGroup:
        """Return the group that currently contains the resource."""
        return next(group for group in self.groups if resource in group.resources)

    def changes(self) -> Iterator[Sequence[Any]]:
        """Yield the changes to request. Everything is created offline, and replicas before their Leadership."""
        for group in sorted(self.groups, key=lambda each: each.instances is None):
            yield "Group", "create", group.name, None
            if group.common:
                yield "Group", "set_properties", group.name, _assigned(group.common), []
            for resource in group.resources:
                values = (_assigned(resource.common), _assigned(resource.private))
                yield "Resource", "create", resource.name, resource.type, group.name, False, *values
            for resource in group.resources:
                yield from (("Resource", "add_dependency", resource.name, each.name) for each in resource.needs)
                yield from (("Resource", "remove_owner", resource.name, node) for node in group.banned)
            if group.preferred:
                yield "Group", "set_owners", group.name, group.preferred
        yield from self.fence_changes

    def lines(self) -> Iterator[str]:
        """Yield a description of what would be created."""
        for group in self.groups:
            placements = (("preferably on", group.preferred), ("never on", group.banned))
            values = [f"{how} {' '.join(nodes)}" for how, nodes in placements if nodes]
            yield ", ".join([f"Group {group.name}", *values, *filter(None, [_shown(group.common)])])
            for resource in group.resources:
                needs = f" (after {', '.join(each.name for each in resource.needs)})" if resource.needs else ""
                yield f"  {resource.name}: {resource.type} {_shown(resource.private | resource.common)}{needs}"
        if self.untranslated:
            yield from ("", "Not translated:", *(f"  {sentence}" for sentence in self.untranslated))

    def fencing_lines(self) -> Iterator[str]:
        """Yield the notes and commands for fencing."""
        yield from ("", "Fencing:", *(f"  {line}" for line in self.fence_notes))
        if self.fence_commands:
            yield "  The import does not set up fencing. Run this once Pacemaker is stopped (replace any SECRET):"
            yield from (f"    {command}" for command in self.fence_commands)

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
        return {"groups": groups, "not_translated": self.untranslated, "fencing": fencing}


def _plain(resource: ImportedResource) -> dict[str, Any]:
    needs = [each.name for each in resource.needs]
    return {
        "name": resource.name,
        "type": resource.type,
        "private": _without_secrets(resource.private),
        "common": resource.common,
        "needs": needs,
    }


def _without_secrets(values: dict[str, str]) -> dict[str, str]:
    return {
        name: MASK if looks_secret(name, text) else masked_text(text, is_value=True) for name, text in values.items()
    }


def _shown(values: dict[str, str]) -> str:
    return " ".join(f"{name}={text}" for name, text in _without_secrets(values).items())


def _assigned(values: dict[str, str]) -> list[dict[str, Any]]:
    """Convert properties to the wire format of the API."""
    return [
        {"name": name, "text": text, "parts": text.split(",") if name == "AntiAffinityClassNames" else [text]}
        | {"format": None}
        for name, text in values.items()
    ]
