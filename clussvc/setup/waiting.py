"""What a service needs while it waits for other nodes before it can start: connections, and a way to say so."""

from __future__ import annotations

import contextlib
import signal
import sys
from collections.abc import Callable, Iterator

import structlog

from clussvc.admin.connecting.endpoints import WAITING_SUFFIX
from clussvc.admin.serving.unix_socket import make_reachable
from clussvc.consensus.transport.key_ring import member_contexts
from clussvc.consensus.transport.stream_tcp import StreamCallbacks, StreamTransport
from clussvc.setup.node_config import NodeConfig
from clussvc.system.files import finish_change, write_atomically

log = structlog.get_logger()


async def refuse_join(request: bytes) -> bytes:
    """Answer a machine that wants to join."""
    return b'{"error": "this node is waiting for other nodes before it starts", "code": "no-quorum"}'


def streams_before_start(file: NodeConfig, callbacks: StreamCallbacks) -> StreamTransport:
    """Return a transport to the other nodes, which is not started yet."""
    finish_change(file.keys)
    server_tls, client_tls = member_contexts(file.keys)
    return StreamTransport(
        node_id=file.node_id,
        cluster_id=file.cluster_id,
        listen=tuple((address, file.port) for address in file.addresses),
        server_tls=server_tls,
        client_tls=client_tls,
        authority=(file.keys / "ca.pem").read_bytes(),
        callbacks=callbacks,
    )


@contextlib.contextmanager
def reporting_waits(file: NodeConfig, requester: Callable[[str], None]) -> Iterator[Callable[[str], None]]:
    """Yield a function that reports why the service waits: in its logs, and beside its socket for commands."""
    path = file.socket.with_name(file.socket.name + WAITING_SUFFIX)

    def report(reason: str) -> None:
        log.warning("service.waits", because=reason)
        print(f"clussvc: {reason}", file=sys.stderr, flush=True)
        make_reachable(path.parent)
        write_atomically(path, reason.encode(), mode=0o644)
        requester(reason)

    path.unlink(missing_ok=True)
    former_handler = signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        yield report
    finally:
        signal.signal(signal.SIGTERM, former_handler)
        path.unlink(missing_ok=True)
