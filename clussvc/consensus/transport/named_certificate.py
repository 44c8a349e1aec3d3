"""The node's certificate with host names and addresses added, for clients that verify them.

The stored certificate names only the node's identity, because addresses change. Every node has the key of the
certificate authority, so it derives a certificate with its current names in memory. Nothing stored has to be reissued
after an upgrade, a change of address or a key rotation.
"""

from __future__ import annotations

import functools
import ssl
from pathlib import Path

from clussvc.consensus.transport.authority import Authority, KeyPair, certificates_in
from clussvc.system.files import locked_directory
from clussvc.system.syscalls import memfd_create


def load_named_certificate(keys: Path, context: ssl.SSLContext, hosts: tuple[str, ...]) -> None:
    """Make ``context`` present the node certificate from ``keys``, valid for these names and addresses.

    Raises OSError or ClusterError.
    """
    # The ssl module reads certificates only from files.
    with locked_directory(keys), open(memfd_create("certificate"), "wb", buffering=0) as file:
        file.write(named_certificate(keys, hosts))
        context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", keys / "node.key")


def named_certificate(keys: Path, hosts: tuple[str, ...]) -> bytes:
    """Return the certificate (PEM) that this process presents for these hosts. Raises OSError or ClusterError."""
    own, certificate, key = ((keys / name).read_bytes() for name in ("node.pem", "ca.pem", "ca.key"))
    return _derive(own, KeyPair(certificate=certificate, key=key), hosts)


@functools.lru_cache(maxsize=16)
def _derive(own: bytes, authority: KeyPair, hosts: tuple[str, ...]) -> bytes:
    first, *links = certificates_in(own)
    return Authority(cluster_id="", pair=authority).renew(first, hosts=hosts) + b"".join(links)
