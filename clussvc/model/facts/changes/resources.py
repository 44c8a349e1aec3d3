"""The events of administrators' changes to resources and resource types."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.fact import Fact
from clussvc.model.facts.groups.events import on_nodes

NAMED_MAX: Final = 12
"""The maximum number of other resources that an event names."""


class ResourceCreated(Fact, code="resource.created"):
    """A resource was created."""

    resource: str
    type: str
    group: str

    def wording(self) -> str:
        return f"Resource {self.resource} of type {self.type} was created in group {self.group}."


class ResourceDeleted(Fact, code="resource.deleted"):
    """A resource was deleted."""

    resource: str
    group: str

    def wording(self) -> str:
        return f"Resource {self.resource} was deleted from group {self.group}."


class ResourcesMoved(Fact, code="resource.moved"):
    """A resource was moved to another group, with those that are connected to it by dependencies."""

    resources: tuple[str, ...]
    source: str
    target: str

    def wording(self) -> str:
        names = _listed(self.resources)
        subject = f"Resources {names} were" if self.resources[1:] else f"Resource {names} was"
        return f"{subject} moved from group {self.source} to group {self.target}."


class ResourceRequest(Fact):
    """A request for a resource, or for its instance on one node."""

    resource: str
    instance_of: str = ""
    node: str = ""
    """The owner of an instance."""

    def subject(self) -> str:
        """Return the name of the resource. An instance is named by its node."""
        return f"{self.instance_of} on {self.node}" if self.node else self.resource


class ResourceWantedOnline(ResourceRequest, code="resource.wanted_online"):
    """A resource was requested to come online."""

    dependencies: tuple[str, ...] = ()
    instances: int = 0
    """The number of instances of a parallel group."""
    excepted: tuple[str, ...] = ()
    """The instances that cannot start."""
    excepted_nodes: tuple[str, ...] = ()

    def wording(self) -> str:
        where = on_nodes(self.instances, self.excepted_nodes)
        others = f", with its dependencies ({_listed(self.dependencies)})" if self.dependencies else ""
        return f"Resource {self.subject()} was requested to come online{where}{others}."


class ResourceWantedOffline(ResourceRequest, code="resource.wanted_offline"):
    """A resource was requested to go offline."""

    dependents: tuple[str, ...] = ()

    def wording(self) -> str:
        others = f", with its dependents ({_listed(self.dependents)})" if self.dependents else ""
        return f"Resource {self.subject()} was requested to go offline{others}."


class FailureRequested(ResourceRequest, code="resource.fail_asked"):
    """An administrator has made a resource fail, as a test."""

    def wording(self) -> str:
        return f"A failure of resource {self.subject()} was requested."


class DependencyAdded(Fact, code="resource.dependency_added"):
    """A resource has a new dependency."""

    resource: str
    provider: str

    def wording(self) -> str:
        return f"Resource {self.resource} now depends on {self.provider}."


class DependencyRemoved(Fact, code="resource.dependency_removed"):
    """A resource has lost a dependency."""

    resource: str
    provider: str

    def wording(self) -> str:
        return f"Resource {self.resource} no longer depends on {self.provider}."


class AlternativesSet(Fact, code="resource.alternatives"):
    """The alternatives among the dependencies of a resource were changed."""

    resource: str

    def wording(self) -> str:
        return f"The dependency alternatives of resource {self.resource} were changed."


class PossibleOwnerAdded(Fact, code="resource.owner_added"):
    """A resource has another possible owner."""

    resource: str
    node: str

    def wording(self) -> str:
        return f"Resource {self.resource} may now run on {self.node}."


class PossibleOwnerRemoved(Fact, code="resource.owner_removed"):
    """A resource has lost a possible owner."""

    resource: str
    node: str

    def wording(self) -> str:
        return f"Resource {self.resource} may no longer run on {self.node}."


class AllOwnersSet(Fact, code="resource.owners"):
    """Every node has become a possible owner of a resource."""

    resource: str
    includes_future: bool

    def wording(self) -> str:
        future = "including" if self.includes_future else "except"
        return f"Resource {self.resource} may now run on all nodes, {future} future ones."


class CheckpointsSet(Fact, code="resource.checkpoints"):
    """Checkpoints of a resource were added or removed."""

    resource: str
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()

    def wording(self) -> str:
        changes = ((self.added, "added"), (self.removed, "removed"))
        described = "; ".join(f"{_listed(paths)} {verb}" for paths, verb in changes if paths)
        return f"Checkpoints of resource {self.resource} were changed: {described}."


class TypeRegistered(Fact, code="type.registered"):
    """A resource type was registered, or updated to a new version."""

    type: str
    new_version: int | None = None

    def wording(self) -> str:
        if self.new_version is None:
            return f"Resource type {self.type} was registered."
        return f"Resource type {self.type} was updated to version {self.new_version}."


class TypeDeleted(Fact, code="type.deleted"):
    """A resource type was deleted."""

    type: str

    def wording(self) -> str:
        return f"Resource type {self.type} was deleted."


def _listed(names: tuple[str, ...]) -> str:
    listed = ", ".join(names[:NAMED_MAX])
    return f"{listed} and {len(names) - NAMED_MAX} more" if names[NAMED_MAX:] else listed
