"""Rows for NLB listings: hosts, port rules, and parameters under their nlb.exe names."""

from __future__ import annotations

import time
from ipaddress import IPv4Address, ip_address
from typing import TYPE_CHECKING, Final

from clussvc.model.config import Config
from clussvc.nlb.config.parameters import HostParameters, InterfaceAddress
from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.config.properties import NlbProperties
from clussvc.nlb.control import HostAdminState
from clussvc.nlb.mac import OperationMode, igmp_group, mac_text

if TYPE_CHECKING:
    from clussvc.api.results.nlb import NlbHost, NlbRule

NOT_USED: Final = "(not used)"
"""Shown for nlb.exe parameters that have no meaning here."""
NO_ADDRESS: Final = str(IPv4Address(0))
_STATES: Final = {
    HostAdminState.STARTED: "STARTED",
    HostAdminState.STOPPED: "STOPPED",
    HostAdminState.DRAINING: "STOPPED",
    HostAdminState.SUSPENDED: "SUSPENDED",
}


def host_row(config: Config, instance: NlbProperties, one: HostParameters) -> NlbHost:
    """Return one host with its desired state."""
    shares = [(f"weight:{each.scope.text()}", each.number) for each in one.weights]
    shares += [(f"handling:{each.scope.text()}", each.number) for each in one.handling]
    return {
        "node": one.node,
        "id": int(one.host),
        "dip": dip_text(one),
        "node_addresses": node_addresses(config, one),
        "interface": instance.interface_on(one.node),
        "wish": instance.desired_state_of(one.node).host.value,
        "shares": shares,
    }


def rule_row(instance: NlbProperties, rule: PortRule, node: str) -> NlbRule:
    """Return one port rule with the weight and priority of the host on that node."""
    here = instance.host(node)
    load = (
        rule.load if here is None or not any(each.scope.matches(rule) for each in here.weights) else here.weight(rule)
    )
    return {
        "text": rule.text(),
        "title": rule.title,
        "vip": rule.vip_text,
        "start": rule.start_port,
        "end": rule.end_port,
        "protocol": rule.protocol.value,
        "mode": rule.mode.value,
        "affinity": rule.affinity.value,
        "load": load,
        "priority": here.handling_priority(rule) if here is not None else None,
        "timeout_min": rule.timeout_min,
        "resource": rule.resource,
        "probe": rule.probe.text() if rule.probe is not None else "",
    }


def parameter_rows(instance: NlbProperties, node: str, *, live: bool) -> list[tuple[str, str]]:
    """Return the parameters in the order of nlb.exe. ``live`` is whether the host on that node is running."""
    return [*_identity(instance, node), *_behaviour(instance, node, live=live)]


def _identity(instance: NlbProperties, node: str) -> list[tuple[str, str]]:
    """Return the parameters for names, addresses and the operation mode."""
    here = instance.host(node)
    dip = here.dips[0] if here is not None and here.dips else None
    return [
        ("Current time", time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())),
        ("HostName", node),
        ("ParametersVersion", "4"),
        ("CurrentVersion", "00000204"),
        ("EffectiveVersion", "00000204"),
        ("InstallDate", NOT_USED),
        ("HostPriority", str(here.host) if here is not None else "0"),
        ("ClusterIPAddress", str(instance.address)),
        ("ClusterNetworkMask", _mask(instance.cluster.address)),
        ("DedicatedIPAddress", str(dip.address) if dip else ""),
        ("DedicatedNetworkMask", _mask(dip) if dip else ""),
        (
            "McastIPAddress",
            str(igmp_group(instance.address)) if instance.cluster.mode is OperationMode.IGMP else NO_ADDRESS,
        ),
        ("ClusterName", instance.cluster.name),
        ("ClusterNetworkAddress", mac_text(instance.cluster.link_address())),
        ("IPToMACEnable", _flag(instance.cluster.mac is None)),
        ("MulticastSupportEnable", _flag(instance.cluster.mode is not OperationMode.UNICAST)),
        ("IGMPSupport", _flag(instance.cluster.mode is OperationMode.IGMP)),
        ("MulticastARPEnable", _flag(True)),
        ("MaskSourceMAC", _flag(True)),
    ]


def _behaviour(instance: NlbProperties, node: str, *, live: bool) -> list[tuple[str, str]]:
    """Return the parameters for timeouts, states and teaming."""
    team = instance.cluster.team
    state = _STATES[instance.desired_state_of(node).host]
    return [
        ("AliveMsgPeriod", str(instance.cluster.period_ms)),
        ("AliveMsgTolerance", str(instance.cluster.tolerance)),
        ("NumActions", NOT_USED),
        ("NumPackets", NOT_USED),
        ("NumAliveMsgs", NOT_USED),
        ("DescriptorsPerAlloc", NOT_USED),
        ("MaxDescriptorAllocs", NOT_USED),
        ("TCPConnectionTimeout", str(instance.cluster.tcp_timeout_s)),
        ("IPSecConnectionTimeout", str(instance.cluster.ipsec_timeout_s)),
        ("FilterICMP", _flag(instance.cluster.filter_icmp)),
        ("ClusterModeOnStart", state),
        ("HostState", state if live else "STOPPED"),
        ("PersistedStates", "STARTED, STOPPED, SUSPENDED"),
        ("ScaleSingleClient", NOT_USED),
        ("NBTSupportEnable", NOT_USED),
        ("NetmonAliveMsgs", NOT_USED),
        ("IPChangeDelay", NOT_USED),
        ("ConnectionCleanupDelay", NOT_USED),
        ("RemoteControlEnabled", _flag(True)),
        ("RemoteControlUDPPort", NOT_USED),
        ("RemoteControlCode", NOT_USED),
        ("RemoteMaintenanceEnabled", NOT_USED),
        ("BDATeaming", "YES" if team else "NO"),
        ("TeamID", team.id if team else ""),
        ("Master", "YES" if team and team.master else "NO"),
        ("ReverseHash", "YES" if team and team.reverse_hash else "NO"),
        ("IdentityHeartbeatPeriod", "10000"),
        ("IdentityHeartbeatEnabled", _flag(True)),
    ]


def _flag(enabled: bool) -> str:
    return "ENABLED" if enabled else "DISABLED"


def _mask(given: InterfaceAddress) -> str:
    if given.address.version == 6:
        return f"/{given.prefix}"
    return str(ip_address((0xFFFF_FFFF << (32 - given.prefix)) & 0xFFFF_FFFF))


def node_addresses(config: Config, host: HostParameters) -> list[str]:
    """Return the addresses of a host's node, by which commands can also select the host."""
    node = config.node_named(host.node)
    return [] if node is None else list(node.addresses)


def dip_text(host: HostParameters) -> str:
    """Return the first dedicated address of a host, which is the one that listings show."""
    return host.dips[0].text() if host.dips else ""
