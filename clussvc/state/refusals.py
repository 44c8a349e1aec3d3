"""Refusals that only updates can produce. :mod:`clussvc.model.reports` has the general ones."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.messages import Listed, Suggestion
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32


def no_cluster() -> Report:
    """An update arrived before the cluster was created."""
    return Report.of(
        "no-cluster",
        Win32.NODE_NOT_MEMBER,
        "There is no cluster yet; create one with '{command}'.",
        command=Suggestion("create", "NAME"),
    )


def core_group(name: str) -> Report:
    """The built-in group cannot be deleted."""
    return Report.of(
        "core-group",
        Win32.CORE_RESOURCE,
        "Group {name!r} is the built-in cluster group and cannot be deleted, only renamed.",
        name=name,
    )


def owner_exists(resource: str, node: str) -> Report:
    """The node is already a possible owner."""
    return Report.of(
        "object-exists",
        Win32.OBJECT_ALREADY_EXISTS,
        "Node {node} is already a possible owner of {resource!r}.",
        node=node,
        resource=resource,
    )


def owner_not_listed(resource: str, node: str) -> Report:
    """The node is not a possible owner."""
    return Report.of(
        "owner-not-found",
        Win32.NODE_CANT_HOST_RESOURCE,
        "Node {node} is not a possible owner of {resource!r}. To list them: {command}",
        node=node,
        resource=resource,
        command=Suggestion("resource show", resource),
    )


def last_possible_owner(resource: str, node: str) -> Report:
    """The resource would have no possible owner left."""
    return Report.of(
        "last-owner",
        Win32.NODE_CANT_HOST_RESOURCE,
        "Node {node} is the last possible owner of {resource!r}; add another possible owner first.",
        node=node,
        resource=resource,
    )


def different_owners(resource: str, group: str, owner: str, target: str, target_owner: str, *, to: str) -> Report:
    """The target group has a different owner. ``to`` is the node that the resource's own group could move to."""
    return Report.of(
        "different-owners",
        Win32.HOST_NODE_NOT_GROUP_OWNER,
        "Resource {resource!r} cannot move from group {group!r} on {owner} to group {target!r} on {target_owner}: both"
        " must be on one node; move one of them first ({command}).",
        resource=resource,
        group=group,
        owner=owner,
        target=target,
        target_owner=target_owner,
        to=to,
        command=Suggestion("group move", group, to or "NODE"),
    )


def replica_out_of_sync(group: str, node: str, reason: str) -> Report:
    """The replica on the node may lack commits, so it cannot become the primary."""
    return Report.of(
        "not-in-step",
        Win32.NODE_CANT_HOST_RESOURCE,
        "Group {group!r} cannot go to {node}: {reason}.",
        group=group,
        node=node,
        reason=reason,
    )


def still_voter(node: str) -> Report:
    """A node must lose its vote before it is evicted."""
    return Report.of(
        "node-votes",
        Win32.CANT_EVICT_ACTIVE_NODE,
        "Node {node} still has a vote. It can be evicted once its vote has been removed.",
        node=node,
    )


def node_is_stopping(node: str) -> Report:
    """The node is stopping and accepts no groups."""
    return Report.of(
        "node-stopping",
        Win32.NODE_SHUTTING_DOWN,
        "Node {node} is stopping and accepts no groups. Choose another node, or start it again after it has stopped.",
        node=node,
    )


def property_changed(owner: str, name: str, present: str, expected: str) -> Report:
    """A compare-and-set failed: a property does not have the expected value."""
    return Report.of(
        "property-changed",
        Win32.INVALID_STATE,
        "Property {name} of {owner} is {present}, not {expected} as the change expects, because another change came"
        " first. Nothing was changed; read it again and retry.",
        name=name,
        owner=owner,
        present=present,
        expected=expected,
    )


def nested_batch() -> Report:
    """A batch contains another batch."""
    return Report(
        code="bad-argument",
        status=Win32.INVALID_PARAMETER,
        message="A batch cannot hold another batch; send its updates alone.",
    )


def batch_too_long(count: int, limit: int) -> Report:
    """A batch contains too many updates."""
    return Report.of(
        "bad-argument",
        Win32.INVALID_PARAMETER,
        "A batch of {count} updates is too long; send at most {limit} at once.",
        count=count,
        limit=limit,
    )


def last_internal_network(network: str) -> Report:
    """No internal network would be left."""
    return Report.of(
        "last-internal-network",
        Win32.LAST_INTERNAL_NETWORK,
        "Network {network!r} is the last internal network; without it the nodes could not reach each other. Give"
        " another network the role 1 or 3 first.",
        network=network,
    )


def network_needed(network: str, reason: str) -> Report:
    """Some nodes can reach each other only over this network."""
    return Report.of(
        "network-needed",
        Win32.LAST_INTERNAL_NETWORK,
        "Network {network!r} must stay internal: {reason}. Repair that first, or give another network the role 1 or 3.",
        network=network,
        reason=reason,
    )


def not_internal(network: str) -> Report:
    """Only internal networks have a priority."""
    return Report.of(
        "network-not-internal",
        Win32.NETWORK_NOT_INTERNAL,
        "Network {network!r} is not internal, so it has no priority. Set its role to 1 or 3 first.",
        network=network,
    )


def instance_read_only(kind: str, name: str, parent: str) -> Report:
    """An instance of a parallel group cannot be changed directly."""
    return Report.of(
        "instance-fixed",
        Win32.HOST_NODE_NOT_GROUP_OWNER,
        "The {kind} {name!r} is an instance of {parent!r} and inherits its properties; change {parent!r} instead.",
        kind=kind,
        name=name,
        parent=parent,
    )


def instance_required(kind: str, name: str, instances: Sequence[str]) -> Report:
    """The operation applies to one instance, not to the whole parallel group."""
    known = ", ".join(instances[:12]) or "there is none now"
    return Report.of(
        "instance-wanted",
        Win32.HOST_NODE_NOT_GROUP_OWNER,
        "The {kind} {name!r} has instances; choose one by its name or its node: {known}{detail}.",
        kind=kind,
        name=name,
        known=known,
        detail=", ..." if len(instances) > 12 else "",
    )


def instance_on_node(group: str, node: str, other: str) -> Report:
    """A node runs at most one instance of a group."""
    return Report.of(
        "instance-exists",
        Win32.NODE_CANT_HOST_RESOURCE,
        "Group {group!r} cannot run on {node}, where {other!r} is running or moving to: a node runs only one instance"
        " of a parallel group. Choose another node.",
        group=group,
        node=node,
        other=other,
    )


def name_reserved_for_instance(kind: str, name: str, parent: str) -> Report:
    """The name is reserved for an instance."""
    return Report.of(
        "object-exists",
        Win32.OBJECT_ALREADY_EXISTS,
        "The name {name!r} of a {kind} conflicts with the name of an instance of {parent!r}; choose another name.",
        name=name,
        kind=kind,
        parent=parent,
    )


def too_long_for_instances(kind: str, name: str) -> Report:
    """The names of instances would be too long."""
    return Report.of(
        "bad-name",
        Win32.INVALID_PARAMETER,
        "The name of the {kind} {name!r}... is too long for a parallel group, whose instances add '#' and a number to"
        " it; shorten it by 3 characters.",
        kind=kind,
        name=name[:32],
    )


def group_type_in_use(name: str, wanted: str, reason: str) -> Report:
    """The GroupType can change only while the group is offline."""
    return Report.of(
        "group-in-use",
        Win32.HOST_NODE_NOT_GROUP_OWNER,
        "Group {name!r} cannot become {wanted} now: {reason}. Take it offline first ({command}).",
        name=name,
        wanted=wanted,
        reason=reason,
        command=Suggestion("group stop", name),
    )


def instances_left(name: str, instances: Sequence[str]) -> Report:
    """The instances of a former parallel group have not stopped yet."""
    return Report.of(
        "group-in-use",
        Win32.HOST_NODE_NOT_GROUP_OWNER,
        "Group {name!r} still has instances, which are being stopped: {instances}. Try again when they are gone.",
        name=name,
        instances=Listed(instances[:12]),
    )


def core_group_not_parallel(name: str) -> Report:
    """The built-in group cannot be parallel."""
    return Report.of(
        "core-group",
        Win32.CORE_RESOURCE,
        "Group {name!r} is the built-in cluster group and cannot be parallel; use another group.",
        name=name,
    )


def cannot_move_parallel_resource(resource: str, group: str) -> Report:
    """A resource cannot move into or out of a parallel group."""
    return Report.of(
        "parallel-group",
        Win32.HOST_NODE_NOT_GROUP_OWNER,
        "Resource {resource!r} cannot leave or join the parallel group {group!r}; delete it, and create it in the"
        " other group.",
        resource=resource,
        group=group,
    )


def instance_elsewhere(group: str, owner: str, node: str) -> Report:
    """The group is not on the node that the command names."""
    return Report.of(
        "not-on-node",
        Win32.HOST_NODE_NOT_GROUP_OWNER,
        "Group {group!r} is not a parallel group and is on {owner}, not on {node}. Omit the node.",
        group=group,
        owner=owner,
        node=node,
    )


def quorum_in_batch() -> Report:
    """A change to another log must be the only update of its entry."""
    return Report.of(
        "quorum-in-batch",
        Win32.INVALID_PARAMETER,
        "The quorum cannot be changed together with other changes; change it separately.",
    )


def quorum_change_unfinished(nodes: list[str]) -> Report:
    """Some nodes may still use leases from the majority that preceded the quorum disk."""
    return Report.of(
        "quorum-changing",
        Win32.INVALID_OPERATION_ON_QUORUM,
        "The previous quorum change is not finished: the quorum disk has not yet granted a lease to {nodes}. Try again"
        " in a few seconds. If a node is down, start it, or power it off and confirm that ('{command}').",
        nodes=Listed(nodes),
        command=Suggestion("node confirm-down", "NAME"),
    )


def quorum_changed() -> Report:
    """The change was prepared for another quorum generation or another set of voters."""
    return Report.of(
        "stale",
        Win32.INVALID_OPERATION_ON_QUORUM,
        "The quorum or the voters have changed in the meantime; check them with '{command}' and try again.",
        command=Suggestion("quorum show"),
    )
