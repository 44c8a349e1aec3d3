"""Deployments compare with what runs, and a revert leaves the cluster as it ran."""

import json
from dataclasses import replace

import pytest

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.facts.replicas.statuses import IsPrimary, SettingsPending
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.win32 import Win32
from clussvc.state.result import with_resources
from clussvc.state.secret_values import with_placeholder_secrets
from tests.operations.scenarios.deployment import Deployed, program, web
from tests.operations.scenarios.rolling_restart import Replicas
from tests.operations.test_deployment import NODES, deploy, history, on_trial, once, problems, refusal, single, warn

pytestmark = pytest.mark.suite("exhaustive")


def store(world, line, name="App"):
    world.access.reports_pending = True
    world.send(api.resource.set_private(name, [assigned("CommandLine", line)], []))


def nodes_by_revision(world):
    rows = [row for row in world.send(api.deployment.history("WEB")) if row["instances"]]
    return {row["revision"]: sorted(instance["node"] for instance in row["instances"]) for row in rows}


@pytest.mark.parametrize("document", [web, single])
def test_a_stored_release_that_does_not_run_yet_is_rolled_out(document):
    world = Deployed(document())
    store(world, "/v2")
    start = api.deployment.apply(document("/v2"))

    values = world.send(api.operation.preview(start))["details"]["values"]
    assert [(value["old"], value["new"]) for value in values] == [("/v1", "/v2")]
    assert [*nodes_by_revision(world)] == [1]
    assert world.run(start)["status"] == "succeeded"
    assert set(world.access.running().values()) == {"/v2"}
    assert history(world) == [(1, "succeeded"), (2, "succeeded")]
    assert not world.send(api.operation.preview(start))["details"]["changed"]


def test_a_revert_returns_to_what_ran_although_no_deployment_recorded_it():
    world = Deployed(single())
    store(world, "/by-hand")
    world.send(api.resource.restart("App"))
    store(world, "/never-ran")
    store(world, "/bad")

    assert world.run(deploy("/bad"))["status"] == "rolled-back"
    assert world.access.running() == {"NODE1": "/by-hand"}
    assert world.access.config().resource_named("App").private["CommandLine"] == "/by-hand"


def test_an_instance_that_has_already_failed_with_the_stored_release_is_the_only_one_to_try_it():
    world = Deployed(web())
    store(world, "/bad")
    world.send(api.resource.restart("App#3"))

    assert world.run(deploy("/bad"))["status"] == "rolled-back"
    assert {node for node, _, _ in world.access.starts} == {"NODE3"}
    assert (world.access.running(), problems(world)) == (dict.fromkeys(NODES, "/v1"), [])


@pytest.mark.parametrize("start", [deploy("/v1"), api.deployment.roll_back("WEB")])
def test_a_return_to_what_still_runs_restarts_nothing(start):
    world = Deployed(web())
    store(world, "/v2")

    assert [value["new"] for value in world.send(api.operation.preview(start))["details"]["values"]] == ["/v1"]
    assert world.run(start)["status"] == "succeeded"
    assert (world.access.starts, world.access.config().resource_named("App").private["CommandLine"]) == ([], "/v1")


def test_the_pending_change_of_a_resource_that_is_not_deployed_stays_pending():
    world = Deployed(single(Side=program("/side")))
    store(world, "/side2", "Side")

    assert world.run(deploy("/bad"))["status"] == "rolled-back"
    assert world.access.running("Side") == {"NODE1": "/side"}
    assert world.access.config().resource_named("Side").private["CommandLine"] == "/side2"


def test_without_replaced_values_the_last_revision_has_the_running_values_or_the_deployment_is_refused():
    world = Deployed(single())
    warn(world, "App", RESTART_PENDING_KEY, RestartPending(properties=("CommandLine",)))
    assert "cluster resource restart App" in refusal(world, deploy("/v1")).message

    store(world, "/v2")
    config = world.access.config()
    app = replace(config.resource_named("App"), replaced={})  # As after a change below functional level 4.
    world.access._config = replace(config, resources={**config.resources, app.id: app})
    assert world.run(deploy("/v2"))["status"] == "succeeded"
    assert world.access.running() == {"NODE1": "/v2"}


def test_the_history_shows_which_instances_run_each_revision():
    world = Deployed(web())
    seen = []

    world.run(deploy("/v2"), once(on_trial(world, "/v2"), lambda: seen.append(nodes_by_revision(world))))

    assert seen == [{1: NODES[1:], 2: NODES[:1]}]
    assert nodes_by_revision(world) == {2: NODES}


def test_a_revert_after_a_timeout_is_a_failure_of_a_named_step():
    row = Deployed(single()).run(deploy("/slow", ready_timeout_s=3))

    assert row["error"]["status"] == Win32.RESOURCE_FAILED
    assert row["steps"][row["failed_step"]] == "replace_instances"


def test_the_downtime_of_a_failed_deployment_is_unplanned_and_names_it():
    world = Deployed(single())

    row = world.run(deploy("/slow", ready_timeout_s=3))

    group = world.access.config().group_named("WEB")
    (outage,) = world.access.config().outages.groups[group.id].outages
    assert (outage.began_ms, row["number"]) == (outage.failed_ms, outage.setback.number)
    assert f"operation {row['number']} failed" in json.dumps(world.send(api.insight.explain("WEB", about="outage")))


def test_the_downtime_of_a_successful_deployment_is_planned():
    world = Deployed(single())

    world.run(deploy("/v2"))

    group = world.access.config().group_named("WEB")
    (outage,) = world.access.config().outages.groups[group.id].outages
    assert (True, None) == (outage.planned, outage.failed_ms)


def test_a_revert_clears_the_failures_of_dependents_but_not_those_of_untouched_instances():
    world = Deployed(web(more={"Front": program("/front", Dependencies=["App"])}))

    def crash():
        world.access.crash("Front#1")
        world.access.crash("Front#3")

    assert world.run(deploy("/v2"), once(on_trial(world, "/v2"), crash))["status"] == "rolled-back"
    assert [resource.name for resource in world.access.config().resources.values() if resource.failures] == ["Front#3"]


def test_the_api_ignores_extension_sections():
    document = {"x-defaults": {"User": "nobody"}, "X-list": [1], **single("/v2")}

    assert Deployed(single()).run(api.deployment.apply(document))["status"] == "succeeded"


@pytest.mark.parametrize(("name", "about"), [("WEB", "outage"), ("WEB#1", "changes"), ("App#1", "changes")])
def test_the_failure_of_an_instance_is_explained_by_a_change_of_its_group(name, about):
    world = Deployed(web())
    store(world, "/bad")
    world.send(api.resource.restart("App#1"))

    text = json.dumps(world.send(api.insight.explain(name, about=about)))

    assert "changed CommandLine of App" in text
    assert "was not changed" not in text


def test_a_replaced_secret_is_hidden_from_the_previews_of_lower_roles():
    world = Deployed(single())
    for secret in ("KEY=first-secret", "KEY=second-secret"):
        world.send(api.resource.set_private("App", [assigned("SecretEnvironment", secret)], []))
    config = world.access.config()

    assert "first-secret" in str(config.resource_named("App").replaced)
    assert "first-secret" not in str(with_placeholder_secrets(config, "x").resource_named("App").replaced)


def test_a_database_that_has_not_applied_its_settings_is_not_reported_as_up_to_date():
    world = Replicas()
    config = world.access.config()
    primary = config.resource_named("SQL Primary")
    status = ReplicaStatus(
        node="NODE1", fitness=0, words=IsPrimary(remarks=(SettingsPending(settings=("shared_buffers",)),))
    )
    world.access._config = with_resources(config, [replace(primary, standings=(status,))])

    assert "needs a restart" in refusal(world, api.deployment.set_properties("SQL Replica")).message
