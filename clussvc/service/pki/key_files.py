"""Loading of a node's key files and TLS contexts. Errors for missing or damaged files include the remedy."""

from __future__ import annotations

import ssl
from pathlib import Path

from clussvc.consensus.transport.authority import Authority, KeyPair
from clussvc.consensus.transport.key_ring import member_contexts
from clussvc.model.errors import ClusterError


def read_key(path: Path) -> bytes:
    """Read a key file. Raises ClusterError(``key-missing``)."""
    try:
        return path.read_bytes()
    except OSError as error:
        raise ClusterError(
            "key-missing",
            f"cannot read {path}: {error.strerror}; restore the directory {path.parent} from a backup, or evict this "
            "node from another one, clean it up ('cluster node force-cleanup NODE --force'), and join again",
        ) from error


def read_authority(directory: Path, cluster_id: str) -> Authority:
    """Load the cluster's certificate authority, whose key every node has. Raises ClusterError(``key-missing``)."""
    pair = KeyPair(certificate=read_key(directory / "ca.pem"), key=read_key(directory / "ca.key"))
    return Authority(cluster_id=cluster_id, pair=pair)


def load_tls_contexts(directory: Path) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """Return the server and client TLS contexts for connections between nodes. Raises ClusterError(``key-...``)."""
    for name in ("node.pem", "node.key", "ca.pem"):
        read_key(directory / name)
    try:
        return member_contexts(directory)
    except (ssl.SSLError, ValueError) as error:
        raise ClusterError(
            "key-damaged",
            f"the certificates or keys in {directory} cannot be used ({error}); restore the directory from a backup, "
            "or evict this node from another one, clean it up ("
            "'cluster node force-cleanup NODE --force'), and join again",
        ) from error
