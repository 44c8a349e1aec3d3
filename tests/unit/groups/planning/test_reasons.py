"""The reasons for placement as facts: what an event shows of them, and that batches of them fit into a proposal."""

from __future__ import annotations

import pytest

from clussvc.groups.planning.coordinator import GROUPS_PER_PLAN_MAX
from clussvc.groups.planning.drain import drain
from clussvc.groups.planning.planner import plan
from clussvc.groups.reporting.what_if import NodeDies, simulate
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.model.facts.groups.candidates import NodeChosen
from clussvc.model.facts.groups.events import GroupMoved
from clussvc.model.facts.groups.reasons import OwnerWentDown
from clussvc.model.facts.groups.simulation import InstancesRemain
from clussvc.model.ids import NODES_MAX, RequestId
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.objects.groups import FailoverRequest
from clussvc.model.settings import GROUPS_MAX
from clussvc.model.states import MoveCause
from clussvc.state.apply.entry import apply
from clussvc.state.updates import Batch, PauseNode, Proposal
from clussvc.system import codec
from tests.unit.groups.samples import N1, N3, NOW_MS, cluster, group, node, resource
from tests.unit.state.world import parallel_nodes


def proposal_of(*updates):
    return Proposal(request=RequestId("plan"), proposer=N1, at_ms=NOW_MS, update=Batch(updates=updates))


@pytest.mark.parametrize("on_arrival", [lambda proposal: proposal, as_of_level_4], ids=["level 5", "level 4"])
def test_a_failover_has_its_cause_in_the_message_and_its_details_apart(on_arrival):
    web = group("WEB", 1, released=True, released_cause=MoveCause.NODE_DOWN)
    config = cluster(node(1, up=False), node(2), web, resource("SITE", "WEB"))
    (record,) = apply(config, on_arrival(proposal_of(*plan(config, now_ms=NOW_MS).updates))).records

    assert record.message == GroupMoved(
        group="WEB", source="NODE1", target="NODE2", because=OwnerWentDown(node="NODE1"), is_failover=True
    )
    assert record.because.clauses[1] == NodeChosen(node="NODE2", rule="only")


def test_a_simulation_counts_the_instances_that_remain():
    world = parallel_nodes()
    world.do(PauseNode(node=N3))
    answer = simulate(world.config, NodeDies(node=N1), now_ms=NOW_MS)

    assert answer.remaining == (InstancesRemain(group="WEB", remaining=1, total=2),)
    assert [change.group for change in answer.changes if change.others_remain] == ["WEB#1"]
    assert not answer.blocked


@pytest.mark.parametrize("takers", [0, 1], ids=["denied", "moved"])
def test_a_full_plan_of_the_largest_cluster_fits_into_a_proposal(takers):
    owners = (1, *range(NODES_MAX, NODES_MAX - takers, -1))
    things = [node(number, name=f"node-{number}.dc1.example.com") for number in range(1, NODES_MAX + 1)]
    for number in range(GROUPS_PER_PLAN_MAX):
        name = f"customer-portal-frontend-{number}"
        request = FailoverRequest(resource=f"{name}-app", because="x" * 200, at_ms=NOW_MS)
        things += group(name, 1, failover=request), resource(f"{name}-app", name, *owners)
    updates = plan(cluster(*things), now_ms=NOW_MS).updates

    assert len(updates) == GROUPS_PER_PLAN_MAX
    assert len(codec.encode_proposal(proposal_of(*updates), FACTS_LEVEL)) <= codec.PROPOSAL_BYTES_MAX


def test_the_drain_of_the_most_groups_fits_into_a_proposal():
    owner = node(1, name="node-1.dc1.example.com")
    groups = (group(f"{number:032x}", 1) for number in range(GROUPS_MAX - 1))
    updates = drain(cluster(owner, node(2), *groups), owner).update.updates

    assert len(updates) == GROUPS_MAX
    assert len(codec.encode_proposal(proposal_of(*updates), FACTS_LEVEL)) <= codec.PROPOSAL_BYTES_MAX
