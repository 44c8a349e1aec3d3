"""Mutations of fencing as the tie-breaker of two nodes; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.states import MoveCause
from clussvc.quorum.fence_tie_breaker import FenceTieBreaker, OwnState, _Opening
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.state.apply import nodes
from clussvc.state.updates import MoveGroup, SetClusterProperties, StopNode
from tests.simulation.faults.steps import SCRIPTED_KINDS, FaultInjector, Step
from tests.simulation.faults.targeted_plans import ScenarioFactory, repeated
from tests.simulation.mutations.base import Mutation, broken_by
from tests.simulation.world import FenceAgent

_RULES = frozenset({"one decision", "R1", "R2", "R3", "one owner", "one log", "one leader", "acknowledged"})

# --- scripted faults --------------------------------------------------------------------------------------------------


def _split(injector: FaultInjector, step: Step, agent: FenceAgent) -> None:
    world = injector.world
    world.agents = {"pdu-n1": agent, "pdu-n2": agent}
    world.partition({"n1"}, {"n2"})
    injector.later(step, world.heal)


def _split_with_slow_reports(injector: FaultInjector, step: Step) -> None:
    """The loser boots behind the cut before the winner learns that it was off."""
    _split(injector, step, FenceAgent(takes_ms=50, reports_after_ms=2_000))


def _split_with_broken_devices(injector: FaultInjector, step: Step) -> None:
    _split(injector, step, FenceAgent(works=False))


def _split_with_slow_devices(injector: FaultInjector, step: Step) -> None:
    """Both nodes have begun to fence before either is off."""
    _split(injector, step, FenceAgent(takes_ms=3_000))


def _split_twice(injector: FaultInjector, step: Step) -> None:
    """The loser boots and rejoins, and the link is cut again, before the winner learns that it was off."""
    world = injector.world
    _split(injector, replace(step, for_ms=3_000), FenceAgent(takes_ms=50, reports_after_ms=5_000))
    world.scheduler.later(5_800, lambda: _split(injector, step, FenceAgent(takes_ms=2_000)))


def _split_while_stopping(injector: FaultInjector, step: Step) -> None:
    """The log records that a node is to stop, and the link is cut before that node has handed its group over."""
    world = injector.world
    if world.leader is None or len(world.members()) != 2:
        return
    (other,) = (each for each in world.nodes.values() if each.id != world.leader)
    world.command(MoveGroup(group=GroupId("g-g0"), to=other.id, cause=MoveCause.ADMIN, because="a script"))

    def cut(_refusal: object) -> None:
        _split(injector, step, FenceAgent())
        world.agents[f"pdu-{other.name}"] = FenceAgent(works=False)

    world.scheduler.later(1_000, lambda: world.command(StopNode(node=other.id), then=cut))


def _split_after_turning_off(injector: FaultInjector, step: Step) -> None:
    injector.world.command(SetClusterProperties(common={"FencingTieBreaker": 0}))
    injector.world.scheduler.later(500, lambda: _split(injector, step, FenceAgent()))


SCRIPTED_KINDS |= {
    "split with slow reports": _split_with_slow_reports,
    "split with broken devices": _split_with_broken_devices,
    "split with slow devices": _split_with_slow_devices,
    "two splits": _split_twice,
    "split while stopping": _split_while_stopping,
    "split after turning off": _split_after_turning_off,
}


def _scenario(kind: str) -> ScenarioFactory:
    draw = repeated(kind, every_ms=14_000, for_ms=(7_000, 8_000), log="raft", nodes=2)
    return lambda seed: replace(draw(seed), tie_fencing=True)


# --- the bugs ---------------------------------------------------------------------------------------------------------

_record_result, _proof, _step = FenceTieBreaker.record_result, FenceTieBreaker._proof, FenceTieBreaker.step


def _any_process_may_decide(_breaker: FenceTieBreaker, config: Config, _own: OwnState) -> bool:
    return config.fencing_breaks_ties and config.witness_open


def _failure_counts(breaker: FenceTieBreaker, ticket: int, *, off: bool, detail: str, now_ms: int) -> None:
    _record_result(breaker, ticket, off=True, detail=detail, now_ms=now_ms)


def _order_is_proof(
    breaker: FenceTieBreaker, opening: _Opening, config: Config, table: HeartbeatTable, now_ms: int
) -> str:
    return "it is being fenced" if opening.ticket is not None else _proof(breaker, opening, config, table, now_ms)


def _stop_request_is_proof(
    breaker: FenceTieBreaker, opening: _Opening, config: Config, table: HeartbeatTable, now_ms: int
) -> str:
    opening.peer_is_stopping |= config.nodes[opening.peer.id].stopping
    return _proof(breaker, opening, config, table, now_ms)


def _lease_outlasts_the_opening(
    breaker: FenceTieBreaker, config: Config | None, table: HeartbeatTable, own: OwnState, now_ms: int
) -> object:
    if breaker.lease_until_ms > 0 and config is not None and not config.witness_open:
        breaker.lease_until_ms = now_ms + 60_000
    return _step(breaker, config, table, own, now_ms)


def _mutation(name: str, description: str, kind: str, change: tuple[object, str, object]) -> Mutation:
    return Mutation(
        name=name,
        breaks="R2",
        description=description,
        caught_as=_RULES,
        broken=broken_by(change),
        scenario=_scenario(kind),
        seeds_max=10,
    )


TIE_FENCING_MUTATIONS: tuple[Mutation, ...] = (
    _mutation(
        "rebooted node breaks the tie",
        "A node that was fenced and boots behind the cut fences its peer and continues alone.",
        "split with slow reports",
        (FenceTieBreaker, "_may_decide", _any_process_may_decide),
    ),
    _mutation(
        "tie open for a new process",
        "The tie-breaker stays open when a node rejoins after a reboot, so an earlier fence counts against it.",
        "two splits",
        (nodes, "closed_for_new_process", lambda config: config),
    ),
    _mutation(
        "failed fence breaks the tie",
        "A fence device's failure counts as a success.",
        "split with broken devices",
        (FenceTieBreaker, "record_result", _failure_counts),
    ),
    _mutation(
        "tie broken when ordered",
        "A node continues alone as soon as it has begun to fence its peer.",
        "split with slow devices",
        (FenceTieBreaker, "_proof", _order_is_proof),
    ),
    _mutation(
        "stop request breaks the tie",
        "A node counts as stopping once it was asked to stop, although it may still be a member.",
        "split while stopping",
        (FenceTieBreaker, "_proof", _stop_request_is_proof),
    ),
    _mutation(
        "own lease after closing",
        "A node keeps the lease that it gave itself after the tie-breaker was closed.",
        "split after turning off",
        (FenceTieBreaker, "step", _lease_outlasts_the_opening),
    ),
)
