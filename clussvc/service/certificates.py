"""The certificates of a running node: renewed long before they end, without a restart, and looked after by nobody.

Every node has the authority's key, so each renews its own certificate by itself. The authority's own certificate has to
be the same on all nodes, since a join token names it by its fingerprint. So the coordinator alone makes a new one, and
the others fetch it: the question that joining machines ask is answered by every member. It keeps the authority's key,
so old and new vouch for the same certificates, and it does not matter who changes first.

Releases below level 1 know nothing of this, and take a token of a node with another certificate for that of another
cluster. As long as one may take part, the authority's certificate stays as it is.

A clock that is wrong does no harm: certificates are only ever exchanged for ones that end later.
"""

from __future__ import annotations

import datetime
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager
from itertools import chain, repeat
from pathlib import Path
from typing import Final

import structlog

from clussvc.comms.authority import VALID_DAYS, Authority, KeyPair, certificates_in, ends, today
from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError

RENEW_BELOW: Final = datetime.timedelta(days=VALID_DAYS // 3)
"""More than three years before the end: whatever keeps a certificate from being renewed can be found meanwhile."""

WARN_BELOW: Final = datetime.timedelta(days=365)
LOOK_S: Final = 6 * 3600.0
FOUND_OTHERS_S: Final = 60.0
"""The first look is at the start; the second one comes so much later, when the node has found the others."""

log = structlog.get_logger()


class CertificateKeeper:
    """Looks after ``ca.pem`` and ``node.pem`` in a thread of its own."""

    def __init__(
        self,
        keys: Path,
        authority: Authority,
        *,
        ask_others: Callable[[], Iterable[bytes]],
        may_succeed: Callable[[], bool],
        use: Callable[[Authority], None],
        warn: Callable[[str], None],
        lock: AbstractContextManager[object] | None = None,
    ) -> None:
        """``ask_others`` gives the authority's certificate (PEM) as other members have it; ``may_succeed`` says whether
        this node is the one to make a new one now; ``use`` is called when the files have changed; ``warn`` tells people
        of a certificate that ends soon although it should have been renewed; ``lock`` is held while files change."""
        self._lock = lock or threading.Lock()
        self.authority = authority
        self._keys = keys
        self._ask_others = ask_others
        self._may_succeed = may_succeed
        self._use = use
        self._warn = warn
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="certificates", daemon=True)

    def start(self) -> None:
        """Look now, and then every few hours."""
        self._thread.start()

    def stop(self) -> None:
        """Look no more; what is under way ends by itself."""
        self._stopping.set()

    def ends(self) -> Mapping[str, datetime.datetime]:
        """When this node's certificate and that of the authority end."""
        return {"node": ends(self._own.read_bytes()), "authority": ends(self.authority.pair.certificate)}

    def look(self) -> None:
        """Renew what is due, and warn of what could not be renewed."""
        trouble = ""
        try:
            others = list(self._ask_others())
            with self._lock:
                changed = self._follow_authority(others)
                if self._renew_own() or changed:
                    self._use(self.authority)
        except (ClusterError, OSError) as error:
            trouble = str(error)
            log.warning("certificate.not-renewed", because=trouble)
        for whose, end in self.ends().items():
            if end - today() < WARN_BELOW:
                why = trouble or "it is renewed when every node runs this release and 'cluster /upgrade' was given"
                self._warn(f"the certificate of the {whose} ends on {end:%Y-%m-%d}: {why}")

    def _run(self) -> None:
        for pause_s in chain((0.0, FOUND_OTHERS_S), repeat(LOOK_S)):
            if self._stopping.wait(pause_s):
                return
            try:
                self.look()
            except (ClusterError, OSError) as error:
                # Files that cannot be read now; nothing depends on them before the next look.
                log.warning("certificate.not-seen", because=str(error))

    def _follow_authority(self, others: Iterable[bytes]) -> bool:
        """Take over the newest certificate of the authority that anybody has, or make one; whether it is a new one."""
        before = self.authority
        for known in others:
            if self.authority.is_succeeded_by(known):
                pair = KeyPair(certificate=known, key=self.authority.pair.key)
                self.authority = Authority(cluster_id=self.authority.cluster_id, pair=pair)
        if _due(self.authority.pair.certificate) and self._may_succeed():
            self.authority = self.authority.renewed()
        if self.authority is before:
            return False
        try:
            write_whole(self._keys / "ca.pem", self.authority.pair.certificate, mode=0o600)
        except ClusterError:
            self.authority = before
            raise
        log.info("certificate.renewed", whose="authority", ends=str(self.ends()["authority"].date()))
        return True

    def _renew_own(self) -> bool:
        own = self._own.read_bytes()
        if not _due(own):
            return False
        first, *links = certificates_in(own)
        write_whole(self._own, self.authority.renew(first) + b"".join(links), mode=0o600)
        log.info("certificate.renewed", whose="node", ends=str(self.ends()["node"].date()))
        return True

    @property
    def _own(self) -> Path:
        return self._keys / "node.pem"


def _due(certificate: bytes) -> bool:
    return ends(certificate) - today() < RENEW_BELOW
