"""The cluster's certificate authority (CA, PKI), which issues node and administrator certificates.

It is created with the cluster. Every member has its key, so any member can admit a node. The identity is a URI in the
certificate, so names and addresses can change freely::

    clussvc://CLUSTER-ID/node/NUMBER
    clussvc://CLUSTER-ID/admin/ROLE/NAME

Keys are ECDSA on P-256, which every TLS 1.3 library supports.

The authority's certificate is self-signed. A joining node sends a certificate signing request (CSR).
"""

from __future__ import annotations

import datetime
import hashlib
import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote, unquote

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from clussvc.model.errors import ClusterError

VALID_DAYS: Final = 3_652
"""Ten years from the day of issue."""

VALID_FROM: Final = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
"""Start of every certificate's validity. The service ignores the dates (see :mod:`clussvc.system.tls`), but other
programs check them, possibly against a clock with a dead battery.
"""

EARLIEST: Final = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
"""A lower bound for the current date, whatever the clock shows. No release is older."""

ROLES: Final = ("read-only", "operator", "administrator")


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeIdentity:
    """The identity in a node certificate."""

    cluster_id: str
    node_id: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AdminIdentity:
    """The identity in an administrator certificate. ``role`` is one of ROLES."""

    cluster_id: str
    role: str
    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyPair:
    """A certificate and its private key, as PEM."""

    certificate: bytes
    key: bytes


class Authority:
    """Issues certificates for one cluster."""

    def __init__(self, *, cluster_id: str, pair: KeyPair) -> None:
        """Raises ClusterError(``authority-damaged``) if the certificate or key is invalid."""
        self.cluster_id = cluster_id
        self.pair = pair
        try:
            self._certificate = x509.load_pem_x509_certificate(pair.certificate)
            key = serialization.load_pem_private_key(pair.key, password=None)
        except (ValueError, TypeError) as error:
            raise ClusterError(
                "authority-damaged",
                f"the certificate or key of the cluster's certificate authority cannot be read ({error}); copy ca.pem "
                "and ca.key from another node",
            ) from error
        if not isinstance(key, ec.EllipticCurvePrivateKey):
            raise ClusterError("authority-damaged", "the authority's key is not an elliptic-curve key")
        self._key = key

    @classmethod
    def create(cls, *, cluster_id: str, cluster_name: str) -> Authority:
        """Create an authority with a new key."""
        key = ec.generate_private_key(ec.SECP256R1())
        return cls._certified(cluster_id, key, _name(f"clussvc cluster {cluster_name}"))

    @classmethod
    def _certified(cls, cluster_id: str, key: ec.EllipticCurvePrivateKey, name: x509.Name) -> Authority:
        certificate = _authority_certificate(name, key.public_key(), key)
        return cls(cluster_id=cluster_id, pair=KeyPair(certificate=_pem(certificate), key=_key_pem(key)))

    def renewed(self) -> Authority:
        """Return this authority with a certificate that expires later.

        The key and name stay the same, so the old and new certificates verify the same signatures and nodes need not
        switch at the same time.
        """
        return self._certified(self.cluster_id, self._key, self._certificate.subject)

    def successor(self) -> tuple[KeyPair, bytes]:
        """Create an authority with the same name and a new key.

        Return its key pair and the *link*: its certificate (PEM) cross-signed by this authority.
        """
        key, name = ec.generate_private_key(ec.SECP256R1()), self._certificate.subject
        return self._certified(self.cluster_id, key, name).pair, _pem(
            _authority_certificate(name, key.public_key(), self._key)
        )

    def renew(
        self,
        certificate: bytes,
        former: bytes = b"",
        *,
        now: datetime.datetime | None = None,
        hosts: Sequence[str] = (),
    ) -> bytes:
        """Reissue a certificate (PEM) with the same key and identity and a later expiry date.

        ``hosts`` are names and addresses to add. Raises ClusterError(``bad-certificate``) unless this authority or one
        in ``former`` issued the certificate.
        """
        old = _parse_one(certificate)
        key = old.public_key()
        names = old.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        ours = any(signed_by(certificate, each) for each in (self.pair.certificate, *certificates_in(former)))
        if not ours or not isinstance(key, ec.EllipticCurvePublicKey):
            raise ClusterError(
                "bad-certificate", "the certificate was not issued by this cluster's certificate authority", remote=True
            )
        common_name = old.subject.get_attributes_for_oid(NameOID.COMMON_NAME)[0].value
        return self._issue(
            key, names.get_values_for_type(x509.UniformResourceIdentifier)[0], str(common_name), now, hosts
        )

    def is_succeeded_by(self, certificate: bytes) -> bool:
        """Return whether a certificate (PEM) is a later one of this authority. The fingerprint breaks ties."""
        try:
            other = _parse_one(certificate)
        except ClusterError:
            return False
        own = self._certificate
        if (other.subject, other.public_key()) != (own.subject, own.public_key()):
            return False
        later = (other.not_valid_after_utc, fingerprint(certificate)) > (own.not_valid_after_utc, self.fingerprint)
        return later and signed_by(certificate, certificate)

    @property
    def fingerprint(self) -> str:
        """The SHA-256 fingerprint of the authority's certificate."""
        return fingerprint(self.pair.certificate)

    def sign_node_request(self, request: bytes, *, node_id: int, node_name: str) -> bytes:
        """Issue a node certificate for the key in a signing request (PEM), ignoring the rest of the request.

        Raises ClusterError(``bad-signing-request``).
        """
        try:
            parsed = x509.load_pem_x509_csr(request)
        except ValueError as error:
            raise ClusterError("bad-signing-request", f"not a signing request: {error}", remote=True) from error
        key = parsed.public_key()
        if not parsed.is_signature_valid or not isinstance(key, ec.EllipticCurvePublicKey):
            raise ClusterError(
                "bad-signing-request", "the signing request has an invalid signature or key type", remote=True
            )
        return self._issue(key, f"clussvc://{self.cluster_id}/node/{node_id}", node_name)

    def issue_administrator(self, *, name: str, role: str, now: datetime.datetime | None = None) -> KeyPair:
        """Create a key and certificate for an administrator. Raises ClusterError(``unknown-role``)."""
        if role not in ROLES:
            raise ClusterError("unknown-role", f"there is no role {role!r}; the roles are {', '.join(ROLES)}")
        key = ec.generate_private_key(ec.SECP256R1())
        uri = f"clussvc://{self.cluster_id}/admin/{role}/{quote(name, safe='')}"
        return KeyPair(certificate=self._issue(key.public_key(), uri, name, now), key=_key_pem(key))

    def _issue(
        self,
        key: ec.EllipticCurvePublicKey,
        uri: str,
        common_name: str,
        now: datetime.datetime | None = None,
        hosts: Sequence[str] = (),
    ) -> bytes:
        names = [x509.UniformResourceIdentifier(uri), *filter(None, map(host_name, hosts))]
        builder = (
            _builder(_name(common_name), self._certificate.subject, key, now)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(key_usage(signs_certificates=False), critical=True)
            .add_extension(
                x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]),
                critical=False,
            )
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )
        return _pem(builder.sign(self._key, hashes.SHA256()))


def today() -> datetime.datetime:
    """Return the current time, but never earlier than EARLIEST."""
    return max(datetime.datetime.now(datetime.UTC), EARLIEST)


def new_signing_request(node_name: str) -> tuple[bytes, bytes]:
    """Return a new key and a signing request for it, both as PEM. The key never leaves the machine."""
    key = ec.generate_private_key(ec.SECP256R1())
    request = x509.CertificateSigningRequestBuilder().subject_name(_name(node_name)).sign(key, hashes.SHA256())
    return _key_pem(key), request.public_bytes(serialization.Encoding.PEM)


def fingerprint(certificate: bytes) -> str:
    """Return the SHA-256 of a certificate (PEM) in hex.

    Raises ClusterError(``bad-certificate``) unless the text contains exactly one certificate.
    """
    return hashlib.sha256(_parse_one(certificate).public_bytes(serialization.Encoding.DER)).hexdigest()


def only_certificate(text: bytes) -> bytes:
    """Re-encode the single certificate (PEM) in untrusted text, discarding everything around it.

    TLS trusts *every* authority in the text that it is given. A second certificate appended to the expected one would
    otherwise pass the fingerprint check and become trusted. Raises ClusterError(``bad-certificate``) unless there is
    exactly one.
    """
    return _pem(_parse_one(text))


def certificates_in(text: bytes) -> list[bytes]:
    """Split PEM text into single certificates. Raises ClusterError(``bad-certificate``)."""
    return [_pem(each) for each in _parse_all(text)] if text else []


def same_subject(one: bytes, other: bytes) -> bool:
    """Return whether two certificates (PEM) have the same subject, as all authorities of one cluster do."""
    return _parse_one(one).subject == _parse_one(other).subject


def _parse_all(text: bytes) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(text)
    except ValueError as error:
        raise ClusterError("bad-certificate", f"not a certificate: {error}", remote=True) from error


def _parse_one(text: bytes) -> x509.Certificate:
    parsed = _parse_all(text)
    if len(parsed) != 1:
        raise ClusterError("bad-certificate", f"expected one certificate, found {len(parsed)}", remote=True)
    return parsed[0]


def expiry_of(certificate: bytes) -> datetime.datetime:
    """Return the expiry time of a certificate (PEM or DER). Raises ClusterError(``bad-certificate``)."""
    if certificate.startswith(b"0"):
        return x509.load_der_x509_certificate(certificate).not_valid_after_utc
    return _parse_all(certificate)[0].not_valid_after_utc


def identity_of(certificate_der: bytes) -> NodeIdentity | AdminIdentity:
    """Return the identity in a certificate that TLS has verified.

    Raises ClusterError(``bad-certificate``) if it has no clussvc identity.
    """
    try:
        parsed = x509.load_der_x509_certificate(certificate_der)
        names = parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        uris = names.get_values_for_type(x509.UniformResourceIdentifier)
    except (ValueError, x509.ExtensionNotFound, x509.DuplicateExtension, x509.UnsupportedGeneralNameType) as error:
        raise ClusterError("bad-certificate", f"the certificate has no identity: {error}", remote=True) from error
    for uri in uris:
        match uri.split("/"):
            case ["clussvc:", "", cluster, "node", number] if number.isascii() and number.isdecimal():
                return NodeIdentity(cluster_id=cluster, node_id=int(number))
            case ["clussvc:", "", cluster, "admin", role, name] if role in ROLES:
                return AdminIdentity(cluster_id=cluster, role=role, name=unquote(name))
    raise ClusterError("bad-certificate", "the certificate names neither a node nor an administrator", remote=True)


def signed_by(certificate: bytes, authority: bytes) -> bool:
    """Return whether ``authority`` (PEM) signed ``certificate`` (PEM)."""
    try:
        x509.load_pem_x509_certificate(certificate).verify_directly_issued_by(x509.load_pem_x509_certificate(authority))
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def _authority_certificate(
    name: x509.Name, key: ec.EllipticCurvePublicKey, by: ec.EllipticCurvePrivateKey
) -> x509.Certificate:
    return (
        _builder(name, name, key)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(key_usage(signs_certificates=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(by.public_key()), critical=False)
        .sign(by, hashes.SHA256())
    )


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, now: datetime.datetime | None = None
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(VALID_FROM)
        .not_valid_after((max(now, EARLIEST) if now else today()) + datetime.timedelta(days=VALID_DAYS))
    )


def host_name(host: str) -> x509.GeneralName | None:
    """Convert an IP address or DNS name. Return None for other text, which a node name can be."""
    try:
        return x509.IPAddress(ipaddress.ip_address(host.partition("%")[0]))
    except ValueError:
        return x509.DNSName(host) if re.fullmatch(r"[\w-]{1,63}(\.[\w-]{1,63})*", host, re.ASCII) else None


def key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    """Return the key usage of an authority, or else that of a TLS endpoint."""
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        encipher_only=False,
        decipher_only=False,
    )


def _name(common_name: str) -> x509.Name:
    """Build a subject, truncated to the 64 bytes that X.509 allows. That is harmless, since the identity is the URI."""
    short = common_name.encode()[:64].decode(errors="ignore")
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, short or "-")])


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
