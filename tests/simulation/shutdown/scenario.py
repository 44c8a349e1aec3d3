"""Staggered shutdowns of a healthy cluster. The checks watch the machines, and ask the product for no excuse.

* **clean stop**: no resource is suspended or terminated. Each is asked to stop, and gets its whole stop time.
* **not fenced**: no machine is fenced, and none is recorded as failed.
* **keeps running**: an instance that needs no quorum stops only with its own service.
* **returns**: once enough machines have booted, every group runs again without a command.
"""

import random
from dataclasses import dataclass
from functools import partial

from clussvc.model.ids import FenceDeviceId, GroupId
from clussvc.model.settings import LAN, VM
from clussvc.model.states import MoveCause
from clussvc.state import updates
from tests.simulation.autonomy.scenario import FarmWorld
from tests.simulation.checker import Violation
from tests.simulation.faults.tie_fencing import choose_fencing
from tests.simulation.run import LOCAL
from tests.simulation.world import new_resource


@dataclass(frozen=True)
class Kind:
    """A kind of quorum, and the sizes of cluster with which it is tried."""

    sizes: tuple[int, ...]
    log: str = "raft"
    witness: bool = False
    dynamic_votes: bool = False
    tie_fencing: bool = False


KINDS = {
    "majority": Kind((1, 2, 3, 3, 4, 5)),
    "witness": Kind((2, 2, 3, 4), witness=True),
    "dynamic": Kind((2, 3, 4, 5), dynamic_votes=True),
    "witness-dynamic": Kind((2, 3, 4), witness=True, dynamic_votes=True),
    "fencing": Kind((2,), tie_fencing=True),
    "disk-leases": Kind((2, 3), log="disk-leases"),
    "disk-reservations": Kind((2, 3, 4), log="disk-reservations"),
    LOCAL: Kind((1,), log=LOCAL),
}
INTERVALS_MS = (0, 0, 3, 20, 100, 400, 1_000, 1_000, 3_000, 8_000)


class ShutdownWorld(FarmWorld):
    """A world in which every resource takes ``stop_ms`` to stop, and must get that time."""

    def __init__(self, *, stop_ms, **options):
        self._running, self._asked_ms = {}, {}
        super().__init__(**options)
        self.stop_ms = stop_ms
        self.behaviour.stop_ms = stop_ms, stop_ms
        self.told_to_stop = set()
        self._check_stop_order, self.checker.stops = self.checker.stops, self._stop_begins

    def _stop_begins(self, machine, resource):
        if resource.startswith("farm-") and machine.name not in self.told_to_stop:
            raise Violation("keeps running", f"{machine.name} stops {resource}")
        self._asked_ms[machine.name, resource] = self.now_ms
        self._check_stop_order(machine, resource)

    def _turn(self, machine, core, event):
        self._watch(machine)
        super()._turn(machine, core, event)

    def _check(self):
        for machine in self.nodes.values():
            self._watch(machine)
        super()._check()

    def _watch(self, machine):
        running = set(machine.running)
        for resource in sorted(self._running.get(machine.name, running) - running):
            asked_ms = self._asked_ms.pop((machine.name, resource), None)
            if asked_ms is None or self.now_ms - asked_ms < self.stop_ms - 1:
                raise Violation("clean stop", f"{resource} is suspended or terminated on {machine.name}")
        self._running[machine.name] = running

    def _run_agent(self, machine, order):
        raise Violation("not fenced", f"{machine.name} fences n{order.devices[0].node}: {order.reason}")

    def _fence(self, machine, why):
        raise Violation("not fenced", f"{machine.name} fences itself: {why}")

    def add_fence_devices(self):
        """Give each node a fence device, without whose success no group fails over."""
        for machine in self.nodes.values():
            name = f"pdu-{machine.name}"
            device = updates.CreateFenceDevice(
                device=FenceDeviceId(name), name=name, node=machine.id, agent="fence_sim"
            )
            assert self.do(device) is None
        assert self.do(updates.SetClusterProperties(common={"FencingRequired": 1})) is None

    def shut_down(self, name):
        """Send the service its stop signal."""
        self.told_to_stop.add(name)
        self.stop_service(name)

    def await_exit(self, *names):
        """Wait until these services have exited, and power their machines off."""
        self.run_until(lambda: not any(self.node(name).alive for name in names), limit_ms=45_000, what="the exit")
        self.crash(*names)

    def boot(self, name):
        """Start a machine."""
        self.told_to_stop.discard(name)
        self.start(name)

    def await_groups(self):
        """Wait until every failover group with resources is online."""
        groups = [group for group in self.config.groups.values() if not group.parallel and group.instance_of is None]
        wanted = [group.id for group in groups if group.name != "Cluster Group"]
        self.run_until(lambda: all(map(self.online_on, wanted)), what="the return of the groups")

    def check_no_failure(self):
        """Check that no node has ever been recorded as failed."""
        for _, config, _ in self.entries:
            for node in config.nodes.values() if config is not None else ():
                if node.incarnation and not (node.up or node.stopped):
                    raise Violation("not fenced", f"{node.name} is recorded as failed: {node.down_because}")


class Scenario:
    """One seed: a cluster, the order and intervals in which its machines shut down, and those in which they boot."""

    def __init__(self, seed):
        self._seed = seed
        rng = self._rng = random.Random(f"shutdown of {seed}")
        self._name = list(KINDS)[seed % len(KINDS)] if seed % 3 else "majority"
        self._kind = KINDS[self._name]
        self._nodes = [f"n{number}" for number in range(1, rng.choice(self._kind.sizes) + 1)]
        self._stops = [(name, rng.choice(INTERVALS_MS)) for name in rng.sample(self._nodes, len(self._nodes))]
        self._stop_ms = rng.choice([10, 700, 2_500])
        self._timing = rng.choice([LAN, VM])
        options = ("farm", "parallel", "devices", "non-voter", "paused", "maintenance", "moving", "level 4", "reboot")
        self._options = [option for option in options if rng.random() < 0.3]

    def __str__(self):
        cluster = f"{self._name}, {self._timing.profile}, {self._options}"
        return f"{cluster}, stops {self._stops} that take {self._stop_ms} ms"

    def run(self):
        """Run the scenario, and raise an AssertionError if a check fails."""
        options = {"nodes": len(self._nodes), "seed": self._seed, "log": self._kind.log, "stop_ms": self._stop_ms}
        with ShutdownWorld(timing=self._timing, upgrading="level 4" in self._options, **options) as world:
            self._set_up(world)
            try:
                self._stop(world)
                self._boot(world)
            except Violation as error:
                raise AssertionError(f"{error}; {world.describe()}") from error

    def _set_up(self, world):
        kind, rng = self._kind, self._rng
        if "farm" in self._options:
            world.open_farm()
        else:
            world.form()
        self._db = world.make_group("db", {"disk": [], "server": ["disk"]}, on=rng.choice(self._nodes))
        web = world.make_group("web", {"app": []}, on=rng.choice(self._nodes))
        world.await_groups()
        changes = [updates.SetGroupProperties(group=web, common={"FirmDependencies": ("db",)})]
        if "parallel" in self._options and "farm" not in self._options:
            changes += _parallel_group()
        if kind.dynamic_votes:
            changes.append(updates.SetClusterProperties(common={"DynamicVotes": 1}))
        if "non-voter" in self._options and len(self._nodes) > 1 and not kind.tie_fencing:
            changes.append(updates.SetNodeProperties(node=self._any_node(world), common={"NodeWeight": 0}))
        for change in changes:
            assert world.do(change) is None, change
        if kind.tie_fencing:
            choose_fencing(world, delay_s=1)
        elif "devices" in self._options:
            world.add_fence_devices()
        world.run_for(3_000)
        if kind.witness:
            world.choose_witness()
        if "paused" in self._options:
            assert world.do(updates.PauseNode(node=self._any_node(world))) is None
        if "maintenance" in self._options:
            assert world.do(updates.SetMaintenanceMode(key="cluster", until_ms=2**42)) is None
        world.run_for(2_000)

    def _any_node(self, world):
        return world.node(self._rng.choice(self._nodes)).id

    def _stop(self, world):
        if "moving" in self._options:
            to = world.node(self._stops[0][0]).id
            world.command(updates.MoveGroup(group=self._db, to=to, cause=MoveCause.ADMIN, because="test"))
            world.run_for(self._rng.randrange(4 * self._stop_ms))
        for name, interval_ms in self._stops:
            world.shut_down(name)
            world.run_for(interval_ms)
            if "reboot" in self._options:
                self._reboot_one(world)
        for name in sorted(set(self._nodes) - world.told_to_stop):
            world.shut_down(name)
        world.await_exit(*self._nodes)
        world.check_no_failure()

    def _reboot_one(self, world):
        """Start a service that has exited, while the others go on stopping."""
        if exited := [name for name in self._nodes if not world.node(name).alive]:
            name = self._rng.choice(exited)
            world.crash(name)
            world.boot(name)
            world.run_for(self._rng.choice(INTERVALS_MS))

    def _boot(self, world):
        world.run_for(5_000)
        at_ms = 0
        for name in self._rng.sample(self._nodes, len(self._nodes)):
            world.scheduler.later(at_ms, partial(world.boot, name))
            at_ms += self._rng.choice([0, 300, 2_000, 12_000])
        world.run_until(lambda: len(world.members()) == len(self._nodes), limit_ms=at_ms + 30_000, what="admission")
        world.await_groups()
        world.check_no_failure()


def _parallel_group():
    group = GroupId("g-all")
    return [
        updates.CreateGroup(group=group, name="all"),
        updates.SetGroupProperties(group=group, common={"GroupType": "parallel"}, instances=True),
        new_resource("all", "server", group),
        updates.OnlineGroup(group=group),
    ]
