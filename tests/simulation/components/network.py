"""Simulated network: datagrams that are lost, duplicated, delayed and reordered, and streams that break.

Each direction of each link can be cut separately, on each network. A stream preserves order. While one of its
directions is cut, its frames are held until the link is healed or both ends drop the connection. A firewall may block a
machine's port for streams only. Datagrams then still pass, and so does what that machine sends on connections that it
opened itself.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from clussvc.model.ids import NodeId
from tests.simulation.components.scheduler import Scheduler

HELD_FRAMES_MAX = 2_000
LARGE_BYTES = 900
CONNECTION_TIMEOUT_MS = 3_000
"""The equivalent of TCP_USER_TIMEOUT on real streams."""


@dataclass(slots=True)
class _Stream:
    """The connection between two machines, in both directions."""

    up: bool = False
    number: int = 0
    """Incremented when the connection breaks. Frames in flight on an earlier connection never arrive."""
    jammed: set[tuple[NodeId, NodeId]] = field(default_factory=set)
    """The directions that wait for a large packet which never arrives."""
    free_us: dict[tuple[NodeId, NodeId], int] = field(default_factory=dict)
    held: list[tuple[NodeId, NodeId, bytes]] = field(default_factory=list)


class Network:
    """All links. ``deliver`` receives stream frames, and ``changed`` is called when a stream goes up or down."""

    def __init__(
        self,
        scheduler: Scheduler,
        rng: random.Random,
        *,
        deliver: Callable[[NodeId, NodeId, bytes], None],
        changed: Callable[[NodeId, NodeId, bool], None],
        alive: Callable[[NodeId], bool],
        networks: int = 1,
        internal: Callable[[NodeId], tuple[int, ...] | None] = lambda _: None,
    ) -> None:
        self._scheduler = scheduler
        self._rng = rng
        self._deliver = deliver
        self._changed = changed
        self._alive = alive
        self._streams: dict[frozenset[NodeId], _Stream] = {}
        self.cut: set[tuple[NodeId, NodeId]] = set()
        """The directions in which nothing passes."""
        self.networks = networks
        self._internal = internal
        self.cut_on: set[tuple[NodeId, NodeId, int]] = set()
        """The directions in which nothing passes on one network. Streams use another network."""
        self.cut_streams: set[tuple[NodeId, NodeId]] = set()
        """The directions in which only datagrams pass, as after a healed cut before TCP has retransmitted."""
        self.cut_datagrams: set[tuple[NodeId, NodeId]] = set()
        """The directions in which only streams pass."""
        self.cut_large: set[tuple[NodeId, NodeId]] = set()
        """The directions that lose large packets. A stream there works until its first large frame, and reconnects."""
        self.closed: set[tuple[NodeId, NodeId]] = set()
        """The (source, target) pairs whose connections a firewall blocks; see close_ports."""
        self._known_up: set[tuple[NodeId, NodeId]] = set()
        """The (node, peer) pairs for which the node was notified that its connection is up."""
        self.slow_ms: dict[tuple[NodeId, NodeId], float] = {}
        """The extra delay of every datagram in a direction. It does not reorder them."""
        self.distance_ms: dict[tuple[NodeId, NodeId], float] = {}
        """The permanent delay of datagrams and streams in a direction, as between two sites."""
        self.loss = 0.0
        self.duplication = 0.0
        self.late = 0.0
        """The share of datagrams that are delayed by up to ``late_ms``, so that later ones overtake them."""
        self.late_ms = 400.0
        self.delay_ms = (0.1, 2.0)

    def passes(self, sender: NodeId, receiver: NodeId, network: int) -> bool:
        """Return whether packets currently pass from sender to receiver on this network."""
        return (sender, receiver) not in self.cut and (sender, receiver, network) not in self.cut_on

    def flows(self, sender: NodeId, receiver: NodeId) -> bool:
        """Return whether stream data currently passes from sender to receiver."""
        internal = self._internal(sender)
        if not self.cut_on and internal != ():
            return (sender, receiver) not in self.cut and (sender, receiver) not in self.cut_streams
        used = range(self.networks) if internal is None else internal
        passes = any(self.passes(sender, receiver, network) for network in used)
        return passes and (sender, receiver) not in self.cut_streams

    def both_ways(self, one: NodeId, other: NodeId) -> bool:
        """Return whether stream data passes in both directions."""
        return self.flows(one, other) and self.flows(other, one)

    def reaches(self, sender: NodeId, receiver: NodeId) -> bool:
        """Return whether the sender has a working stream to the receiver."""
        stream = self._streams.get(frozenset((sender, receiver)))
        up = stream is not None and stream.up and (sender, receiver) not in self.closed
        return up and (sender, receiver) not in stream.jammed and self.both_ways(sender, receiver)

    def connected(self, one: NodeId, other: NodeId) -> bool:
        """Return whether streams can be established in both directions."""
        return self.both_ways(one, other) and not self.closed & {(one, other), (other, one)}

    # --- datagrams --------------------------------------------------------------------------------------------------

    def datagram(self, sender: NodeId, receiver: NodeId, arrive: Callable[[], None], network: int = 0) -> None:
        """Send a datagram on a network. It may be lost, duplicated or delayed."""
        rng = self._rng
        if self.cut_datagrams and (sender, receiver) in self.cut_datagrams:
            return
        if not (
            self.cut or self.cut_on or self.loss or self.duplication or self.late or self.slow_ms or self.distance_ms
        ):
            low, high = self.delay_ms
            self._scheduler.later(low + (high - low) * rng.random(), arrive)
            return
        for _ in range(2 if self.duplication and rng.random() < self.duplication else 1):
            if not self.passes(sender, receiver, network) or (self.loss and rng.random() < self.loss):
                continue
            low, high = self.delay_ms
            delay_ms = low + (high - low) * rng.random() + self.slow_ms.get((sender, receiver), 0.0)
            delay_ms += self.distance_ms.get((sender, receiver), 0.0)
            if self.late and rng.random() < self.late:
                delay_ms += self.late_ms * rng.random()
            self._scheduler.later(delay_ms, arrive)

    # --- streams ----------------------------------------------------------------------------------------------------

    def send(self, sender: NodeId, receiver: NodeId, frame: bytes) -> None:
        """Queue a frame. It is dropped if there is no connection."""
        stream = self._streams.get(frozenset((sender, receiver)))
        if stream is None or not stream.up or (sender, receiver) in self.closed:
            return
        if self.cut_large and self._jams(stream, sender, receiver, frame):
            return
        if not self.flows(sender, receiver):
            if len(stream.held) < HELD_FRAMES_MAX:
                stream.held.append((sender, receiver, frame))
            return
        self._transmit(stream, sender, receiver, frame)

    def send_padding(self, sender: NodeId, receivers: Iterable[NodeId]) -> None:
        """Send large frames that their receivers ignore."""
        for receiver in receivers:
            if self.reaches(sender, receiver):
                self._jams(self._streams[frozenset((sender, receiver))], sender, receiver, bytes(LARGE_BYTES + 1))

    def _jams(self, stream: _Stream, sender: NodeId, receiver: NodeId, frame: bytes) -> bool:
        """Return whether the frame is too large, or is queued behind one that is."""
        way = sender, receiver

        def reconnect() -> None:
            stream.jammed.discard(way)
            self._notify(*way, up=False)
            self._dial_soon(*way)

        if way in self.cut_large and len(frame) > LARGE_BYTES and way not in stream.jammed:
            stream.jammed.add(way)
            self._scheduler.later(CONNECTION_TIMEOUT_MS, reconnect)
        return way in stream.jammed

    def _transmit(self, stream: _Stream, sender: NodeId, receiver: NodeId, frame: bytes) -> None:
        low, high = self.delay_ms
        delay_ms = low + (high - low) * self._rng.random() + self.distance_ms.get((sender, receiver), 0.0)
        if self.loss and self._rng.random() < self.loss:
            # A lost segment is retransmitted, and the stream waits for it.
            delay_ms += 40 + 160 * self._rng.random()
        arrival_us = max(self._scheduler.now_us + int(delay_ms * 1000), stream.free_us.get((sender, receiver), 0))
        stream.free_us[sender, receiver] = arrival_us
        number = stream.number

        def arrive() -> None:
            if stream.number == number:
                self._deliver(sender, receiver, frame)

        self._scheduler.later((arrival_us - self._scheduler.now_us) / 1000, arrive)

    def connect_soon(self, one: NodeId, other: NodeId) -> None:
        """Try to connect shortly. This succeeds if both nodes are alive and reachable at that moment."""
        stream = self._streams.setdefault(frozenset((one, other)), _Stream())

        def connect() -> None:
            if stream.up or not self.both_ways(one, other) or not (self._alive(one) and self._alive(other)):
                return
            stream.up = True
            self._notify(one, other, up=True)
            self._notify(other, one, up=True)

        self._scheduler.later(5 + 200 * self._rng.random(), connect)

    def _notify(self, node: NodeId, other: NodeId, *, up: bool) -> None:
        """Notify a node that its outgoing connection went up or down."""
        pair = node, other
        if up and pair not in self.closed:
            self._known_up.add(pair)
            self._changed(node, other, True)
        elif pair in self._known_up:
            self._known_up.discard(pair)
            self._changed(node, other, False)

    def close_ports(self, pairs: set[tuple[NodeId, NodeId]]) -> None:
        """Block streams from the first to the second node of each pair. The sender notices after the TCP timeout."""
        self.closed |= pairs
        for node, other in sorted(pairs):

            def give_up(node: NodeId = node, other: NodeId = other) -> None:
                if (node, other) in self.closed:
                    self._notify(node, other, up=False)

            self._scheduler.later(CONNECTION_TIMEOUT_MS, give_up)

    def open_ports(self, pairs: set[tuple[NodeId, NodeId]]) -> None:
        """Unblock streams. The nodes reconnect within half a second."""
        self.closed -= pairs
        for node, other in sorted(pairs):
            self._dial_soon(node, other)

    def _dial_soon(self, node: NodeId, other: NodeId) -> None:
        """Reconnect one direction. The opposite direction may have been working all along."""

        def dial() -> None:
            if (node, other) not in self._known_up and self.reaches(node, other):
                self._notify(node, other, up=True)

        self._scheduler.later(5 + 500 * self._rng.random(), dial)

    def break_streams(self, node: NodeId, others: Iterable[NodeId], *, silently: bool) -> None:
        """Break the streams of a process that has exited.

        Its kernel resets them at once, unless the whole machine is gone (``silently``).
        """
        for other in others:
            stream = self._streams.get(frozenset((node, other)))
            if stream is not None and stream.up:
                self._break(stream, node, other, delay_ms=300 + 2_000 * self._rng.random() if silently else 1.0)

    def _break(self, stream: _Stream, gone: NodeId, other: NodeId, *, delay_ms: float) -> None:
        stream.up = False
        stream.number += 1
        stream.held.clear()
        stream.free_us.clear()
        self._notify(gone, other, up=False)
        number = stream.number

        def notice() -> None:
            if stream.number == number and not stream.up:
                self._notify(other, gone, up=False)

        self._scheduler.later(delay_ms, notice)

    def links_changed(self) -> None:
        """React to cut or healed links: send held frames, and drop or re-establish connections."""
        for pair, stream in sorted(self._streams.items(), key=lambda item: sorted(item[0])):
            one, other = sorted(pair)
            held, stream.held = stream.held, []
            for sender, receiver, frame in held:
                self.send(sender, receiver, frame)
            if self.both_ways(one, other):
                if not stream.up:
                    self.connect_soon(one, other)
                    continue
                for way in ((one, other), (other, one)):
                    if way not in self._known_up and way not in self.closed:
                        self._dial_soon(*way)
            elif stream.up:
                self._give_up_later(stream, one, other)

    def _give_up_later(self, stream: _Stream, one: NodeId, other: NodeId) -> None:
        number = stream.number

        def give_up() -> None:
            if stream.number == number and stream.up and not self.both_ways(one, other):
                self._break(stream, one, other, delay_ms=500 * self._rng.random())

        self._scheduler.later(300 + 2_700 * self._rng.random(), give_up)
