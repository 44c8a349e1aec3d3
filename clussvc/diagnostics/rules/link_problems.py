"""Problems of the links between nodes, and what they mean for the nodes and the quorum."""

from __future__ import annotations

from collections.abc import Iterator, Set
from itertools import permutations
from typing import TYPE_CHECKING, Final

from clussvc.diagnostics.rules.subjects import of_node
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import Excluded
from clussvc.model.facts.nodes.health import SecondMachine
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Health, Level, Problem
from clussvc.model.states import NodePhase
from clussvc.model.view import Channel, LiveView
from clussvc.quorum.membership.links.description import (
    Cut,
    Traffic,
    describe_cuts,
    find_cuts,
    node_names,
)

if TYPE_CHECKING:
    from clussvc.api.results.health import LinkRow

OK: Final = "ok"
FAILED: Final = "failed"
UNKNOWN: Final = "unknown"


def link_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the failing links between running nodes. Links of one node that fail alike share a record."""
    nodes, view = snapshot.config.nodes, snapshot.view
    for cut in find_cuts(nodes, view.links):
        cause: str = cut.cause(nodes)
        remedy = cut.remedy(nodes)
        if view.node in cut.suspects and not view.heard.issuperset(cut.ends):
            cause += f"; {nodes[view.node].name} cannot see whether the other direction works"
            remedy += " Check the other direction too."
        if view.holds_quorum and view.coordinator is None:
            cause += f"; {nodes[view.node].name} reaches no coordinator"
            if view.phase is NodePhase.MEMBER:
                cause += ", so changes and failovers wait unless the other nodes have one"
        yield Problem(
            code="link-failed",
            health=Health.DEGRADED,
            level=Level.FAIL,
            kind="link",
            object=" - ".join(nodes[node].name for node in cut.suspects),
            node=nodes[cut.node].name if cut.peers[1:] else "",
            summary=_summary(snapshot, cut),
            cause=cause,
            since_ms=snapshot.now_ms - max(fault.duration_ms for fault in cut.faults),
            next_step=remedy,
        )


def clone_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the machines that claim to be a node which is running."""
    for node, mac in snapshot.view.clones.items():
        name = snapshot.config.node_name(node)
        yield of_node(name)(
            code="node-cloned",
            summary=f"{name} has a clone",
            cause=SecondMachine(node=name, mac=mac),
            next_step="Power the clone off. To reuse it, give it another IP address and run "
            f"'cluster node force-cleanup {name} --force' on it while its service is stopped.",
        )


def _summary(snapshot: Snapshot, cut: Cut) -> str:
    names = node_names(snapshot.config.nodes, cut.suspects)
    if not cut.peers[1:]:
        return f"{names} have a failed link"
    if not snapshot.view.running.issubset(cut.ends):
        return f"{names} has {len(cut.peers)} failed links"
    if cut.traffic is Traffic.TCP or cut.inbound == cut.outbound:
        return f"{names} has failed links to all other nodes"
    what = "nothing" if cut.traffic is Traffic.ALL else "no heartbeats"
    if cut.inbound:
        return f"{names} receives {what} from the other nodes"
    return f"no other node receives heartbeats from {names}"


def link_obstacle(config: Config, view: LiveView, node: NodeId) -> tuple[str, str] | None:
    """Return the cause and the remedy if links of this node fail."""
    nodes = config.nodes
    if cuts := find_cuts(nodes, (fault for fault in view.links if node in fault.link)):
        return describe_cuts(nodes, cuts), cuts[0].remedy(nodes)
    unheard = [key for key, peer in view.peers.items() if peer.tcp_only and key in nodes and node in (key, view.node)]
    if not unheard or view.node not in nodes:
        return None
    names, here = node_names(nodes, unheard), nodes[view.node]
    return (
        f"heartbeats from {names} do not reach {here.name} (UDP port {here.port}), although TCP is connected",
        f"Allow UDP port {here.port} in the firewalls, in both directions. "
        f"If it is open, run 'cluster status' on {names} to see why no heartbeats are sent.",
    )


def is_excluded(node: Node, view: LiveView) -> bool:
    """Return whether a node is running, but is kept out of the cluster because of its links."""
    if node.up or node.joining or node.id not in view.running or node.id in view.disks.faults:
        return False
    return Excluded.occurs_in(node.down_because) or any(node.id in fault.link for fault in view.links)


def running_outside(node: Node, view: LiveView) -> tuple[str, str] | None:
    """Return the cause and the remedy, without a full stop, for a node that is down although its service runs."""
    if is_excluded(node, view):
        return f"{node.name} is excluded", f"Repair the links of {node.name}"
    if not node.up and node.id in view.running and node.id in view.disks.faults:
        return f"{node.name} has withdrawn", f"Fix the disk problem of {node.name}"
    return None


def indispensable_nodes(config: Config, view: LiveView) -> dict[NodeId, str]:
    """Return the members whose failure would end the quorum only because links fail, each with a sentence."""
    if not view.links or config.quorum.on_disk:
        return {}
    voters = {node for node in config.voters if config.nodes[node].up}
    linked = {node: set(voters) for node in sorted(voters)}
    for fault in view.links:
        if fault.link <= voters:
            linked[fault.sender].discard(fault.receiver)
            linked[fault.receiver].discard(fault.sender)

    def is_quorum(nodes: Set[NodeId]) -> bool:
        return 2 * len(nodes) + config.witness_open > len(config.voters)

    return {
        lost: f"If {config.node_name(lost)} fails, the failed links leave the other nodes without quorum."
        for lost in linked
        if is_quorum(voters - {lost}) and not any(is_quorum(linked[node] - {lost}) for node in voters - {lost})
    }


def link_rows(config: Config, view: LiveView) -> list[LinkRow]:
    """Return the state of both channels for each direction that is not known to work."""
    failed = {(fault.channel, fault.sender, fault.receiver) for fault in view.links}

    def state(channel: Channel, sender: NodeId, receiver: NodeId) -> str:
        if (channel, sender, receiver) in failed:
            return FAILED
        # Only one end observes a channel. The other end passes that on if it hears the first.
        observer, other = (receiver, sender) if channel is Channel.HEARTBEATS else (sender, receiver)
        if observer == view.node and other in view.peers and view.peers[other].tcp_only:
            return FAILED if channel is Channel.HEARTBEATS else OK
        relayed = other != view.node and other in view.heard and (Channel.HEARTBEATS, observer, other) not in failed
        return OK if {sender, receiver} <= view.running and (observer in view.heard or relayed) else UNKNOWN

    rows: list[LinkRow] = []
    for sender, receiver in permutations(sorted(config.nodes), 2):
        heartbeats = state(Channel.HEARTBEATS, sender, receiver)
        connection = state(Channel.CONNECTION, sender, receiver)
        if {heartbeats, connection} != {OK}:
            source, target = config.node_name(sender), config.node_name(receiver)
            rows.append({"from": source, "to": target, "heartbeats": heartbeats, "connection": connection})
    return rows
