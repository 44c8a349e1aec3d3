"""The files in a node's folder of keys, and the three steps by which all keys are exchanged.

==================  ====================================================================================================
ca.pem, ca.key      the authority that signs
node.pem, node.key  this node's certificate, followed by the links, and its key, which never leaves it
heartbeat.key       the secret for heartbeats, also of load balancing, and for files that follow resources encrypted
next.json           step 1, *trusted*: the next authority and secret
other.pem, .key     steps 1 and 2: the authority and the secret that are accepted, but not used
former.pem          earlier authorities: certificates of administrators that the log has noted outlive them
links.pem           each authority, signed by the one before it, for administrators who know only that one
former.key          earlier secrets, oldest first: what they have encrypted stays readable
==================  ====================================================================================================

Nodes that are one step apart understand each other. See docs/decisions/keys.md.
"""

from __future__ import annotations

import json
import secrets
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from clussvc import tls
from clussvc.comms.authority import Authority, KeyPair, certificates_in, new_signing_request
from clussvc.linux.files import change_together, held
from clussvc.membership.rotation import STEPS

SECRET_BYTES: Final = 16
FORMER_MAX: Final = 50
"""An administrator's certificate that is not used outlives so many exchanges. OpenSSL follows 100 links."""

HERITAGE: Final = ("former.pem", "links.pem", "former.key")
"""What new nodes and backups get beside the keys in use."""
NAMES: Final = ("ca.pem", "ca.key", "node.pem", "node.key", "heartbeat.key", "next.json", "other.pem", "other.key")


@dataclass(frozen=True, slots=True)
class KeyRing:
    """The content of each file; empty for one that is not there."""

    cluster_id: str
    files: Mapping[str, bytes]

    @classmethod
    def read(cls, folder: Path, cluster_id: str) -> KeyRing:
        """Raises OSError."""
        with held(folder):
            paths = [folder / name for name in (*NAMES, *HERITAGE)]
            return cls(cluster_id, {each.name: each.read_bytes() if each.exists() else b"" for each in paths})

    def write(self, folder: Path, before: KeyRing) -> None:
        """Raises ClusterError."""
        change_together(folder, {name: new for name, new in self.files.items() if new != before.files[name]})

    @property
    def steps(self) -> int:
        """How many were taken since the cluster was made: a multiple of STEPS unless an exchange is under way."""
        exchanges = len(self.files["former.key"]) // SECRET_BYTES
        return STEPS * exchanges + (1 if self.files["next.json"] else -1 if self.files["other.key"] else 0)

    @property
    def authority(self) -> Authority:
        """Which signs."""
        pair = KeyPair(certificate=self.files["ca.pem"], key=self.files["ca.key"])
        return Authority(cluster_id=self.cluster_id, pair=pair)

    @property
    def first_secret(self) -> bytes:
        """For what must never change."""
        return self.files["former.key"][:SECRET_BYTES] or self.files["heartbeat.key"]

    def next_keys(self) -> str:
        """New ones, for :meth:`trusting`."""
        pair, link = self.authority.successor()
        made = {"certificate": pair.certificate.decode(), "key": pair.key.decode(), "link": link.decode()}
        return json.dumps({**made, "secret": secrets.token_hex(SECRET_BYTES)})

    def trusting(self, next_keys: str) -> KeyRing:
        """Step 1."""
        new = json.loads(next_keys)
        other = {"other.pem": new["certificate"].encode(), "other.key": bytes.fromhex(new["secret"])}
        return self._with({"next.json": next_keys.encode(), **other})

    def using(self, node_id: int, node_name: str) -> KeyRing:
        """Step 2."""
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
        """Step 3."""
        return self._with({"other.pem": b"", "other.key": b""})

    def _with(self, files: Mapping[str, bytes]) -> KeyRing:
        return replace(self, files={**self.files, **files})


def member_contexts(folder: Path) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """For who is called by other nodes, and for who calls them. Raises OSError."""
    contexts = tls.server_side(require_client=False), tls.client_side()
    for each in contexts:
        tls.load_keys(each, folder / "ca.pem", folder / "node.pem", folder / "node.key", for_people=False)
    return contexts


def secrets_beside(in_use: Path) -> list[bytes]:
    """The one in that file, and then all others under which something may have been encrypted. Raises OSError."""
    with held(in_use.parent):
        first, files = in_use.read_bytes(), KeyRing.read(in_use.parent, "").files
    others = files["other.key"] + files["former.key"]
    return [first, *(others[at : at + SECRET_BYTES] for at in range(0, len(others), SECRET_BYTES))]
