"""Network Load Balancing (NLB) resource type: makes this node a host of an NLB cluster while it is online.

Online starts the *host process* (``clussvc.resources.types.nlb.host.main``) and waits until it participates: it has its
configuration from the service, its filter is attached to the interface, and the other hosts have been detected or have
timed out. Everything that makes the machine a host ends with that process. It holds the filter by a descriptor, MAC
addresses and multicast groups by sockets, and virtual addresses by a lifetime of three seconds. The kernel's interface
settings do not revert by themselves, so they are written to the undo record first and restored here.

Offline first drains the host for up to ``DrainSeconds``. If connections remain, the group's servers may stop, and the
host passes their packets until they have: only a server can end a keep-alive connection between two requests. The
process then announces that it is leaving. Terminate kills the process. The other hosts then miss its heartbeats, or
learn from the cluster that the node is down.

To suspend, the host process stops its filter before it is frozen. The filter keeps its flows and the process remembers
its buckets, so that after a resume it serves the same clients and connections.

The resource is meant for a parallel group, with one instance on each node. It may share the group with other resources.
"""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.model.resources.resource_type import DWORD_MAX, ExclusiveClaim, PropertyKind
from clussvc.model.resources.traits import Capability
from clussvc.nlb.config.parameters import CLUSTER_DEFAULTS
from clussvc.nlb.config.properties import (
    AGREED_PROPERTIES,
    MASTER_REMEDY,
    RESTART_PROPERTIES,
    TYPE_NAME,
    NlbProperties,
    read_properties,
    team_id,
)
from clussvc.nlb.protocol.heartbeat import MTU_MIN
from clussvc.plugin.sdk.paths import node_run_directory
from clussvc.plugin.types.base import Process, Resource, ResourceType, values_of
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.network.interface_check import missing_interface
from clussvc.resources.types.nlb.host.control_socket import REPLY_TIMEOUT_S, HostConnection
from clussvc.resources.types.nlb.nic import interface, sysctl
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change
from clussvc.system import cancellation
from clussvc.system.guarded import GuardedPath
from clussvc.system.net.mtu import require_mtu
from clussvc.system.net.rtnetlink import links

READY_POLL_S: Final = 0.05
"""Interval at which online checks whether the host process is ready."""
DRAIN_POLL_S: Final = 0.025
PROGRESS_INTERVAL_S: Final = 0.25
SERVER_STOP_NOTICE_S: Final = 1.0
"""Time for the start of a server's stop to reach the host process through the replicated log."""
STOP_GRACE_MS: Final = 2_000
"""Time for the host process to announce that it is leaving. It takes a few milliseconds."""
HOST_PROCESS: Final = "clussvc.resources.types.nlb.host.main"


def _nlb_property(
    name: str,
    kind: PropertyKind,
    doc: str,
    *,
    required: bool = False,
    minimum: int = 0,
    maximum: int = DWORD_MAX,
    **traits: Any,
) -> PropertyInfo:
    """Declare a parameter of an NLB cluster, with the default that the NLB parameter parser uses."""
    default = None if required else CLUSTER_DEFAULTS[name]
    return PropertyInfo(
        name=name, kind=kind, doc=doc, required=required, default=default, minimum=minimum, maximum=maximum, **traits
    )


class NetworkLoadBalancing(ResourceType):
    """One host of an NLB cluster. Private properties: ClusterIPAddress, PortRules, HostParameters and others."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name=TYPE_NAME,
        description="Distributes the clients of virtual addresses among all nodes on which it is online.",
        private=(
            _nlb_property(
                "ClusterIPAddress",
                "S",
                "The primary virtual address, IPv4 or IPv6; it names the load-balanced cluster.",
                required=True,
            ),
            _nlb_property("ClusterNetworkMask", "S", "255.255.255.0, or the prefix length 24."),
            _nlb_property("VirtualIPAddresses", "M", "Further virtual addresses, each with its prefix: 192.0.2.11/24."),
            _nlb_property("ClusterName", "S", "The full Internet name; informational only."),
            _nlb_property(
                "OperationMode", "S", "unicast, multicast or igmp: the kind of MAC address that the hosts share."
            ),
            _nlb_property(
                "ClusterNetworkAddress",
                "S",
                "The shared MAC address. If empty, it is derived from ClusterIPAddress.",
            ),
            _nlb_property(
                "MaskSourceMAC", "D", "1: in unicast mode, no frame is sent from the shared MAC address.", maximum=1
            ),
            _nlb_property("IGMPVersion", "D", "The version of IGMP reports in igmp mode.", minimum=1, maximum=3),
            _nlb_property(
                "BucketCount",
                "D",
                "The number of hash buckets: 60 as in Windows NLB, or 960 for a more even distribution.",
                maximum=960,
            ),
            _nlb_property(
                "PortRules",
                "M",
                "VIP PORTS PROTOCOL MODE [AFFINITY [LOAD]] [resource=NAME | probe=PROBE], one string each.",
                refers_to="resource",
                name_key="resource",
            ),
            _nlb_property(
                "HostParameters",
                "M",
                "NODE priority=N [dip=A/P] [weight:PORT=N] [handling:PORT=N], one string each.",
                refers_to="node",
                required=True,
            ),
            _nlb_property(
                "AliveMsgPeriod",
                "D",
                "Milliseconds between two heartbeats of a host.",
                minimum=10,
                maximum=10_000,
                unit="ms",
            ),
            _nlb_property(
                "AliveMsgTolerance",
                "D",
                "Periods without a heartbeat after which a host is dead.",
                minimum=5,
                maximum=100,
            ),
            _nlb_property(
                "FilterICMP", "D", "1: ICMP is balanced like other traffic. 0: every host receives it.", maximum=1
            ),
            _nlb_property(
                "TCPConnectionTimeout",
                "D",
                "Seconds after which a closing connection is forgotten.",
                minimum=1,
                maximum=86_400,
                unit="s",
            ),
            _nlb_property(
                "IPSecConnectionTimeout",
                "D",
                "Seconds after which an idle IPsec session is forgotten.",
                minimum=1,
                maximum=604_800,
                unit="s",
            ),
            _nlb_property(
                "TeamID",
                "S",
                "Instances of one team (bi-directional affinity) make the same decisions; empty: no team.",
            ),
            _nlb_property("Master", "D", "1: the team uses the state of this instance.", maximum=1),
            _nlb_property("ReverseHash", "D", "1: source and destination are swapped before hashing.", maximum=1),
            PropertyInfo(
                name="Interface",
                kind="S",
                default="",
                doc="The network interface. If empty, the one with an address in the subnet of ClusterIPAddress.",
            ),
            PropertyInfo(
                name="HostInterfaces",
                kind="M",
                default=(),
                doc="NODE INTERFACE for each host that uses another interface.",
                refers_to="node",
            ),
            PropertyInfo(
                name="FilterMode",
                kind="S",
                default="auto",
                doc="Where the packet filter runs: auto (usually tc ingress), or generic or native XDP.",
            ),
            PropertyInfo(
                name="DrainSeconds",
                kind="D",
                default=0,
                maximum=86_400,
                doc="Seconds that going offline waits for open connections. Unless it is set, a planned stop waits 5.",
                unit="s",
            ),
            PropertyInfo(
                name="HostStates",
                kind="M",
                default=(),
                doc="The states set with nlb: NODE stop, NODE drain RULE, ... Use nlb to change them.",
                refers_to="node",
                state="commanded",
            ),
        ),
        resource_class="Network",
        capabilities=(Capability.CHECKED_PER_NODE,),
        looks_alive_interval_ms=5_000,
        is_alive_interval_ms=30_000,
        claims=(
            ExclusiveClaim(kind="address", properties=("ClusterIPAddress", "VirtualIPAddresses"), everywhere=True),
        ),
        version=4,
    )

    suspends_first: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._process: Process | None = None
        self._undo_record: dict[str, Any] | None = None
        self._fixed: tuple[object, ...] = ()
        self._interface = ""
        self._configured_interface = ""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """Check the syntax of all parameters, port rules and host states."""
        return tuple(problem.rstrip(".") for problem in read_properties(values)[1])

    @classmethod
    def skips_config_check(cls, check: ConfigCheck) -> bool:
        """Return whether no interface has to be found yet."""
        return not check.needs_interface("Interface", "HostInterfaces")

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check that this node has the interface that is configured for it."""
        instance = read_properties(values)[0]
        if instance is None or not ((name := instance.interface_on(trial.node)) or trial.online):
            return ()
        properties = ("Interface", "HostInterfaces", "ClusterIPAddress")
        return missing_interface(trial, properties, lambda: interface.find_link(name, instance.address))

    @classmethod
    def suspension_obstacle(cls, values: Mapping[str, PropertyValue]) -> str:
        """Return no obstacle: a host can always be suspended."""
        return ""

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Describe the restart that a change needs. Most changes need none."""
        farm, names = change.new, [name for name in change.changed if name in RESTART_PROPERTIES]
        if not names or not farm.online:
            yield Verdict.effect("")
            return
        team = team_id(farm.stored)
        members = (other for other in farm.cluster.resources(farm.type) if team_id(other.stored) == team)
        masters = sum(member.number("Master") == 1 for member in members)
        if team and masters != 1:
            yield Verdict.effect(f"The team {team!r} has {masters} masters. {MASTER_REMEDY}")
        together = any(name in AGREED_PROPERTIES for name in names)
        order = "together, which interrupts all clients briefly" if together else "one at a time"
        yield Verdict.effect(
            f"Resource {farm.name!r} needs a restart to apply {', '.join(names)}, unless its hosts already run that "
            f"way. They restart {order}: {farm.restart_advice()}"
        )

    def online(self) -> None:
        """Prepare the interface, start the host process, and wait until it participates."""
        instance = self._instance()
        self._fixed = instance.restart_settings
        node = self.resource.node_name
        host = instance.host(node)
        if host is None:
            raise ClusterError(
                "not-a-host",
                f"{node} is not named in HostParameters; run 'cluster nlb add-host {self.resource.name} {node}'",
            )
        link = interface.find_link(instance.interface_on(node), instance.address, instance.cluster.mode)
        self._interface, self._configured_interface = link.name, instance.interface_on(node)
        self._check_mtu()
        directory = node_run_directory(self.resource)
        self._undo_record = {
            "holder": self.resource.id,
            "folder": str(directory),
            "vips": [str(vip) for vip in instance.cluster.all_vips],
        }
        self.resource.remember(self._undo_record)
        sysctl.acquire_settings(directory, self.resource.id, sysctl.settings_for(link, links(), instance.cluster))
        self._process = self.resource.start_process(
            [sys.executable, "-m", HOST_PROCESS, "--resource", self.resource.id, "--interface", link.name]
        )
        self._wait_until_ready()

    def reload(self, changed: Sequence[str]) -> bool:
        """Return whether the changes apply without a restart. The service sends most settings to the running host
        process.
        """
        instance = self._instance()
        same_interface = instance.interface_on(self.resource.node_name) in (self._interface, self._configured_interface)
        if not same_interface or instance.restart_settings != self._fixed:
            return False
        if "IGMPVersion" in changed:
            settings = sysctl.settings_for(interface.find_link(self._interface, instance.address), (), instance.cluster)
            sysctl.acquire_settings(node_run_directory(self.resource), self.resource.id, settings)
        return True

    def offline(self) -> None:
        """Drain the host if configured, stop its process, and undo the settings."""
        with contextlib.suppress(ClusterError):
            # A process that does not reply has nothing to drain.
            self._drain()
        self.resource.stop_processes(max(self.resource.stop_left_ms(STOP_GRACE_MS), STOP_GRACE_MS))
        self._undo()

    def terminate(self) -> None:
        """Kill the host process, which releases all that it holds, and undo the settings."""
        self.resource.stop_processes(0)
        self._undo()

    def suspend(self) -> None:
        """Stop the filter. Its deadman would be too late, because the others take over once the node is down."""
        self._command("suspend", limit_s=max(self.resource.suspend_left_ms, 1) / 1000)

    def resume(self) -> None:
        """Let the host rejoin."""
        self._command("resume", limit_s=REPLY_TIMEOUT_S)

    def looks_alive(self) -> bool:
        """Check that the host process runs and the MTU of its interface is sufficient."""
        try:
            self._check_mtu()
        except ClusterError:
            return False
        return self._process is not None and self._process.ended is None

    def is_alive(self) -> bool:
        """Check that the host process replies and its filter is attached."""
        if self._process is not None and self._process.ended is not None:
            self.resource.log_error(self._process.describe_end())
            return False
        fault = self._find_fault()
        if fault:
            self.resource.log_error(fault)
        return not fault

    @classmethod
    def remove_addresses(cls, record: Mapping[str, Any]) -> None:
        """Remove only the virtual addresses. A frozen monitor may hold the lock on the kernel settings."""
        interface.remove_addresses(ip_address(vip) for vip in record["vips"])

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Undo the settings of a dead monitor. Its processes have been killed."""
        _undo(record)

    # --- helpers ------------------------------------------------------------------------------------------------------

    def _instance(self) -> NlbProperties:
        instance, problems = read_properties(values_of(self.resource))
        if instance is None:
            raise ClusterError("bad-property", "; ".join(problems))
        return instance

    def _check_mtu(self) -> None:
        # Ignore a missing interface: the host process treats it as a lost link and waits for it.
        with contextlib.suppress(OSError):
            require_mtu(self._interface, MTU_MIN, "load balancing")

    def _wait_until_ready(self) -> None:
        deadline_s = time.monotonic() + self.resource.pending_timeout_ms / 1000
        step, reason = 0, "it has not started"
        while time.monotonic() < deadline_s:
            if self._process is not None and self._process.ended is not None:
                raise ClusterError("host-ended", f"the host process did not start: {self._describe_exit()}")
            self._check_mtu()
            status = {}
            with contextlib.suppress(ClusterError):
                status = self._query()
            if status.get("ready"):
                return
            if failure := status.get("failed"):
                raise ClusterError("host-failed", str(failure))
            reason = str(status.get("waits_for", reason))
            step += 1
            if step % 20 == 0:
                self.resource.report_progress(step)
            cancellation.sleep(READY_POLL_S)
        raise ClusterError("host-not-ready", f"the host process is not ready: {reason}", retryable=True)

    def _drain(self) -> None:
        """Wait until open connections have ended: for at most DrainSeconds, and then while their servers stop."""
        drain = self._query("drain", planned=self.resource.reason.is_planned)
        limit_s = float(drain.get("limit_s", 0))
        if limit_s and not self._await_drained(limit_s - drain.get("spent_s", 0)):
            self.resource.report_drained()
            self._await_drained(SERVER_STOP_NOTICE_S, while_servers_stop=True)

    def _await_drained(self, limit_s: float, *, while_servers_stop: bool = False) -> bool:
        """Return whether the last connection ends in time. A stopping server may restart the time."""
        reported_s = time.monotonic()
        deadline_s = reported_s + limit_s
        while (now_s := time.monotonic()) < deadline_s:
            health = self._query()
            if health.get("drained"):
                return True
            if while_servers_stop and health.get("servers_stopping"):
                deadline_s = now_s + limit_s
            if now_s >= reported_s + PROGRESS_INTERVAL_S:
                reported_s = now_s
                self.resource.report_progress(round(now_s / PROGRESS_INTERVAL_S))
            cancellation.sleep(DRAIN_POLL_S)
        return False

    def _find_fault(self) -> str:
        try:
            status = self._query()
        except ClusterError as error:
            return error.message
        return str(status.get("trouble", ""))

    def _query(self, what: str = "health", *, limit_s: float = REPLY_TIMEOUT_S, **more: object) -> dict[str, Any]:
        connection = HostConnection(node_run_directory(self.resource), self.resource.id, limit_s=limit_s)
        try:
            return connection.request({"ask": what, **more})
        finally:
            connection.close()

    def _command(self, what: str, *, limit_s: float) -> None:
        reply = self._query(what, limit_s=limit_s)
        if not reply.get("ok"):
            raise ClusterError("host-not-ready", f"the host process refuses to {what}: {reply.get('refused')}")

    def _describe_exit(self) -> str:
        assert self._process is not None
        return f"{self._process.describe_end()}; see 'cluster resource logs'"

    def _undo(self) -> None:
        self._process = None
        record, self._undo_record = self._undo_record, None
        if record is not None:
            _undo(record)
            self.resource.forget()


def _undo(record: Mapping[str, Any]) -> None:
    NetworkLoadBalancing.remove_addresses(record)
    if "settings" in record:
        # An old record has the previous values itself.
        sysctl.restore_settings(record["settings"])
    else:
        sysctl.release_settings(GuardedPath(record["folder"]), record["holder"])
