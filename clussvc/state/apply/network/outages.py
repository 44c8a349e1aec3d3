"""Events for nodes that are cut off from a client network (:mod:`clussvc.model.outages.network`)."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.model.config import Config
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.networks import (
    CutOff,
    FaultEnded,
    NoPeerReachable,
    OnlyPeerUnreachable,
    OnlyPingsWork,
    Reconnected,
    Unlocated,
)
from clussvc.model.ids import NodeId
from clussvc.model.objects.networks import Network
from clussvc.model.records import Record
from clussvc.model.states import InterfaceState
from clussvc.state.nodes.connectivity import failure_reason, interface_states, no_problems_reported, reported_interface
from clussvc.state.result import event_records
from clussvc.state.updates import ReportInterfaces, Update


def cut_off_events(before: Config, after: Config, update: Update) -> Iterator[Record]:
    """Yield an event for each node that is up and has lost or regained a client network.

    They are informational, because the events of the interfaces already cause the notifications.
    """
    if no_problems_reported(before) and no_problems_reported(after):
        return
    earlier = {network.id: network for network in before.all_networks}
    for network in after.all_networks:
        was, now = cut_off_nodes(before, earlier.get(network.id)), cut_off_nodes(after, network)
        for key in sorted(was.keys() | now.keys()):
            node, old, new = after.nodes.get(key), was.get(key), now.get(key)
            if node is None or not node.up or (old and new and _is_same_doubt(old, new)):
                continue
            own = update if isinstance(update, ReportInterfaces) and update.node == key else None
            if new:
                because, delay_ms = new, own.silent_ms if own else 0
                message: Fact = CutOff(node=node.name, network=network.name, because=because, delay_ms=delay_ms)
            else:
                because, delay_ms = FaultEnded(), own.restored_ms if own else 0
                message = Reconnected(node=node.name, network=network.name, delay_ms=delay_ms)
            yield from event_records(
                message.code, message, kind="network", subject=network.name, because=because, node=node.name
            )


def _is_same_doubt(old: str, new: str) -> bool:
    return Unlocated.occurs_in(old) == Unlocated.occurs_in(new)


def cut_off_nodes(config: Config, network: Network | None) -> dict[NodeId, str]:
    """Return the nodes whose interface has failed or reaches no other one, each with the reason."""
    if network is None or not network.client:
        return {}
    states = interface_states(config, network)
    reports = {key: reported_interface(config.nodes[key], network.position) for key in states if config.nodes[key].up}
    found = {}
    for key, report in reports.items():
        peers = {other for other, each in reports.items() if other != key and not each.trouble}
        if states[key] is InterfaceState.FAILED:
            found[key] = failure_reason(config, network, key)
        elif states[key] is InterfaceState.UNREACHABLE and peers <= set(report.silent):
            if network.ping_targets:
                found[key] = OnlyPingsWork()
            else:
                found[key] = OnlyPeerUnreachable() if len(peers) == 1 else NoPeerReachable()
    return found
