"""Is this operation finished? The one answer for commands, programs and pages.

Pure: from the configuration and what a node knows besides, never from what was asked before. So a question may be put
to any node that has applied the change, at any time, and as often as one likes.

| operation | done when | will not happen when |
|---|---|---|
| group online, group move | everything that is wanted online is, where the group is to be | a resource has failed |
| group offline | everything is offline | |
| resource online, resource offline | the resource is | it has failed |
| node pause | the node is paused | somebody has ended the pause |
| node drain | it is paused, and no group is on its way from it | the same |
| node stop | the node is down | it is up again, or was never asked to stop |
| node evict | the cluster does not know the node any more | it came back before |
| quorum change | every node acts by the present quorum alone | |

A failure may be followed by a restart or a failover at once, so it counts only when it has stood for
``FAILURE_STANDS_MS``; whoever waits has the clock for that.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, unique

from clussvc.groups.draining import waits_for_resume
from clussvc.groups.standing import GroupStanding, detail_of, group_standing, resource_standing
from clussvc.model.config import Config, Group, Node, Resource
from clussvc.model.states import GroupState, ResourceState
from clussvc.model.view import LiveView

FAILURE_STANDS_MS = 1_500


@unique
class Operation(Enum):
    """What somebody may wait for: the kind of the object, and what is to become of it."""

    GROUP_ONLINE = "group online"
    GROUP_OFFLINE = "group offline"
    GROUP_MOVE = "group move"
    RESOURCE_ONLINE = "resource online"
    RESOURCE_OFFLINE = "resource offline"
    NODE_PAUSE = "node pause"
    NODE_DRAIN = "node drain"
    NODE_STOP = "node stop"
    NODE_EVICT = "node evict"
    QUORUM_CHANGE = "quorum change"

    @property
    def kind(self) -> str:
        """Of which objects: ``group``, ``resource``, ``node`` or ``quorum``."""
        return self.value.split()[0]


@unique
class Stage(Enum):
    """How far an operation is."""

    DONE = "done"
    PENDING = "pending"
    """It is going on."""
    FAILED = "failed"
    """It will not happen by itself."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """One answer."""

    stage: Stage
    why: str
    """How the object stands, in a sentence."""
    waits_for: str = ""
    """What has to happen first, while it is going on."""


def of_group(config: Config, view: LiveView, group: Group, operation: Operation) -> Progress:
    """How far it is with a group."""
    stands = group_standing(config, group)
    if operation is Operation.GROUP_OFFLINE:
        stage = Stage.DONE if stands.state is GroupState.OFFLINE else Stage.PENDING
    else:
        stage = _settled(stands)
    if stage is Stage.DONE:
        return Progress(stage=stage, why=f"Group '{group.name}' on {stands.node} is {stands.state.value}.")
    failed = [f"{one.name} ({why})" if (why := detail_of(one, view)) else one.name for one in stands.failed]
    if failed:
        why = f"In group '{group.name}' on {stands.node} failed: {', '.join(failed)}."
    elif stands.moving:
        target = f" to {config.node_name(group.move.to)}" if group.move and group.move.to is not None else ""
        why = f"Group '{group.name}' is still moving{target} ({stands.because or 'waiting for its owner'})."
    else:
        why = f"Group '{group.name}' on {stands.node} is still {stands.state.value}."
    return Progress(stage=stage, why=why, waits_for=_group_waits(stands) if stage is Stage.PENDING else "")


def _settled(stands: GroupStanding) -> Stage:
    """Whether everything that is wanted online is, on the node where the group is to be."""
    if stands.moving or stands.pending:
        return Stage.PENDING
    if stands.failed:
        return Stage.FAILED
    return Stage.DONE if stands.halted or stands.online >= stands.wanted else Stage.PENDING


def _group_waits(stands: GroupStanding) -> str:
    if stands.moving:
        return stands.because or "its owner"
    busy = stands.pending or [each for each in stands.resources if each.state is not ResourceState.OFFLINE]
    return ", ".join(f"{each.name} ({each.state.value})" for each in busy) or f"its owner {stands.node}"


def of_resource(config: Config, view: LiveView, resource: Resource, operation: Operation) -> Progress:
    """How far it is with a resource."""
    stands = resource_standing(config, resource, view)
    state = ResourceState.ONLINE_PENDING.value if stands.state is GroupState.PENDING else stands.state.value
    detail = f" ({stands.detail})" if stands.detail else ""
    why = f"Resource '{resource.name}' on {stands.node} is {state}{detail}."
    wanted = ResourceState.ONLINE if operation is Operation.RESOURCE_ONLINE else ResourceState.OFFLINE
    if state == wanted.value:
        return Progress(stage=Stage.DONE, why=why)
    if state == ResourceState.FAILED.value and not stands.moving:
        return Progress(stage=Stage.FAILED, why=why)
    group = config.groups[resource.group].name
    waits_for = (
        f"group {group} to have a node" if stands.moving else f"{stands.node} to report that it is {wanted.value}"
    )
    return Progress(stage=Stage.PENDING, why=why, waits_for=waits_for)


def of_node(config: Config, name: str, node: Node | None, operation: Operation) -> Progress:
    """How far it is with the node of that name; None: the cluster does not know it (any more)."""
    if node is None:
        stage = Stage.FAILED if operation in (Operation.NODE_PAUSE, Operation.NODE_DRAIN) else Stage.DONE
        return Progress(stage=stage, why=f"No node '{name}' belongs to the cluster.")
    why = f"Node '{node.name}' is {node.state.value}."
    match operation:
        case Operation.NODE_PAUSE:
            return Progress(stage=Stage.DONE if node.paused else Stage.FAILED, why=why)
        case Operation.NODE_DRAIN:
            leaving = [
                each.name
                for each in config.groups.values()
                if node.up and each.owner == node.id and each.move and not _is_parked(config, each)
            ]
            if node.paused and leaving:
                return Progress(stage=Stage.PENDING, why=why, waits_for=f"its groups to leave it: {', '.join(leaving)}")
            return Progress(stage=Stage.DONE if node.paused else Stage.FAILED, why=why)
        case Operation.NODE_STOP if node.up and node.stopping:
            left = ", ".join(group.name for group in config.groups_owned_by(node.id))
            waits_for = f"its groups to leave it: {left}" if left else "its service to end"
            return Progress(stage=Stage.PENDING, why=why, waits_for=waits_for)
        case Operation.NODE_STOP:
            return Progress(stage=Stage.FAILED if node.up else Stage.DONE, why=why)
        case _ if node.evicting:
            waits_for = "the nodes that are up to agree on the voters"
            return Progress(stage=Stage.PENDING, why=why, waits_for=waits_for)
        case _:
            return Progress(stage=Stage.FAILED, why=why)


def _is_parked(config: Config, group: Group) -> bool:
    return group.released and waits_for_resume(config, group, list(config.resources_of(group.id)))


def of_quorum(config: Config, view: LiveView) -> Progress:
    """Whether the last change of the quorum is over."""
    unsettled = ", ".join(node.name for node in config.nodes.values() if node.unsettled)
    name = config.quorum.kind.value
    if unsettled:
        why = f"The quorum is a {name}, and {unsettled} may still act by the former one."
        return Progress(stage=Stage.PENDING, why=why, waits_for=f"{unsettled} to act by the present quorum alone")
    if not view.holds_quorum:
        why = f"The quorum is a {name}, and {config.node_name(view.node)} does not hold it."
        return Progress(stage=Stage.PENDING, why=why, waits_for=view.note or "a lease")
    return Progress(stage=Stage.DONE, why=f"The quorum is a {name}.")


def of_all(found: Sequence[Progress]) -> Stage:
    """How far several objects are together."""
    stages = {one.stage for one in found}
    return next((stage for stage in (Stage.PENDING, Stage.FAILED) if stage in stages), Stage.DONE)
