"""The TLS certificate that the cluster issues to a replica, and the expiry warning for an administrator's own one."""

from __future__ import annotations

import contextlib
import datetime
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar, Final

from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath
from clussvc.system.syscalls import memfd_create

if TYPE_CHECKING:
    import ssl

WARNING_PERIOD: Final = datetime.timedelta(days=30)


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerCertificate:
    """A server's certificate with its key, and the authorities that verify the service's other servers, as PEM."""

    SERVER_FILE: ClassVar[str] = "cluster-server.pem"
    AUTHORITY_FILE: ClassVar[str] = "cluster-ca.pem"

    chain: str
    key: str = field(repr=False)
    authorities: str

    def install(self, directory: GuardedPath, user: str) -> None:
        """Write ``cluster-server.pem``, with the chain and the key, and ``cluster-ca.pem`` for this user alone.

        Files that are up to date stay untouched. Raises OSError.
        """
        for name, text in ((self.AUTHORITY_FILE, self.authorities), (self.SERVER_FILE, self.chain + self.key)):
            if not _has_content(directory / name, text.encode()):
                replace_file(directory / name, text.encode(), mode=0o600, owner=user)

    def server_context(self) -> ssl.SSLContext:
        """Return a context that presents the certificate."""
        import ssl  # Most monitors never need it.

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        # The ssl module reads keys only from files.
        with open(memfd_create("certificate"), "wb", buffering=0) as file:  # unguarded: it has no path
            file.write((self.chain + self.key).encode())
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password="")
        return context

    def client_context(self) -> ssl.SSLContext:
        """Return a context that accepts only the servers of this service, at any address."""
        from clussvc.system import tls

        context = tls.client_context()
        context.load_verify_locations(cadata=self.authorities)
        return context

    def is_valid_for(self, host: str) -> bool:
        """Return whether a client that trusts the authorities accepts the certificate now, at this name or address."""
        import ssl

        client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            client.load_verify_locations(cadata=self.authorities)
            shake_hands(client, self.server_context(), host)
        except OSError, ValueError, TypeError:
            return False
        return True


def shake_hands(client: ssl.SSLContext, server: ssl.SSLContext, host: str) -> None:
    """Connect two contexts in memory. Raises SSLError if either refuses the other."""
    import ssl

    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = client.wrap_bio(down, up, server_hostname=host), server.wrap_bio(up, down, server_side=True)
    for end in ends * 4:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()


def _has_content(path: GuardedPath, content: bytes) -> bool:
    with contextlib.suppress(OSError):
        return not path.is_symlink() and path.stat().st_size == len(content) and path.read_bytes() == content
    return False


def expiry_warning(certificate: GuardedPath) -> str:
    """Return a warning if the first certificate in a PEM file is unreadable or expires within 30 days, or else ""."""
    from cryptography import x509  # Only monitors of servers with TLS need it.

    try:
        end = x509.load_pem_x509_certificate(certificate.read_bytes()).not_valid_after_utc
    except OSError, ValueError:
        return f"the expiry of {certificate} cannot be read. Install a certificate in PEM format there"
    now = datetime.datetime.now(datetime.UTC)
    if end - now >= WARNING_PERIOD:
        return ""
    verb = "expires" if end > now else "expired"
    return f"{certificate} {verb} on {end:%Y-%m-%d}, and connections that verify it fail from then on. Renew it"
