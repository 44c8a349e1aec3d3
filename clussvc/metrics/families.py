"""What a node tells Prometheus: its own facts, and the cluster as it knows it.

Nothing falls silent when it goes wrong: each thing that exists has its lines, with 0 where the answer is no. A state
has one line for each possible value. A node that cannot act says that no group is online, since it would not know: so
``max by (group)`` over all nodes is the truth. Groups are told by every node, resources by the owner of their group.
"""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from clussvc import __version__
from clussvc.groups.standing import GroupStanding, group_standing
from clussvc.membership.connectivity import interface_states
from clussvc.metrics.health import can_act
from clussvc.metrics.tally import Tally
from clussvc.model.config import Config, Group, Resource
from clussvc.model.ids import NodeId
from clussvc.model.states import GroupState, InterfaceState, NodeState, ResourceState
from clussvc.model.view import LiveView

Row = tuple[str | float, ...]
"""The values of the labels, then the number."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """Everything that one answer is made of."""

    config: Config
    view: LiveView
    certificates: Mapping[str, str]
    """The day on which each ends."""
    losses: Mapping[NodeId, Sequence[str]]
    """What speaks against the failing of each node that is up."""
    tally: Tally


def families(seen: Seen) -> Iterator[Metric]:
    """All metrics."""
    yield from _own(seen)
    yield from _nodes(seen)
    yield from _groups(seen)
    yield from _resources(seen)


class _Writer:
    """Makes families that all bear the name of the cluster."""

    def __init__(self, cluster: str) -> None:
        self._cluster = cluster

    def gauge(self, name: str, text: str, labels: str, rows: Iterable[Row]) -> Metric:
        """``labels``: their names, with blanks between them."""
        return self._filled(GaugeMetricFamily(f"clussvc_{name}", text, labels=["cluster", *labels.split()]), rows)

    def counter(self, name: str, text: str, labels: str, rows: Iterable[Row]) -> Metric:
        """What only grows, as long as the service runs."""
        return self._filled(CounterMetricFamily(f"clussvc_{name}", text, labels=["cluster", *labels.split()]), rows)

    def _filled(self, family: GaugeMetricFamily | CounterMetricFamily, rows: Iterable[Row]) -> Metric:
        for *labels, value in rows:
            family.add_metric([self._cluster, *map(str, labels)], float(value))
        return family


def _own(seen: Seen) -> Iterator[Metric]:
    view, write = seen.view, _Writer(seen.config.name)
    yield write.gauge("build_info", "The release that the node runs.", "version", [(__version__, 1)])
    yield write.gauge("quorate", "Whether the node holds quorum.", "", [(view.holds_quorum,)])
    yield write.gauge("member", "Whether the node is a member that can act.", "", [(can_act(view),)])
    votes = [("held", view.votes_held), ("needed", view.votes_needed), ("total", len(seen.config.voters))]
    yield write.gauge("votes", "Votes that the node holds, needs, and that there are.", "type", votes)
    lease_s = view.quorum_lease_ms / 1000
    yield write.gauge(
        "quorum_lease_seconds", "For how long the node may act if it hears nothing more.", "", [(lease_s,)]
    )
    trouble = view.disk_trouble if seen.config.quorum.on_disk else view.witness_trouble
    usable = [] if trouble is None else [(not trouble,)]
    yield write.gauge("quorum_device_usable", "Whether the node can use the quorum disk or the witness.", "", usable)
    yield write.gauge("log_index", "The newest entry of the log that the node has applied.", "", [(view.index,)])
    ends = [
        (whose, datetime.datetime.fromisoformat(day).replace(tzinfo=datetime.UTC).timestamp())
        for whose, day in seen.certificates.items()
    ]
    yield write.gauge("certificate_expiry_timestamp_seconds", "When certificates end.", "certificate", ends)


def _nodes(seen: Seen) -> Iterator[Metric]:
    config, view, write = seen.config, seen.view, _Writer(seen.config.name)
    nodes = list(config.nodes.values())
    states = [(node.name, state.value, node.state is state) for node in nodes for state in NodeState]
    yield write.gauge("node_state", "1 for the state that the node has.", "node state", states)
    coordinates = [(node.name, view.coordinator == node.id) for node in nodes]
    yield write.gauge("coordinator", "1 for the node that coordinates.", "node", coordinates)
    peers = [(config.node_name(node), peer) for node, peer in view.peers.items() if node in config.nodes]
    silence = [(name, float("inf") if peer.silent_ms is None else peer.silent_ms / 1000) for name, peer in peers]
    yield write.gauge("heartbeat_silence_seconds", "Since the last heartbeat of another node came.", "node", silence)
    leases = [(name, peer.lease_ms / 1000) for name, peer in peers]
    yield write.gauge("lease_seconds", "For how long the lease from another node still runs.", "node", leases)
    bearable = [(node.name, can_act(view) and not seen.losses.get(node.id, ())) for node in nodes]
    text = "Whether everything would be online again if the node failed now."
    yield write.gauge("node_loss_bearable", text, "node", bearable)
    unfenced = [(node.name, bool(node.fence_failure)) for node in nodes]
    yield write.gauge("node_fence_failed", "Whether the node could not be fenced.", "node", unfenced)
    interfaces = [
        (config.node_name(node), network.name, state is InterfaceState.UP)
        for network in config.all_networks
        for node, state in interface_states(config, network).items()
    ]
    yield write.gauge("interface_up", "Whether the address of a node works on a network.", "node network", interfaces)


def _groups(seen: Seen) -> Iterator[Metric]:
    config, known, write = seen.config, can_act(seen.view), _Writer(seen.config.name)
    groups = [(group, group_standing(config, group)) for group in config.groups.values() if group.instance_of is None]
    states = [
        (
            group.name,
            stands.node if known else "",
            state.value,
            state is (stands.state if known else GroupState.UNKNOWN),
        )
        for group, stands in groups
        for state in GroupState
    ]
    yield write.gauge("group_state", "1 for the state that the group has on its owner.", "group node state", states)
    wanted = [(group.name, stands.wanted > 0) for group, stands in groups]
    yield write.gauge("group_wanted_online", "Whether anything of the group is to be online.", "group", wanted)
    online = [(group.name, known and _serves(stands)) for group, stands in groups]
    text = "Whether everything of the group that is to be online is."
    yield write.gauge("group_online", text, "group", online)
    halted = [(group.name, stands.halted) for group, stands in groups]
    yield write.gauge("group_halted", "Whether it is kept offline after too many failures.", "group", halted)
    moves = [(group.name, seen.tally.moves[group.id]) for group, _ in groups]
    yield write.counter("group_moves", "Changes of the owner.", "group", moves)
    failovers = [(group.name, seen.tally.failovers[group.id]) for group, _ in groups]
    yield write.counter("group_failovers", "Changes of the owner after a failure.", "group", failovers)


def _serves(stands: GroupStanding) -> bool:
    wanted = [each for each in stands.resources if each.persistent_state]
    return bool(wanted) and all(each.state is ResourceState.ONLINE for each in wanted)


def _resources(seen: Seen) -> Iterator[Metric]:
    config, view, write = seen.config, seen.view, _Writer(seen.config.name)
    known = can_act(view)
    own = [each for each in config.resources.values() if _tells(config.groups[each.group], view)]
    states = [
        (each.name, config.groups[each.group].name, each.type, state.value, state is _state(each, known=known))
        for each in own
        for state in ResourceState
    ]
    text = "1 for the state that the resource has; told by the owner of its group."
    yield write.gauge("resource_state", text, "resource group type state", states)
    restarts = [(each.name, config.groups[each.group].name, _restarts(each, view)) for each in own]
    text = "Restarts of the resource within its RestartPeriod; told by the owner of its group."
    yield write.gauge("resource_restarts", text, "resource group", restarts)
    warnings = [(each.name, config.groups[each.group].name, len(each.concerns)) for each in own]
    text = "Warnings of the resource, a failed reload included; reported by the owner of its group."
    yield write.gauge("resource_warnings", text, "resource group", warnings)
    failures = [
        (each.name, config.groups[each.group].name, seen.tally.failures[each.id])
        for each in config.resources.values()
        if each.instance_of is None
    ]
    yield write.counter("resource_failures", "Failures of the resource.", "resource group", failures)


def _tells(group: Group, view: LiveView) -> bool:
    """The coordinator speaks for what nobody owns."""
    if group.parallel:
        return False
    return group.owned == view.node or (group.owned is None and view.coordinator == view.node)


def _state(resource: Resource, *, known: bool) -> ResourceState:
    return resource.state if known else ResourceState.UNKNOWN


def _restarts(resource: Resource, view: LiveView) -> int:
    local = view.resources.get(resource.id)
    return local.restarts_in_period if local else 0
