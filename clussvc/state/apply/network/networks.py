"""Handlers for networks: properties, priorities, interface reports and the resulting events.

Networks are implied by the nodes' addresses. A network is stored in the configuration only when it differs from the
defaults. Each node applies a role change when it reads it. The change can only stop heartbeats, so it may shorten
leases but never extend them. It is refused if nodes could no longer reach each other.
"""

from __future__ import annotations

import ipaddress
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import NetworkPropertiesSet
from clussvc.model.facts.nodes.networks import (
    AllInterfacesConnected,
    AllInterfacesFailed,
    ContactLost,
    ContactRestored,
    HeartbeatsResumed,
    HeartbeatsStopped,
    InterfaceFailed,
    InterfacesSeparated,
    InterfaceUnreachable,
    InterfaceUp,
    InterfaceWorks,
    NetworkDown,
    NetworkPartitioned,
    NetworkPrioritiesSet,
    NetworkUp,
    SomePeersUnreachable,
)
from clussvc.model.ids import NetworkId
from clussvc.model.messages import Listed, Message
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.networks import Interface, Network
from clussvc.model.objects.nodes import Node
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.properties.constants import PING_TARGETS
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity, bad_argument, bad_property, network_not_found, stale
from clussvc.model.states import InterfaceState, NetworkState
from clussvc.state.apply.nodes import mark_for_failback
from clussvc.state.nodes.connectivity import (
    connected_pairs,
    failure_reason,
    interface_states,
    network_state,
    no_problems_reported,
    reported_interface,
    subnet_of,
)
from clussvc.state.refusals import last_internal_network, network_needed, not_internal
from clussvc.state.result import Accepted, Result, event_records, find_node, with_node
from clussvc.state.updates import ReportInterfaces, SetNetworkPriorities, SetNetworkProperties

PING_TARGETS_MAX = 8
"""The maximum number of ping targets of one network."""
TEXT_LENGTH_MAX = 255
"""The maximum length of each text in an interface report."""


def find_network(config: Config, network: NetworkId) -> Network | Report:
    """Return the network, or a not-found refusal."""
    found = next((each for each in config.all_networks if each.id == network), None)
    return found or network_not_found(network, (known.name for known in config.all_networks))


def with_network(config: Config, network: Network) -> Config:
    """Return the configuration with this network added or replaced."""
    return replace(config, networks={**config.networks, network.id: network})


def set_network_properties(config: Config, update: SetNetworkProperties) -> Result:
    """Set network properties atomically."""
    network = find_network(config, update.network)
    if isinstance(network, Report):
        return network
    owner = f"network {network.name!r}"
    common = common_changes("network", owner, update.common, level=config.level)
    if isinstance(common, Report):
        return common
    bad = _bad_targets(config, network, owner, update)
    if bad is not None:
        return bad
    private = private_changes(owner, network.private, update.private)
    if isinstance(private, Report):
        return private
    changed = replace(network, private=private, **common)  # type: ignore[arg-type]  # the table pairs fields and types
    after = with_network(config, changed)
    if network.internal and not changed.internal:
        refusal = _refusal_if_needed(config, after, network)
        if refusal is not None:
            return refusal
    message = NetworkPropertiesSet(object=network.name, names=(*update.common, *update.private))
    return Accepted(
        config=after, records=event_records("network.properties", message, kind="network", subject=network.name)
    )


def set_network_priorities(config: Config, update: SetNetworkPriorities) -> Result:
    """Order the internal networks. The replicated log uses the first one that works."""
    networks = [find_network(config, each) for each in update.networks]
    for network in networks:
        if isinstance(network, Report):
            return network
        if not network.internal:
            return not_internal(network.name)
    internal = {network.id: network.name for network in config.all_networks if network.internal}
    if sorted(update.networks) != sorted(internal):
        return bad_argument(
            "Name every internal network once; these are {internal}.", internal=Listed(internal.values())
        )
    for priority, network in enumerate(networks, start=1):
        assert isinstance(network, Network)
        config = with_network(config, replace(network, priority=priority))
    message = NetworkPrioritiesSet(networks=tuple(internal[network] for network in update.networks))
    return Accepted(
        config=config, records=event_records("network.priorities", message, kind="cluster", subject=config.name)
    )


def _bad_targets(config: Config, network: Network, owner: str, update: SetNetworkProperties) -> Report | None:
    versions = {6 if ":" in node.addresses[network.position] else 4 for node in _members(config, network)}
    for name, value in update.private.items():
        if name.casefold() != PING_TARGETS.casefold() or value is None:
            continue
        targets = _texts(value)
        if targets is None or len(targets) > PING_TARGETS_MAX:
            return bad_property(owner, PING_TARGETS, f"it is a list of at most {PING_TARGETS_MAX} addresses")
        for target in targets:
            try:
                version = ipaddress.ip_address(target).version
            except ValueError:
                return bad_property(
                    owner,
                    PING_TARGETS,
                    Message("{target!r} is not an IP address", target=target[:80]),
                )
            if "%" in target:
                return bad_property(
                    owner,
                    PING_TARGETS,
                    Message(
                        "{target!r} names an interface; omit it, because each node uses its own",
                        target=target[:80],
                    ),
                )
            if version not in versions:
                reason = Message(
                    "{target} is an IPv{version} address, but no node has such an address on this network",
                    target=target,
                    version=version,
                )
                return bad_property(owner, PING_TARGETS, reason)
    return None


def _members(config: Config, network: Network) -> list[Node]:
    return [node for node in config.nodes.values() if network.position < len(node.addresses)]


def _texts(value: PropertyValue) -> tuple[str, ...] | None:
    if isinstance(value, int):
        return None
    return value if isinstance(value, tuple) else (value,) if value else ()


def _refusal_if_needed(config: Config, after: Config, network: Network) -> Report | None:
    """Return the refusal if this network must stay internal, or None if the other networks are sufficient."""
    internal = after.internal_positions
    if not internal:
        return last_internal_network(network.name)
    for node in config.nodes.values():
        if not any(position < len(node.addresses) for position in internal):
            return network_needed(
                network.name,
                Message("{node} has no address on any other internal network", node=node.name),
            )
    lost = connected_pairs(config) - connected_pairs(after)
    if lost:
        names = min(sorted(config.node_name(node) for node in pair) for pair in lost)
        return network_needed(
            network.name,
            Message(
                "{names} cannot reach each other on any other internal network",
                names=Listed(names, " and "),
            ),
        )
    return None


def check_on_internal_network(config: Config, addresses: tuple[str, ...]) -> Report | None:
    """Check that a node with these addresses is on an internal network."""
    internal = config.internal_positions
    if not internal or any(position < len(addresses) for position in internal):
        return None
    wanted = [network.name for network in config.all_networks if network.internal]
    return bad_argument(
        "A node needs an address on an internal network. The internal networks are {wanted}; give the node's addresses"
        " in the order of the networks: {networks}.",
        wanted=Listed(wanted),
        networks=Listed(each.name for each in config.all_networks),
    )


def report_interfaces(config: Config, update: ReportInterfaces) -> Result:
    """Store a node's interface report. :func:`network_events` produces the resulting events."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.up or node.incarnation != update.incarnation:
        return stale(f"incarnation {update.incarnation} of {node.name} is not up any more")
    bad = _bad_interfaces(node, update.interfaces)
    if bad is not None:
        return bad
    if node.interfaces == update.interfaces:
        return Accepted(config=config)
    reported = with_node(config, replace(node, interfaces=update.interfaces))
    return Accepted(config=_with_failbacks(config, _with_subnets(reported, node, update.interfaces)))


def _with_failbacks(before: Config, after: Config) -> Config:
    """Trigger failback to the nodes that have regained a client network."""
    for network in (network for network in after.all_networks if network.client):
        states = interface_states(after, network)
        for node, former in interface_states(before, network).items():
            if former is InterfaceState.FAILED and states[node] is not InterfaceState.FAILED:
                after = mark_for_failback(after, after.nodes[node])
    return after


def _bad_interfaces(node: Node, interfaces: tuple[Interface, ...]) -> Report | None:
    addresses = [(each.position, each.address) for each in interfaces]
    if addresses != list(enumerate(node.addresses)):
        return stale(Message("{node} has changed its addresses", node=node.name))
    for each in interfaces:
        if not 0 <= each.prefix <= 128 or len(each.adapter) > TEXT_LENGTH_MAX or len(each.trouble) > TEXT_LENGTH_MAX:
            return bad_argument(
                "The interface report of {node} about {address} is out of range.",
                node=node.name,
                address=each.address,
            )
    return None


def _with_subnets(config: Config, node: Node, interfaces: tuple[Interface, ...]) -> Config:
    """Set the subnets of the networks from the report. If nodes disagree, the one with the lowest number wins."""
    for network in config.all_networks:
        if network.position >= len(interfaces) or not interfaces[network.position].prefix:
            continue
        reported = interfaces[network.position]
        others = [each for each in config.nodes.values() if each.id < node.id and has_reported_subnet(each, network)]
        subnet = subnet_of(reported.address, reported.prefix)
        if subnet is None or others:
            continue
        address, prefix = str(subnet.network_address), subnet.prefixlen
        if (network.address, network.prefix) != (address, prefix):
            config = with_network(config, replace(network, address=address, prefix=prefix))
    return config


def has_reported_subnet(node: Node, network: Network) -> bool:
    """Return whether the node has reported its subnet on that network."""
    return network.position < len(node.addresses) and reported_interface(node, network.position).prefix > 0


# --- Events -----------------------------------------------------------------------------------------------------------

_CHANGES = {
    NetworkState.UP: (NetworkUp, AllInterfacesConnected, 1128, Severity.INFORMATION),
    NetworkState.PARTITIONED: (NetworkPartitioned, InterfacesSeparated, 1129, Severity.ERROR),
    NetworkState.DOWN: (NetworkDown, AllInterfacesFailed, 1130, Severity.ERROR),
}


def network_events(before: Config, after: Config) -> tuple[Record, ...]:
    """Return the events for interface and network states that changed between two configurations.

    A node that comes up or goes down has its own event and produces no interface events.
    """
    if no_problems_reported(before) and no_problems_reported(after):
        return ()
    records: list[Record] = []
    earlier = {network.id: network for network in before.all_networks}
    for network in after.all_networks:
        old = earlier.get(network.id)
        if old is None:
            continue
        was, now = interface_states(before, old), interface_states(after, network)
        records += _contact_events(before, after, network)
        for node, state in now.items():
            if was.get(node, InterfaceState.UNAVAILABLE) not in (state, InterfaceState.UNAVAILABLE):
                records += _interface_changed(after, network, after.nodes[node], state)
        records += _network_changed(network, network_state(was.values()), network_state(now.values()))
    return tuple(records)


def _contact_events(before: Config, after: Config, network: Network) -> list[Record]:
    """Return the events for contact lost or restored on the network between two nodes that stayed up."""
    records: list[Record] = []
    for node in after.nodes.values():
        old = before.nodes.get(node.id)
        if old is None or old.interfaces is node.interfaces or not (old.up and node.up):
            continue
        if network.position >= len(node.addresses) or not node.interfaces:
            continue
        was, now = reported_interface(old, network.position), reported_interface(node, network.position)
        if was.trouble or now.trouble:
            continue
        for other in sorted({*was.silent} ^ {*now.silent}):
            peer = after.nodes.get(other)
            if peer is None or not peer.up:
                continue
            lost = other in now.silent
            change = ContactLost if lost else ContactRestored
            records += event_records(
                change.code,
                change(node=node.name, peer=peer.name, network=network.name),
                kind="network",
                subject=network.name,
                because=HeartbeatsStopped() if lost else HeartbeatsResumed(),
                event_id=1123 if lost else 1122,
                severity=Severity.WARNING if lost else Severity.INFORMATION,
                node=node.name,
            )
    return records


def _interface_changed(config: Config, network: Network, node: Node, state: InterfaceState) -> tuple[Record, ...]:
    subject = f"{network.name} - {node.name}"
    if state is InterfaceState.UNAVAILABLE:
        return ()
    if state is InterfaceState.FAILED:
        reason = failure_reason(config, network, node.id)
        return event_records(
            "interface.failed",
            InterfaceFailed(node=node.name, network=network.name, because=reason),
            kind="network",
            subject=subject,
            because=reason,
            event_id=1127,
            severity=Severity.ERROR,
            node=node.name,
        )
    if state is InterfaceState.UNREACHABLE:
        reason = SomePeersUnreachable()
        return event_records(
            "interface.unreachable",
            InterfaceUnreachable(node=node.name, network=network.name, because=reason),
            kind="network",
            subject=subject,
            because=reason,
            event_id=1126,
            severity=Severity.WARNING,
            node=node.name,
        )
    return event_records(
        "interface.up",
        InterfaceUp(node=node.name, network=network.name),
        kind="network",
        subject=subject,
        because=InterfaceWorks(),
        node=node.name,
    )


def _network_changed(network: Network, was: NetworkState, now: NetworkState) -> tuple[Record, ...]:
    if was in (now, NetworkState.UNAVAILABLE) or now is NetworkState.UNAVAILABLE:
        return ()
    change, cause, event_id, severity = _CHANGES[now]
    reason = cause()
    return event_records(
        change.code,
        change(network=network.name, because=reason),
        kind="network",
        subject=network.name,
        because=reason,
        event_id=event_id,
        severity=severity,
    )
