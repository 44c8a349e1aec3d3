"""Observed state: the resource states of the replicated log, corrected by what the answering node knows better.

| the log says | but | observed |
|---|---|---|
| anything, of this node's resources | this node is not a member with quorum, so it has stopped them | Offline |
| anything, of other nodes' resources | this node is not a member with quorum, so its log may be old | Unknown |
| anything, of other nodes' resources | this node reaches no coordinator, so it gets no reports | Unknown |
| anything | the owner is unreachable and cannot be declared down yet | Unknown |
| anything | this node coordinates, and has long had no heartbeat from the owner | Unknown |
| Online | the owner's heartbeats say that it has stopped its groups | Offline |
| anything | it has started or stopped here, and this node cannot commit that yet | its local state |
| Online | it has failed, and maintenance mode prevents the restart | Failed |
| Pending or Offline | it has used up its restarts, has failed again, and has not been online since | Failed |

Resources that their node may still be stopping are Offline Pending instead of Offline. Autonomous instances do
not stop with the lease: they have their local state on this node, and are Unknown on others.

A node that does not hear a restarted owner shows the states of the log until that owner asks for admission.

The result is for display only. Decisions always use the log.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.autonomy.observation import with_held_instances
from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import HandedOver
from clussvc.model.facts.resources.details import CrashLoop, FailedElsewhere
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import NodePhase, NodeState, ResourceState
from clussvc.model.view import LiveView
from clussvc.state.resources.victims import own_failures
from clussvc.state.result import with_resources

ADMISSION_MS = 1_000
"""The time that a node gets to read its admission, before its next heartbeat must show it as a member."""


def is_current(view: LiveView) -> bool:
    """Return whether the node runs its groups and follows the log."""
    return view.holds_quorum and view.phase in (NodePhase.MEMBER, NodePhase.STOPPING)


def accepts_changes(view: LiveView) -> bool:
    """Return whether the node would propose a change to the log."""
    return is_current(view) and not view.tie


def was_stopped(node: Node) -> bool:
    """Return whether a node is down after a clean stop. In a converted configuration, only the reason may show that."""
    return not node.up and (node.stopped or isinstance(node.down_because, HandedOver))


def is_unheard_member(node: Node, view: LiveView) -> bool:
    """Return whether only the log knows a node as up, as after a forced quorum until its lease must have expired.

    This service has never had a heartbeat from it, and the other nodes do not hear it either.
    """
    peer = view.peers.get(node.id)
    return node.up and peer is not None and peer.silent_ms is None and node.id not in view.running


def node_state(node: Node, view: LiveView) -> NodeState:
    """Return the observed state of a node.

    One that is not a member cannot know which other nodes are, except that a stopped node has not been heard since.
    """
    if is_current(view):
        return NodeState.UNKNOWN if is_unheard_member(node, view) else node.state
    if node.id == view.node:
        return NodeState.JOINING if view.holds_quorum or node.joining else NodeState.NO_QUORUM
    peer = view.peers.get(node.id)
    is_heard = peer is not None and (peer.released or peer.lease_ms > 0)
    return NodeState.DOWN if was_stopped(node) and not is_heard else NodeState.UNKNOWN


def silent_since_ms(view: LiveView, node: NodeId | None, now_ms: int) -> int:
    """Return the wall-clock time of a peer's last heartbeat; 0 if none has arrived since this service started."""
    peer = None if node is None else view.peers.get(node)
    return 0 if peer is None or peer.silent_ms is None else now_ms - peer.silent_ms


def unreachable_nodes(config: Config, view: LiveView) -> set[NodeId]:
    """Return the nodes that are silent but still count as up, because fencing, a grace period or a commit is pending.

    Otherwise a node that stays up is heard by a majority, and only its link to this node is broken.
    """
    found = {node.id for node in config.nodes.values() if node.up and node.fence_failure and node.id != view.node}
    # Without a working coordinator, no node is declared down however long it is silent.
    coordinator = view.peers.get(view.coordinator) if view.coordinator is not None else None
    decides = view.coordinator == view.node or not (coordinator is None or coordinator.problem or coordinator.released)
    cut_off = {node for fault in view.links if view.coordinator in fault.link for node in fault.link}
    decides = decides and (view.coordinator == view.node or view.node not in cut_off)
    for key, peer in view.peers.items():
        if key not in config.nodes or not config.nodes[key].up:
            continue
        if (
            decides
            and view.coordinator != view.node
            and view.coordinator in view.heard
            and key in view.running - cut_off
        ):
            silent = False  # The coordinator hears it.
        elif peer.silent_ms is None:
            silent = view.coordinator == view.node
        else:
            silent = (config.fencing_required or not decides) and peer.silent_ms > config.timing.down_after_ms()
        if silent or peer.missing or view.tie:
            found.add(key)
    return found


def nodes_without_lease(config: Config, view: LiveView) -> list[NodeId]:
    """Return the nodes that count as up, although their heartbeats say that they are not members.

    As long as such a node is heard, it is not declared down.
    """
    grace_ms = ADMISSION_MS + config.timing.heartbeat_interval_ms
    admitted = {node for node, uptime in view.trials.items() if uptime.up_ms < grace_ms}
    released = {node for node, peer in view.peers.items() if peer.released}
    members = {node.id for node in config.nodes.values() if node.up and not node.stopping}
    return sorted((released & members) - admitted - unreachable_nodes(config, view))


def observed(config: Config, view: LiveView) -> Config:
    """Return the configuration with observed resource states; the same object if the log is right."""
    if not is_current(view):
        stopped = with_resources(config, (_without_quorum(config, each, view) for each in config.resources.values()))
        return with_held_instances(stopped, view)
    changed = {
        each.id: failed
        for each in config.resources.values()
        if (each.failures or each.warnings) and (failed := _as_failed(config, each)) is not None
    }
    for key in view.unreported.keys() & config.resources.keys():
        changed[key] = replace(config.resources[key], state=view.unreported[key], since_ms=0)
    released = {key for key, peer in view.peers.items() if peer.released}
    for node in released:
        state = ResourceState.OFFLINE_PENDING if view.peers[node].cleaning_up else ResourceState.OFFLINE
        for group in config.groups_owned_by(node):
            running = (each for each in config.resources_of(group.id) if each.state is ResourceState.ONLINE)
            shown = ResourceState.UNKNOWN if group.autonomous else state
            changed |= {each.id: replace(each, state=shown, since_ms=0) for each in running}
    unknown = unreachable_nodes(config, view) | (_lost_to_coordinator(config, view) - released)
    if view.leaderless:
        unknown |= config.nodes.keys() - released - {view.node}
    for node in unknown:
        for group in config.groups_owned_by(node):
            for each in config.resources_of(group.id):
                changed[each.id] = replace(each, state=ResourceState.UNKNOWN, since_ms=0)
    return with_resources(config, changed.values())


def _lost_to_coordinator(config: Config, view: LiveView) -> set[NodeId]:
    """Return the nodes that this coordinator does not hear, although a handover or an exclusion is overdue.

    Other nodes keep them from being declared down, but the log may not learn that their resources have stopped.
    """
    if view.coordinator != view.node:
        return set()
    limit_ms = 2 * config.timing.down_after_ms()
    return {key for key, peer in view.peers.items() if key in view.running and (peer.silent_ms or 0) > limit_ms}


def has_ignored_failure(resource: Resource) -> bool:
    """Return whether the resource has failed in maintenance mode."""
    return IGNORED_FAILURE in resource.warnings and resource.state in (ResourceState.ONLINE, ResourceState.FAILED)


def _without_quorum(config: Config, resource: Resource, view: LiveView) -> Resource:
    group = config.groups[resource.group]
    if group.parallel:
        return resource
    if group.owned != view.node:
        return replace(resource, state=ResourceState.UNKNOWN, detail="")
    may_run = view.phase in (NodePhase.MEMBER, NodePhase.STOPPING, NodePhase.RELEASING)
    stopping = may_run and resource.state is not ResourceState.OFFLINE
    return replace(resource, state=ResourceState.OFFLINE_PENDING if stopping else ResourceState.OFFLINE, detail="")


def _as_failed(config: Config, resource: Resource) -> Resource | None:
    if resource.state is ResourceState.FAILED:
        return None
    if has_ignored_failure(resource):
        return replace(resource, state=ResourceState.FAILED, detail=resource.warnings[IGNORED_FAILURE])
    if resource.state is ResourceState.ONLINE or not resource.persistent_state:
        return None
    if isinstance(resource.detail, CrashLoop):
        return replace(resource, state=ResourceState.FAILED)
    failures = own_failures(resource)
    if all(failure.recovered for failure in failures):
        return None
    if sum(failure.count for failure in failures) <= resource.restart_threshold + 1:
        return None
    last = failures[-1]
    detail = last.detail
    if last.node != config.groups[resource.group].owned:
        detail = FailedElsewhere(node=config.node_name(last.node), cause=cause_of(last.detail))
    return replace(resource, state=ResourceState.FAILED, detail=detail)
