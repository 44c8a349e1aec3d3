"""The cluster service daemon: wires the node core to its adapters, and handles start-up, SIGTERM and shutdown.

It runs in the foreground and does not use sd_notify or socket activation.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import structlog

from clussvc.admin.metrics.switch import MetricsSwitch
from clussvc.admin.server import AdminServer, TlsSettings
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.consensus.devices.file_share_witness import WitnessWriter
from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.consensus.engines import LogEngine
from clussvc.consensus.log_manager import LogFactory, LogManager
from clussvc.consensus.raft.protocol.link import CommittedEntryLost
from clussvc.consensus.state_machine import EarlierFormat
from clussvc.consensus.transport.heartbeats import HeartbeatNetwork, PayloadWriter
from clussvc.consensus.transport.interfaces import InterfaceWatcher
from clussvc.consensus.transport.key_ring import KeyRing
from clussvc.consensus.transport.named_certificate import load_named_certificate
from clussvc.consensus.transport.presence import PresenceProber
from clussvc.consensus.transport.reconnect import Reconnector
from clussvc.consensus.transport.request import fetch_authorities
from clussvc.consensus.transport.stream_tcp import StreamCallbacks, StreamTransport
from clussvc.consensus.transport.wire import FrameKind
from clussvc.core.actions import (
    AddLogMember,
    CommandMonitor,
    FenceNode,
    FenceSelf,
    ForgetLeader,
    LogRecord,
    PeerAddress,
    PingNetworks,
    PrepareLastWill,
    Propose,
    ReleaseQuorumDisk,
    RemoveLogMember,
    ResignLeadership,
    SeekQuorumDisk,
    SendPadding,
    SendQuorumChange,
    SetPeers,
    StartMonitor,
    StopMonitor,
    SwitchLog,
    UnfenceSelf,
    UseQuorum,
    UseTiming,
    UseWitnessDecision,
    WatchWitness,
)
from clussvc.core.events import (
    Committed,
    ConfigInstalled,
    FromLog,
    InterfacesChanged,
    MonitorReported,
    ProposalFailed,
    ProposalFailure,
)
from clussvc.core.node import NodeCore
from clussvc.migrations.dismissal import dismissing_snapshot
from clussvc.migrations.start.conversion import require_conversion
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitor_messages import MonitorDied, MonitorReport
from clussvc.model.patching.runs import PATCH_TOPIC
from clussvc.model.ports.proposals import Outcome, OutcomeKind
from clussvc.model.quorum import Quorum
from clussvc.model.records import Author, HistoryEntry
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.monitor.client.leftovers import release_leftovers, running_leftovers
from clussvc.monitor.client.supervisor import MonitorSupervisor, on_steady_clock
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors, mark_clean, mark_dirty, monitor_directory
from clussvc.monitor.fencing.machine import Machine
from clussvc.plugin.monitor_link.connection import MonitorClient, OutsideRelease
from clussvc.plugin.replica_admin.restore_tests.scheduler import RestoreTestScheduler
from clussvc.quorum.disk.messages import Diverged
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat, remembered_later_boot
from clussvc.quorum.membership.heartbeat_sender import SendHeartbeats
from clussvc.quorum.membership.peer_addresses import Endpoint
from clussvc.quorum.membership.peer_progress import PeerProgress, was_reverted_to_single_node
from clussvc.quorum.membership.round_trips import RoundTrips
from clussvc.quorum.membership.self_fencing import SELF_FENCING_TOPIC
from clussvc.quorum.witness import QueryWitness
from clussvc.resources.types.nlb.host.manager import NlbHostManager
from clussvc.rollouts.deployment.node.preparer import Preparer
from clussvc.rollouts.patching.node.scheduler import PatchScheduler
from clussvc.service.admin_backend import AdminBackend, Components
from clussvc.service.agents.server import AgentServer
from clussvc.service.connections.worker import ConnectionResetter
from clussvc.service.hot_restart import Handover, HotRestart, hand_over
from clussvc.service.log_storage import LogContext, LogStorage
from clussvc.service.pki.certificates import CertificateManager
from clussvc.service.pki.issuer import Issuer
from clussvc.service.pki.key_files import load_tls_contexts, read_authority, read_key
from clussvc.service.pki.key_rotation import KeyManager
from clussvc.service.queries.clocks import NodeClocks
from clussvc.service.queries.node_query import NodeQueries
from clussvc.service.queries.probes import second_copy_watch
from clussvc.service.queries.quorum import QuorumQueries
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.service.resource_types.problem_cache import ProblemCache
from clussvc.service.resource_types.readiness_check import ReadinessChecker
from clussvc.service.resource_types.registration import TypeRegistrar
from clussvc.service.runtime import Inbox, Runtime, SystemClock
from clussvc.service.self_fencing.manager import SelfFencing
from clussvc.service.start_flags import GROUP_EVENTS, StartFlags
from clussvc.service.will_writer import WillWriter
from clussvc.service.workers.address_announcer import AddressAnnouncer, handle_announcement
from clussvc.service.workers.audit import AuditTrail
from clussvc.service.workers.console import ConsoleManager
from clussvc.service.workers.data_dir_watch import DataDirWatch
from clussvc.service.workers.disk_eraser import DiskEraser
from clussvc.service.workers.fence_recorder import FenceRecorder
from clussvc.service.workers.fencing import FencingManager, with_suspects
from clussvc.service.workers.gap_filler import GAP_TOPIC, GapFiller
from clussvc.service.workers.health_probe import HealthProber, count_processes, others_can_write
from clussvc.service.workers.notifications import Notifier
from clussvc.service.workers.operations import OperationWorker
from clussvc.service.workers.permits import PERMIT_TOPIC, PermitKeeper
from clussvc.service.workers.sampler import node_sampler
from clussvc.service.workers.sign_of_life import SignOfLife, earlier_outage
from clussvc.service.workers.sweeper import Sweeper
from clussvc.service.workers.witness import WitnessManager
from clussvc.setup.bootstrap import Bootstrap, next_boot, raise_boot, read_bootstrap, read_initial_snapshot
from clussvc.setup.clone_check import mark_clone, refuse_clone
from clussvc.setup.forced_start import read_stored
from clussvc.setup.join_handler import JoinHandler
from clussvc.setup.launcher import is_outside_unit
from clussvc.setup.node_config import NodeConfig, read_node_config
from clussvc.setup.rollback_detection import RollbackDetector, refuse_outdated
from clussvc.state.nodes.fence_levels import device_defect
from clussvc.state.updates import AddJoinToken, ReportNodeFault
from clussvc.system import codec
from clussvc.system.masking import redact_with
from clussvc.system.native import Heartbeats
from clussvc.system.process.priority import REALTIME_BELOW_MS, change_priority, raise_priority
from clussvc.system.process.procfs import machine_up_ms
from clussvc.system.service_log.log import record_to_log

MONITOR_STOP_MS = 5_000
REVERT_DETECTION_LEASES = 6
"""Number of leases for which a peer must have received nothing from a later incarnation of this node, before this node
concludes that it was reverted to a snapshot or backup.
"""

CLONE_OVERLAP_MS = 2_000
"""A node has a clone if two of its boots send heartbeats for this long."""
CLONE_SILENCE_MS = 10_000
"""A clone is forgotten after this silence."""

log = structlog.get_logger()


class ClusterService(Runtime):
    """One complete node: the runtime with all its adapters. :class:`AdminBackend` serves the admin API."""

    def __init__(
        self,
        file: NodeConfig,
        bootstrap: Bootstrap,
        flags: StartFlags | None = None,
        lost_log: str = "",
        handover: Handover | None = None,
    ) -> None:
        """Open all adapters without sending or starting anything. Raises ClusterError.

        ``lost_log`` is the reason why this node's replicated log is unusable, if it has to wait for a new one.
        """
        self._node_config, self._lost_log = file, lost_log
        self._flags = flags or StartFlags()
        self._clock = SystemClock()
        self._started_ms = self._clock.now_ms()
        inbox = Inbox()
        store = self._database = SqliteConfigStore(file.database)
        stored = store.load()
        self._rollback = RollbackDetector(file)
        self._peer_progress, self._highest_known = PeerProgress(), max(bootstrap.members)
        self._data_dir_watch = DataDirWatch(file.data / "lock", self._data_dir_gone)
        boot = self._boot = self._boot_of(stored, handover)
        if stored is None or stored[1].quorum.generation != bootstrap.quorum.generation:
            # The database is only a copy of the log's state. It is empty or belongs to another log generation, so do
            # not use it.
            stored = read_initial_snapshot(file, bootstrap.quorum)
        config = stored[1] if stored else None
        quorum = config.quorum if config else bootstrap.quorum
        timing = config.timing if config else quorum.timing_of(bootstrap.profile)
        self._health_probe = self._make_health_probe(inbox)
        self._open_types()
        self._endpoint = Endpoint(addresses=file.addresses, port=file.port, admin_port=file.admin_port)
        super().__init__(
            core=self._make_core(bootstrap, stored, quorum, timing, resumes=handover is not None),
            inbox=inbox,
            clock=self._clock,
            store=store,
            log_record=self._log_entry,
            take_heartbeats=self._receive_heartbeats,
        )
        self._backend = AdminBackend(self, file, self._clock, self._flags.observer_flag)
        self._keys = KeyManager(file, self._use_keys)
        self._issuer = Issuer(self._backend, read_authority(file.keys, file.cluster_id), self._clock)
        self._monitors = MonitorSupervisor(self._make_monitor, self._handle_monitor_report, stop_ms=MONITOR_STOP_MS)
        self._will = WillWriter(file.run, lambda incarnation: self._native.compose_will(incarnation))
        self._init_state()
        self._timing = timing
        self._second_copies = second_copy_watch(self._backend, self._background_inspector, file)
        self._open_tie_breakers()
        self._open_network(boot, handover.heartbeats if handover else 0)
        self._open_connection_resets()
        self._open_permits(stored)
        self._open_keys()
        self._open_logs(bootstrap, stored, quorum)
        self._open_hot_restart(handover)
        self._open_administration()
        self._attach_backend()
        self._register_actions()

    # --- Construction -------------------------------------------------------------------------------------------------

    def _init_state(self) -> None:
        self._member_changes: dict[NodeId, tuple[str, Outcome]] = {}
        """The outcome of the latest Raft membership change, for each node."""
        self._has_lease_to_lose = False
        self._shortcomings: tuple[str, ...] = ()
        self.config_path: Path | None = None
        """Path of the node configuration file, for detecting changes since the start; None disables that."""
        self.forces_quorum = False
        """Whether the service has stopped in order to force quorum on this node alone."""
        self.needs_conversion = False
        """Whether the service has stopped because its log has delivered an earlier format."""
        self.was_signalled = False
        self.evicted_because = ""
        """A description of the eviction and of who reported it, set once this node learns of it. The node's stored
        state is useless from then on.
        """
        self._peer_addresses: dict[NodeId, tuple[tuple[str, int], ...]] = {}

    def _boot_of(self, stored: tuple[int, Config] | None, handover: Handover | None) -> int:
        if handover is None:
            own = stored[1].nodes.get(NodeId(self._node_config.node_id)) if stored else None
            return next_boot(
                self._node_config, own.boot if own else 0, has_forgotten=bool(self._rollback.reverted_reason)
            )
        found = stored and stored[0], (self._node_config.data / "boot").read_text()
        if self._rollback.reverted_reason or found != (handover.estate.index, str(handover.boot)):
            raise ClusterError(
                "handover-failed", "the data directory was changed during the restart; start the service"
            )
        return handover.boot

    def _open_types(self) -> None:
        node = NodeId(self._node_config.node_id)
        self._inspector = TypeInspector(node_name=self._node_config.node)
        self._background_inspector = TypeInspector(
            node_name=self._node_config.node, background=True, packages=self._inspector.packages
        )
        self._type_problems = ProblemCache(
            self._node_config.node,
            lambda config, call: self._background_inspector.call_hook(config, call, self.secrets.redactor),
            self._inspector.packages,
        )
        self._types = TypeRegistrar(
            node, installed=lambda: self._inspector.installed(self.config()), config=self.config, execute=self.execute
        )
        self._readiness = ReadinessChecker(
            node,
            ready=lambda query: self.secrets.redactor.redact_nested(self._background_inspector.ready(query)),
            config=self.config,
            execute=self.execute,
        )
        self._preparer = Preparer(node, self._node_config.run, self.config, self._readiness.check_now)
        self._sweeper = Sweeper(
            self._node_config.run,
            NodeId(self._node_config.node_id),
            self.config,
            lambda: self._view.phase is NodePhase.MEMBER,
        )

    def _open_tie_breakers(self) -> None:
        """Create the components that resolve a split brain: fencing and the witness."""
        file = self._node_config
        self._fence_recorder = FenceRecorder(lambda note, request: self.execute(note, request=request))
        self._self_fencing = SelfFencing(file, self._boot, Machine(Path("/")), self._clock, self.execute)
        self._fencing = FencingManager(
            self._inbox.put,
            self._silence_of,
            holds_quorum=self.holds_quorum,
            record=self._fence_recorder.record,
            defect=lambda device: device_defect(self.config(), device),
        )
        self._witness_writer = WitnessWriter(node=NodeId(file.node_id), boot=self._boot)
        self._round_trips = RoundTrips(NodeId(file.node_id))
        self._sampler = node_sampler(
            lambda: self._core.config, self._round_trips, self._clock.now_ms, self.holds_quorum
        )
        self._witness = WitnessManager(
            file.cluster_id, self._witness_writer, self._inbox.put, lambda: self._core.config
        )

    def _open_hot_restart(self, handover: Handover | None) -> None:
        files = self._backend.installed_files
        self._hot_restart = HotRestart(
            self._backend,
            self._node_config,
            self._clock,
            handover,
            lambda: self._file_changed or files.problem or self._rollback.reverted_reason,
        )
        if handover is not None:
            self._core.resume(handover.estate)
            self._monitors.resume(handover.ties)
            files.watch_release(handover.monitors_release)
            log.info("service.resumed", incarnation=handover.estate.incarnation)

    def _make_health_probe(self, inbox: Inbox) -> HealthProber:
        self._sign_of_life = SignOfLife(self._clock, self._boot, lambda: self._core.outage, self.holds_quorum)
        return HealthProber(
            self._node_config.run,
            unreached=lambda: self._streams.unreachable(),
            is_member=lambda: self._core.phase is NodePhase.MEMBER,
            notify=inbox.put,
            record=self._sign_of_life.compose,
            clones=self._clones,
            is_replaceable=lambda: others_can_write(self._core.config, self._view),
            processes=lambda: count_processes(self._core.config, self._node_config.run),
        )

    def _make_core(
        self, bootstrap: Bootstrap, stored: tuple[int, Config] | None, quorum: Quorum, timing: Timing, *, resumes: bool
    ) -> NodeCore:
        file, config = self._node_config, stored[1] if stored else None
        own, outage = config.nodes.get(NodeId(file.node_id)) if config else None, None
        if own is not None and not (resumes or self._rollback.reverted_reason):
            outage = earlier_outage(file.run, self._clock, admitted_boot=own.boot, machine_up_ms=machine_up_ms())
        return NodeCore(
            node=NodeId(file.node_id),
            boot=self._boot,
            timing=timing,
            peers=_first_peers(bootstrap, config, file.node_id),
            index=stored[0] if stored else 0,
            config=config,
            now_ms=self._clock.now_ms(),
            quorum=quorum,
            found=(RequestId(file.cluster_id), bootstrap.found) if bootstrap.found else None,
            leftovers=dirty_monitors(file.run),
            still_running=running_leftovers(file.run),
            probe=self._health_probe.first_check(),
            endpoint=self._endpoint,
            outage=outage,
            lost_log=bool(self._lost_log),
        )

    def _register_actions(self) -> None:
        """Assign an adapter to each action of the core."""
        self.register_handlers(
            {
                SetPeers: self._set_peers,
                PingNetworks: lambda action: self._interfaces.ping(action.targets),
                SendHeartbeats: self._renew_heartbeat,
                UseTiming: self._use_timing,
                UseQuorum: lambda action: self._logs.use_quorum(action.quorum),
                SwitchLog: self._logs.change,
                SendQuorumChange: self._logs.send_change_notice,
                PrepareLastWill: lambda action: self._will.set_incarnation(action.incarnation),
                ResignLeadership: lambda action: self._logs.resign(action.successor),
                SendPadding: lambda action: self._streams.send_padding(action.peers),
                ForgetLeader: lambda action: self._logs.forget_leader(int(action.node)),
                SeekQuorumDisk: self._logs.contest,
                ReleaseQuorumDisk: lambda action: self._logs.give_back(),
                Propose: self._propose,
                AddLogMember: self._change_log_members,
                RemoveLogMember: self._change_log_members,
                QueryWitness: self._witness.submit,
                WatchWitness: lambda action: self._witness.watch(action.witness),
                UseWitnessDecision: self._logs.use_decision,
                StartMonitor: self._start_monitor,
                StopMonitor: self._stop_monitor,
                CommandMonitor: lambda action: self._monitors.send(action.monitor, action.command),
                LogRecord: self._note,
                FenceSelf: self._fence_self,
                FenceNode: self._fence_node,
                UnfenceSelf: self._unfence_self,
            }
        )

    def _open_network(self, boot: int, sent: int) -> None:
        file = self._node_config
        listen = tuple((address, file.port) for address in file.addresses)
        heartbeat_key = read_key(file.keys / "heartbeat.key")
        server_tls, client_tls = load_tls_contexts(file.keys)
        authority = self._issuer.authority
        self._open_certificates()
        self._join_handler = JoinHandler(access=self._backend, keys=self._keys.locked, clock=self._clock)

        async def on_join(request: bytes) -> bytes:
            return await asyncio.to_thread(self._join_handler.answer, request)

        self._native = Heartbeats(file.node_id, boot, heartbeat_key, level=LEVEL_MAX, sent=sent)
        self._payload = PayloadWriter(self._native)
        self._heartbeats = HeartbeatNetwork(
            native=self._native, cluster_id=file.cluster_id, listen=listen, on_news=self._inbox.nudge
        )
        self._interfaces = InterfaceWatcher(
            addresses=file.addresses,
            ages=lambda: self._heartbeats.ages(self._clock.now_ms()),
            notify=self._handle_interfaces,
            lost_ms=self._timing.lease_ms,
            on_added=self._heartbeats.address_added,
        )
        self._reconnector = Reconnector(revive=lambda node: self._streams.revive(node))
        self._streams = StreamTransport(
            node_id=file.node_id,
            cluster_id=file.cluster_id,
            listen=listen,
            server_tls=server_tls,
            client_tls=client_tls,
            authority=authority.pair.certificate,
            callbacks=StreamCallbacks(
                on_message=lambda sender, kind, payload: self._logs.receive(sender, kind, payload),
                on_connected=self._peer_connected,
                on_disconnected=self._peer_disconnected,
                on_join=on_join,
                is_evicted=self._has_evicted,
                on_unknown=self._handle_unknown_caller,
                answer_unknown=lambda node: self._permits.answer_evicted(NodeId(node)),
                on_evicted=lambda node: self._handle_eviction(f"node {node}"),
                on_addresses=self._handle_announcement,
                on_connections=lambda node, message: self._connections.receive(node, message),
                on_query=lambda query: self._queries.answer(query),
            ),
        )
        self._presence = PresenceProber(
            file.node_id,
            file.addresses,
            key=lambda: self._keys_in_use.files["heartbeat.key"] if self._keys_in_use else heartbeat_key,
            on_original=lambda original: self.die(mark_clone(file, original)),
        )
        self._announcer = AddressAnnouncer(
            NodeId(file.node_id),
            self._endpoint,
            tls=client_tls,
            config=lambda: self._core.config,
            is_member=lambda: self._view.phase is NodePhase.MEMBER,
            reached=self._reached_peers,
        )

    def _open_connection_resets(self) -> None:
        self._connections = ConnectionResetter(
            NodeId(self._node_config.node_id),
            may_act=lambda: self._core.phase is NodePhase.MEMBER and self.holds_quorum(),
            connect=lambda node: self._streams.open_channel(node, FrameKind.CONNECTIONS),
        )

    def _open_permits(self, stored: tuple[int, Config] | None) -> None:
        self._permits = PermitKeeper(
            NodeId(self._node_config.node_id),
            self._node_config.data / "permit.json",
            tls=lambda: self._announcer.tls,
            is_member=lambda: self._core.phase is NodePhase.MEMBER,
            notify=self._inbox.put,
            is_reverted=bool(self._rollback.reverted_reason),
        )
        if stored is not None:
            self._permits.update_config(*stored)

    def _open_certificates(self) -> None:
        self._certificates = CertificateManager(
            self._node_config.keys,
            self._issuer.authority,
            query_peers=self._authorities_of_others,
            may_renew_authority=self._may_renew_authority,
            use=lambda _: self._use_keys(self._keys.read()),
            lock=self._keys.lock,
            warn=self._warn_of_certificate,
            announce=lambda message: self._backend.audit("certificate", message, Author(), warning=True),
            console_certificate=lambda: self._core.config.setting("ConsoleCertificate") if self._core.config else "",
        )

    def _open_keys(self) -> None:
        ring = self._keys.read()
        self._balancers = NlbHostManager(self._backend, self._node_config.run, ring.first_secret, self._permits)
        self._disk_cipher = KeyRingCipher(ring.known_secrets)
        self._keys_in_use: KeyRing | None = None
        self._use_keys(ring)

    def _open_logs(self, bootstrap: Bootstrap, stored: tuple[int, Config] | None, quorum: Quorum) -> None:
        self._disk_eraser = DiskEraser(self._node_config, self._settled_quorum)
        context = LogContext(
            cipher=self._disk_cipher,
            left=self._disk_eraser.remember,
            notify=self._inbox.put,
            send=lambda generation, kind, node, frame: self._logs.send_frame(generation, kind, node, frame),
            timing=lambda: self._timing,
            failed=self._log_failed,
            slow_sync_ms=lambda: self._health_probe.slow_sync_ms,
        )
        self._log_storage = LogStorage(
            self._node_config,
            bootstrap,
            self._flags,
            self._rollback,
            context,
            boot=self._boot,
            started_ms=self._started_ms,
        )
        self._logs = LogManager(
            self._log_storage.open_first(stored, quorum, self._lost_log),
            quorum,
            cluster_id=self._node_config.cluster_id,
            factory=LogFactory(
                begin=self._begin_log,
                discard=self._log_storage.discard,
                snapshot=self._log_storage.snapshot,
                dismissal=lambda snapshot, config: dismissing_snapshot(snapshot, config, self.node_id()),
            ),
            send=self._streams.send,
            notify=self._inbox.put,
            die=self.die,
        )

    def _settled_quorum(self) -> Quorum | None:
        if self._view.phase is not NodePhase.MEMBER:
            return None
        return self._logs.common_quorum(node for node in self.config().nodes if node != self._node_config.node_id)

    def _begin_log(self, action: SwitchLog) -> LogEngine:
        """Open the log of a new quorum generation. Runs in its own thread."""
        engine = self._log_storage.begin(action)
        self._lost_log = ""
        return engine

    def _data_dir_gone(self) -> None:
        self.die(
            f"the data directory {self._node_config.data} was deleted or replaced while the service was running, so "
            "this node's writes are no longer durable"
        )

    def _log_failed(self, error: Exception) -> None:
        if isinstance(error, EarlierFormat):
            log.warning("service.waits", because=f"{error}, so the service restarts and waits for a converted state")
            require_conversion(self._node_config)
            self.needs_conversion = True
            self.stop_service()
            return
        if isinstance(error, Diverged):
            self._rollback.mark_overruled(str(error))
            self.die(f"{error}. It stops its resources; at its next start it sets its state aside and joins again")
        if isinstance(error, CommittedEntryLost):
            self._rollback.mark_overruled(str(error))
            self.die(f"a majority of the nodes was reverted and has continued without what this node knows: {error}")
        self.die(f"the replicated log has failed: {error}")

    def _open_administration(self) -> None:
        file = self._node_config
        tls = None
        if file.admin_port:
            tls = TlsSettings(
                host=file.addresses[0],
                port=file.admin_port,
                certificate=file.keys / "node.pem",
                key=file.keys / "node.key",
                authority=file.keys / "ca.pem",
                load_named=lambda context, hosts: load_named_certificate(file.keys, context, hosts),
            )
        self._admin = AdminServer(self._backend, file.socket, tls)
        self._agents = AgentServer(self._backend, file.run)
        self._metrics = MetricsSwitch(self._backend, file.addresses[0])
        self._console, self._notifier = ConsoleManager(file), Notifier(self._report_problem)
        of_quorum = QuorumQueries(
            self._backend, file, self._witness_writer, lambda: self._round_trips.medians_ms(self._clock.now_ms())
        )
        self._gap_filler = GapFiller(self._backend, self._database.fill_gap)
        self._queries = NodeQueries(
            self._backend,
            file,
            self._inspector,
            {
                "keys": self._keys.answer,
                "restart": self._hot_restart.answer,
                **of_quorum.topics,
                "nlb": self._balancers.answer,
                "http-api": self._console.http_api_state,
                "samples": self._sampler.answer,
                SELF_FENCING_TOPIC: self._self_fencing.answer,
                PERMIT_TOPIC: self._permits.answer,
                GAP_TOPIC: self._gap_filler.answer,
                PATCH_TOPIC: self._answer_patch,
            },
            self._readiness.check_now,
        )
        redact_with(lambda: self.secrets.redactor)
        self._audit = AuditTrail(self._backend, self._clock, record_to_log)
        self._operations = OperationWorker(self._backend)
        self._patch_scheduler = PatchScheduler(self._backend)
        self._restore_tests = RestoreTestScheduler(self._backend)

    def _answer_patch(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        from clussvc.rollouts.patching.node.jobs import answer_patch

        return answer_patch(self._backend, self._node_config.data / "patch", question)

    def _attach_backend(self) -> None:
        self._backend.attach(
            Components(
                audit=self._audit,
                balancers=self._balancers,
                certificates=self._certificates,
                clocks=NodeClocks(lambda: self._queries.inquire({"topic": "clock"}, ()), self._clock),
                connections=self._connections,
                console=self._console,
                fencing=self._fencing,
                force_quorum=self._stop_to_force_quorum,
                heartbeats=self._heartbeats,
                inspector=self._inspector,
                type_problems=self._type_problems,
                issuer=self._issuer,
                keys=self._keys,
                logs=self._logs,
                monitors=self._monitors,
                native=self._native,
                notifier=self._notifier,
                queries=self._queries,
                shortcomings=self._current_shortcomings,
                streams=self._streams,
                witness_writer=self._witness_writer,
            )
        )

    # --- Start-up and shutdown ----------------------------------------------------------------------------------------

    def _handle_stop_signal(self, *_: object) -> None:
        self.was_signalled = True
        self.stop_service()

    def _stop_to_force_quorum(self) -> None:
        refuse_outdated(self._node_config)
        refuse_clone(self._node_config)
        read_stored(self._node_config, read_bootstrap(self._node_config))
        self.forces_quorum = True
        self.stop_service()

    def serve(self, on_started: Callable[[str], None] = lambda _: None) -> str:
        """Run until the service stops, and return the reason. Raises ClusterError if it cannot start.

        ``on_started`` gets a sentence on what keeps the node out of the cluster, or an empty string.
        """
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._handle_stop_signal)
        # Start-up is CPU-heavy and has no lease to lose, so real-time priority is postponed until the node needs a
        # lease.
        self._shortcomings = raise_priority(max(self._timing.lease_ms, REALTIME_BELOW_MS))
        if self._flags.observer_flag:
            # Stay off the network: the other nodes would admit a reachable node and give it groups.
            self._shortcomings += (self._logs.problem,)
        else:
            self._start_network()
            if self._lost_log:
                log.warning("service.shortcoming", because=self._logs.problem)
        if self.config_path is not None and is_outside_unit(self.config_path):
            self._backend.outside_unit = True
            self._shortcomings += ("the service runs outside its systemd unit, so nothing restarts it after a failure",)
        self._shortcomings += self._self_fencing.open(self._core.config, self._timing)
        for shortcoming in self._shortcomings:
            log.warning("service.shortcoming", because=shortcoming)
        self._logs.start()
        self._data_dir_watch.start()
        self._gap_filler.start()
        self._sampler.start()
        self._admin.start()
        self._agents.start()
        self._balancers.start()
        config = self._core.config
        if config is not None:
            self._metrics.on_config(config)
            self._connections.update_config(config)
            self._operations.update_config(config)
            self._patch_scheduler.update_config(config)
            self._restore_tests.update_config(config)
            self._admin.update_config(config)
            self._console.update_config(config)
            self._console.sessions.on_config(config)
        if config is not None and NodeId(self._node_config.node_id) in config.evicted:
            self._handle_eviction("the log")
        log.info("service.started", pid=os.getpid(), machine_up_ms=machine_up_ms(), local_time=time.strftime("%FT%T%z"))
        stays_out = self._lost_log or self._flags.observer_flag
        on_started(f"Note that {self._logs.problem}." if stays_out else "")
        try:
            self.run()
        finally:
            self._close()
        if self._core.holds_nothing:
            for name in dirty_monitors(self._node_config.run):
                mark_clean(self._node_config.run, name)
        return self.stopped_because

    def _start_network(self) -> None:
        self._presence.start()
        self._streams.start()
        self._heartbeats.start()
        self._interfaces.start()
        self._certificates.start()
        self._health_probe.start()
        self._types.start()
        self._readiness.start()
        self._preparer.start()
        self._sweeper.start()
        self._disk_eraser.start()
        self._second_copies.start(self._core.config)
        self._announcer.start()
        self._permits.start()
        if self._heartbeats.without_realtime:
            self._shortcomings += (
                f"the heartbeat thread has no real-time priority ({self._heartbeats.without_realtime}), so a busy"
                " machine may make the node look dead; give the service CAP_SYS_NICE",
            )

    def _between_turns(self) -> None:
        """Restart in place, if that was requested and the node is idle."""
        if not self._hot_restart.wanted:
            return
        with self._monitors.paused() as monitors:
            restart_state = self._core.restart_state(self._clock.now_ms())
            self._hot_restart.wait_reason = (
                restart_state if isinstance(restart_state, str) else "its resource monitors are busy"
            )
            if isinstance(restart_state, str) or not self._inbox.is_empty:
                return
            if set(monitors) != {each.name for each in restart_state.monitors.states}:
                return
            log.info("service.restarts")
            self._writer.close()
            self._native.stop()
            sent, release = self._native.statistics()["composed"], self._hot_restart.monitors_release
            try:
                hand_over(
                    Handover(
                        boot=self._boot, heartbeats=sent, estate=restart_state, ties=monitors, monitors_release=release
                    )
                )
            except (OSError, ClusterError) as error:
                self.die(f"the installed program cannot take over: {error}")

    def _close(self) -> None:
        self._data_dir_watch.stop()
        self._gap_filler.stop()
        self._sampler.stop()
        self._operations.stop()
        self._patch_scheduler.stop()
        self._restore_tests.stop()
        self._admin.stop()
        self._metrics.stop()
        self._console.stop()
        self._balancers.stop()
        self._connections.stop()
        self._monitors.close()
        self._agents.stop()
        self._fence_recorder.stop()
        self._self_fencing.stop(disarm=self._core.holds_nothing)
        self._logs.stop()
        self._log_storage.close()
        self._witness.stop()
        self._health_probe.stop()
        self._types.stop()
        self._type_problems.stop()
        self._readiness.stop()
        self._preparer.stop()
        self._sweeper.stop()
        self._disk_eraser.stop()
        self._second_copies.stop()
        self._inspector.close()
        self._background_inspector.close()
        self._announcer.stop()
        self._permits.stop()
        self._presence.stop()
        self._interfaces.stop()
        self._certificates.stop()
        self._streams.stop()
        self._heartbeats.stop()
        self._store.close()
        self._rollback.close()

    # --- Network ------------------------------------------------------------------------------------------------------

    def _receive_heartbeats(self) -> tuple[ReceivedHeartbeat, ...]:
        received = self._heartbeats.take()
        for each in received:
            self._round_trips.record(each)
            self._reconnector.heard(each.heartbeat.sender, self._timing, each.received_ms)
            applied = self._peer_progress.record(each.heartbeat, each.received_ms)
            if applied:
                self._logs.remind(int(each.heartbeat.sender), applied)
            if each.acknowledged_ms is None:
                # The peer does not receive this node's heartbeats, or has only just begun to.
                seq, quiet_ms = self._native.statistics()["composed"], REVERT_DETECTION_LEASES * self._timing.lease_ms
                boot = remembered_later_boot(
                    each, NodeId(self._node_config.node_id), boot=self._boot, seq=seq, quiet_ms=quiet_ms
                )
                if boot:
                    self._handle_reverted(each.heartbeat.sender, boot)
        return received

    def _clones(self) -> dict[NodeId, str]:
        rivals = self._native.rivals(self._clock.now_ms() - CLONE_SILENCE_MS, CLONE_OVERLAP_MS)
        return {NodeId(node): mac for node, mac in (dict.fromkeys(rivals, "") | self._presence.clones()).items()}

    def _handle_announcement(self, node: int, announcement: bytes) -> bytes:
        if node in self._native.rivals(self._clock.now_ms() - CLONE_SILENCE_MS, 0):
            return b"another machine is running as this node; if this one is a clone, clean it up"
        return handle_announcement(self._core.config, NodeId(node), announcement, self._inbox.put)

    def _handle_reverted(self, by: NodeId, boot: int) -> None:
        """Stop the service because this node was reverted: a peer has seen later heartbeats and rejects the current
        ones as replays.
        """
        self._rollback.mark_reverted(f"node {by} has seen a later incarnation of it, which has ended")
        raise_boot(self._node_config, boot)
        self.die("this machine was reverted to an earlier state while the service was running; restart the service")

    def _renew_heartbeat(self, action: SendHeartbeats) -> None:
        if self._lost_log:
            # Send no heartbeats. The node would be admitted and given groups, but without a log it could not learn of
            # that.
            return
        self._self_fencing.feed_watchdog(action.until_ms)
        self._presence.admitted |= action.phase is NodePhase.MEMBER
        if not self._has_lease_to_lose and action.phase is not NodePhase.STARTING:
            self._has_lease_to_lose = True
            self._raise_priority()
        if not self.holds_quorum():
            self._reconnector.search(self._timing, self._clock.now_ms())
        self._payload.write(action)

    def _set_peers(self, action: SetPeers) -> None:
        if self._flags.observer_flag:
            return
        self._log_storage.remember_members(action)
        addresses = {
            node: tuple((address, peer.port) for address in peer.addresses) for node, peer in action.peers.items()
        }
        self._peer_addresses = addresses
        self._reconnector.set_peers({node: peer.addresses for node, peer in action.peers.items()})
        self._heartbeats.set_peers(addresses, self._clock.now_ms(), action.internal)
        self._streams.set_peers({int(node): _in_use(where, action.internal) for node, where in addresses.items()})
        self._health_probe.poll_now()
        self._will.set_targets(tuple(where for each in addresses.values() for where in each))

    def _peer_connected(self, node: int) -> None:
        self._logs.peer_connected(node)
        self._health_probe.poll_now()

    def _peer_disconnected(self, node: int) -> None:
        self._logs.peer_disconnected(node)
        self._health_probe.poll_now()

    def _reached_peers(self) -> Mapping[NodeId, tuple[tuple[str, int], ...]]:
        connected = self._streams.statistics().connected
        return {node: where for node, where in self._peer_addresses.items() if int(node) in connected}

    def _handle_interfaces(self, event: InterfacesChanged) -> None:
        self._inbox.put(event)
        troubled = {position for position, link in event.links.items() if link.problem}
        self._streams.avoid(
            {
                int(node): frozenset(
                    address
                    for position, address in enumerate(where)
                    if position in troubled or (node, position) not in event.reachable
                )
                for node, where in self._peer_addresses.items()
            }
        )

    def _use_timing(self, action: UseTiming) -> None:
        before = self._self_fencing.of_file.timing_problems(self._timing)
        after = self._self_fencing.of_file.timing_problems(action.timing)
        if after != before:
            self._shortcomings = (*(each for each in self._shortcomings if each not in before), *after)
            if not before:
                log.warning("service.shortcoming", because=after[0])
        timing = self._timing = action.timing
        self._interfaces.use_timing(timing.lease_ms)
        self._logs.use_timing(timing)
        if self._has_lease_to_lose:
            self._raise_priority()

    def _raise_priority(self) -> None:
        for shortcoming in change_priority(self._timing.lease_ms):
            if shortcoming not in self._shortcomings:
                self._shortcomings += (shortcoming,)
                log.warning("service.shortcoming", because=shortcoming)

    # --- Replicated log -----------------------------------------------------------------------------------------------

    def _propose(self, action: Propose) -> None:
        request, generation = action.proposal.request, self._logs.quorum.generation

        def failed(fate: ProposalFailure, detail: str) -> None:
            event = ProposalFailed(request=request, fate=fate, detail=detail)
            self._inbox.put(FromLog(generation=generation, event=event))

        def done(outcome: Outcome) -> None:
            # Report only failures here. The core learns of a committed proposal when the log applies it.
            if outcome.kind is not OutcomeKind.COMMITTED:
                fate = ProposalFailure.NOT_APPLIED if outcome.kind is OutcomeKind.REFUSED else ProposalFailure.UNKNOWN
                failed(fate, outcome.detail)

        try:
            command = codec.encode_proposal(action.proposal)
        except ClusterError as error:
            failed(ProposalFailure.UNENCODABLE, error.message)
            return
        self._logs.propose(command, action.timeout_ms / 1000, done)

    def _change_log_members(self, action: AddLogMember | RemoveLogMember) -> None:
        what = "log.add-member" if isinstance(action, AddLogMember) else "log.remove-member"

        def done(outcome: Outcome) -> None:
            # Log only changes: the request is retried for as long as a node is unreachable.
            if self._member_changes.get(action.node) != (what, outcome):
                self._member_changes[action.node] = what, outcome
                log.info(what, node=action.node, outcome=outcome.kind.value, detail=outcome.detail)

        self._logs.change_members(action, done)

    # --- Resource monitors --------------------------------------------------------------------------------------------

    def _make_monitor(self, name: str) -> MonitorClient:
        return MonitorClient(
            (
                *(sys.executable, "-m", "clussvc.service.monitor_main"),
                *("--parallel-starts", str(self._node_config.parallel_starts)),
                *("--key-file", str(self._node_config.keys / "heartbeat.key")),
                *("--release-budget", str(self._timing.release_budget_ms)),
                *(arg for means in self._node_config.self_fence for arg in ("--self-fence", means)),
            ),
            monitor_directory(self._node_config.run, name),
            lambda report: self._handle_monitor_report(name, report),
            release=OutsideRelease(
                make_harmless=release_leftovers,
                report=lambda report: self._inbox.put(MonitorReported(monitor=name, report=report)),
            ),
            uses_sysrq=self._self_fencing.monitors_use_sysrq,
        )

    def _handle_monitor_report(self, name: str, report: MonitorReport) -> None:
        self._inbox.put(MonitorReported(monitor=name, report=self.secrets.report(on_steady_clock(report))))

    def _start_monitor(self, action: StartMonitor) -> None:
        try:
            mark_dirty(self._node_config.run, action.monitor)
        except OSError as error:
            self._handle_monitor_report(action.monitor, MonitorDied(why=f"its directory cannot be written: {error}"))
            return
        self._monitors.start(action.monitor)

    def _stop_monitor(self, action: StopMonitor) -> None:
        mark_clean(self._node_config.run, action.monitor)
        self._monitors.stop(action.monitor)

    # --- Eviction -----------------------------------------------------------------------------------------------------

    def _has_evicted(self, node: int) -> bool:
        """Return whether a node was evicted. An eviction is final, because node ids are never reused, but only a node
        with quorum may report it.
        """
        config = self._core.config
        return config is not None and NodeId(node) in config.evicted and self._view.holds_quorum

    def _follow_config(self, config: Config) -> None:
        self._self_fencing.update_config(config)
        self._types.update_config(config)
        self._type_problems.update_config(config)
        self._readiness.update_config(config)
        self._preparer.config_changed()
        self._second_copies.update_config(config)
        self._permits.update_config(self._core.index, config)
        self._balancers.update_config(config)
        self._monitors.update_config(config)
        self._connections.update_config(config)
        self._metrics.on_config(config)
        self._admin.update_config(config)
        self._console.update_config(config)
        self._audit.update_config(config)
        self._operations.update_config(config)
        self._patch_scheduler.update_config(config)
        self._restore_tests.update_config(config)

    def _handle_applied(self, event: Committed | ConfigInstalled) -> None:
        super()._handle_applied(event)
        if isinstance(event, ConfigInstalled) or any(record.name == "node.up" for record in event.records):
            self._gap_filler.wake()
        update = event.proposal.update if isinstance(event, Committed) and event.refusal is None else None
        self._console.sessions.on_config(event.config, update)
        if isinstance(update, AddJoinToken) and self._view.phase is NodePhase.MEMBER:
            self._join_handler.track_token(update)
        if NodeId(self._node_config.node_id) in event.config.evicted:
            self._handle_eviction("the log")

    def _handle_unknown_caller(self, node: int) -> None:
        """Handle a connection from an unknown node: stop if this node was reverted to a time when it was the only node.

        Such a node would have quorum by itself and must not use it. A reverted node that knows other nodes is safe,
        because it cannot act without one that has the newer state.
        """
        config = self._core.config
        if config is None or self._flags.observer_flag or self._logs.may_know(node):
            return
        if not was_reverted_to_single_node(config, caller=node, highest_known=self._highest_known):
            return
        reason = (
            f"this machine was reverted to a time before node {node} joined the cluster {self._node_config.cluster}"
        )
        self._rollback.mark_outdated(reason)
        self.die(reason)

    def _handle_eviction(self, source: str) -> None:
        """Stop the service because this node was evicted. May be called from any thread."""
        if self._view.phase is NodePhase.MEMBER or self._flags.observer_flag or self.evicted_because:
            # A current member is never evicted, so such a report comes from a diverged history of the cluster.
            return
        self.evicted_because = (
            f"this node was evicted from the cluster {self._node_config.cluster} (according to {source})"
        )
        log.warning("node.was-evicted", because=self.evicted_because)
        self.stop_service()

    # --- Logging and fencing ------------------------------------------------------------------------------------------

    def _log_entry(self, entry: HistoryEntry) -> None:
        if not (self._flags.nogroupinfoevtlogging and entry.record.name in GROUP_EVENTS):
            record_to_log(entry.record, cursor=entry.cursor, at_ms=entry.at_ms)
            if self._core.config is not None and self._core.phase is NodePhase.MEMBER:
                self._notifier.submit(self._core.config, entry, is_sender=self._core.is_coordinator)

    def _note(self, action: LogRecord) -> None:
        record = self.secrets.record(action.record)
        record_to_log(record)
        if record.name in ("node.releasing", "node.admitted"):
            self._health_probe.record_now()
        if self._core.config is not None:
            entry = HistoryEntry(cursor=0, at_ms=self._clock.wall_ms(), record=record)
            self._notifier.submit(self._core.config, entry, is_sender=True)

    def _fence_self(self, action: FenceSelf) -> None:
        config = self._core.config
        reason = with_suspects(action.reason, config, self._view.node) if config else action.reason
        if self._self_fencing.methods:
            # Fencing does not wait for the disk, so the reason survives only a method that takes a moment.
            self._sign_of_life.self_fence_reason = reason
            self._health_probe.record_now()
        self._self_fencing.fence(reason)

    def _fence_node(self, action: FenceNode) -> None:
        self._fencing.fence_node(action.order, self.config().node_name(action.order.devices[0].node))

    def _unfence_self(self, action: UnfenceSelf) -> None:
        self._fencing.unfence(action.devices, self.config().node_name(action.devices[0].node))

    def _silence_of(self, node: NodeId) -> tuple[int | None, int]:
        peer = self.view().peers.get(node)
        return peer.silent_ms if peer is not None else None, self._timing.down_after_ms()

    # --- Certificates and keys ----------------------------------------------------------------------------------------

    def _authorities_of_others(self) -> Iterator[bytes]:
        return fetch_authorities([where[0] for where in list(self._peer_addresses.values()) if where])

    def _may_renew_authority(self) -> bool:
        view = self._view
        return self._core.config is not None and view.holds_quorum and view.coordinator == view.node

    def _use_keys(self, ring: KeyRing) -> None:
        """Switch to new keys. Remote administration, the console and the monitors read the files on each use
        instead.
        """
        if ring == self._keys_in_use:
            return
        secret, other = ring.files["heartbeat.key"], ring.files["other.key"]
        self._native.use_keys(secret, other or secret)
        self._will.write()
        server_tls, self._announcer.tls = load_tls_contexts(self._node_config.keys)
        self._streams.use_certificates(server_tls, self._announcer.tls, ring.files["ca.pem"])
        if self._keys_in_use and self._keys_in_use.files["other.key"] and not other:
            self._streams.reconnect_all()
        self._issuer.authority = self._certificates.authority = ring.authority
        self._balancers.use_secrets(secret, other)
        self._disk_cipher.use_secrets(ring.known_secrets)
        self._keys_in_use = ring

    def _warn_of_certificate(self, problem: str) -> None:
        log.warning("certificate.ends", because=problem)
        if self._core.config is not None and self._view.holds_quorum:
            self._report_problem(problem)

    def _report_problem(self, problem: str) -> None:
        """Add a warning about this node to the event history, if the node has quorum."""
        node = self.node_id()
        self.execute(ReportNodeFault(node=node, because=f"On {self.config().node_name(node)} {problem}"))

    # --- Warnings -----------------------------------------------------------------------------------------------------

    @property
    def _file_changed(self) -> str:
        """A notice if the node configuration file has changed since the start; otherwise empty."""
        if self.config_path is None:
            return ""
        try:
            changed = read_node_config(self.config_path) != self._node_config
        except ClusterError as error:
            return f"the service could not be started again: {error.message}"
        return (
            "the node configuration file was changed; that takes effect when the service is restarted"
            if changed
            else ""
        )

    def _current_shortcomings(self) -> tuple[str, ...]:
        """Return the warnings from start-up, followed by the current problems of the components."""
        missing = [
            f"the machine does not have the address {address} from its configuration file; it is used as soon as it "
            "is assigned"
            for address in self._interfaces.missing
        ]
        problems = (
            self._logs.problem if self._rollback.reverted_reason or self._lost_log else "",
            self._announcer.problem,
            self._metrics.problem,
            self._certificates.problem,
            self._backend.installed_files.problem,
        )
        missing += self._notifier.problems(self._core.config) if self._core.config is not None else ()
        missing += self._connections.problems()
        now = (*problems, self._keys.problem, self._hot_restart.problem, self._file_changed, *missing)
        return (*self._shortcomings, *(each for each in now if each and each not in self._shortcomings))


def _first_peers(bootstrap: Bootstrap, config: Config | None, own: int) -> dict[NodeId, PeerAddress]:
    """Return the peers to contact before the log has been read."""
    if config is not None:
        return {
            node.id: PeerAddress(name=node.name, addresses=node.addresses, port=node.port)
            for node in config.nodes.values()
            if node.id != own
        }
    return {
        NodeId(node): PeerAddress(name=name, addresses=addresses, port=port)
        for node, (name, addresses, port) in bootstrap.members.items()
        if node != own
    }


def _in_use(where: tuple[tuple[str, int], ...], internal: tuple[int, ...] | None) -> tuple[tuple[str, int], ...]:
    """Return the addresses of a peer for TCP streams, best first. If none is on an internal network, all are used."""
    wanted = tuple(where[position] for position in internal or () if position < len(where))
    return wanted or where
