"""What status, explanations, previews and the failure analysis say about constraints."""

from clussvc.admin.checks.constraints import move_refusal, online_on_node
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.explain import present
from clussvc.diagnostics.explain.placement import explain_group
from clussvc.diagnostics.resilience import tolerates_failure
from clussvc.groups import probing, progress
from clussvc.groups.impact.assessment import Comparison, assess
from clussvc.groups.reporting.what_if import Changed, NodeDies, ResourceFails, project, simulate
from clussvc.model.resources.probes import Activity
from clussvc.state import updates
from tests.scenarios.test_constraints import World
from tests.unit.diagnostics.samples import MEMBER

SLOTS = {f"NODE{n}": {"Limits": "slots=1"} for n in (1, 2, 3)}
OFFLINE = {"owner": "NODE1", "wanted": False}


def stack(**db):
    return World(3, {"DB": {"owner": "NODE1", **db}, "APP": "NODE2"}, {"APP": {"FirmDependencies": "DB"}})


def problems(world):
    return {each.code: each for each in Assessment(world.config, MEMBER, world.now_ms).problems}


def impact(world, update):
    return assess(Comparison.of(world.config, project(world.config, Changed(updates=(update,)), now_ms=world.now_ms)))


def test_blocked_dependent_is_explained_everywhere():
    world = stack()
    world.happen("DB is wanted offline")
    world.settle()
    cause, config = "it depends on DB, which is set to offline", world.config

    assert Assessment(config, MEMBER, world.now_ms).headline == "APP cannot start."
    problem = problems(world)["group-blocked"]
    assert (problem.cause, problem.next_step) == (cause, "It starts by itself after: cluster group start DB")
    assert explain_group(config, "APP", now_ms=world.now_ms).next == f"APP cannot start: {cause}."
    found = progress.of_group(config, MEMBER, config.groups["APP"], progress.Operation.GROUP_ONLINE)
    assert found.stage is progress.Stage.FAILED
    assert cause in found.why


def test_simulation_shows_the_dependent_stop_and_start():
    steps = simulate(stack().config, NodeDies(node=1), now_ms=0).steps

    assert steps[1] == "Group APP would stop on NODE2: it depends on DB, which has lost its node."
    assert steps[-1] == "Group APP would start on NODE2 after DB."


def test_stop_of_a_provider_is_risky_and_a_restart_includes_the_dependent():
    stop, restart = (impact(stack(), kind(group="DB")) for kind in (updates.OfflineGroup, updates.RestartResources))

    assert [each.code for each in stop.warnings if each.risky] == ["dependent-stops"]
    assert [each.group for each in restart.stops] == [each.group for each in restart.starts] == ["DB", "APP"]


def test_failure_analysis_counts_dependents_and_displaced_groups():
    assert tolerates_failure(stack().config, "node", now_ms=0).safe
    assert "APP would stop" in tolerates_failure(stack(possible=["NODE1"]).config, "node", now_ms=0).because[1]

    uses = {"A": {"Uses": "slots=1", "Priority": 3000}, "B": {"Uses": "slots=1"}}
    world = World(3, {"A": "NODE1", "B": "NODE2", "C": "NODE3"}, SLOTS | uses)
    assert tolerates_failure(world.config, "node", now_ms=0).safe
    world.do(world.setting("C", {"Uses": "slots=1", "Priority": 1000}))
    assert "Without NODE1, no node could take C" in tolerates_failure(world.config, "node", now_ms=0).because[0]
    assert "by displacing C" in explain_group(world.config, "A", now_ms=0).candidates[2].words
    assert "no slots free" in move_refusal(world.config, world.config.groups["B"], 1).message
    assert move_refusal(world.config, world.config.groups["B"], 3) is None


def test_broken_and_unsatisfiable_constraints_are_problems():
    both = {"Uses": "slots=1", "AntiAffinityClassNames": "dc"}
    groups = {"A": "NODE1", "B": "NODE1", "C": OFFLINE}
    found = problems(World(3, groups, SLOTS | {"A": both, "B": both, "C": {"Uses": "slots=2"}}))

    assert found["anti-affinity-broken"].summary == "A and B share NODE1"
    assert found["limit-exceeded"].summary == "NODE1 exceeds its limit slots=1"
    assert "NODE1 has slots=1, but 2 is needed" in found["constraints-unsatisfiable"].cause


def test_start_on_a_node_takes_the_local_provider_along():
    world = World(3, {"DB": OFFLINE, "APP": OFFLINE}, {"APP": {"FirmLocalDependencies": "DB"}})

    world.do(online_on_node(world.config, world.config.groups["APP"], 3))
    world.settle()

    assert world.steps == ["start DB on NODE3", "start APP on NODE3"]
    assert "Move DB instead" in move_refusal(world.config, world.config.groups["APP"], None).message


def test_running_service_blocks_a_start_whose_node_is_not_certain():
    """The planner could start the group on another node, beside the service that runs outside the cluster."""
    for node, blocks in ((None, True), (1, False)):
        world = World(2, {"A": OFFLINE}, {"A": {"Uses": "slots=1"}})
        world.do(updates.OnlineGroup(group="A", to=node))
        answers = {1: {"a": Activity(text="it runs", replaceable=True)}, 2: {}}

        (conflict,) = probing.conflicts(world.config, world.config.resources.values(), answers)

        assert conflict.blocks is blocks


def test_required_fencing_with_only_disabled_devices_tolerates_no_failure():
    world = stack()
    world.do(updates.CreateFenceDevice(device="f", name="F", node=1, agent="fence_dummy", common={"Enabled": 0}))
    assert tolerates_failure(world.config, "node", now_ms=0).safe

    world.do(world.setting("cluster", {"FencingRequired": 1}))

    assert "NODE1 has a disabled fence device" in tolerates_failure(world.config, "node", now_ms=0).because[0]


def checked_address(**properties):
    vip = {"owner": "NODE1", "preferred": ["NODE1"], "failback": True}
    return World(3, {"VIP": vip, "CHECK": {"parallel": 0, "at": list(SLOTS)}}, SLOTS | {"VIP": properties})


def test_constraints_without_effect_are_problems():
    world = checked_address(SoftLocalDependencies="CHECK", Uses="slot=1")
    world.happen("CHECK is wanted offline")

    assert problems(world)["limit-unknown"].cause == "no node has a limit named slot (the nodes limit slots)"
    assert problems(world)["provider-offline"].summary == "VIP lacks its dependency CHECK"


def test_delayed_failback_names_the_provider():
    world = checked_address(FirmLocalDependencies="CHECK")
    for event, text in (("is down", "CHECK has failed on NODE1"), ("recovers", "stay healthy for another 10 s")):
        world.happen(f"check#1 {event}")
        world.settle()

        assert text in next(present._describe_failback(world.config, world.config.groups["VIP"], world.now_ms))


def test_predicted_failover_names_the_exception_for_a_changed_resource():
    world = World(3, {"A": {"owner": "NODE1", "resources": {"old": {}, "new": {}}}})
    world.do(updates.SetResourceProperties(resource="new", private={"CommandLine": "nope"}))
    world.happen("new is down")

    assert "causes no failover" in explain_group(world.config, "A", now_ms=0).policies[0]
    assert "causes no failover" in simulate(world.config, ResourceFails(resource="new"), now_ms=0).steps[1]
