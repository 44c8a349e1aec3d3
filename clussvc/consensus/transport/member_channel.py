"""A lasting connection to a member for a series of requests, separate from the connections of the Raft log."""

from __future__ import annotations

import socket
import ssl
from typing import Final

from clussvc.consensus.transport.authority import NodeIdentity, identity_of
from clussvc.consensus.transport.sockets import tune
from clussvc.consensus.transport.tls_connection import RECORD_BYTES
from clussvc.consensus.transport.wire import FrameDecoder, FrameKind, encode_frame
from clussvc.model.errors import ClusterError

TIMEOUT_S: Final = 3.0


class MemberChannel:
    """A blocking TLS connection with certificates on both sides. Only one thread may use it."""

    def __init__(self, node_id: int, where: tuple[str, int], context: ssl.SSLContext, kind: FrameKind) -> None:
        """Connect. Raises OSError, and ClusterError(``wrong-identity``) if another peer answers."""
        self._kind, self._decoder = kind, FrameDecoder()
        with socket.create_connection(where, timeout=TIMEOUT_S) as plain:
            tune(plain)
            self._stream = context.wrap_socket(plain)
        try:
            identity = identity_of(self._stream.getpeercert(binary_form=True) or b"")
            if not isinstance(identity, NodeIdentity) or identity.node_id != node_id:
                raise ClusterError("wrong-identity", f"{where[0]}:{where[1]} is not node {node_id}", remote=True)
        except BaseException:
            self.close()
            raise

    def ask(self, request: bytes) -> bytes:
        """Send a request and return the reply. Raises OSError or ClusterError, after which the channel is useless."""
        self._stream.sendall(encode_frame(self._kind, request))
        while data := self._stream.recv(RECORD_BYTES):
            for kind, reply in self._decoder.feed(data):
                if kind is self._kind:
                    return reply
        raise OSError("the connection was closed without a reply")

    def close(self) -> None:
        """Close the connection."""
        self._stream.close()
