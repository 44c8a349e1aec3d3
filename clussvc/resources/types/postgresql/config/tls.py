"""TLS of a replicated database.

A server has one certificate: that of ``TlsCertificate``, else the one in its own settings, else the cluster's. A
replica cannot know which of the last two its primary uses, so it verifies the primary by channel binding: the primary
must prove that it knows the password, and the proof covers the certificate of this connection.

With ``TlsCertificate``, each node has a certificate that is valid for the primary's address, since any node can become
the primary. The same certificate identifies the node when it connects as a replica.
"""

from __future__ import annotations

import contextlib
import pwd
import ssl
import stat
import threading
import time
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.server_tls import ReplicationTls
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.types.base import Resource, update_warning, values_of
from clussvc.plugin.types.certificates import ServerCertificate, expiry_warning, shake_hands
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.postgresql.server.conf_files import TRUE_WORDS, parse_line
from clussvc.resources.types.postgresql.server.layout import ENCRYPTED, TLS_RULE, WITH_CERTIFICATE, ReplicaLayout
from clussvc.resources.types.postgresql.server.user_access import copy_in_memory
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.guarded import GuardedPath, UnsafePathError

FILES: Final = ("TlsCertificate", "TlsKey", "TlsAuthority")
CHECK_EVERY_S: Final = 3_600
_FALSE_WORDS: Final = ("off", "false", "no", "0")
_OPTIONAL_FILES: Final = ("ssl_ca_file", "ssl_crl_file", "ssl_crl_dir", "ssl_dh_params_file")


def tls_state(resource: Resource) -> ReplicationTls:
    """Return how a replica connects to the other nodes."""
    values = values_of(resource)
    if values.get("TlsAuthority"):
        return ReplicationTls.VERIFIED
    if _is_switched_off(values):
        return ReplicationTls.OFF
    return ReplicationTls.VERIFIED if resource.peers_have_certificates else ReplicationTls.OPTIONAL


def _is_switched_off(values: Mapping[str, PropertyValue]) -> bool:
    settings = dict(map(parse_line, listed(values, "Settings")))
    return settings.get("ssl", "").lower() in _FALSE_WORDS


def tls_parameters(resource: Resource, layout: ReplicaLayout, address: str) -> dict[str, str]:
    """Return the libpq parameters with which a replica connects to the primary at ``address``, if there is one."""
    if tls_state(resource) is not ReplicationTls.VERIFIED:
        return {}
    values = resource.properties
    if not values.get("TlsAuthority"):
        # Without these, libpq would use the files in the user's ~/.postgresql, which are meant for other servers.
        absent = dict.fromkeys(("sslcert", "sslrootcert"), str(layout.directory / "no-certificate"))
        return {**absent, "sslmode": "require", "channel_binding": "require", "gssencmode": "disable"}
    parameters = dict(zip(("sslcert", "sslkey", "sslrootcert"), (str(values[name]) for name in FILES), strict=True))
    if values.get("TlsServerName") and address:
        parameters |= {"host": str(values["TlsServerName"]), "hostaddr": address}
    return {**parameters, "sslmode": "verify-full", "gssencmode": "disable"}


def default_tls_settings(resource: Resource, layout: ReplicaLayout, configured: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that give the server the cluster's certificate, unless the administrator has chosen.

    Only the property Settings can turn TLS off, because all nodes must agree on that.
    """
    values, own = values_of(resource), layout.directory / ServerCertificate.SERVER_FILE
    has_chosen = values.get("TlsAuthority") or configured.get("ssl", "").lower() in TRUE_WORDS
    if has_chosen or _is_switched_off(values) or not own.exists():
        return {}
    # A missing file does no harm while TLS is off, but would now keep the server from starting.
    missing = [name for name in _OPTIONAL_FILES if configured.get(name) and not _exists(layout.data / configured[name])]
    return {"ssl": "on", "ssl_cert_file": str(own), "ssl_key_file": str(own), **dict.fromkeys(missing, "")}


def _exists(path: GuardedPath) -> bool:
    return _changed_ns(path) != 0


class TlsWorker(Worker):
    """Installs the cluster's certificate, reloads renewed certificates, and warns of unusable ones."""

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
    interval_s = 2.0

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._loaded: tuple[object, ...] = ()
        self._reloaded_ns = 0
        """The change time of the cluster's certificate at the last reload."""
        self._writing = threading.Lock()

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
        """Install the cluster's certificate, and record for the access rules what replicas need."""
        resource, layout = self.server.resource, self.server.layout
        with self._writing:
            if (certificate := resource.server_certificate()) is not None:
                certificate.install(layout.directory, layout.user)
            rule = ENCRYPTED if tls_state(resource) is ReplicationTls.VERIFIED else ""
            if resource.properties.get("TlsAuthority"):
                rule = WITH_CERTIFICATE
            if rule != layout.read(TLS_RULE):
                layout.write(TLS_RULE, rule)

    def before_start(self) -> None:
        """Restore the certificate if somebody has removed it."""
        self.prepare()
        self._reloaded_ns = _changed_ns(self.server.layout.directory / ServerCertificate.SERVER_FILE)

    def settings(self) -> dict[str, str]:
        """Turn TLS on, unless the files would keep the server from starting."""
        values = self.server.values
        if not values.get("TlsAuthority") or _file_problem(values):
            return {}
        certificate, key, authority = (str(values[name]) for name in FILES)
        return {"ssl": "on", "ssl_cert_file": certificate, "ssl_key_file": key, "ssl_ca_file": authority}

    def poll(self) -> None:
        """Keep the server on the present certificate."""
        self.prepare()
        changed_ns = _changed_ns(self.server.layout.directory / ServerCertificate.SERVER_FILE)
        if changed_ns != self._reloaded_ns:
            self._reload()
            self._reloaded_ns = changed_ns
        self._check_own_files()

    def _reload(self) -> None:
        with self.server.layout.connect() as session:
            session.query("select pg_reload_conf()")

    def _check_own_files(self) -> None:
        """Check the files of TlsCertificate when they change, and once an hour."""
        values, resource = self.server.values, self.server.resource
        if not values.get("TlsAuthority"):
            resource.clear_warning("tls")
            return
        times = [_changed_ns(GuardedPath(str(values[name]))) for name in FILES]
        state = (
            times,
            [values[name] for name in FILES],
            values.get("TlsServerName"),
            values.get("LeaderAddress"),
            time.time() // CHECK_EVERY_S,
        )
        if state == self._loaded:
            return
        problem = _file_problem(values) or _handshake(values)
        if not problem and state[:1] != self._loaded[:1]:
            self._reload()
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
        shake_hands(client, server, name)
        return ""
    except ssl.SSLCertVerificationError as error:
        remedy = f"Use one from TlsAuthority that is valid for {name}, for both server and client authentication"
        return f"the certificate {certificate} is not accepted: {error.verify_message.rstrip('.')}. {remedy}"
    except (OSError, ValueError) as error:
        cause = getattr(error, "reason", None) or error
        return f"the TLS files cannot be loaded ({cause}). Use PEM files, and the certificate's unencrypted key"
