"""What the status and the event history say about lasting link faults, and that nothing else is taken for one."""

from __future__ import annotations

from itertools import permutations

import pytest

from clussvc.admin.views.dto import cluster_of
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.history.patterns import diagnose
from clussvc.diagnostics.rules.link_problems import indispensable_nodes
from clussvc.diagnostics.status.report import cluster_report
from clussvc.diagnostics.status.tolerance import tolerance_obstacle
from clussvc.model.settings import CLOUD, LAN
from clussvc.model.states import ResourceState
from tests.simulation.availability.check import STATUS_MS
from tests.simulation.world import World

NAMES = ("n1", "n2", "n3")


@pytest.fixture
def world():
    with World(nodes=3, seed=1, timing=LAN, log="raft") as world:
        world.form()
        group = world.make_group("WEB", {"app": []}, on="n2")
        world.run_until(lambda: world.online_on(group))
        yield world


def status(world, name):
    machine = world.node(name)
    return Assessment(machine.config, machine.core.view(machine.clock.now_ms), machine.clock.wall_ms)


def report(world, name):
    return cluster_report(status(world, name), lines_max=9, matching="", tolerates_node_failure=False)


def problems(world, name):
    found = status(world, name).problems
    texts = {each.code: f"{each.sentence} {each.next_step}" for each in found}
    for wrong in ("power it off", " off, then run", "confirmdown", "force-quorum", "Wait", "is starting", "unhealthy"):
        assert wrong not in str(texts)
    return texts


def observed_web(world, name):
    return next(group["observed"] for group in report(world, name)["groups"] if group["name"] == "WEB")


def events(world):
    return [each.record.message for each in world.status.events if each.record.name == "node.trouble"]


def endure(world, *, cut=(), udp=(), tcp=()):
    world.network.cut, world.network.cut_datagrams = set(cut), set(udp)
    world.network_changed()
    world.close_ports(set(tcp))
    world.run_for(STATUS_MS)


def test_a_pair_cut_makes_the_third_node_indispensable(world):
    endure(world, cut=[(1, 2), (2, 1)])

    for name in NAMES:
        found = status(world, name)
        assert ["link-failed"] == list(problems(world, name))
        assert ["degraded", "degraded", "ok"] == [each["health"] for each in report(world, name)["nodes"]]
        assert [3] == list(indispensable_nodes(found.config, found.view))
        assert not tolerance_obstacle(found).safe
    assert "between n1 and n2 is lost in both directions" in problems(world, "n3")["link-failed"]
    assert "n1 cannot see whether the other direction works" in problems(world, "n1")["link-failed"]
    assert [
        {"from": "n1", "to": "n2", "heartbeats": "unknown", "connection": "failed"},
        {"from": "n2", "to": "n1", "heartbeats": "failed", "connection": "unknown"},
    ] == report(world, "n1")["links"]


@pytest.mark.parametrize(
    ("kind", "words"),
    [
        ("cut", "traffic from n2 to n3 is lost (UDP and TCP port"),
        ("udp", "heartbeats from n2 to n3 are lost (UDP port"),
        ("tcp", "connections from n2 to n3 fail (TCP port"),
    ],
)
def test_every_node_names_the_direction_and_the_channel(world, kind, words):
    endure(world, **{kind: [(2, 3)]})

    for name in NAMES:
        assert words in problems(world, name)["link-failed"]
        assert words in cluster_of(world.config, status(world, name).view)["failed_links"][0]
    (event,) = events(world)
    assert words in event


def test_a_node_that_receives_nothing_is_shown_as_excluded_until_it_returns(world):
    endure(world, cut=[(1, 2), (3, 2)])

    for name in ("n1", "n3"):
        assert ["link-failed", "node-excluded"] == [each.code for each in status(world, name).problems]
        assert "n2 receives nothing" in problems(world, name)["link-failed"]
        assert ["ok", "failed", "ok"] == [each["health"] for each in report(world, name)["nodes"]]
    assert "incoming traffic may be blocked on n2" in problems(world, "n2")["no-quorum"]
    assert "TCP" not in str(problems(world, "n2")) + status(world, "n2").view.note

    world.heal()
    world.run_until(lambda: world.config.nodes[2].up or "node-excluded" not in problems(world, "n1"))
    assert world.config.nodes[2].up


def test_a_node_without_tcp_does_not_claim_that_the_cluster_waits(world):
    endure(world, tcp=[(2, 1), (2, 3), (1, 2), (3, 2)])
    world.run_for(STATUS_MS)

    assert "failovers wait" not in problems(world, "n2")["link-failed"]


def test_a_node_that_sends_nothing_learns_that_from_its_peers(world):
    endure(world, cut=[(2, 1), (2, 3)])

    assert "traffic from n2 to n1 and n3 is lost" in problems(world, "n2")["no-quorum"]
    assert "its outgoing traffic" in problems(world, "n2")["no-quorum"]
    assert ["node-down"] == list(problems(world, "n1"))


def test_a_node_with_only_tcp_is_not_taken_for_powered_off(world):
    endure(world, udp=[(2, 1), (2, 3), (1, 2), (3, 2)])

    for name in NAMES:
        text = problems(world, name)["no-quorum" if name == "n2" else "node-down"]
        assert f"do not reach {name} (UDP port" in text
        assert "power" not in text


def test_a_group_whose_owner_has_lost_its_lease_is_not_shown_as_starting(world):
    world.cut_one_way("n1", "n2")
    world.cut_one_way("n3", "n2")
    world.run_until(lambda: status(world, "n3").view.peers[2].released)

    assert "WEB is not running on n2" in problems(world, "n3")["owner-inactive"]


def test_without_a_coordinator_the_groups_of_other_nodes_are_unknown(world):
    """Heartbeats keep the quorum, but the owner's reports reach no other node."""
    endure(world, tcp=permutations((1, 2, 3), 2))

    assert {"n1": "Unknown", "n2": "Online", "n3": "Unknown"} == {name: observed_web(world, name) for name in NAMES}
    assert "n1 reaches no coordinator" in problems(world, "n1")["owner-unreachable"]
    assert status(world, "n1").headline.startswith("The state of WEB is unknown; n1 has failed links")
    assert "n2 reaches no coordinator, so failovers wait." in tolerance_obstacle(status(world, "n2")).because

    world.open_ports()
    world.run_for(STATUS_MS)
    assert ["Online"] * 3 == [observed_web(world, name) for name in NAMES]


def test_an_ordinary_election_leaves_the_state_of_other_groups_known(world):
    owner, observer = (world.nodes[node].name for node in sorted(world.nodes.keys() - {world.leader}))
    group = world.make_group("SQL", {"db": []}, on=owner)
    world.run_until(lambda: world.online_on(group))
    world.run_for(100)

    world.crash(world.nodes[world.leader].name)

    for _ in range(STATUS_MS // 50):
        world.run_for(50)
        assert [ResourceState.ONLINE] == [each.state for each in status(world, observer).config.resources_of(group)]


def test_a_fault_and_its_end_are_recorded_once_although_the_coordinator_changes():
    with World(nodes=5, seed=1, timing=LAN, log="raft") as world:
        world.form()
        one, other, *_ = sorted(world.nodes.keys() - {world.leader})
        endure(world, cut=[(one, other)])
        world.crash(world.nodes[world.leader].name)
        world.run_for(STATUS_MS)
        endure(world)

        assert ["A link has failed", "A link fault has ended"] == [each.partition(":")[0] for each in events(world)]
        (finding,) = diagnose(world.status.events, ())
        assert "once" in finding.sentence and "A link has failed" in finding.sentence


@pytest.mark.parametrize("timing", [LAN, CLOUD], ids=["lan", "cloud"])
@pytest.mark.parametrize(
    ("fault", "repair"), [("crash", "start"), ("crash_service", ""), ("stop_service", "start"), ("suspend", "resume")]
)
def test_a_node_that_leaves_and_returns_has_no_link_fault(timing, fault, repair):
    with World(nodes=3, seed=1, timing=timing, log="raft") as world:
        world.form()
        for action in filter(None, (fault, repair)):
            getattr(world, action)("n2")
            for _ in range((timing.down_after_ms() + 5_000) // 200):
                world.run_for(200)
                for machine in (each for each in world.nodes.values() if each.awake):
                    codes = {each.code for each in status(world, machine.name).problems}
                    assert codes.isdisjoint({"link-failed", "node-excluded"})
        assert [] == [each for each in events(world) if "link" in each]


def test_a_node_that_suppresses_its_heartbeats_blames_no_link():
    with World(nodes=4, seed=1, timing=LAN, log="raft") as world:
        world.form()
        world.choose_witness()
        machine = world.nodes[max(world.nodes.keys() - {world.leader})]
        machine.disk.full = True
        world.run_until(lambda: machine.core._health.suppresses_heartbeats)
        world.run_for(3_000)

        assert () == status(world, machine.name).view.links
