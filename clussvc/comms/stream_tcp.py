"""TCP transport between members: TLS 1.3, with certificates from the cluster's authority on both sides.

Each node connects to every other node, sends on its outgoing connections and only reads from incoming ones. The nodes
never have to agree on which of two connections to use, and each side reconnects independently after a crash. Everything
runs on one event loop in one thread. The service calls :meth:`StreamTransport.send` from any thread, and callbacks run
on the loop's thread.

A client without a certificate may send one frame within a few seconds: a request for the authority's certificate, or a
join request with a token. Unauthenticated clients each have their own task and are limited in time and number. When
there are too many, the oldest is closed. Idle clients therefore cannot lock out a member, which needs only a few
milliseconds to authenticate.

An AssertionError, including one in a callback, ends the thread and goes to ``threading.excepthook``. Any other
unexpected exception closes its connection, and is counted and logged.

Members thus authenticate each other by mutual TLS (mTLS).
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import socket
import ssl
import threading
import time
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from dataclasses import dataclass
from typing import Any

from clussvc.comms.authority import NodeIdentity, identity_of
from clussvc.comms.request import HANDSHAKE_TIMEOUT_S, JOIN_TIMEOUT_S
from clussvc.comms.sockets import accept, close, current_task, describe_error, listen, tune
from clussvc.comms.wire import (
    ANONYMOUS_FRAME_BYTES_MAX,
    ANONYMOUS_KINDS,
    FRAME_BYTES_MAX,
    FrameDecoder,
    FrameKind,
    encode_frame,
)
from clussvc.model.errors import ClusterError

UNAUTHENTICATED_MAX = 64
"""Limit on connections that have not authenticated yet. One more closes the oldest."""

ANONYMOUS_TIMEOUT_S = 5.0
JOINS_MAX = 16
"""Limit on concurrent join requests. Further ones are closed immediately."""

DIAL_TIMEOUT_S = 3.0
DIAL_PAUSE_S = (0.05, 0.5)
"""Minimum and maximum reconnect backoff. It doubles with each failure, with jitter."""

STEADY_S = 5.0
"""A connection that lasts this long resets the backoff. A peer that accepts and closes at once, for example because it
has evicted this node, is therefore tried only twice a second. The value exceeds DIAL_TIMEOUT_S, so an attempt that
merely timed out does not count.
"""

SETTLED_S = 0.5
"""A connection that lasts this long has been accepted by the server, which verifies certificates after the
client does.
"""

UNREACHABLE_S = 1.0
"""A peer that is reconnected within this time is not reported as unreachable."""

QUEUE_MESSAGES_MAX = 4_096
QUEUE_BYTES_MAX = 32 * 1024 * 1024
"""Limits of each peer's send queue. Further messages are dropped, and the log protocol retransmits them."""

STALL_TIMEOUT_S = 5.0
"""Time for which a peer may accept no data before its connection is closed."""

EVICTED_REPLY = b"E"
"""The byte that the server sends to an evicted node, so that it stops reconnecting."""

READ_BYTES = 256 * 1024
WRITE_BYTES = 256 * 1024
"""Maximum size of one write, except for a single longer frame, so that STALL_TIMEOUT_S measures progress and
not size.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamStatistics:
    """Counters since the start, and the state of each peer."""

    counts: Mapping[str, int]
    connected: tuple[int, ...]
    """The peers that are currently connected."""
    last_errors: Mapping[int, str]
    """The error of the last connection attempt to each of the other peers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamCallbacks:
    """The transport's callbacks. They run on its thread and must not block."""

    on_message: Callable[[int, FrameKind, bytes], None]
    on_connected: Callable[[int], None]
    on_disconnected: Callable[[int], None]
    on_join: Callable[[bytes], Awaitable[bytes]]
    is_evicted: Callable[[int], bool] = lambda node: False
    """Returns whether this node knows for certain that the given node was evicted."""
    on_unknown: Callable[[int], None] = lambda node: None
    """Called when a node of this cluster connects that is neither known nor evicted."""
    on_evicted: Callable[[int], None] = lambda node: None
    """Called when the given node reports that this node was evicted."""
    on_addresses: Callable[[int, bytes], bytes] = lambda node, announcement: b""
    """Called when a node announces its addresses. Returns the reply."""
    on_query: Callable[[bytes], bytes] = lambda query: b""
    """Returns the reply to a node query. Only this callback runs in a separate thread and may block."""


class _Peer:
    """One peer: its addresses, its send queue and the task that keeps it connected."""

    def __init__(self, node_id: int, addresses: tuple[tuple[str, int], ...]) -> None:
        self.node_id = node_id
        self.addresses = addresses
        self.avoided: frozenset[tuple[str, int]] = frozenset()
        """Addresses on networks where the peer's heartbeats are missing although they arrive elsewhere."""
        self.using: tuple[str, int] | None = None
        """The address of the current connection."""
        self.writer: asyncio.StreamWriter | None = None
        self.certificate = b""
        """The peer's most recent certificate, in DER."""
        self.queue: deque[bytes] = deque()
        self.queued_bytes = 0
        self.connected = False
        self.changed_s = time.monotonic()
        """When the current connection was established."""
        self.missed_s = self.changed_s
        """When the last settled connection ended."""
        self.last_error = "not tried yet"
        self.waiting = False
        """Whether the task is waiting for a message to be queued."""
        self.wake = asyncio.Event()
        self.task: asyncio.Task[None] | None = None


class StreamTransport:
    """Connections to all peers. ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        *,
        node_id: int,
        cluster_id: str,
        listen: tuple[tuple[str, int], ...],
        server_tls: ssl.SSLContext,
        client_tls: ssl.SSLContext,
        authority: bytes,
        callbacks: StreamCallbacks,
    ) -> None:
        """``authority`` is the certificate (PEM) sent to anonymous clients, which ``server_tls`` must allow."""
        self._node_id = node_id
        self._cluster_id = cluster_id
        self._listen = listen
        self._server_tls = server_tls
        self._client_tls = client_tls
        self._authority = authority
        self._call = callbacks
        self._loop = asyncio.new_event_loop()
        self._lock = threading.Lock()
        self._peers: dict[int, _Peer] = {}
        self._to_wake: list[_Peer] = []
        """Peers with newly queued data. The caller that adds the first one wakes the thread."""
        self._counts: Counter[str] = Counter()
        self._unauthenticated: dict[asyncio.Task[None], None] = {}
        """Tasks of the clients that may be closed to make room, oldest first."""
        self._joins = 0
        self._trust_generation = 0
        """Incremented whenever certificates stop being trusted."""
        self._failure: BaseException | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._listeners: list[socket.socket] = []
        self._listening: list[asyncio.Task[None]] = []
        self._thread = threading.Thread(target=self._run, name="streams", daemon=True)

    # --- from any thread --------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start listening and connecting.

        Raises ClusterError(``address-unavailable``), which names the address.
        """
        for address, port in self._listen:
            self._listeners.append(listen(address, port, waiting_max=UNAUTHENTICATED_MAX))
        self._thread.start()
        self._loop.call_soon_threadsafe(self._begin_listening)

    def stop(self) -> None:
        """Close all connections and stop the thread."""
        if self._thread.is_alive():
            with contextlib.suppress(TimeoutError):
                asyncio.run_coroutine_threadsafe(self._end_all(), self._loop).result(5)
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join(5)
        for listener in self._listeners:
            listener.close()
        if not self._loop.is_running():
            self._loop.close()

    def set_peers(self, peers: Mapping[int, tuple[tuple[str, int], ...]]) -> None:
        """Set the peers and their addresses. Connections to other nodes are closed."""
        # After stop() the loop is closed, and there is nothing to update.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._set_peers, dict(peers))

    def avoid(self, where: Mapping[int, frozenset[tuple[str, int]]]) -> None:
        """Disconnect from these peer addresses, and do not use them while the peer has others.

        TCP alone takes seconds to notice a failed network, and the replicated log would stall for that long.
        """
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._avoid, dict(where))

    def send(self, node_id: int, kind: FrameKind, payload: bytes) -> bool:
        """Queue a message. Return False if the peer is unknown or not connected, or its queue is full."""
        frame = encode_frame(kind, payload)
        with self._lock:
            peer = self._peers.get(node_id)
            if peer is None or not peer.connected:
                self._counts["dropped.not-connected"] += 1
                return False
            full = len(peer.queue) >= QUEUE_MESSAGES_MAX or peer.queued_bytes + len(frame) > QUEUE_BYTES_MAX
            if full:
                self._counts["dropped.queue-full"] += 1
                return False
            peer.queue.append(frame)
            peer.queued_bytes += len(frame)
            wake, peer.waiting = peer.waiting, False
            first = wake and not self._to_wake
            if wake:
                self._to_wake.append(peer)
        if first:
            # Waking another thread is the main cost of sending, and one wake-up serves all peers.
            self._loop.call_soon_threadsafe(self._wake_peers)
        return True

    def use_certificates(self, server_tls: ssl.SSLContext, client_tls: ssl.SSLContext, authority: bytes) -> None:
        """Use these contexts and this authority certificate for all new connections."""
        self._server_tls, self._client_tls, self._authority = server_tls, client_tls, authority

    def reconnect_all(self) -> None:
        """Stop using every existing connection, so that all peers must authenticate again."""
        self._trust_generation += 1
        self._loop.call_soon_threadsafe(self._abort_connections)

    def certificates(self) -> dict[int, bytes]:
        """Return each peer's most recent certificate, in DER."""
        with self._lock:
            return {peer.node_id: peer.certificate for peer in self._peers.values() if peer.certificate}

    def statistics(self) -> StreamStatistics:
        """Return the counters and the connection states."""
        with self._lock:
            connected = tuple(sorted(peer.node_id for peer in self._peers.values() if peer.connected))
            problems = {peer.node_id: peer.last_error for peer in self._peers.values() if not peer.connected}
            return StreamStatistics(counts=dict(self._counts), connected=connected, last_errors=problems)

    def unreachable(self) -> Mapping[int, str]:
        """Return the peers that have been unreachable for some time, each with the reason."""
        now_s = time.monotonic()
        with self._lock:
            return {
                peer.node_id: peer.last_error
                for peer in self._peers.values()
                if not (peer.connected and now_s - peer.changed_s >= SETTLED_S)
                and now_s - peer.missed_s >= UNREACHABLE_S
            }

    # --- the loop's thread ------------------------------------------------------------------------------------------

    def _wake_peers(self) -> None:
        with self._lock:
            peers, self._to_wake = self._to_wake, []
        for peer in peers:
            peer.wake.set()

    def _abort_connections(self) -> None:
        for peer in self._peers.values():
            if peer.writer is not None:
                peer.writer.transport.abort()

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        self._loop.run_forever()
        if self._failure is not None:
            self._loop.run_until_complete(self._end_all())
            raise self._failure

    def _begin_listening(self) -> None:
        self._listening = [self._begin(self._accept(listener)) for listener in self._listeners]

    async def _end_all(self) -> None:
        # Stop accepting first, because a task that is canceled before it starts would leak its connection.
        for tasks in (self._listening, [*self._tasks]):
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def _begin(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._end)
        return task

    def _end(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        self._unauthenticated.pop(task, None)
        if task.cancelled() or (failure := task.exception()) is None:
            return
        if isinstance(failure, AssertionError) or task in self._listening:
            self._failure = failure
            self._loop.stop()
            return
        self._count("unexpected")
        self._loop.call_exception_handler({"message": "a connection ended unexpectedly", "exception": failure})
        for peer in self._peers.values():
            if peer.task is task:
                self._loop.call_later(DIAL_PAUSE_S[1], self._dial_again, peer)

    def _dial_again(self, peer: _Peer) -> None:
        if self._peers.get(peer.node_id) is peer:
            peer.task = self._begin(self._keep_connected(peer))

    def _count(self, what: str) -> None:
        with self._lock:
            self._counts[what] += 1

    def _set_peers(self, peers: dict[int, tuple[tuple[str, int], ...]]) -> None:
        for node_id in [n for n, peer in self._peers.items() if peers.get(n) != peer.addresses]:
            with self._lock:
                removed = self._peers.pop(node_id)
            if removed.task is not None:
                removed.task.cancel()
        for node_id, addresses in peers.items():
            if node_id != self._node_id and node_id not in self._peers:
                peer = _Peer(node_id, addresses)
                with self._lock:
                    self._peers[node_id] = peer
                peer.task = self._begin(self._keep_connected(peer))

    def _avoid(self, where: dict[int, frozenset[tuple[str, int]]]) -> None:
        for peer in self._peers.values():
            peer.avoided = where.get(peer.node_id, frozenset())
            elsewhere = [address for address in peer.addresses if address not in peer.avoided]
            if peer.writer is not None and peer.using in peer.avoided and elsewhere:
                self._count("left.network")
                peer.writer.transport.abort()

    # --- outgoing connections -----------------------------------------------------------------------------------------

    async def _keep_connected(self, peer: _Peer) -> None:
        failures = 0
        turn = 0
        while True:
            good = [each for each in peer.addresses if each not in peer.avoided] or peer.addresses
            peer.using = address, port = good[turn % len(good)]
            turn += 1
            since_s = self._loop.time()
            try:
                reader, writer = await self._dial(address, port)
            except (OSError, ssl.SSLError, TimeoutError) as error:
                self._record_failure(peer, "dial.failed", describe_error(address, port, error))
            else:
                since_s = self._loop.time()
                await self._use(peer, reader, writer)
            if self._loop.time() - since_s >= STEADY_S:
                failures = 0
            pause_s = min(DIAL_PAUSE_S[0] * 2**failures, DIAL_PAUSE_S[1])
            failures = min(failures + 1, 8)
            await asyncio.sleep(pause_s * random.uniform(0.7, 1.3))  # noqa: S311 -- jitter, no secret

    async def _dial(self, address: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        async with asyncio.timeout(DIAL_TIMEOUT_S):
            connection = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_STREAM)
            connection.setblocking(False)
            try:
                await self._loop.sock_connect(connection, (address, port))
            except BaseException:
                connection.close()
                raise
            return await self._secure(
                connection,
                lambda protocol: self._loop.create_connection(
                    lambda: protocol,
                    sock=connection,
                    ssl=self._client_tls,
                    server_hostname="",
                    ssl_handshake_timeout=DIAL_TIMEOUT_S,
                    ssl_shutdown_timeout=1.0,
                ),
            )

    async def _secure(
        self,
        connection: socket.socket,
        open_: Callable[[asyncio.StreamReaderProtocol], Coroutine[Any, Any, tuple[asyncio.Transport, Any]]],
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Perform the TLS handshake. The returned streams own the connection.

        On cancellation, shut down the socket and wait for the handshake to fail, because asyncio leaks a connection
        that is canceled at the very start.
        """
        try:
            tune(connection)
        except OSError:
            connection.close()
            raise
        reader = asyncio.StreamReader(limit=READ_BYTES, loop=self._loop)
        protocol = asyncio.StreamReaderProtocol(reader, loop=self._loop)
        opening = self._loop.create_task(open_(protocol))
        try:
            transport, _ = await asyncio.shield(opening)
        except asyncio.CancelledError:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
            await asyncio.wait({opening})
            if opening.exception() is None:
                opening.result()[0].abort()
            raise
        return reader, asyncio.StreamWriter(transport, protocol, reader, self._loop)

    async def _use(self, peer: _Peer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        assert peer.using is not None
        address, port = peer.using
        peer.writer = writer
        try:
            self._check_identity(writer, peer.node_id)
            peer.certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
            await self._serve_outgoing(peer, reader, writer)
            self._record_failure(
                peer, "connection.closed", f"{address} closed the connection; see the service log there"
            )
        except ClusterError as error:
            self._record_failure(peer, "dial.wrong-identity", error.message)
        except (OSError, ssl.SSLError, TimeoutError) as error:
            self._record_failure(
                peer, "connection.lost", f"the connection was lost: {describe_error(address, port, error)}"
            )
        finally:
            peer.writer = None
            await close(writer)

    def _record_failure(self, peer: _Peer, what: str, problem: str) -> None:
        with self._lock:
            self._counts[what] += 1
            peer.last_error = problem

    def _check_identity(self, writer: asyncio.StreamWriter, expected: int | None) -> int:
        tls = writer.get_extra_info("ssl_object")
        certificate = tls.getpeercert(binary_form=True) if tls else None
        if not certificate:
            raise ClusterError("no-certificate", "the peer presented no certificate", remote=True)
        identity = identity_of(certificate)
        if not isinstance(identity, NodeIdentity) or identity.cluster_id != self._cluster_id:
            raise ClusterError("wrong-identity", "the peer is not a node of this cluster", remote=True)
        if expected is not None and identity.node_id != expected:
            raise ClusterError("wrong-identity", f"the peer is node {identity.node_id}, not {expected}", remote=True)
        return identity.node_id

    async def _serve_outgoing(self, peer: _Peer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with self._lock:
            peer.queue.clear()
            peer.queued_bytes = 0
            peer.connected, peer.changed_s = True, time.monotonic()
        self._count("connected")
        # The server sends nothing but the eviction byte, so this read otherwise only detects a closed connection.
        closed = self._loop.create_task(reader.read(1))
        closed.add_done_callback(lambda _: peer.wake.set())
        try:
            self._call.on_connected(peer.node_id)
            await self._write_queue(peer, writer, closed)
            if closed.result() == EVICTED_REPLY:
                self._count("evicted")
                self._call.on_evicted(peer.node_id)
        finally:
            closed.cancel()
            with contextlib.suppress(asyncio.CancelledError, OSError, ssl.SSLError):
                await closed
            with self._lock:
                now_s = time.monotonic()
                if now_s - peer.changed_s >= SETTLED_S:
                    peer.missed_s = now_s
                peer.connected = False
                peer.queue.clear()
                peer.queued_bytes = 0
            self._call.on_disconnected(peer.node_id)

    async def _write_queue(self, peer: _Peer, writer: asyncio.StreamWriter, closed: asyncio.Task[bytes]) -> None:
        while not closed.done():
            data = self._take(peer)
            if not data:
                await peer.wake.wait()
                continue
            writer.write(data)
            # The kernel almost always takes all the data, and setting a timeout would cost more than the write.
            if writer.transport.get_write_buffer_size():
                async with asyncio.timeout(STALL_TIMEOUT_S):
                    await writer.drain()

    def _take(self, peer: _Peer) -> bytes:
        """Dequeue frames up to WRITE_BYTES, but at least one. If there are none, request a wake-up."""
        frames: list[bytes] = []
        size = 0
        with self._lock:
            while peer.queue and (not frames or size + len(peer.queue[0]) <= WRITE_BYTES):
                frames.append(peer.queue.popleft())
                size += len(frames[-1])
            peer.queued_bytes -= size
            peer.waiting = not frames
            if not frames:
                peer.wake.clear()
        return b"".join(frames)

    # --- incoming connections -----------------------------------------------------------------------------------------

    async def _accept(self, listener: socket.socket) -> None:
        while True:
            try:
                connection = await accept(listener)
            except OSError:
                # For example out of file descriptors. Some may be closed in the meantime.
                self._count("accept.failed")
                await asyncio.sleep(0.1)
                continue
            if len(self._unauthenticated) >= UNAUTHENTICATED_MAX:
                oldest = next(iter(self._unauthenticated))
                del self._unauthenticated[oldest]
                oldest.cancel()
                self._count("refused.too-many-guests")
            self._unauthenticated[self._begin(self._serve_incoming(connection))] = None
            # More connections may be waiting, and each task must have started before it can be canceled.
            await asyncio.sleep(0)

    async def _serve_incoming(self, connection: socket.socket) -> None:
        trust_generation = self._trust_generation
        try:
            reader, writer = await self._secure(
                connection,
                lambda protocol: self._loop.connect_accepted_socket(
                    lambda: protocol,
                    connection,
                    ssl=self._server_tls,
                    ssl_handshake_timeout=HANDSHAKE_TIMEOUT_S,
                    ssl_shutdown_timeout=1.0,
                ),
            )
        except (OSError, ssl.SSLError, TimeoutError):
            self._count("refused.handshake")
            return
        try:
            tls = writer.get_extra_info("ssl_object")
            if tls is not None and tls.getpeercert(binary_form=True):
                await self._serve_member(reader, writer, trust_generation)
            else:
                await self._serve_anonymous(reader, writer)
        except ClusterError as error:
            self._count(f"refused.{error.code}")
        except (OSError, ssl.SSLError, TimeoutError):
            self._count("connection.lost")
        finally:
            await close(writer)

    async def _serve_member(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, trust_generation: int
    ) -> None:
        node_id = self._check_identity(writer, None)
        self._unauthenticated.pop(current_task(), None)
        decoder = FrameDecoder(bytes_max=FRAME_BYTES_MAX)
        while True:
            # Checked for every read, because a node can be evicted while it is connected.
            if node_id not in self._peers:
                if self._call.is_evicted(node_id):
                    writer.write(EVICTED_REPLY)
                else:
                    self._call.on_unknown(node_id)
                raise ClusterError("unknown-member", f"node {node_id} is no longer a member", remote=True)
            data = await reader.read(READ_BYTES)
            if not data or trust_generation != self._trust_generation:
                return
            for kind, payload in decoder.feed(data):
                if kind in ANONYMOUS_KINDS:
                    raise ClusterError(
                        "member-as-stranger",
                        f"node {node_id} sent a request that is only for anonymous clients",
                        remote=True,
                    )
                if kind is FrameKind.ADDRESSES:
                    writer.write(encode_frame(kind, self._call.on_addresses(node_id, payload)))
                elif kind is FrameKind.NODE_QUERY and node_id in self._peers:
                    answer = await asyncio.to_thread(self._call.on_query, payload)
                    writer.write(encode_frame(kind, answer[: FRAME_BYTES_MAX - 1]))
                elif node_id in self._peers:
                    self._call.on_message(node_id, kind, payload)

    async def _serve_anonymous(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        decoder = FrameDecoder(bytes_max=ANONYMOUS_FRAME_BYTES_MAX)
        async with asyncio.timeout(ANONYMOUS_TIMEOUT_S):
            frames: list[tuple[FrameKind, bytes]] = []
            while not frames:
                data = await reader.read(READ_BYTES)
                if not data:
                    return
                frames = decoder.feed(data)
        kind, payload = frames[0]
        if kind not in ANONYMOUS_KINDS:
            raise ClusterError("stranger", "a client without a certificate sent a member's message", remote=True)
        self._count(f"stranger.{kind.name.lower()}")
        if kind is FrameKind.AUTHORITY_REQUEST:
            answer = encode_frame(FrameKind.AUTHORITY_REPLY, self._authority)
        else:
            answer = encode_frame(FrameKind.JOIN_REPLY, await self._decide_join(payload))
        writer.write(answer)
        async with asyncio.timeout(STALL_TIMEOUT_S):
            await writer.drain()
            # Closing now could discard the reply. The client closes after reading it.
            while await reader.read(READ_BYTES):
                pass

    async def _decide_join(self, request: bytes) -> bytes:
        if self._joins >= JOINS_MAX:
            raise ClusterError("too-many-joins", f"{JOINS_MAX} join requests are already in progress", remote=True)
        # Protect the connection from being closed for newer clients while the cluster decides.
        task = current_task()
        self._unauthenticated.pop(task, None)
        self._joins += 1
        try:
            async with asyncio.timeout(JOIN_TIMEOUT_S):
                return await self._call.on_join(request)
        finally:
            self._joins -= 1
            self._unauthenticated[task] = None
