"""The certificate that the console's port presents."""

from __future__ import annotations

import hashlib
import socket
import ssl
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.system.tls import load_keys, named_context, own_hosts, server_context


class ServerIdentity:
    """``ConsoleCertificate`` if it is set, and otherwise the node's certificate.

    While the HTTP API is enabled or the cluster has an address, the names and addresses of the node and the cluster
    are added, so that clients can verify the server.
    """

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._keys = Path(settings["keys"])
        self._custom = settings["ConsoleCertificate"]
        self._certificate = Path(self._custom or self._keys / "node.pem")
        self._settings = settings
        self.cover((), ())

    def cover(self, addresses: Sequence[str], names: Sequence[str]) -> None:
        """Set the cluster's addresses and names."""
        is_named = not self._custom and (self._settings.get("HttpApi") == "1" or bool(addresses))
        host_name = socket.gethostname()
        self._addresses = (self._settings["host"], *addresses)
        self._names = (self._settings.get("node", host_name), host_name, *names) if is_named else ()

    def fingerprint(self) -> str:
        """Return the SHA-256 fingerprint that a browser shows."""
        if self._names:
            from clussvc.consensus.transport.named_certificate import named_certificate

            text = named_certificate(self._keys, own_hosts(self._names, self._addresses)).decode()
        else:
            text = self._certificate.read_text()
        first = text.partition(ssl.PEM_HEADER)[2].partition(ssl.PEM_FOOTER)[0]
        return (
            hashlib.sha256(ssl.PEM_cert_to_DER_cert(ssl.PEM_HEADER + first + ssl.PEM_FOOTER)).digest().hex(":").upper()
        )

    def context(self) -> ssl.SSLContext:
        """Build a TLS context. This is done for each connection, because certificates are renewed. Raises OSError."""
        return named_context(self._context_for, self._names, self._addresses) if self._names else self._stored_context()

    def _stored_context(self) -> ssl.SSLContext:
        context, key = server_context(require_client=False), None if self._custom else self._keys / "node.key"
        load_keys(context, self._keys / "ca.pem", self._certificate, key, for_people=True)
        return context

    def _context_for(self, hosts: tuple[str, ...]) -> ssl.SSLContext:
        from clussvc.consensus.transport.named_certificate import load_named_certificate

        context = self._stored_context()
        try:
            load_named_certificate(self._keys, context, hosts)
        except ClusterError as error:
            raise OSError(error.message) from error
        return context
