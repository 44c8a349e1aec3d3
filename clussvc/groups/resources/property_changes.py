"""Queue of private properties that scripts and types have set on this node and that are not committed yet.

A change is kept until the replicated log has accepted or refused it, so none is lost in an election. Only the newest
value of a property counts. A proposal is repeated unchanged under the same request id until it has an outcome, and only
then is the resource's next change proposed. A delayed old value therefore never replaces a newer one. Changes beyond
CHANGES_MAX are rejected.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.model.ids import RequestId, ResourceId
from clussvc.model.monitor_messages import PropertyChanged, PropertyValue

CHANGES_MAX = 2_000
"""Maximum number of pending properties, over all resources."""
PER_RESOURCE_MAX = 600
"""Enough to replace all properties of one resource, but not to crowd out the others."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PropertyProposal:
    """One property change of one resource. ``request`` is None until it has been proposed."""

    resource: ResourceId
    name: str
    value: PropertyValue | None
    request: RequestId | None = None


class PropertyChanges:
    """The pending property changes, by resource."""

    def __init__(self) -> None:
        self._waiting: dict[ResourceId, dict[str, PropertyValue | None]] = {}
        self._in_flight: dict[ResourceId, PropertyProposal] = {}

    def add(self, change: PropertyChanged) -> bool:
        """Queue a change. Returns False if the queue is full."""
        values = self._waiting.get(change.resource, {})
        known = next((name for name in values if name.casefold() == change.name.casefold()), change.name)
        is_full = len(values) >= PER_RESOURCE_MAX or sum(map(len, self._waiting.values())) >= CHANGES_MAX
        if known not in values and is_full:
            return False
        self._waiting.setdefault(change.resource, {})[known] = change.value
        return True

    def resources(self) -> list[ResourceId]:
        """Return the resources that have pending changes."""
        return list(self._waiting)

    def next(self, resource: ResourceId) -> PropertyProposal:
        """Return what to propose for a resource: the proposal in flight, or else its oldest change.

        Changes are proposed one at a time, so that a refused one does not take others with it.
        """
        in_flight = self._in_flight.get(resource)
        if in_flight is not None:
            return in_flight
        name, value = next(iter(self._waiting[resource].items()))
        return PropertyProposal(resource=resource, name=name, value=value)

    def proposed(self, proposal: PropertyProposal, request: RequestId) -> None:
        """Record the request id under which a change was proposed."""
        self._in_flight[proposal.resource] = replace(proposal, request=request)

    @property
    def requests(self) -> list[RequestId]:
        """The ids of the requests in flight."""
        return [proposal.request for proposal in self._in_flight.values() if proposal.request is not None]

    def settled(self, request: RequestId) -> PropertyProposal | None:
        """Remove and return the proposal that was accepted or refused under this id; None if there is none.

        A newer value of the same property stays queued.
        """
        found = next((proposal for proposal in self._in_flight.values() if proposal.request == request), None)
        if found is None:
            return None
        del self._in_flight[found.resource]
        waiting = self._waiting[found.resource]
        if waiting[found.name] == found.value:
            del waiting[found.name]
        if not waiting:
            del self._waiting[found.resource]
        return found

    def forget(self, resource: ResourceId) -> None:
        """Drop the changes of a deleted resource."""
        self._waiting.pop(resource, None)
        self._in_flight.pop(resource, None)
