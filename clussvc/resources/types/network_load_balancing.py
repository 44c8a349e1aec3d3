"""Network Load Balancing: this node is a host of a load-balanced cluster while its instance of the resource is online.

Online starts the *host process* (``clussvc.balancer.main``) and waits until it takes part: the service has told it
what it must know, its filter is attached to the adapter, and it has heard or missed the other hosts. The process holds
all that makes the machine a host in ways that end with it: its filter by a descriptor, link addresses and groups by
sockets, virtual addresses by a lifetime of three seconds. What does not end by itself, settings of the kernel for
adapters, is written down first and undone here.

Offline drains the host first if ``DrainSeconds`` says so; then it has the process say goodbye, whereupon the others
take its share at once. Terminate kills it; then the others notice its silence, or are told by the cluster that the node
is down.

It may be in a group of its own or beside other resources, and is meant for a parallel group: one instance on each node.
"""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.linux.mtu import require_mtu
from clussvc.linux.rtnetlink import links
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.resource_type import DWORD_MAX, PropertyKind
from clussvc.nlb.card import card
from clussvc.nlb.card import settings as card_settings
from clussvc.nlb.heartbeat import MTU_MIN
from clussvc.nlb.instance import TYPE_NAME, Instance, read_instance
from clussvc.nlb.parameters import CLUSTER_DEFAULTS
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.balancer_socket import Connection
from clussvc.resources.types.base import Process, Resource, ResourceType
from clussvc.resources.types.interface_check import missing_interface
from clussvc.resources.types.trial import Trial

LOOK_S: Final = 0.05
"""How often online looks whether the host process is ready."""
DRAIN_LOOK_S: Final = 0.2
GOODBYE_MS: Final = 2_000
"""How long the host process may take to say goodbye; it takes a few milliseconds."""
HOST_PROCESS: Final = "clussvc.balancer.main"


def _balanced(
    name: str, kind: PropertyKind, doc: str, *, required: bool = False, minimum: int = 0, maximum: int = DWORD_MAX
) -> PropertyInfo:
    """A parameter of a load-balanced cluster, whose default is known where parameters are read."""
    default = None if required else CLUSTER_DEFAULTS[name]
    return PropertyInfo(
        name=name, kind=kind, doc=doc, required=required, default=default, minimum=minimum, maximum=maximum
    )


class NetworkLoadBalancing(ResourceType):
    """Private properties: ClusterIPAddress, PortRules, HostParameters and those of nlb params; see the type's table."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name=TYPE_NAME,
        description="Shares the clients of virtual addresses among all nodes on which it is online.",
        private=(
            _balanced(
                "ClusterIPAddress",
                "S",
                "The primary virtual address, IPv4 or IPv6; it names the load-balanced cluster.",
                required=True,
            ),
            _balanced("ClusterNetworkMask", "S", "255.255.255.0, or the prefix length 24."),
            _balanced("VirtualIPAddresses", "M", "Further virtual addresses, each with its prefix: 192.0.2.11/24."),
            _balanced("ClusterName", "S", "The full Internet name, for people."),
            _balanced("OperationMode", "S", "unicast, multicast or igmp: which link address the hosts share."),
            _balanced(
                "ClusterNetworkAddress",
                "S",
                "The shared link address; empty: the one that follows from ClusterIPAddress.",
            ),
            _balanced(
                "MaskSourceMAC", "D", "1: in the mode unicast no frame is sent from the shared link address.", maximum=1
            ),
            _balanced("IGMPVersion", "D", "The version of group reports in the mode igmp.", minimum=1, maximum=3),
            _balanced(
                "BucketCount",
                "D",
                "Into how many buckets clients fall: 60 as in the original, or 960 for evenness.",
                maximum=960,
            ),
            _balanced(
                "PortRules",
                "M",
                "VIP PORTS PROTOCOL MODE [AFFINITY [LOAD]] [resource=NAME | probe=PROBE], one string each.",
            ),
            _balanced(
                "HostParameters",
                "M",
                "NODE priority=N [dip=A/P] [weight:PORT=N] [handling:PORT=N], one string each.",
                required=True,
            ),
            _balanced(
                "AliveMsgPeriod", "D", "Milliseconds between two heartbeats of a host.", minimum=10, maximum=10_000
            ),
            _balanced(
                "AliveMsgTolerance",
                "D",
                "Periods without a heartbeat after which a host is dead.",
                minimum=5,
                maximum=100,
            ),
            _balanced("FilterICMP", "D", "1: ICMP is shared like other traffic. 0: every host takes it.", maximum=1),
            _balanced(
                "TCPConnectionTimeout",
                "D",
                "Seconds after which a closing connection is forgotten.",
                minimum=1,
                maximum=86_400,
            ),
            _balanced(
                "IPSecConnectionTimeout",
                "D",
                "Seconds after which an idle IPsec session is forgotten.",
                minimum=1,
                maximum=604_800,
            ),
            _balanced("TeamID", "S", "Instances of one team (bi-directional affinity) decide alike; empty: no team."),
            _balanced("Master", "D", "1: the team decides by the state of this instance.", maximum=1),
            _balanced("ReverseHash", "D", "1: source and destination change places before the decision.", maximum=1),
            PropertyInfo(
                name="Interface",
                kind="S",
                default="",
                doc="The network interface; empty: the one with an address in the subnet of ClusterIPAddress.",
            ),
            PropertyInfo(name="HostInterfaces", kind="M", default=(), doc="NODE INTERFACE for hosts with another one."),
            PropertyInfo(
                name="FilterMode",
                kind="S",
                default="auto",
                doc="auto, generic or native: whether the kernel or the adapter's driver runs the packet filter.",
            ),
            PropertyInfo(
                name="DrainSeconds",
                kind="D",
                default=0,
                maximum=86_400,
                doc="How long going offline waits for open connections to end; 0: they are lost.",
            ),
            PropertyInfo(
                name="HostStates",
                kind="M",
                default=(),
                doc="What was commanded with nlb: NODE stop, NODE drain RULE, ... Use nlb to change it.",
            ),
        ),
        resource_class="Network",
        looks_alive_interval_ms=5_000,
        is_alive_interval_ms=30_000,
        claims=(Claim(kind="address", properties=("ClusterIPAddress", "VirtualIPAddresses"), everywhere=True),),
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._process: Process | None = None
        self._made: dict[str, Any] | None = None
        self._fixed: tuple[object, ...] = ()
        self._interface = ""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """All parameters, port rules and commands can be read."""
        return tuple(problem.rstrip(".") for problem in read_instance(values)[1])

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Whether this node has the interface that is named for it."""
        instance = read_instance(values)[0]
        if instance is None or not ((name := instance.interface_on(trial.node)) or trial.online):
            return ()
        properties = ("Interface", "HostInterfaces", "ClusterIPAddress")
        return missing_interface(trial, properties, lambda: card.find_link(name, instance.address))

    def online(self) -> None:
        """Prepare the adapter, start the host process, and wait until it takes part."""
        instance = self._instance()
        self._fixed = instance.fixed
        node = self.resource.node_name
        host = instance.host(node)
        if host is None:
            raise ClusterError(
                "not-a-host",
                f"{node} is not named in HostParameters; 'nlb addhost {self.resource.name} {node}' makes it a host",
            )
        link = card.find_link(instance.interface_on(node), instance.address, instance.cluster.mode)
        self._interface = link.name
        self._check_mtu()
        folder = run_folder_of_node(self.resource)
        self._made = {
            "holder": self.resource.id,
            "folder": str(folder),
            "vips": [str(vip) for vip in instance.cluster.all_vips],
        }
        self.resource.remember(self._made)
        card_settings.hold(folder, self.resource.id, card_settings.settings_for(link, links(), instance.cluster))
        self._process = self.resource.start_process(
            [sys.executable, "-m", HOST_PROCESS, "--resource", self.resource.id, "--interface", link.name]
        )
        self._wait_until_ready()

    def reload(self, changed: Sequence[str]) -> bool:
        """Nearly everything is learned by the host process from the service; the rest waits."""
        return self._instance().fixed == self._fixed

    def offline(self) -> None:
        """Drain, if that is wished; say goodbye; then undo."""
        with contextlib.suppress(ClusterError):
            # One that does not answer has nothing to drain.
            self._drain()
        self.resource.stop_processes(min(self.resource.pending_timeout_ms, GOODBYE_MS))
        self._undo()

    def terminate(self) -> None:
        """End the process and undo; what the process held ends with it."""
        self.resource.stop_processes(0)
        self._undo()

    def looks_alive(self) -> bool:
        """Whether the host process runs and the MTU of its interface is sufficient."""
        try:
            self._check_mtu()
        except ClusterError:
            return False
        return self._process is not None and self._process.ended is None

    def is_alive(self) -> bool:
        """Whether the host process answers and its filter is attached."""
        if self._process is not None and self._process.ended is not None:
            self.resource.log_error(self._process.describe_end())
            return False
        trouble = self._trouble()
        if trouble:
            self.resource.log_error(trouble)
        return not trouble

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Undo what a dead monitor had made; its processes have been killed."""
        _undo(record)

    # --- the rest ---------------------------------------------------------------------------------------------------

    def _instance(self) -> Instance:
        values = {name: self.resource.properties[name] for name in self.resource.properties}
        instance, problems = read_instance(values)
        if instance is None:
            raise ClusterError("bad-property", "; ".join(problems))
        return instance

    def _check_mtu(self) -> None:
        # An interface that is gone counts as a lost link, for which the host waits.
        with contextlib.suppress(OSError):
            require_mtu(self._interface, MTU_MIN, "load balancing")

    def _wait_until_ready(self) -> None:
        give_up_s = time.monotonic() + self.resource.pending_timeout_ms / 1000
        step, why = 0, "it has not started"
        while time.monotonic() < give_up_s:
            if self._process is not None and self._process.ended is not None:
                raise ClusterError("host-ended", f"the host process did not start: {self._last_words()}")
            self._check_mtu()
            with contextlib.suppress(ClusterError):
                status = self._ask()
                if status.get("ready"):
                    return
                why = str(status.get("waits_for", why))
            step += 1
            if step % 20 == 0:
                self.resource.report_progress(step)
            time.sleep(LOOK_S)
        raise ClusterError("host-not-ready", f"the host process does not take part: {why}", retryable=True)

    def _drain(self) -> None:
        """Wait until open connections have ended, or for as long as the property DrainSeconds says."""
        give_up_s = time.monotonic() + float(self._ask("drain").get("limit_s", 0))
        step = 0
        while time.monotonic() < give_up_s and not self._ask().get("drained"):
            step += 1
            self.resource.report_progress(step)
            time.sleep(DRAIN_LOOK_S)

    def _trouble(self) -> str:
        try:
            status = self._ask()
        except ClusterError as error:
            return error.message
        return str(status.get("trouble", ""))

    def _ask(self, what: str = "health") -> dict[str, Any]:
        connection = Connection(run_folder_of_node(self.resource), self.resource.id)
        try:
            return connection.ask({"ask": what})
        finally:
            connection.close()

    def _last_words(self) -> str:
        assert self._process is not None
        return f"{self._process.describe_end()}; the log of the resource in the run folder has its words"

    def _undo(self) -> None:
        self._process = None
        made, self._made = self._made, None
        if made is not None:
            _undo(made)
            self.resource.forget()


def run_folder_of_node(resource: Resource) -> Path:
    """Where host processes of this node listen: the folder that holds the run folders of the monitors."""
    return resource.run_folder.parent


def _undo(record: Mapping[str, Any]) -> None:
    card.drop_addresses(ip_address(vip) for vip in record["vips"])
    if "settings" in record:
        # An earlier release wrote down what they were before.
        card_settings.put_back(record["settings"])
    else:
        card_settings.let_go(Path(record["folder"]), record["holder"])
