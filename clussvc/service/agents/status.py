"""The state of nodes and OCF resources, in the forms in which agents and their clone instances read it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from functools import partial
from html import escape

import msgspec

from clussvc.groups.promotion import is_candidate
from clussvc.groups.switchover import primary_view, replica_view
from clussvc.groups.takeover import with_test
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.clone_state import CloneState, Member, Role, member_attribute, promotion_attribute
from clussvc.model.resources.ocf_agents import INSTANCE
from clussvc.model.resources.switchover import PrimaryView, ReplicaView
from clussvc.model.states import ResourceState
from clussvc.model.view import LiveView
from clussvc.state.instances import primary_resource_of, resource_instances


def clone_state(config: Config, local: NodeId, clone: ResourceId) -> CloneState:
    """Return the state of a clone. An instance that has failed is left out, even if its attribute remains."""
    instances = resource_instances(config, config.resources[clone]) if clone in config.resources else []
    members = {node.id: _member(node, each) for each in instances if (node := _running_on(config, each)) is not None}
    promotions = {node.id: node.attributes.get(promotion_attribute(clone), "") for node in config.nodes.values()}
    stopping = {config.groups[each.group].owned for each in instances if _is_stopping(config, each)}
    return CloneState(
        node=local,
        names={node.id: node.name for node in config.nodes.values()},
        addresses={node.id: node.addresses[0] for node in config.nodes.values()},
        members={node: member for node, member in sorted(members.items()) if member is not None},
        stopping=tuple(node for node, member in members.items() if member is not None and node in stopping),
        promotions={node: int(number) for node, number in promotions.items() if number.isdecimal()},
    )


def switchover_view(config: Config, local: NodeId, key: ResourceId) -> PrimaryView | ReplicaView | None:
    """Return the view of a primary resource or of one of its replicas."""
    if (resource := config.resources.get(key)) is None:
        return None
    if resource.instance_of is None:
        return primary_view(config, resource, local, partial(is_candidate, config, resource))
    primary = primary_resource_of(config, resource)
    return None if primary is None else with_test(config, primary, local, replica_view(config, primary, local))


def active_resources(config: Config, view: LiveView) -> Iterator[tuple[str, Node, str]]:
    """Yield the name, the node and Pacemaker's role of each active resource.

    After a power failure of the cluster, the log still shows the resources of nodes that have not returned. They are
    left out, or an agent would try to join them.
    """
    absent = {node for node, peer in view.peers.items() if peer.silent_ms is None} - view.running
    for resource in config.resources.values():
        node = _running_on(config, resource)
        if node is not None and node.id not in absent and (role := _role(config, node, resource)):
            base = config.resources[resource.instance_of or resource.id]
            yield str(base.private.get(INSTANCE) or base.name), node, role


def status_xml(config: Config, view: LiveView) -> str:
    """Return the nodes and active resources as ``crm_mon`` does. Agents rely on its lines and order of attributes."""
    nodes = (
        f'<node name="{escape(node.name)}" id="{node.id}" online="{str(node.up).lower()}" '
        f'unclean="{str(bool(node.fence_failure)).lower()}" type="member"/>'
        for node in config.nodes.values()
    )
    resources = (
        f'<resource id="{escape(name)}" role="{role}" active="true" orphaned="false" managed="true" failed="false" '
        f'nodes_running_on="1">\n<node name="{escape(node.name)}" id="{node.id}"/>\n</resource>'
        for name, node, role in active_resources(config, view)
    )
    body = "\n".join(("<nodes>", *nodes, "</nodes>", "<resources>", *resources, "</resources>"))
    return f"<pacemaker-result>\n{body}\n</pacemaker-result>"


def _running_on(config: Config, resource: Resource) -> Node | None:
    owner = config.groups[resource.group].owned
    runs = resource.state is ResourceState.ONLINE or resource.state.pending
    return config.nodes[owner] if owner is not None and runs else None


def _is_stopping(config: Config, resource: Resource) -> bool:
    moves = config.groups[resource.group].move is not None
    return moves or not resource.persistent_state or resource.state is ResourceState.OFFLINE_PENDING


def _member(node: Node, resource: Resource) -> Member | None:
    if text := node.transient_attributes.get(member_attribute(resource.instance_of or "")):
        with contextlib.suppress(msgspec.DecodeError):
            return msgspec.json.decode(text, type=Member)
    return None


def _role(config: Config, node: Node, resource: Resource) -> str:
    member = _member(node, resource)
    if member is not None and member.role is Role.PROMOTED:
        return "Promoted"
    if resource.state is not ResourceState.ONLINE:
        return ""
    if (primary := primary_resource_of(config, resource)) is None:
        return "Started"
    leads = primary.state is ResourceState.ONLINE and config.groups[primary.group].owned == node.id
    return "Promoted" if leads and member is None else "Unpromoted"
