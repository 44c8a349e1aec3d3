"""Detection of the nodes that serve: a thread in each node's network namespace sends requests to the local server.

The client alone cannot tell, because it reaches only one holder of an address.
"""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import socket
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from cluster_cli.lab.lab import VIP, Node
from cluster_cli.lab.probe import LIMIT_MS
from tests.lab.commit_client import Connection


@dataclass(slots=True)
class Span:
    """A time in which a node answered every request: from its first answer to the start of the last request."""

    node: str
    from_s: float
    to_s: float


def request_page(_node: Node) -> None:
    """Raise OSError unless this machine has the address, which binding to it proves, and its web server answers."""
    with socket.create_connection((VIP, 80), LIMIT_MS / 1000, source_address=(VIP, 0)) as connection:
        connection.sendall(b"GET /whoami HTTP/1.0\r\n\r\n")
        with connection.makefile("rb") as answer:
            if not answer.read():
                raise ConnectionError("the server has closed the connection")


def commit(node: Node) -> None:
    """Raise OSError unless the node commits a transaction. Its WAL needs large packets."""
    with contextlib.closing(Connection(node.address)) as connection:
        connection.execute("select pg_logical_emit_message(true, 'lab', repeat('x', 2000))")


@contextlib.contextmanager
def watched(nodes: Sequence[Node], request: Callable[[Node], None], interval_s: float) -> Iterator[list[Span]]:
    """Yield the growing list of spans, in the order of their starts."""
    spans: list[Span] = []
    stop = threading.Event()

    def watch(node: Node) -> None:
        with open(f"/proc/{node.holder.pid}/ns/net") as namespace:
            entered = ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
        assert entered, f"cannot enter the network namespace of {node.name}"
        span = None
        while not stop.wait(interval_s):
            begun_s = time.monotonic()
            try:
                request(node)
            except OSError:
                span = None
                continue
            if span is None:
                span = Span(node.name, time.monotonic(), begun_s)
                spans.append(span)
            span.to_s = begun_s

    with ThreadPoolExecutor(len(nodes)) as threads:
        watchers = [threads.submit(watch, node) for node in nodes]
        try:
            yield spans
        finally:
            stop.set()
        for watcher in watchers:
            watcher.result()


def moves(spans: Sequence[Span]) -> int:
    """Return how often another node began to serve."""
    return sum(before.node != after.node for before, after in itertools.pairwise(spans))


def served_twice(spans: Sequence[Span]) -> bool:
    """Return whether a node still served a request that began after another node had started to answer."""
    return any(earlier.to_s > later.from_s for earlier, later in itertools.combinations(spans, 2))
