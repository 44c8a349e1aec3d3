"""Answers over HTTP: ``/metrics`` for Prometheus, ``/health`` and ``/group/NAME`` for load balancers.

One thread, and a second one that makes the metrics, so that a long list never delays a load balancer. Requests are one
small question each, so there is no more of HTTP here than that: GET, HEAD and OPTIONS, one answer for a connection, and
limits on their size, their time and their number.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from typing import Final
from urllib.parse import unquote, urlsplit

from prometheus_client import generate_latest
from prometheus_client.core import Metric

from clussvc.groups.resilience import Outlook
from clussvc.linux.connection_table import ConnectionTable
from clussvc.linux.sockets import bind_early
from clussvc.metrics import health
from clussvc.metrics.families import Seen, families
from clussvc.metrics.tally import Tally
from clussvc.model.errors import ClusterError
from clussvc.ports import ClusterAccess

log = logging.getLogger(__name__)

CONNECTIONS_MAX = 64
BACKLOG = 256
REQUEST_BYTES_MAX = 8_192
ASK_S = 5.0
"""In that time the whole question must be here."""
ANSWER_S = 30.0
STOP_S = 5.0
METHODS: Final = ("GET", "HEAD", "OPTIONS")
"""The last is what some load balancers ask with unless told otherwise."""
PLAIN: Final = "text/plain; charset=utf-8"
METRICS: Final = "text/plain; version=0.0.4; charset=utf-8"
INDEX: Final = (
    "/metrics: for Prometheus\n/health: whether this node can act\n/group/NAME: whether the group is online here"
)


class MetricsServer:
    """Listens at one address until it is stopped."""

    def __init__(self, access: ClusterAccess, host: str, port: int) -> None:
        """``port`` 0: any free one; see :attr:`port`. Raises ClusterError(``metrics-listen``)."""
        self._source = _Source(access)
        self._access = access
        self._socket = _listen(host, port)
        self.port: int = self._socket.getsockname()[1]
        self._connections = ConnectionTable(CONNECTIONS_MAX)
        self._loop = asyncio.new_event_loop()
        self._stopping = asyncio.Event()
        self._worker = ThreadPoolExecutor(max_workers=1, thread_name_prefix="metrics-lines")
        self._thread = threading.Thread(target=self._run, name="metrics", daemon=True)

    def start(self) -> None:
        """Answer from now on."""
        self._thread.start()

    def stop(self) -> None:
        """Answer no more; who is being answered is cut off."""
        with contextlib.suppress(RuntimeError):  # It may have ended by itself.
            self._loop.call_soon_threadsafe(self._stopping.set)
        self._thread.join(STOP_S)
        self._worker.shutdown(wait=False, cancel_futures=True)

    def _run(self) -> None:
        with contextlib.closing(self._loop):
            self._loop.run_until_complete(self._serve())

    async def _serve(self) -> None:
        # asyncio accepts ``backlog`` connections at a time. Few, so that a request is read before a crowd displaces it.
        server = await asyncio.start_server(self._talk, sock=self._socket, limit=REQUEST_BYTES_MAX, backlog=8)
        self._socket.listen(BACKLOG)
        await self._stopping.wait()
        server.close()
        left = asyncio.all_tasks() - {asyncio.current_task()}
        for task in left:
            task.cancel()
        await asyncio.gather(*left, return_exceptions=True)
        # What was closed is gone only after one more round.
        await asyncio.sleep(0)

    async def _talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = writer.get_extra_info("peername")
        slot = self._connections.admit(peer[0], writer.transport.abort) if peer else None
        if slot is None:
            writer.close()
            return
        try:
            async with asyncio.timeout(ASK_S):
                head = await reader.readuntil(b"\r\n\r\n")
            async with asyncio.timeout(ANSWER_S):
                with self._connections.busy(slot):
                    writer.write(await self._answer(head))
                await writer.drain()
        except asyncio.LimitOverrunError:
            writer.write(_response("GET", HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, "The request is too large."))
        except (OSError, EOFError):
            # The client went, or took too long; nobody is left to be told.
            pass
        finally:
            self._connections.release(slot)
            writer.close()

    async def _answer(self, head: bytes) -> bytes:
        words = head.split(b"\r\n", 1)[0].decode("latin-1").split(" ")
        if len(words) != 3 or not words[2].startswith("HTTP/1."):
            return _response("GET", HTTPStatus.BAD_REQUEST, "This is no request of HTTP.")
        method, target, _ = words
        if method not in METHODS:
            return _response(method, HTTPStatus.METHOD_NOT_ALLOWED, "Only GET, HEAD and OPTIONS are answered.")
        try:
            path = urlsplit(target).path
            if path == "/metrics":
                text = await self._loop.run_in_executor(self._worker, self._source.text)
                return _response(method, HTTPStatus.OK, text, METRICS)
            verdict = self._verdict(path)
        except ValueError:
            return _response(method, HTTPStatus.BAD_REQUEST, "This is no address.")
        except ClusterError as error:
            return _response(method, HTTPStatus.SERVICE_UNAVAILABLE, error.message)
        except Exception:
            # A defect of ours: the log has the story, the client learns where to look.
            log.exception("metrics.defect")
            why = "An internal error occurred; the log of the cluster service has the details."
            return _response(method, HTTPStatus.INTERNAL_SERVER_ERROR, why)
        return _response(method, verdict.status, verdict.because)

    def _verdict(self, path: str) -> health.Verdict:
        if path == "/":
            return health.Verdict(status=HTTPStatus.OK, because=INDEX)
        if path == "/health":
            return health.of_node(self._access.view())
        kind, _, name = path[1:].partition("/")
        if kind == "group" and name:
            return health.of_group(self._access.config(), self._access.view(), unquote(name, errors="strict"))
        return health.Verdict(status=HTTPStatus.NOT_FOUND, because="There is nothing here; / says what there is.")


class _Source:
    """The metrics as text; one thread uses it."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._tally = Tally(access)
        self._outlook = Outlook(time.monotonic)
        self._seen: Seen | None = None

    def text(self) -> str:
        """As they are now."""
        config, view = self._access.config(), self._access.view()
        self._tally.catch_up(config)
        can_act = health.can_act(view)
        self._seen = Seen(
            config=config,
            view=view,
            certificates=self._access.certificate_ends(),
            losses=self._outlook.losses(config, now_ms=time.time_ns() // 1_000_000) if can_act else {},
            tally=self._tally,
        )
        return generate_latest(self).decode()

    def collect(self) -> Iterator[Metric]:
        """What the library asks a registry for."""
        assert self._seen is not None
        return families(self._seen)


def _response(method: str, status: HTTPStatus, text: str, kind: str = PLAIN) -> bytes:
    body = f"{text.rstrip()}\n".encode(errors="replace")
    lines = [
        f"HTTP/1.1 {status.value} {status.phrase}",
        f"Content-Type: {kind}",
        f"Content-Length: {len(body)}",
        "Cache-Control: no-store",
        "X-Content-Type-Options: nosniff",
        *([f"Allow: {', '.join(METHODS)}"] if method not in ("GET", "HEAD") else []),
        "Connection: close",
    ]
    return "\r\n".join([*lines, "", ""]).encode() + (b"" if method == "HEAD" else body)


def _listen(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ipaddress.ip_address(host).version == 6 else socket.AF_INET
    listening = socket.socket(family, socket.SOCK_STREAM)
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bind_early(listening, (host, port))
        listening.listen(BACKLOG)
    except OSError as error:
        listening.close()
        message = f"metrics cannot be served at {host}:{port}: {error.strerror}; set MetricsPort to another port"
        raise ClusterError("metrics-listen", message) from error
    return listening
