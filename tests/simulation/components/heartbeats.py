"""Heartbeats of a simulated service: the product's native heartbeat code, driven by the virtual clock.

Like the service's native heartbeat thread, it keeps running while the core's thread is stalled, and stops when the
whole process is frozen.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from clussvc.consensus.transport.heartbeats import PayloadWriter, parse_heartbeat
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat
from clussvc.quorum.membership.heartbeat_sender import SendHeartbeats
from clussvc.system.native import Heartbeats
from tests.simulation.components.scheduler import MachineClock, Scheduler

DATAGRAMS_WAITING_MAX = 200
"""The number of datagrams that a socket buffers for a process that does not read."""

KEY = b"one for everyone"


class SimHeartbeats:
    """The heartbeat sender and receiver of one boot of a service."""

    def __init__(
        self,
        *,
        node: NodeId,
        boot: int,
        clock: MachineClock,
        scheduler: Scheduler,
        awake: Callable[[], bool],
        send: Callable[[bytes, Callable[[NodeId], bytes]], None],
        wake_core: Callable[[], None],
        heard: Callable[[NodeId, NodeId, int, int], None],
        sent: int = 0,
        level: int = LEVEL_MAX,
        short: bool = False,
    ) -> None:
        """``awake`` returns whether the process runs, and ``send`` sends to all peers. ``heard`` reports an accepted
        heartbeat to the checker, with its sender, receiver, boot and send time. ``short`` selects the short heartbeats
        of large clusters at any size; ``send`` also gets the function that composes them.
        """
        options = {"short_peers": 1} if short else {}
        self._native = Heartbeats(node, boot, KEY, level=level, sent=sent, **options)
        self._payload = PayloadWriter(self._native)
        self._node = node
        self._clock = clock
        self._scheduler = scheduler
        self._awake = awake
        self._send_to_all = send
        self._wake_core = wake_core
        self._heard = heard
        self._interval_ms = 100
        self._next_ms = 0
        self._timer = 0
        self._ended = False
        self._waiting: deque[tuple[bytes, NodeId, int, int | None, int]] = deque()

    def end(self) -> None:
        """Stop, because the process has exited."""
        self._ended = True
        self._waiting.clear()

    def set_peers(self, peers: tuple[NodeId, ...]) -> None:
        self._native.set_peers(peers, self._clock.now_ms)

    def set_payload(self, action: SendHeartbeats) -> None:
        """Set the heartbeat payload and extend its validity."""
        self._payload.write(action)
        self._interval_ms = action.interval_ms
        if action.at_once or self._next_ms == 0 or self._next_ms > self._clock.now_ms + action.interval_ms:
            self._send()

    def compose_will(self, incarnation: int) -> bytes:
        """Return the last will, which may be sent when this boot is over."""
        return self._native.compose_will(incarnation)

    def take(self) -> tuple[ReceivedHeartbeat, ...]:
        """Return the heartbeats received since the last call."""
        return tuple(map(parse_heartbeat, self._native.take()))

    def heard_on(self, networks: int, lost_ms: int) -> frozenset[tuple[NodeId, int]]:
        """Return the (node, network) pairs with a heartbeat within ``lost_ms``, as the interface watcher does."""
        return frozenset(
            (NodeId(node), network)
            for node, ages in self._native.ages(self._clock.now_ms).items()
            for network, age_ms in enumerate(ages[:networks])
            if 0 <= age_ms <= lost_ms
        )

    # --- sending ----------------------------------------------------------------------------------------------------

    def _send(self) -> None:
        now_ms = self._clock.now_ms
        self._next_ms = now_ms + self._interval_ms
        data = self._native.compose(now_ms)
        if data:
            self._send_to_all(data, self._native.compose_short)
        self._timer += 1
        number = self._timer
        self._scheduler.later(
            self._clock.until_ms(self._next_ms) + 0.001, lambda: self._due() if number == self._timer else None
        )

    def _due(self) -> None:
        if not self._ended and self._awake():
            self._send()

    # --- receiving --------------------------------------------------------------------------------------------------

    def arrive(self, data: bytes, sender: NodeId, boot: int, sent_us: int | None, network: int = 0) -> None:
        """Receive a datagram on a network. ``sent_us`` is None for a last will, which the service does not
        send itself.
        """
        if self._ended:
            return
        if not self._awake():
            if len(self._waiting) < DATAGRAMS_WAITING_MAX:
                self._waiting.append((data, sender, boot, sent_us, network))
            return
        outcome, news, answer = self._native.receive(data, self._clock.now_ms, network)
        if outcome == "received" and sent_us is not None:
            self._heard(sender, self._node, boot, sent_us)
        if answer:
            self._send()
        if news:
            self._wake_core()

    def resume(self) -> None:
        """Process the buffered datagrams and send a heartbeat. Does nothing while the machine is suspended."""
        while self._waiting and self._awake():
            self.arrive(*self._waiting.popleft())
        if not self._ended and self._awake():
            self._send()
