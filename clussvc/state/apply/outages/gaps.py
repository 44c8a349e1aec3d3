"""Records the outages in which a group's resources run: reported gaps, lost client networks, and farms that refuse."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.fact import code_of
from clussvc.model.facts.nodes.networks import Unlocated
from clussvc.model.facts.outages import ClientsCutOff, FarmRefused, NodeLost
from clussvc.model.facts.serving import CommitsWait
from clussvc.model.hot_values import replace
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.records import NOBODY
from clussvc.state.apply.network.outages import cut_off_nodes
from clussvc.state.apply.outages import intervals
from clussvc.state.apply.outages.recording import STOPPED, Recording, is_up, wanted_resources
from clussvc.state.farm_state import FarmHealth, farms_in
from clussvc.state.nodes.connectivity import no_problems_reported
from clussvc.state.resources.client_networks import client_network_of
from clussvc.state.updates import ReportAutonomousRun, ReportInterfaces, ReportServing, ServingGap

NETWORK: Final = "network"
FARM: Final = "farm"

CutOffs = Mapping[NodeId, Mapping[int, ClientsCutOff]]
"""The client networks that each node has lost, by their position."""


def record_gap(recording: Recording, report: ReportServing, gap: ServingGap) -> None:
    """Record the beginning or the end of a gap, or a whole one."""
    config, at_ms = recording.after, recording.at_ms
    group, node = config.groups.get(gap.group), config.nodes.get(report.node)
    if node is None or not recording.knows(gap.group):
        return
    editor, key = recording.known_group(gap.group), gap.key or code_of(gap.cause)
    began_ago_ms = gap.earliest_ago_ms if gap.began_ago_ms is None else gap.began_ago_ms
    start_ms = at_ms - gap.earliest_ago_ms, at_ms - began_ago_ms, at_ms - max(0, gap.latest_ago_ms)
    planned = gap.planned or _waits_for_maintenance(config, gap)
    outage = replace(editor.outage(gap.cause, node.name, start_ms, planned=planned), certain=gap.certain)
    is_owner = group is not None and group.owned == node.id and node.incarnation == report.incarnation
    if gap.ended_ago_ms is not None:
        ended_ms = at_ms - max(0, gap.ended_ago_ms)
        earliest_end_ms = at_ms - max(0, gap.ended_ago_ms, gap.earliest_end_ago_ms or 0)
        if is_owner:
            editor.restore(key, earliest_end_ms, ended_ms)
        editor.add(intervals.ended(outage, earliest_end_ms, ended_ms))
    elif group is not None and is_owner and wanted_resources(config, group.id):
        recording.enter_service(group, outage.began_ms)
        editor.impair(key, outage)
        causes = {**editor.track.reported, key: gap.cause}
        current = {other: causes[other] for other in editor.track.impairments if other in causes}
        editor.track = replace(editor.track, reported=current)


def _waits_for_maintenance(config: Config, gap: ServingGap) -> bool:
    """Return whether commits wait only for replicas on nodes that were drained or stopped on request."""
    wait = CommitsWait.within(gap.cause)
    if wait is None or not wait.replicas:
        return False
    nodes = map(config.node_named, wait.replicas)
    return all(node is not None and (node.paused if node.up else node.stopped) for node in nodes)


def end_reported_gaps(recording: Recording, group: Group) -> None:
    """End the gaps of an owner that no longer has the group."""
    editor = recording.group(group)
    for key in editor.track.impairments:
        if key not in (STOPPED, NETWORK, FARM):
            editor.restore(key, 0, recording.at_ms)


def cut_offs(config: Config) -> CutOffs:
    """Return the nodes that are cut off from a client network."""
    lost: dict[NodeId, dict[int, ClientsCutOff]] = {}
    for network in () if no_problems_reported(config) else config.all_networks:
        for node, because in cut_off_nodes(config, network).items():
            cause = ClientsCutOff(node=config.node_name(node), network=network.name, because=because)
            lost.setdefault(node, {})[network.position] = cause
    return lost


def record_network(recording: Recording, group: Group, lost: CutOffs) -> None:
    """Record whether the owner is cut off from the network of an address that is online."""
    config, editor, at_ms = recording.after, recording.group(group), recording.at_ms
    own = lost.get(group.owned, {}) if group.owned is not None else {}
    online = filter(is_up, wanted_resources(config, group.id)) if own else ()
    networks = (client_network_of(config, resource) for resource in online)
    causes = [own[network.position] for network in networks if network is not None and network.position in own]
    reports = (update for update in recording.updates if isinstance(update, ReportInterfaces))
    report = next((report for report in reports if report.node == group.owner), None)
    if not causes:
        restored_ms = at_ms - (report.restored_ms if report else 0)
        editor.restore(NETWORK, restored_ms, restored_ms)
        return
    cause = min(causes, key=Unlocated.occurs_in)
    is_certain = not Unlocated.occurs_in(cause)
    is_known = NETWORK in editor.track.impairments
    if is_known and (not is_certain or (editor.open is not None and editor.open.certain)):
        return
    began_ms = at_ms - (report.silent_ms if report and not is_known else 0)
    # Only a lost link is reported at once. Another node's report completes a fault that is about a lease old.
    earliest_ms = began_ms if report else began_ms - config.timing.down_after_ms()
    latest_ms = min(at_ms, began_ms + config.timing.heartbeat_interval_ms)
    outage = editor.outage(cause, cause.node, (earliest_ms, began_ms, latest_ms))
    editor.impair(NETWORK, replace(outage, certain=is_certain))


def record_farm(recording: Recording, parent: Group, *, may_begin: bool) -> None:
    """Record whether the hosts of a parallel group's farm accept no clients.

    Only a change of settings or warnings ``may_begin`` that. A host that fails has an outage of its own.
    """
    config, editor, at_ms = recording.after, recording.group(parent), recording.at_ms
    if not may_begin and FARM not in editor.track.impairments:
        return
    farms = farms_in(config, parent.id)
    failed = next((farm for farm in farms if farm.wanted and farm.health is FarmHealth.FAILED), None)
    if failed is None:
        editor.restore(FARM, at_ms, at_ms)
    elif FARM not in editor.track.impairments:
        of_hosts = (problem.cause for host in failed.hosts for problem in host.problems)
        cause = FarmRefused(farm=failed.resource.name, because=next(of_hosts, ""))
        editor.impair(FARM, editor.outage(cause, "", (at_ms,) * 3, planned=recording.proposal.author != NOBODY))


def record_autonomous_run(recording: Recording, report: ReportAutonomousRun) -> None:
    """Withdraw the outage that the loss of the node seemed to cause, or end it at the last start without quorum."""
    group = recording.after.groups.get(report.group)
    editor = recording.group(group) if group is not None else None
    if editor is None or not editor.outages:
        return
    outage, online_ms = editor.outages[-1], recording.at_ms - max(0, report.online_ms)
    editor.restore(STOPPED, online_ms, online_ms)
    if editor.open is not None:
        return
    if not report.throughout:
        editor.outages[-1] = intervals.ended(replace(outage, certain=False), online_ms, online_ms)
    elif isinstance(outage.cause, NodeLost) and outage.node == recording.after.node_name(report.node):
        editor.outages.pop()
