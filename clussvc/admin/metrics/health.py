"""Health checks for load balancers: whether this node can act, and whether a group is online on it.

Only a member with quorum passes them. Any other node has stopped all its resources, whatever its configuration shows.
"""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus

from clussvc.diagnostics.observed import observed
from clussvc.diagnostics.status.inactive import details_of
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.states import GroupState, NodePhase
from clussvc.model.view import LiveView
from clussvc.state.resources.alternatives import without_spares
from clussvc.state.resources.group_state import group_state


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthStatus:
    """An HTTP status with an explanation."""

    status: HTTPStatus
    because: str


def can_act(view: LiveView) -> bool:
    """Return whether the node is a member with a valid quorum lease."""
    return view.phase is NodePhase.MEMBER and view.holds_quorum


def node_health(view: LiveView) -> HealthStatus:
    """Return 200 for a member that can act, and 503 otherwise."""
    if can_act(view):
        return HealthStatus(status=HTTPStatus.OK, because="This node is a member and can act.")
    votes = f"has {view.votes_held} of {view.votes_needed} required votes"
    details = details_of(view)
    because = f"This node cannot act: it {view.phase.activity} and {votes}."
    if details:
        because += f" Details: {details}."
    return HealthStatus(status=HTTPStatus.SERVICE_UNAVAILABLE, because=because)


def group_health(config: Config, view: LiveView, name: str) -> HealthStatus:
    """Return 200 if the group is online on this node, 503 if not, and 404 if there is no such group."""
    group = config.group_named(name)
    if group is None:
        return HealthStatus(status=HTTPStatus.NOT_FOUND, because=f"There is no group {name!r}.")
    if not can_act(view):
        return node_health(view)
    here = next((each for each in (group, *config.instances_of(group.id)) if each.owned == view.node), None)
    if here is None:
        owner = f"it is on {config.node_name(group.owned)}" if group.owned is not None else "it has no owner"
        reason = "it has no instance here" if group.parallel else owner
        return HealthStatus(status=HTTPStatus.SERVICE_UNAVAILABLE, because=f"Group {group.name} is not here: {reason}.")
    return _local_group_health(observed(config, view), here)


def _local_group_health(config: Config, group: Group) -> HealthStatus:
    state = group_state(without_spares(config.resources_of(group.id)))
    online = state is GroupState.ONLINE
    return HealthStatus(
        status=HTTPStatus.OK if online else HTTPStatus.SERVICE_UNAVAILABLE,
        because=f"Group {group.name} is here and {state.value}.",
    )
