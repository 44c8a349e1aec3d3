"""Fault injection: the steps of a scenario, each with a kind, a start time, a target and a duration.

All steps are generated before the run starts. Each step ends its own fault and does nothing where it does not apply,
such as crashing a machine that is off. Steps can therefore be removed independently, which is how a failing scenario is
shrunk.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from functools import partial

from clussvc.model.ids import GroupId, NodeId
from tests.simulation.components import administrator as admin
from tests.simulation.components.machine import Machine
from tests.simulation.components.quorum_disk import SharedDisk
from tests.simulation.faults.quorum_changes import KINDS as KINDS_OF_QUORUM
from tests.simulation.faults.quorum_changes import change_quorum
from tests.simulation.faults.snapshot_reverts import revert_machine
from tests.simulation.faults.tie_fencing import FENCING_KINDS
from tests.simulation.logs.disk import simulated_quorum, superblock
from tests.simulation.logs.switching import SwitchingLog
from tests.simulation.world import World

MONITOR_HUNG_MS = 1_500
"""The time after which the service considers an unresponsive monitor hung and kills it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One fault or command. ``picks`` select among the targets that exist at that moment; ``for_ms`` is the
    duration.
    """

    at_ms: int
    kind: str
    picks: tuple[float, ...]
    for_ms: int

    def __str__(self) -> str:
        return f"at {self.at_ms} ms {self.kind} for {self.for_ms} ms, picks {', '.join(f'{p:.3f}' for p in self.picks)}"


class FaultInjector:
    """The executor of steps in a world."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.administrator = admin.Administrator(world)
        self._groups = itertools.count(1)
        self._unused_disk = SharedDisk(world, superblock(simulated_quorum("disk-leases")), reservations=False)
        self.over = False

    def perform(self, step: Step) -> None:
        """Start a step. Its end is scheduled automatically."""
        if not self.over:
            self.world.trace(None, f"--- {step.kind} for {step.for_ms} ms")
            known = (
                KINDS
                | DISK_KINDS
                | HEALTH_KINDS
                | WITNESS_KINDS
                | FENCING_KINDS
                | QUORUM_KINDS
                | REVERT_KINDS
                | OUTAGE_KINDS
                | STALL_KINDS
                | SCRIPTED_KINDS
            )
            known[step.kind](self, step)

    def later(self, step: Step, action: Callable[[], None]) -> None:
        """Schedule the end of a step. It is skipped if all faults have been cleared by then."""
        self.world.scheduler.later(step.for_ms, lambda: None if self.over else action())

    # --- choosing targets ---------------------------------------------------------------------------------------------

    def machine(self, pick: float) -> Machine:
        """Choose a machine that was not evicted."""
        machines = [machine for machine in self.world.nodes.values() if not machine.wiped]
        return machines[int(pick * len(machines))]

    def some(self, pick: float) -> list[Machine]:
        """Choose a subset of those machines, by the bits of a number."""
        machines = [machine for machine in self.world.nodes.values() if not machine.wiped]
        bits = int(pick * 2 ** len(machines))
        return [machine for bit, machine in enumerate(machines) if bits >> bit & 1]

    def group(self, pick: float) -> GroupId | None:
        """Choose a group other than the default group."""
        groups = [group for group in self.world.config.groups if group != self.world.config.default_group]
        return groups[int(pick * len(groups))] if groups else None

    def resource(self, pick: float) -> str | None:
        """Choose a resource and return its name."""
        resources = [resource.name for resource in self.world.config.resources.values()]
        return resources[int(pick * len(resources))] if resources else None

    def member(self, pick: float) -> NodeId:
        """Choose a node of the configuration."""
        nodes = list(self.world.config.nodes)
        return nodes[int(pick * len(nodes))]

    # --- network ----------------------------------------------------------------------------------------------------

    def partition(self, step: Step) -> None:
        """Partition the machines into two sides."""
        one = {machine.name for machine in self.some(step.picks[0])}
        self.world.partition(one, {machine.name for machine in self.world.nodes.values()} - one)
        self.later(step, self.world.heal)

    def isolate(self, step: Step) -> None:
        """Isolate one machine."""
        name = self.machine(step.picks[0]).name
        self.world.partition({name}, {machine.name for machine in self.world.nodes.values()} - {name})
        self.later(step, self.world.heal)

    def stall_network(self, step: Step) -> None:
        """Cut all links."""
        self.world.partition(*({machine.name} for machine in self.world.nodes.values()))
        self.later(step, self.world.heal)

    def pause_all(self, step: Step) -> None:
        """Pause all machines, and let them continue up to 100 ms apart."""
        rng = random.Random(step.picks[0])
        for machine in self.world.nodes.values():
            self.world.suspend(machine.name)
            self.later(replace(step, for_ms=step.for_ms + rng.randrange(100)), partial(self.world.resume, machine.name))

    def cut_one_way(self, step: Step) -> None:
        """Cut one direction of one link, or of all links of a machine."""
        one, other = self.machine(step.picks[0]), self.machine(step.picks[1])
        others = [other] if step.picks[2] < 0.5 else list(self.world.nodes.values())
        pairs = {(one.id, other.id) if step.picks[2] < 0.75 else (other.id, one.id) for other in others}
        self._cut({(a, b) for a, b in pairs if a != b}, step)

    def cut_links(self, step: Step) -> None:
        """Cut some links in both directions, so that reachability is not transitive."""
        machines = [machine.id for machine in self.world.nodes.values() if not machine.wiped]
        pairs = list(itertools.combinations(machines, 2))
        chosen = random.Random(step.picks[0]).sample(pairs, int(step.picks[1] * len(pairs)))
        self._cut({pair for a, b in chosen for pair in ((a, b), (b, a))}, step)

    def _cut(self, pairs: set[tuple[NodeId, NodeId]], step: Step) -> None:
        self.world.network.cut |= pairs
        self.world.network_changed()

        def heal() -> None:
            self.world.network.cut -= pairs
            self.world.network_changed()

        self.later(step, heal)

    def swizzle(self, step: Step) -> None:
        """Cut the links of some machines one after another, and heal them in a different order."""
        rng = random.Random(step.picks[0])
        machines = [machine.id for machine in self.world.nodes.values() if not machine.wiped]
        chosen = rng.sample(machines, max(1, int(step.picks[1] * len(machines))))
        for node in chosen:
            pairs = {pair for other in machines if other != node for pair in ((node, other), (other, node))}
            begin_ms, end_ms = rng.random() * step.for_ms / 2, step.for_ms * (0.5 + rng.random() / 2)

            def cut(pairs: set[tuple[NodeId, NodeId]] = pairs) -> None:
                if not self.over:
                    self.world.network.cut |= pairs
                    self.world.network_changed()

            def heal(pairs: set[tuple[NodeId, NodeId]] = pairs) -> None:
                if not self.over:
                    self.world.network.cut -= pairs
                    self.world.network_changed()

            self.world.scheduler.later(begin_ms, cut)
            self.world.scheduler.later(end_ms, heal)

    def degrade_network(self, step: Step) -> None:
        """Lose, duplicate, delay and reorder datagrams."""
        network = self.world.network
        network.loss = step.picks[0] ** 3 * 0.4
        network.duplication = step.picks[1] ** 2 * 0.3
        network.late = step.picks[2] ** 2 * 0.3
        network.delay_ms = (0.1, 2.0 + 30 * step.picks[3] ** 4)
        self.later(step, self.restore_network)

    def restore_network(self) -> None:
        """Restore normal loss and delay."""
        network = self.world.network
        network.loss = network.duplication = network.late = 0.0
        network.delay_ms = (0.1, 2.0)

    def close_port(self, step: Step) -> None:
        """Block streams but not heartbeats: to a machine, from it, or between two machines only."""
        machine, other = self.machine(step.picks[0]), self.machine(step.picks[1])
        others = [other] if step.picks[2] < 0.3 else list(self.world.nodes.values())
        ways = [{"in"}, {"out"}, {"in", "out"}][int(step.picks[3] * 3)]
        pairs = {(each.id, machine.id) for each in others if "in" in ways}
        pairs |= {(machine.id, each.id) for each in others if "out" in ways}
        pairs = {(a, b) for a, b in pairs if a != b}
        self.world.close_ports(pairs)
        self.later(step, lambda: self.world.open_ports(pairs))

    # --- machines ---------------------------------------------------------------------------------------------------

    def _start(self, *machines: Machine) -> None:
        for machine in machines:
            if not machine.wiped:
                self.world.start(machine.name)

    def crash(self, step: Step) -> None:
        """Power off a machine and start it again later."""
        machine = self.machine(step.picks[0])
        self.world.crash(machine.name)
        self.later(step, lambda: self._start(machine))

    def crash_some(self, step: Step) -> None:
        """Power off several machines at once, or all of them."""
        chosen = self.some(step.picks[0] if step.picks[1] < 0.6 else 0.999_999)
        for machine in chosen:
            self.world.crash(machine.name)
        for number, machine in enumerate(chosen):

            def again(machine: Machine = machine) -> None:
                if not self.over:
                    self._start(machine)

            self.world.scheduler.later(step.for_ms * (1 + number * step.picks[2]), again)

    def crash_service(self, step: Step) -> None:
        """Kill only the service. Its monitors and their resources remain."""
        machine = self.machine(step.picks[0])
        self.world.crash_service(machine.name)
        self.later(step, lambda: self._start(machine))

    def crash_at_write(self, step: Step) -> None:
        """Power off in the middle of a write."""
        machine = self.machine(step.picks[0])
        machine.disk.writes_left = int(step.picks[1] * 20)
        self.later(step, lambda: self._start(machine))

    def freeze(self, step: Step) -> None:
        """Freeze the service process."""
        machine = self.machine(step.picks[0])
        self.world.freeze(machine.name)
        self.later(step, lambda: self.world.thaw(machine.name))

    def stall_core(self, step: Step) -> None:
        """Stall the core's thread."""
        self.world.stall(self.machine(step.picks[0]), step.for_ms)

    def suspend(self, step: Step) -> None:
        """Suspend the whole machine."""
        machine = self.machine(step.picks[0])
        self.world.suspend(machine.name)
        self.later(step, lambda: self.world.resume(machine.name))

    def stop_everything(self, step: Step) -> None:
        """Freeze the service and its monitors while the resources keep running. Without a watchdog, this is excused."""
        machine = self.machine(step.picks[0])
        if not machine.awake:
            return
        self.world.stop_processes(machine.name)
        self.later(step, lambda: self.world.continue_processes(machine.name))

    def disk_full(self, step: Step) -> None:
        """Fill the disk. Half of the time, its reserved space is almost used up."""
        machine = self.machine(step.picks[0])
        machine.disk.full = True
        machine.disk.reserve_bytes = 500 if step.picks[1] < 0.5 else 1_000_000

        def free() -> None:
            machine.disk.full = False
            self._start(machine)

        self.later(step, free)

    def disk_stalls(self, step: Step) -> None:
        """Delay all syncs until the end of the step."""
        machine = self.machine(step.picks[0])
        machine.disk.stalled_until_us = self.world.scheduler.now_us + step.for_ms * 1000

    def drift(self, step: Step) -> None:
        """Make a clock drift within the allowed rate."""
        self.machine(step.picks[0]).clock.run_at(int((step.picks[1] - 0.5) * 980))

    def drift_beyond(self, step: Step) -> None:
        """Make a clock drift beyond the allowed rate."""
        machine = self.machine(step.picks[0])
        machine.clock.run_at(int((step.picks[1] - 0.5) * 400_000))
        after_us = 5 * self.world.timing.silence_ms() * 1000
        end_us = self.world.scheduler.now_us + step.for_ms * 1000 + after_us
        checker = self.world.checker
        checker.lenient_until_us = max(checker.lenient_until_us, end_us)
        self.later(step, lambda: machine.clock.run_at(0))

    def wall_clock_jumps(self, step: Step) -> None:
        """Set a wall clock forward or back by up to a year."""
        machine = self.machine(step.picks[0])
        machine.clock.wall_offset_ms = int((step.picks[1] - 0.5) * 2 * 365 * 86_400_000)

    # --- the quorum disk --------------------------------------------------------------------------------------------

    def quorum_disk_cut_off(self, step: Step) -> None:
        """Make the quorum disk unreachable from one, some or all machines."""
        disk = self._quorum_disk()
        chosen = [self.machine(step.picks[0])] if step.picks[1] < 0.6 else self.some(step.picks[0])
        machines = {machine.id for machine in (self.world.nodes.values() if step.picks[1] > 0.9 else chosen)}
        disk.cut_off |= machines
        self.later(step, lambda: disk.cut_off.difference_update(machines))

    def quorum_disk_stalls(self, step: Step) -> None:
        """Stall the quorum disk for one machine or for all."""
        disk = self._quorum_disk()
        one = self.machine(step.picks[0])
        until_us = self.world.scheduler.now_us + step.for_ms * 1000
        for machine in [one] if step.picks[1] < 0.6 else self.world.nodes.values():
            disk.stalled_until_us[machine.id] = until_us

    def quorum_disk_fails(self, step: Step) -> None:
        """Make some requests to the quorum disk fail."""
        disk = self._quorum_disk()
        disk.failing = 0.6 * step.picks[0]

        def work() -> None:
            disk.failing = 0.0

        self.later(step, work)

    def owner_cut_off(self, step: Step) -> None:
        """Make the owner of the quorum disk lose the network, the disk or its power."""
        leader = self.world.leader
        if leader is None:
            return
        machine = self.world.nodes[leader]
        if step.picks[0] < 0.4:
            others = {other.name for other in self.world.nodes.values()} - {machine.name}
            self.world.partition({machine.name}, others)
            self.later(step, self.world.heal)
        elif step.picks[0] < 0.7:
            disk = self._quorum_disk()
            disk.cut_off.add(leader)
            self.later(step, lambda: disk.cut_off.discard(leader))
        else:
            self.world.crash(machine.name)
            self.later(step, lambda: self._start(machine))

    def _quorum_disk(self) -> SharedDisk:
        """Return the current quorum disk. If there is none, return the newest former one, or an unused one."""
        log = self.world.log
        assert isinstance(log, SwitchingLog)
        return log.disk or next(reversed(log.disks.values()), self._unused_disk)

    # --- quorum changes -----------------------------------------------------------------------------------------------

    def change_quorum(self, step: Step) -> None:
        """Change the quorum, possibly with a crash, partition or freeze in the middle of the change."""
        world = self.world
        if not isinstance(world.log, SwitchingLog):
            return
        node = self.member(step.picks[1])
        self.administrator.run(change_quorum(world, KINDS_OF_QUORUM[int(step.picks[0] * len(KINDS_OF_QUORUM))], node))
        # Half of the changes get a fault within 200 ms, most often almost immediately.
        when = step.picks[2]
        if when < 0.5:
            world.scheduler.later(200 * (2 * when) ** 3, lambda: None if self.over else self._hit(step))

    def _hit(self, step: Step) -> None:
        world, pick = self.world, step.picks[3]
        leader = world.nodes.get(world.leader or self.member(step.picks[1]))
        machine = self.machine(step.picks[1]) if pick < 0.3 or leader is None else leader
        if pick < 0.6:
            world.crash(machine.name)
            self.later(step, lambda: self._start(machine))
        elif pick < 0.8:
            others = {other.name for other in world.nodes.values()} - {machine.name}
            world.partition({machine.name}, others)
            self.later(step, world.heal)
        elif pick < 0.9:
            for each in self.some(step.picks[0]):
                world.crash(each.name)
                self.later(step, lambda each=each: self._start(each))  # type: ignore[misc]
        else:
            world.freeze(machine.name)
            self.later(step, lambda: world.thaw(machine.name))

    # --- the witness ------------------------------------------------------------------------------------------------

    def witness_cut_off(self, step: Step) -> None:
        """Make the witness share unreachable from one, some or all machines."""
        chosen = [self.machine(step.picks[0])] if step.picks[1] < 0.5 else self.some(step.picks[0])
        machines = {machine.id for machine in (self.world.nodes.values() if step.picks[1] > 0.8 else chosen)}
        self.world.witness.cut_off |= machines
        self.later(step, lambda: self.world.witness.cut_off.difference_update(machines))

    def witness_stalls(self, step: Step) -> None:
        """Stall the witness share for one machine or for all."""
        one = self.machine(step.picks[0])
        until_us = self.world.scheduler.now_us + step.for_ms * 1000
        for machine in [one] if step.picks[1] < 0.6 else self.world.nodes.values():
            self.world.witness.stalled_until_us[machine.id] = until_us

    def witness_fails(self, step: Step) -> None:
        """Make some requests to the witness fail. They may still take effect."""
        self.world.witness.failing = 0.8 * step.picks[0]
        self.world.witness.slow_ms = 300 * step.picks[1]

        def work() -> None:
            self.world.witness.failing = self.world.witness.slow_ms = 0.0

        self.later(step, work)

    def half_lost(self, step: Step) -> None:
        """Isolate or power off half of the machines, rounded down."""
        world = self.world
        machines = [machine for machine in world.nodes.values() if not machine.wiped]
        order = random.Random(step.picks[0]).sample(machines, len(machines))
        half = order[: len(order) // 2]
        if step.picks[1] < 0.6:
            names = {machine.name for machine in half}
            world.partition(names, {machine.name for machine in world.nodes.values()} - names)
            self.later(step, world.heal)
        else:
            world.crash(*(machine.name for machine in half)) if half else None
            self.later(step, lambda: self._start(*half))

    # --- monitors and resources -------------------------------------------------------------------------------------

    def kill_monitor(self, step: Step) -> None:
        """Kill a machine's resource monitors. Their resources may or may not die with them."""
        machine = self.machine(step.picks[0])
        for name in sorted(machine.monitors):
            self.world.kill_monitor(machine.name, name, leaving=step.picks[1] < 0.5)

    def freeze_monitor(self, step: Step) -> None:
        """Freeze a machine's resource monitors. The service kills them if they stay unresponsive for too long."""
        machine = self.machine(step.picks[0])
        if not machine.awake:
            return
        power = machine.power
        monitors = list(machine.monitors.values())
        for monitor in monitors:
            monitor.freeze()

        def over() -> None:
            for monitor in monitors:
                if machine.power != power or monitor.dead or not monitor.frozen or machine.suspended:
                    continue
                if machine.awake and step.for_ms > MONITOR_HUNG_MS:
                    self.world.kill_monitor(machine.name, monitor.name, leaving=False)
                else:
                    monitor.thaw()

        self.world.scheduler.later(min(step.for_ms, MONITOR_HUNG_MS), over)

    def hang_monitor(self, step: Step) -> None:
        """Make a machine's resource monitors ignore TerminateEverything."""
        monitors = list(self.machine(step.picks[0]).monitors.values())
        for monitor in monitors:
            monitor.hangs = True

        def over() -> None:
            for monitor in monitors:
                monitor.recover()

        self.world.scheduler.later(step.for_ms, over)

    def fail_resource(self, step: Step) -> None:
        """Make a resource fail."""
        name = self.resource(step.picks[0])
        if name is not None:
            self.world.fail_resource(name)

    def break_resource(self, step: Step) -> None:
        """Make a resource fail to start on some nodes, fail to stop, or survive termination."""
        name = self.resource(step.picks[0])
        if name is None:
            return
        resource = self.world.resource(name)
        behaviour = self.world.behaviour
        if step.picks[1] < 0.4:
            behaviour.fails[resource] = {machine.id for machine in self.some(step.picks[2])}

            def recover() -> None:
                behaviour.fails.pop(resource, None)

            self.later(step, recover)
        else:
            chosen = behaviour.dead if step.picks[1] < 0.6 else behaviour.stuck
            chosen = behaviour.unkillable if step.picks[1] > 0.85 else chosen
            chosen.add(resource)
            self.later(step, lambda: chosen.discard(resource))
        if step.picks[2] < 0.5:
            self.world.fail_resource(name)

    def shared_outage(self, step: Step) -> None:
        """Take down an external dependency, such as a database. The resources that need it fail and start nowhere.

        The outage lasts for its full duration, even after the other faults are cleared.
        """
        behaviour = self.world.behaviour
        resources = list(self.world.config.resources)
        # Use a list: the order of a set differs between processes, which would change the run.
        starved = [each for place, each in enumerate(resources) if int(step.picks[0] * 2**16) >> place % 16 & 1]
        behaviour.starved.update(starved)
        for resource in starved:
            self.world.fail_resource(self.world.config.resources[resource].name)
        self.world.scheduler.later(step.for_ms, lambda: behaviour.starved.difference_update(starved))

    # --- administrators ---------------------------------------------------------------------------------------------

    def administer(self, step: Step) -> None:
        """Run a random routine administrative command."""
        world = self.world
        group = self.group(step.picks[0])
        node = self.member(step.picks[1])
        what = int(step.picks[2] * 8)
        if group is None or what == 0:
            script = admin.create_group(world, f"made{next(self._groups)}", 1 + int(step.picks[3] * 4))
        elif what == 1:
            script = admin.delete_group(world, group)
        elif what in (2, 3):
            script = admin.move_group(group, node if step.picks[3] < 0.8 else None)
        elif what == 4:
            script = admin.change_group(world, group, list(world.config.nodes))
        elif what == 5:
            script = admin.offline_and_online(group)
        elif what == 6:
            script = admin.pause(node)
            self.later(step, lambda: self.administrator.run(admin.resume([node])))
        else:
            script = admin.stop_node(node)
            # A node that was admitted a moment ago may have no machine yet.
            self.later(step, lambda: self._start(*(machine for machine in [world.nodes.get(node)] if machine)))
        self.administrator.run(script)

    def add_node(self, step: Step) -> None:
        """Join a new machine to the cluster."""
        del step
        self.world.join_new_machine(self.administrator.run)

    def evict_node(self, step: Step) -> None:
        """Evict a machine, and join a replacement later."""
        world = self.world
        machine = self.machine(step.picks[0])
        if len(world.config.nodes) < 3 or not machine.awake:
            return
        world.stop_service(machine.name)

        def evict() -> None:
            self.administrator.run(admin.evict_node(machine.id))

        world.scheduler.later(1_500, lambda: None if self.over else evict())
        self.later(step, lambda: world.join_new_machine(self.administrator.run))

    # --- recovery -----------------------------------------------------------------------------------------------------

    def clear_faults(self) -> None:
        """End all faults and resume everything that is frozen or stalled."""
        self.over = True
        world = self.world
        self.restore_network()
        world.network.slow_ms.clear()
        world.network.cut_streams.clear()
        world.open_ports()
        world.heal()
        behaviour = world.behaviour
        for faulty in (behaviour.fails, behaviour.dead, behaviour.stuck, behaviour.unkillable):
            faulty.clear()
        for disk in world.log.disks.values() if isinstance(world.log, SwitchingLog) else ():
            disk.clear_faults()
        world.witness.clear_faults()
        for machine in world.nodes.values():
            machine.disk.full = False
            machine.disk.writes_left = None
            machine.disk.stalled_until_us = min(machine.disk.stalled_until_us, world.scheduler.now_us)
            self.world.stall(machine, 0)
            machine.clock.run_at(0)
            world.resume(machine.name)
            world.continue_processes(machine.name)
            world.thaw(machine.name)
            for monitor in machine.monitors.values():
                monitor.recover()
                if monitor.frozen:
                    monitor.thaw()


KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "partition": FaultInjector.partition,
    "isolation": FaultInjector.isolate,
    "one-way cut": FaultInjector.cut_one_way,
    "cut links": FaultInjector.cut_links,
    "swizzled links": FaultInjector.swizzle,
    "degraded network": FaultInjector.degrade_network,
    "crash": FaultInjector.crash,
    "multiple crashes": FaultInjector.crash_some,
    "service crash": FaultInjector.crash_service,
    "crash while writing": FaultInjector.crash_at_write,
    "frozen service": FaultInjector.freeze,
    "stalled core": FaultInjector.stall_core,
    "suspended machine": FaultInjector.suspend,
    "frozen service and monitor": FaultInjector.stop_everything,
    "full disk": FaultInjector.disk_full,
    "stalled disk": FaultInjector.disk_stalls,
    "drift": FaultInjector.drift,
    "excessive drift": FaultInjector.drift_beyond,
    "wall clock jump": FaultInjector.wall_clock_jumps,
    "killed monitor": FaultInjector.kill_monitor,
    "frozen monitor": FaultInjector.freeze_monitor,
    "hanging monitor": FaultInjector.hang_monitor,
    "failing resource": FaultInjector.fail_resource,
    "broken resource": FaultInjector.break_resource,
    "administration": FaultInjector.administer,
    "new node": FaultInjector.add_node,
    "eviction": FaultInjector.evict_node,
}

DISK_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "quorum disk cut off": FaultInjector.quorum_disk_cut_off,
    "stalled quorum disk": FaultInjector.quorum_disk_stalls,
    "failing quorum disk": FaultInjector.quorum_disk_fails,
    "disk owner fault": FaultInjector.owner_cut_off,
}
"""Additional faults for clusters with a quorum disk."""

HEALTH_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "closed port": FaultInjector.close_port,
    "full disk": FaultInjector.disk_full,
}
"""Long faults, for odd seeds, that leave a node sending heartbeats but unable to act."""

STALL_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "network stall": FaultInjector.stall_network,
    "all machines paused": FaultInjector.pause_all,
    "short isolation": FaultInjector.isolate,
}
"""The faults after which groups should resume."""

OUTAGE_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {"shared outage": FaultInjector.shared_outage}
"""Additional faults for scenarios with an outage of an external dependency."""

WITNESS_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "witness cut off": FaultInjector.witness_cut_off,
    "stalled witness": FaultInjector.witness_stalls,
    "failing witness": FaultInjector.witness_fails,
    "half lost": FaultInjector.half_lost,
}
"""Additional faults for clusters with a witness."""
QUORUM_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {"quorum change": FaultInjector.change_quorum}
"""Additional steps for scenarios with quorum changes."""

REVERT_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {"reverted machine": revert_machine}
"""Additional faults for scenarios with reverted machines."""

SCRIPTED_KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {}
"""Faults that only scripted scenarios use. The modules of :mod:`tests.simulation.mutations` register them."""

WEIGHTS = {
    "administration": 8,
    "new node": 0.4,
    "eviction": 0.6,
    "excessive drift": 0.3,
    "frozen service and monitor": 0.5,
    "failing resource": 3,
    "partition": 2,
    "isolation": 2,
}
"""The relative frequency of each kind. The default is 1."""


def draw_steps(rng: random.Random, *, until_ms: int, rate_per_s: float) -> list[Step]:
    """Generate the steps of a scenario."""
    kinds = list(KINDS)
    weights = [WEIGHTS.get(kind, 1) for kind in kinds]
    steps = []
    at_ms = 0.0
    while (at_ms := at_ms + rng.expovariate(rate_per_s) * 1000) < until_ms:
        # Most faults are shorter than the lease or about as long. Some last for seconds.
        for_ms = int(20 * (250 ** rng.random()))
        steps.append(
            Step(
                at_ms=int(at_ms),
                kind=rng.choices(kinds, weights)[0],
                picks=tuple(rng.random() for _ in range(4)),
                for_ms=for_ms,
            )
        )
    return steps


def draw_faults_of(kinds: Collection[str], name: str, *, until_ms: int) -> list[Step]:
    """Generate additional faults of these kinds.

    They use a separate random generator, seeded with ``name``, so that the other steps do not change.
    """
    rng = random.Random(name)
    rate_per_s = rng.choice([0.2, 0.5, 1.0])
    steps = []
    at_ms = 0.0
    while (at_ms := at_ms + rng.expovariate(rate_per_s) * 1000) < until_ms:
        picks = tuple(rng.random() for _ in range(4))
        kind = rng.choice(list(kinds))
        steps.append(Step(at_ms=int(at_ms), kind=kind, picks=picks, for_ms=int(20 * (250 ** rng.random()))))
    return steps


def draw_lasting_faults(seed: int, *, until_ms: int) -> list[Step]:
    """Generate up to two faults that can outlast a node's time to withdraw, from a separate random generator."""
    rng = random.Random(f"lasting faults of {seed}")
    return [
        Step(
            at_ms=int(until_ms * rng.random()),
            kind=rng.choice(list(HEALTH_KINDS)),
            picks=tuple(rng.random() for _ in range(4)),
            for_ms=int(1_000 * 20 ** rng.random()),
        )
        for _ in range(rng.choice([0, 1, 1, 2]) if seed % 2 else 0)
    ]


def draw_outages(seed: int, *, until_ms: int) -> list[Step]:
    """Generate one or two one-minute outages, which outlast all other faults, from a separate random generator."""
    rng = random.Random(f"outages of {seed}")
    return [
        Step(
            at_ms=int(rng.uniform(0, until_ms)),
            kind="shared outage",
            picks=tuple(rng.random() for _ in range(4)),
            for_ms=60_000,
        )
        for _ in range(rng.choice([1, 1, 2]))
    ]


def draw_quorum_changes(seed: int, *, until_ms: int) -> list[Step]:
    """Generate the quorum changes of a scenario, from a separate random generator."""
    rng = random.Random(f"changes of the quorum of {seed}")
    rate_per_s = rng.choice([0.1, 0.2, 0.4])
    steps = []
    at_ms = 0.0
    while (at_ms := at_ms + rng.expovariate(rate_per_s) * 1000) < until_ms:
        picks = tuple(rng.random() for _ in range(4))
        for_ms = int(20 * (250 ** rng.random()))
        steps.append(Step(at_ms=int(at_ms), kind="quorum change", picks=picks, for_ms=for_ms))
    return steps
