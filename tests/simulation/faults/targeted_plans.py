"""Stories that tempt one weakness each: which faults come, how often, and a few that are written down to the moment.

An ordinary seed has a weakness shown only when several things happen within the same few milliseconds. Here the things
are made to happen; what is left to the seed is who they happen to, and small differences of time. The kinds of faults
below (and those for the real log in :mod:`tests.simulation.faults.raft_plans`) are drawn by no ordinary seed;
everything in them is allowed to happen, so the product as it is survives them.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import replace

from clussvc.core.actions import Propose
from clussvc.core.events import ProposalFailed, ProposalFailure
from clussvc.global_update.updates import Batch, GroupReleased, NodeDown, NodeUp
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from tests.simulation.components import administrator as admin
from tests.simulation.components.machine import Machine
from tests.simulation.faults.steps import FaultInjector, Step
from tests.simulation.run import FAULT_PHASE_MS, TIE_BREAKERS, Scenario, draw_parallel_groups, draw_scenario

ScenarioFactory = Callable[[int], Scenario]

FIRST_MS = 3_000
"""By then the groups of a story are online."""

# --- stories ------------------------------------------------------------------------------------------------------


def ordinary(*, log: str = "ordered", nodes: int = 3) -> ScenarioFactory:
    """The ordinary stories, with everything that can happen in them."""
    return lambda seed: draw_scenario(seed, nodes=nodes, log=log)


def focused(
    kinds: Mapping[str, float],
    *,
    log: str = "ordered",
    nodes: int = 3,
    rate_per_s: float = 2.0,
    for_ms: tuple[int, int] = (50, 3_000),
    compaction_entries: int = 5_000,
    throughout: str = "",
) -> ScenarioFactory:
    """Stories of a few kinds of faults only, each with its weight. ``throughout`` begins with the story."""

    def draw(seed: int) -> Scenario:
        rng = random.Random(seed)
        steps = [_step(rng, throughout, 0, (2_000, 4_000))] if throughout else []
        at_ms = 0.0
        while (at_ms := at_ms + rng.expovariate(rate_per_s) * 1000) < FAULT_PHASE_MS:
            kind = rng.choices(list(kinds), list(kinds.values()))[0]
            steps.append(_step(rng, kind, at_ms, for_ms))
        return _scenario(seed, steps, log=log, nodes=nodes, compaction_entries=compaction_entries)

    return draw


def repeated(
    kind: str,
    *,
    every_ms: int,
    for_ms: tuple[int, int],
    picks: Mapping[int, float] | None = None,
    until_ms: int = FAULT_PHASE_MS,
    log: str = "ordered",
    nodes: int = 3,
    compaction_entries: int = 5_000,
) -> ScenarioFactory:
    """Stories of one kind of fault, one after another; ``picks`` fixes some of its choices."""

    def draw(seed: int) -> Scenario:
        rng = random.Random(seed)
        steps = []
        for at_ms in range(FIRST_MS, until_ms, every_ms):
            steps.append(_step(rng, kind, at_ms + 300 * rng.random(), for_ms, picks or {}))
        return _scenario(seed, steps, log=log, nodes=nodes, compaction_entries=compaction_entries)

    return draw


def with_fence_devices(draw: ScenarioFactory) -> ScenarioFactory:
    """The same stories, told of nodes that others can switch off."""
    return lambda seed: replace(draw(seed), fence_devices=True)


def with_separate_monitors(draw: ScenarioFactory) -> ScenarioFactory:
    """The same stories, with resources that have monitors of their own."""
    return lambda seed: replace(draw(seed), separate_monitors=True)


def with_parallel_groups(draw: ScenarioFactory) -> ScenarioFactory:
    """The same stories, with groups that run on several nodes at once."""
    return lambda seed: replace(draw(seed), parallel=draw_parallel_groups(seed))


def _step(
    rng: random.Random,
    kind: str,
    at_ms: float,
    for_ms: tuple[int, int],
    picks: Mapping[int, float] | None = None,
) -> Step:
    shortest_ms, longest_ms = for_ms
    lasts_ms = int(shortest_ms * (longest_ms / shortest_ms) ** rng.random())
    chosen = tuple((picks or {}).get(number, rng.random()) for number in range(4))
    return Step(at_ms=int(at_ms), kind=kind, picks=chosen, for_ms=lasts_ms)


def _scenario(seed: int, steps: list[Step], *, log: str, nodes: int, compaction_entries: int) -> Scenario:
    witness, dynamic_votes = TIE_BREAKERS.get(log, (False, False))
    return Scenario(
        seed=seed,
        nodes=nodes,
        log="raft" if log in TIE_BREAKERS else log,
        witness=witness,
        dynamic_votes=dynamic_votes,
        timing=LAN,
        compaction_entries=compaction_entries,
        steps=tuple(steps),
        groups=(2, 2, 1),
    )


# --- kinds of faults that are written down to the moment ------------------------------------------------------------


class FaultScript:
    """What several faults need that belong together. Roles are given from the leader on, the others as drawn."""

    def __init__(self, injector: FaultInjector, step: Step) -> None:
        self.injector = injector
        self.world = injector.world
        self.network = injector.world.network
        self.random = random.Random(step.picks[0])
        machines = [machine for machine in self.world.nodes.values() if not machine.wiped]
        self.random.shuffle(machines)
        self.roles = sorted(machines, key=lambda machine: machine.id != self.world.leader)

    def at(self, after_ms: float, action: Callable[[], None]) -> None:
        """Do something so much later; nothing if everything was made good meanwhile."""
        self.world.scheduler.later(after_ms, lambda: None if self.injector.over else action())

    def cut(self, *pairs: tuple[Machine, Machine]) -> None:
        """Nothing passes in these directions any more."""
        self.network.cut |= _ids(pairs)
        self.world.network_changed()

    def heal(self, *pairs: tuple[Machine, Machine]) -> None:
        """It does again."""
        self.network.cut -= _ids(pairs)
        self.world.network_changed()

    def cut_streams(self, *pairs: tuple[Machine, Machine]) -> None:
        """Streams carry nothing in these directions any more."""
        self.network.cut_streams |= _ids(pairs)
        self.world.network_changed()

    def heal_streams(self, *pairs: tuple[Machine, Machine]) -> None:
        """They do again."""
        self.network.cut_streams -= _ids(pairs)
        self.world.network_changed()

    def all_links(self, machine: Machine) -> tuple[tuple[Machine, Machine], ...]:
        """Both directions of every link of a machine."""
        others = [other for other in self.world.nodes.values() if other is not machine]
        return tuple(pair for other in others for pair in ((machine, other), (other, machine)))

    def restart_service(self, machine: Machine, after_ms: float) -> None:
        """Kill a service, and start it again."""
        self.world.crash_service(machine.name)
        self.at(after_ms, lambda: self.world.start(machine.name))


def _ids(pairs: tuple[tuple[Machine, Machine], ...]) -> set[tuple[NodeId, NodeId]]:
    return {(one.id, other.id) for one, other in pairs}


def _streams_recover_late(injector: FaultInjector, step: Step) -> None:
    """A node is isolated until the others have declared it down; then heartbeats come back before the log does."""
    fault = FaultScript(injector, step)
    links = fault.all_links(injector.machine(step.picks[1]))
    fault.cut_streams(*links)
    fault.cut(*links)
    fault.at(step.for_ms, lambda: fault.heal(*links))
    fault.at(step.for_ms + 500, lambda: fault.heal_streams(*links))


def _admission_is_read_late(injector: FaultInjector, step: Step) -> None:
    """A service is started anew and asks, and is admitted; it is isolated before it reads so, and declared down."""
    fault = FaultScript(injector, step)
    _, restarted, *_ = fault.roles
    links = fault.all_links(restarted)
    fault.cut_streams(*links)
    fault.restart_service(restarted, 20)
    fault.at(step.for_ms, lambda: fault.cut(*links))
    fault.at(step.for_ms + 1_100, lambda: fault.heal(*links))
    fault.at(step.for_ms + 1_600, lambda: fault.heal_streams(*links))


def _restarted_behind_a_firewall(injector: FaultInjector, step: Step) -> None:
    """A service is started anew while streams reach its machine no more; heartbeats do."""
    fault = FaultScript(injector, step)
    machine = fault.roles[1]
    pairs = _ids(fault.all_links(machine))
    fault.world.close_ports(pairs)
    fault.restart_service(machine, 2_500)
    fault.at(step.for_ms, lambda: fault.world.open_ports(pairs))


def _slow_report(injector: FaultInjector, step: Step) -> None:
    """What a voter reports to the coordinator is late; first the one, then the other hears nothing of a node."""
    fault = FaultScript(injector, step)
    coordinator, reporter, node = fault.roles[:3]
    late_ms = 250
    fault.network.slow_ms[reporter.id, coordinator.id] = late_ms
    fault.at(600, lambda: fault.cut((node, reporter)))
    fault.at(600 + late_ms - 50, lambda: fault.cut((node, coordinator)))
    fault.at(600 + step.for_ms, lambda: fault.heal((node, reporter)))
    fault.at(2_000, lambda: fault.heal((node, coordinator)))
    fault.at(2_500, fault.network.slow_ms.clear)


def _consecutive_silences(injector: FaultInjector, step: Step) -> None:
    """First a voter hears nothing of a node, then the coordinator does. What the voter reported last says that it was
    silent for long, and is not followed by its next report until the coordinator's own silence is as long."""
    fault = FaultScript(injector, step)
    coordinator, reporter, node = fault.roles[:3]
    fault.cut((node, reporter))
    fault.at(650, lambda: fault.cut((node, coordinator)))
    fault.at(1_050, lambda: fault.heal((node, reporter)))
    fault.at(1_060, lambda: fault.cut((reporter, coordinator)))
    fault.at(1_480, lambda: fault.heal((reporter, coordinator)))
    fault.at(step.for_ms, lambda: fault.heal((node, coordinator)))


def _isolated_with_unkillable_resources(injector: FaultInjector, step: Step) -> None:
    """A node is isolated while nothing that runs on it can be terminated."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    links = fault.all_links(machine)
    unkillable = set(machine.running) - fault.world.behaviour.unkillable
    fault.world.behaviour.unkillable.update(unkillable)
    fault.cut(*links)
    fault.at(step.for_ms, lambda: fault.heal(*links))
    fault.at(step.for_ms + 500, lambda: fault.world.behaviour.unkillable.difference_update(unkillable))


def _killed_with_unkillable_resources(injector: FaultInjector, step: Step) -> None:
    """A service is killed while nothing that runs on its node can be terminated."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    unkillable = set(machine.running) - fault.world.behaviour.unkillable
    fault.world.behaviour.unkillable.update(unkillable)
    fault.world.crash_service(machine.name)
    fault.world.start_later(machine)
    fault.at(step.for_ms, lambda: fault.world.behaviour.unkillable.difference_update(unkillable))


def _voter_restarts_during_silence(injector: FaultInjector, step: Step) -> None:
    """The coordinator hears nothing of a node; the other voter did, until its service was started anew."""
    fault = FaultScript(injector, step)
    coordinator, reporter, node = fault.roles[:3]
    fault.cut((node, coordinator))

    def restart() -> None:
        fault.restart_service(reporter, 20)
        fault.cut((node, reporter))

    fault.at(step.for_ms, restart)
    fault.at(2_500, lambda: fault.heal((node, coordinator), (node, reporter)))


def _missed_faster_profile(injector: FaultInjector, step: Step) -> None:
    """The cluster becomes faster while a node cannot read the log; then nobody hears it any more."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    links = fault.all_links(machine)
    injector.administrator.run(admin.change_profile("lan"))
    fault.at(1_500, lambda: fault.cut_streams(*links))
    fault.at(1_600, lambda: injector.administrator.run(admin.change_profile("fast")))
    fault.at(3_500, lambda: fault.cut(*links))
    fault.at(3_500 + step.for_ms, lambda: fault.heal(*links))
    fault.at(3_500 + step.for_ms, lambda: fault.heal_streams(*links))


def _frozen_after_faster_profile(injector: FaultInjector, step: Step) -> None:
    """The cluster becomes faster; a moment later a service stands still, and its monitors have the former lease."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    links = fault.all_links(machine)
    injector.administrator.run(admin.change_profile("lan"))

    def stop() -> None:
        fault.world.freeze(machine.name)
        fault.cut(*links)

    def resume() -> None:
        fault.heal(*links)
        fault.world.thaw(machine.name)

    fault.at(1_600, lambda: injector.administrator.run(admin.change_profile("fast")))
    fault.at(1_600 + 20 + 100 * step.picks[2], stop)
    fault.at(1_800 + step.for_ms, resume)


def _late_proposals(injector: FaultInjector, step: Step) -> None:
    """What a service proposes may be taken for lost, and reach the log long after it was proposed anew."""
    world = injector.world
    rng = random.Random(step.picks[0])
    in_time = world.log.propose

    def propose(machine: Machine, action: Propose) -> None:
        update = action.proposal.update
        parts = update.updates if isinstance(update, Batch) else (update,)
        if injector.over or rng.random() < 0.4 or not any(isinstance(each, _DELAYED_UPDATES) for each in parts):
            in_time(machine, action)
            return
        lost = ProposalFailed(
            request=action.proposal.request, fate=ProposalFailure.UNKNOWN, detail="the answer was lost"
        )
        world.post_later(machine, 2, lost)
        world.scheduler.later(step.for_ms * (0.3 + 0.7 * rng.random()), lambda: in_time(machine, action))

    world.log.propose = propose  # type: ignore[method-assign]  # the log of this story alone


_DELAYED_UPDATES = (NodeUp, NodeDown, GroupReleased)


def _move(injector: FaultInjector, step: Step) -> None:
    """An administrator moves a group."""
    group = injector.group(step.picks[0])
    if group is not None:
        injector.administrator.run(admin.move_group(group, injector.member(step.picks[1])))


KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "streams come back later": _streams_recover_late,
    "admission is read late": _admission_is_read_late,
    "restarted behind a firewall": _restarted_behind_a_firewall,
    "slow report": _slow_report,
    "born into silence": _voter_restarts_during_silence,
    "silences in turn": _consecutive_silences,
    "isolated with what cannot be killed": _isolated_with_unkillable_resources,
    "killed with what cannot be killed": _killed_with_unkillable_resources,
    "faster behind its back": _missed_faster_profile,
    "faster and then stopped": _frozen_after_faster_profile,
    "late proposals": _late_proposals,
    "move": _move,
}
