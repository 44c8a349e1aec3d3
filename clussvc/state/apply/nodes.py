"""Handlers for node states: up, down, fenced, paused and stopping (rules R2 and R3).

A node's groups are released in the same step in which it is readmitted or declared down. The only other way to release
a group is a report from its owner.

A node that fails too often is quarantined for a while (off by default), because its groups would otherwise flap with
it. Every end of an incarnation other than a clean stop counts as a failure (a *loss*). A first admission does not.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import NodePropertiesSet
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.down import (
    AdmissionRequested,
    ConfirmedDown,
    HeartbeatTimeout,
    OwnerIsStopping,
    OwnerRejoined,
    RejoinedTooOften,
    ReleasedByFailedNode,
    ReleasedByStoppedNode,
)
from clussvc.model.facts.nodes.events import (
    FailedTooOften,
    NodeAttributesChanged,
    NodeDrained,
    NodeIsStopping,
    NodeIsUp,
    NodePaused,
    NodePausedForPatching,
    NodeQuarantined,
    NodeResumed,
    NodeTrouble,
    NodeWasStopped,
    NodeWentDown,
    QuarantineCleared,
)
from clussvc.model.facts.nodes.fencing import NodeNotFenced
from clussvc.model.facts.resources.failures import FailedOperation, failure_in
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.messages import Message
from clussvc.model.objects.groups import Group, Move
from clussvc.model.objects.nodes import Node
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.properties.constants import QUARANTINE_THRESHOLD_MAX
from clussvc.model.records import Record
from clussvc.model.reports import (
    Report,
    Severity,
    bad_argument,
    node_in_quarantine,
    node_is_down,
    node_not_paused,
    node_not_quarantined,
    stale,
    voters_changed,
)
from clussvc.model.resources.clone_state import is_orphaned
from clussvc.model.resources.node_attributes import (
    ATTRIBUTES_MAX,
    TOTAL_LENGTH_MAX,
    attribute_problem,
    attributes_of,
)
from clussvc.model.sites import nodes_preferred_to, preferred_nodes
from clussvc.model.states import MoveCause
from clussvc.state.apply.fencing import end_pending_fence, without_fence_waits
from clussvc.state.apply.quorum.witness import closed_for_new_process
from clussvc.state.apply.suspension import without_waits
from clussvc.state.checks.constraints import with_valid_limits
from clussvc.state.constraints.availability import Availability, availability
from clussvc.state.constraints.dependencies import dependents
from clussvc.state.constraints.paced_moves import can_postpone_move, serves_before_move, with_move_restored
from clussvc.state.nodes.fence_levels import fence_levels
from clussvc.state.nodes.non_voters import check_weight_removal
from clussvc.state.resources.unprotected_disks import exposed_resources
from clussvc.state.result import (
    Accepted,
    Result,
    all_offline,
    event_records,
    find_node,
    with_groups,
    with_node,
    with_resources,
)
from clussvc.state.updates import (
    ClearQuarantine,
    ConfirmNodeDown,
    FencingFailed,
    NodeDown,
    NodeFenced,
    NodeSettled,
    NodeUp,
    PauseNode,
    ReportNodeFault,
    ResumeNode,
    SetNodeAttributes,
    SetNodeProperties,
    StopNode,
    WithholdGroups,
)


def node_up(config: Config, update: NodeUp, at_ms: int) -> Result:
    """Admit a new incarnation and release the node's groups. A node requests this only after suspending or
    terminating all resources.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if node.vacant:
        return stale(f"no machine has joined as {node.name}")
    if update.incarnation != node.incarnation:
        return stale(f"{node.name} was admitted meanwhile (incarnation {node.incarnation})")
    if (update.boot, update.attempt) <= (node.boot, node.attempt):
        return stale(Message("this admission request of {node} was already granted", node=node.name))
    if config.quarantined(node, at_ms):
        return node_in_quarantine(node.name)
    because = update.because or AdmissionRequested(node=node.name, is_verified=False)
    if node.up:
        # The previous incarnation has ended without being declared down.
        lost, _ = _count_loss(config, node, at_ms)
        if config.quarantined(lost, at_ms):
            because = RejoinedTooOften(request=because)
            return _declare_down(config, node, at_ms, because=because, stopped=False)
        node = lost
    admitted = _next_incarnation(node, update)
    released = _release_all(
        with_node(without_fence_waits(config, node.id), admitted),
        admitted,
        MoveCause.NODE_DOWN,
        OwnerRejoined(node=node.name),
        at_ms,
    )
    if update.boot != node.boot:
        released = closed_for_new_process(released)
        released = _without_failures_on(released, node)
        ended = (each for each in released.groups.values() if each.may_resume and each.owner == node.id)
        released = with_groups(released, (replace(each, may_resume=False) for each in ended))
        postponed = (group for group in released.groups.values() if group.postponed_move and group.owner == node.id)
        released = with_groups(released, [with_move_restored(released, group) for group in postponed])
    released = mark_for_failback(released, admitted)
    message = NodeIsUp(node=node.name)
    return Accepted(
        config=released,
        records=event_records(
            "node.up", message, kind="node", subject=node.name, because=because, event_id=1062, node=node.name
        ),
    )


def _without_failures_on(config: Config, node: Node) -> Config:
    """Drop the failure records of a restarted node, so that groups no longer avoid it.

    A stop failure stays. It may have caused the reboot, and a failback would then cause the next one.
    """
    changed = []
    for resource in config.resources.values():
        kept = tuple(
            failure
            for failure in resource.failures
            if failure.node != node.id or failure_in(failure.detail).operation is FailedOperation.STOP
        )
        if kept != resource.failures:
            changed.append(replace(resource, failures=kept))
    return with_resources(config, changed) if changed else config


def _next_incarnation(node: Node, update: NodeUp) -> Node:
    return replace(
        node,
        losses=() if node.quarantined_until_ms else node.losses,
        quarantined_until_ms=0,
        fence_failure="",
        fence_pending=False,
        unfence_failure="",
        up=True,
        joining=False,
        stopping=False,
        # Eviction applies to a node that is down. A node that returns first stays until it is evicted again.
        evicting=False,
        replacing=False,
        incarnation=node.incarnation + 1,
        boot=update.boot,
        attempt=update.attempt,
        down_because="",
        down_ms=0,
        stopped=False,
        # The interface report of the previous incarnation no longer applies.
        interfaces=(),
        # A new incarnation has only ever used the current quorum.
        unsettled=False,
        # A node that was only unreachable may resume suspended groups, which need its attributes.
        transient_attributes=node.transient_attributes if update.boot == node.boot else {},
    )


def mark_for_failback(config: Config, node: Node) -> Config:
    """Mark the groups that prefer this node to their owner. Their failback policy decides whether they move."""
    marked = []
    for group in config.groups.values():
        if group.parallel or node.id not in nodes_preferred_to(config, group, group.owner):
            continue
        if group.instance_of is None or group is _worst_placed(config, group.instance_of, node.id):
            marked.append(replace(group, homecoming=True))
    return _mark_for_separation(with_groups(config, marked))


def _mark_for_separation(config: Config) -> Config:
    """Mark the groups that share a node despite soft anti-affinity, because another node has become available."""
    sharing: dict[tuple[NodeId, str], list[Group]] = {}
    for group in config.groups.values():
        if group.anti_affinity and group.owner is not None:
            for name in group.anti_affinity_classes:
                sharing.setdefault((group.owner, name), []).append(group)
    marked = (each for groups in sharing.values() if len(groups) > 1 for each in groups)
    return with_groups(config, (replace(each, separation_pending=True) for each in marked))


def _worst_placed(config: Config, parent: GroupId, node: NodeId) -> Group | None:
    """Return the instance that should fail back to the node: the one on the least preferred node.

    A node runs only one instance. Returns None if it has one already, or if an unowned instance will be placed there
    anyway.
    """
    instances = config.instances_of(parent)
    if any(each.owned in (None, node) for each in instances):
        return None

    def rank(each: Group) -> tuple[int, int]:
        preferred = preferred_nodes(config, each)
        position = preferred.index(each.owned) if each.owned in preferred else len(preferred)
        return position, each.instance

    return max(instances, key=rank, default=None)


def _count_loss(config: Config, node: Node, at_ms: int) -> tuple[Node, tuple[Record, ...]]:
    """Count a node failure, and start a quarantine if there were too many within the period."""
    if not config.quarantine_threshold:
        return node, ()
    since_ms = at_ms - config.quarantine_period_s * 1_000
    losses = (*(each for each in node.losses if each > since_ms), at_ms)[-QUARANTINE_THRESHOLD_MAX:]
    if len(losses) < config.quarantine_threshold:
        return replace(node, losses=losses), ()
    until_ms = at_ms + config.quarantine_duration_s * 1_000
    message = NodeQuarantined(node=node.name, duration_ms=config.quarantine_duration_s * 1_000)
    record = event_records(
        "node.quarantined",
        message,
        kind="node",
        subject=node.name,
        because=FailedTooOften(failures=len(losses), period_ms=config.quarantine_period_s * 1_000),
        event_id=1672,
        severity=Severity.ERROR,
        node=node.name,
    )
    return replace(node, losses=losses, quarantined_until_ms=until_ms), record


def clear_quarantine(config: Config, update: ClearQuarantine) -> Result:
    """End the quarantine immediately and reset the node's failure count."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.quarantined_until_ms:
        return node_not_quarantined(node.name)
    return Accepted(
        config=with_node(config, replace(node, quarantined_until_ms=0, losses=())),
        records=event_records(
            "node.quarantine-cleared",
            QuarantineCleared(node=node.name),
            kind="node",
            subject=node.name,
            node=node.name,
        ),
    )


def node_down(config: Config, update: NodeDown, at_ms: int) -> Result:
    """Declare a node down, because a majority missed its heartbeats or because it reported a clean stop."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.up or update.incarnation != node.incarnation:
        return stale(f"incarnation {update.incarnation} of {node.name} is not up any more")
    if update.voters_version != config.voters_version and not update.stopped:
        # The majority was counted with other voters, or the timeout with another timing.
        return voters_changed()
    if update.fence and fence_levels(config, node.id):
        node = replace(node, fence_pending=True)
    if update.fence:
        exposed = [group for group in config.groups_owned_by(node.id) if exposed_resources(config, group)]
        config = with_groups(config, [replace(group, awaits_fence=True) for group in exposed]) if exposed else config
    if update.waits_ms:
        waiting = (group for group in config.groups_owned_by(node.id) if group.id in update.waits_ms)
        config = with_groups(config, [replace(group, measured_wait_ms=update.waits_ms[group.id]) for group in waiting])
    return _declare_down(config, node, at_ms, because=update.because, stopped=update.stopped, silent=update.silent)


def node_fenced(config: Config, update: NodeFenced, at_ms: int) -> Result:
    """Declare a node down because this incarnation was fenced. If it is already down, end its pending fence.

    The coordinator and an administrator may both fence the same node, and both must succeed.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if update.incarnation != node.incarnation:
        return Accepted(config=config)
    if update.duration_ms > 0:
        node = replace(node, fence_ms=update.duration_ms)
        config = with_node(config, node)
    if not node.up:
        return end_pending_fence(_without_any_waits(config, node), node, update.because, fenced=True)
    return _declare_down(config, node, at_ms, because=update.because, stopped=False)


def node_settled(config: Config, update: NodeSettled) -> Result:
    """Record that the node relies on the quorum disk alone. From now on only the disk owner decides whether
    it is down.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.up or update.incarnation != node.incarnation or update.settling_version != config.settling_version:
        return stale(
            Message(
                "{node} has changed since it confirmed the switch to the quorum disk",
                node=node.name,
            )
        )
    if not node.unsettled:
        return Accepted(config=config)
    return Accepted(config=with_node(config, replace(node, unsettled=False)))


def fencing_failed(config: Config, update: FencingFailed) -> Result:
    """Store why fencing failed, and add one event for each new reason."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not (node.up or node.fence_pending) or update.incarnation != node.incarnation:
        return stale(f"incarnation {update.incarnation} of {node.name} is not up any more")
    if node.fence_failure == update.because:
        return Accepted(config=config)
    message = NodeNotFenced(node=node.name, because=update.because)
    return Accepted(
        config=with_node(config, replace(node, fence_failure=update.because)),
        records=event_records(
            "node.fencing-failed",
            message,
            kind="node",
            subject=node.name,
            because=update.because,
            severity=Severity.ERROR,
            node=node.name,
        ),
    )


def report_node_fault(config: Config, update: ReportNodeFault) -> Result:
    """Add an event about a node fault, and change nothing else.

    The coordinator assigns no groups to such a node, and the node releases its groups by itself.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    return Accepted(
        config=config,
        records=event_records(
            "node.trouble",
            NodeTrouble(because=update.because),
            kind="node",
            subject=node.name,
            because=update.because,
            severity=Severity.WARNING,
            node=node.name,
        ),
    )


def confirm_node_down(config: Config, update: ConfirmNodeDown, at_ms: int) -> Result:
    """Declare a node down because an administrator confirms it (manual fencing), or end its pending fence.

    DANGER: this cannot be verified. If the node is still running, its groups run twice (split brain) until its lease
    expires. The administrator must power it off first.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    because = ConfirmedDown()
    if not node.up:
        return end_pending_fence(_without_any_waits(config, node), node, because)
    return _declare_down(config, node, at_ms, because=because, stopped=False)


def _without_any_waits(config: Config, node: Node) -> Config:
    return without_fence_waits(without_waits(config, node.id), node.id)


def _declare_down(
    config: Config, node: Node, at_ms: int, *, because: str, stopped: bool, silent: bool = False
) -> Accepted:
    lost, quarantine_events = (node, ()) if stopped else _count_loss(config, node, at_ms)
    down = replace(lost, up=False, stopping=False, down_because=because, fence_failure="", unsettled=False)
    down = replace(down, down_ms=at_ms, stopped=stopped, unfence_failure="")
    cause = MoveCause.NODE_STOPPING if stopped else MoveCause.NODE_DOWN
    if stopped:
        message: Fact = NodeWasStopped(node=node.name, because=because)
        reason: Fact = ReleasedByStoppedNode(node=node.name, because=because)
    else:
        is_late = HeartbeatTimeout.occurs_in(because) and config.follows_outage(at_ms)
        message = NodeWentDown(node=node.name, because=because, follows_quorum_loss=is_late)
        reason = ReleasedByFailedNode(node=node.name, because=because)
    may_return = silent and not quarantine_events
    if not may_return:
        down = replace(down, transient_attributes={})
    released = _release_all(with_node(config, down), down, cause, reason, at_ms, silent=may_return)
    return Accepted(
        config=released,
        records=event_records(
            message.code,
            message,
            kind="node",
            subject=node.name,
            because=because,
            event_id=1063 if stopped else 1135,
            severity=Severity.INFORMATION if stopped else Severity.ERROR,
            node=node.name,
        )
        + quarantine_events,
    )


def _release_all(
    config: Config, node: Node, cause: MoveCause, because: str, at_ms: int, *, silent: bool = False
) -> Config:
    """Release all groups of the node. A pending move to another named node is kept or postponed; other pending actions
    are dropped.
    """
    released = []
    for group in config.groups_owned_by(node.id):
        move = group.move if group.move is not None and group.move.to not in (None, node.id) else None
        is_postponed = cause is MoveCause.NODE_DOWN and can_postpone_move(config, group)
        # A group that only waits for its turn is suspended like one without a move.
        is_at_rest = is_postponed or (move is None and serves_before_move(config, group))
        running = replace(group, move=None) if is_at_rest else group
        released.append(
            replace(
                group,
                released=True,
                released_because=because,
                released_cause=cause,
                awaits_owner=silent,
                may_resume=cause is MoveCause.NODE_DOWN and _may_be_suspended(config, running),
                failover=None,
                move=None if is_postponed else move,
                postponed_move=move if is_postponed else group.postponed_move,
            )
        )
    return all_offline(with_groups(config, released), [group.id for group in released], at_ms)


def _may_be_suspended(config: Config, group: Group) -> bool:
    """Return whether a provider or dependent was running in a state in which its owner can suspend it."""
    if not group.suspend_timeout_s or not (group.provider_names or dependents(config, group)):
        return False
    return availability(config, group) >= Availability.UNSETTLED


def stop_node(config: Config, update: StopNode) -> Result:
    """Ask the node to hand over its groups and stop. Does nothing if it is already stopping."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.up:
        return node_is_down(node.name, node.down_because)
    if node.stopping:
        return Accepted(config=config)
    leaving = [_leaving(group, node) for group in config.groups_owned_by(node.id) if group.move is None]
    stopping = with_groups(with_node(config, replace(node, stopping=True)), leaving)
    message = NodeIsStopping(node=node.name)
    return Accepted(
        config=stopping, records=event_records("node.stopping", message, kind="node", subject=node.name, node=node.name)
    )


def _leaving(group: Group, node: Node) -> Group:
    move = Move(to=None, cause=MoveCause.NODE_STOPPING, because=OwnerIsStopping(node=node.name))
    return replace(group, move=move, failover=None)


def pause_node(config: Config, update: PauseNode) -> Result:
    """Pause a node, which may be down. It keeps its groups and accepts no new ones. Pausing it again is harmless."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    drained = tuple(dict.fromkeys((*node.drained, *update.drained)))
    if node.paused:
        paused = replace(node, drained=drained, paused_by_patch=False)
        return Accepted(config=config if paused == node else with_node(config, paused))
    message = NodeDrained(node=node.name) if update.drained else NodePaused(node=node.name)
    return Accepted(
        config=with_node(config, replace(node, paused=True, drained=drained)),
        records=event_records("node.paused", message, kind="node", subject=node.name, node=node.name),
    )


def withhold_groups(config: Config, update: WithholdGroups) -> Result:
    """Pause a node for patching, and set the groups that must not return to it. The others may return at once."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    freed = [config.groups[key] for key in node.withheld if key in config.groups and key not in update.groups]
    # A load-balancing host whose drain is still recorded would wait until the node is resumed.
    returning = [replace(group, move=None) for group in freed if group.released and group.owner == node.id]
    changed = replace(
        node, paused=True, withheld=update.groups, paused_by_patch=node.paused_by_patch or not node.paused
    )
    message = NodePausedForPatching(node=node.name)
    records = event_records("node.paused", message, kind="node", subject=node.name, node=node.name)
    return Accepted(config=with_groups(with_node(config, changed), returning), records=() if node.paused else records)


def resume_node(config: Config, update: ResumeNode) -> Result:
    """Resume a paused node."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.paused:
        return node_not_paused(node.name)
    message = NodeResumed(node=node.name)
    resumed = replace(node, paused=False, drained=_still_away(config, node), withheld=(), paused_by_patch=False)
    return Accepted(
        config=mark_for_failback(with_node(config, resumed), resumed),
        records=event_records("node.resumed", message, kind="node", subject=node.name, node=node.name),
    )


def _still_away(config: Config, node: Node) -> tuple[GroupId, ...]:
    """Return the drained groups that a resumed node goes on waiting for."""
    drained = (config.groups[key] for key in node.drained if key in config.groups)
    away = (group for group in drained if group.owned != node.id or group.move is not None)
    return tuple(group.id for group in away if not group.moved_by_hand)


def set_node_properties(config: Config, update: SetNodeProperties) -> Result:
    """Set node properties atomically."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    owner = f"node {node.name}"
    common = common_changes("node", owner, update.common, level=config.level)
    if isinstance(common, Report):
        return common
    private = private_changes(owner, node.private, update.private)
    if isinstance(private, Report):
        return private
    given = replace(node, private=private, **common)  # type: ignore[arg-type]  # the table pairs fields and types
    if node.weight and not given.weight and (bad := check_weight_removal(config, node)):
        return bad
    changed = with_valid_limits(given)
    if isinstance(changed, Report):
        return changed
    message = NodePropertiesSet(object=node.name, names=(*update.common, *update.private))
    return Accepted(
        config=with_node(config, changed),
        records=event_records("node.properties", message, kind="node", subject=node.name, node=node.name),
    )


def set_node_attributes(config: Config, update: SetNodeAttributes) -> Result:
    """Set and delete attributes of one node atomically."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if update.transient and not node.up:
        return node_is_down(node.name, node.down_because)
    for name in sorted(update.values):
        if problem := attribute_problem(name, update.values[name]):
            return bad_argument(problem)
    before = attributes_of(node, transient=update.transient)
    after = {name: value for name, value in sorted({**before, **update.values}.items()) if value is not None}
    if after == before:
        return Accepted(config=config)
    after = {name: value for name, value in after.items() if not is_orphaned(name, config.resources)}
    lifetime = "transient" if update.transient else "permanent"
    if len(after) > ATTRIBUTES_MAX or sum(map(len, (*after, *after.values()))) > TOTAL_LENGTH_MAX:
        return bad_argument(
            "Node {node} can have {limit} {lifetime} attributes with {total_length_max} characters in all. Delete"
            " those that are no longer needed.",
            node=node.name,
            limit=ATTRIBUTES_MAX,
            lifetime=lifetime,
            total_length_max=TOTAL_LENGTH_MAX,
        )
    changed = replace(node, transient_attributes=after) if update.transient else replace(node, attributes=after)
    message = NodeAttributesChanged(node=node.name, names=tuple(sorted(update.values)), transient=update.transient)
    records = event_records("node.attributes", message, kind="node", subject=node.name, node=node.name)
    return Accepted(config=with_node(config, changed), records=() if update.by_agent else records)
