"""Scenario generation and execution: a cluster forms, suffers half a minute of faults, and must recover by itself.

The seed determines the size, the log, the timings, the network conditions, the faults and the administrators' commands.
A run passes if no invariant is violated and, after the faults have ended:

1. Every node is a member again and every group that should be online is, without intervention, even after a one-minute
   outage of an external dependency.
2. The remaining groups come online when an administrator requests it, and nothing is pending.
3. The cluster then becomes idle: the log gets no new entries and the leader stays the same.
"""

from __future__ import annotations

import random
import traceback
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.settings import AUTO_START_MS, FAST, LAN, LOOPBACK, WAN, Timing, auto_timing
from clussvc.model.states import ResourceState
from clussvc.state.updates import SetClusterProperties, SetGroupProperties
from tests.simulation.checker import Violation
from tests.simulation.components import administrator as admin
from tests.simulation.components.replicas import MODES, SimDatabase
from tests.simulation.faults.steps import (
    DISK_KINDS,
    REVERT_KINDS,
    STALL_KINDS,
    WITNESS_KINDS,
    FaultInjector,
    Step,
    draw_faults_of,
    draw_lasting_faults,
    draw_outages,
    draw_quorum_changes,
    draw_steps,
)
from tests.simulation.faults.tie_fencing import FENCING_KINDS, choose_fencing
from tests.simulation.groups import constraints, sites
from tests.simulation.world import FenceAgent, World

FAULT_PHASE_MS = 20_000
"""The period in which faults start. With formation and recovery, a run lasts for more than half a minute."""

SCENARIO_MS_MIN = 30_000

FENCED_FROM = 1_000_000
"""From this seed on every node has fence devices."""

CHANGES_FROM = 2_000_000
"""From this seed on, the quorum also changes between all its kinds."""

SEPARATE_FROM = 100_000
"""From this seed on, some resources have their own monitors, and the timing profile changes during the run."""

PARALLEL_FROM = 10_000_000
"""From this seed on, there are parallel groups, which administrators change during the run."""

DISK_LEASES_FROM = 20_000_000
"""From this seed on, the duration of the disk lease changes during the run."""

RECOVERY_MS = 40_000
"""After the faults end, everything that can be online must be online within this time (ten times for ``wan``)."""

OUTAGES_FROM = 30_000_000
"""From this seed on, a dependency of the resources is unavailable on all nodes for a minute.

Every fifth cluster is also in a rolling upgrade: it has the level of the previous release, which some nodes still run.
"""

STALLS_FROM = 40_000_000
"""From this seed on, the whole cluster stalls, groups have a FailoverDelay, and some suspensions and resumes fail."""

AUTO_FROM = 50_000_000
"""From this seed on, the cluster is created with the timing profile ``auto``, whose lease changes during the run."""

AGED_FROM = 60_000_000
"""From this seed on, counters and clocks start just below their limits. Half the runs use ``auto``."""

SLOW_STARTS_FROM = 70_000_000
"""From this seed on, resources start so slowly that their groups wait for silent owners without any setting."""

UNPROTECTED_FROM = 80_000_000
"""From this seed on, some groups have unprotected disks, FencingRequired is not set, and some nodes have no device."""

SEED_BOUNDARIES = (
    1, SEPARATE_FROM, FENCED_FROM, CHANGES_FROM, PARALLEL_FROM, DISK_LEASES_FROM, OUTAGES_FROM, STALLS_FROM, AUTO_FROM,
    AGED_FROM, SLOW_STARTS_FROM, UNPROTECTED_FROM, UNPROTECTED_FROM + 10_000_000,
)  # fmt: skip
"""A sweep draws equally many seeds from each range between these."""

UNAIDED_RECOVERY_MS = 90_000
"""After all faults and outages end, every group must recover unaided within this time (ten times for ``wan``)."""

TIE_BREAKERS = {"witness": (True, False), "dynamic": (False, True), "witness-dynamic": (True, True)}
"""The ``--log`` values for the Raft log with a witness, with dynamic votes, or with both."""

FENCING = "fencing"
"""The ``--log`` value for two nodes with the Raft log, whose tie-breaker is fencing."""

REVERTED = "put-back"
"""The ``--log`` value for the Raft log on machines that are reverted to snapshots."""

LOCAL = "local"
"""The ``--log`` value for the Raft log of a single node with a local quorum."""

REPLICAS = "copies"
"""The ``--log`` value that adds a replicated database to any log. Its group is not deleted and no node is evicted."""

CONSTRAINTS = "constraints"
"""The ``--log`` value for groups with random dependencies, priorities and limits, on any log."""

SITES = "sites"
"""The ``--log`` value for two sites, which must survive the loss of either site and of the link between them."""

QUIET_MS = 2_000
"""How long the cluster must be idle at the end (ten times for ``wan``)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """The parameters of one run, generated from a seed."""

    seed: int
    nodes: int
    log: str
    timing: Timing
    compaction_entries: int
    steps: tuple[Step, ...]
    groups: tuple[int, ...]
    """The initial number of resources in each group."""
    fence_devices: bool = False
    """Whether every node has fence devices, some of which are slow or do not work."""
    separate_monitors: bool = False
    """Whether some resources have their own monitor."""
    parallel: tuple[tuple[int, int], ...] = ()
    """For each parallel group, its number of resources and its initial MaxInstances."""
    witness: bool = False
    tie_story: Callable[[World], None] | None = None
    """Scripted faults and expectations that run once the witness is open."""
    dynamic_votes: bool = False
    tie_fencing: bool = False
    copies: bool = False
    constraints: bool = False
    layout: sites.Layout | None = None
    """The sites of the nodes, if they have any."""
    durability: str = "all"
    """The mode of the replicated database, one of ``MODES``."""

    def __str__(self) -> str:
        ties = f"{', a witness' if self.witness else ''}{', dynamic votes' if self.dynamic_votes else ''}"
        ties += f", sites {self.layout.nodes}" if self.layout else ""
        return f"{self.nodes} nodes, {self.log} log{ties}, profile {self.timing.setting}, {len(self.steps)} steps"


@dataclass(kw_only=True)
class RunResult:
    """The result of a run. ``rule`` is the violated invariant, or empty if the run passed."""

    scenario: Scenario
    rule: str = ""
    what: str = ""
    trace: list[str] = field(default_factory=list)
    trace_hash: str = ""
    cluster_ms: int = 0
    counts: dict[str, int] = field(default_factory=dict)


def draw_scenario(seed: int, *, nodes: int | None = None, log: str | None = None) -> Scenario:
    """Generate the scenario of a seed. ``nodes`` and ``log`` override the generated values."""
    if log == SITES:
        return draw_site_scenario(seed)
    if log in (REPLICAS, CONSTRAINTS):
        scenario = draw_scenario(seed, nodes=nodes)
        kept = (step for step in scenario.steps if step.kind not in ("administration", "eviction"))
        if log == CONSTRAINTS:
            return replace(scenario, steps=tuple(kept), constraints=True, groups=(), parallel=())
        return replace(scenario, steps=tuple(kept), copies=True, durability=list(MODES)[seed % len(MODES)])
    if log == FENCING:
        scenario = draw_scenario(seed, nodes=nodes or 2, log="dynamic")
        more = draw_faults_of(FENCING_KINDS, f"ties of {seed}", until_ms=max(map(_start_ms, scenario.steps)))
        both = tuple(sorted([*scenario.steps, *more], key=_start_ms))
        return replace(scenario, steps=both, tie_fencing=True, fence_devices=False, dynamic_votes=seed % 4 == 3)
    nodes = 1 if log == LOCAL else nodes
    rng = random.Random(seed)
    drawn_nodes = rng.choices([1, 2, 3, 4, 5, 6, 7, 8, 9], [4, 12, 64, 8, 9, 1, 1, 0.5, 0.5])[0]
    drawn_log = rng.choices(["raft", "ordered"], [2, 3])[0]
    timing = rng.choices([LAN, LOOPBACK, FAST, WAN], [70, 12, 3, 15])[0]
    if AUTO_FROM <= seed < AGED_FROM or (seed >= AGED_FROM and seed % 4 < 2):
        timing = auto_timing(AUTO_START_MS)
    if rng.random() < 0.003:
        # Traffic grows with the square of the size, so large clusters use the slow profile.
        drawn_log, drawn_nodes, timing = "ordered", rng.choice([12, 16, 20]), WAN
    factor = timing.lease_ms / LAN.lease_ms
    steps = draw_steps(rng, until_ms=FAULT_PHASE_MS, rate_per_s=rng.choice([0.5, 1.0, 2.0, 4.0]))
    if factor >= 2:
        steps = [Step(at_ms=int(s.at_ms * 2), kind=s.kind, picks=s.picks, for_ms=int(s.for_ms * factor)) for s in steps]
    witness, dynamic_votes = TIE_BREAKERS.get(log or "", (False, False))
    if log in TIE_BREAKERS:
        drawn_log, drawn_nodes, log = "raft", random.Random(f"size of {seed}").choice([2, 2, 2, 3, 4, 4, 5, 6]), None
    if log == REVERTED:
        drawn_log, drawn_nodes, log = "raft", random.Random(f"size of {seed}").choice([2, 3, 3, 3, 4, 5]), None
        until_ms = max(step.at_ms for step in steps)
        steps = sorted([*steps, *draw_faults_of(REVERT_KINDS, f"past of {seed}", until_ms=until_ms)], key=_start_ms)
    if witness:
        until_ms = max(step.at_ms for step in steps)
        steps = sorted(
            [*steps, *draw_faults_of(WITNESS_KINDS, f"witness faults of {seed}", until_ms=until_ms)], key=_start_ms
        )
    # Tie-breakers have their own scenarios, without quorum changes.
    changes = CHANGES_FROM <= seed < PARALLEL_FROM and (log or "") != "ordered" and not (witness or dynamic_votes)
    if changes:
        nodes = nodes or min(drawn_nodes, 7)
        log = log or random.Random(f"log of {seed}").choice(["raft", "disk-reservations", "disk-leases"])
    last_ms = max((step.at_ms for step in steps), default=0)
    if (log or drawn_log).startswith("disk-") or changes:
        steps = sorted([*steps, *draw_faults_of(DISK_KINDS, f"disk faults of {seed}", until_ms=last_ms)], key=_start_ms)
    if changes:
        steps = sorted([*steps, *draw_quorum_changes(seed, until_ms=last_ms)], key=_start_ms)
    steps = sorted([*steps, *draw_lasting_faults(seed, until_ms=last_ms)], key=_start_ms)
    if seed >= OUTAGES_FROM:
        steps = sorted([*steps, *draw_outages(seed, until_ms=last_ms)], key=_start_ms)
    if seed >= STALLS_FROM:
        steps = sorted([*steps, *draw_faults_of(STALL_KINDS, f"stalls of {seed}", until_ms=last_ms)], key=_start_ms)
    return Scenario(
        seed=seed,
        nodes=nodes or drawn_nodes,
        log=log or drawn_log,
        timing=timing,
        compaction_entries=rng.choice([20, 60, 200, 5_000]),
        steps=tuple(steps),
        groups=tuple(rng.randint(1, 4) for _ in range(rng.randint(1, 5))),
        # With the fastest profile, a node is fenced at every restart, and again by a slow device when it is back.
        fence_devices=seed >= FENCED_FROM and not (changes and timing is FAST),
        separate_monitors=seed >= SEPARATE_FROM,
        parallel=draw_parallel_groups(seed) if seed >= PARALLEL_FROM else (),
        witness=witness,
        dynamic_votes=dynamic_votes,
    )


def draw_site_scenario(seed: int, layout: sites.Layout | None = None) -> Scenario:
    """Generate a scenario for two sites. The ordinary faults follow the loss of each site and of the link."""
    layout = layout or sites.LAYOUTS[seed % len(sites.LAYOUTS)]
    scenario = draw_scenario(seed, nodes=len(layout.sites), log="witness" if layout.witness else layout.log)
    return replace(
        scenario,
        layout=layout,
        dynamic_votes=layout.dynamic_votes,
        # The lease of ``fast`` is too short for the round trip.
        timing=LAN if scenario.timing is FAST else scenario.timing,
    )


def draw_parallel_groups(seed: int) -> tuple[tuple[int, int], ...]:
    """Generate one or two parallel groups. A separate random generator keeps the rest of the scenario unchanged."""
    rng = random.Random(f"parallel groups of {seed}")
    return tuple((rng.randint(1, 3), rng.randint(0, 3)) for _ in range(rng.randint(1, 2)))


def _start_ms(step: Step) -> int:
    return step.at_ms


def run_scenario(scenario: Scenario) -> RunResult:
    """Run a scenario and return its result."""
    with World(
        nodes=scenario.nodes,
        seed=scenario.seed,
        timing=scenario.timing,
        log=scenario.log,
        compaction_entries=scenario.compaction_entries,
        fencing=True,
        restarts=True,
        upgrading=OUTAGES_FROM <= scenario.seed < UNPROTECTED_FROM and scenario.seed % 5 == 0,
        aged=scenario.seed >= AGED_FROM,
    ) as world:
        if SLOW_STARTS_FROM <= scenario.seed < UNPROTECTED_FROM:
            world.behaviour.start_ms = (200, 1_800)
        result = RunResult(scenario=scenario)
        try:
            _ScenarioRunner(world, scenario).run()
        except Violation as violation:
            result.rule, result.what = violation.rule, violation.what
        except AssertionError as error:
            result.rule, result.what = "liveness", str(error) or f"an assertion failed\n{traceback.format_exc()}"
        except Exception as error:  # noqa: BLE001 (any exception would crash the service)
            result.rule, result.what = "no exception", repr(error)
        if result.rule:
            result.trace = [*world.describe().splitlines(), "", *world.recent_trace(80)]
        result.trace_hash = world.trace_hash
        result.cluster_ms = world.now_ms
        result.counts = dict(world.checker.counts) | {"fenced": len(world.fenced)}
        result.counts |= {"resumed": world.behaviour.data.resumes, "discarded": world.behaviour.data.terminations}
        if scenario.timing.adaptive:
            result.counts |= _count_lease_changes(world)
        return result


def _count_lease_changes(world: World) -> dict[str, int]:
    """Return how often the profile ``auto`` has lengthened and shortened the lease."""
    timings = [config.timing for _, config, _ in world.entries if config is not None]
    steps = [new.lease_ms - old.lease_ms for old, new in pairwise(timings) if old.adaptive and new.adaptive]
    return {"lengthened": sum(step > 0 for step in steps), "shortened": sum(step < 0 for step in steps)}


class _ScenarioRunner:
    """The phases of one run."""

    def __init__(self, world: World, scenario: Scenario) -> None:
        self._world = world
        self._scenario = scenario
        self._injector = FaultInjector(world)
        self._factor = 10 if scenario.timing is WAN else 1
        self._unsettled_config: Config | None = None

    def run(self) -> None:
        """Run all phases."""
        world = self._world
        world.form(limit_ms=60_000 * self._factor)
        world.status.start()
        database = self._make_database() if self._scenario.copies else None
        for machine in world.nodes.values():
            machine.clock.run_at(world.random.randint(-400, 400))
        for number, size in enumerate(self._scenario.groups):
            script = admin.create_group(world, f"g{number}", size, separate_monitors=self._scenario.separate_monitors)
            self._injector.administrator.run(script)
        for number, (size, limit) in enumerate(self._scenario.parallel):
            self._injector.administrator.run(admin.create_parallel_group(world, f"p{number}", size, limit))
        for name in ("d0", "d1", "d2") if self._scenario.seed >= UNPROTECTED_FROM else ():
            self._injector.administrator.run(admin.create_disk_group(name))
        if self._scenario.constraints:
            constraints.set_up(world, self._scenario.seed, self._injector.administrator, FAULT_PHASE_MS)
        if self._scenario.fence_devices:
            self._install_devices()
        if self._scenario.dynamic_votes:
            assert world.do(SetClusterProperties(common={"DynamicVotes": 1})) is None
        if self._scenario.witness:
            world.choose_witness(limit_ms=60_000 * self._factor)
        if self._scenario.tie_story is not None:
            self._scenario.tie_story(world)
        if self._scenario.tie_fencing:
            choose_fencing(world, delay_s=1, limit_ms=60_000 * self._factor)
        if self._scenario.fence_devices or self._scenario.tie_fencing:
            # Most faults end before the default delay, and would never lead to a fence.
            assert (
                world.do(SetClusterProperties(common={"FencingDelay": (5, 0, 0, 1)[self._scenario.seed % 4]})) is None
            )
        if self._scenario.timing.adaptive:
            self._choose_quiet_period()
        if self._scenario.layout is not None:
            sites.survive_site_faults(world, self._scenario.layout, self._scenario.seed)
            sites.change_weights(world, self._scenario.seed, self._injector.administrator, FAULT_PHASE_MS)
        begin_ms = world.now_ms
        if self._scenario.parallel:
            self._change_instances()
        if self._scenario.seed >= SEPARATE_FROM:
            self._change_profiles()
        if self._scenario.seed >= DISK_LEASES_FROM and self._scenario.log.startswith("disk-"):
            self._change_disk_leases()
        if self._scenario.seed >= STALLS_FROM:
            self._change_delays()
        for step in self._scenario.steps:
            world.run_for(max(0, begin_ms + step.at_ms - world.now_ms))
            self._injector.perform(step)
        world.run_for(max(0, SCENARIO_MS_MIN - 6_000 - world.now_ms))
        self._injector.clear_faults()
        if database is not None:
            database.faults_enabled = False
        self._recover()
        self._recover_with_administrator()
        if database is not None:
            before = len(database.acknowledged)
            self._until(lambda: len(database.acknowledged) > before, lambda: "a commit")
            self._wait_until_idle()
            database.outlast_fault(self._factor)
        if self._scenario.layout is not None:
            sites.await_votes(world)
        self._wait_until_idle()
        world.run_for(max(0, SCENARIO_MS_MIN - world.now_ms))
        world.outages.check()

    def _make_database(self) -> SimDatabase:
        world = self._world
        group = world.make_group("sql", {"leader": []})
        (resource,) = world.config.resources_of(group)
        return SimDatabase(world, resource.id, self._scenario.seed, self._scenario.durability)

    def _install_devices(self) -> None:
        """Add one or two fence devices to each node. A separate random generator keeps the scenario unchanged."""
        world, rng = self._world, random.Random(f"fence devices of {self._scenario.seed}")
        has_disks = self._scenario.seed >= UNPROTECTED_FROM
        for node in list(world.config.nodes):
            for number in range(rng.choice([0, 1, 2] if has_disks else [1, 1, 2])):
                # On odd-numbered nodes, two devices are redundant power feeds. On the others, the second is a fallback.
                name, order = f"pdu{node}-{number}", 100 if node % 2 else 100 + number
                world.agents[name] = FenceAgent(works=rng.random() < 0.7, takes_ms=rng.choice([50.0, 300.0, 3_000.0]))
                self._injector.administrator.run(admin.create_fence_device(name, node, order))
        if not has_disks:
            self._injector.administrator.run(admin.require_fencing(rng.choice([0, 1])))

    def _choose_quiet_period(self) -> None:
        """Set a quiet period in which ``auto`` can shorten the lease. Half the runs let it do so before the faults."""
        rng = random.Random(f"quiet period of {self._scenario.seed}")
        quiet_s = rng.choice([1, 2, 5])
        assert self._world.do(SetClusterProperties(common={"TimingQuietPeriod": quiet_s})) is None
        self._world.run_for(rng.choice([0, 1_000 * (quiet_s + 2)]))

    def _change_profiles(self) -> None:
        """Schedule changes of the timing profile during the faults, from a separate random generator."""
        rng = random.Random(f"profiles of {self._scenario.seed}")
        names = ["lan", "loopback", self._scenario.timing.setting, *(["fast"] if self._factor == 1 else ["wan"])]
        for at_ms in sorted(rng.uniform(0, FAULT_PHASE_MS) for _ in range(rng.choice([0, 1, 3]))):
            script = admin.change_profile(rng.choice(names))
            self._world.scheduler.later(at_ms, partial(self._injector.administrator.run, script))

    def _change_disk_leases(self) -> None:
        """Schedule changes of the disk lease duration during the faults, from a separate random generator."""
        rng = random.Random(f"holds of {self._scenario.seed}")
        for at_ms in sorted(rng.uniform(0, FAULT_PHASE_MS) for _ in range(rng.choice([1, 3, 6]))):
            script = admin.change_disk_lease(rng.choice([-1, 200, 700, 2_000, 4_000]))
            self._world.scheduler.later(at_ms, partial(self._injector.administrator.run, script))

    def _change_delays(self) -> None:
        """Schedule changes of FailoverDelay and SuspendTimeout, from a separate random generator."""
        rng = random.Random(f"delays of {self._scenario.seed}")
        self._world.behaviour.flaky_suspension = True
        groups = [f"g-g{number}" for number in range(len(self._scenario.groups))]
        groups += [f"g-p{number}" for number in range(len(self._scenario.parallel))]
        groups += [f"g-c{number}" for number in range(3 if self._scenario.constraints else 0)]

        def script(group: str) -> admin.Script:
            common = {"FailoverDelay": rng.choice([0, 1, 5, "auto"]), "SuspendTimeout": rng.choice([0, 1, 60, 60, 60])}
            yield SetGroupProperties(group=GroupId(group), common=common)

        for group in groups[1::2] if self._scenario.seed >= SLOW_STARTS_FROM else groups:
            self._world.scheduler.later(
                rng.uniform(500, 8_000), partial(self._injector.administrator.run, script(group))
            )

    def _change_instances(self) -> None:
        """Schedule changes of the parallel groups during the faults, from a separate random generator."""
        rng = random.Random(f"instances of {self._scenario.seed}")

        def change(number: int) -> None:
            group = GroupId(f"g-p{number % len(self._scenario.parallel)}")
            if group in self._world.config.groups and not self._injector.over:
                self._injector.administrator.run(admin.change_instances(rng, self._world, group))

        for number in range(rng.choice([2, 6, 12])):
            self._world.scheduler.later(rng.uniform(2_000, FAULT_PHASE_MS), partial(change, number))

    def _recover(self) -> None:
        world = self._world
        world.keep_running = True
        for machine in world.nodes.values():
            if not machine.wiped and not machine.alive:
                world.start(machine.name)
        self._until(lambda: not self._missing_members(), lambda: f"membership of {self._missing_members()}")
        self._until(lambda: not self._injector.administrator.under_way, lambda: "an answer to every administrator", 4)
        self._until(lambda: not self._missing_members(), lambda: f"membership of {self._missing_members()}")
        world.run_until(lambda: not world.behaviour.starved, what="the end of the outages")
        self._until(
            self._all_settled,
            lambda: f"unaided recovery of {self._unsettled_groups()}",
            limit_ms=UNAIDED_RECOVERY_MS,
        )

    def _until(
        self, condition: Callable[[], bool], what: Callable[[], str], factor: int = 1, *, limit_ms: int = RECOVERY_MS
    ) -> None:
        try:
            self._world.run_until(condition, limit_ms=limit_ms * self._factor * factor)
        except AssertionError as error:
            if isinstance(error, Violation):
                raise
            raise AssertionError(f"{what()} was not reached in time; {error}") from error

    def _missing_members(self) -> list[str]:
        world = self._world
        nodes = world.config.nodes
        return [each.name for each in world.nodes.values() if not (each.wiped or each.is_member) and each.id in nodes]

    def _all_settled(self) -> bool:
        """Return whether all groups are settled.

        This is asked after every event. While the configuration alone shows an unsettled group, the answer can change
        only with the next log entry.
        """
        world = self._world
        if world.config is self._unsettled_config:
            return False
        if not all(self._is_settled(group, world.recorded_online) for group in world.config.groups):
            self._unsettled_config = world.config
            return False
        return not self._unsettled_groups()

    def _unsettled_groups(self) -> list[GroupId]:
        return [group for group in self._world.config.groups if not self._is_settled(group, self._world.online_on)]

    def _is_settled(self, group_id: GroupId, online: Callable[[GroupId], object]) -> bool:
        """Return whether the group is in its desired state, or has a resource that stays failed (RestartAction 0)."""
        config = self._world.config
        group = config.groups[group_id]
        resources = list(config.resources_of(group_id))
        if group.parallel:
            # The instances of a parallel group are checked separately.
            return group.released
        if self._scenario.constraints and (group.released or group.waiting):
            return not any(each.persistent_state for each in resources) or constraints.is_rightly_idle(config, group)
        states = {resource.state for resource in resources}
        if any(state.pending for state in states):
            return False
        if group.move is not None:
            # The move of an unowned group stays pending until some node can take it.
            return group.released and not self._candidates(group)
        if any(each.state is ResourceState.FAILED and each.restart_action == 0 for each in resources):
            return True
        wanted = [resource for resource in resources if resource.persistent_state]
        if not wanted:
            return True
        return bool(online(group_id)) or not self._candidates(group)

    def _candidates(self, group: Group) -> list[NodeId]:
        """Return the nodes that the group could be assigned to."""
        config = self._world.config
        resources = list(config.resources_of(group.id))
        taken = {other.owned for other in config.groups.values() if other.instance_of == group.instance_of is not None}
        return [
            node.id
            for node in config.nodes.values()
            if node.up and not node.paused and node.id not in taken and is_possible_owner(resources, node.id)
        ]

    def _recover_with_administrator(self) -> None:
        world, administrator = self._world, self._injector.administrator
        administrator.attempts_max = admin.RECOVERY_ATTEMPTS_MAX
        administrator.run(admin.resume([node.id for node in world.config.nodes.values() if node.paused]))
        # Wait for the resumes, because a paused node would refuse the next commands.
        self._until(lambda: not administrator.under_way, lambda: "an answer to every administrator")
        administrator.run(admin.online(list(world.config.groups)))
        self._until(lambda: not administrator.under_way, lambda: "an answer to every administrator")
        self._until(lambda: not any(self._offline()), lambda: f"Online for {list(self._offline())}")

    def _offline(self) -> Iterator[GroupId]:
        """Return the non-empty groups that are not fully online, and the parallel groups with too few instances."""
        config = self._world.config
        groups = config.groups.values()
        if self._scenario.constraints:
            groups = [each for each in groups if not each.parallel and not constraints.is_rightly_idle(config, each)]
        return (
            each.id
            for each in groups
            if (self._instances_missing(each) if each.parallel else self._is_not_online(each))
        )

    def _is_not_online(self, group: Group) -> bool:
        """Return whether a non-empty group is not online.

        An unowned instance without candidates is ignored. It may be left over for a node that was admitted but never
        learned of that and never joined.
        """
        if group.instance_of is not None and group.released and not self._candidates(group):
            return False
        return any(True for _ in self._world.config.resources_of(group.id)) and self._world.online_on(group.id) is None

    def _instances_missing(self, group: Group) -> bool:
        """Return whether the number of online instances differs from what the limit and the nodes allow."""
        config = self._world.config
        resources = list(config.resources_of(group.id))
        able = [
            node for node in config.nodes.values() if resources and node.up and is_possible_owner(resources, node.id)
        ]
        places = [self._world.online_on(each.id) for each in config.groups.values() if each.instance_of == group.id]
        online = {place for place in places if place is not None}
        return len(online) != min(group.max_instances or len(able), len(able))

    def _wait_until_idle(self) -> None:
        """Wait until the log is idle. Failbacks and reports may come first."""
        world = self._world
        quiet_ms = QUIET_MS * self._factor
        for _ in range(20):
            before = (len(world.entries), world.leader)
            world.run_for(quiet_ms)
            if (len(world.entries), world.leader) == before and world.leader is not None:
                return
        raise AssertionError("the log does not become idle, or its leader keeps changing")


def is_possible_owner(resources: Iterable[Resource], node: NodeId) -> bool:
    """Return whether the node is a possible owner of all these resources."""
    return all(resource.possible_owners is None or node in resource.possible_owners for resource in resources)
