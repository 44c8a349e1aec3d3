"""Mutations of node health, which keeps unhealthy nodes out; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

from clussvc.core import health as health_module
from clussvc.core.health import HealthSupervisor
from clussvc.core.links import LinkSupervisor
from clussvc.model.objects.nodes import Node
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership import regroup
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.node_health import NodeHealth
from clussvc.state.updates import NodeDown
from tests.simulation.faults.targeted_plans import repeated
from tests.simulation.mutations.base import Mutation, broken_by

_HEALTH_RULES = frozenset({"node health"})
_CLOSED = repeated("closed port", every_ms=18_000, for_ms=(16_000, 18_000), picks={2: 0.9})


def _withdraw_before_release(health: HealthSupervisor, _start_failure: str) -> None:
    """Propose the withdrawal as soon as the node is unhealthy, even while resources still run."""
    context, known = health._context, health._context.member
    unhealthy = health.fault is not HealthFault.NONE
    if known is not None and known.up and unhealthy and context.phase is NodePhase.MEMBER:
        assert context.config is not None
        gone = NodeDown(
            node=context.node,
            incarnation=known.incarnation,
            voters_version=context.config.voters_version,
            because="it is about to release",
        )
        context.propose("gone", gone)


def _fault_counts_as_withdrawal(table: HeartbeatTable, member: Node) -> bool:
    heartbeat = table.last(member.id)
    return heartbeat is not None and heartbeat.fault is not HealthFault.NONE


HEALTH_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="unhealthy node stays",
        breaks="node health",
        description="A node that sends heartbeats keeps its groups although it cannot act.",
        caught_as=_HEALTH_RULES,
        broken=broken_by(
            (NodeHealth, "must_withdraw", lambda *_, urgent: False),
            (LinkSupervisor, "coordinate", lambda *_, **__: None),
        ),
        scenario=_CLOSED,
        seeds_max=10,
    ),
    Mutation(
        name="withdrawal ignored",
        breaks="node health",
        description="A node that has released everything keeps sending heartbeats, and its withdrawal is ignored.",
        caught_as=_HEALTH_RULES,
        broken=broken_by(
            (HealthSupervisor, "suppresses_heartbeats", property(lambda health: False)),
            (HealthSupervisor, "propose_withdrawal", lambda *_: None),
            (LinkSupervisor, "coordinate", lambda *_, **__: None),
            (regroup, "withdrawal_received", lambda table, member: False),
        ),
        scenario=_CLOSED,
        seeds_max=10,
    ),
    Mutation(
        name="unhealthy node admitted",
        breaks="node health",
        description="A node requests admission even if it cannot replicate the log, and the coordinator admits it.",
        caught_as=_HEALTH_RULES,
        broken=broken_by(
            (NodeHealth, "may_request_admission", lambda health, contact, timing, now_ms: True),
            (health_module, "unhealthy_nodes", lambda *_: {}),
            (LinkSupervisor, "_find_unfit", lambda *_: {}),
        ),
        scenario=repeated("restarted behind a firewall", every_ms=18_000, for_ms=(16_000, 18_000)),
        seeds_max=10,
    ),
    Mutation(
        name="withdrawal before release",
        breaks="R1",
        description="An unhealthy node announces its withdrawal before it has released its groups.",
        caught_as=frozenset({"R1", "one owner"}),
        broken=broken_by((HealthSupervisor, "propose_withdrawal", _withdraw_before_release)),
        scenario=repeated("full disk", every_ms=9_000, for_ms=(7_000, 8_000)),
        seeds_max=10,
    ),
    Mutation(
        name="fault counts as withdrawal",
        breaks="R1",
        description="A node that reports a health fault counts as having released its groups.",
        caught_as=frozenset({"R1", "R3", "one owner"}),
        broken=broken_by((regroup, "withdrawal_received", _fault_counts_as_withdrawal)),
        scenario=_CLOSED,
        seeds_max=10,
    ),
)
