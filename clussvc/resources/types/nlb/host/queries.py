"""Replies of an NLB host process to the queries ``status``, ``connections`` and ``explain``, as JSON values."""

from __future__ import annotations

import time
from dataclasses import asdict
from typing import Any, Final

from clussvc.nlb import host_warnings
from clussvc.nlb.bucket_map import bucket_counts
from clussvc.nlb.control import HostAdminState, RuleAdminState
from clussvc.nlb.mac import Address
from clussvc.nlb.packets.filter_table import FilterTable
from clussvc.nlb.packets.synthetic_frames import PacketQuery
from clussvc.nlb.probe_health import ProbeHealth
from clussvc.nlb.protocol.messages import HostStatus, HostView, PeerHostView, RuleState
from clussvc.resources.types.nlb.host.facts import HostConfig
from clussvc.resources.types.nlb.host.host_filter import HostFilter
from clussvc.system.packet_filter.binding import ESP, FLOWS_DEFAULT, GRE, TCP, UDP, decide
from clussvc.system.syscalls import boottime_ms

FLOWS_SHOWN_MAX: Final = 1_000
"""Maximum number of connections in one reply."""

_EXPLAINED_BY_KERNEL: Final = {"tcp": TCP, "udp": UDP, "gre": GRE}
_PROTOCOLS: Final = {TCP: "TCP", UDP: "UDP", GRE: "GRE", ESP: "IPsec"}
_STATES: Final = {
    HostStatus.DEFAULT: "default",
    HostStatus.CONVERGED: "converged",
    HostStatus.CONVERGING: "converging",
    HostStatus.DRAINING: "draining",
    HostStatus.SUSPENDED: "suspended",
    HostStatus.MEDIA_DISCONNECTED: "disconnected",
}


def status(
    view: HostView, config: HostConfig, host_filter: HostFilter, probes: ProbeHealth, *, is_held: bool
) -> dict[str, Any]:
    """Return the hosts, rules, counters and history of a ``status`` reply.

    ``is_held`` means that the host stops with its resource or its team, whatever its own command.
    """
    is_started = config.desired.host is HostAdminState.STARTED and not is_held
    accepted, dropped = host_filter.totals()
    xdp = host_filter.xdp
    counters = {reason.value: count for reason, count in xdp.counters().items() if count}
    wall_ms = time.time_ns() // 1_000_000 - boottime_ms()
    return {
        "default_host": int(view.default_host),
        "command": config.desired.host.value,
        "hosts": [own_row(view, is_started=is_started), *(_peer_row(view, peer) for peer in view.peers)],
        "rules": [_rule_row(view, index, config, probes) for index in range(len(view.rules))],
        "packets": {
            "accepted": accepted,
            "dropped": dropped,
            "by_reason": counters,
            "by_rule": {title: asdict(packets) for title, packets in xdp.packets().items()},
        },
        "refused_frames": dict(view.counters),
        "statistics": {
            "connections": host_filter.open_connections,
            "open_connections": host_filter.open_connections,
            "closing_connections": host_filter.closing_connections,
            "descriptors": FLOWS_DEFAULT,
        },
        "history": [
            {"at_ms": wall_ms + line.at_ms, "state": line.state, "because": line.because} for line in view.history
        ],
    }


def probe_findings(config: HostConfig, probes: ProbeHealth) -> dict[str, str]:
    """Return a sentence for each rule whose probe fails on this host, by the key of its warning."""
    return {
        host_warnings.PROBE_PREFIX + rule.title: (
            f"Port rule '{rule.title}': the probe {rule.probe.target} of port {rule.probed_port} fails on"
            f" {config.host.node} ({failure}), so it takes no new clients there."
        )
        for rule in config.cluster.rules
        if rule.probe is not None and (failure := probes.failure(rule.title))
    }


def broken_links(view: HostView, config: HostConfig) -> str:
    """Describe the links from and to this host that lose heartbeats, by node name. Empty if there are none."""
    names = {host.host: host.node for host in config.properties.hosts}
    senders = [names.get(sender, f"host {sender}") for sender, _ in view.broken_links if sender != view.host]
    receivers = [names.get(receiver, f"host {receiver}") for _, receiver in view.broken_links if receiver != view.host]
    ends = (", ".join(senders), config.host.node), (config.host.node, ", ".join(receivers))
    links = [f"from {source} to {target}" for source, target in ends if source and target]
    return f"Load-balancing heartbeats {' and '.join(links)} are lost." if links else ""


def relay_findings(view: HostView, config: HostConfig) -> dict[str, str]:
    """Return the warning of a serving host that depends on relayed heartbeats, by its key."""
    links = broken_links(view, config) if view.maps else ""
    return {host_warnings.RELAYED: f"{links} Other hosts relay them."} if links else {}


def faults(view: HostView, config: HostConfig, probes: ProbeHealth) -> dict[str, str]:
    """Return the faults of a started host, by the key of their warning."""
    if config.desired.host is not HostAdminState.STARTED:
        return {}
    if view.status is HostStatus.MEDIA_DISCONNECTED:
        return {host_warnings.LINK: f"The load-balancing interface of {config.host.node} has lost its link."}
    found = probe_findings(config, probes) | relay_findings(view, config)
    if view.status is HostStatus.CONVERGING:
        found[host_warnings.CONVERGENCE] = f"The host {config.host.node} does not converge. {view.because}".strip()
    return found


def connections(host_filter: HostFilter) -> dict[str, Any]:
    """Return up to ``FLOWS_SHOWN_MAX`` tracked flows."""
    flows = host_filter.xdp.flows(FLOWS_SHOWN_MAX)
    return {
        "count": len(flows),
        "connections": [
            {
                "protocol": _PROTOCOLS.get(flow.protocol, str(flow.protocol)),
                "client": _endpoint(flow.client, flow.client_port),
                "server": _endpoint(flow.server, flow.server_port),
                "state": flow.state.value,
                "idle_ms": flow.idle_ms,
            }
            for flow in flows
        ],
    }


def explain(query: PacketQuery, config: HostConfig, host_filter: HostFilter, table: FilterTable) -> dict[str, Any]:
    """Return which host accepts the packet, and why."""
    if query.protocol in _EXPLAINED_BY_KERNEL:
        decision = host_filter.xdp.explain(
            client=query.client,
            server=query.server,
            protocol=_EXPLAINED_BY_KERNEL[query.protocol],
            client_port=query.client_port,
            server_port=query.server_port,
            opens=query.flags == "syn" or query.protocol != "tcp",
        )
    else:
        # These protocols have no ports and no opening packets. Their tracked sessions are not consulted.
        decision = decide(table, query.frame(table.cluster_mac))
    host = config.host
    owner = next((one for one in config.properties.hosts if one.host == decision.owner), None)
    sentences = [f"Host {host.host} ({host.node}): {decision.verdict.value}. {decision.because(table)}"]
    if owner is not None and owner.host != host.host:
        sentences.append(f"Host {owner.host} ({owner.node}) takes it, according to this host's map.")
    return {
        "sentences": sentences,
        "verdict": decision.verdict.value,
        "reason": decision.reason.value,
        "host": decision.owner,
        "bucket": decision.bucket,
    }


def own_row(view: HostView, *, is_started: bool) -> dict[str, Any]:
    """Return the row of this host. A started host that cannot take part yet is converging, with no members."""
    return {
        "id": int(view.host),
        "state": _STATES.get(view.status, "converging" if is_started else "stopped"),
        "members": [int(member) for member in view.members],
        "entered": view.convergences,
        "because": "" if view.status in (HostStatus.DEFAULT, HostStatus.CONVERGED) else view.because,
    }


def _peer_row(view: HostView, peer: PeerHostView) -> dict[str, Any]:
    state = "draining" if peer.draining else "converging"
    if peer.state == "converged" and not peer.draining:
        state = "default" if peer.host == view.default_host else "converged"
    return {
        "id": int(peer.host),
        "state": state,
        "members": [int(member) for member in view.members],
        "entered": 0,
        "because": "" if peer.member else "It is not admitted; run 'nlb diagnose' for the reason.",
        "source": peer.source,
        "silent_ms": peer.silent_ms,
    }


def _rule_row(view: HostView, index: int, config: HostConfig, probes: ProbeHealth) -> dict[str, Any]:
    rule, state, desired = view.rules[index], view.passing[index], config.desired
    because = ""
    if state is RuleState.DRAINING and desired.of(rule) is RuleAdminState.ENABLED:
        because = config.closed_reason(rule) or "The host is draining."
        if rule.resource and desired.host is not HostAdminState.DRAINING:
            because = f"It is bound to resource '{rule.resource}', which is not online or not ready on this node."
        if probes.failure(rule.title) and desired.host is not HostAdminState.DRAINING:
            because = f"Its probe fails on this node: {probes.failure(rule.title)}."
    counts = bucket_counts(view.maps[index]) if view.maps else {}
    return {
        "title": rule.title,
        "state": state.value,
        "because": because,
        "weight": view.weights[index],
        "probe_failure": probes.failure(rule.title),
        "buckets": {str(host): count for host, count in sorted(counts.items())},
    }


def _endpoint(address: Address, port: int) -> str:
    text = f"[{address}]" if address.version == 6 and port else str(address)
    return f"{text}:{port}" if port else text
