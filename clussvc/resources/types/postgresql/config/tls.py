"""TLS with mutual verification between the nodes of a replicated database.

Each node has a certificate that is valid for the primary's address, since any node can become the primary. The same
certificate identifies the node when it connects as a replica.
"""

from __future__ import annotations

import contextlib
import pwd
import ssl
import stat
import time
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.linux.guarded import GuardedPath, UnsafePathError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.replication.sdk.certificates import expiry_warning
from clussvc.resource_manager.value_rules import check_absolute
from clussvc.resources.type_info import PropertyInfo
from clussvc.resources.types.base import update_warning
from clussvc.resources.types.postgresql.server.layout import TLS_REQUIRED
from clussvc.resources.types.postgresql.server.user_access import copy_in_memory
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker

FILES: Final = ("TlsCertificate", "TlsKey", "TlsAuthority")
CHECK_EVERY_S: Final = 3_600


def tls_parameters(values: Mapping[str, PropertyValue], address: str = "") -> dict[str, str]:
    """Return the libpq parameters with which a replica connects to the primary at ``address``, if there is one."""
    if not values.get("TlsAuthority"):
        return {}
    parameters = dict(zip(("sslcert", "sslkey", "sslrootcert"), (str(values[name]) for name in FILES), strict=True))
    if values.get("TlsServerName") and address:
        parameters |= {"host": str(values["TlsServerName"]), "hostaddr": address}
    return {**parameters, "sslmode": "verify-full", "gssencmode": "disable"}


class TlsWorker(Worker):
    """Turns TLS on, reloads renewed certificates, and warns of unusable ones."""

    properties = (
        PropertyInfo(
            name="TlsCertificate",
            kind="S",
            per_node=True,
            doc="The node's certificate file, for server and client use.",
        ),
        PropertyInfo(name="TlsKey", kind="S", per_node=True, doc="The path of the unencrypted key of TlsCertificate."),
        PropertyInfo(
            name="TlsAuthority",
            kind="S",
            per_node=True,
            doc="A CA file. If set, nodes must verify each other's certificates with it.",
        ),
        PropertyInfo(
            name="TlsServerName",
            kind="S",
            per_node=True,
            doc="The name in all certificates. The default is LeaderAddress.",
        ),
    )
    interval_s = 5.0

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._loaded: tuple[object, ...] = ()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Iterator[str]:
        """Require all three files or none, and a name for the certificates."""
        yield from check_absolute(values, *FILES)
        if len({bool(values.get(name)) for name in FILES}) > 1:
            yield "TlsCertificate, TlsKey and TlsAuthority belong together. Set all three in one command"
        if values.get("TlsAuthority") and not (values.get("TlsServerName") or values.get("LeaderAddress")):
            yield "TLS without a LeaderAddress needs TlsServerName. Set it to a name that all certificates have"

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> list[str]:
        """Check the files with a TLS handshake in memory."""
        if not values.get("TlsAuthority"):
            return []
        problem = _file_problem(values) or _handshake(values)
        return [problem] if problem else []

    def prepare(self) -> None:
        """Record for the access rules whether replicas need a certificate."""
        if self.server.values.get("TlsAuthority"):
            self.server.layout.write(TLS_REQUIRED, "")
        else:
            (self.server.layout.directory / TLS_REQUIRED).unlink(missing_ok=True)

    def settings(self) -> dict[str, str]:
        """Turn TLS on, unless the files would keep the server from starting."""
        values = self.server.values
        if not values.get("TlsAuthority") or _file_problem(values):
            return {}
        certificate, key, authority = (str(values[name]) for name in FILES)
        return {"ssl": "on", "ssl_cert_file": certificate, "ssl_key_file": key, "ssl_ca_file": authority}

    def poll(self) -> None:
        """Check the files when they change, and once an hour."""
        values, resource = self.server.values, self.server.resource
        if not values.get("TlsAuthority"):
            resource.clear_warning("tls")
            return
        times = [_changed_ns(GuardedPath(str(values[name]))) for name in FILES]
        state = (
            times,
            tls_parameters(values),
            values.get("TlsServerName"),
            values.get("LeaderAddress"),
            time.time() // CHECK_EVERY_S,
        )
        if state == self._loaded:
            return
        problem = _file_problem(values) or _handshake(values)
        if not problem and state[:1] != self._loaded[:1]:
            with self.server.layout.connect() as session:
                session.query("select pg_reload_conf()")
        update_warning(resource, "tls", problem or expiry_warning(GuardedPath(str(values["TlsCertificate"]))))
        self._loaded = state


def _changed_ns(path: GuardedPath) -> int:
    with contextlib.suppress(OSError):
        return path.stat().st_ctime_ns
    return 0


def _file_problem(values: Mapping[str, PropertyValue]) -> str:
    for name in FILES:
        try:
            if not GuardedPath(str(values[name])).is_file():
                return f"{name} is {values[name]}, which does not exist. Install it on every node"
        except UnsafePathError as error:
            return f"{name} cannot be used: {error}"
    key, user = GuardedPath(str(values["TlsKey"])), str(values["User"])
    found = key.stat()
    with contextlib.suppress(KeyError):
        is_private = found.st_uid == pwd.getpwnam(user).pw_uid and not found.st_mode & 0o077
        if not is_private and (found.st_uid or not found.st_gid or stat.S_IMODE(found.st_mode) & 0o077 != 0o040):
            return f"PostgreSQL refuses the permissions of {key}. Run: chown {user} {key}; chmod 0600 {key}"
    return ""


def _handshake(values: Mapping[str, PropertyValue]) -> str:
    """Connect the node to itself. Return the problem, or "" if there is none."""
    certificate = str(values["TlsCertificate"])
    name = str(values.get("TlsServerName") or values.get("LeaderAddress"))
    client, server = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    try:
        with (
            copy_in_memory(certificate) as chain,
            copy_in_memory(str(values["TlsKey"])) as key,
            copy_in_memory(str(values["TlsAuthority"])) as authority,
        ):
            for context in (client, server):
                context.load_cert_chain(chain, key, password="")
                context.load_verify_locations(authority)
                context.verify_mode = ssl.CERT_REQUIRED
        ends = client.wrap_bio(down, up, server_hostname=name), server.wrap_bio(up, down, server_side=True)
        for end in ends * 4:
            with contextlib.suppress(ssl.SSLWantReadError):
                end.do_handshake()
        return ""
    except ssl.SSLCertVerificationError as error:
        remedy = f"Use one from TlsAuthority that is valid for {name}, for both server and client authentication"
        return f"the certificate {certificate} is not accepted: {error.verify_message.rstrip('.')}. {remedy}"
    except (OSError, ValueError) as error:
        cause = getattr(error, "reason", None) or error
        return f"the TLS files cannot be loaded ({cause}). Use PEM files, and the certificate's unencrypted key"
