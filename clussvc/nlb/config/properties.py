"""Private properties of a *Network Load Balancing* resource: parameters, interfaces and desired host states.

The parameters and port rules are described in :mod:`clussvc.nlb.config.parameters`. The other properties are:

* ``Interface``: the interface on every host. If it is empty, the interface with an address in the cluster's subnet is
  used. ``HostInterfaces`` overrides it, with one string ``NODE ADAPTER`` per host.
* ``FilterMode``: how the packet filter is attached to the interface (:class:`FilterMode`).
* ``HostStates``: the desired states set by administrators (:mod:`clussvc.nlb.control`).

The properties are replicated, so all hosts read the same values.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, unique
from ipaddress import ip_address
from typing import Final

from clussvc.model.messages import Message
from clussvc.model.monitor_messages import PropertyValue
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters, read_parameters
from clussvc.nlb.control import AdminState, HostAdminState, parse_admin_states
from clussvc.nlb.mac import Address

TYPE_NAME = "Network Load Balancing"
"""The name of the resource type."""
PROFILE_PERIODS_MS: Final = {"fast": 25}
"""Default heartbeat period for the timing profiles that do not use 100 ms. With ``fast``, a host counts as dead after
125 ms without heartbeats, because its clients must be served again within 0.3 s.
"""
PLANNED_DRAIN_S: Final = 5
"""How long a planned stop drains unless ``DrainSeconds`` is set. Busy keep-alive connections use all of it, and longer
requests are left to the server's own graceful stop.
"""
TEAM_PROPERTIES: Final = ("TeamID", "Master", "ReverseHash")
AGREED_PROPERTIES: Final = ("ClusterIPAddress", "OperationMode", "ClusterNetworkAddress", *TEAM_PROPERTIES)
"""Properties that need a restart, and in which serving hosts cannot differ. All hosts restart together for them."""
RESTART_PROPERTIES: Final = (*AGREED_PROPERTIES, "FilterMode", "Interface", "HostInterfaces")
"""All properties that a running host cannot change."""


@unique
class FilterMode(Enum):
    """Where the kernel runs the packet filter."""

    AUTO = "auto"
    """The fastest hook that is known to work on the interface: usually tc ingress, or generic XDP before Linux 6.6."""
    GENERIC = "generic"
    """Generic XDP, which every interface supports, at the cost of copying most frames."""
    NATIVE = "native"
    """XDP in the interface's driver. If the driver does not support that, the resource does not come online."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NlbProperties:
    """The complete, validated configuration of one NLB cluster."""

    cluster: ClusterParameters
    hosts: tuple[HostParameters, ...]
    """The hosts, sorted by host id."""
    interface: str = ""
    interfaces: Mapping[str, str] = field(default_factory=dict)
    """Interface names by case-folded node name."""
    admin_states: Mapping[str, AdminState] = field(default_factory=dict)
    """Desired states by case-folded node name."""
    filter_mode: FilterMode = FilterMode.AUTO

    @property
    def address(self) -> Address:
        """The primary virtual address, by which users refer to the cluster."""
        return self.cluster.address.address

    def host(self, node: str) -> HostParameters | None:
        """Return the parameters of the host on the node."""
        return next((host for host in self.hosts if host.node.casefold() == node.casefold()), None)

    def desired_state_of(self, node: str) -> AdminState:
        """Return the desired state of the host on the node: the last command, or else its initial state."""
        commanded = self.admin_states.get(node.casefold())
        if commanded is not None:
            return commanded
        host = self.host(node)
        return AdminState(host=HostAdminState[host.initial.name]) if host is not None else AdminState()

    def interface_on(self, node: str) -> str:
        """Return the interface configured for a node, or an empty string if it is to be found by address."""
        return self.interfaces.get(node.casefold(), self.interface)

    @property
    def agreed_settings(self) -> tuple[object, ...]:
        """The effective values of ``AGREED_PROPERTIES``."""
        return self.address, self.cluster.mode, self.cluster.link_address(), self.cluster.team

    @property
    def restart_settings(self) -> tuple[object, ...]:
        """The effective values of ``RESTART_PROPERTIES``, except for the interface, which depends on the node."""
        return *self.agreed_settings, self.filter_mode


def with_profile(values: Mapping[str, PropertyValue], profile: str) -> Mapping[str, PropertyValue]:
    """Return the properties with the timing profile's default heartbeat period added, unless one is set."""
    period_ms = PROFILE_PERIODS_MS.get(profile)
    if period_ms is None or "AliveMsgPeriod" in values:
        return values
    return {**values, "AliveMsgPeriod": period_ms}


def read_properties(values: Mapping[str, PropertyValue]) -> tuple[NlbProperties | None, tuple[str, ...]]:
    """Parse the private properties. Return the result, or None if there are problems, and all problems as sentences."""
    balancing, problems = read_parameters(values)
    wrong = list(problems)
    interface = str(values.get("Interface", "")).strip()
    if interface and not _ADAPTER.fullmatch(interface):
        wrong.append(f"Interface is {interface!r}, which cannot be the name of a network interface.")
    interfaces = {}
    for text in list_property(values, "HostInterfaces"):
        fields = text.split()
        if len(fields) != 2 or not _ADAPTER.fullmatch(fields[1]):
            wrong.append(f"HostInterfaces has {text!r}; write NODE ADAPTER, such as 'NODE1 eth1'.")
        else:
            interfaces[fields[0].casefold()] = fields[1]
    filter_text = str(values.get("FilterMode", FilterMode.AUTO.value)).strip().casefold()
    filter_mode = next((mode for mode in FilterMode if mode.value == filter_text), None)
    if filter_mode is None:
        wrong.append(f"FilterMode is {values['FilterMode']!r}; give auto, generic or native.")
    if balancing is not None:
        wrong += _unsupported(balancing.cluster)
    admin_states, state_problems = parse_admin_states(list_property(values, "HostStates"))
    wrong += state_problems
    if balancing is None or filter_mode is None or wrong:
        return None, tuple(wrong)
    return (
        NlbProperties(
            cluster=balancing.cluster,
            hosts=tuple(sorted(balancing.hosts, key=lambda host: (host.host, host.node))),
            interface=interface,
            interfaces=interfaces,
            admin_states={node.casefold(): state for node, state in admin_states.items()},
            filter_mode=filter_mode,
        ),
        (),
    )


def _unsupported(cluster: ClusterParameters) -> list[str]:
    """Return the problems with settings that can be written but are not implemented, so they are not ignored
    silently.
    """
    found: list[str] = [
        Message(
            "Port rule '{rule}': affinity after a client's last connection is not supported; omit timeout=.",
            rule=rule.title,
        )
        for rule in cluster.rules
        if rule.timeout_min
    ]
    if not cluster.mask_source_mac:
        found.append(
            Message(
                "MaskSourceMAC is 0; hosts never send from the cluster MAC address, so it must be 1.",
            )
        )
    return found


MASTER_REMEDY: Final = "Set Master=1 on exactly one of its members."
_ADAPTER = re.compile(r"[^\s/]{1,15}")


def team_id(values: Mapping[str, PropertyValue]) -> str:
    """Return the team id in the properties, or an empty string."""
    return str(values.get("TeamID", "")).strip().casefold()


def claimed_addresses(values: Mapping[str, PropertyValue], *, primary: bool = False) -> frozenset[Address]:
    """Return the virtual addresses, or only the primary one, from properties that may be incomplete or invalid."""
    further = () if primary else list_property(values, "VirtualIPAddresses")
    texts = (str(values.get("ClusterIPAddress", "")), *further)
    found = set()
    for text in texts:
        try:
            found.add(ip_address(text.strip().split("/")[0]))
        except ValueError:
            continue
    return frozenset(found)


def properties_digest(values: Mapping[str, PropertyValue]) -> str:
    """Return a digest for comparing two complete sets of private properties."""
    return hashlib.blake2b(repr(sorted(values.items())).encode(), digest_size=8).hexdigest()


def list_property(values: Mapping[str, PropertyValue], name: str) -> tuple[str, ...]:
    """Return the items of a list property; none if it is not set."""
    value = values.get(name, ())
    return value if isinstance(value, tuple) else ()
