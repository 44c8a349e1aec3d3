"""The servers through which a node is administered, and the workers that act on administrators' behalf."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc.admin.metrics.switch import MetricsSwitch
from clussvc.admin.server import AdminServer
from clussvc.admin.serving.tls_port import TlsSettings
from clussvc.consensus.transport.named_certificate import load_named_certificate
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.properties.listeners import CONSOLE, METRICS
from clussvc.plugin.replica_admin.restore_tests.scheduler import RestoreTestScheduler
from clussvc.rollouts.patching.node.scheduler import PatchScheduler
from clussvc.service.admin_backend import AdminBackend
from clussvc.service.queries.listeners import answer_listeners
from clussvc.service.runtime import SystemClock
from clussvc.service.workers.audit import AuditTrail
from clussvc.service.workers.console import ConsoleManager
from clussvc.service.workers.listener_watch import ListenerWatch
from clussvc.service.workers.operations import OperationWorker
from clussvc.service.workers.volume_repair import VolumeRepairWorker
from clussvc.setup.node_config import NodeConfig
from clussvc.system.service_log.log import record_to_log


class Administration:
    """The admin API, the metrics, the web console, the audit trail, and the schedulers of operations."""

    def __init__(self, file: NodeConfig, backend: AdminBackend, clock: SystemClock) -> None:
        self._node_config = file
        self._backend = backend
        self._server = AdminServer(backend, file.socket, _tls_settings(file))
        self.metrics = MetricsSwitch(backend, file.addresses[0])
        self.console = ConsoleManager(file)
        has_failed = {CONSOLE: lambda: bool(self.console.problem), METRICS: lambda: bool(self.metrics.problem)}
        self._listener_watch = ListenerWatch(backend, NodeId(file.node_id), file.addresses[0], has_failed)
        self.audit = AuditTrail(backend, clock, record_to_log)
        self._operations = OperationWorker(backend)
        self._volume_repair = VolumeRepairWorker(backend)
        self._patch_scheduler = PatchScheduler(backend)
        self._restore_tests = RestoreTestScheduler(backend)

    def start(self) -> None:
        """Open the admin API. Everything else starts when a configuration asks for it. Raises ClusterError."""
        self._server.start()

    def use_stored_config(self, config: Config) -> None:
        """Act on the configuration that the node starts with. The metrics receive it separately."""
        self._operations.update_config(config)
        self._volume_repair.update_config(config)
        self._patch_scheduler.update_config(config)
        self._restore_tests.update_config(config)
        self._server.update_config(config)
        self.console.update_config(config)
        self.console.sessions.on_config(config)
        self._listener_watch.update_config(config)

    def update_config(self, config: Config) -> None:
        """Act on a new configuration."""
        self.metrics.on_config(config)
        self._server.update_config(config)
        self.console.update_config(config)
        self._listener_watch.update_config(config)
        self.audit.update_config(config)
        self._operations.update_config(config)
        self._volume_repair.update_config(config)
        self._patch_scheduler.update_config(config)
        self._restore_tests.update_config(config)

    def stop(self) -> None:
        """Stop the schedulers, and then the servers."""
        self._operations.stop()
        self._volume_repair.stop()
        self._patch_scheduler.stop()
        self._restore_tests.stop()
        self._listener_watch.stop()
        self._server.stop()
        self.metrics.stop()
        self.console.stop()

    def answer_listeners(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Answer the node query about a new port or certificate."""
        return answer_listeners(question, self._node_config.addresses[0], (self.console.port, self.metrics.port))

    def answer_patch(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Answer the node query of a patch run."""
        from clussvc.rollouts.patching.node.jobs import answer_patch

        return answer_patch(self._backend, self._node_config.data / "patch", question)


def _tls_settings(file: NodeConfig) -> TlsSettings | None:
    if not file.admin_port:
        return None
    return TlsSettings(
        host=file.addresses[0],
        port=file.admin_port,
        certificate=file.keys / "node.pem",
        key=file.keys / "node.key",
        authority=file.keys / "ca.pem",
        load_named=lambda context, hosts: load_named_certificate(file.keys, context, hosts),
    )
