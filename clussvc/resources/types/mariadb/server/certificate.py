"""The server's TLS certificate (ssl_cert): reloading after a renewal, and the warning before it expires."""

from __future__ import annotations

from clussvc.plugin.data_warnings import expiry_warning
from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server.session import Session, SqlError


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
            return f"ssl_cert or ssl_key cannot be used ({error}). Restore the file before the next start"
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
