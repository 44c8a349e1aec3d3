"""Peers and networks in the core: where the other nodes are, and what this node reports about its own addresses."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.core.actions import PeerAddress, PingNetworks, SendQuorumChange, SetPeers
from clussvc.core.context import NodeContext
from clussvc.core.events import InterfacesChanged, PeerMoved
from clussvc.model.config import Config
from clussvc.model.facts.nodes.events import AddressesRefused
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report, Severity
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.interface_reports import InterfaceReporter
from clussvc.quorum.membership.peer_addresses import Endpoint, PeerAddresses
from clussvc.quorum.membership.rate_limit import RateLimiter
from clussvc.state.updates import ReportInterfaces

QUORUM_CHANGE_PAUSE_MS = 500
"""Minimum interval between notices to a node that still uses an old replicated log."""

MEMBER_LIST_PAUSE_MS = 5_000
"""Minimum interval between member lists sent to a node that the replicated log does not reach."""


class PeerNetwork:
    """Keeps the peer list and ping targets current, and reports this node's addresses and interfaces."""

    def __init__(self, context: NodeContext, peers: Mapping[NodeId, PeerAddress], endpoint: Endpoint | None) -> None:
        self._context = context
        self.peers = dict(peers)
        self._peers_from: Mapping[NodeId, Node] | None = None
        """The nodes that the peers and their incarnations were last taken from."""
        self._internal = context.config.internal_positions if context.config else None
        self._changed = True
        """Whether the adapters have yet to be given the current peers and internal networks."""
        self._ping_targets: Mapping[int, tuple[str, ...]] = {}
        self._addresses = PeerAddresses(context.node, endpoint)
        self._interfaces = InterfaceReporter(context.node)
        self._rate_limit = RateLimiter()
        context.table.set_peers(self.peers, context.now_ms)
        if context.config is not None:
            self._record_incarnations(context.config)
            self._use_networks(context.config)

    # --- the other nodes --------------------------------------------------------------------------------------------

    def apply_config(self, before: Config | None, config: Config) -> None:
        """Follow the nodes and networks of a new configuration."""
        self._addresses.apply_config(before, config)
        if config.nodes is not self._peers_from:
            self.update_peers(config)
            self._record_incarnations(config)
            self._peers_from = config.nodes
        if before is None or before.nodes is not config.nodes or before.networks is not config.networks:
            self._use_networks(config)

    def peer_moved(self, event: PeerMoved) -> None:
        """Use the addresses that a peer has announced."""
        self._addresses.moved(event.node, event.endpoint)
        if self._context.config is not None:
            self.update_peers(self._context.config)

    def update_peers(self, config: Config) -> None:
        """Make the other nodes of ``config`` the peers."""
        context = self._context
        peers, self._peers_from = {}, None
        for node in config.nodes.values():
            if node.id != context.node:
                addresses, port = self._addresses.address_of(node)
                peers[node.id] = PeerAddress(name=node.name, addresses=addresses, port=port)
        if peers != self.peers:
            self.peers, self._changed = peers, True
            context.table.set_peers(peers, context.now_ms)

    def publish_peers(self) -> None:
        """Pass the peers to the adapters if they have changed."""
        if self._changed:
            self._changed = False
            self._context.actions.append(SetPeers(peers=dict(self.peers), internal=self._internal))

    def _use_networks(self, config: Config) -> None:
        """Send heartbeats on internal networks only. Leases are unaffected, since they count on any network."""
        if config.internal_positions != self._internal:
            self._internal, self._changed = config.internal_positions, True
        me = config.nodes.get(self._context.node)
        targets = {
            network.position: network.ping_targets
            for network in config.all_networks
            if network.client and network.ping_targets and me is not None and network.position < len(me.addresses)
        }
        if targets != self._ping_targets:
            self._ping_targets = targets
            self._context.actions.append(PingNetworks(targets=targets))

    def _record_incarnations(self, config: Config) -> None:
        context = self._context
        for node in config.nodes.values():
            if node.id != context.node:
                context.table.record_incarnation(node.id, node.incarnation, context.now_ms)

    def send_quorum_change(self, node: NodeId, generation: int) -> None:
        """Update a node that missed a quorum change. ``generation`` is that of this node's log."""
        context, config = self._context, self._context.config
        if config is None or config.quorum.generation != generation or node not in config.nodes:
            return
        if self._rate_limit.allow(("quorum change", node), context.now_ms, pause_ms=QUORUM_CHANGE_PAUSE_MS):
            context.actions.append(SendQuorumChange(node=node, index=context.index, config=config))

    def send_member_lists(self) -> None:
        """Send the member list to nodes that receive no messages of the replicated log.

        Such a node may not know the leader, which may have joined after the node last read the log.
        """
        context, config = self._context, self._context.config
        if config is None or context.phase is not NodePhase.MEMBER:
            return
        for node in config.nodes.values():
            heartbeat = context.table.last(node.id) if not node.up else None
            deaf = heartbeat is not None and heartbeat.fault is HealthFault.DEAF
            if deaf and self._rate_limit.allow(("members", node.id), context.now_ms, pause_ms=MEMBER_LIST_PAUSE_MS):
                context.actions.append(
                    SendQuorumChange(node=node.id, index=context.index, config=config, newcomer=True)
                )

    # --- this node's addresses --------------------------------------------------------------------------------------

    @property
    def fault(self) -> str:
        """Why none of this node's addresses can carry heartbeats; empty if one may."""
        return self._interfaces.total_fault(self._internal or (0,))

    @property
    def has_lost_clients(self) -> bool:
        """Whether the cluster has client networks, and none of them works on this node."""
        config = self._context.config
        if config is None or self.client_networks_working:
            return False
        return any(each.client for each in config.all_networks)

    @property
    def client_networks_working(self) -> int:
        """The number of client networks that work on this node; one while the networks are unknown."""
        context = self._context
        if context.config is None or context.node not in context.config.nodes:
            return 1
        return self._interfaces.working_client_networks(context.config, member=context.phase is NodePhase.MEMBER)

    def interfaces_changed(self, event: InterfacesChanged) -> None:
        """Record a new observation of this node's interfaces."""
        self._interfaces.update(dict(event.links), event.reachable, self._context.now_ms)

    def admitted(self) -> None:
        """Start the interface reports of a new incarnation."""
        self._interfaces.reset()

    def report_addresses(self, config: Config) -> None:
        """Propose this node's addresses if the configuration has different ones."""
        context = self._context
        if not context.proposals.is_busy("addresses") and (update := self._addresses.pending_update(config)):
            context.propose("addresses", update)

    def addresses_refused(self, config: Config, refusal: Report) -> None:
        """Log that this node's addresses were refused, and stop proposing them until the networks change."""
        self._addresses.refused(config)
        message = AddressesRefused(node=self._context.name, refusal=str(refusal.message))
        self._context.log("node.addresses-refused", message, 0, Severity.ERROR)

    def report_interfaces(self, config: Config) -> None:
        """Propose the state of this node's interfaces; see :mod:`clussvc.quorum.membership.interface_reports`."""
        context = self._context
        if not self._interfaces.due(context.now_ms):
            return
        if context.proposals.is_busy("interfaces") or context.node not in config.nodes:
            return
        if self._addresses.addresses_replaced(config):
            return
        silences_ms = (context.table.silent_ms(peer, context.now_ms) for peer in self.peers)
        silent_ms = min((each for each in silences_ms if each is not None), default=0)
        view = self._interfaces.pending_report(config, self._reachable_peers, context.now_ms, silent_ms=silent_ms)
        if view is not None:
            silent_ms, restored_ms = self._interfaces.delays_ms(config, view, context.now_ms)
            update = ReportInterfaces(
                node=context.node,
                incarnation=context.admission.incarnation,
                interfaces=view,
                silent_ms=silent_ms,
                restored_ms=restored_ms,
            )
            context.propose("interfaces", update)

    def _reachable_peers(self) -> set[NodeId]:
        context = self._context
        silent_ms = {peer: context.table.silent_ms(peer, context.now_ms) for peer in self.peers}
        return {peer for peer, ms in silent_ms.items() if ms is not None and ms <= context.timing.lease_ms}
