"""TLS certificates for the servers of replicated services (docs/decisions/databases.md).

The server's user can read such a key, so the certificate must be worthless anywhere else. Each service therefore has an
authority of its own, which no node, administrator or other service trusts. Its key is derived from the cluster's
secret, so all nodes agree on it without storing anything, and a key rotation replaces it.
"""

from __future__ import annotations

import datetime
import functools
import hashlib
import hmac
import itertools
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from clussvc.consensus.transport.authority import VALID_DAYS, VALID_FROM, host_name, key_usage, today
from clussvc.consensus.transport.key_ring import SECRET_BYTES, KeyRing
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.plugin.types.certificates import ServerCertificate

LINKS_MAX: Final = 5
"""The number of key rotations that a client's copy of the authority survives."""
CACHED_MAX: Final = 256
NEVER: Final = datetime.datetime(9999, 12, 31, 23, 59, 59, tzinfo=datetime.UTC)
"""RFC 5280's date for a certificate that does not expire. Nothing could renew the clients' copies of an authority."""
_KEY_BYTES: Final = 31
"""Every number of this length is a valid key on P-256."""


class _ServiceAuthority:
    """The authority of one service under one secret of the cluster."""

    def __init__(self, secret: bytes, service: str) -> None:
        seed = hmac.digest(secret, f"clussvc server authority {service}".encode(), "sha256")
        self._key = ec.derive_private_key(int.from_bytes(seed[:_KEY_BYTES]) + 1, ec.SECP256R1())
        self._name = _name(f"clussvc service {hashlib.sha256(seed).hexdigest()[:16]}")
        self.certificate = self.certify(self)

    def certify(self, authority: _ServiceAuthority) -> str:
        """Sign the certificate of an authority."""
        builder = (
            self._builder(authority._name, authority._key, NEVER)
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            .add_extension(key_usage(signs_certificates=True), critical=True)
        )
        return self._sign(builder)

    def issue(self, key: ec.EllipticCurvePrivateKey, hosts: tuple[str, ...]) -> str:
        """Sign the certificate of a server."""
        builder = (
            self._builder(_name(hosts[0]), key, today() + datetime.timedelta(days=VALID_DAYS))
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(key_usage(signs_certificates=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
            .add_extension(x509.SubjectAlternativeName(filter(None, map(host_name, hosts))), critical=False)
        )
        return self._sign(builder)

    def _builder(
        self, subject: x509.Name, key: ec.EllipticCurvePrivateKey, end: datetime.datetime
    ) -> x509.CertificateBuilder:
        return (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(VALID_FROM)
            .not_valid_after(end)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )

    def _sign(self, builder: x509.CertificateBuilder) -> str:
        return builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


_authority: Final = functools.lru_cache(CACHED_MAX)(_ServiceAuthority)


def trusted_authorities(ring: KeyRing, service: str) -> str:
    """Return the authority of a service as PEM. During a key rotation, the other one follows."""
    secrets = filter(None, (ring.files["heartbeat.key"], ring.files["other.key"]))
    return "".join(_authority(secret, service).certificate for secret in secrets)


def server_certificate(ring: KeyRing, identity: ServerIdentity) -> ServerCertificate:
    """Return a replica's certificate. It is a new one in each month, and when its hosts or the keys have changed.

    It stays valid for years, because the other side may have a wrong clock.
    """
    former = ring.files["former.key"][-LINKS_MAX * SECRET_BYTES :]
    newest_first = [former[start : start + SECRET_BYTES] for start in reversed(range(0, len(former), SECRET_BYTES))]
    secrets = (ring.files["heartbeat.key"], *newest_first)
    chain, key = _issue(secrets, identity.service, identity.hosts, f"{today():%Y-%m}")
    return ServerCertificate(chain=chain, key=key, authorities=trusted_authorities(ring, identity.service))


@functools.lru_cache(CACHED_MAX)
def _issue(secrets: tuple[bytes, ...], service: str, hosts: tuple[str, ...], _month: str) -> tuple[str, str]:
    """Return a chain and its key. Each authority is signed by its predecessor, for clients that know only that."""
    authorities = [_authority(secret, service) for secret in secrets]
    key = ec.generate_private_key(ec.SECP256R1())
    links = [older.certify(newer) for newer, older in itertools.pairwise(authorities)]
    key_text = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return "".join([authorities[0].issue(key, hosts), *links]), key_text.decode()


def _name(text: str) -> x509.Name:
    """Build a subject, truncated to the 64 bytes that X.509 allows."""
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text.encode()[:64].decode(errors="ignore"))])
