"""Key ring: the files in a node's key directory, and the three steps of key rotation.

Files::

    ca.pem, ca.key      the signing authority
    node.pem, node.key  this node's certificate followed by the links, and its key, which never leaves the node
    heartbeat.key       the secret for cluster and NLB heartbeats, encrypted checkpoints and the quorum disk
    next.json           after step 1 (trust): the next authority and secret
    other.pem, .key     after steps 1 and 2: the authority and secret that are accepted but not used
    former.pem          earlier authorities; administrator certificates recorded in the log outlive them
    links.pem           each authority signed by its predecessor, for administrators who know only the older one
    former.key          earlier secrets, oldest first, so that data encrypted with them stays readable

Nodes that are one step apart can communicate. See docs/decisions/interfaces.md.
"""

from __future__ import annotations

import json
import secrets
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from clussvc.consensus.transport.authority import Authority, KeyPair, certificates_in, new_signing_request
from clussvc.quorum.membership.key_rotation import STEPS
from clussvc.system import tls
from clussvc.system.files import locked_directory, replace_together

SECRET_BYTES: Final = 16
FORMER_MAX: Final = 50
"""Number of rotations that an unused administrator certificate survives. OpenSSL follows chains of up to 100."""

HISTORY_FILES: Final = ("former.pem", "links.pem", "former.key")
"""The files that new nodes and backups get in addition to the current keys."""
KEY_FILES: Final = ("ca.pem", "ca.key", "node.pem", "node.key", "heartbeat.key", "next.json", "other.pem", "other.key")


@dataclass(frozen=True, slots=True)
class KeyRing:
    """The content of each key file. A missing file is empty."""

    cluster_id: str
    files: Mapping[str, bytes]

    @classmethod
    def read(cls, directory: Path, cluster_id: str) -> KeyRing:
        """Read the key files. Raises OSError."""
        with locked_directory(directory):
            paths = [directory / name for name in (*KEY_FILES, *HISTORY_FILES)]
            return cls(cluster_id, {each.name: each.read_bytes() if each.exists() else b"" for each in paths})

    def write(self, directory: Path, before: KeyRing) -> None:
        """Write the files that differ from ``before``, all of them or none. Raises ClusterError."""
        replace_together(directory, {name: new for name, new in self.files.items() if new != before.files[name]})

    @property
    def steps(self) -> int:
        """The number of rotation steps taken since the cluster was created.

        It is a multiple of STEPS unless a rotation is in progress.
        """
        exchanges = len(self.files["former.key"]) // SECRET_BYTES
        return STEPS * exchanges + (1 if self.files["next.json"] else -1 if self.files["other.key"] else 0)

    @property
    def authority(self) -> Authority:
        """The signing authority."""
        pair = KeyPair(certificate=self.files["ca.pem"], key=self.files["ca.key"])
        return Authority(cluster_id=self.cluster_id, pair=pair)

    @property
    def first_secret(self) -> bytes:
        """The cluster's original secret, for derived values that must never change."""
        return self.files["former.key"][:SECRET_BYTES] or self.files["heartbeat.key"]

    @property
    def known_secrets(self) -> list[bytes]:
        """The secret in use, followed by all others that may have encrypted something."""
        others = self.files["other.key"] + self.files["former.key"]
        starts = range(0, len(others), SECRET_BYTES)
        return [self.files["heartbeat.key"], *(others[start : start + SECRET_BYTES] for start in starts)]

    def next_keys(self) -> str:
        """Generate new keys for :meth:`trusting`."""
        pair, link = self.authority.successor()
        keys = {"certificate": pair.certificate.decode(), "key": pair.key.decode(), "link": link.decode()}
        return json.dumps({**keys, "secret": secrets.token_hex(SECRET_BYTES)})

    def trusting(self, next_keys: str) -> KeyRing:
        """Return the ring after step 1, which also accepts the new keys."""
        new = json.loads(next_keys)
        other = {"other.pem": new["certificate"].encode(), "other.key": bytes.fromhex(new["secret"])}
        return self._with({"next.json": next_keys.encode(), **other})

    def using(self, node_id: int, node_name: str) -> KeyRing:
        """Return the ring after step 2, which uses the new keys and still accepts the old ones."""
        old, new = self.files, json.loads(self.files["next.json"])
        ring = self._with(
            {
                "ca.pem": old["other.pem"],
                "ca.key": new["key"].encode(),
                "heartbeat.key": old["other.key"],
                "next.json": b"",
                "other.pem": old["ca.pem"],
                "other.key": old["heartbeat.key"],
                "former.pem": b"".join(certificates_in(old["ca.pem"] + old["former.pem"])[:FORMER_MAX]),
                "links.pem": b"".join(certificates_in(new["link"].encode() + old["links.pem"])[:FORMER_MAX]),
                "former.key": old["former.key"] + old["heartbeat.key"],
            }
        )
        key, request = new_signing_request(node_name)
        own = ring.authority.sign_node_request(request, node_id=node_id, node_name=node_name)
        return ring._with({"node.pem": own + ring.files["links.pem"], "node.key": key})

    def forgetting(self) -> KeyRing:
        """Return the ring after step 3, which no longer accepts the old keys."""
        return self._with({"other.pem": b"", "other.key": b""})

    def _with(self, files: Mapping[str, bytes]) -> KeyRing:
        return replace(self, files={**self.files, **files})


def member_contexts(directory: Path) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """Return the server and the client TLS context for connections between nodes. Raises OSError."""
    contexts = tls.server_context(require_client=False), tls.client_context()
    for each in contexts:
        tls.load_keys(each, directory / "ca.pem", directory / "node.pem", directory / "node.key", for_people=False)
    return contexts


def all_secrets(in_use: Path) -> list[bytes]:
    """Return the secret in ``in_use``, followed by all others that may have encrypted something. Raises OSError."""
    with locked_directory(in_use.parent):
        return [in_use.read_bytes(), *KeyRing.read(in_use.parent, "").known_secrets[1:]]
