"""BGP Speaker resource type: runs BIRD with a BGP and a BFD session to each router in the node's subnets.

It belongs in a parallel group, so that a standby node has its sessions before it needs them. A session that is down
is a warning and no failure, because restarting BIRD would end the other sessions too.
"""

from __future__ import annotations

import os
import pwd
import time
from collections.abc import Mapping, Sequence
from ipaddress import IPv6Address, ip_address, ip_network
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.server import ServerType, Values, items
from clussvc.plugin.types.base import Resource, update_warning
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo, complete_private
from clussvc.resources.types.network.bgp import control
from clussvc.resources.types.network.bgp.bird_conf import speaker_config
from clussvc.resources.types.network.bgp.control import IpAddress
from clussvc.state.hooks.results import HostNeeds, HostServer, OpenPort
from clussvc.state.hooks.views import NodeView, ResourceView
from clussvc.system.files import write_atomically
from clussvc.system.net import rtnetlink

BGP_PORT: Final = 179
USER: Final = "bird"
NEIGHBORS_MAX: Final = 64
PASSWORD_BYTES_MAX: Final = 80
"""The kernel's limit for TCP MD5 signatures."""
DOWN_S: Final = 5.0
"""A session that has been down for this long is reported. A new one takes a second or two."""


def _number(name: str, default: int, minimum: int, maximum: int, doc: str, **traits: Any) -> PropertyInfo:
    return PropertyInfo(name=name, kind="D", default=default, minimum=minimum, maximum=maximum, doc=doc, **traits)


class BgpSpeaker(ServerType):
    """One BIRD on each node, shared by all BGP Route resources."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="BGP Speaker",
        description="A routing daemon (BIRD) with BGP and BFD sessions to the routers. Run it in a parallel group.",
        private=(
            PropertyInfo(
                name="Neighbors",
                kind="M",
                required=True,
                doc="The addresses of the routers. Each node connects to those in its own subnets.",
            ),
            PropertyInfo(name="LocalAS", kind="D", required=True, minimum=1, doc="The AS number of the nodes."),
            PropertyInfo(name="PeerAS", kind="D", default=0, doc="The AS number of the routers. 0: any but LocalAS."),
            PropertyInfo(name="Password", kind="S", default="", secret=True, doc="The TCP MD5 password, if any."),
            _number("BfdInterval", 100, 0, 10_000, "Milliseconds between BFD packets. 0 turns BFD off.", unit="ms"),
            _number("BfdMultiplier", 3, 2, 255, "The number of lost BFD packets that ends a session."),
            _number("HoldTime", 9, 3, 65_535, "Seconds of silence that end a BGP session without BFD.", unit="s"),
        ),
        looks_alive_interval_ms=2_000,
        reloadable=True,
    )
    programs: ClassVar[Mapping[str, str]] = {"bird": "bird2"}
    processes_only = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._started = False
        self._down_since_s: dict[tuple[str, IpAddress], float] = {}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check that the values can be written into BIRD's configuration."""
        problems = [problem for each in items(values, "Neighbors") if (problem := _neighbor_problem(each))]
        if not 1 <= len(items(values, "Neighbors")) <= NEIGHBORS_MAX:
            problems.append(f"Neighbors must have 1 to {NEIGHBORS_MAX} addresses")
        password = str(values["Password"])
        if len(password.encode()) > PASSWORD_BYTES_MAX or not password.isprintable() or set(password) & set('"\\'):
            problems.append(
                f"Password must have at most {PASSWORD_BYTES_MAX} bytes, and no quotation mark, backslash or line break"
            )
        if 0 < int(str(values["BfdInterval"])) < 10:
            problems.append(f"BfdInterval is {values['BfdInterval']} ms; give at least 10, or 0 to turn BFD off")
        return problems

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the port of BFD. BGP needs none, because the node can open its sessions itself."""
        bfd = OpenPort(3784, "udp", node.addresses[:1], f"BFD of {resource.name}")
        server = HostServer(name="BIRD", units=("bird.service",), programs=("bird",))
        return HostNeeds(server=server, ports=(bfd,) if resource.number("BfdInterval") else ())

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that BIRD is installed, and that a neighbour is in a subnet of this node."""
        _sources(complete_private(cls.info, values))
        return super().ready(values)

    def start(self) -> None:
        """Write the configuration and start BIRD."""
        if control.is_running():
            raise ClusterError("not-ready", "another BGP Speaker runs on this node: let all groups share that one")
        for source in set(_sources(self.values).values()):
            if taken := missing(ports=[BGP_PORT], address=str(source)):
                raise ClusterError(
                    "not-ready",
                    f"{taken[0]}: a node can run only one BGP daemon, so stop and disable that one",
                )
        self._started = True
        self._write_config()
        account = ["-u", USER, "-g", str(group)] if (group := _group_id()) else []
        self.resource.start_process(["bird", "-f", "-c", str(control.CONFIG), "-s", str(control.SOCKET), *account])

    def reload(self, changed: Sequence[str]) -> None:
        """Reconfigure BIRD, which restarts only the sessions that have changed."""
        self.check_again()
        self._write_config()
        control.request("configure")

    def suspend(self) -> None:
        """Close the sessions, because a frozen BIRD could not withdraw its routes."""
        timeout_s = max(self.resource.suspend_left_ms, 1) / 1000
        control.request(f"disable {control.ALL_SESSIONS}", timeout_s)
        self.resource.wait_until(lambda: control.sessions_are_closed(timeout_s), every_ms=1)

    def resume(self) -> None:
        """Open the sessions again."""
        self._down_since_s = {}
        control.request(f"enable {control.ALL_SESSIONS}")

    def offline(self) -> None:
        """Stop BIRD, which notifies the routers."""
        super().offline()
        self.terminate()

    def terminate(self) -> None:
        """Remove the configuration, which holds the password. The routers see the connections close."""
        if self._started:
            control.CONFIG.unlink(missing_ok=True)

    def health_check(self) -> bool:
        """Check that BIRD answers, and report the sessions that are down."""
        known, now_s = control.sessions(), time.monotonic()
        down = [("BGP", each) for each, established in known.items() if not established]
        if self.number("BfdInterval"):
            up = control.bfd_neighbors()
            down += [("BFD", each) for each, established in known.items() if established and str(each) not in up]
        self._down_since_s = {each: self._down_since_s.get(each, now_s) for each in down}
        lasting = [each for each, since_s in self._down_since_s.items() if now_s - since_s >= DOWN_S]
        for protocol, remedy in (
            ("BGP", f"Check the router, the AS numbers and the password ('birdc -s {control.SOCKET} show protocols')"),
            ("BFD", "A crash of this node would go unnoticed until HoldTime. Enable BFD there, or set BfdInterval=0"),
        ):
            neighbors = ", ".join(str(neighbor) for kind, neighbor in lasting if kind == protocol)
            problem = neighbors and f"the {protocol} session with {neighbors} is down. {remedy}"
            update_warning(self.resource, protocol, problem)
        return True

    def _write_config(self) -> None:
        text = speaker_config(self.values, self.resource.node_name, _sources(self.values))
        control.make_directories()
        write_atomically(control.CONFIG, text.encode(), mode=0o640)
        os.chown(control.CONFIG, -1, _group_id())  # unguarded: BIRD cannot write to this directory


def _group_id() -> int:
    """Return the group of the account that the package creates for BIRD, or 0 if there is none."""
    try:
        return pwd.getpwnam(USER).pw_gid
    except KeyError:
        return 0


def _neighbor_problem(text: str) -> str:
    try:
        address = ip_address(text)
    except ValueError:
        return f"Neighbors has {text!r}, which is not an IP address such as 192.0.2.1"
    unusable = address.is_multicast or address.is_unspecified or address.is_loopback or "%" in text
    if unusable or (isinstance(address, IPv6Address) and (address.is_link_local or address.ipv4_mapped)):
        return f"Neighbors has {text!r}; give the router's address in a subnet of the nodes, and not a link-local one"
    return ""


def _sources(values: Values) -> dict[IpAddress, IpAddress]:
    """Return the neighbours in this node's subnets, each with the node's own address there. Raises ClusterError."""
    own = [each for each in rtnetlink.own_addresses() if not each.secondary and not each.temporary]
    found = {}
    for neighbor in map(ip_address, items(values, "Neighbors")):
        near = [each.address for each in own if neighbor in ip_network((each.address, each.prefix), strict=False)]
        if near and neighbor not in near:
            # The kernel never prefers a floating address as the source.
            route = rtnetlink.route_to(neighbor)
            found[neighbor] = route.source if route and route.source and route.source in near else near[0]
    if not found:
        raise ClusterError(
            "not-ready",
            f"none of the Neighbors ({', '.join(items(values, 'Neighbors'))}) is in a subnet of this node: add the "
            "address of this node's router",
        )
    return found
