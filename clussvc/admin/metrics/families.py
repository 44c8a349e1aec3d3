"""The Prometheus metrics of a node: its own state, and the cluster as it sees it.

No series disappears on a failure: every existing object has its series, with 0 for "no", and a state has one series per
possible value. A node that cannot act reports every group as not online, because it cannot know; so ``max by (group)``
over all nodes is correct. Every node reports groups; resources are reported by their owner.
"""

from __future__ import annotations

import datetime
import itertools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from prometheus_client.core import Metric

from clussvc import __version__
from clussvc.admin.metrics.availability import availability_families
from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.admin.metrics.connections import connection_families
from clussvc.admin.metrics.event_counts import EventCounts
from clussvc.admin.metrics.farms import observed_farm_families
from clussvc.admin.metrics.health import can_act
from clussvc.admin.metrics.nlb import HostStatuses, host_families
from clussvc.admin.metrics.packages import exporter_families, published_families
from clussvc.admin.metrics.replication import replication_families
from clussvc.admin.metrics.status import health_families
from clussvc.admin.packages.discovery import Packages
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.observed import node_state
from clussvc.diagnostics.rules.link_problems import FAILED, indispensable_nodes, link_rows
from clussvc.diagnostics.status.suspended import suspension_of
from clussvc.diagnostics.status.tolerance import tolerance_obstacle
from clussvc.groups.reporting.status import GroupSummary, group_summary
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.availability import GroupAvailability
from clussvc.model.resources.connection_counts import ConnectionCounts
from clussvc.model.resources.figures import Sample
from clussvc.model.sites import site_of
from clussvc.model.states import GroupState, InterfaceState, NodeState, ResourceState
from clussvc.model.view import Channel, LiveView
from clussvc.state.nodes.connectivity import interface_states


@dataclass(frozen=True, slots=True, kw_only=True)
class MetricsInput:
    """The input for one scrape."""

    config: Config
    """The configuration with observed states."""
    view: LiveView
    assessment: Assessment
    certificates: Mapping[str, str]
    """The expiry date of each certificate."""
    losses: Mapping[NodeId, Sequence[str]]
    """For each node that is up, the reasons why its failure would not be tolerated."""
    tally: EventCounts
    packages: Packages
    balancers: HostStatuses = field(default_factory=dict)
    availability: Sequence[GroupAvailability] = ()
    connections: Sequence[ConnectionCounts] = ()
    published: Mapping[ResourceId, Sequence[Sample]] = field(default_factory=dict)


def families(data: MetricsInput) -> Iterator[Metric]:
    """Yield all metric families. Those of packages are left out if their names are taken."""
    taken = set()
    for family in itertools.chain(_built_in(data), exporter_families(data.packages, data.assessment)):
        if family.name not in taken:
            taken.add(family.name)
            yield family
    yield from published_families(data.config, data.view.node, data.published, taken)


def _built_in(data: MetricsInput) -> Iterator[Metric]:
    yield from _own(data)
    yield from _nodes(data)
    yield from _groups(data)
    yield from availability_families(FamilyBuilder(data.config.name), data.availability)
    yield from _resources(data)
    yield from health_families(data.assessment)
    yield from replication_families(data.assessment, known=can_act(data.view))
    yield from connection_families(data.config.name, data.connections)
    yield from observed_farm_families(data.config, data.view, is_current=can_act(data.view))
    yield from host_families(data.config.name, data.balancers)


def _own(data: MetricsInput) -> Iterator[Metric]:
    view, build = data.view, FamilyBuilder(data.config.name)
    yield build.gauge("build_info", "The release that the node runs.", "version", [(__version__, 1)])
    yield build.gauge("quorate", "Whether the node has quorum.", "", [(view.holds_quorum,)])
    yield build.gauge("member", "Whether the node is a member that can act.", "", [(can_act(view),)])
    votes = [("held", view.votes_held), ("needed", view.votes_needed), ("total", len(data.config.voters))]
    yield build.gauge("votes", "Votes that the node holds, votes needed for quorum, and total votes.", "type", votes)
    lease_s = view.quorum_lease_ms / 1000
    yield build.gauge(
        "quorum_lease_seconds", "How long the node may keep acting without further heartbeats.", "", [(lease_s,)]
    )
    timing = data.config.timing
    times = [("lease", timing.lease_ms / 1000), ("down_after", timing.down_after_ms() / 1000)]
    yield build.gauge(
        "timing_seconds",
        "The current lease, and the time without heartbeats after which a node is down.",
        "type",
        times,
    )
    text = "The longest stall of the node since its service started."
    yield build.gauge("worst_stall_seconds", text, "", [(view.worst_stall_ms / 1000,)])
    yield build.counter("stalls", "Stalls of the node that lasted at least half a lease.", "", [(view.stalls,)])
    problem = view.disk_problem if data.config.quorum.on_disk else view.witness_problem
    usable = [] if problem is None else [(not problem,)]
    yield build.gauge("quorum_device_usable", "Whether the node can use the quorum disk or the witness.", "", usable)
    yield build.gauge(
        "log_index", "Index of the last replicated log entry that the node has applied.", "", [(view.index,)]
    )
    ends = [
        (holder, datetime.datetime.fromisoformat(day).replace(tzinfo=datetime.UTC).timestamp())
        for holder, day in data.certificates.items()
    ]
    yield build.gauge("certificate_expiry_timestamp_seconds", "Expiry time of the certificate.", "certificate", ends)


def _nodes(data: MetricsInput) -> Iterator[Metric]:
    config, view, build = data.config, data.view, FamilyBuilder(data.config.name)
    nodes = list(config.nodes.values())
    states = [(node.name, state.value, node_state(node, view) is state) for node in nodes for state in NodeState]
    yield build.gauge("node_state", "1 for the current state of the node.", "node state", states)
    sites = [(node.name, site_of(node), 1) for node in nodes if site_of(node)]
    yield build.gauge("node_site", "1 for the site of the node.", "node site", sites)
    yield build.gauge("node_voter", "Whether the node has a vote.", "node", [(node.name, node.voter) for node in nodes])
    coordinates = [(node.name, view.coordinator == node.id) for node in nodes]
    yield build.gauge("coordinator", "1 for the node that is the coordinator.", "node", coordinates)
    peers = [(config.node_name(node), peer) for node, peer in view.peers.items() if node in config.nodes]
    silence = [(name, float("inf") if peer.silent_ms is None else peer.silent_ms / 1000) for name, peer in peers]
    yield build.gauge("heartbeat_silence_seconds", "Time since the last heartbeat from another node.", "node", silence)
    leases = [(name, peer.lease_ms / 1000) for name, peer in peers]
    yield build.gauge("lease_seconds", "Time left on the lease from another node.", "node", leases)
    links = [
        (row["from"], row["to"], channel.value, 1)
        for row in link_rows(config, view)
        for channel in Channel
        if row[channel.value] == FAILED
    ]
    yield build.gauge("link_failed", "1 for each channel that fails between two nodes.", "from to channel", links)
    sound = can_act(view) and tolerance_obstacle(data.assessment, links=False) is None
    needed = indispensable_nodes(config, view)
    bearable = [(node.name, sound and node.id not in needed and not data.losses.get(node.id, ())) for node in nodes]
    text = "Whether everything would be online again if the node failed now."
    yield build.gauge("node_loss_bearable", text, "node", bearable)
    unfenced = [(node.name, bool(node.fence_failure)) for node in nodes]
    yield build.gauge("node_fence_failed", "Whether the node could not be fenced.", "node", unfenced)
    yield from _stability(data)
    interfaces = [
        (config.node_name(node), network.name, state is InterfaceState.UP)
        for network in config.all_networks
        for node, state in interface_states(config, network).items()
    ]
    yield build.gauge("interface_up", "Whether the node's interface on the network is up.", "node network", interfaces)


def _stability(data: MetricsInput) -> Iterator[Metric]:
    nodes = data.config.nodes.values()
    build = FamilyBuilder(data.config.name)
    codes = ("node-unstable", "node-without-lease")
    failing = {problem.node for problem in data.assessment.problems if problem.code in codes}
    text = "Whether the node counts as up, but holds no lease or keeps losing it."
    yield build.gauge("node_unstable", text, "node", [(node.name, node.name in failing) for node in nodes])


def _groups(data: MetricsInput) -> Iterator[Metric]:
    config, known, build = data.config, data.assessment.is_current, FamilyBuilder(data.config.name)
    groups = [(group, group_summary(config, group)) for group in config.groups.values() if group.instance_of is None]
    states = [
        (
            group.name,
            status.node if known else "",
            state.value,
            state is status.state,
        )
        for group, status in groups
        for state in GroupState
    ]
    yield build.gauge("group_state", "1 for the current state of the group on its owner.", "group node state", states)
    wanted = [(group.name, status.wanted > 0) for group, status in groups]
    yield build.gauge("group_wanted_online", "Whether any resource of the group should be online.", "group", wanted)
    online = [(group.name, known and _is_online(status)) for group, status in groups]
    text = "Whether all resources of the group that should be online are online."
    yield build.gauge("group_online", text, "group", online)
    halted = [(group.name, status.halted) for group, status in groups]
    yield build.gauge("group_halted", "Whether the group is kept offline after too many failures.", "group", halted)
    suspended = [(group.name, suspension_of(config, group, data.view) is not None) for group, _ in groups]
    yield build.gauge("group_suspended", "Whether this node holds the group suspended.", "group", suspended)
    moves = [(group.name, data.tally.moves[group.id]) for group, _ in groups]
    yield build.counter("group_moves", "Owner changes of the group.", "group", moves)
    failovers = [(group.name, data.tally.failovers[group.id]) for group, _ in groups]
    yield build.counter("group_failovers", "Owner changes of the group after a failure.", "group", failovers)


def _is_online(status: GroupSummary) -> bool:
    wanted = [each for each in status.resources if each.persistent_state]
    return bool(wanted) and all(each.state is ResourceState.ONLINE for each in wanted)


def _resources(data: MetricsInput) -> Iterator[Metric]:
    config, view, build = data.config, data.view, FamilyBuilder(data.config.name)
    own = [each for each in config.resources.values() if _reports_resources(config.groups[each.group], view)]
    states = [
        (each.name, config.groups[each.group].name, each.type, state.value, state is each.state)
        for each in own
        for state in ResourceState
    ]
    text = "1 for the current state of the resource; reported by the owner of its group."
    yield build.gauge("resource_state", text, "resource group type state", states)
    restarts = [(each.name, config.groups[each.group].name, _restarts(each, view)) for each in own]
    text = "Restarts of the resource within its RestartPeriod; reported by the owner of its group."
    yield build.gauge("resource_restarts", text, "resource group", restarts)
    warnings = [(each.name, config.groups[each.group].name, len(each.warning_messages)) for each in own]
    text = "Warnings of the resource, a failed reload included; reported by the owner of its group."
    yield build.gauge("resource_warnings", text, "resource group", warnings)
    failures = [
        (each.name, config.groups[each.group].name, data.tally.failures[each.id])
        for each in config.resources.values()
        if each.instance_of is None
    ]
    yield build.counter("resource_failures", "Failures of the resource.", "resource group", failures)


def _reports_resources(group: Group, view: LiveView) -> bool:
    """Return whether this node reports the group's resources: as its owner, or as coordinator if it has no owner."""
    if group.parallel:
        return False
    return group.owned == view.node or (group.owned is None and view.coordinator == view.node)


def _restarts(resource: Resource, view: LiveView) -> int:
    local = view.resources.get(resource.id)
    return local.restarts_in_period if local else 0
