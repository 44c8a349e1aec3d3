"""A revision that has never run is untested, and nothing returns to it by itself."""

from dataclasses import replace

import pytest

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.resources.deployments import REVISIONS_KEPT, Revision, trimmed
from clussvc.state.updates import ResourcesStable
from tests.operations.scenarios.deployment import Deployed, program, web
from tests.operations.test_deployment import deploy, history, single


def keep_running(world):
    """Report what the owners do once the online resources have kept running."""
    resources = world.access.config().resources.values()
    changes = {resource.id: resource.unproven for resource in resources if resource.state.value == "Online"}
    assert world.access.execute(ResourcesStable(changes=changes)) is None


def stopped(document):
    world = Deployed(document)
    keep_running(world)
    world.send(api.group.offline("WEB"))
    return world


def command_line(world):
    return world.access.config().resource_named("App").private["CommandLine"]


@pytest.mark.parametrize("document", [web, single])
def test_a_release_of_a_stopped_group_succeeds_only_once_it_has_run(document):
    world = stopped(document())

    assert world.run(deploy("/v2"))["result"]["untested"] == ["WEB"]
    assert history(world) == [(1, "succeeded"), (2, "untested")]
    world.send(api.group.online("WEB"))
    assert history(world) == [(1, "succeeded"), (2, "untested")]
    keep_running(world)
    assert history(world) == [(1, "succeeded"), (2, "succeeded")]


def test_a_correction_by_hand_does_not_prove_the_release():
    world = stopped(single())
    world.run(deploy("/bad"))
    world.send(api.resource.set_private("App", [assigned("CommandLine", "/fixed")], []))
    assert history(world) == [(1, "succeeded"), (2, "untested"), (3, "untested")]

    world.send(api.group.online("WEB"))
    keep_running(world)

    assert history(world) == [(1, "succeeded"), (2, "untested"), (3, "applied")]


def test_a_release_of_a_stopped_resource_in_a_running_group_is_untested():
    world = Deployed(single(Other=program("/other")))
    keep_running(world)
    world.send(api.resource.offline("App"))

    world.run(deploy("/bad"))

    assert history(world) == [(1, "succeeded"), (2, "untested")]


def test_a_change_that_leaves_the_programs_alone_succeeds_in_a_stopped_group():
    world = stopped(single())

    world.run(api.deployment.set_properties("App", [assigned("Description", "new")], []))

    assert history(world) == [(1, "succeeded"), (2, "succeeded")]


def test_a_rollback_passes_over_an_untested_revision_unless_it_is_named():
    world = stopped(single())
    world.run(deploy("/bad"))
    world.run(deploy("/v3"))

    world.run(api.deployment.roll_back("WEB"))
    assert command_line(world) == "/v1"
    world.run(api.deployment.roll_back("WEB", 3))
    assert command_line(world) == "/v3"


@pytest.mark.parametrize("document", [web, single])
def test_a_failed_deployment_does_not_revert_a_started_group_to_an_untested_release(document):
    world = stopped(document())
    world.access.bad.add("/worse")
    world.run(deploy("/bad"))
    world.send(api.group.online("WEB"))

    assert world.run(deploy("/worse"))["status"] == "rolled-back"

    assert command_line(world) == "/v1"
    assert set(world.access.running().values()) == {"/v1"}


def test_untested_revisions_do_not_displace_those_that_have_run():
    good = Revision(number=1, outcome="succeeded", content=b"")
    untested = [replace(good, number=number, outcome="untested") for number in range(2, 40)]

    kept = trimmed([good, *untested])

    assert (len(kept), kept[0], kept[-1]) == (REVISIONS_KEPT, good, untested[-1])
