"""The server's TLS certificate, the cluster's or that of ssl_cert: renewal, and the warning before it expires."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from clussvc.plugin.data_warnings import expiry_warning
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.replication import ServerCertificate
from clussvc.plugin.types import Resource, error_text
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import Session, SqlError

_CERTIFICATE: Final = re.compile(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\s")


def install_certificate(resource: Resource, layout: Layout) -> None:
    """Write the files of the cluster's present certificate."""
    certificate = resource.server_certificate()
    if certificate is not None:
        certificate.install(layout.folder, layout.user)


def own_authority(layout: Layout, options: Mapping[str, str], address: str) -> str:
    """Return the content of ssl_ca if a replica could verify ssl_cert with it at this address, or else ""."""
    if not options.get("ssl_cert") or not options.get("ssl_ca"):
        return ""

    def read(name: str) -> str:
        return (layout.data / name).read_for(layout.user).decode(errors="replace") + "\n"

    try:
        chain, key = read(options["ssl_cert"]), read(options.get("ssl_key") or options["ssl_cert"])
        authorities = "".join(_CERTIFICATE.findall(read(options["ssl_ca"])))  # The file may also hold a key.
    except OSError:
        return ""
    certificate = ServerCertificate(chain=chain, key=key, authorities=authorities)
    return authorities if certificate.is_valid_for(address) else ""


class CertificateWatch:
    """Keeps one run of the server on the certificate that is in the file."""

    def __init__(self, data: GuardedPath, session: Session) -> None:
        self._data = data
        self._session = session
        self._tried: list[int] = []
        """The change times of the certificate and the key at the last reload."""
        self._refusal = ""

    def check(self) -> str:
        """Reload changed files, and return the text of a warning, or ""."""
        names = self._session.row("SELECT @@global.ssl_cert AS certificate, @@global.ssl_key AS private_key")
        if not names["certificate"]:
            return ""
        certificate = self._data / names["certificate"]
        try:
            changed_ns = [(self._data / name).stat().st_ctime_ns for name in names.values() if name]
        except OSError as error:
            return f"ssl_cert or ssl_key cannot be used ({error_text(error)}). Restore the file before the next start"
        if changed_ns != self._tried:
            self._refusal = self._reload()
            self._tried = changed_ns
        if self._refusal:
            return f"the server cannot load {certificate} ({self._refusal}). Check its permissions and ssl_key"
        return expiry_warning(certificate)

    def _reload(self) -> str:
        """Return why the server keeps its previous certificate, or "" if it has loaded the files."""
        try:
            self._session.query("FLUSH LOCAL SSL")
        except SqlError as error:
            if not error.is_answer:
                raise
            return error.message
        return ""
