"""Passes heartbeats between the core and the network, and informs the other parts that depend on them."""

from __future__ import annotations

from collections.abc import Callable

from clussvc.consensus.transport.heartbeats import PayloadWriter
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat, remembered_later_boot
from clussvc.quorum.membership.heartbeat_sender import SendHeartbeats
from clussvc.quorum.membership.peer_progress import PeerProgress
from clussvc.quorum.membership.round_trips import RoundTrips
from clussvc.service.runtime import Runtime
from clussvc.service.wiring.membership_guard import MembershipGuard
from clussvc.service.wiring.network import Network
from clussvc.service.wiring.priority import Priority
from clussvc.service.wiring.replicated_log import ReplicatedLog

REVERT_DETECTION_LEASES = 6
"""Number of leases for which a peer must have received nothing from a later incarnation of this node, before this node
concludes that it was reverted to a snapshot or backup.
"""


class HeartbeatExchange:
    """Receives and renews heartbeats. Both run in the core thread."""

    def __init__(
        self,
        runtime: Runtime,
        network: Network,
        replicated_log: ReplicatedLog,
        guard: MembershipGuard,
        priority: Priority,
        *,
        boot: int,
        timing: Callable[[], Timing],
        feed_watchdog: Callable[[int], None],
    ) -> None:
        self._runtime = runtime
        self._network = network
        self._replicated_log = replicated_log
        self._guard = guard
        self._priority = priority
        self._boot = boot
        self._timing = timing
        self._feed_watchdog = feed_watchdog
        self._payload = PayloadWriter(network.native)
        self._peer_progress = PeerProgress()
        self.round_trips = RoundTrips(runtime.node_id())

    def receive(self) -> tuple[ReceivedHeartbeat, ...]:
        """Return the heartbeats that have arrived since the last call."""
        arrived = self._network.heartbeats.take()
        for received in arrived:
            sender = received.heartbeat.sender
            self.round_trips.record(received)
            self._network.reconnector.heard(sender, self._timing(), received.received_ms)
            applied = self._peer_progress.record(received.heartbeat, received.received_ms)
            if applied:
                self._replicated_log.manager.remind(int(sender), applied)
            if received.acknowledged_ms is None:
                # The peer does not receive this node's heartbeats, or has only just begun to.
                self._detect_revert(received)
        return arrived

    def renew(self, action: SendHeartbeats) -> None:
        """Set what the heartbeat thread sends, and until when."""
        if self._replicated_log.lost_reason:
            # Send no heartbeats. The node would be admitted and given groups, but without a log it could not learn of
            # that.
            return
        self._feed_watchdog(action.until_ms)
        self._network.presence.admitted |= action.phase is NodePhase.MEMBER
        if action.phase is not NodePhase.STARTING:
            self._priority.protect_lease(self._timing())
        if not self._runtime.holds_quorum():
            self._network.reconnector.search(self._timing(), self._runtime.clock.now_ms())
        self._payload.write(action)

    def _detect_revert(self, received: ReceivedHeartbeat) -> None:
        later_boot = remembered_later_boot(
            received,
            self._runtime.node_id(),
            boot=self._boot,
            seq=self._network.heartbeats_sent(),
            quiet_ms=REVERT_DETECTION_LEASES * self._timing().lease_ms,
        )
        if later_boot:
            self._guard.handle_reverted(received.heartbeat.sender, later_boot)
