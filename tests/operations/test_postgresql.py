"""Conflicts, failures and lost nodes in the operations on PostgreSQL databases."""

import contextlib
from dataclasses import replace

import pytest

from clussvc import api
from clussvc.admin.server import AdminServer
from clussvc.api.engine.cluster import Failed, Interrupted
from clussvc.model.resources.replicas import WalHistory, WalPosition
from clussvc.resources.types.postgresql import requests as postgresql_requests
from clussvc.state.result import with_resources
from tests.operations.fake_databases import Data, DatabaseScenario, JobFailed, create_with_reader, new_groups
from tests.operations.harness import ObservedDriver, run_command
from tests.operations.scenarios.postgresql import Promotion, RollbackOfUpgrade
from tests.operations.test_deployment import refusal
from tests.unit.groups import samples
from tests.unit.state.hooks.samples import verdicts

RESTORE = postgresql_requests.restore("SQL", name="point", node="NODE2")


@pytest.fixture
def world():
    return DatabaseScenario()


def fail(world, job, code="failed", message="the disk is full"):
    def refuse():
        raise JobFailed(code, message)

    world.failing[job] = refuse


def problems(world):
    return {problem["code"]: problem for problem in world.send(api.insight.health())["problems"]}


def run_until(world, start, job):
    """Start an operation, and lose its coordinator right after a job. Return its number."""
    number = world.send(start)["number"]
    driver = ObservedDriver(world.access, world.access.config().operations[-1])

    def at_point(*_):
        if world.jobs[-1][0] == job:
            raise Interrupted

    driver.at_point = at_point
    with contextlib.suppress(Interrupted):
        driver.run()
    return number


@pytest.mark.parametrize(
    "second",
    [
        RESTORE,
        postgresql_requests.undo_restore("SQL Replicas"),
        postgresql_requests.upgrade("SQL", 18),
        postgresql_requests.reinit("SQL", "NODE3"),
        api.group.rolling_restart("SQL Replicas"),
    ],
)
def test_a_second_operation_is_refused_with_the_name_of_the_first(world, second):
    world.send(RESTORE)

    with pytest.raises(Failed, match=r"Operation 1 \(restore of SQL\)"):
        world.send(second)


def test_an_undo_belongs_to_the_last_restore(world):
    first = world.run(RESTORE)["result"]["kept"]
    second = world.run(RESTORE)["result"]["kept"]
    assert world.run(postgresql_requests.undo_restore("SQL"))["result"]["label"] == second

    with pytest.raises(Failed, match=f"no usable data that a restore has kept as {second}"):
        world.send(postgresql_requests.undo_restore("SQL"))

    world.run(postgresql_requests.undo_restore("SQL", first))
    world.assert_serves("old")


def test_the_next_coordinator_finds_the_job_again(world):
    world.finish(run_until(world, RESTORE, "restore.stage"))

    first, second = (job for job in world.jobs if job[0] == "restore.stage")
    assert first == second


def test_status_names_the_running_operation(world):
    run_until(world, RESTORE, "restore.install")

    problem = problems(world)["operation-unfinished"]
    assert problem["cause"] == "operation 1 is running" and "cluster operation wait 1" in problem["next_step"]


@pytest.mark.parametrize("job", ["restore.stage", "restore.install"])
def test_a_failure_before_any_exchange_brings_the_database_back(world, job):
    fail(world, job)

    row = world.run(RESTORE)

    assert (row["status"], row["left_behind"]) == ("rolled-back", "")
    world.assert_serves("old")


def test_the_database_returns_without_the_node_that_was_to_become_the_primary(world):
    number = run_until(world, RESTORE, "restore.install")
    world.access.kill("NODE2")

    assert world.finish(number)["status"] == "rolled-back"
    assert world.disks["SQL"][world.primary()].data == Data("old")


@pytest.mark.parametrize(
    ("start", "content"), [(RESTORE, "restored"), (postgresql_requests.undo_restore("SQL"), "old")]
)
def test_a_late_failure_is_a_problem_until_a_new_operation_ends_it(world, start, content):
    fail(world, "restore.set_aside")
    assert world.run(RESTORE)["status"] == "failed"
    assert "the disk is full" in problems(world)["operation-unfinished"]["cause"]
    assert "--undo" in problems(world)["operation-incomplete"]["next_step"]
    world.failing.clear()

    assert world.run(start)["status"] == "succeeded"

    world.assert_serves(content)
    assert not {"operation-unfinished", "operation-incomplete"} & problems(world).keys()


def test_a_failure_of_pg_upgrade_brings_the_old_version_back(world):
    fail(world, "upgrade.convert", "upgrade-failed")

    assert world.run(postgresql_requests.upgrade("SQL", 18))["error"]["code"] == "upgrade-failed"
    world.assert_serves("old", "15")


def test_a_replica_that_does_not_leave_the_synchronous_set_is_started_with_its_data(world):
    world._replicate = lambda: None

    assert "still needed" in world.run(postgresql_requests.reinit("SQL", "NODE3"))["error"]["message"]
    world.assert_serves("old")
    assert not world.value("Discard")


@pytest.mark.parametrize(("waits", "status"), [(True, "succeeded"), (False, "rolled-back")])
def test_a_promotion_without_force_must_see_the_source_shut_down(waits, status):
    world = Promotion()
    world.is_quiet, world.accepts = not waits, ()

    assert world.run(postgresql_requests.promote("DR", waits))["status"] == status
    assert bool(world.value("Standby", "DR")) != waits


def test_the_error_of_a_job_has_no_secret(world):
    fail(world, "backup.create_stanza", message="the key correct-horse is wrong")

    row = world.run(postgresql_requests.setup_backups("SQL", secrets=["repo1-cipher-pass=correct-horse"]))

    assert "the key" in row["error"]["message"] and "correct-horse" not in str(row)


@pytest.mark.parametrize(
    "start",
    [
        postgresql_requests.restore("SQL"),
        postgresql_requests.restore("SQL", time="noon"),
        postgresql_requests.restore("SQL", xid=-1),
        postgresql_requests.restore("SQL", latest=True, repository="/r", options=["colour"]),
        postgresql_requests.restore("SQL", latest=True, into="COPY"),
        postgresql_requests.restore("SQL", latest=True, into="COPY", creation=new_groups("OTHER")),
        postgresql_requests.setup_backups("SQL", keep=0),
        postgresql_requests.upgrade("SQL", -18),
        postgresql_requests.adopt("NEW", "main", "192.0.2.60/24", new_groups("NEW")),
        postgresql_requests.follow("DR", new_groups("DR")),
        postgresql_requests.follow("DR", [("Group", "explode", [], {})], source="host=far"),
    ],
)
def test_bad_arguments_start_nothing(world, start):
    with pytest.raises(Failed) as refused:
        world.send(start)

    assert refused.value.code == "bad-argument"
    assert not world.access.config().operations


def test_a_backup_whose_node_is_lost_does_not_need_that_node_again(world, tmp_path):
    inquire = world.access.inquire
    world.access.inquire = lambda asked, nodes=(): (
        {nodes[0]: {"silent": "it is unreachable"}} if "start" in asked else inquire(asked, nodes)
    )

    with AdminServer(world.access, tmp_path / "s"):
        result = run_command(tmp_path, "postgresql", "backup", "SQL")

    assert result.exit_code == 1
    assert "has a primary on any node" in " ".join(result.output.split())


def current_step(world):
    operation = world.access.config().operations[-1]
    return [*(step.name for step in operation.steps), ""][operation.progress.position]


def record_position(world):
    """Leave the position in force, as a forced promotion does while the group has no owner."""
    config = world.access.config()
    history = WalHistory(position=WalPosition(system="1", timeline=1, offset=100))
    world.access._config = with_resources(config, [replace(config.resource_named("SQL Primary"), history=history)])


def required_position(world):
    history = world.access.config().resource_named("SQL Primary").history
    return history and history.position


@pytest.mark.parametrize(
    ("scenario", "start"),
    [
        (DatabaseScenario, RESTORE),
        (DatabaseScenario, postgresql_requests.upgrade("SQL", 18)),
        (RollbackOfUpgrade, postgresql_requests.roll_back_upgrade("SQL")),
    ],
)
def test_a_confirmation_without_effect_is_repeated(scenario, start):
    world = scenario()

    def lose_confirmations(driver, is_before):
        if current_step(world) in ("commit_exchange", "exchange_data"):
            record_position(world)

    assert world.finish(world.send(start)["number"], lose_confirmations)["status"] == "succeeded"
    assert required_position(world) is None


def test_data_that_were_promoted_meanwhile_are_not_confirmed_again(world):
    def promote(driver, is_before):
        if current_step(world) == "start_database" and not world.primary():
            record_position(world)
            world.disks["SQL"]["NODE2"].data = Data("restored")

    assert world.finish(world.send(RESTORE)["number"], promote)["status"] == "succeeded"
    assert len(world.events("copies.forced")) == 1


@pytest.mark.parametrize(
    "deletion",
    [
        api.resource.delete("SQL Primary"),
        api.cluster.change_many([*map(api.resource.delete, ("SQL Primary", "SQL IP")), api.group.delete("SQL")]),
        api.resource.rename("SQL Primary", "Other"),
        api.group.rename("SQL", "OTHER"),
    ],
)
def test_nothing_is_deleted_or_renamed_in_a_locked_group(world, deletion):
    number = run_until(world, RESTORE, "restore.install")

    with pytest.raises(Failed, match=r"Operation 1 \(restore of SQL\)"):
        world.send(deletion)

    assert world.finish(number)["status"] == "succeeded"


def crash_at(world, step, *, cancels=False):
    """Run a restore whose node crashes before a step. Return its row, and how long it has taken."""
    number, times_s = world.send(RESTORE)["number"], [0]

    def at_point(driver, is_before):
        if current_step(world) == step and world.access.config().node_named("NODE2").up:
            world.access.kill("NODE2")
        if cancels and times_s[-1] < 10 <= driver.now_s():
            world.send(api.operation.cancel(number))
        times_s.append(driver.now_s())

    return world.finish(number, at_point), max(times_s)


@pytest.mark.parametrize(("step", "status"), [("install_data", "rolled-back"), ("commit_exchange", "failed")])
def test_a_cancellation_ends_the_wait_for_a_node_as_its_limit_would(step, status):
    waited, waited_s = crash_at(DatabaseScenario(), step)
    cancelled, cancelled_s = crash_at(DatabaseScenario(), step, cancels=True)

    assert cancelled_s < 20 and waited_s >= 100
    assert cancelled["status"] == waited["status"] == status
    assert (cancelled["error"], cancelled["left_behind"]) == (waited["error"], waited["left_behind"])
    assert "Waiting for NODE2, for up to 300 s. To stop waiting: cluster operation cancel 1" in waited["lines"]
    assert ("SQL runs again on NODE1" in waited["error"]["message"]) == (status == "rolled-back")


def test_reinit_keeps_a_restored_backup_that_was_never_promoted(world):
    world.disks["SQL"]["NODE2"].data = Data("restored", is_promoted=False)
    world._replicate = lambda: None
    world.access.report_in_sync("SQL Primary", "NODE1", "NODE3")

    assert world.run(postgresql_requests.reinit("SQL", "NODE2"))["status"] == "succeeded"

    assert world.kept() == [[], ["restored"], []]
    assert world.disks["SQL"]["NODE2"].data is None and not world.value("Discard")


def test_an_undo_without_the_restoring_node_starts_the_readers_and_names_the_rebuild():
    world = DatabaseScenario(create_with_reader)
    crash_at(world, "commit_exchange", cancels=True)
    undo = postgresql_requests.undo_restore("SQL")

    assert "cluster postgresql rebuild SQL NODE2" in world.send(api.operation.preview(undo))["warnings"][-1]
    assert world.run(undo)["status"] == "succeeded"
    assert "SQL Read" in world.parts()["started_groups"]


def test_a_dismissed_restore_is_still_a_problem_with_both_commands(world):
    fail(world, "restore.set_aside")
    row = world.run(RESTORE)
    world.send(api.operation.cancel(row["number"]))

    for remedy in (row["left_behind"], problems(world)["operation-unfinished"]["next_step"]):
        assert "`cluster postgresql restore SQL --name point --node NODE2`" in remedy
        assert "`cluster postgresql restore SQL --undo`" in remedy


def test_a_failed_rollback_must_be_repeated_and_concerns_no_other_group():
    world = RollbackOfUpgrade()
    world.send(api.group.create("OTHER"))
    fail(world, "upgrade.exchange")
    world.run(world.start())

    problem = problems(world)["operation-unfinished"]
    assert problem["summary"] == "the rollback of the upgrade of SQL has not finished"
    assert "repeat the rollback with `cluster postgresql upgrade SQL --rollback`" in problem["next_step"]
    for group in ("SQL", "OTHER"):
        codes = [problem["code"] for problem in world.send(api.group.health(group))["problems"]]
        assert ("operation-incomplete" in codes) == (group == "SQL")


def test_a_new_stanza_needs_the_choice_of_encryption(world):
    def options():
        return world.access.config().resource_named("SQL Replica").private["BackupOptions"]

    assert refusal(world, postgresql_requests.setup_backups("SQL", stanza="new")).code == "encryption-not-chosen"
    assert world.run(postgresql_requests.setup_backups("SQL", keep=3))["status"] == "succeeded"

    world.run(postgresql_requests.setup_backups("SQL", stanza="clear", unencrypted=True))
    assert "repo1-cipher-type=none" in options()
    world.run(postgresql_requests.setup_backups("SQL", stanza="new", secrets=["repo1-cipher-pass=correct-horse"]))
    assert "repo1-cipher-type=aes-256-cbc" in options()


@pytest.mark.parametrize(("given", "stored"), [("", "sslmode=require"), ("sslmode=disable", "sslmode=disable")])
def test_a_new_source_needs_tls_unless_it_says_otherwise(world, given, stored):
    world.run(postgresql_requests.follow("DR", new_groups("DR"), source=f"host=far user=copies {given}".strip()))

    assert f"host=far user=copies {stored}" == world.value("Source", "DR")


@pytest.mark.parametrize(
    ("old", "new", "is_risky"),
    [
        ("", "host=a user=b", True),
        ("host=a user=b sslmode=require", "host=c user=b", True),
        ("host=a user=b sslmode=require", "host=a user=b sslmode=disable", False),
        ("host=a user=b", "host=c user=b", False),
        ("host=a user=b sslmode=require", "", False),
    ],
)
def test_leaving_sslmode_out_of_the_source_is_a_risk(old, new, is_risky):
    before = samples.resource("replica", "DR", type="PostgreSQL Copy", private={"Source": old})
    after = replace(before, private={"Source": new})
    found = verdicts(samples.cluster(samples.group("DR", 1), before), after, "Source")

    assert ["weakens-protection"] * is_risky == [verdict.risk_kind for verdict in found if verdict.kind == "risk"]
