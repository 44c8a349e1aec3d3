"""One question to a member, over a connection of its own: to join, for the authority's certificate, or about addresses.

The caller waits for the answer. What a member says to strangers proves nothing until its certificate is known.
"""

from __future__ import annotations

import contextlib
import socket
import ssl
from collections.abc import Callable, Iterable, Iterator

from clussvc import tls
from clussvc.comms.authority import NodeIdentity, fingerprint, identity_of, only_certificate
from clussvc.comms.wire import FRAME_BYTES_MAX, FrameDecoder, Kind, encode_frame
from clussvc.model.errors import ClusterError

HANDSHAKE_TIMEOUT_S = 5.0
JOIN_TIMEOUT_S = 20.0
"""How long a member may take to admit a node, an election in between included."""
_READ_BYTES = 256 * 1024


def ask_to_join(
    contacts: tuple[tuple[str, int], ...],
    *,
    authority_sha256: str,
    check_member: Callable[[NodeIdentity], None],
    request: bytes,
) -> tuple[bytes, bytes]:
    """Ask one member after the other to admit this machine; gives the reply and the authority's certificate (PEM).

    First the authority's certificate is fetched over a connection that is not trusted, and compared with the
    fingerprint from the token. Then the member is dialled again and must prove with a node certificate of that
    authority who it is; only then is the request, with its secret, sent. ``check_member`` is told the identity of
    that member.

    Raises ClusterError(``join-unreachable``, ``join-untrusted``); the contacts that were tried are named.
    """
    failures = []
    others = []
    for address, port in contacts:
        try:
            authority = _fetch_authority(address, port)
        except (OSError, ssl.SSLError, ClusterError) as error:
            # Something else may listen there by now; nothing has been said to it.
            failures.append(f"{address}:{port} ({error})")
            continue
        if fingerprint(authority) != authority_sha256:
            # So does a member look whose authority was renewed since the token was made; another may not know yet.
            others.append(f"{address}:{port}")
            continue
        try:
            return _request_join(address, port, authority, check_member, request), authority
        except (OSError, ssl.SSLError) as error:
            failures.append(f"{address}:{port} ({error})")
    if others:
        raise ClusterError(
            "join-untrusted",
            f"{', '.join(others)}: another cluster than the token's, or its authority was renewed meanwhile; nothing"
            " was sent there. Make a new token with 'cluster /addnodes:NAME' on a member",
            remote=True,
        )
    raise ClusterError(
        "join-unreachable",
        f"no member of the cluster answered: {', '.join(failures)}; check the network and that the service runs there",
        retryable=True,
    )


def tell_whereabouts(node_id: int, address: str, port: int, context: ssl.SSLContext, said: bytes) -> bytes:
    """Tell a member where this node listens; its answer. ``context`` holds this node's certificate.

    Raises OSError (ssl.SSLError among them) when it cannot be reached or does not answer, and
    ClusterError(``wrong-identity``) when somebody else is there.
    """
    return ask_member(node_id, address, port, context, Kind.WHEREABOUTS, lambda: said)


def ask_member(
    node_id: int, address: str, port: int, context: ssl.SSLContext, kind: Kind, question: Callable[[], bytes]
) -> bytes:
    """The same for any question, which is made when the connection is there."""

    def check(stream: ssl.SSLSocket) -> None:
        identity = identity_of(stream.getpeercert(binary_form=True) or b"")
        if not isinstance(identity, NodeIdentity) or identity.node_id != node_id:
            raise ClusterError("wrong-identity", f"{address}:{port} is not node {node_id}", remote=True)

    return _ask(address, port, context, kind, question, kind, check)


def authorities_of(members: Iterable[tuple[str, int]]) -> Iterator[bytes]:
    """The authority's certificate (PEM) as each of these members shows it to strangers; who does not answer is left
    out. What comes from there proves nothing by itself."""
    for address, port in members:
        with contextlib.suppress(OSError, ssl.SSLError, ClusterError):
            yield _fetch_authority(address, port)


def _fetch_authority(address: str, port: int) -> bytes:
    context = tls.client_side()
    context.verify_mode = ssl.CERT_NONE  # What is fetched here is public, and compared with the token afterwards.
    answer = _ask(address, port, context, Kind.AUTHORITY_REQUEST, bytes, Kind.AUTHORITY_REPLY, lambda _: None)
    # Whatever else stands in the answer must not be trusted along with the certificate that will be compared.
    return only_certificate(answer)


def _request_join(
    address: str, port: int, authority: bytes, check_member: Callable[[NodeIdentity], None], request: bytes
) -> bytes:
    context = tls.client_side()
    context.load_verify_locations(cadata=authority.decode("ascii"))

    def check(stream: ssl.SSLSocket) -> None:
        identity = identity_of(stream.getpeercert(binary_form=True) or b"")
        if not isinstance(identity, NodeIdentity):
            raise ClusterError("join-untrusted", f"{address}:{port} is not a node; nothing was sent to it", remote=True)
        check_member(identity)

    return _ask(address, port, context, Kind.JOIN_REQUEST, lambda: request, Kind.JOIN_REPLY, check)


def _ask(
    address: str,
    port: int,
    context: ssl.SSLContext,
    kind: Kind,
    payload: Callable[[], bytes],
    wanted: Kind,
    check: Callable[[ssl.SSLSocket], None],
) -> bytes:
    with (
        socket.create_connection((address, port), timeout=HANDSHAKE_TIMEOUT_S) as connection,
        context.wrap_socket(connection) as stream,
    ):
        check(stream)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        stream.settimeout(JOIN_TIMEOUT_S + HANDSHAKE_TIMEOUT_S)
        stream.sendall(encode_frame(kind, payload()))
        decoder = FrameDecoder(bytes_max=FRAME_BYTES_MAX)
        while data := stream.recv(_READ_BYTES):
            for got, answer in decoder.feed(data):
                if got is wanted:
                    return answer
    raise OSError("the connection was closed without an answer")
