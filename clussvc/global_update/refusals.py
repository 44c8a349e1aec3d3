"""Refusals that only updates can produce. :mod:`clussvc.model.reports` has the general ones.

Do not reword a message that ``apply`` can return: it is stored in the replicated configuration. Change what users see
in :mod:`clussvc.model.wording` instead.
"""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.reports import Report


def no_cluster() -> Report:
    """An update arrived before the cluster was created."""
    return Report(
        code="no-cluster", status=5052, message="There is no cluster yet; 'cluster NAME /create' founds one. Try then."
    )


def core_group(name: str) -> Report:
    """The built-in group cannot be deleted."""
    return Report(
        code="core-group",
        status=5026,
        message=f"Group {name!r} belongs to the cluster itself and cannot be deleted; it may be renamed.",
    )


def owner_exists(resource: str, node: str) -> Report:
    """The node is already a possible owner."""
    return Report(
        code="object-exists",
        status=5010,
        message=f"Node {node} is a possible owner of {resource!r} already; nothing needs to be done.",
    )


def owner_not_listed(resource: str, node: str) -> Report:
    """The node is not a possible owner."""
    return Report(
        code="owner-not-found",
        status=5071,
        message=f"Node {node} is no possible owner of {resource!r};"
        f" 'cluster res \"{resource}\" /listowners' lists them.",
    )


def last_possible_owner(resource: str, node: str) -> Report:
    """The resource would have no possible owner left."""
    return Report(
        code="last-owner",
        status=5071,
        message=f"Node {node} is the last possible owner of {resource!r}; add another one with /addowner first.",
    )


def different_owners(resource: str, group: str, owner: str, target: str, target_owner: str, *, to: str) -> Report:
    """The target group has a different owner. ``to`` is the node that the resource's own group could move to."""
    option = f"/moveto:{to}" if to else "/moveto"
    return Report(
        code="different-owners",
        status=5016,
        message=f"Resource {resource!r} cannot go from group {group!r} on {owner} to group {target!r} on"
        f" {target_owner}: both must be on one node; move one of them first ('cluster group \"{group}\" {option}').",
    )


def replica_out_of_sync(group: str, node: str, reason: str) -> Report:
    """The replica on the node may lack commits, so it cannot become the primary."""
    return Report(
        code="not-in-step",
        status=5071,
        message=f"Group {group!r} cannot go to {node}: {reason}.",
    )


def still_voter(node: str) -> Report:
    """A node must lose its vote before it is evicted."""
    return Report(
        code="node-votes",
        status=5009,
        message=f"Node {node} still counts among the voters; its vote is taken away first, then it can be evicted.",
    )


def node_is_stopping(node: str) -> Report:
    """The node is stopping and accepts no groups."""
    return Report(
        code="node-stopping",
        status=5073,
        message=f"Node {node} is being stopped and takes no groups; choose another or start it again afterwards.",
    )


def property_changed(owner: str, name: str, present: str, expected: str) -> Report:
    """A compare-and-set failed: a property does not have the expected value."""
    return Report(
        code="property-changed",
        status=5023,
        message=f"Property {name} of {owner} is {present}, not {expected} as the change expects; somebody else was"
        " first. Nothing was changed: read it again, and decide anew.",
    )


def nested_batch() -> Report:
    """A batch contains another batch."""
    return Report(code="bad-argument", status=87, message="A batch cannot hold another batch; send its updates alone.")


def batch_too_long(count: int, limit: int) -> Report:
    """A batch contains too many updates."""
    return Report(
        code="bad-argument", status=87, message=f"A batch of {count} updates is too long; send at most {limit} at once."
    )


def last_internal_network(network: str) -> Report:
    """No internal network would be left."""
    return Report(
        code="last-internal-network",
        status=5066,
        message=f"Network {network!r} is the last internal one; without it the nodes could not hear each other. Give"
        " another network the role 1 or 3 first.",
    )


def network_needed(network: str, reason: str) -> Report:
    """Some nodes can reach each other only over this network."""
    return Report(
        code="network-needed",
        status=5066,
        message=f"Network {network!r} must stay internal: {reason}. Repair that first, or give another network the"
        " role 1 or 3.",
    )


def not_internal(network: str) -> Report:
    """Only internal networks have a priority."""
    return Report(
        code="network-not-internal",
        status=5060,
        message=f"Network {network!r} is not internal, so it has no place in their order; its role would have to be 1"
        " or 3.",
    )


def instance_read_only(kind: str, name: str, parent: str) -> Report:
    """An instance of a parallel group cannot be changed directly."""
    command = "group" if kind == "group" else "res"
    return Report(
        code="instance-fixed",
        status=5016,
        message=f"The {kind} {name!r} is an instance of {parent!r} and has its properties from there; change"
        f" {parent!r} instead ('cluster {command} \"{parent}\" ...').",
    )


def instance_required(kind: str, name: str, instances: Sequence[str]) -> Report:
    """The operation applies to one instance, not to the whole parallel group."""
    known = ", ".join(instances[:12]) or "there is none now"
    return Report(
        code="instance-wanted",
        status=5016,
        message=f"The {kind} {name!r} runs in instances; say which of them is meant, by its name or by the node that"
        f" has it: {known}{', ...' if len(instances) > 12 else ''}.",
    )


def instance_on_node(group: str, node: str, other: str) -> Report:
    """A node runs at most one instance of a group."""
    return Report(
        code="instance-exists",
        status=5071,
        message=f"Group {group!r} cannot run on {node}, where {other!r} is or goes: a node runs one instance of a"
        " parallel group. Choose another node.",
    )


def name_reserved_for_instance(kind: str, name: str, parent: str) -> Report:
    """The name is reserved for an instance."""
    return Report(
        code="object-exists",
        status=5010,
        message=f"The name {name!r} of a {kind} and that of an instance of {parent!r} would be the same; choose"
        " another name.",
    )


def too_long_for_instances(kind: str, name: str) -> Report:
    """The names of instances would be too long."""
    return Report(
        code="bad-name",
        status=87,
        message=f"The name of the {kind} {name[:32]!r}... is too long for a parallel group, whose instances add '#' and"
        " a number to it; shorten it by 3 characters ('/rename').",
    )


def group_type_in_use(name: str, wanted: str, reason: str) -> Report:
    """The GroupType can change only while the group is offline."""
    return Report(
        code="group-in-use",
        status=5016,
        message=f"Group {name!r} cannot become {wanted} now: {reason}. Take it offline first"
        f" ('cluster group \"{name}\" /offline').",
    )


def instances_left(name: str, instances: Sequence[str]) -> Report:
    """The instances of a former parallel group have not stopped yet."""
    return Report(
        code="group-in-use",
        status=5016,
        message=f"Group {name!r} still has instances, which are being stopped: {', '.join(instances[:12])}. Try again"
        " when they are gone.",
    )


def core_group_not_parallel(name: str) -> Report:
    """The built-in group cannot be parallel."""
    return Report(
        code="core-group",
        status=5026,
        message=f"Group {name!r} belongs to the cluster itself and runs on one node; make another group parallel.",
    )


def cannot_move_parallel_resource(resource: str, group: str) -> Report:
    """A resource cannot move into or out of a parallel group."""
    return Report(
        code="parallel-group",
        status=5016,
        message=f"Resource {resource!r} cannot leave or join the parallel group {group!r}; delete it, and create it in"
        " the other group.",
    )


def instance_elsewhere(group: str, owner: str, node: str) -> Report:
    """The group is not on the node that the command names."""
    return Report(
        code="not-on-node",
        status=5016,
        message=f"Group {group!r} is not a parallel group and is on {owner}, not on {node}. Omit the node.",
    )


def quorum_in_batch() -> Report:
    """A change to another log must be the only update of its entry."""
    return Report(
        code="quorum-in-batch",
        status=87,
        message="Another quorum cannot be chosen in one step with other changes; give it a step of its own.",
    )


def quorum_change_unfinished(nodes: list[str]) -> Report:
    """Some nodes may still use leases from the majority that preceded the quorum disk."""
    return Report(
        code="quorum-changing",
        status=5068,
        message="The last change of the quorum is not finished: the quorum disk has not granted a lease yet to"
        f" {', '.join(nodes)}. Try again in a few seconds; if a node is gone, start it, or cut its power and confirm"
        " that ('cluster node NAME /confirmdown').",
    )


def quorum_changed() -> Report:
    """The change was prepared for another quorum generation or another set of voters."""
    return Report(
        code="stale",
        status=5068,
        message="The quorum or the voters were changed meanwhile; look at them with 'cluster /quorum' and try again.",
    )
