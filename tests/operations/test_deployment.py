"""Deployments: what restarts and when, the revert, the history, and the bad conditions."""

import json

import pytest

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.support.arguments import assigned
from clussvc.api.support.roles import Role
from clussvc.groups.planning.planner import plan
from clussvc.model.resources.conditions import FAILED_ATTEMPT, NOT_READY
from clussvc.model.resources.deployments import REVISIONS_KEPT, Revision, trimmed
from clussvc.plugin.sdk.validation import as_own_problems
from clussvc.plugin.types import missing
from clussvc.state.updates import RequestFailover, RestartResources, SetResourceWarning
from tests.operations.harness import World
from tests.operations.scenarios.deployment import FARM, Deployed, Releases, program, web
from tests.operations.scenarios.rolling_restart import Replicas, StayingPrimary

pytestmark = pytest.mark.suite("exhaustive")

NODES = ["NODE1", "NODE2", "NODE3"]
ADDRESS = {"Type": "IP Address", "Parameters": {"Address": "10.0.0.50", "SubnetMask": "255.255.255.0"}}


def deploy(line, **times):
    return api.deployment.set_properties("App", [], [assigned("CommandLine", line)], **times)


def single(line="/v1", **more):
    return {"groups": {"WEB": {"Resources": {"IP": ADDRESS, "App": program(line, Dependencies=["IP"]), **more}}}}


def once(condition, action):
    """Return a hook that calls the action the first time that the condition holds."""
    done = []

    def at_point(driver, is_before):
        if not done and condition():
            done.append(True)
            action()

    return at_point


def started(world, line):
    return [node for node, started_line, _ in world.access.starts if started_line == line]


def on_trial(world, line, count=1):
    return lambda: len(started(world, line)) == count


def history(world):
    return [(row["revision"], row["outcome"]) for row in world.send(api.deployment.history("WEB"))]


def problems(world):
    return [problem["code"] for problem in world.send(api.group.health("WEB"))["problems"]]


def refusal(world, request):
    with pytest.raises(Failed) as refused:
        world.send(request)
    return refused.value


def warn(world, name, key, text):
    config = world.access.config()
    resource = config.resource_named(name)
    node = config.groups[resource.group].owned
    world.access.execute(SetResourceWarning(resource=resource.id, node=node, key=key, text=text))


def separate(farm_properties=None, rule="All 80 TCP Multiple None"):
    farm = FARM | {"Parameters": FARM["Parameters"] | {"PortRules": [rule]}}
    application = {"GroupType": "parallel", "Resources": {"App": program("/v1")}}
    balancer = {"GroupType": "parallel", **(farm_properties or {}), "Resources": {"FARM": farm}}
    return {"groups": {"WEB": application, "LB": balancer}}


@pytest.mark.parametrize(
    "document",
    [
        web(),
        web(more={"FARM": FARM}),
        separate({"FirmLocalDependencies": ["WEB"]}),
        separate(rule="All 80 TCP Multiple None resource=App"),
        separate(),
    ],
    ids=["dependency", "no dependency", "group dependency", "rule", "no link"],
)
def test_each_instance_restarts_while_only_the_others_serve(document):
    world = Deployed(document)

    row = world.run(deploy("/v2"))

    assert row["status"] == "succeeded"
    assert world.access.starts == [(node, "/v2", sorted({*NODES} - {node})) for node in NODES]
    assert world.access.serving() == NODES


def test_a_farm_with_its_own_server_is_not_drained_for_another_group():
    world = Deployed(web(), {"groups": {"JOBS": {"GroupType": "parallel", "Resources": {"Job": program("/j1")}}}})

    world.run(api.deployment.set_properties("Job", [], [assigned("CommandLine", "/j2")]))

    assert [serving for _, _, serving in world.access.starts] == [NODES] * 3


def test_a_problem_of_several_nodes_is_stated_once():
    world = Deployed(web())
    world.access.lacking_programs = {node: ["/v2"] for node in NODES}

    message = refusal(world, deploy("/v2")).message

    assert "cannot run on NODE1, NODE2, NODE3:" in message
    assert message.count("cannot run on") == 1


def test_an_unchanged_document_has_no_steps():
    preview = Deployed(web()).send(api.operation.preview(api.deployment.apply(web())))

    assert (preview["steps"], preview["details"]["changed"]) == ([], False)


@pytest.mark.parametrize(("line", "reason"), [("/bad", "exit status 1"), ("/slow", "not ready within 5 s")])
def test_a_bad_release_reaches_one_instance_and_no_client(line, reason):
    world = Deployed(web())

    row = world.run(deploy(line, ready_timeout_s=5))

    assert row["status"] == "rolled-back"
    assert reason in row["error"]["message"]
    assert world.access.starts == [("NODE1", line, NODES[1:]), ("NODE1", "/v1", NODES[1:])]
    assert (world.access.serving(), problems(world)) == (NODES, [])
    assert history(world) == [(1, "succeeded"), (2, "rolled-back")]


def test_a_failed_attempt_of_a_check_prolongs_the_trial_until_the_check_decides():
    world, seen = Deployed(web()), []
    hang = once(on_trial(world, "/v2"), lambda: warn(world, "App#1", FAILED_ATTEMPT, "no answer"))

    def at_point(driver, is_before):
        hang(driver, is_before)
        if driver.now_s() >= 20 and not seen:
            seen.append(world.access.serving())
            warn(world, "App#1", NOT_READY, "it is not ready: no answer")
        if started(world, "/v1"):
            warn(world, "App#1", "", "")

    row = world.run(deploy("/v2"), at_point)

    assert (row["status"], seen) == ("rolled-back", [NODES[1:]])
    assert "no answer" in row["error"]["message"]


def test_an_earlier_instance_that_fails_reverts_only_the_replaced_ones():
    world = Deployed(web())

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2", 2), lambda: world.access.crash("App#1")))

    assert "'WEB' on NODE1 became unhealthy after it was replaced" in row["error"]["message"]
    assert started(world, "/v1") == ["NODE2", "NODE1"]
    assert world.access.running() == dict.fromkeys(NODES, "/v1")


def test_an_instance_that_crashes_before_its_turn_keeps_the_old_release_and_is_next():
    world, seen = Deployed(web()), []

    def crash():
        world.access.crash("App#3")
        seen.append(world.access.running()["NODE3"])

    assert world.run(deploy("/v2"), once(on_trial(world, "/v2"), crash))["status"] == "succeeded"
    assert (seen, started(world, "/v2")) == (["/v1"], ["NODE1", "NODE3", "NODE2"])


def test_a_broken_instance_is_replaced_first():
    world = Deployed(web())
    world.access.bad.add("/v1")
    world.send(api.resource.restart("App#2"))

    assert world.run(deploy("/v2"))["status"] == "succeeded"
    assert started(world, "/v2")[0] == "NODE2"


@pytest.mark.parametrize("victim", ["NODE2", "NODE3"])
def test_the_other_instances_are_replaced_when_a_node_dies(victim):
    world = Deployed(web())

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2", 2), lambda: world.access.kill(victim)))

    assert row["status"] == "succeeded"
    assert f"not tested: WEB#{victim[-1]}" in row["progress"]
    assert set(world.access.running().values()) == {"/v2"}
    assert all(serving for _, _, serving in world.access.starts)
    assert not any(resource.pinned for resource in world.access.config().resources.values())
    assert "drainstop" not in str(world.access.config().resource_named("FARM").private["HostStates"])


def test_the_last_instance_that_serves_is_not_restarted():
    world = Deployed(web(MaxInstances=2, more={"App": program("/v1", PossibleOwners=NODES[:2])}))

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2"), lambda: world.access.kill("NODE1")))

    assert (row["status"], row["error"]["code"]) == ("rolled-back", "last-instance")
    assert (started(world, "/v2"), world.access.running()) == (["NODE1"], {"NODE2": "/v1"})
    assert "Only NODE2 serves" in world.send(api.operation.preview(deploy("/v2")))["risks"][0]


def test_a_failover_group_keeps_its_address_and_its_node():
    world, answers = Deployed(single()), []
    before = world.access.config()
    group = before.group_named("WEB")

    def request_failover():
        app = before.resource_named("App").id
        world.access.execute(RequestFailover(group=group.id, epoch=group.epoch, resource=app, because="", at_ms=1))
        answers.extend(plan(world.access.config(), now_ms=2).updates)
        for update in answers:
            world.access.execute(update)

    row = world.run(deploy("/bad"), once(on_trial(world, "/bad"), request_failover))

    after = world.access.config()
    assert row["status"] == "rolled-back"
    assert [type(update).__name__ for update in answers] == ["DenyFailover"]
    assert (after.groups[group.id].epoch, after.groups[group.id].failovers) == (group.epoch, ())
    assert after.resource_named("IP") == before.resource_named("IP")
    assert world.access.running() == {"NODE1": "/v1"}


def test_a_failover_group_is_watched_on_its_next_node():
    world = Deployed(single())
    world.send(api.group.move("WEB", "NODE2"))

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2"), lambda: world.access.kill("NODE2")))

    assert (row["status"], world.access.running()) == ("succeeded", {"NODE1": "/v2"})


def test_a_revert_restores_secrets_and_deletes_added_resources():
    def document(line, password, more=None):
        app = {"Type": "Generic Application", "Parameters": {"CommandLine": line, "SecretEnvironment": [password]}}
        app["Parameters"]["Environment"] = {"URL": f"postgresql://app:{password[4:]}-too@db/app"}
        return web(more={"App": app, **(more or {})})

    world = Deployed(document("/v1", "KEY=first-secret"))
    before = world.access.config().resource_named("App").private

    row = world.run(api.deployment.apply(document("/bad", "KEY=second-secret", {"Side": program("/side")})))

    assert row["status"] == "rolled-back"
    assert started(world, "/side") == ["NODE1"]
    assert world.access.config().resource_named("App").private == before
    assert world.access.config().resource_named("Side") is None
    shown = json.dumps([row, world.send(api.deployment.history("WEB"), role=Role.READ_ONLY)])
    assert "SecretEnvironment" in shown
    assert "-secret" not in shown


def test_an_added_provider_starts_first_and_a_rollback_removes_it():
    world = Deployed(web())
    document = web(more={"App": program("/v2", Dependencies=["Cache"]), "Cache": program("/cache")})

    assert world.run(api.deployment.apply(document))["status"] == "succeeded"
    config = world.access.config()
    assert [line for _, line, _ in world.access.starts] == ["/cache", "/v2"] * 3
    assert config.resource_named("App").depends_on == (config.resource_named("Cache").id,)
    assert config.resource_named("Cache").persistent_state

    world.send(api.resource.create("By hand", "Generic Application", "WEB"))
    world.send(api.resource.rename("App", "Shop"))
    assert world.run(api.deployment.roll_back("WEB", 1))["status"] == "succeeded"
    config = world.access.config()
    assert [one.name for one in config.resources_of(config.group_named("WEB").id)] == ["Shop", "FARM", "By hand"]
    assert world.access.running("Shop") == dict.fromkeys(NODES, "/v1")


def test_a_rollback_follows_the_renames_of_other_objects():
    def release(line):
        address = {**ADDRESS, "Parameters": {**ADDRESS["Parameters"], "Network": "Cluster Network 1"}}
        return {"groups": {"WEB": {**single(line, IP=address)["groups"]["WEB"], "SoftDependencies": ["DB"]}}}

    world = Deployed(single())
    world.send(api.group.create("DB"))
    for line in ("/v2", "/v3"):
        assert world.run(api.deployment.apply(release(line)))["status"] == "succeeded"
    second = history(world)[-2][0]
    world.send(api.network.rename("Cluster Network 1", "Public LAN"))
    world.send(api.group.rename("DB", "SQL"))

    assert world.run(api.deployment.roll_back("WEB", second))["status"] == "succeeded"
    config = world.access.config()
    assert config.resource_named("App").private["CommandLine"] == "/v2"
    assert config.resource_named("IP").private["Network"] == "Public LAN"
    assert config.group_named("WEB").soft_dependencies == ("SQL",)


def test_a_resource_that_the_file_lacks_is_kept():
    world = Deployed(web(more={"Side": program("/side")}))

    notes = world.send(api.operation.preview(api.deployment.apply(web("/v2"))))["notes"]
    world.run(api.deployment.apply(web("/v2")))

    assert "keeps Side" in notes[0]
    assert (len(world.access.running("Side")), started(world, "/side")) == (3, [])


def test_the_groups_of_one_file_are_reverted_together():
    def document(first, second):
        return {"groups": {**web(first)["groups"], "JOBS": {"Resources": {"Job": program(second)}}}}

    world = Deployed(document("/v1", "/j1"))

    assert world.run(api.deployment.apply(document("/v2", "/bad")))["status"] == "rolled-back"
    assert (world.access.running(), world.access.running("Job")) == (dict.fromkeys(NODES, "/v1"), {"NODE1": "/j1"})


def test_a_failed_first_deployment_leaves_the_group_stopped_and_can_be_repeated():
    world = World(Releases())

    row = world.finish(world.send(api.deployment.apply(single("/bad")))["number"])
    assert "cluster logs WEB" in row["error"]["message"]
    assert world.send(api.group.status("WEB"))[0]["state"] == "Offline"

    world.access.bad.clear()
    assert world.finish(world.send(api.deployment.apply(single("/bad")))["number"])["status"] == "succeeded"
    assert history(world) == [(1, "failed"), (2, "succeeded")]


def test_the_history_shows_what_fixed_a_failed_first_deployment():
    world = World(Releases())

    for line in ("/bad", "/v1"):
        world.finish(world.send(api.deployment.apply(single(line)))["number"])

    assert [change["new"] for change in world.send(api.deployment.history("WEB"))[1]["changes"]] == ["/v1"]


def test_a_stopped_group_stays_stopped():
    world = Deployed(single())
    world.send(api.group.offline("WEB"))

    assert world.run(api.deployment.apply(single("/v2")))["status"] == "succeeded"
    assert (world.access.starts, world.access.config().resource_named("App").private["CommandLine"]) == ([], "/v2")


def test_preflight_refuses_a_deployment_and_a_rollback_and_names_a_node_that_is_down():
    world = Deployed(single(), single("/v2"))
    world.access.lacking_programs = {"NODE2": ["/v1", "/v3"]}
    world.access.kill("NODE3")

    assert "there is no program /v3" in refusal(world, deploy("/v3")).message
    assert "there is no program /v1" in refusal(world, api.deployment.roll_back("WEB")).message
    assert world.send(api.operation.preview(deploy("/v4")))["warnings"] == ["NODE3 was not checked: it is unreachable."]


def test_what_a_script_finds_in_its_own_words_counts_only_where_its_resource_does_not_run():
    world = Deployed(single())
    problems = as_own_problems("something listens on my port")

    world.access.preflight_problems = {"NODE1": problems}
    assert world.send(api.operation.preview(deploy("/v2")))["steps"]
    world.access.preflight_problems = {"NODE2": problems}
    assert "something listens on my port" in refusal(world, deploy("/v2")).message
    world.access.preflight_problems = {"NODE1": as_own_problems(missing(users=["no-such-user"]))}
    assert "there is no user no-such-user" in refusal(world, deploy("/v2")).message


@pytest.mark.parametrize("is_detectable", [True, False])
def test_a_revert_whose_files_are_gone_leaves_the_serving_instances_alone(is_detectable):
    world = Deployed(web())

    def remove_files():
        world.access.bad |= {"/v1", "/v2"}
        world.access.lacking_programs = dict.fromkeys(NODES, ("/v1",)) if is_detectable else {}
        world.send(api.resource.restart("App#2"))

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2", 2), remove_files))

    assert row["status"] == "failed"
    assert "NODE2 stays out of the load balancer" in row["left_behind"]
    assert world.access.running() == {"NODE1": "/v2", "NODE3": "/v1"}
    assert world.access.serving() == ["NODE1", "NODE3"]
    assert "other-revision" in problems(world)

    assert world.run(deploy("/v3"))["status"] == "succeeded"
    assert (world.access.running(), world.access.serving()) == (dict.fromkeys(NODES, "/v3"), NODES)
    assert problems(world) == []


def test_a_second_deployment_of_the_group_is_refused_and_one_of_another_group_is_not():
    world, refused = Deployed(web(), {"groups": {"JOBS": {"Resources": {"Job": program("/j1")}}}}), []

    def start_others():
        refused.extend(refusal(world, start).code for start in (deploy("/v2"), api.group.rolling_restart("WEB")))
        other = api.deployment.set_properties("Job", [], [assigned("CommandLine", "/j2")])
        assert world.run(other)["status"] == "succeeded"

    assert world.run(deploy("/v2"), once(on_trial(world, "/v2", 3), start_others))["status"] == "succeeded"
    assert refused == ["operation-conflict"] * 2


def test_two_deployments_behind_one_farm_take_turns():
    document = separate()
    document["groups"]["API"] = {"GroupType": "parallel", "Resources": {"Api": program("/a1")}}
    world, rows = Deployed(document), []

    def start_other():
        number = world.send(api.deployment.set_properties("Api", [], [assigned("CommandLine", "/a2")]))["number"]

        def give_up(driver, is_before):
            if driver.now_s() >= 3 and driver._operation.can_cancel:
                world.send(api.operation.cancel(number))

        rows.append(world.finish(number, give_up))

    world.run(deploy("/v2"), once(on_trial(world, "/v2"), start_other))

    assert "has drained a host of FARM" in " ".join(rows[0]["lines"])
    assert started(world, "/a2") == []


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (web() | {"cluster": {"Description": "x"}}, "changes only groups"),
        ({"groups": {"OTHER": {"Resources": {"App": {}}}}}, "is in another group"),
        (web(more={"FARM": {"Parameters": {"OperationMode": "igmp"}}}), "cannot be rolled out"),
        (web(GroupType="failover"), "WEB"),
        ({}, "has no groups"),
    ],
)
def test_what_cannot_be_rolled_out_is_refused(document, reason):
    assert reason in refusal(Deployed(web()), api.deployment.apply(document)).message


def test_ordinary_changes_are_revisions_too():
    world = Deployed(single())
    world.send(api.resource.set_private("App", [assigned("CommandLine", "/by-hand")], []))

    assert history(world) == [(1, "succeeded"), (2, "applied")]
    world.run(deploy("/bad"))
    assert world.access.running() == {"NODE1": "/by-hand"}
    assert "never took effect" in refusal(world, api.deployment.roll_back("WEB", 3)).message
    world.run(api.deployment.roll_back("WEB"))

    rows = world.send(api.deployment.history("WEB"))
    assert [(row["outcome"], row["restores"], row["current"]) for row in rows[2:]] == [
        ("rolled-back", 0, False),
        ("succeeded", 1, True),
    ]
    assert [(change["old"], change["new"]) for change in rows[-1]["changes"]] == [("/by-hand", "/v1")]


def test_failed_deployments_do_not_displace_what_a_rollback_needs():
    outcomes = ["succeeded"] * 3 + ["rolled-back"] * 30

    kept = trimmed([Revision(number=number, outcome=name, content=b"") for number, name in enumerate(outcomes)])

    assert (len(kept), [revision.number for revision in kept[:3]]) == (REVISIONS_KEPT, [1, 2, 15])


def test_a_change_that_needs_no_restart_restarts_nothing():
    world = Deployed(single())
    address = {"Parameters": {"ResetConnections": 0}}

    row = world.run(api.deployment.apply(single(IP=address, App={"RestartThreshold": 7})))

    batches = [update.updates for update, _ in world.access.executed if hasattr(update, "updates")]
    assert row["status"] == "succeeded"
    assert not any(isinstance(part, RestartResources) for batch in batches for part in batch)
    assert world.access.config().resource_named("IP").effective_private["ResetConnections"] == 0


def test_a_rolling_restart_drains_and_stops_at_a_release_that_fails_after_three_seconds():
    world = Deployed(web(MinHealthyTime=10))
    world.send(api.resource.set_private("App", [assigned("CommandLine", "/v2")], []))
    clock = []

    def at_point(driver, is_before):
        clock[:] = [driver.now_s()]
        crash(driver, is_before)

    crash = once(lambda: clock[0] >= 3, lambda: world.access.crash("App#1"))
    row = world.run(api.group.rolling_restart("WEB"), at_point)

    assert (row["status"], world.access.starts) == ("failed", [("NODE1", "/v2", NODES[1:])])
    assert "cluster nlb start FARM NODE1" in row["error"]["message"]
    assert world.access.serving() == NODES[1:]


@pytest.mark.parametrize(("name", "value", "moves"), [("Settings", "work_mem=8MB", False), ("KeepMB", "2048", True)])
def test_a_primary_moves_only_if_its_replica_has_to_restart(name, value, moves):
    world = Replicas()

    start = api.deployment.set_properties("SQL Replica", [], [assigned(name, value)], 0)
    row = world.finish(world.send(start)["number"])

    assert row["status"] == "succeeded"
    assert moves == (world.send(api.group.status("SQL"))[0]["node"] != "NODE1")


def test_a_primary_whose_move_would_lose_data_restarts_on_its_node():
    world = StayingPrimary()

    start = api.deployment.set_properties("SQL Replica", [], [assigned("KeepMB", "2048")], 0)
    row = world.finish(world.send(start)["number"])

    (group,) = world.send(api.group.status("SQL"))
    assert ("succeeded", "NODE1", "Online") == (row["status"], group["node"], group["state"])


def test_a_check_without_a_dependency_may_fail_while_the_server_starts():
    check = {"Type": "Health Check", "Parameters": {"Kind": "http", "Target": "http://127.0.0.1/"}}
    world = Deployed(web(more={"Check": check}))
    world.access.failing.add("Check#1")
    fail = once(on_trial(world, "/v2"), lambda: world.access.crash("Check#1"))

    def at_point(driver, is_before):
        fail(driver, is_before)
        if driver.now_s() >= 3:
            world.access.failing.clear()
            world.access.settle()

    assert world.run(deploy("/v2"), at_point)["status"] == "succeeded"
    assert world.access.config().resource_named("Check#1").failures == ()


def notes(world, start):
    return " ".join(world.send(api.operation.preview(start))["notes"])


def online(world):
    return {one.name for one in world.access.config().resources.values() if one.state.name == "ONLINE"}


@pytest.mark.parametrize("started_by_hand", [None, "IP"])
@pytest.mark.parametrize("fix", [deploy("/v1"), api.deployment.apply({"groups": {"WEB": {}}})], ids=["value", "file"])
def test_the_fix_of_a_failed_first_deployment_starts_all_that_it_was_to_start(fix, started_by_hand):
    world = World(Releases())
    document = single("/bad", Worker=program("/worker"), Spare=program("/spare", PersistentState=0))
    world.finish(world.send(api.deployment.apply(document))["number"])
    world.access.bad.clear()
    assert "deploy again" in refusal(world, api.deployment.roll_back("WEB")).message
    if started_by_hand:
        world.send(api.resource.online(started_by_hand))

    assert world.finish(world.send(fix)["number"])["status"] == "succeeded"
    assert online(world) >= {"IP", "App", "Worker"}
    assert "Spare" not in online(world)


def test_a_note_names_what_stays_offline():
    world = World(Releases())
    document = {"groups": {**single("/bad")["groups"], "JOBS": {"Resources": {"Job": program("/job")}}}}
    world.finish(world.send(api.deployment.apply(document))["number"])
    assert "cluster group start JOBS" in notes(world, deploy("/v1"))

    world = Deployed(single(Side=program("/side")))
    world.send(api.resource.offline("Side"))
    assert "cluster resource start Side" in notes(world, api.deployment.apply(single(Side=program("/side"))))


@pytest.mark.parametrize("start", [deploy("/v2"), api.group.rolling_restart("WEB")], ids=["deployment", "restart"])
@pytest.mark.parametrize("turn", [1, 2, 3])
def test_an_instance_that_hangs_unnoticed_ends_the_rollout(start, turn):
    world, seen = Deployed(web()), []

    def at_point(driver, is_before):
        if not seen and len(world.access.starts) == turn:
            world.access.hanging.add("App#1")
            seen.append(driver.now_s())
        if len(seen) == 1 and driver.now_s() >= seen[0] + 20:
            seen.append((len(world.access.starts), "NODE1" in world.access.serving()))
            world.access.hanging.clear()
            world.access.crash("App#1")

    row = world.run(start, at_point)

    assert row["status"] in ("rolled-back", "failed")
    assert seen[1] == (turn, turn > 1)


def test_an_instance_is_checked_after_its_minimum_time_and_before_it_rejoins():
    world, times = Deployed(web()), []
    world.access.checked.clear()

    world.run(deploy("/v2", min_healthy_s=10), lambda driver, _: world.access.checked and times.append(driver.now_s()))

    assert times[0] >= 10
    assert (world.access.checked[0], world.access.checked[-1]) == ((["NODE1"], NODES[1:]), (NODES, NODES))


def test_the_configuration_of_a_group_is_locked_during_its_deployment():
    world, messages = Deployed(web(), {"groups": {"JOBS": {"Resources": {"Job": program("/j1")}}}}), []
    variable = [assigned("Environment.X", "1")]
    changes = [
        api.resource.set_private("App", variable, []),
        api.cluster.change_many([api.resource.set_private("App", variable, [])]),
        api.group.set_properties("WEB", [assigned("Description", "x")], []),
        api.resource.create("New", "Generic Application", "WEB"),
        api.resource.rename("App", "Other"),
        api.group.rename("WEB", "OTHER"),
        api.resource.remove_dependency("FARM", "App"),
    ]

    def interfere():
        messages.extend(refusal(world, change).message for change in changes)
        world.send(api.resource.set_private("Job", variable, []))
        world.send(api.group.offline("WEB#3"))
        world.send(api.group.online("WEB#3"))

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2"), interfere))

    assert row["status"] == "succeeded"
    assert [f"cluster operation cancel {row['number']}" in message for message in messages] == [True] * len(changes)


def test_an_instance_that_is_started_during_a_deployment_is_not_called_not_running():
    world = Deployed(web())
    world.send(api.group.offline("WEB#3"))

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2"), lambda: world.send(api.group.online("WEB#3"))))

    assert "Not running" not in " ".join(row["lines"])
    assert row["result"]["untested"] == ["WEB#3"]


def test_a_resource_does_not_start_without_a_secret_that_was_left_out():
    world, side = Deployed(single()), program("/side", SecretsLeftOut=["SecretEnvironment"])

    assert "--secret-file SecretEnvironment=" in refusal(world, api.deployment.apply(single(Side=side))).message
    world.run(api.deployment.apply(single(Side=side | {"PersistentState": 0})))
    start = api.deployment.apply(single(Side=side | {"PersistentState": 1}))
    assert "lacks its secret" in refusal(world, start).message
    world.send(api.resource.set_private("Side", [assigned("SecretEnvironment", "KEY=abcdefgh")], []))
    assert (world.run(start)["status"], started(world, "/side")) == ("succeeded", ["NODE1"])


def test_a_file_removes_only_the_parameters_that_the_previous_file_had_set():
    def private():
        return set(world.access.config().resource_named("App").private)

    values = {"CommandLine": "/v1", "StopSignal": "SIGINT", "Group": "app", "SecretEnvironment": ["KEY=abcdefgh"]}
    values |= {"ConfigFiles": {"/etc/app.conf": "a = 1"}, "Environment": {"A": "1"}}
    world = Deployed(single(App={"Type": "Generic Application", "Parameters": values}))
    world.send(api.resource.set_private("App", [assigned("Group", "other"), assigned("OpenFilesLimit", "99")], []))
    world.run(deploy("/v2"))
    start = api.deployment.apply(single(App=program("/v2", SecretsLeftOut=["SecretEnvironment"])))

    assert "keeps Group, OpenFilesLimit, which" in notes(world, start)
    for _ in range(2):
        assert world.run(start)["status"] == "succeeded"
        assert private() == {"CommandLine", "Group", "OpenFilesLimit", "SecretEnvironment"}
        world.run(api.deployment.roll_back("WEB"))
        assert "StopSignal" in private()


def test_a_second_load_balancer_on_the_interface_is_refused():
    def second(**values):
        farm = FARM | {"Parameters": FARM["Parameters"] | values}
        return api.deployment.apply({"groups": {"API": {"GroupType": "parallel", "Resources": {"LB": farm}}}})

    world = Deployed(web())

    assert "VirtualIPAddresses" in refusal(world, second(ClusterIPAddress="10.0.0.201")).message
    assert world.send(api.operation.preview(second(ClusterIPAddress="10.9.0.201")))["steps"]


def test_a_node_that_dies_is_reported_as_down():
    world = Deployed(web())

    row = world.run(deploy("/v2"), once(on_trial(world, "/v2", 2), lambda: world.access.kill("NODE2")))

    assert "NODE2 is down" in " ".join(row["lines"])
