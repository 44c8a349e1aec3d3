"""Mutations of what keeps nodes that cannot act from being members; see :mod:`tests.simulation.mutations`."""

from __future__ import annotations

from clussvc import node as node_module
from clussvc.global_update.update import NodeDown
from clussvc.membership import regroup
from clussvc.membership.fitness import Fitness
from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.model.config import Node
from clussvc.model.states import Ailment, NodePhase
from clussvc.node import NodeCore
from tests.simulation.mutation import Mutation, broken_by
from tests.simulation.temptations import again_and_again

_UNFIT = frozenset({"fitness"})
_CLOSED = again_and_again("closed port", every_ms=18_000, for_ms=(16_000, 18_000), picks={2: 0.9})


def _word_before_deed(core: NodeCore) -> None:
    """As soon as something ails the node, and whatever runs."""
    known = core.config.nodes.get(core._node) if core.config is not None else None
    ails = core._fitness.ailment(core._timing, core._now_ms) is not Ailment.NONE
    if known is not None and known.up and ails and core.phase is NodePhase.MEMBER:
        assert core.config is not None
        gone = NodeDown(
            node=core._node,
            incarnation=known.incarnation,
            voters_version=core.config.voters_version,
            because="it is about to let go",
        )
        core._propose("gone", gone)


def _ill_is_gone(table: HeartbeatTable, member: Node) -> bool:
    heartbeat = table.last(member.id)
    return heartbeat is not None and heartbeat.ailment is not Ailment.NONE


FITNESS_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="heard is fit",
        breaks="fitness",
        what="A node that is heard keeps its groups, though it cannot act.",
        caught_as=_UNFIT,
        broken=broken_by((Fitness, "gives_up", lambda fitness, timing, now_ms: False)),
        plot=_CLOSED,
        seeds_max=10,
    ),
    Mutation(
        name="gone and still heard",
        breaks="fitness",
        what="A node that has let go of everything goes on with its heartbeats, and nobody takes it at its word.",
        caught_as=_UNFIT,
        broken=broken_by(
            (NodeCore, "_silent", property(lambda core: False)),
            (NodeCore, "_say_gone", lambda core: None),
            (regroup, "let_go_heard", lambda table, member: False),
        ),
        plot=_CLOSED,
        seeds_max=10,
    ),
    Mutation(
        name="admitted without proof",
        breaks="fitness",
        what="A node asks whether or not it can follow the log, and the coordinator lets in whoever asks.",
        caught_as=_UNFIT,
        broken=broken_by(
            (Fitness, "may_ask", lambda fitness, contact, timing, now_ms: True),
            (node_module, "unfit", lambda *_: {}),
        ),
        plot=again_and_again("restarted behind a firewall", every_ms=18_000, for_ms=(16_000, 18_000)),
        seeds_max=10,
    ),
    Mutation(
        name="word before deed",
        breaks="R1",
        what="A node that cannot act says that it has let go before it has.",
        caught_as=frozenset({"R1", "one owner"}),
        broken=broken_by((NodeCore, "_say_gone", _word_before_deed)),
        plot=again_and_again("full disk", every_ms=9_000, for_ms=(7_000, 8_000)),
        seeds_max=10,
    ),
    Mutation(
        name="any word of an ill node",
        breaks="R1",
        what="A node that says that something ails it counts as one that has let go.",
        caught_as=frozenset({"R1", "R3", "one owner"}),
        broken=broken_by((regroup, "let_go_heard", _ill_is_gone)),
        plot=_CLOSED,
        seeds_max=10,
    ),
)
