"""Keeps every part of the service on the node's current keys and certificates."""

from __future__ import annotations

from collections.abc import Callable

import structlog

from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.consensus.transport.key_ring import KeyRing
from clussvc.model.records import Author
from clussvc.resources.types.nlb.host.manager import NlbHostManager
from clussvc.service.admin_backend import AdminBackend
from clussvc.service.pki.certificates import CertificateManager
from clussvc.service.pki.issuer import Issuer
from clussvc.service.pki.key_rotation import KeyManager
from clussvc.service.runtime import Runtime
from clussvc.service.wiring.network import Network
from clussvc.setup.node_config import NodeConfig

log = structlog.get_logger()


class Credentials:
    """The key ring in use, the cipher of the quorum disk, and the renewal of certificates."""

    def __init__(
        self,
        file: NodeConfig,
        runtime: Runtime,
        backend: AdminBackend,
        ring: KeyRing,
        *,
        keys: KeyManager,
        issuer: Issuer,
        network: Network,
        balancers: NlbHostManager,
        report_problem: Callable[[str], None],
    ) -> None:
        """Give ``ring`` to all its users."""
        self._runtime = runtime
        self._issuer = issuer
        self._network = network
        self._balancers = balancers
        self._report_problem = report_problem
        self.certificates = CertificateManager(
            file.keys,
            issuer.authority,
            query_peers=network.authorities_of_peers,
            may_renew_authority=self._may_renew_authority,
            use=lambda _: self.use(keys.read()),
            lock=keys.lock,
            warn=self._warn_of_certificate,
            announce=lambda message: backend.audit("certificate", message, Author(), warning=True),
            console_certificate=self._console_certificate,
        )
        self.disk_cipher = KeyRingCipher(ring.known_secrets)
        self.in_use: KeyRing | None = None
        self.use(ring)

    def use(self, ring: KeyRing) -> None:
        """Switch to new keys. Remote administration, the console and the monitors read the files on each use
        instead.
        """
        if ring == self.in_use:
            return
        self._network.use_keys(ring, previous=self.in_use)
        self._issuer.authority = self.certificates.authority = ring.authority
        self._balancers.use_secrets(ring.files["heartbeat.key"], ring.files["other.key"])
        self.disk_cipher.use_secrets(ring.known_secrets)
        self.in_use = ring

    def _console_certificate(self) -> str:
        config = self._runtime.core.config
        return config.setting("ConsoleCertificate") if config else ""

    def _may_renew_authority(self) -> bool:
        view = self._runtime.core_view
        return self._runtime.core.config is not None and view.holds_quorum and view.coordinator == view.node

    def _warn_of_certificate(self, problem: str) -> None:
        log.warning("certificate.ends", because=problem)
        if self._runtime.core.config is not None and self._runtime.core_view.holds_quorum:
            self._report_problem(problem)
