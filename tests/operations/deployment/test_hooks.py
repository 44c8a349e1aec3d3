"""When a deployment runs its hooks, and what their failures lead to."""

import pytest

from clussvc import api
from clussvc.groups.preparations import PreparationIndex
from tests.operations.scenarios.deployment import program
from tests.operations.scenarios.deployment_hooks import Hooked, hooked
from tests.operations.test_deployment import ADDRESS

pytestmark = pytest.mark.suite("exhaustive")


@pytest.fixture
def world():
    return Hooked()


@pytest.mark.parametrize("purpose", ["prepare", "release"])
def test_a_failed_hook_restarts_nothing(world, purpose):
    world.access.outcomes[purpose] = ["failed"]
    row = world.deploy(hooked("/v2"))

    assert (row["status"], row["error"]["code"]) == ("rolled-back", f"{purpose}-failed")
    assert "no table" in row["error"]["message"]
    assert not world.access.starts
    assert not world.access.active
    assert world.access.config().resource_named("App").private["CommandLine"] == "/v1"


@pytest.mark.parametrize("phase", ["lost", "unreachable"])
def test_only_a_repeatable_release_step_runs_again(world, phase):
    world.access.outcomes["release"] = [phase, phase]

    assert world.deploy(hooked("/v2"))["error"]["status"] == 1460
    assert (world.access.count("release"), world.access.starts) == (1, [])
    assert world.access.renewals <= 1
    assert world.deploy(hooked("/v2", ReleaseRepeatable=1))["status"] == "succeeded"
    assert world.access.count("release") == 3


def test_a_certificate_runs_no_hook_and_a_rollback_no_release_step(world):
    files = {"/etc/tls.pem": {"content": "-----BEGIN CERTIFICATE-----"}}
    assert world.deploy(hooked("/v1", ConfigFiles=files))["status"] == "succeeded"
    assert not world.access.ran

    world.deploy(hooked("/v2"))
    assert world.finish(world.send(api.deployment.roll_back("WEB"))["number"])["status"] == "succeeded"
    assert (world.access.count("prepare"), world.access.count("release")) == (6, 1)


def test_servers_and_providers_start_before_the_release_step_and_programs_after_it(world):
    shop = hooked("/shop")["groups"]["WEB"]["Resources"]["App"] | {"Dependencies": ["Cache"]}
    resources = {"Shop": shop, "Cache": program("/cache"), "Worker": program("/worker")}
    row = world.deploy({"groups": {"SHOP": {"Resources": resources}, "DB": {"Resources": {"IP": ADDRESS}}}})

    assert row["status"] == "succeeded"
    assert world.access.ran[-1][1] & {"IP", *resources} == {"IP", "Cache"}


@pytest.mark.parametrize(("phase", "status"), [("failed", "rolled-back"), ("succeeded", "succeeded")])
def test_a_provider_that_is_added_to_a_running_group(world, phase, status):
    document = hooked("/v2", {"Cache": program("/cache")})
    document["groups"]["WEB"]["Resources"]["App"]["Dependencies"] = ["Cache"]
    world.access.outcomes["release"] = [phase]
    row = world.deploy(document)

    assert (row["status"], row["left_behind"]) == (status, "")
    assert (world.access.config().resource_named("Cache") is None) == (phase == "failed")


def test_a_start_waits_for_the_preparations_of_its_group_and_its_directory(world):
    document = hooked("/v2", {"Worker": program("/worker")}, CurrentDirectory="/srv/2")
    document["groups"]["JOBS"] = {"Resources": {"Job": program("/srv/2/job"), "Other": program("/srv/22/job")}}
    world.deploy(document)
    config = world.access.config()
    node = next(iter(config.nodes))

    waiting = {one.name for one in config.resources.values() if PreparationIndex().needed_by(config, one, node)}
    assert waiting == {"App", "Worker", "Job"}


def test_an_image_is_pulled_without_a_hook(world):
    box = {"Type": "Container", "Parameters": {"Image": "localhost/app:2"}}

    assert world.deploy({"groups": {"BOX": {"Resources": {"Box": box}}}})["status"] == "succeeded"
    assert [purpose for purpose, _ in world.access.ran] == ["prepare"] * 3
