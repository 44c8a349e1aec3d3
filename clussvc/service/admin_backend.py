"""Back end of the admin API: implements ``ports.ClusterAccess`` on top of the runtime and the service's components."""

from __future__ import annotations

import hmac
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import structlog

from clussvc.admin.console_sessions import ConsoleSessions
from clussvc.admin.packages.discovery import Packages
from clussvc.consensus.devices.file_share_witness import WitnessWriter
from clussvc.consensus.log_manager import LogManager
from clussvc.consensus.transport.authority import expiry_of
from clussvc.consensus.transport.heartbeats import HeartbeatNetwork
from clussvc.consensus.transport.stream_tcp import StreamTransport
from clussvc.groups.resources.monitor_pool import DEFAULT_MONITOR
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.phases import StartedReadOnly
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.ports.fence_agents import AgentMetadata
from clussvc.model.quorum import Quorum
from clussvc.model.records import Author
from clussvc.model.reports import Report
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.model.resources.connection_counts import ConnectionCounts
from clussvc.model.resources.figures import ClusterFigures, Sample
from clussvc.model.resources.resource_type import TypeDeclaration, TypeFault
from clussvc.model.view import LiveView
from clussvc.monitor.client.supervisor import MonitorSupervisor
from clussvc.monitor.fencing.agents import read_metadata
from clussvc.monitor.fencing.catalogue import installed_agents
from clussvc.nlb.control import AdminState
from clussvc.plugin.metrics import local_metrics
from clussvc.quorum.membership.timing_advice import TimingMeasured
from clussvc.quorum.repair_advice import read_only_refusal
from clussvc.resources.manifests import PACKAGES
from clussvc.resources.types.nlb.host.manager import NlbHostManager
from clussvc.service.connections.worker import ConnectionResetter
from clussvc.service.features import HANDLERS
from clussvc.service.pki.certificates import CertificateManager
from clussvc.service.pki.issuer import Issuer
from clussvc.service.pki.key_rotation import KeyManager
from clussvc.service.pki.server_certificates import trusted_authorities
from clussvc.service.queries import config_checks
from clussvc.service.queries.clocks import NodeClocks
from clussvc.service.queries.figures import FigureCollector
from clussvc.service.queries.node_query import NodeQueries
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.service.resource_types.problem_cache import ProblemCache
from clussvc.service.runtime import Runtime, SystemClock
from clussvc.service.workers.audit import AuditTrail
from clussvc.service.workers.console import ConsoleManager
from clussvc.service.workers.fencing import FencingManager
from clussvc.service.workers.host_commands import HostCommandKeeper
from clussvc.service.workers.notifications import Notifier
from clussvc.service.workers.witness import prepare_with_timeout
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import QuorumRequest, check_disk, choose_on_running
from clussvc.state.hooks.calls import Answer, HookCall
from clussvc.system.native import Heartbeats
from clussvc.system.process.installation import InstalledFiles

log = structlog.get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class Components:
    """The parts of the service that the admin API reads or controls."""

    audit: AuditTrail
    balancers: NlbHostManager
    certificates: CertificateManager
    clocks: NodeClocks
    connections: ConnectionResetter
    console: ConsoleManager
    fencing: FencingManager
    force_quorum: Callable[[], None]
    heartbeats: HeartbeatNetwork
    host_commands: HostCommandKeeper
    inspector: TypeInspector
    type_problems: ProblemCache
    issuer: Issuer
    keys: KeyManager
    logs: LogManager
    monitors: MonitorSupervisor
    native: Heartbeats
    notifier: Notifier
    queries: NodeQueries
    shortcomings: Callable[[], tuple[str, ...]]
    streams: StreamTransport
    witness_writer: WitnessWriter


class AdminBackend:
    """Serves the admin API from its request threads. ``ports.ClusterAccess`` documents the methods.

    Several components need the back end themselves, so it is created first and receives them in :meth:`attach`.
    """

    _parts: Components

    def __init__(
        self, runtime: Runtime, node_config: NodeConfig, clock: SystemClock, read_only_switch: str = ""
    ) -> None:
        self._read_only_switch = read_only_switch
        self.outside_unit = False
        self.installed_files = InstalledFiles()
        self._runtime = runtime
        self._node_config = node_config
        self._clock = clock
        self._figures = FigureCollector(NodeId(node_config.node_id), node_config.run, self.inquire)
        self.node_id = runtime.node_id
        self.config = runtime.config
        self.execute = self._refuse_change if read_only_switch else runtime.execute
        self.wait_for_index = runtime.wait_for_index
        self.history = runtime.history
        self.outages = runtime.outages
        self.redactor = runtime.redactor
        self.stop_service = runtime.stop_service

    def attach(self, components: Components) -> None:
        """Complete the back end. Must be called before any component is started."""
        self._parts = components

    # --- Configuration and history ------------------------------------------------------------------------------------

    def _refuse_change(self, *_: Any, **__: Any) -> Report | None:
        return read_only_refusal(self._node_config.node, self._read_only_switch)

    def view(self) -> LiveView:
        view = self._runtime.view()
        if self._read_only_switch:
            note = StartedReadOnly(option=self._read_only_switch)
            view = replace(view, read_only_switch=self._read_only_switch, note=note, links=())
        if self.outside_unit:
            view = replace(view, outside_unit=True)
        if changed_file := self.installed_files.changed():
            view = replace(view, changed_file=changed_file)
        try:
            problems = self._parts.type_problems.problems(self.config())
        except ClusterError:
            return view  # There is no configuration yet.
        if host_states := self._parts.host_commands.states(view):
            view = replace(view, host_states=host_states)
        return replace(view, type_problems=problems) if problems else view

    def audit(self, action: str, message: str, author: Author, *, warning: bool = False) -> None:
        self._parts.audit.record(action, message, author, warning=warning)

    def backup(self, passphrase: str) -> bytes:
        from clussvc.service.backups.backup import KEYS, Backup, encrypt_backup, pack_backup

        with self._parts.keys.locked() as ring:
            keys = {name: ring.files[name] for name in KEYS}
        content = pack_backup(
            Backup(config=self.config(), index=self.view().index, at_ms=self._clock.wall_ms(), keys=keys)
        )
        return encrypt_backup(content, passphrase) if passphrase else content

    # --- Certificates and the web console -----------------------------------------------------------------------------

    def make_join_token(self, *, node_name: str, valid_s: int) -> str | Report:
        return self._parts.issuer.join_token(node_name=node_name, valid_s=valid_s)

    def make_admin_certificate(self, *, name: str, role: str) -> Mapping[str, str]:
        with self._parts.keys.lock:
            issued = self._parts.issuer.administrator(name=name, role=role)
            return {**issued, "ca": issued["ca"] + self._parts.keys.read().files["other.pem"].decode()}

    def renew_admin_certificate(self, certificate: str) -> Mapping[str, str]:
        with self._parts.keys.locked() as ring:
            return self._parts.issuer.renew(certificate, ring)

    def server_authority(self, service: str) -> str:
        return trusted_authorities(self._parts.keys.read(), service)

    def keyed_digest(self, text: str) -> str:
        key = hmac.digest(self._parts.keys.read().files["heartbeat.key"], b"clussvc keyed digest", "sha256")
        return hmac.digest(key, text.encode(), "sha256").hex()

    def certificate_ends(self) -> Mapping[str, str]:
        config, own = self.config(), self._parts.certificates.expiry_dates()
        shown = {"authority": own["authority"], config.node_name(self.node_id()): own["node"]}
        for node, certificate in sorted(self._parts.streams.certificates().items()):
            shown[config.node_name(NodeId(node))] = expiry_of(certificate)
        return {whose: f"{end:%Y-%m-%d}" for whose, end in shown.items()}

    def console_link(self, link_id: str, who: str) -> Mapping[str, str]:
        return self._parts.console.link(link_id, who)

    def console_sessions(self) -> ConsoleSessions:
        return self._parts.console.sessions

    # --- Resource types -----------------------------------------------------------------------------------------------

    def installed_types(self) -> Sequence[TypeDeclaration]:
        return self._parts.inspector.installed()[0]

    def type_faults(self) -> Mapping[str, TypeFault]:
        return self._parts.inspector.packages.inventory.faults

    def call_hook(self, config: Config, call: HookCall) -> Sequence[Answer]:
        return self._parts.inspector.call_hook(config, call, self.redactor())

    def claims(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> Sequence[Sequence[str]]:
        return self._parts.inspector.claims(questions)

    def value_problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        return self._parts.inspector.problems(type_name, values)

    def check_config(self, check: ConfigCheck, node: str) -> Sequence[str]:
        return config_checks.check_on_node(self, self._parts.inspector, check, node)

    def ask_balancer(self, resource: ResourceId, question: Mapping[str, object]) -> Mapping[str, Any]:
        return self._parts.balancers.ask(resource, question)

    def keep_host_command(self, farm: ResourceId, command: Callable[[AdminState], AdminState], author: Author) -> None:
        self._parts.host_commands.keep(farm, command, author)

    def settle_host_commands(self) -> None:
        self._parts.host_commands.settle()

    # --- Quorum and fencing -------------------------------------------------------------------------------------------

    def force_quorum(self) -> None:
        self._parts.force_quorum()

    def check_quorum_disk(self, *, place: str, erase: bool, claimed: Mapping[str, str]) -> None:
        check_disk(QuorumRequest(place=place, erase=erase, claimed=claimed), self._node_config)

    def choose_quorum(
        self, *, place: str, max_log_kb: int, hold_ms: int, erase: bool, claimed: Mapping[str, str]
    ) -> Quorum:
        config, index = self.config(), self._runtime.applied_index
        return choose_on_running(
            QuorumRequest(place=place, max_log_kb=max_log_kb, hold_ms=max(0, hold_ms), erase=erase, claimed=claimed),
            self._node_config,
            config,
            base_index=index,
        )

    def prepare_witness(self, path: str, token: str, *, force: bool, credential: str = "") -> None:
        nodes = [each for node in self.config().nodes.values() for each in (node.name, *node.addresses)]
        file, writer = self._node_config, self._parts.witness_writer
        try:
            prepare_with_timeout(
                path,
                token,
                cluster=file.cluster_id,
                name=file.cluster,
                nodes=nodes,
                writer=writer,
                force=force,
                credential=credential,
            )
        except ClusterError as error:
            log.warning("witness.refused", path=path, because=error.message, event_id=1559)
            raise

    def fence_agents(self) -> Sequence[str]:
        return installed_agents()

    def fence_agent(self, agent: str) -> AgentMetadata:
        return read_metadata(agent)

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        """Run one action of a fence device. Raises ClusterError, with secrets redacted."""
        with self._runtime.secrets.hidden_from_errors():
            self._parts.fencing.use(device, action, self.config().node_name(device.node), timeout_ms=timeout_ms)

    def fence_level(self, devices: Sequence[FenceDevice], reason: str) -> None:
        self._parts.fencing.switch_level_off(devices, self.config().node_name(devices[0].node), reason)

    # --- Diagnostics --------------------------------------------------------------------------------------------------

    def inquire(self, question: Mapping[str, Any], nodes: Collection[str] = ()) -> Mapping[str, Mapping[str, Any]]:
        return self._parts.queries.inquire(question, nodes)

    def figures(self, nodes: Sequence[Node]) -> ClusterFigures:
        return self._figures.collect(nodes)

    def published_metrics(self) -> Mapping[ResourceId, Sequence[Sample]]:
        return local_metrics(self._node_config.run)

    def connection_counts(self) -> Sequence[ConnectionCounts]:
        return self._parts.connections.counts()

    def clocks_ms(self, max_age_ms: int) -> Sequence[int]:
        config = self.config()
        names = [node.name for node in config.nodes.values()]
        return self._parts.clocks.read(config.node_name(self.node_id()), names, max_age_ms)

    def send_test_notification(self, author: Author) -> Mapping[str, str]:
        config = self.config()
        return self._parts.notifier.send_test(config, config.node_name(self.node_id()), author)

    def packages(self) -> Packages:
        """Return the packages of this installation."""
        return PACKAGES

    def handlers(self) -> Mapping[str, type[Any]]:
        """Return the handler classes of this installation."""
        return HANDLERS

    def shortcomings(self) -> tuple[str, ...]:
        return self._parts.shortcomings()

    def measure_timing(self) -> TimingMeasured:
        late_ms, gaps = self._parts.native.measure()
        core_late_ms = self._runtime.take_max_delay_ms()
        config = self.config()
        return TimingMeasured(
            interval_ms=config.timing.heartbeat_interval_ms,
            sender_late_ms=late_ms,
            core_late_ms=core_late_ms,
            gaps_ms={config.node_name(NodeId(node)): gap_ms for node, gap_ms in sorted(gaps.items())},
            round_trips_ms=self.round_trips_ms(),
        )

    def round_trips_ms(self) -> Mapping[str, int]:
        """Return the round-trip time of each pair of nodes: the larger of the two that they measured."""
        found: dict[str, int] = {}
        for node, answer in self.inquire({"topic": "round-trips"}).items():
            for other, round_trip_ms in answer.get("round_trips_ms", {}).items():
                pair = " and ".join(sorted((node, other)))
                found[pair] = max(round_trip_ms, found.get(pair, 0))
        return found

    def statistics(self) -> Mapping[str, int | str]:
        parts = self._parts
        streams = parts.streams.statistics()
        return {
            **{f"heartbeats_{name}": count for name, count in parts.heartbeats.statistics().items()},
            **{f"streams_{name}": count for name, count in streams.counts.items()},
            "streams_connected_to": ",".join(map(str, streams.connected)),
            **{f"streams_trouble_node_{node}": reason for node, reason in streams.last_errors.items()},
            "log_applied_index": parts.logs.applied_index,
            "quorum_trouble": self._runtime.secrets.redactor.redact(parts.logs.problem),
            "default_monitor": str(parts.monitors.pid(DEFAULT_MONITOR) or ""),
        }
