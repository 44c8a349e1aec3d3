"""Property tests of the planner, on random clusters and after random events."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.groups.networks import doubtful_network_nodes, failed_network_nodes
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import rejection
from clussvc.groups.planning.planner import PlannedUpdate, plan
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, RequestId, ResourceId
from clussvc.model.objects.groups import FailoverRequest, Group, Move
from clussvc.model.objects.networks import Interface
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.entry import apply
from clussvc.state.updates import (
    AssignGroup,
    DenyFailover,
    GroupReleased,
    MoveGroup,
    NodeDown,
    NodeUp,
    OnlineResource,
    PauseNode,
    Proposal,
    ReportInterfaces,
    RequestFailover,
    ResumeNode,
    StopNode,
    Update,
)
from tests.unit.groups.samples import NOW_MS, cluster, group, node, resource

NODES, GROUPS = 4, 4
ON_NETWORK: dict[str, Any] = {
    "type": "IP Address",
    "private": {"Address": "10.0.0.99", "SubnetMask": "255.255.255.0", "Network": "Cluster Network 1"},
}
"""Resource fields for an address on the nodes' client network."""
numbers = st.integers(1, NODES)


@st.composite
def nodes(draw: st.DrawFn, number: int) -> Node:
    up = draw(st.booleans())
    trouble = draw(st.sampled_from(["", "", "the link is down"]))
    silent = tuple(map(NodeId, sorted(draw(st.sets(numbers, max_size=1)) - {number})))
    interface = Interface(position=0, address=f"10.0.0.{number}", prefix=24, trouble=trouble, silent=silent)
    return node(
        number,
        interfaces=(interface,) if draw(st.booleans()) else (),
        up=up,
        joining=not up and draw(st.booleans()),
        paused=draw(st.booleans()),
        stopping=up and draw(st.booleans()),
    )


@st.composite
def groups(draw: st.DrawFn, number: int) -> Group:
    """Draw a group that may be owned, released, moving or requesting a failover."""
    causes = st.sampled_from(list(MoveCause))
    owner = draw(st.none() | numbers)
    preferred = draw(st.lists(numbers, unique=True, max_size=NODES))
    made = group(
        f"G{number}",
        owner,
        *preferred,
        anti_affinity=tuple(draw(st.sets(st.sampled_from(["x", "y"])))),
        auto_failback=draw(st.booleans()),
        homecoming=draw(st.booleans()),
        moved_by_hand=draw(st.booleans()),
        halted=draw(st.booleans()),
        failover_threshold=draw(st.integers(0, 3)),
        failovers=(NOW_MS - 1,) * draw(st.integers(0, 3)),
    )
    if owner is not None and draw(st.booleans()):
        made = replace(made, released=True, released_cause=draw(causes), released_because="it was let go")
    if draw(st.booleans()) and draw(st.booleans()):
        to = draw(st.none() | numbers)
        made = replace(made, move=Move(to=NodeId(to) if to else None, cause=draw(causes), because="it was decided"))
    elif not made.released and draw(st.booleans()):
        request = FailoverRequest(resource=ResourceId(f"R{number}"), because=f"R{number} failed", at_ms=NOW_MS)
        made = replace(made, failover=request)
    return made


@st.composite
def clusters(draw: st.DrawFn) -> Config:
    """Draw a cluster. Groups of nodes that are down are released, as ``apply`` would have done."""
    all_nodes = [draw(nodes(number)) for number in range(1, NODES + 1)]
    all_groups = [draw(groups(number)) for number in range(1, GROUPS + 1)]
    up = {each.id for each in all_nodes if each.up}
    all_groups = [
        each if each.released or each.owner in up else replace(each, released=True, released_cause=MoveCause.NODE_DOWN)
        for each in all_groups
    ]
    resources: list[Resource] = [
        resource(
            f"R{number}",
            f"G{number}",
            *sorted(draw(st.sets(numbers))),
            persistent_state=draw(st.booleans()),
            state=draw(st.sampled_from([ResourceState.ONLINE, ResourceState.FAILED])),
            **draw(st.sampled_from([{}, ON_NETWORK])),
        )
        for number in range(1, GROUPS + 1)
    ]
    return cluster(*all_nodes, *all_groups, *resources)


class Log:
    """Applies updates one after the other."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self._count = 0

    def do(self, update: Update) -> bool:
        self._count += 1
        proposal = Proposal(request=RequestId(f"{self._count}"), proposer=NodeId(1), at_ms=NOW_MS, update=update)
        applied = apply(self.config, proposal)
        self.config = applied.config
        return applied.refusal is None


def group_of(config: Config, update: PlannedUpdate) -> GroupId:
    return config.resources[update.resource].group if isinstance(update, OnlineResource) else update.group


@settings(max_examples=50, deadline=None)
@given(clusters())
def test_plan_is_deterministic_valid_and_complete(config: Config) -> None:
    """Each group gets at most one decision, ``apply`` accepts all of them, and planning again yields nothing new."""
    planned = plan(config, now_ms=NOW_MS)
    log = Log(config)

    assert planned == plan(config, now_ms=NOW_MS)
    decided = [group_of(config, update) for update in planned.updates] + [blocked.group for blocked in planned.blocked]
    assert len(set(decided)) == len(decided)
    for update in planned.updates:
        assert log.do(update), update
        assert isinstance(update, OnlineResource) or update.because
        assert not isinstance(update, DenyFailover) or not update.halt, "nothing is kept offline"
    # A group that was denied a failover, or was halted, may still move in the next plan.
    stays = {update.group for update in planned.updates if isinstance(update, DenyFailover)}
    stays |= {group.id for group in config.groups.values() if group.halted}
    left = plan(log.config, now_ms=NOW_MS).updates
    assert all(group_of(config, update) in stays for update in left), left
    assert planned.blocked == plan(log.config, now_ms=NOW_MS).blocked


@settings(max_examples=50, deadline=None)
@given(clusters())
def test_only_candidates_receive_groups(config: Config) -> None:
    """The target is up, not stopping, and a possible owner. A paused node gets back only its own groups."""
    for update in plan(config, now_ms=NOW_MS).updates:
        if isinstance(update, DenyFailover | OnlineResource):
            continue
        assert update.to is not None
        resources = list(config.resources_of(update.group))
        had_it = update.to == config.groups[update.group].owner and isinstance(update, AssignGroup)
        assert rejection(config, resources, update.to, allow_paused=had_it) is None


@settings(max_examples=50, deadline=None)
@given(clusters())
def test_group_is_blocked_only_if_no_node_can_take_it(config: Config) -> None:
    planned = plan(config, now_ms=NOW_MS)
    assigned = {update.group for update in planned.updates if isinstance(update, AssignGroup)}
    blocked = {each.group for each in planned.blocked}

    assert assigned | blocked == {each.id for each in config.groups.values() if each.released}
    for name in blocked:
        resources = list(config.resources_of(name))
        assert all(rejection(config, resources, each) is not None for each in config.nodes)


@settings(max_examples=50, deadline=None)
@given(clusters())
def test_anti_affinity_is_violated_only_if_every_candidate_conflicts(config: Config) -> None:
    hosting, planned = Hosting.of(config), plan(config, now_ms=NOW_MS)
    for update in planned.updates:
        if isinstance(update, DenyFailover | OnlineResource):
            continue
        assert update.to is not None
        moved = config.groups[update.group]
        for blocked in planned.blocked:
            if blocked.group < moved.id or not moved.released:
                # This group was planned earlier, and is known not to reach its requested target.
                hosting.remove(config.groups[blocked.group])
        freely = moved.move is None and update.to != moved.owner
        if freely and hosting.anti_affinity_conflict(moved, update.to) is not None:
            others = [each for each in config.nodes if each not in (update.to, moved.owner)]
            resources = list(config.resources_of(moved.id))
            for other in others:
                able = rejection(config, resources, other) is None and other not in failed_network_nodes(
                    config, resources
                )
                assert not able or hosting.anti_affinity_conflict(moved, other) is not None
        hosting.put(moved, update.to)


@settings(max_examples=50, deadline=None)
@given(clusters())
def test_group_moves_only_from_a_failed_network_to_a_working_one(config: Config) -> None:
    """Also, no group is assigned to a node whose network has failed while another node could take it."""
    for update in plan(config, now_ms=NOW_MS).updates:
        if isinstance(update, DenyFailover | OnlineResource):
            continue
        resources = list(config.resources_of(update.group))
        if isinstance(update, MoveGroup) and update.cause is MoveCause.NETWORK_FAILURE:
            assert config.groups[update.group].owner in failed_network_nodes(config, resources)
            assert update.to not in doubtful_network_nodes(config, resources)
        away = failed_network_nodes(config, resources)
        owner = config.groups[update.group].owner
        if update.to in away:
            others = [each for each in config.nodes if each not in (update.to, owner)]
            able = [each for each in others if rejection(config, resources, each) is None]
            assert all(each in away for each in able), update


EVENTS = [
    "loses the network",
    "regains the network",
    "dies",
    "returns",
    "is paused",
    "is resumed",
    "stops",
    "group moves",
    "resource fails",
    "owners act",
]


@settings(max_examples=50, deadline=None)
@given(st.lists(st.tuples(st.sampled_from(EVENTS), numbers, numbers), max_size=25))
def test_groups_settle_after_any_history(history: list[tuple[str, int, int]]) -> None:
    """If any node accepts groups, every group has an owner in the end."""
    fresh = [group(f"G{number}", None, number, number % NODES + 1, auto_failback=True) for number in range(1, 5)]
    members = [node(number) for number in range(1, NODES + 1)]
    log = Log(
        cluster(
            *members,
            *fresh,
            *(resource(f"R{n}", f"G{n}", state=ResourceState.OFFLINE, **ON_NETWORK) for n in range(1, 5)),
        )
    )
    for event, first, second in history:
        for update in plan(log.config, now_ms=NOW_MS).updates:
            assert log.do(update), update
        happen(log, event, first, second)
    settle(log)

    if any(each.up and not each.paused and not each.stopping for each in log.config.nodes.values()):
        assert all(each.owned is not None for each in log.config.groups.values())
    assert all(log.config.nodes[each.owned].up for each in log.config.groups.values() if each.owned is not None)


def happen(log: Log, event: str, first: int, second: int) -> None:
    """Apply one event. ``apply`` refuses those that are impossible at that moment."""
    member, moved = log.config.nodes[NodeId(first)], log.config.groups[GroupId(f"G{second}")]
    match event:
        case "loses the network" | "regains the network":
            trouble = "the link is down" if event.startswith("loses") else ""
            interface = Interface(position=0, address=member.addresses[0], prefix=24, trouble=trouble)
            log.do(ReportInterfaces(node=member.id, incarnation=member.incarnation, interfaces=(interface,)))
        case "dies":
            log.do(NodeDown(node=member.id, incarnation=member.incarnation, voters_version=0, because="a test"))
        case "returns":
            if not member.up:
                log.do(NodeUp(node=member.id, incarnation=member.incarnation, boot=member.boot + 1, attempt=1))
        case "is paused":
            log.do(PauseNode(node=member.id))
        case "is resumed":
            log.do(ResumeNode(node=member.id))
        case "stops":
            log.do(StopNode(node=member.id))
        case "group moves":
            log.do(MoveGroup(group=moved.id, to=member.id, cause=MoveCause.ADMIN, because="a test"))
        case "resource fails":
            log.do(
                RequestFailover(
                    group=moved.id, epoch=moved.epoch, resource=ResourceId(f"R{second}"), because="a test", at_ms=NOW_MS
                )
            )
        case "owners act":
            release(log)


def release(log: Log) -> bool:
    """Release all moving groups, and return whether there were any."""
    moving = [each for each in log.config.groups.values() if each.owned is not None and each.move is not None]
    for each in moving:
        assert each.owned is not None
        assert log.do(GroupReleased(group=each.id, epoch=each.epoch, node=each.owned, because="a test"))
    return bool(moving)


def settle(log: Log) -> None:
    """Alternate planner and owners until nothing changes."""
    for _ in range(10):
        updates = plan(log.config, now_ms=NOW_MS).updates
        for update in updates:
            assert log.do(update), update
        if not release(log) and not updates:
            return
    raise AssertionError("the groups do not come to rest")
