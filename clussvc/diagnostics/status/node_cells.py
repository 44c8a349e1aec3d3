"""The cells of the placement matrix: the state of a group on its owner, and which other nodes could run it."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, unique

from clussvc.groups.readiness import unready_nodes
from clussvc.groups.reporting.status import GroupSummary
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.states import GroupState
from clussvc.state.checks.eligibility import check_possible_owner
from clussvc.state.instances import replicas_of
from clussvc.state.resources.alternatives import permits_group, without_spares
from clussvc.state.resources.group_state import group_state


@unique
class NodeAvailability(Enum):
    """The availability of a node for a group that it does not own."""

    READY = "ready"
    NOT_READY = "not ready"
    """A resource failed its readiness check there, or failed there and has not run since; or the replica is stale."""
    NOT_ALLOWED = "not allowed"
    AWAY = "-"
    """The node is down, paused or stopping."""


def node_cells(config: Config, group: Group, status: GroupSummary) -> Iterator[str]:
    """Yield a cell for each node, by node number: the group's state there, or the node's availability for it."""
    resources = list(config.resources_of(group.id))
    unready = set(unready_nodes(config, resources))
    unready.update(failure.node for each in resources for failure in each.failures if not failure.recovered)
    here: dict[NodeId | None, GroupState] = {
        each.owned: group_state(without_spares(config.resources_of(each.id))) for each in config.instances_of(group.id)
    }
    if group.owned is not None:
        here[group.owned] = status.state
    for key in sorted(config.nodes):
        node = config.nodes[key]
        if key in here:
            yield here[key].value
        elif not node.up or node.paused or node.stopping:
            yield NodeAvailability.AWAY.value
        elif _is_out_of_sync(config, group, key):
            yield NodeAvailability.NOT_READY.value
        elif check_possible_owner(config, group, key) is not None:
            yield NodeAvailability.NOT_ALLOWED.value
        else:
            yield (NodeAvailability.NOT_READY if key in unready else NodeAvailability.READY).value


def _is_out_of_sync(config: Config, group: Group, node: NodeId) -> bool:
    """Return whether the node may own the group and has a replica of it, but one that lacks commits."""
    resources = list(config.resources_of(group.id))
    stale = (each for each in resources if each.in_step and node not in each.in_step)
    if not any(config.groups[one.group].owned == node for each in stale for one in replicas_of(config, each)):
        return False
    return all(permits_group(config, each, node) for each in resources)
