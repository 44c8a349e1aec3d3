"""A fake cluster for administration tests: the real ``apply`` on a configuration in memory, without machines.

``FakeAccess`` implements the service's port. It does the work of the coordinator and the owners immediately, with real
updates: released groups go to the first preferred owner that can take them, moves are carried out, and wanted resources
come online. ``hold`` suspends all that, ``failing`` names resources that fail instead of coming online, and with
``quorum`` False the node refuses changes like one without quorum. An operation runs to its end within the request that
starts it, unless ``runs_operations`` is False.
"""

from __future__ import annotations

import hashlib
import hmac
import itertools
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from clussvc.admin.console_sessions import ConsoleSessions
from clussvc.admin.packages import discovery
from clussvc.groups.planning.planner import plan
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.phases import LeftCluster
from clussvc.model.facts.nodes.releasing import VotesMissing
from clussvc.model.ids import GroupId, NodeId, RequestId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Interface
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import running
from clussvc.model.ports.fence_agents import AgentMetadata
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.records import EVERYTHING, NOBODY, Author, HistoryEntry, Selection
from clussvc.model.reports import Report
from clussvc.model.resources.conditions import RELOAD_DUE, code_in
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.figures import ClusterFigures
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.resources.resource_type import ExclusiveClaim, PropertyInfo, TypeDeclaration
from clussvc.model.security.redaction import Redactor
from clussvc.model.states import MoveCause, NodePhase, ResourceState
from clussvc.model.view import LiveView, PeerView
from clussvc.plugin.sdk.hook_runner import run_hook
from clussvc.plugin.types.config_check import run_check
from clussvc.quorum.membership.regroup import next_eviction
from clussvc.quorum.membership.timing_advice import TimingMeasured
from clussvc.resources.catalogue import built_in_declarations, installed_types, is_built_in_name
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from clussvc.service.known_secrets import KnownSecrets
from clussvc.service.resource_types.packages import Packages
from clussvc.service.resource_types.problem_cache import ProblemCache
from clussvc.service.workers.operations import run_operation
from clussvc.state.apply.entry import apply
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.availability import stopping_dependents
from clussvc.state.hooks.calls import Answer
from clussvc.state.updates import (
    AddJoinToken,
    AdmitNode,
    AllowStart,
    AssignGroup,
    CreateCluster,
    GroupReleased,
    NodeDown,
    NodeSettled,
    NodeUp,
    Proposal,
    ReportInterfaces,
    ReportReplicaStatus,
    ReportStates,
    ReportStops,
    ResourceStatus,
    SetResourceWarning,
    SetSyncSet,
    SetVoter,
    StartOperation,
    Update,
)
from clussvc.system.storage.disk_names import DiskNames
from tests.adapters.consensus.database.fake import MemoryOutages

START_MS = 1_767_225_600_000
"""2026-01-01 00:00:00 UTC. Each log entry is one second later than the previous one."""
NODES = ("NODE1", "NODE2", "NODE3")


def marker(name: str, package: str) -> TypeDeclaration:
    """Return the declaration of a third-party type."""
    return TypeDeclaration(
        name=name,
        description="A file that marks the owner.",
        private=(
            PropertyInfo(name="Path", kind="S", required=True),
            PropertyInfo(name="Password", kind="S", secret=True),
        ),
        claims=(ExclusiveClaim(kind="disk", properties=("Path",)),),
        package=package,
    )


FIRST_TYPES = tuple(
    each
    for each in built_in_declarations()
    if each.name.startswith("Generic ") or each.name in ("IP Address", "Network Load Balancing")
)
"""A fixed set for tests that list all types, so that their output does not change when a type is added."""


class FakeAccess:
    """A cluster of three nodes, all up. The local node is NODE1, the coordinator."""

    def __init__(self, name: str = "DEMO", types: Sequence[TypeDeclaration] | None = None) -> None:
        self.read_only_switch = ""
        self.confirms_quorum = False
        self._types = tuple(built_in_declarations() if types is None else types)
        self._lock = threading.RLock()
        self._news = threading.Condition(self._lock)
        self._index = 0
        self._numbers = itertools.count(1)
        self._history: list[HistoryEntry] = []
        self._outages = MemoryOutages()
        self._config: Config | None = None
        self._secrets = KnownSecrets(lambda only, limit: self.history(after=0, limit=limit, only=only))
        self._sessions = ConsoleSessions()
        self.audited: list[tuple[str, str, str]] = []
        self.hold = False
        self.planned = False
        """The real planner places and starts the groups, as dependencies and limits require."""
        self.replies = {}
        self.package_types: list[TypeDeclaration] = []
        """The third-party types that are installed on this node."""
        self.witnesses: list[tuple[str, str]] = []
        self.links = ()
        self.quorum = True
        self.failing: set[str] = set()
        self.lacking_programs: dict[str, list[str]] = {}
        self.preflight_problems: dict[str, tuple[str, ...]] = {}
        """The command lines that fail the preflight check of a deployment, by node."""
        self.occupied: set[str] = set()
        """Disks that contain data."""
        self.executed: list[tuple[Update, RequestId | None]] = []
        self.balancer: dict[str, Mapping[str, Any]] = {}
        """The replies of the local NLB host, by request."""
        self.missing: tuple[str, ...] = ()
        """Warnings about privileges that the service lacks on this machine."""
        self.broken_devices: dict[str, str] = {}
        """Fence devices that fail, with their error messages."""
        self.liars: set[str] = set()
        """Fence devices that report success without powering the node off."""
        self.switched: list[tuple[str, str]] = []
        """The actions that fence devices were asked to perform."""
        self._off: set[NodeId] = set()
        self.renewed: Callable[[str], Mapping[str, str]] = lambda certificate: {"certificate": certificate, "ca": ""}
        """Renews an administrator's certificate."""
        self.unknown_outcomes = 0
        """This many of the next changes are made but answered with ``outcome-unknown``."""
        self.runs_operations = True
        """If False, a started operation waits for ``run_operations``."""
        self.restarts = dict.fromkeys(NODES, 0)
        """How often the service of each node has restarted in place."""
        self._problems = ProblemCache("NODE1", self.call_hook, Packages())
        self._found(name)

    # --- the ClusterAccess port ---------------------------------------------------------------------------------------

    def installed_types(self) -> Sequence[TypeDeclaration]:
        return (*self._types, *self.package_types)

    def type_faults(self):
        return {}

    def call_hook(self, config, call):
        if not is_built_in_name(call.type):
            return [Answer()] * len(call.resources)
        return run_hook(installed_types().find(call.type), config, call)

    def claims(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> Sequence[Sequence[str]]:
        catalogue, built_in = installed_types(), {each.name for each in self._types}
        return [catalogue.find(name).claims(values) if name in built_in else () for name, values in questions]

    def value_problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        if any(each.name == type_name for each in self.package_types):
            return () if str(values["Path"]).startswith("/") else ("Path is not absolute",)
        return installed_types().find(type_name).check(values)

    protects_disks = True
    """Whether all shared disks have reservations."""

    def check_config(self, check, node):
        """Check only scripts, so that the servers' own checkers need not be installed."""
        claims = self.config().types[check.type.casefold()].declaration.claims if self.config().types else ()
        if "device" in check.values or any(claim.kind == "disk" for claim in claims):
            return (Remark.PROTECTED.encode(""),) if self.protects_disks else ()
        return run_check(installed_types().find(check.type), check) if check.type == "Generic Script" else ()

    def inquire(self, question, nodes=()):
        """Reply as healthy nodes would, except for the values in ``replies``."""
        if question.get("topic") == "sessions":
            return {"NODE1": self._sessions.answer(question)}
        if question.get("topic") == "disk-overlaps":
            names = DiskNames()
            return {
                "NODE1": {"overlaps": {disk: names.overlapping(disk, question["others"]) for disk in question["disks"]}}
            }
        well = {
            "ahead_ms": 0,
            "problems": {},
            "fingerprints": {},
            "lines": [],
            "trouble": "",
            "steps": 0,
            "next": "",
            "version": "1",
            "machine": "Linux",
            "free_mb": 9_000,
            "sync_ms": 1.0,
            "self_fence": True,
            "shortcomings": [],
            "mute_devices": {},
            "obstacle": "",
        }
        if question.get("topic") == "restart":
            well = self._restart(*nodes, question["process"])
        if question.get("topic") == "self-fence":
            setting = self.config().self_fencing
            well = {"setting": setting, "methods": ["sysrq"] if setting or "test" in question else [], "detail": ""}
        if question.get("topic") == "job" and question.get("start", {}).get("job") in (
            "check_folders",
            "inspect_backups",
        ):
            well = {"state": {"result": []}}
        if question.get("topic") == "nlb":
            well = {"status": {"findings": []}}
        if question.get("topic") == "resource-log":
            entries = [[key, "1", 1_000, "output", "a line"] for key in question["resources"]]
            well = {"ahead_ms": 0, "positions": {}, "entries": entries, "more": False}
        if question.get("topic") == "preflight":
            return {name: self._preflight(name, question["resources"][name]) for name in nodes}
        if question.get("topic") == "log":
            well = {"ahead_ms": 0, "lines": []}
        return {
            node.name: {**well, **self.replies.get(node.name, {})} if node.up else {"silent": "it is unreachable"}
            for node in self.config().nodes.values()
            if not nodes or node.name in nodes
        }

    def _preflight(self, node, resources):
        if not self.config().node_named(node).up:
            return {"silent": "it is unreachable"}
        programs = [values.get("CommandLine") for _, values in resources]
        lacking = self.lacking_programs.get(node, ())
        problems = [[f"there is no program {name}"] * (name in lacking) for name in programs]
        problems = [[*found, *self.preflight_problems.get(node, ())] for found in problems]
        return {"problems": problems, "unexamined": [[] for _ in programs]}

    def _restart(self, name, process):
        """Reply as the current process, which then restarts at once if it was asked to."""
        current = f"process-{self.restarts.setdefault(name, 0)}"
        if process == current and not self.hold:
            self.restarts[name] += 1
        incarnation = self.config().node_named(name).incarnation
        return {"process": current, "never": "", "waits": "", "incarnation": incarnation, "certain": True}

    def redactor(self) -> Redactor:
        self._secrets.update_config(self.config())
        return self._secrets.redactor

    def backup(self, passphrase):
        return b"backup" * 400_000

    def send_test_notification(self, author):
        """Report every configured hook as working, without sending anything."""
        return {hook: "" for hook in ("NotifyProgram", "NotifyMail", "NotifyWebhook") if self.config().setting(hook)}

    def audit(self, action, message, author, *, warning=False):
        self.audited.append((action, author.who, message))

    def figures(self, nodes: object) -> ClusterFigures:
        return {}

    def clocks_ms(self, max_age_ms):
        return [
            time.time_ns() // 10**6 + value["ahead_ms"] for value in self.inquire({}).values() if "ahead_ms" in value
        ]

    def console_sessions(self):
        return self._sessions

    def console_link(self, link_id, who):
        return {"link": "https://192.0.2.1:3345/#ticket=once", "fingerprint": "AB:CD"}

    def config(self) -> Config:
        assert self._config is not None
        return self._config

    def view(self) -> LiveView:
        others = {
            NodeId(number): PeerView(silent_ms=5_000 if number in self._off else 20, lease_ms=480) for number in (2, 3)
        }
        running = frozenset(NodeId(number) for number in (1, 2, 3) if number not in self._off)
        return LiveView(
            read_only_switch=self.read_only_switch,
            node=NodeId(1),
            phase=NodePhase.MEMBER if self.quorum else NodePhase.RELEASING,
            incarnation=1,
            holds_quorum=self.quorum,
            quorum_lease_ms=480 if self.quorum else 0,
            votes_held=3 if self.quorum else 1,
            votes_needed=2,
            coordinator=NodeId(1) if self.quorum else None,
            index=self._index,
            peers=others,
            links=self.links,
            type_problems=self._problems.problems(self._config),
            heard=running,
            running=running,
            note="" if self.quorum else LeftCluster(because=VotesMissing(silent_ms=(("NODE2", 500), ("NODE3", 500)))),
        )

    def execute(
        self, update: Update, *, request: RequestId | None = None, timeout_ms: int = 10_000, author: Author = NOBODY
    ) -> Report | None:
        refusal = self._execute(update, request, author)
        if isinstance(update, StartOperation) and self.runs_operations:
            self.run_operations()
        return refusal

    def run_operations(self) -> None:
        """Run all unfinished operations in this thread, as a new coordinator would."""
        for operation in running(self.config().operations):
            run_operation(self, operation)

    def _execute(self, update: Update, request: RequestId | None, author: Author) -> Report | None:
        with self._lock:
            self.executed.append((update, request))
            if not self.quorum:
                return reports.no_quorum("NODE1", "1 of 2 votes needed")
            refusal = self._propose(update, request, author)
            self._sessions.on_config(self.config(), None if refusal else update)
            if refusal is None and not self.hold:
                self.settle()
            if self.unknown_outcomes:
                self.unknown_outcomes -= 1
                return reports.outcome_unknown("no majority answered in time")
            return refusal

    def history(self, *, after: int, limit: int, wait_ms: int = 0, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        def found() -> list[HistoryEntry]:
            taken = [entry for entry in self._history if entry.cursor > after and only.matches(entry)]
            return taken[-limit:] if only.newest else taken[:limit]

        with self._news:
            self._news.wait_for(found, timeout=wait_ms / 1000)
            return found()

    def outages(self, query):
        return self._outages.read(query)

    def wait_for_index(self, index: int, timeout_ms: int) -> bool:
        with self._news:
            return self._news.wait_for(lambda: self._index >= index, timeout=timeout_ms / 1000)

    def force_quorum(self) -> None:
        self.read_only_switch = ""
        self.quorum = True

    def check_quorum_disk(self, *, place: str, erase: bool, claimed: Mapping[str, str]) -> None:
        if place in self.occupied and not erase:
            raise ClusterError("device-unsuitable", f"{place} holds ext4; use --erase to overwrite it")

    def choose_quorum(
        self, *, place: str, max_log_kb: int, hold_ms: int, erase: bool, claimed: Mapping[str, str]
    ) -> Quorum:
        kinds = {"majority": QuorumKind.MAJORITY, "local": QuorumKind.LOCAL}
        quorum = Quorum(kind=kinds.get(place, QuorumKind.DISK), generation=self.config().quorum.generation + 1)
        if place in kinds:
            return quorum
        self.check_quorum_disk(place=place, erase=erase, claimed=claimed)
        return replace(quorum, device=place, disk="0" * 15 + "7", sectors=25_600, hold_ms=hold_ms)

    def make_join_token(self, *, node_name: str, valid_s: int) -> str | Report:
        secret = hashlib.sha256(f"secret of {node_name}".encode()).hexdigest()
        token = AddJoinToken(
            token=f"token-{node_name or 'any'}",
            secret_sha256=hashlib.sha256(secret.encode()).hexdigest(),
            expires_ms=self._now_ms() + valid_s * 1000,
            node_name=node_name,
            at_ms=self._now_ms(),
        )
        return self.execute(token) or f"clj1-{node_name or 'any'}"

    def make_admin_certificate(self, *, name: str, role: str) -> Mapping[str, str]:
        return {
            "certificate": f"certificate of {name}\n",
            "id": f"{len(self.config().certificates) + 1:016x}",
            "key": "key\n",
            "ca": f"authority for {role}\n",
        }

    def renew_admin_certificate(self, certificate: str) -> Mapping[str, str]:
        return self.renewed(certificate)

    def server_authority(self, service: str) -> str:
        return f"authority of {service}\n"

    def keyed_digest(self, text: str) -> str:
        return hmac.digest(b"key of the fake cluster", text.encode(), "sha256").hex()

    def certificate_ends(self) -> Mapping[str, str]:
        return {"authority": "2035-12-30", "NODE1": "2035-12-30"}

    def packages(self) -> discovery.Packages:
        """Return the packages of this installation."""
        return PACKAGES

    def handlers(self) -> Mapping[str, type[Any]]:
        """Return the handler classes of this installation."""
        return HANDLERS

    def shortcomings(self) -> tuple[str, ...]:
        return self.missing

    def round_trips_ms(self) -> dict[str, int]:
        return {"NODE1 and NODE2": self.replies.get("NODE2", {}).get("round_trip_ms", 1)}

    def measure_timing(self) -> TimingMeasured:
        return TimingMeasured(
            interval_ms=100,
            sender_late_ms=1,
            core_late_ms=3,
            gaps_ms={"NODE2": 104},
            round_trips_ms=self.round_trips_ms(),
        )

    def prepare_witness(self, path: str, token: str, *, force: bool, credential: str = "") -> None:
        """Accept every URL, and every path below /mnt as a share that no node serves."""
        if not path.startswith("/mnt/") and not force and not credential:
            raise ClusterError(
                "witness-doubtful",
                f"{path} is on a local file system (ext4), but a witness must survive the loss of any node;"
                " choose another share",
            )
        self.witnesses.append((path, token))

    def fence_agents(self) -> list[str]:
        return ["fence_apc", "fence_ipmilan"]

    def fence_agent(self, agent: str) -> AgentMetadata:
        """Describe one of two agents: for a single machine (IPMI), or for a power strip."""
        if agent not in ("fence_ipmilan", "fence_apc"):
            raise ClusterError("agent-not-found", f"fence agent {agent!r} was not found on this node")
        strip = agent == "fence_apc"
        return AgentMetadata(
            description="APC" if strip else "IPMI",
            parameters=frozenset({"action", "ip", "ipaddr", "username", "password", "plug"})
            | ({"port"} if strip else {"port_as_ip"}),
            required=frozenset({"action", "ip", "plug"} if strip else {"action", "ip"}),
            actions=frozenset({"on", "off", "reboot", "status", "monitor", "metadata", "validate-all"}),
            former={"ipaddr": "ip", "port": "plug"} if strip else {"ipaddr": "ip"},
        )

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        if action == "validate-all":
            if "password" not in device.private and "username" in device.private:
                raise ClusterError("fence-parameters", "Failed: You have to enter password or password script")
            return
        self.switched.append((device.name, action))
        if device.name in self.broken_devices:
            raise ClusterError("fence-failed", self.broken_devices[device.name])
        if action == "monitor" and (device.node in self._off or device.name in self.liars):
            node = self.config().node_name(device.node)
            raise ClusterError("fence-says-off", f"fence agent {device.agent} says that {node} is off")
        if action == "off" and device.name not in self.liars:
            self._off.add(device.node)

    def fence_level(self, devices: Sequence[FenceDevice], why: str) -> None:
        for device in devices:
            self.use_fence_device(device, "off", device.timeout_ms)

    def ask_balancer(self, resource: ResourceId, question: Mapping[str, object]) -> Mapping[str, Any]:
        """Return the canned reply in ``balancer``."""
        answer = self.balancer.get(str(question["ask"]))
        if answer is None:
            name = self.config().resources[resource].name
            raise ClusterError("balancer-not-here", f"{name!r} is not online on NODE1")
        return answer

    def settle_host_commands(self) -> None:
        """Do nothing, because this node stores no commands."""

    def published_metrics(self):
        return {}

    def connection_counts(self) -> tuple[()]:
        return ()

    def statistics(self) -> Mapping[str, int | str]:
        return {"executed": len(self.executed)}

    def node_id(self) -> NodeId:
        return NodeId(1)

    def stop_service(self) -> None:
        self.execute_all_down()

    # --- the rest of the cluster --------------------------------------------------------------------------------------

    def kill(self, name: str, because: str = "its heartbeats stopped") -> None:
        """Declare a node down, as the other nodes would."""
        node = self.config().node_named(name)
        assert node is not None
        down = NodeDown(
            node=node.id,
            incarnation=node.incarnation,
            voters_version=self.config().voters_version,
            because=because,
        )
        assert self._propose(down) is None
        self.settle()

    def report_in_sync(self, name: str, *nodes: str) -> None:
        """Start a primary's term, with the replicas on these nodes in sync."""
        resource = self.config().resource_named(name)
        assert resource is not None
        group = self.config().groups[resource.group]
        assert group.owned is not None
        for term, in_sync in ((0, None), (resource.term + 1, nodes)):
            ids = (
                None
                if in_sync is None
                else tuple(one.id for one in self.config().nodes.values() if one.name in in_sync)
            )
            value = SetSyncSet(resource=resource.id, node=group.owned, epoch=group.epoch, term=term, nodes=ids)
            assert self._propose(value) is None
        ahead = {one.name: one.name in nodes for one in self.config().nodes.values()}
        standings = tuple(
            ReplicaStatus(node=node, fitness=1_000 + 65_536 * whole, until_ms=1_700_000_000_000 + 42_000 * whole)
            for node, whole in ahead.items()
        )
        assert self._propose(ReportReplicaStatus(resource=resource.id, node=group.owned, standings=standings)) is None

    def add_network(self) -> None:
        """Give every node an address on one more network."""
        config = self.config()
        place = len(config.all_networks)
        nodes = {
            node.id: replace(node, addresses=(*node.addresses, f"10.0.{place}.{node.id}"))
            for node in config.nodes.values()
        }
        self._config = replace(config, nodes=nodes)

    def report_interfaces(self, name: str, trouble: str, silent: tuple[str, ...] = ()) -> None:
        """Report a node's interfaces, with a fault or with unreachable peers on the first network."""
        config = self.config()
        node = config.node_named(name)
        assert node is not None
        missed = tuple(other.id for other in config.nodes.values() if other.name in silent)
        interfaces = tuple(
            Interface(
                position=place,
                address=address,
                prefix=24,
                adapter=f"eth{place}",
                trouble=trouble if not place else "",
                silent=missed if not place else (),
            )
            for place, address in enumerate(node.addresses)
        )
        self._must(ReportInterfaces(node=node.id, incarnation=node.incarnation, interfaces=interfaces))

    def settle(self) -> None:
        """Do the work of the coordinator and the owners until none is left."""
        for _ in range(100):
            if not (self._confirm_quorum() or self._evict() or self._hand_over() or self._assign() or self._report()):
                return
        raise AssertionError("the fake cluster does not come to rest")

    def _confirm_quorum(self) -> bool:
        config = self.config()
        node = next((node for node in config.nodes.values() if node.unsettled), None)
        if node is None or not self.confirms_quorum:
            return False
        update = NodeSettled(node=node.id, incarnation=node.incarnation, settling_version=config.settling_version)
        return self._propose(update) is None

    def _evict(self) -> bool:
        step = next_eviction(self.config())
        return step is not None and self._propose(step) is None

    def execute_all_down(self) -> None:
        """Do nothing; the fake node is never really stopped."""

    # --- internals ----------------------------------------------------------------------------------------------------

    def _found(self, name: str) -> None:
        group = GroupId("cluster-group")
        self._must(
            CreateCluster(
                name=name,
                timing_profile="lan",
                node_name=NODES[0],
                addresses=("10.0.0.1",),
                port=7400,
                admin_port=7401,
                utc_offset_min=0,
                group=group,
                level=LEVEL_MAX,
                types=self._types,
            )
        )
        for number, node_name in enumerate(NODES[1:], start=2):
            expires_ms = self._now_ms() + 3_600_000
            self._must(
                AddJoinToken(token=f"t{number}", secret_sha256="0" * 64, expires_ms=expires_ms, at_ms=self._now_ms())
            )
            self._must(
                AdmitNode(
                    token=f"t{number}",
                    secret_sha256="0" * 64,
                    node_name=node_name,
                    addresses=(f"10.0.0.{number}",),
                    port=7400,
                    admin_port=7401,
                    at_ms=self._now_ms(),
                )
            )
        for number in (1, 2, 3):
            self._must(NodeUp(node=NodeId(number), incarnation=0, boot=1, attempt=1))
        for number in (2, 3):
            self._must(SetVoter(node=NodeId(number), voter=True, voters_version=self.config().voters_version))
        self.settle()

    def _now_ms(self) -> int:
        return START_MS + self._index * 1_000

    def _must(self, update: Update) -> None:
        refusal = self._propose(update)
        assert refusal is None, refusal

    def _propose(self, update: Update, request: RequestId | None = None, author: Author = NOBODY) -> Report | None:
        with self._news:
            self._index += 1
            proposal = Proposal(
                request=request or RequestId(f"fake-{next(self._numbers)}"),
                proposer=NodeId(1),
                at_ms=self._now_ms(),
                update=update,
                author=author,
            )
            applied = apply(self._config, proposal)
            self._config = applied.config
            self._outages.add(self._index, proposal, applied)
            for position, record in enumerate(applied.records):
                cursor = self._index * 1_000 + position
                self._history.append(HistoryEntry(cursor=cursor, at_ms=proposal.at_ms, record=record))
            self._news.notify_all()
            return applied.refusal

    def _hand_over(self) -> bool:
        moving = [group for group in self.config().groups.values() if group.move is not None and not group.released]
        moving = [group for group in moving if not stopping_dependents(self.config(), group)]
        for group in moving:
            assert group.owner is not None
            self._must(GroupReleased(group=group.id, epoch=group.epoch, node=group.owner, because="handed over"))
        return bool(moving)

    def _assign(self) -> bool:
        if self.planned:
            refusals = [self._propose(each) for each in plan(self.config(), now_ms=self._now_ms()).updates]
            return None in refusals
        did = False
        for known in list(self.config().groups):
            group = self.config().groups[known]
            if group.waiting and group.owned is not None:
                did |= self._propose(AllowStart(group=group.id, epoch=group.epoch)) is None
            target = self._target(group) if group.released else None
            if target is not None:
                self._must(
                    AssignGroup(group=group.id, epoch=group.epoch, to=target, because=self._because(group, target))
                )
                did = True
        return did

    def _target(self, group: Group) -> NodeId | None:
        config = self.config()
        able = [
            node.id
            for node in config.nodes.values()
            if not group.parallel and check_can_own(config, group, node.id) is None
        ]
        if group.move is not None and group.move.to in able:
            return group.move.to
        ranked = [node for node in group.preferred_owners if node in able] + able
        if group.move is not None and group.move.cause is MoveCause.ADMIN:
            ranked = [node for node in ranked if node != group.owner] + ranked
        return ranked[0] if ranked else None

    def _because(self, group: Group, target: NodeId) -> str:
        why = group.released_because or "it was new"
        return f"{why}; {self.config().node_name(target)} is the first node that can take it"

    def _report(self) -> bool:
        config = self.config()
        did = False
        for node in config.nodes.values():
            if gone := tuple(key for key, each in config.deleted.items() if each.node == node.id):
                self._must(ReportStops(node=node.id, gone=gone))
            lines = [
                ResourceStatus(
                    resource=resource.id,
                    state=wanted,
                    detail="it was told to fail" if wanted is ResourceState.FAILED else "",
                )
                for resource in config.resources.values()
                if config.groups[resource.group].owned == node.id
                and resource.state is not (wanted := self._wanted(resource))
            ]
            if lines and node.up:
                self._must(ReportStates(node=node.id, incarnation=node.incarnation, lines=tuple(lines)))
                did = True
        return self._reload() or did

    def _reload(self) -> bool:
        config = self.config()
        due = [(one, key) for one in config.resources.values() for key in one.warnings if code_in(key) == RELOAD_DUE]
        owned = [(one, key, node) for one, key in due if (node := config.groups[one.group].owned) is not None]
        for resource, key, node in owned:
            self._must(SetResourceWarning(resource=resource.id, node=node, key=key, text=""))
        return bool(owned)

    def _wanted(self, resource: Resource) -> ResourceState:
        waiting = self.config().groups[resource.group].waiting
        if resource.restarting or waiting or not resource.persistent_state:
            return ResourceState.OFFLINE
        return ResourceState.FAILED if resource.name in self.failing else ResourceState.ONLINE
