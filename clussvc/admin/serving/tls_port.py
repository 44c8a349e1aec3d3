"""The port for remote administration, and its TLS contexts."""

from __future__ import annotations

import logging
import socket
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from clussvc.admin.serving.listener import BACKLOG
from clussvc.model.errors import ClusterError, error_text
from clussvc.system.net.freebind import listen_early
from clussvc.system.tls import load_keys, named_context, server_context

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsSettings:
    """The address and identity for remote administration. The PEM files are reread for every new connection."""

    host: str
    port: int
    """0: any free port; see :attr:`clussvc.admin.server.AdminServer.tcp_port`."""
    certificate: Path
    key: Path
    authority: Path
    load_named: Callable[[ssl.SSLContext, tuple[str, ...]], None] | None = None
    """Replaces the certificate of a context by one that is also valid for these host names and addresses."""


def mutual_context(tls: TlsSettings) -> ssl.SSLContext:
    """Return a mutual TLS 1.3 context that trusts only the cluster's certificate authority."""
    context = server_context(require_client=True)
    try:
        load_keys(context, tls.authority, tls.certificate, tls.key, for_people=True)
    except (OSError, ssl.SSLError) as problem:
        raise ClusterError(
            "admin-certificate",
            f"the certificates for remote administration cannot be used ({tls.certificate}, {tls.key},"
            f" {tls.authority}): {error_text(problem)}; join the node again or restore these files",
        ) from problem
    return context


def context_with_names(tls: TlsSettings, names: tuple[str, ...], addresses: tuple[str, ...]) -> ssl.SSLContext:
    """Return a context whose certificate passes the host name check of an ordinary TLS client, such as plain Pyro5."""
    load_named = tls.load_named
    if load_named is None:
        return mutual_context(tls)

    def context_for(hosts: tuple[str, ...]) -> ssl.SSLContext:
        context = mutual_context(tls)
        try:
            load_named(context, hosts)
        except (OSError, ClusterError) as problem:
            # Our own client checks the node identity instead of the host name, and must still be able to connect.
            log.warning("admin.certificate-without-names: %s", problem)
        return context

    return named_context(context_for, names, addresses)


def listen_tcp(tls: TlsSettings) -> socket.socket:
    """Bind the port, even if the machine does not have the address yet. Raises ClusterError."""
    try:
        return listen_early(tls.host, tls.port, BACKLOG)
    except OSError as problem:
        raise ClusterError(
            "admin-listen",
            f"remote administration cannot listen on {tls.host}:{tls.port}: {error_text(problem)}; "
            "choose another admin_port",
        ) from problem
