"""Simulated administrators, who send commands one after another to any running node, even during faults.

A *script* is a generator that yields updates and receives the refusal of each (None on success). If the reply is
missing or the outcome is unknown, the same request is sent again, possibly to another node. Every script therefore also
tests that a request is applied only once.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import replace
from random import Random

from clussvc.model.ids import FenceDeviceId, GroupId, NodeId, RequestId, ResourceId
from clussvc.model.reports import Report, outcome_unknown
from clussvc.model.states import MoveCause
from clussvc.state.updates import (
    AddDependency,
    AddPossibleOwner,
    CreateFenceDevice,
    CreateGroup,
    DeleteGroup,
    DeleteResource,
    EvictNode,
    FailResource,
    MoveGroup,
    MoveResource,
    OfflineGroup,
    OnlineGroup,
    OnlineResource,
    PauseNode,
    RemovePossibleOwner,
    Rename,
    ResumeNode,
    SetClusterProperties,
    SetGroupProperties,
    SetPreferredOwners,
    SetQuorum,
    SetResourceProperties,
    StopNode,
    Update,
)
from tests.simulation.world import World, new_resource

REPLY_TIMEOUT_MS = 11_000
"""How long an administrator waits for a reply. The service's own timeout is shorter."""

ATTEMPTS_MAX = 4
RECOVERY_ATTEMPTS_MAX = 60
"""The limit during final recovery, when a quorum disk may be unavailable for longer than a few attempts take."""

Script = Generator[Update, Report | None]


class Administrator:
    """A runner of administrator scripts."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.under_way = 0
        self.attempts_max = ATTEMPTS_MAX

    def run(self, script: Script, *, then: Callable[[], None] = lambda: None) -> None:
        """Start a script. Each command is sent when the previous one has been answered."""
        self.under_way += 1
        self._next(script, None, then)

    def _next(self, script: Script, answer: Report | None, then: Callable[[], None]) -> None:
        try:
            update = script.send(answer) if answer is not None else next(script)
        except StopIteration:
            self.under_way -= 1
            then()
            return
        self._ask(script, update, self._world.new_request(), 1, then)

    def _ask(self, script: Script, update: Update, request: RequestId, attempt: int, then: Callable[[], None]) -> None:
        world = self._world
        answered: list[bool] = []

        def on_reply(refusal: Report | None) -> None:
            if answered:
                return
            answered.append(True)
            if (
                refusal is not None
                and refusal.code in ("outcome-unknown", "no-quorum", "disk-full")
                and attempt < self.attempts_max
            ):
                again = request if refusal.code == "outcome-unknown" else world.new_request()
                world.scheduler.later(500, lambda: self._ask(script, update, again, attempt + 1, then))
                return
            self._next(script, refusal, then)

        awake = [machine.name for machine in world.nodes.values() if machine.awake]
        if awake:
            world.command(update, on=world.random.choice(awake), request=request, then=on_reply)
        world.scheduler.later(REPLY_TIMEOUT_MS, lambda: on_reply(outcome_unknown("no node answered")))


def create_group(world: World, name: str, size: int, *, separate_monitors: bool = False) -> Script:
    """Create a group with a random dependency tree and bring it online.

    With ``separate_monitors``, every second resource has its own monitor.
    """
    group = GroupId(f"g-{name}")
    if (yield CreateGroup(group=group, name=name)) is not None:
        return
    resources: list[ResourceId] = []
    for number in range(size):
        update = new_resource(name, f"r{number}", group, separate=separate_monitors and number % 2 == 1)
        if (yield update) is not None:
            continue
        if resources:
            yield AddDependency(resource=update.resource, provider=world.random.choice(resources))
        resources.append(update.resource)
    yield OnlineGroup(group=group)


def create_disk_group(name: str, on: NodeId | None = None, **common: str) -> Script:
    """Create a group with a shared disk that nothing protects, and bring it online."""
    group = GroupId(f"g-{name}")
    yield CreateGroup(group=group, name=name, on=on)
    disk = new_resource(name, "disk", group)
    private = {"Disk": f"/dev/{name}", "MountPoint": f"/srv/{name}"}
    yield replace(disk, type="Physical Disk", common=common, private=private)
    yield OnlineGroup(group=group)


def create_parallel_group(world: World, name: str, size: int, max_instances: int) -> Script:
    """Create a parallel group and bring it online. It becomes parallel before it gets its first resource, which
    requires its first owner to release it.
    """
    group = GroupId(f"g-{name}")
    if (yield CreateGroup(group=group, name=name)) is not None:
        return
    yield SetGroupProperties(
        group=group, common={"GroupType": "parallel", "MaxInstances": max_instances}, instances=True
    )
    resources: list[ResourceId] = []
    for number in range(size):
        update = new_resource(name, f"r{number}", group)
        if (yield update) is not None:
            continue
        if resources:
            yield AddDependency(resource=update.resource, provider=world.random.choice(resources))
        resources.append(update.resource)
    yield OnlineGroup(group=group)


def change_instances(rng: Random, world: World, group: GroupId) -> Script:
    """Make a random change to a parallel group: its limit, its type, its owners, or the node or state of an
    instance.
    """
    instances = [each.id for each in world.config.instances_of(group)]
    resources = list(world.config.resources_of(group))
    what = rng.choice(["limit", "limit", "move", "move", "type", "owners", "one"])
    if what == "limit" or not instances or not resources:
        yield SetGroupProperties(group=group, common={"MaxInstances": rng.randint(0, 3)}, instances=True)
    elif what == "move":
        to = rng.choice([None, *world.config.nodes])
        yield MoveGroup(group=rng.choice(instances), to=to, cause=MoveCause.ADMIN, because="an administrator asked")
    elif what == "type":
        yield OfflineGroup(group=group)
        for wanted in ("failover", "parallel", "parallel"):
            yield SetGroupProperties(group=group, common={"GroupType": wanted}, instances=True)
        yield OnlineGroup(group=group)
    elif what == "owners":
        resource, node = rng.choice(resources), rng.choice(list(world.config.nodes))
        yield RemovePossibleOwner(resource=resource.id, node=node)
        yield AddPossibleOwner(resource=resource.id, node=node)
    else:
        one = rng.choice(instances)
        yield OfflineGroup(group=one)
        yield OnlineGroup(group=one)


def create_fence_device(name: str, node: NodeId, order: int = 100) -> Script:
    """Add a fence device for a node."""
    yield CreateFenceDevice(
        device=FenceDeviceId(name), name=name, node=node, agent="fence_sim", common={"Order": order}
    )


def require_fencing(required: int) -> Script:
    """Set whether an unreachable node must be fenced before it counts as down."""
    yield SetClusterProperties(common={"FencingRequired": required})


def change_profile(name: str) -> Script:
    """Change the timing profile of the running cluster."""
    yield SetClusterProperties(common={"TimingProfile": name}, quicker=True)


def change_disk_lease(hold_ms: int) -> Script:
    """Set the duration of the disk lease. -1 selects the timing profile's default."""
    yield SetQuorum(hold_ms=hold_ms)


def delete_group(world: World, group: GroupId) -> Script:
    """Take a group offline and delete it. The deletion is refused while the group is not yet offline."""
    yield OfflineGroup(group=group)
    for resource in list(world.config.resources_of(group)):
        yield DeleteResource(resource=resource.id)
    yield DeleteGroup(group=group)


def change_group(world: World, group: GroupId, nodes: list[NodeId]) -> Script:
    """Change a group's properties, preferred owners and name, and add a resource that is then moved, failed
    or deleted.
    """
    rng = world.random
    yield SetPreferredOwners(group=group, nodes=tuple(rng.sample(nodes, rng.randint(0, len(nodes)))))
    yield SetGroupProperties(group=group, common={"AutoFailbackType": rng.randrange(2), "Description": "changed"})
    name = f"x{world.scheduler.number()}"
    added = new_resource(name, "extra", group)
    if (yield added) is None:
        yield OnlineResource(resource=added.resource)
        yield SetResourceProperties(resource=added.resource, common={"RestartAction": rng.randrange(3)})
        yield SetResourceProperties(resource=added.resource, private={"CommandLine": "other"})
        others = [other for other in world.config.groups if other not in (group, world.config.default_group)]
        if others and rng.random() < 0.5:
            yield MoveResource(resource=added.resource, group=rng.choice(others))
        elif rng.random() < 0.5:
            yield FailResource(resource=added.resource)
        else:
            yield DeleteResource(resource=added.resource)
    yield Rename(kind="group", id=group, name=f"renamed {world.scheduler.number()}")


def move_group(group: GroupId, to: NodeId | None) -> Script:
    """Move a group to a node, or let the cluster choose one."""
    yield MoveGroup(group=group, to=to, cause=MoveCause.ADMIN, because="an administrator asked for it")


def offline_and_online(group: GroupId) -> Script:
    """Take a group offline and immediately online again, so that the two operations overlap."""
    yield OfflineGroup(group=group)
    yield OnlineGroup(group=group)


def online(groups: list[GroupId]) -> Script:
    """Bring the groups online."""
    for group in groups:
        yield OnlineGroup(group=group)


def pause(node: NodeId) -> Script:
    """Pause a node, so that it gets no more groups."""
    yield PauseNode(node=node)


def resume(nodes: list[NodeId]) -> Script:
    """Resume the nodes."""
    for node in nodes:
        yield ResumeNode(node=node)


def stop_node(node: NodeId) -> Script:
    """Request that a node hand over its groups and stop."""
    yield StopNode(node=node)


def evict_node(node: NodeId) -> Script:
    """Evict a node. This is refused while the node is up."""
    yield EvictNode(node=node)
