"""``deploy --prune``: renamed resources, the revert, and what is never deleted."""

import pytest

from clussvc import api
from tests.operations.scenarios.deployment import FARM, Deployed, program, web
from tests.operations.test_deployment import NODES, on_trial, once, problems, refusal, single

pytestmark = pytest.mark.suite("exhaustive")


def prune(document):
    return api.deployment.apply(document, prune=True)


def group(**resources):
    return {"groups": {"WEB": {"GroupType": "parallel", "MinHealthyTime": 1, "Resources": resources}}}


def worker(name, line):
    return group(**{name: program(line)})


def listener(name, line, followed=None):
    rules = {"PortRules": [f"All 80 TCP Multiple None resource={followed or name}"]}
    return group(
        **{name: program(line)}, FARM=FARM | {"Dependencies": [name], "Parameters": FARM["Parameters"] | rules}
    )


def proxied(name, line):
    front = program("/front", Dependencies=[name])
    return group(**{name: program(line)}, Front=front, FARM=FARM | {"Dependencies": ["Front"]})


def exported(world):
    return world.send(api.configuration.export(True))["groups"]


@pytest.mark.parametrize("document", [worker, listener, proxied])
def test_a_renamed_resource_replaces_the_old_one_and_a_rollback_brings_that_back(document):
    world = Deployed(document("Old", "/v1"))
    before = exported(world)

    assert world.run(prune(document("New", "/v2")))["error"] is None
    assert exported(world) == exported(Deployed(document("New", "/v2")))
    assert world.access.running("New") == dict.fromkeys(NODES, "/v2")
    if document is not worker:
        assert [serving for _, _, serving in world.access.starts] == [sorted({*NODES} - {node}) for node in NODES]

    assert world.run(api.deployment.roll_back("WEB"))["error"] is None
    assert (exported(world), world.access.running("Old")) == (before, dict.fromkeys(NODES, "/v1"))


@pytest.mark.parametrize("document", [worker, listener, proxied])
def test_a_revert_keeps_the_very_same_resource(document):
    world = Deployed(document("Old", "/v1"))
    before = exported(world)
    key = world.access.config().resource_named("Old").id

    assert world.run(prune(document("New", "/bad")))["status"] == "rolled-back"
    assert (exported(world), problems(world)) == (before, [])
    assert world.access.config().resource_named("Old").id == key
    assert world.access.running("Old") == dict.fromkeys(NODES, "/v1")


def test_a_revert_also_restores_the_resource_for_a_node_that_has_died():
    world = Deployed(web(more={"Old": program("/old")}))

    def fail():
        world.access.kill("NODE2")
        world.access.crash("New#3")

    row = world.run(prune(web(more={"New": program("/new")})), once(on_trial(world, "/new", 3), fail))

    assert row["status"] == "rolled-back"
    assert world.access.config().resource_named("Old#2").persistent_state


def test_the_preview_names_the_deletions_of_each_group_and_other_groups_stay():
    jobs = {"JOBS": {"Resources": {"Job": program("/job")}}}
    world = Deployed(single(Side=program("/side")), {"groups": jobs})

    preview = world.send(api.operation.preview(prune({"groups": single()["groups"] | {"JOBS": {"Description": "x"}}})))

    assert {plan["name"]: [*plan["deleted"]] for plan in preview["details"]["groups"]} == {"WEB": ["Side"], "JOBS": []}
    assert "deleted once all instances have passed: Side" in preview["notes"][0]
    assert world.run(prune(single()))["error"] is None
    assert (world.access.starts, world.access.running("Side"), len(world.access.running("Job"))) == ([], {}, 1)


def test_a_dependency_on_a_pruned_resource_goes_with_it_unless_the_file_still_has_it():
    world = Deployed(group(App=program("/v1", Dependencies=["Cache"]), Cache=program("/cache")))

    assert "Cache" in refusal(world, prune(group(App=program("/v1", Dependencies=["Cache"])))).message
    assert world.run(prune(group(App=program("/v1"))))["error"] is None
    assert (world.access.running("Cache"), len(world.access.running())) == ({}, 3)


@pytest.mark.parametrize("kind", ["Physical Disk", "Mirrored Disk", "PostgreSQL", "MariaDB Primary"])
def test_a_resource_with_data_is_not_pruned(kind):
    world = Deployed(single())
    world.send(api.resource.create("Data", kind, "WEB"))

    assert "it holds data" in refusal(world, prune(single())).message


def test_checkpoints_and_an_empty_group_are_refused():
    world = Deployed(single(Side=program("/side")))
    world.send(api.resource.add_checkpoints("Side", ["/srv/side/state"], False))

    assert "checkpoints would be lost" in refusal(world, prune(single())).message
    assert "lists no resources" in refusal(world, prune({"groups": {"WEB": {"Resources": None}}})).message


def test_a_port_rule_may_not_follow_a_pruned_resource():
    world = Deployed(listener("Old", "/v1"))

    assert "update PortRules" in refusal(world, prune(listener("New", "/v2", followed="Old"))).message
