"""Targeted scenarios, each aimed at one weakness: a chosen mix of faults, or a precisely timed script.

An ordinary seed exposes some weaknesses only if several events coincide within a few milliseconds. These scenarios
force the coincidence, and the seed chooses only the targets and small time differences. Ordinary seeds never generate
the faults below or those in :mod:`tests.simulation.faults.raft_plans`. All of them are within the safety assumptions,
so the unmodified product must tolerate them.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import replace

from clussvc.core.actions import Propose
from clussvc.core.events import ProposalFailed, ProposalFailure
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.state.updates import Batch, GroupReleased, NodeDown, NodeUp, Update
from tests.simulation.components import administrator as admin
from tests.simulation.components.machine import Machine
from tests.simulation.faults.steps import FaultInjector, Step
from tests.simulation.run import FAULT_PHASE_MS, TIE_BREAKERS, Scenario, draw_parallel_groups, draw_scenario

ScenarioFactory = Callable[[int], Scenario]

FIRST_MS = 3_000
"""The time by which the groups of a scenario are online."""

# --- scenarios --------------------------------------------------------------------------------------------------------


def ordinary(*, log: str = "ordered", nodes: int = 3) -> ScenarioFactory:
    """Return a factory of ordinary scenarios, with all kinds of faults."""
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
    """Return a factory of scenarios with only these weighted kinds of faults. ``throughout`` starts at time zero."""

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
    """Return a factory of scenarios that repeat one kind of fault. ``picks`` fixes some of its random choices."""

    def draw(seed: int) -> Scenario:
        rng = random.Random(seed)
        steps = []
        for at_ms in range(FIRST_MS, until_ms, every_ms):
            steps.append(_step(rng, kind, at_ms + 300 * rng.random(), for_ms, picks or {}))
        return _scenario(seed, steps, log=log, nodes=nodes, compaction_entries=compaction_entries)

    return draw


def with_fence_devices(draw: ScenarioFactory) -> ScenarioFactory:
    """Add fence devices to the scenarios of a factory."""
    return lambda seed: replace(draw(seed), fence_devices=True)


def with_separate_monitors(draw: ScenarioFactory) -> ScenarioFactory:
    """Add resources with their own monitors to the scenarios of a factory."""
    return lambda seed: replace(draw(seed), separate_monitors=True)


def with_parallel_groups(draw: ScenarioFactory) -> ScenarioFactory:
    """Add parallel groups to the scenarios of a factory."""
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


# --- scripted faults --------------------------------------------------------------------------------------------------


class FaultScript:
    """Helpers for a sequence of related faults. ``roles`` lists the leader first, then the others in random order."""

    def __init__(self, injector: FaultInjector, step: Step) -> None:
        self.injector = injector
        self.world = injector.world
        self.network = injector.world.network
        self.random = random.Random(step.picks[0])
        machines = [machine for machine in self.world.nodes.values() if not machine.wiped]
        self.random.shuffle(machines)
        self.roles = sorted(machines, key=lambda machine: machine.id != self.world.leader)

    def at(self, after_ms: float, action: Callable[[], None]) -> None:
        """Schedule an action after a delay. It is skipped if all faults have been cleared by then."""
        self.world.scheduler.later(after_ms, lambda: None if self.injector.over else action())

    def cut(self, *pairs: tuple[Machine, Machine]) -> None:
        """Cut these directions."""
        self.network.cut |= _ids(pairs)
        self.world.network_changed()

    def heal(self, *pairs: tuple[Machine, Machine]) -> None:
        """Heal these directions."""
        self.network.cut -= _ids(pairs)
        self.world.network_changed()

    def cut_streams(self, *pairs: tuple[Machine, Machine]) -> None:
        """Cut these directions for streams only."""
        self.network.cut_streams |= _ids(pairs)
        self.world.network_changed()

    def heal_streams(self, *pairs: tuple[Machine, Machine]) -> None:
        """Heal these directions for streams."""
        self.network.cut_streams -= _ids(pairs)
        self.world.network_changed()

    def all_links(self, machine: Machine) -> tuple[tuple[Machine, Machine], ...]:
        """Return both directions of every link of a machine."""
        others = [other for other in self.world.nodes.values() if other is not machine]
        return tuple(pair for other in others for pair in ((machine, other), (other, machine)))

    def restart_service(self, machine: Machine, after_ms: float) -> None:
        """Kill a service, and start it again."""
        self.world.crash_service(machine.name)
        self.at(after_ms, lambda: self.world.start(machine.name))

    def before_admission(self, machine: Machine, action: Callable[[], None]) -> None:
        """Run an action just before the next admission of a machine reaches the log, unless the faults are over."""
        original = self.world.log.propose
        pending = [action]

        def propose(proposer: Machine, proposal: Propose) -> None:
            admitted = [update.node for update in _updates(proposal) if isinstance(update, NodeUp)]
            if pending and machine.id in admitted and not self.injector.over:
                pending.pop()()
            original(proposer, proposal)

        self.world.log.propose = propose  # type: ignore[method-assign]  # the log of this run only


def _updates(action: Propose) -> tuple[Update, ...]:
    update = action.proposal.update
    return update.updates if isinstance(update, Batch) else (update,)


def _ids(pairs: tuple[tuple[Machine, Machine], ...]) -> set[tuple[NodeId, NodeId]]:
    return {(one.id, other.id) for one, other in pairs}


def _streams_recover_late(injector: FaultInjector, step: Step) -> None:
    """Isolate a node until it is declared down. Then restore heartbeats before the log's streams."""
    fault = FaultScript(injector, step)
    links = fault.all_links(injector.machine(step.picks[1]))
    fault.cut_streams(*links)
    fault.cut(*links)
    fault.at(step.for_ms, lambda: fault.heal(*links))
    fault.at(step.for_ms + 500, lambda: fault.heal_streams(*links))


def _admission_is_read_late(injector: FaultInjector, step: Step) -> None:
    """Restart a service, and isolate it after it is admitted but before it reads that, until it is declared down.

    A node requests admission only while it follows the log, so its streams are cut when the admission is proposed.
    """
    fault = FaultScript(injector, step)
    _, restarted, *_ = fault.roles
    links = fault.all_links(restarted)

    def isolate() -> None:
        fault.cut_streams(*links)
        fault.at(step.for_ms, lambda: fault.cut(*links))
        fault.at(step.for_ms + 1_100, lambda: fault.heal(*links))
        fault.at(step.for_ms + 1_600, lambda: fault.heal_streams(*links))

    fault.before_admission(restarted, isolate)
    fault.restart_service(restarted, 20)


def _restarted_behind_a_firewall(injector: FaultInjector, step: Step) -> None:
    """Restart a service while a firewall blocks its streams but not its heartbeats."""
    fault = FaultScript(injector, step)
    machine = fault.roles[1]
    pairs = _ids(fault.all_links(machine))
    fault.world.close_ports(pairs)
    fault.restart_service(machine, 2_500)
    fault.at(step.for_ms, lambda: fault.world.open_ports(pairs))


def _slow_report(injector: FaultInjector, step: Step) -> None:
    """Delay a voter's reports, so that its past silence seems to coincide with a later one at two other voters.

    The node keeps its lease throughout, from that voter and the fifth. A node that has released its resources could be
    declared down without any silence.
    """
    fault = FaultScript(injector, step)
    coordinator, reporter, node, other = fault.roles[:4]
    late_ms = 750
    later_links = (node, coordinator), (node, other)
    fault.network.slow_ms[reporter.id, coordinator.id] = late_ms
    fault.cut((node, reporter))
    fault.at(late_ms, lambda: fault.cut(*later_links))
    fault.at(step.for_ms, lambda: fault.heal((node, reporter)))
    fault.at(2_000, lambda: fault.heal(*later_links))
    fault.at(2_500, fault.network.slow_ms.clear)


def _consecutive_silences(injector: FaultInjector, step: Step) -> None:
    """Cut a node off from a voter first, and from the coordinator afterwards.

    The voter's last report shows a long silence. Its next report arrives only when the coordinator's own silence is
    just as long.
    """
    fault = FaultScript(injector, step)
    coordinator, reporter, node = fault.roles[:3]
    fault.cut((node, reporter))
    fault.at(650, lambda: fault.cut((node, coordinator)))
    fault.at(1_050, lambda: fault.heal((node, reporter)))
    fault.at(1_060, lambda: fault.cut((reporter, coordinator)))
    fault.at(1_480, lambda: fault.heal((reporter, coordinator)))
    fault.at(step.for_ms, lambda: fault.heal((node, coordinator)))


def _isolated_with_unkillable_resources(injector: FaultInjector, step: Step) -> None:
    """Isolate a node while none of its resources can be terminated."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    links = fault.all_links(machine)
    unkillable = set(machine.running) - fault.world.behaviour.unkillable
    fault.world.behaviour.unkillable.update(unkillable)
    fault.cut(*links)
    fault.at(step.for_ms, lambda: fault.heal(*links))
    fault.at(step.for_ms + 500, lambda: fault.world.behaviour.unkillable.difference_update(unkillable))


def _killed_with_unkillable_resources(injector: FaultInjector, step: Step) -> None:
    """Kill a service while none of its node's resources can be terminated."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    unkillable = set(machine.running) - fault.world.behaviour.unkillable
    fault.world.behaviour.unkillable.update(unkillable)
    fault.world.crash_service(machine.name)
    fault.world.start_later(machine)
    fault.at(step.for_ms, lambda: fault.world.behaviour.unkillable.difference_update(unkillable))


def _voter_restarts_during_silence(injector: FaultInjector, step: Step) -> None:
    """Cut a node off from the coordinator, and from the other voter at the moment when that voter's service
    restarts.
    """
    fault = FaultScript(injector, step)
    coordinator, reporter, node = fault.roles[:3]
    fault.cut((node, coordinator))

    def restart() -> None:
        fault.restart_service(reporter, 20)
        fault.cut((node, reporter))

    fault.at(step.for_ms, restart)
    fault.at(2_500, lambda: fault.heal((node, coordinator), (node, reporter)))


def _missed_faster_profile(injector: FaultInjector, step: Step) -> None:
    """Switch to a faster profile while a node cannot read the log. Then isolate that node."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    links = fault.all_links(machine)
    injector.administrator.run(admin.change_profile("lan"))
    fault.at(1_500, lambda: fault.cut_streams(*links))
    fault.at(1_600, lambda: injector.administrator.run(admin.change_profile("fast")))
    fault.at(3_500, lambda: fault.cut(*links))
    fault.at(3_500 + step.for_ms, lambda: fault.heal(*links))
    fault.at(3_500 + step.for_ms, lambda: fault.heal_streams(*links))


def _isolated_with_dying_monitors(injector: FaultInjector, step: Step) -> None:
    """Isolate a node, and kill each of its monitors before it can clean up."""
    fault = FaultScript(injector, step)
    machine = injector.machine(step.picks[1])
    links = fault.all_links(machine)
    fault.cut(*links)
    for after_ms in range(0, step.for_ms, 5):
        fault.world.scheduler.later(after_ms, lambda: fault.world.kill_monitor(machine.name))
    injector.later(step, lambda: fault.heal(*links))


def _frozen_after_faster_profile(injector: FaultInjector, step: Step) -> None:
    """Switch to a faster profile, then freeze a service while its monitors still have a lease of the old profile."""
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
    """Report some proposals as lost, and deliver them to the log long after they were proposed again."""
    world = injector.world
    rng = random.Random(step.picks[0])
    in_time = world.log.propose

    def propose(machine: Machine, action: Propose) -> None:
        delayable = any(isinstance(update, _DELAYED_UPDATES) for update in _updates(action))
        if injector.over or rng.random() < 0.4 or not delayable:
            in_time(machine, action)
            return
        lost = ProposalFailed(
            request=action.proposal.request, fate=ProposalFailure.UNKNOWN, detail="the answer was lost"
        )
        world.post_later(machine, 2, lost)
        world.scheduler.later(step.for_ms * (0.3 + 0.7 * rng.random()), lambda: in_time(machine, action))

    world.log.propose = propose  # type: ignore[method-assign]  # the log of this run only


_DELAYED_UPDATES = (NodeUp, NodeDown, GroupReleased)


def _move(injector: FaultInjector, step: Step) -> None:
    """Move a group."""
    group = injector.group(step.picks[0])
    if group is not None:
        injector.administrator.run(admin.move_group(group, injector.member(step.picks[1])))


KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "streams recover late": _streams_recover_late,
    "admission is read late": _admission_is_read_late,
    "restarted behind a firewall": _restarted_behind_a_firewall,
    "slow report": _slow_report,
    "voter restarts during silence": _voter_restarts_during_silence,
    "consecutive silences": _consecutive_silences,
    "isolated with unkillable resources": _isolated_with_unkillable_resources,
    "killed with unkillable resources": _killed_with_unkillable_resources,
    "isolated with dying monitors": _isolated_with_dying_monitors,
    "missed faster profile": _missed_faster_profile,
    "frozen after faster profile": _frozen_after_faster_profile,
    "late proposals": _late_proposals,
    "move": _move,
}
