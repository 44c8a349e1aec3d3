"""Mutations of sites and non-voting nodes; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

from dataclasses import replace

from clussvc.consensus.raft.protocol.elections import Elections
from clussvc.consensus.raft.protocol.learners import Learners
from clussvc.core.quorum import QuorumState
from clussvc.groups.planning import placement
from clussvc.model.ids import NodeId
from clussvc.quorum import ranking, tie_breaker
from tests.simulation.faults.targeted_plans import ScenarioFactory
from tests.simulation.groups.sites import Layout
from tests.simulation.mutations.base import Mutation, broken_by
from tests.simulation.run import draw_site_scenario

_SITES = frozenset({"sites"})
_SAFETY = frozenset({"R1", "R2", "R3", "one owner", "one log", "one leader", "acknowledged", "equal state"})
_EVEN = Layout(nodes="NNSS", witness=True)
_STANDBY_SITE = Layout(nodes="sNNNs")


def _site_faults_only(layout: Layout) -> ScenarioFactory:
    return lambda seed: replace(draw_site_scenario(seed, layout), steps=(), groups=())


def _count_leases_of_all_nodes(quorum: QuorumState, now_ms: int | None = None) -> int:
    context = quorum._context
    at_ms = context.now_ms if now_ms is None else now_ms
    nodes: frozenset[NodeId] = frozenset(context.config.nodes) if context.config is not None else frozenset()
    return max(_until_ms(quorum, now_ms), quorum.lease.until_ms(context.table, nodes, at_ms))


_until_ms = QuorumState.until_ms

SITE_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="tie ignores the preferred site",
        breaks="sites",
        description="A tie goes to the side that runs the services, even if the other one is the preferred site.",
        caught_as=_SITES,
        broken=broken_by((ranking, "nodes_in_site", lambda *_: frozenset())),
        scenario=_site_faults_only(_EVEN),
        seeds_max=20,
    ),
    Mutation(
        name="placement ignores sites",
        breaks="sites",
        description="A group starts in and fails over to any site.",
        caught_as=_SITES,
        broken=broken_by((placement, "outside_best_site", lambda *_: {})),
        scenario=_site_faults_only(_EVEN),
        seeds_max=10,
    ),
    Mutation(
        name="manual failover is automatic",
        breaks="sites",
        description="A group with SiteFailover=manual fails over to the other site by itself.",
        caught_as=_SITES,
        broken=broken_by((placement, "site_obstacle", lambda *_: None)),
        scenario=_site_faults_only(_EVEN),
        seeds_max=10,
    ),
    Mutation(
        name="non-voter stays in the log",
        breaks="sites",
        description="A non-voting node remains a member of the Raft log, whose majority then depends on it.",
        caught_as=_SITES,
        broken=broken_by((tie_breaker, "is_non_voter", lambda _: False)),
        scenario=_site_faults_only(_STANDBY_SITE),
        seeds_max=3,
    ),
    Mutation(
        name="learners get no entries",
        breaks="sites",
        description="The leader does not replicate to the nodes outside the log's members.",
        caught_as=_SITES | {"liveness"},
        broken=broken_by((Learners, "set", lambda *_: None)),
        scenario=_site_faults_only(_STANDBY_SITE),
        seeds_max=3,
    ),
    Mutation(
        name="learner stands for election",
        breaks="log",
        description="A node outside the log's members campaigns, and counts its own vote.",
        caught_as=_SAFETY,
        broken=broken_by((Elections, "_may_campaign", lambda self: not self.must_wait_for_the_log())),
        scenario=_site_faults_only(Layout(nodes="NSs", witness=True)),
        seeds_max=30,
    ),
    Mutation(
        name="non-voters grant leases",
        breaks="R2",
        description="A majority of all nodes gives a lease, whether or not they vote.",
        caught_as=_SAFETY,
        broken=broken_by((QuorumState, "until_ms", _count_leases_of_all_nodes)),
        scenario=_site_faults_only(Layout(nodes="Nss")),
        seeds_max=10,
    ),
)
