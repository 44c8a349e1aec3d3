"""Creates the parts of a service, and connects them to each other.

A part is given those that exist before it. One that comes later is reached through a lambda or a method of
:class:`Parts`, which is not called before the service starts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path

from clussvc.consensus.devices.file_share_witness import WitnessWriter
from clussvc.consensus.transport.stream_tcp import StreamCallbacks
from clussvc.consensus.transport.wire import FrameKind
from clussvc.model.ids import NodeId
from clussvc.model.patching.runs import PATCH_TOPIC
from clussvc.model.properties.listeners import LISTENERS_TOPIC
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.self_fencing import SELF_FENCING_TOPIC
from clussvc.resources.types.nlb.host.manager import NlbHostManager
from clussvc.service.admin_backend import AdminBackend, Components
from clussvc.service.agents.server import AgentServer
from clussvc.service.connections.worker import ConnectionResetter
from clussvc.service.hot_restart import Handover, HotRestart
from clussvc.service.pki.issuer import Issuer
from clussvc.service.pki.key_files import read_authority
from clussvc.service.pki.key_rotation import KeyManager
from clussvc.service.queries.clocks import NodeClocks
from clussvc.service.queries.node_query import NodeQueries
from clussvc.service.queries.probes import second_copy_watch
from clussvc.service.queries.quorum import QuorumQueries
from clussvc.service.runtime import Inbox, Runtime, SystemClock
from clussvc.service.start_flags import StartFlags
from clussvc.service.wiring.administration import Administration
from clussvc.service.wiring.credentials import Credentials
from clussvc.service.wiring.data_directory import DataDirectory
from clussvc.service.wiring.fencing import Fencing
from clussvc.service.wiring.first_core import make_core
from clussvc.service.wiring.heartbeats import HeartbeatExchange
from clussvc.service.wiring.membership_guard import MembershipGuard
from clussvc.service.wiring.monitors import Monitors
from clussvc.service.wiring.network import Network
from clussvc.service.wiring.node_file import node_file_notice
from clussvc.service.wiring.priority import Priority
from clussvc.service.wiring.records import Records
from clussvc.service.wiring.replicated_log import ReplicatedLog
from clussvc.service.wiring.restarter import Restarter
from clussvc.service.wiring.shortcomings import Shortcomings
from clussvc.service.wiring.type_workers import TypeWorkers
from clussvc.service.workers.forced_quorum import ForcedQuorumRecorder
from clussvc.service.workers.gap_filler import GAP_TOPIC, GapFiller
from clussvc.service.workers.health_probe import HealthProber, count_processes, others_can_write
from clussvc.service.workers.host_commands import HostCommandKeeper
from clussvc.service.workers.permits import PERMIT_TOPIC, PermitKeeper
from clussvc.service.workers.sampler import node_sampler
from clussvc.service.workers.sign_of_life import SignOfLife
from clussvc.service.workers.witness import WitnessManager
from clussvc.setup.bootstrap import Bootstrap
from clussvc.setup.join_handler import JoinHandler
from clussvc.setup.node_config import NodeConfig
from clussvc.system.masking import redact_with


class Parts:
    """Every part of one service. :mod:`clussvc.service.daemon` starts and stops them."""

    def __init__(
        self,
        config_path: Path,
        file: NodeConfig,
        bootstrap: Bootstrap,
        flags: StartFlags,
        *,
        lost_log: str,
        handover: Handover | None,
        force_quorum: Callable[[], None],
    ) -> None:
        """Open all adapters without sending or starting anything. Raises ClusterError."""
        self._config_path = config_path
        self._node_config = file
        self._flags = flags
        self._clock = SystemClock()
        self._started_ms = self._clock.now_ms()
        self._node = NodeId(file.node_id)
        self._inherits_monitors = handover is not None
        self.data = DataDirectory(file, bootstrap, handover)
        self.timing = self.data.first_timing
        """The timing in use. Only the core thread replaces it."""
        self.shortcomings = Shortcomings()
        self.priority = Priority(self.shortcomings)
        self._open_core(bootstrap, resumes=handover is not None, lost_log=bool(lost_log))
        self._open_backend(bootstrap)
        self._open_resources()
        self._open_tie_breakers()
        self._open_network(handover.heartbeats if handover else 0)
        self._open_permits()
        self._open_credentials()
        self._open_log(bootstrap, lost_log)
        self._open_heartbeats()
        self._open_hot_restart(handover)
        self._open_administration()
        self._attach_backend(force_quorum)

    def _open_core(self, bootstrap: Bootstrap, *, resumes: bool, lost_log: bool) -> None:
        file = self._node_config
        inbox = Inbox()
        self._sign_of_life = SignOfLife(
            self._clock, self.data.boot, lambda: self.runtime.core.outage, lambda: self.runtime.holds_quorum()
        )
        self.health_probe: HealthProber = HealthProber(
            file.run,
            unreached=lambda: self.network.streams.unreachable(),
            is_member=self._is_member,
            notify=inbox.put,
            record=self._sign_of_life.compose,
            clones=lambda: self.network.clones(),
            is_replaceable=lambda: others_can_write(self.runtime.core.config, self.runtime.core_view),
            processes=lambda: count_processes(self.runtime.core.config, file.run),
        )
        core = make_core(file, bootstrap, self.data, self._clock, self.health_probe, resumes=resumes, lost_log=lost_log)
        self.runtime: Runtime = Runtime(
            core=core,
            inbox=inbox,
            clock=self._clock,
            store=self.data.database,
            log_record=lambda entry: self.records.log_entry(entry),
            take_heartbeats=lambda: self.heartbeats.receive(),
            recorded_index=self.data.recorded_index,
        )
        self.records: Records = Records(
            self.runtime, self._flags, self.health_probe, lambda: self.backend.view(), file.run
        )
        self.forced_quorum = ForcedQuorumRecorder(file, self.runtime)

    def _open_backend(self, bootstrap: Bootstrap) -> None:
        file = self._node_config
        self.backend: AdminBackend = AdminBackend(self.runtime, file, self._clock, self._flags.observer_flag)
        self._keys = KeyManager(file, lambda ring: self.credentials.use(ring))
        self._issuer = Issuer(self.backend, read_authority(file.keys, file.cluster_id), self._clock)
        self.join_handler = JoinHandler(access=self.backend, keys=self._keys.locked, clock=self._clock)
        self.guard = MembershipGuard(
            file,
            bootstrap,
            self.runtime,
            self.data.rollback,
            is_observer=bool(self._flags.observer_flag),
            log_may_know=lambda node: self.replicated_log.manager.may_know(node),
        )

    def _open_resources(self) -> None:
        file = self._node_config
        self.types = TypeWorkers(file, self.runtime)
        self.monitors = Monitors(
            file,
            self.runtime,
            timing=lambda: self.timing,
            uses_sysrq=lambda: self.fencing.self_fencing.monitors_use_sysrq(),
            inherits=self._inherits_monitors,
        )
        self.second_copies = second_copy_watch(self.backend, self.types.background_inspector, file)

    def _open_tie_breakers(self) -> None:
        """Create the parts that resolve a split brain: fencing and the witness."""
        file = self._node_config
        boot = self.data.boot
        self.fencing: Fencing = Fencing(
            file, self.runtime, self._sign_of_life, self.health_probe, boot=boot, timing=lambda: self.timing
        )
        self._witness_writer = WitnessWriter(node=self._node, boot=boot)
        self.witness = WitnessManager(
            file.cluster_id, self._witness_writer, self.runtime.inbox.put, lambda: self.runtime.core.config
        )

    def _open_network(self, heartbeats_sent: int) -> None:
        async def on_join(request: bytes) -> bytes:
            return await asyncio.to_thread(self.join_handler.answer, request)

        callbacks = StreamCallbacks(
            on_message=lambda sender, kind, payload: self.replicated_log.manager.receive(sender, kind, payload),
            on_connected=self._peer_connected,
            on_disconnected=self._peer_disconnected,
            on_join=on_join,
            is_evicted=self.guard.has_evicted,
            on_unknown=self.guard.handle_unknown_caller,
            answer_unknown=lambda node: self.permits.answer_evicted(NodeId(node)),
            on_evicted=lambda node: self.guard.handle_eviction(f"node {node}"),
            on_addresses=lambda node, announcement: self.network.handle_announcement(node, announcement),
            on_connections=lambda node, message: self.connections.receive(node, message),
            on_query=lambda query: self._queries.answer(query),
        )
        self.network: Network = Network(
            self._node_config,
            self.runtime,
            callbacks,
            boot=self.data.boot,
            heartbeats_sent=heartbeats_sent,
            timing=self.timing,
            authority=self._issuer.authority.pair.certificate,
            keys_in_use=lambda: self.credentials.in_use,
            on_peers_changed=self.health_probe.poll_now,
        )
        self.connections: ConnectionResetter = ConnectionResetter(
            self._node,
            may_act=lambda: self._is_member() and self.runtime.holds_quorum(),
            connect=lambda node: self.network.streams.open_channel(node, FrameKind.CONNECTIONS),
        )

    def _open_permits(self) -> None:
        is_reverted = bool(self.data.rollback.reverted_reason)
        self.permits: PermitKeeper = PermitKeeper(
            self._node,
            self._node_config.data / "permit.json",
            tls=lambda: self.network.announcer.tls,
            is_member=self._is_member,
            notify=self.runtime.inbox.put,
            started_farms=lambda: self.host_commands.started_farms(),
            is_reverted=is_reverted,
        )
        self.host_commands: HostCommandKeeper = HostCommandKeeper(
            self.backend, self._node_config.data / "host-commands.json", self.permits.permit, is_reverted=is_reverted
        )
        if self.data.stored is not None:
            self.permits.update_config(*self.data.stored)

    def _open_credentials(self) -> None:
        ring = self._keys.read()
        self.balancers = NlbHostManager(self.backend, self._node_config.run, ring.first_secret, self.permits)
        self.credentials: Credentials = Credentials(
            self._node_config,
            self.runtime,
            self.backend,
            ring,
            keys=self._keys,
            issuer=self._issuer,
            network=self.network,
            balancers=self.balancers,
            report_problem=self.records.report_problem,
        )

    def _open_log(self, bootstrap: Bootstrap, lost_reason: str) -> None:
        self.replicated_log: ReplicatedLog = ReplicatedLog(
            self._node_config,
            bootstrap,
            self._flags,
            self.data,
            self.runtime,
            lost_reason=lost_reason,
            started_ms=self._started_ms,
            cipher=self.credentials.disk_cipher,
            send=self.network.streams.send,
            timing=lambda: self.timing,
            slow_sync_ms=lambda: self.health_probe.slow_sync_ms,
        )

    def _open_heartbeats(self) -> None:
        runtime = self.runtime
        self.heartbeats: HeartbeatExchange = HeartbeatExchange(
            runtime,
            self.network,
            self.replicated_log,
            self.guard,
            self.priority,
            boot=self.data.boot,
            timing=lambda: self.timing,
            feed_watchdog=self.fencing.self_fencing.feed_watchdog,
        )
        self.sampler = node_sampler(
            lambda: runtime.core.config, self.heartbeats.round_trips, self._clock.now_ms, runtime.holds_quorum
        )

    def _open_hot_restart(self, handover: Handover | None) -> None:
        self._hot_restart = HotRestart(self.backend, self._node_config, self._clock, handover, self._restart_objection)
        self.restarter = Restarter(
            self._hot_restart, self.runtime, self.monitors.supervisor, self.network, boot=self.data.boot
        )
        if handover is not None:
            self.restarter.resume(handover, self.backend.installed_files)

    def _open_administration(self) -> None:
        file = self._node_config
        self.administration = Administration(file, self.backend, self._clock)
        self.agents = AgentServer(self.backend, file.run)
        self.gap_filler = GapFiller(self.backend, self.data.database.fill_gap, self.data.history_conversion.step)
        round_trips = self.heartbeats.round_trips
        of_quorum = QuorumQueries(
            self.backend, file, self._witness_writer, lambda: round_trips.medians_ms(self._clock.now_ms())
        )
        topics = {
            "keys": self._keys.answer,
            "restart": self._hot_restart.answer,
            **of_quorum.topics,
            "nlb": self.balancers.answer,
            "http-api": self.administration.console.http_api_state,
            LISTENERS_TOPIC: self.administration.answer_listeners,
            "samples": self.sampler.answer,
            SELF_FENCING_TOPIC: self.fencing.self_fencing.answer,
            PERMIT_TOPIC: self.permits.answer,
            GAP_TOPIC: self.gap_filler.answer,
            PATCH_TOPIC: self.administration.answer_patch,
        }
        self._queries: NodeQueries = NodeQueries(
            self.backend, file, self.types.inspector, topics, self.types.readiness.check_now
        )
        redact_with(lambda: self.runtime.secrets.redactor)

    def _attach_backend(self, force_quorum: Callable[[], None]) -> None:
        self.backend.attach(
            Components(
                audit=self.administration.audit,
                balancers=self.balancers,
                certificates=self.credentials.certificates,
                clocks=NodeClocks(lambda: self._queries.inquire({"topic": "clock"}, ()), self._clock),
                connections=self.connections,
                console=self.administration.console,
                fencing=self.fencing.devices,
                force_quorum=force_quorum,
                heartbeats=self.network.heartbeats,
                host_commands=self.host_commands,
                inspector=self.types.inspector,
                type_problems=self.types.problems,
                issuer=self._issuer,
                keys=self._keys,
                logs=self.replicated_log.manager,
                monitors=self.monitors.supervisor,
                native=self.network.native,
                notifier=self.records.notifier,
                queries=self._queries,
                shortcomings=self._current_shortcomings,
                streams=self.network.streams,
                witness_writer=self._witness_writer,
            )
        )

    # --- Callbacks that span several parts ----------------------------------------------------------------------------

    def _is_member(self) -> bool:
        return self.runtime.core.phase is NodePhase.MEMBER

    def _peer_connected(self, node: int) -> None:
        self.replicated_log.manager.peer_connected(node)
        self.health_probe.poll_now()

    def _peer_disconnected(self, node: int) -> None:
        self.replicated_log.manager.peer_disconnected(node)
        self.health_probe.poll_now()

    def _restart_objection(self) -> str:
        return (
            node_file_notice(self._config_path, self._node_config)
            or self.backend.installed_files.problem
            or self.data.rollback.reverted_reason
        )

    def _current_shortcomings(self) -> tuple[str, ...]:
        """Return the warnings from start-up, followed by the current problems of the parts."""
        config = self.runtime.core.config
        problems = (
            self.replicated_log.recovery_problem,
            self.network.announcer.problem,
            self.administration.metrics.problem,
            self.credentials.certificates.problem,
            self.backend.installed_files.problem,
            self._keys.problem,
            self._hot_restart.problem,
            node_file_notice(self._config_path, self._node_config),
            *self.network.address_problems(),
            *(self.records.notifier.problems(config) if config is not None else ()),
            *self.connections.problems(),
        )
        return self.shortcomings.followed_by(problems)
