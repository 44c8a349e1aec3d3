"""PySyncObj defects with unauthenticated peers, tested on its real transport, and how our transport avoids them.

Everything listens on the loopback address only.
"""

from __future__ import annotations

import pickle
import socket
import struct
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pysyncobj.transport as library_transport
import pytest
from pysyncobj import SyncObj, SyncObjConf

from clussvc.consensus.raft import wire
from clussvc.consensus.transport.wire import ANONYMOUS_FRAME_BYTES_MAX, ANONYMOUS_KINDS, FrameDecoder, FrameKind
from clussvc.model.errors import ClusterError
from tests.adapters.consensus.raft.pair import commands, ours
from tests.ports import free_port

TURNS_MAX = 5_000
executed: list[str] = []


def execute(what: str) -> None:
    """Record that an unauthenticated peer made the node run code."""
    executed.append(what)


class Evil:
    """An object that calls :func:`execute` when it is unpickled."""

    def __init__(self, what: str) -> None:
        self._what = what

    def __reduce__(self) -> tuple[Callable[[str], None], tuple[str]]:
        return execute, (self._what,)


@contextmanager
def listening() -> Iterator[tuple[Any, socket.socket]]:
    """Start a stock node with its defaults except for the address, and open an unauthenticated connection to it."""
    port = free_port()
    node = SyncObj(
        f"127.0.0.1:{port}",
        ["127.0.0.1:1"],
        SyncObjConf(autoTick=False, bindAddress=f"127.0.0.1:{port}", connectionRetryTime=3600.0),
    )
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=10.0) as stranger:
            yield node, stranger
    finally:
        node.destroy()


def library_frame(message: object) -> bytes:
    """A message as the library's transport frames it."""
    data = zlib.compress(pickle.dumps(message, protocol=2))
    return struct.pack("i", len(data)) + data


def test_unpickles_before_authentication_stock_library_fails() -> None:
    """The first bytes from an unauthenticated peer are unpickled and executed."""
    executed.clear()
    with listening() as (node, stranger):
        stranger.sendall(library_frame(Evil("stock")))
        for _ in range(TURNS_MAX):
            node.doTick(0.01)
            if executed:
                break
    assert ["stock"] == executed


def test_unpickles_before_authentication_ours(tmp_path: Path) -> None:
    """Neither the stream nor the log unpickles, even from a member. Invalid data is counted and dropped."""
    executed.clear()
    evil = pickle.dumps(Evil("ours"), protocol=2)
    with pytest.raises(ClusterError):
        FrameDecoder(bytes_max=ANONYMOUS_FRAME_BYTES_MAX).feed(library_frame(Evil("ours")))
    with ours(tmp_path, 3) as cluster:
        leader = cluster.lead()
        cluster.commit(leader, *commands("x", 3))
        cluster.run(0.5)
        follower = min(cluster.founders - {leader})
        last, term = cluster.log_last(follower), cluster.term(follower)
        frames = [evil, b"\x01" + evil, library_frame(Evil("ours"))]
        for kind in (b"\x00", b"\x02"):
            entry = ((kind + evil, last + 1, term),)
            frames.append(wire.encode(wire.Append(term, last + 1, last, term, entry, cluster.now_s)))
        for frame in frames:
            cluster.inject(leader, follower, frame)
        cluster.run(0.2)
        drops = dict(cluster.node(follower).statistics().drops)
        assert (3, 2) == (drops["unreadable frame"], drops["entry refused"])
        cluster.converge()
    assert [] == executed


def test_buffers_without_end_stock_library_fails() -> None:
    """An unauthenticated peer that announces a gigabyte has all its data accepted and buffered."""
    sent = 0
    piece = bytes(64 * 1024)
    with listening() as (node, stranger):
        stranger.setblocking(False)
        stranger.sendall(struct.pack("i", 2**30))
        for _ in range(TURNS_MAX):
            try:
                sent += stranger.send(piece)
            except BlockingIOError:
                node.doTick(0.0)
            if sent >= 8 * 1024 * 1024:
                break
    assert sent >= 8 * 1024 * 1024, "it should have closed the connection, but it went on to take all"


def test_buffers_without_end_ours() -> None:
    """The five bytes that announce the size close the connection."""
    decoder = FrameDecoder(bytes_max=ANONYMOUS_FRAME_BYTES_MAX)
    with pytest.raises(ClusterError) as caught:
        decoder.feed(struct.pack(">IB", 2**30, FrameKind.JOIN_REQUEST))
    assert "malformed-frame" == caught.value.code


def test_strangers_administer_stock_library_fails() -> None:
    """Anyone who connects can query the status. The same interface changes the members."""
    answer = b""
    with listening() as (node, stranger):
        stranger.setblocking(False)
        stranger.sendall(library_frame(["status"]))
        for _ in range(TURNS_MAX):
            node.doTick(0.01)
            try:
                answer += stranger.recv(65_536)
            except BlockingIOError:
                continue
            if len(answer) >= 4 and len(answer) >= 4 + struct.unpack("i", answer[:4])[0]:
                break
    status = pickle.loads(zlib.decompress(answer[4:]))
    assert "0.3.17" == status["version"]


def test_strangers_administer_ours() -> None:
    """An unauthenticated peer may only request the CA certificate and join with a token."""
    assert {FrameKind.AUTHORITY_REQUEST, FrameKind.JOIN_REQUEST} == ANONYMOUS_KINDS
    with pytest.raises(ClusterError):
        FrameDecoder().feed(library_frame(["status"]))


def test_listens_everywhere_stock_library_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without a bind address, the library listens on all addresses regardless of its own."""
    hosts: list[str] = []

    class Server:
        def __init__(self, poller: object, host: str, *words: object, **named: object) -> None:
            hosts.append(host)

        def bind(self) -> None:
            """Bind nothing, because the test only checks the address."""

        def unbind(self) -> None:
            """Do nothing, because nothing was bound."""

    monkeypatch.setattr(library_transport, "TcpServer", Server)
    SyncObj("127.0.0.1:4321", ["127.0.0.1:1"], SyncObjConf(autoTick=False)).destroy()
    assert ["0.0.0.0"] == hosts


def test_listens_everywhere_ours(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The log opens no socket. Its frames use the streams, which listen where the configuration file says."""
    opened: list[object] = []
    monkeypatch.setattr(socket, "socket", lambda *words, **named: opened.append(words))
    with ours(tmp_path, 3) as cluster:
        cluster.commit(cluster.lead(), b"x")
    assert [] == opened
