"""The witness daemon's certificate, and the credentials of the clusters that it serves.

Layout of the data directory::

    server.pem                   the daemon's key and self-signed certificate
    credentials/NAME             SHA-256 digests of a cluster's valid secrets, the newest last
    credentials/.NAME.used       the digest of a renewed secret, once a node has used it
    clusters/NAME/TOKEN/...      its objects; see :mod:`clussvc.service.witness_daemon.storage`

Credentials are read for each request, so a change needs no restart.
"""

from __future__ import annotations

import datetime
import fcntl
import hashlib
import hmac
import re
import secrets
from contextlib import suppress
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from clussvc.consensus.devices.stores.credentials import DaemonCredential
from clussvc.model.errors import ClusterError
from clussvc.model.voting.witness_url import CLIENT_NAME
from clussvc.system.files import locked_directory, sync_directory, write_atomically

SECRETS_MAX: Final = 8


class Clients:
    """The clusters that one daemon serves. Methods raise ClusterError or OSError."""

    def __init__(self, data: Path) -> None:
        self._data = data
        self._credentials = data / "credentials"
        self.key_file = data / "server.pem"

    def initialise(self) -> None:
        """Create the directories and the certificate, unless they exist."""
        with locked_directory(self._data, fcntl.LOCK_EX):
            for name in ("credentials", "clusters"):
                (self._data / name).mkdir(mode=0o700, exist_ok=True)
            if not self.key_file.exists():
                write_atomically(self.key_file, _new_key_and_certificate(), mode=0o600)

    def fingerprint(self) -> str:
        """Return the SHA-256 fingerprint of the certificate."""
        try:
            return x509.load_pem_x509_certificate(self.key_file.read_bytes()).fingerprint(hashes.SHA256()).hex()
        except ValueError as error:
            raise self.damaged_key() from error

    def damaged_key(self) -> ClusterError:
        """Return the error for an unusable key file."""
        return ClusterError(
            "witness-damaged", f"{self.key_file} is damaged; delete it, and give every cluster a new credential"
        )

    def names(self) -> list[str]:
        """Return the names of the clusters that have a credential."""
        return sorted(each.name for each in self._credentials.iterdir() if re.fullmatch(CLIENT_NAME, each.name))

    def digests(self, name: str) -> list[str]:
        """Return the digests of a cluster's valid secrets, the newest last."""
        try:
            return self._file(name).read_text("ascii", "replace").split()
        except FileNotFoundError:
            return []

    def add(self, name: str) -> DaemonCredential:
        """Issue the first credential of a cluster."""
        with locked_directory(self._data, fcntl.LOCK_EX):
            if self.digests(name):
                raise ClusterError(
                    "name-in-use", f"{name} already has a credential; 'clussvc witness renew {name}' issues another"
                )
            return self._issue(name, [])

    def renew(self, name: str) -> DaemonCredential:
        """Issue another credential. The earlier ones stay valid, so that the cluster never lacks its witness."""
        with locked_directory(self._data, fcntl.LOCK_EX):
            earlier = self._existing(name)
            if len(earlier) >= SECRETS_MAX:
                raise ClusterError(
                    "too-many", f"{name} has {SECRETS_MAX} credentials; run 'clussvc witness retire {name}' first"
                )
            return self._issue(name, earlier)

    def retire(self, name: str, *, force: bool) -> None:
        """Revoke all credentials of a cluster except the newest, which must have been used unless ``force`` is set."""
        with locked_directory(self._data, fcntl.LOCK_EX):
            *earlier, newest = self._existing(name)
            if earlier and not force and not self._was_used(name, newest):
                raise ClusterError(
                    "credential-unused",
                    f"the newest credential of {name} has never been used, so the cluster would lose its witness; run "
                    "'cluster quorum set-witness-credential FILE' on a node first, or add --force",
                )
            self._store(name, [newest])

    def remove(self, name: str) -> None:
        """Revoke all credentials of a cluster. Its decisions are kept."""
        with locked_directory(self._data, fcntl.LOCK_EX):
            self._existing(name)
            self._file(name).unlink()
            self._used_file(name).unlink(missing_ok=True)
            sync_directory(self._credentials)

    def authenticate(self, authorization: str) -> str | None:
        """Return the cluster whose valid secret is in an Authorization header, or None. Records its first use."""
        found = re.fullmatch(rf"Bearer ({CLIENT_NAME}):([0-9a-f]{{64}})", authorization)
        if found is None:
            return None
        name, digest = found[1], _digest(found[2])
        valid = self.digests(name)
        if not any(hmac.compare_digest(digest.encode(), each.encode()) for each in valid):
            return None
        if valid[1:] and digest == valid[-1]:
            # The record only guards ``retire``, so it is not synced, and a full disk must not fail the request.
            with suppress(OSError):
                if not self._was_used(name, digest):
                    self._used_file(name).write_text(digest, "ascii")
        return name

    def _was_used(self, name: str, digest: str) -> bool:
        try:
            return self._used_file(name).read_bytes() == digest.encode()
        except FileNotFoundError:
            return False

    def _used_file(self, name: str) -> Path:
        return self._credentials / f".{name}.used"

    def _issue(self, name: str, earlier: list[str]) -> DaemonCredential:
        credential = DaemonCredential(name=name, secret=secrets.token_hex(32), fingerprint=self.fingerprint())
        self._store(name, [*earlier, _digest(credential.secret)])
        return credential

    def _store(self, name: str, digests: list[str]) -> None:
        write_atomically(self._file(name), "".join(f"{each}\n" for each in digests).encode(), mode=0o600)

    def _existing(self, name: str) -> list[str]:
        if not (digests := self.digests(name)):
            raise ClusterError("not-found", f"{name} has no credential here; see 'clussvc witness list'")
        return digests

    def _file(self, name: str) -> Path:
        if not re.fullmatch(CLIENT_NAME, name):
            raise ClusterError(
                "bad-argument",
                f"{name[:80]!r} is not a valid name; use up to 63 ASCII letters, digits and . _ -, beginning with a "
                "letter or digit",
            )
        return self._credentials / name


def _digest(secret: str) -> str:
    return hashlib.sha256(secret.encode()).hexdigest()


def _new_key_and_certificate() -> bytes:
    """Return both as PEM. Nodes recognise the certificate by its fingerprint, so it has no host name and no expiry."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "clussvc witness")])
    certificate = x509.CertificateBuilder(
        issuer_name=name,
        subject_name=name,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC),
        not_valid_after=datetime.datetime(9999, 12, 31, 23, 59, 59, tzinfo=datetime.UTC),
    ).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return certificate.public_bytes(pem) + private
