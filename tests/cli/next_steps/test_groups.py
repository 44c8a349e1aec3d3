"""The next steps for groups and resources."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.resources.state_machine import TERMINATE_RETRY_MS
from clussvc.model.facts.resources.details import PendingCheck, RestartPending, Waiting
from clussvc.model.facts.serving import CheckFails, ResourceNotServing
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.resources.resource_type import PropertyInfo
from clussvc.model.states import ResourceState
from clussvc.plugin.commands.output.health import problem_lines
from clussvc.service.resource_types.registration import _difference
from clussvc.state.replication.takeover import TAKEOVER_CODES
from clussvc.state.updates import (
    Batch,
    DenyFailover,
    ReportMissingTypes,
    ReportReloadFailure,
    ReportServing,
    ReportStates,
    ReportUnready,
    RequestFailover,
    ResourceStatus,
    ServingGap,
)
from tests.cli.fake_access import marker
from tests.cli.next_steps.user import APP, OTHER, SERVER, VALIDATE, covers
from tests.suggested import copied, shell_words

WARNINGS = ("resource-warning", "disk-space", "disk-paths", "durability")
DATA = ("cannot-commit", "setting-changed", "keyless-tables")
CONDITIONS = ("server-busy", "server-loading", "server-locked-out", "server-not-ready")


def fail_everywhere(user, settings="FailoverThreshold=2", name=SERVER):
    user.create(settings)
    user.run("cluster resource set {server} RestartThreshold=0")
    user.break_on("n1", "n2", "n3", name=name)
    user.world.fail_resource(name)
    user.wait(4_000)


def owner_of(user, name=APP):
    config = user.world.config
    return config.node_name(config.group_named(name).owned)


@covers("resource-failed")
@pytest.mark.parametrize("repaired", ["n1", "n2", "n3"])
def test_after_the_failover_threshold_the_repaired_node_is_used(user, repaired):
    fail_everywhere(user)
    user.break_on(*{"n1", "n2", "n3"} - {repaired})
    user.fix("resource-failed", "cluster group", node=repaired)
    assert user.online_on() == repaired


@pytest.mark.parametrize("repaired", ["n1", "n2"])
def test_a_node_that_was_paused_for_the_repair_is_resumed_first(user, repaired):
    fail_everywhere(user, "FailoverThreshold=1")
    user.run(f"cluster node pause {repaired}")
    user.break_on(*{"n1", "n2", "n3"} - {repaired})
    user.paste(user.suggestion("resource-failed", "cluster node resume", repaired))
    user.fix("resource-failed", "cluster group", node=repaired)
    assert user.online_on() == repaired


def test_no_start_is_advised_on_a_node_that_is_down(user):
    fail_everywhere(user)
    lost = min({"n2", "n3"} - {owner_of(user)})
    user.world.crash(lost)
    user.wait()
    user.inspect("resource-failed", f"{lost} is down", "cluster explain", node=lost)


def test_a_failed_instance(user):
    fail_everywhere(user, "GroupType=Parallel", f"{SERVER}#2")
    user.inspect("resource-failed", "a line", "cluster resource logs")
    user.break_on(name=f"{SERVER}#2")
    user.fix("resource-failed", "cluster group")
    assert user.online_on(f"{APP}#2")


def test_a_failed_group_that_must_stay_with_its_provider(user):
    user.create_other()
    user.create("FailoverThreshold=1")
    user.run("cluster group add-dependency {app} {other} --local", "cluster resource set {server} RestartThreshold=0")
    user.break_on("n1", "n2", "n3")
    user.world.fail_resource(SERVER)
    user.wait(4_000)
    user.break_on("n2", "n3")
    user.fix("resource-failed", "cluster group", node="n1")
    assert user.online_on() == user.online_on(OTHER) == "n1"


def test_a_resource_that_is_being_restarted(user):
    user.create("GroupType=Parallel")
    user.world.behaviour.start_ms = (9_000, 9_000)
    user.world.fail_resource(f"{SERVER}#2")
    user.wait()
    user.inspect("resource-failed", "a line", "cluster resource logs")


def test_a_change_that_broke_a_resource(user):
    def starts(resource, node):
        return user.world.config.resources[resource].private["CommandLine"] == "true"

    user.world.behaviour.starts = starts
    user.create("FailoverThreshold=0")
    user.wait(6_000)
    user.run("cluster resource set {server} RestartThreshold=0", "cluster resource set {server} CommandLine=mistyped")
    user.run("cluster resource restart {server} --no-wait")
    user.fix("resource-failed", "cluster config undo")
    assert user.online_on()


@covers("resource-recovered")
@pytest.mark.parametrize(("settings", "name"), [("", SERVER), ("GroupType=Parallel", f"{SERVER}#2")])
def test_a_recovered_resource(user, settings, name):
    user.create(settings)
    user.world.fail_resource(name)
    user.fix("resource-recovered")


@covers("monitor-died")
def test_a_monitor_that_died(user):
    user.create("")
    user.world.kill_monitor(user.online_on(), leaving=False)
    user.fix("monitor-died", "cluster node clear-failures")


@covers("failed-in-maintenance")
def test_a_failure_in_maintenance_mode(user):
    user.create()
    user.run("cluster maintenance on --group {app}")
    user.access.warn(SERVER, IGNORED_FAILURE, "it exited")
    user.fix("failed-in-maintenance")
    assert user.online_on()


@covers("maintenance-mode")
@pytest.mark.parametrize("scope", ["", "--node n2", "--group {app}", "--group {app}#2", "--resource {server}"])
def test_maintenance_mode(user, scope):
    user.create("GroupType=Parallel")
    user.run(f"cluster maintenance on {scope}")
    user.fix("maintenance-mode")


@covers("no-owner")
@pytest.mark.parametrize(
    "lines",
    [
        ["cluster group set {app} FailoverDelay=600"],
        ["cluster maintenance on --group {app}"],
        ["cluster node pause n1", "cluster node pause n3"],
        ["cluster node set n2 Site=east", "cluster group set {app} SiteFailover=manual"],
    ],
)
def test_a_group_without_an_owner(user, lines):
    user.create(node="n2")
    user.run(*lines)
    user.world.crash("n2")
    user.fix("no-owner")
    assert user.online_on()


@covers("owner-unreachable")
def test_an_owner_that_waits_to_be_fenced(user):
    user.create("FailoverDelay=600", node="n2")
    user.create_device()
    user.run("cluster config set FencingRequired=1 FencingDelay=0")
    user.world.crash("n2")
    user.fix("owner-unreachable", "cluster group move")
    assert user.online_on()


@covers("group-starting")
def test_a_slow_start(user):
    user.create("GroupType=Parallel", start=False)
    user.world.behaviour.start_ms = (9_000, 9_000)
    user.run("cluster group start {app} --no-wait")
    user.wait()
    user.inspect("group-starting", "was requested to come online")


@covers("group-starting")
def test_a_start_that_waits_for_a_readiness_check_leads_to_the_output(user):
    user.create(start=False)
    user.world.behaviour.start_ms = (9_000, 9_000)
    user.run("cluster group start {app} --no-wait")
    user.wait()
    config = user.world.config
    owner = config.nodes[config.group_named(APP).owned]
    detail = Waiting(subject=PendingCheck(check="ReadinessCheck", error="connection refused"))
    status = ResourceStatus(resource=user.world.resource(SERVER), state=ResourceState.ONLINE_PENDING, detail=detail)

    user.access.report(ReportStates(node=owner.id, incarnation=owner.incarnation, lines=(status,)))

    assert user.suggestion("group-starting", "cluster resource logs")


@covers("group-moving")
def test_a_slow_move(user):
    user.create()
    user.world.behaviour.stop_ms = (9_000, 9_000)
    user.run("cluster group move {app} n2 --no-wait")
    user.wait()
    user.inspect("group-moving", "to n2")


@covers("group-halted")
def test_a_halted_group(user):
    """Only the coordinators of earlier releases halt a group."""
    user.create("FailoverThreshold=1")
    user.run("cluster resource set {server} RestartThreshold=0")
    user.world.fail_resource(SERVER)
    user.wait()
    group = user.world.config.group_named(APP)
    fields = {"group": group.id, "epoch": group.epoch, "because": "it failed"}
    request = RequestFailover(resource=user.world.resource(SERVER), at_ms=0, **fields)
    user.access.report(Batch(updates=(request, DenyFailover(halt=True, **fields))))
    user.fix("group-halted")
    assert user.online_on()


@covers("dependency-offline")
def test_a_dependency_that_is_set_to_offline(user):
    user.create(start=False)
    user.run(
        "cluster resource create {other} --group {app} --type 'Generic Application' CommandLine=true",
        "cluster resource add-dependency {server} {other}",
        "cluster resource set {server} PersistentState=1",
        "cluster resource set {other} PersistentState=0",
    )
    user.fix("dependency-offline")
    assert user.online_on()


@covers(*WARNINGS, *DATA, *TAKEOVER_CODES, *CONDITIONS)
def test_warnings(user):
    user.create("GroupType=Parallel")
    for code in (*WARNINGS, *DATA, *TAKEOVER_CODES, *CONDITIONS):
        user.access.warn(f"{SERVER}#2", code, f"The cause of {code}.")
        user.inspect(code, f"The cause of {code}")


@pytest.mark.parametrize(
    ("problem", "code"),
    [
        pytest.param("its queue is full", "not-serving", marks=covers("not-serving")),
        (CheckFails(check="ReadinessCheck", failure="HTTP 500"), "server-not-ready"),
    ],
)
def test_a_group_that_runs_but_does_not_serve(user, problem, code):
    user.create()
    config = user.world.config
    cause = ResourceNotServing(resource=SERVER, node="n1", problem=problem)
    gap = ServingGap(group=config.group_named(APP).id, cause=cause, earliest_ago_ms=0, latest_ago_ms=0)
    report = ReportServing(node=1, incarnation=config.nodes[1].incarnation, gaps=(gap,))

    user.access.report(report)
    user.inspect(code, problem)
    user.access.warn(SERVER, "server-not-ready" if code == "server-not-ready" else "other", "It is not ready.")
    assert ["failed"] == [found["health"] for found in user.problems() if found["code"] == code]

    user.access.report(replace(report, gaps=(replace(gap, ended_ago_ms=0),)))
    assert "failed" not in [found["health"] for found in user.problems()]


@covers("reload-failed")
def test_a_rejected_reload(user):
    user.create()
    user.run("cluster resource set {server} CommandLine=mistyped")
    values = {"rejected": {"CommandLine": "mistyped"}, "last_good": {"CommandLine": "true"}}
    user.access.report(ReportReloadFailure(resource=user.world.resource(SERVER), node=1, reason="no", **values))
    user.inspect("reload-failed", "mistyped")


@covers("restart-pending")
@pytest.mark.parametrize(("settings", "name"), [("", SERVER), ("GroupType=Parallel", f"{SERVER}#2")])
def test_a_pending_restart(user, settings, name):
    user.create(settings)
    user.access.warn(name, RESTART_PENDING_KEY, RestartPending(properties=("CommandLine",)))
    user.fix("restart-pending")


@covers("node-not-ready")
def test_a_node_that_is_not_ready(user):
    user.create()
    user.access.replies["n2"] = {"problems": {SERVER: ["there is no program"]}}
    user.access.report(ReportUnready(node=2, resources={user.world.resource(SERVER): "there is no program"}))
    user.inspect("node-not-ready", "there is no program", "cluster validate", exits=(13,))
    user.fix("node-not-ready", "cluster resource remove-owner")


@covers("second-copy")
def test_a_service_that_runs_outside_the_cluster(user):
    user.create(start=False)
    user.access.replies["n2"] = {"active": {user.world.resource(SERVER): {"text": "it runs", "replaceable": True}}}
    user.view = VALIDATE
    user.fix("second-copy", "cluster group")
    assert user.online_on() == "n2"


@covers("clients-cut-off")
def test_an_owner_without_its_client_network(simulate):
    user = simulate(networks=2)
    user.create("FailoverThreshold=0", start=False)
    user.run("cluster resource create {other} --group {app} --type 'IP Address' Address=10.2.0.99 SubnetMask=24")
    user.run("cluster group start {app}")
    user.world.pull_cable(1, "n1")
    user.wait(4_000)
    user.inspect("clients-cut-off", "the link is down")


@covers("recovery-time-missed")
def test_a_missed_recovery_time(user):
    user.create("FailoverDelay=600 RecoveryTime=30s")
    user.fix("recovery-time-missed", "cluster group set")
    user.world.crash("n3")
    user.wait()
    user.inspect("recovery-time-missed", "quorum", "cluster simulate")


@covers("group-blocked")
def test_a_provider_that_was_stopped(user):
    user.create_other()
    user.create()
    user.run("cluster group add-dependency {app} {other}", "cluster group stop {other} --force")
    user.fix("group-blocked")
    assert user.online_on()


@covers("group-waiting")
def test_a_provider_that_is_starting(user):
    user.create_other(start=False)
    user.create(start=False)
    user.world.behaviour.start_ms = (9_000, 9_000)
    user.run("cluster group add-dependency {app} {other}", "cluster group start {app} --no-wait")
    user.wait()
    user.inspect("group-waiting", OTHER)


@covers("provider-offline")
def test_a_soft_provider_that_is_offline(user):
    user.create_other("GroupType=Parallel", start=False)
    user.create()
    user.run("cluster group add-dependency {app} {other} --local --soft")
    user.fix("provider-offline")


@covers("constraints-unsatisfiable")
def test_a_group_that_fits_nowhere(user):
    user.create("Uses=memory=8", start=False)
    user.run(*(f"cluster node set {node} Limits=memory=4 --force" for node in ("n1", "n2", "n3")))
    user.inspect("constraints-unsatisfiable", "memory")


@covers("limit-exceeded")
def test_an_exceeded_limit(user):
    user.create("Uses=memory=8")
    user.run("cluster node set n1 Limits=memory=4 --force")
    user.inspect("limit-exceeded", APP)
    user.paste(user.suggestion("limit-exceeded", "cluster ").removesuffix(" --dry-run"))
    assert not user.steps("limit-exceeded")


@covers("anti-affinity-broken")
def test_groups_that_should_be_apart(user):
    user.create()
    user.create_other()
    user.run(*(f"cluster group set {group} AntiAffinityClassNames=sql" for group in ("{app}", "{other}")))
    user.inspect("anti-affinity-broken", "anti-affinity")
    user.paste(user.suggestion("anti-affinity-broken", "cluster ").removesuffix(" --dry-run"))
    assert not user.steps("anti-affinity-broken")


def test_a_command_that_a_terminal_wraps_can_be_pasted(user):
    user.create()
    user.run("cluster maintenance on --group {app}")
    (problem,) = user.problems()
    for columns in range(35, 100, 5):
        lines = problem_lines(problem, 0, lambda text, style: text, columns)
        line = copied("\n".join(lines), "cluster")
        assert shell_words(line) == ["cluster", "maintenance", "off", "--group", APP]
        assert max(map(len, lines)) <= columns


@covers("type-unusable")
def test_a_type_whose_new_version_is_refused(user):
    registered = marker("Bob's type", "markers")
    user.access.package_types = [registered]
    user.run('cluster type register "Bob\'s type"')
    user.run('cluster resource create {server} --group "Cluster Group" --type "Bob\'s type" Path=/a')
    installed = replace(registered, version=2, private=(PropertyInfo(name="Path", kind="D"),))
    user.access.package_types = [installed]
    user.access.report(ReportMissingTypes(node=1, types=(), faults={"bob's type": _difference(registered, installed)}))
    user.inspect("type-unusable", "gives Path another kind", "cluster type", exits=(2,))


@pytest.mark.parametrize("settings", ["", "GroupType=Parallel"])
@pytest.mark.parametrize("command", ["resource delete {server}", "group delete {app}", "config apply FILE --prune"])
def test_a_resource_that_cannot_be_stopped_is_deleted_only_after_it_has_stopped(user, tmp_path, command, settings):
    document = tmp_path / "empty.yaml"
    document.write_text(user.run("cluster config export"))
    line = f"cluster {command.replace('FILE', str(document))} --force"
    user.create(settings)
    user.wait()
    resource = user.world.resource(SERVER)
    stuck = f"{SERVER}#2" if settings else SERVER
    user.world.behaviour.unkillable.add(user.world.resource(stuck))
    user.world.fail_resource(stuck)
    user.wait()

    user.run(line, exits=None)

    assert resource in user.world.config.resources
    user.world.behaviour.unkillable.clear()
    user.wait(2 * TERMINATE_RETRY_MS)
    user.run(line)
    assert resource not in user.world.config.resources
