"""Certificate renewal: a running node renews its certificates automatically, long before they expire.

Every node has the key of the certificate authority (CA), so each renews its own certificate. The CA certificate must be
the same on all nodes, because a join token identifies it by fingerprint. Only the coordinator renews it, and the other
nodes fetch it with the request that joining machines use, which every member answers. The CA key stays the same, so the
old and new CA certificates validate the same certificates, and the order of the switch does not matter.

A wrong clock does no harm, because a certificate is only ever replaced by one that expires later.

Renewal is certificate rotation with unchanged keys. :mod:`clussvc.service.pki.key_rotation` replaces the keys too.
"""

from __future__ import annotations

import datetime
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final

import structlog

from clussvc.consensus.transport.authority import VALID_DAYS, Authority, KeyPair, certificates_in, expiry_of, today
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.facts.changes.audit_entries import AuthorityRenewed
from clussvc.service.pki.console_certificate import console_certificate_problem
from clussvc.system.files import write_atomically

RENEW_BELOW: Final = datetime.timedelta(days=VALID_DAYS // 3)
"""Remaining validity below which a certificate is renewed. It is more than three years, which leaves time to find
whatever prevents a renewal.
"""

WARN_BELOW: Final = datetime.timedelta(days=365)
POLL_S: Final = 20.0
CHECK_INTERVAL: Final = datetime.timedelta(hours=6)
"""It is measured by the date, which also advances while a machine is suspended or when its clock is set."""
SECOND_CHECK: Final = datetime.timedelta(minutes=1)
"""Delay of the second check. The first runs at start-up, before the node has found its peers."""

log = structlog.get_logger()


class CertificateManager:
    """Renews ``ca.pem`` and ``node.pem`` in a background thread."""

    def __init__(
        self,
        keys: Path,
        authority: Authority,
        *,
        query_peers: Callable[[], Iterable[bytes]],
        may_renew_authority: Callable[[], bool],
        use: Callable[[Authority], None],
        warn: Callable[[str], None],
        announce: Callable[[str], None],
        console_certificate: Callable[[], str],
        lock: AbstractContextManager[object] | None = None,
    ) -> None:
        """``query_peers`` returns the CA certificates (PEM) of the other members. ``may_renew_authority`` returns
        whether this node should renew the CA certificate now. ``use`` is called after the files have changed. ``warn``
        reports a certificate that expires soon although it should have been renewed. ``announce`` reports that this
        node has renewed the CA certificate. ``console_certificate`` returns the value of that setting. ``lock`` is
        held while files change.
        """
        self._lock = lock or threading.Lock()
        self.authority = authority
        self._keys = keys
        self._query_peers = query_peers
        self._may_renew_authority = may_renew_authority
        self._use = use
        self._warn = warn
        self._announce = announce
        self._console_certificate = console_certificate
        self.problem = ""
        """A warning about a certificate that the administrator has to renew."""
        self._checked: datetime.datetime | None = None
        self._pause = SECOND_CHECK
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="certificates", daemon=True)

    def start(self) -> None:
        """Check now, and then every few hours."""
        self._thread.start()

    def stop(self) -> None:
        """Stop checking. A check in progress runs to its end."""
        self._stopping.set()

    def expiry_dates(self) -> Mapping[str, datetime.datetime]:
        """Return the expiry dates of this node's certificate and of the CA certificate."""
        return {"node": expiry_of(self._own.read_bytes()), "authority": expiry_of(self.authority.pair.certificate)}

    def check(self) -> None:
        """Renew the certificates that are due, and warn about those that could not be renewed."""
        problem = ""
        try:
            others = list(self._query_peers())
            with self._lock:
                changed = self._update_authority(others)
                if self._renew_own() or changed:
                    self._use(self.authority)
        except (ClusterError, OSError) as error:
            problem = error_text(error)
            log.warning("certificate.not-renewed", because=problem)
        for whose, end in self.expiry_dates().items():
            if end - today() < WARN_BELOW:
                reason = problem or "the coordinator renews it while the cluster has quorum"
                self._warn(f"the certificate of the {whose} expires on {end:%Y-%m-%d}: {reason}")

    def poll(self, now: datetime.datetime) -> None:
        """Update ``problem``, and run the check if it is due."""
        self.problem = console_certificate_problem(self._console_certificate(), now)
        if self._checked is not None:
            if abs(now - self._checked) < self._pause:
                return
            self._pause = CHECK_INTERVAL
        self._checked = now
        self.check()
        if WARN_BELOW < expiry_of(self.authority.pair.certificate) - now < RENEW_BELOW:
            self._pause = SECOND_CHECK  # The coordinator is about to renew it, and join tokens name the new one.

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                self.poll(datetime.datetime.now(datetime.UTC))
            except (ClusterError, OSError) as error:
                # The files are unreadable at the moment; nothing depends on them before the next check.
                log.warning("certificate.not-seen", because=error_text(error))
            self._stopping.wait(POLL_S)

    def _update_authority(self, others: Iterable[bytes]) -> bool:
        """Adopt the newest CA certificate of any node, or renew it. Returns whether it has changed."""
        before = self.authority
        for known in others:
            if self.authority.is_succeeded_by(known):
                pair = KeyPair(certificate=known, key=self.authority.pair.key)
                self.authority = Authority(cluster_id=self.authority.cluster_id, pair=pair)
        renews = _due(self.authority.pair.certificate) and self._may_renew_authority()
        if renews:
            self.authority = self.authority.renewed()
        if self.authority is before:
            return False
        try:
            write_atomically(self._keys / "ca.pem", self.authority.pair.certificate, mode=0o600)
        except ClusterError:
            self.authority = before
            raise
        log.info("certificate.renewed", whose="authority", ends=str(self.expiry_dates()["authority"].date()))
        if renews:
            old_expiry = f"{expiry_of(before.pair.certificate):%Y-%m-%d}"
            self._announce(AuthorityRenewed(path=str(self._keys / "ca.pem"), old_expiry=old_expiry))
        return True

    def _renew_own(self) -> bool:
        own = self._own.read_bytes()
        if not _due(own):
            return False
        first, *links = certificates_in(own)
        write_atomically(self._own, self.authority.renew(first) + b"".join(links), mode=0o600)
        log.info("certificate.renewed", whose="node", ends=str(self.expiry_dates()["node"].date()))
        return True

    @property
    def _own(self) -> Path:
        return self._keys / "node.pem"


def _due(certificate: bytes) -> bool:
    return expiry_of(certificate) - today() < RENEW_BELOW
