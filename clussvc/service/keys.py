"""The keys in a node's folder, and the TLS that is made of them. What is missing or damaged is told with a way out."""

from __future__ import annotations

import ssl
from pathlib import Path

from clussvc.comms.authority import Authority, KeyPair
from clussvc.comms.key_ring import member_contexts
from clussvc.model.errors import ClusterError


def read_key(path: Path) -> bytes:
    """Raises ClusterError(``key-missing``)."""
    try:
        return path.read_bytes()
    except OSError as error:
        raise ClusterError(
            "key-missing",
            f"cannot read {path}: {error.strerror}; restore the folder {path.parent} from a backup, or have this node"
            " evicted on another one, clean it up ('cluster node /forcecleanup'), and join again",
        ) from error


def read_authority(folder: Path, cluster_id: str) -> Authority:
    """The authority of the cluster, of which every node has the key. Raises ClusterError(``key-missing``)."""
    pair = KeyPair(certificate=read_key(folder / "ca.pem"), key=read_key(folder / "ca.key"))
    return Authority(cluster_id=cluster_id, pair=pair)


def tls_of(folder: Path) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """For who is called by other nodes, and for who calls them. Raises ClusterError(``key-...``)."""
    for name in ("node.pem", "node.key", "ca.pem"):
        read_key(folder / name)
    try:
        return member_contexts(folder)
    except (ssl.SSLError, ValueError) as error:
        raise ClusterError(
            "key-damaged",
            f"the certificates or keys in {folder} cannot be used ({error}); restore the folder from a"
            " backup, or have this node evicted on another, clean it up ('cluster node /forcecleanup'), and join anew",
        ) from error
