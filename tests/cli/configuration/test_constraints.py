"""Group dependencies, limits and disabled resources in documents, backups, undo, and commands of several steps."""

from __future__ import annotations

import pytest
import yaml

from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.document import document_of
from clussvc.admin.metrics.status import health_families
from clussvc.admin.restore import steps
from clussvc.admin.views.health import assess
from clussvc.model.facts.outages import StoppedToMove
from clussvc.model.outages.table import OutageQuery
from clussvc.state.updates import RestartResources, SetResourceProperties
from cluster_cli.commands.administration.configuration import NOTHING_CHANGED
from tests.cli.configuration.test_restore import APPLICATION, cluster
from tests.cli.configuration.test_undo import CANCELLED, CONFLICT, made

__all__ = ["cluster"]


@pytest.fixture
def shop(cluster):
    """WEB on NODE1 depends on DB on NODE2, and both are online."""
    cluster.access.planned = True
    cluster("group DB /create /node:NODE2", f"res SQL /create /group:DB {APPLICATION}")
    cluster(f"res IP /create /group:WEB {APPLICATION}", "res APP /adddep:IP")
    cluster("group WEB /adddep:DB", "group WEB /online")
    return cluster


def exported(cluster):
    return document_of(cluster.access.config())


def apply(cluster, document, options=""):
    """Apply a document, and check that applying it again changes nothing."""
    line = f"/apply:{cluster.file(yaml.safe_dump(document, sort_keys=False))} /yes {options}"
    cluster(line)
    cluster(line, status=NOTHING_CHANGED & 0xFF)


def add_parallel(cluster, name):
    cluster(f"group {name} /create /prop GroupType=parallel", f"res {name}1 /create /group:{name} {APPLICATION}")
    cluster(f"group {name} /online")


@pytest.mark.parametrize("changes_per_step", [1, 500])
def test_a_document_reverses_a_dependency_and_names_a_later_group(shop, monkeypatch, changes_per_step):
    monkeypatch.setattr(steps, "CHANGES_MAX", changes_per_step)
    database = {"firmdependencies": "web", "SoftDependencies": "a, b", "FailoverFollows": "a, b"}
    apply(shop, {"groups": {"DB": database, "WEB": {"FirmDependencies": None}, "a, b": {}}})
    assert (("WEB", "a, b"), ()) == (shop.group("DB").provider_names, shop.group("WEB").provider_names)
    assert "a, b" == shop.group("DB").failover_follows


def test_pruning_a_provider_does_not_interrupt_its_former_dependent(shop):
    document, epoch = exported(shop), shop.group("WEB").epoch
    del document["groups"]["DB"]
    assert "FirmDependencies of 'WEB'" in shop(f"/apply:{shop.file(yaml.safe_dump(document))} /prune /yes", status=87)
    document["groups"]["WEB"]["FirmDependencies"] = []
    apply(shop, document, "/prune")
    assert (None, epoch) == (shop.group("DB"), shop.group("WEB").epoch)


def test_pruned_groups_return_from_a_backup_and_by_rollback(shop):
    add_parallel(shop, "POOL")
    shop("group POOL /adddep:WEB", "group DB /prop FailoverFollows=WEB")
    cursor = made(shop, "group WEB /prop Uses=slots=1")
    before, backup = exported(shop), shop.backup()
    for source in (backup, cursor):
        shop("group DB /rename:STORE", f"/restore:{source} /yes")
        assert before == exported(shop)
        shop("group DB /rename:STORE")
        apply(shop, {"groups": {"Cluster Group": {}}}, "/prune")
        assert 1 == len(shop.access.config().groups)
        shop(f"/restore:{source} /yes")
        assert before == exported(shop)


def test_amounts_may_be_a_mapping(shop):
    apply(shop, {"nodes": {"NODE1": {"Limits": {"slots": 2, "memory": 64}}}, "groups": {"WEB": {"Uses": {"slots": 1}}}})
    assert ("slots=2", "memory=64") == shop.access.config().node_named("NODE1").limits
    assert ("slots=1",) == shop.group("WEB").uses


def test_editing_enabled_in_an_export_is_enough(shop):
    document = exported(shop)
    for enabled in (0, 1):
        document["groups"]["WEB"]["Resources"]["IP"]["Enabled"] = enabled
        apply(shop, document)
        assert [enabled] * 2 == [shop.resource(each).state.value == "Online" for each in ("IP", "APP")]


def test_each_change_is_undone_exactly(shop):
    shop("group WEB /prop FailoverFollows=DB")
    before = exported(shop)
    for line in (
        "group WEB /removedep:DB",
        "group WEB /adddep:DB /local /soft",
        "group DB /rename:STORE",
        "res IP /disable",
        "node NODE1 /prop Limits=slots=2",
        "group WEB /delete /withresources",
    ):
        shop(f"/undo:{made(shop, line)} /yes")
        assert before == exported(shop), line


def test_undo_keeps_later_dependencies_and_follows_renames(shop):
    removal, creation = made(shop, "group WEB /removedep:DB"), made(shop, "group MQ /create")
    shop("group WEB /adddep:MQ /yes", "group DB /rename:STORE", f"/undo:{removal} /yes")
    assert ("MQ", "STORE") == shop.group("WEB").firm_dependencies
    assert "added to FirmDependencies of WEB later" in shop(f"/undo:{creation} /yes", status=CONFLICT)


def test_a_parallel_provider_keeps_its_resources_when_its_deletion_is_refused(shop):
    add_parallel(shop, "POOL")
    shop("group WEB /adddep:POOL /soft")
    assert "SoftDependencies of WEB" in shop("group POOL /delete /withresources", status=5001 & 0xFF)
    assert shop.resource("POOL1") is not None


def test_a_rolling_restart_ends_when_a_dependent_does_not_return(shop):
    add_parallel(shop, "POOL")
    add_parallel(shop, "FRONT")
    shop("group FRONT /adddep:POOL /local", "group POOL /restart")
    restarts, execute = [], shop.access.execute

    def fail_after_a_restart(update, **options):
        restarts.extend(part for part in getattr(update, "updates", ()) if isinstance(part, RestartResources))
        shop.access.failing = {"FRONT1#1", "FRONT1#2", "FRONT1#3"} if restarts else set()
        return execute(update, **options)

    shop.access.execute = fail_after_a_restart
    assert "remaining instances were not restarted" in shop("group POOL /restart /wait:0", status=5038 & 0xFF)
    assert 1 == len(restarts)


def test_a_dependent_does_not_start_a_database_that_is_being_restored(cluster):
    cluster("group PG /create /template:postgresql-ha address=10.0.0.70/24 folder=/srv/pg", "group WEB /adddep:PG")
    replica = next(each for each in cluster.access.config().resources.values() if each.type == "PostgreSQL Copy")
    state = {"State.Restore": '{"phase": "exchange"}'}
    assert cluster.access.execute(SetResourceProperties(resource=replica.id, private=state)) is None
    assert "but the restore of PG has not finished" in cluster("group WEB /online", status=5023 & 0xFF)
    assert not cluster.group("PG").persistent_state


def test_the_outage_of_a_dependent_is_planned_only_if_that_of_its_provider_is(shop):
    shop("group DB /moveto:NODE3")
    shop.access.kill("NODE3")
    rows = shop.access.outages(OutageQuery(subjects=(shop.group("WEB").id,))).rows
    assert [(StoppedToMove, True), (StoppedToMove, False)] == [
        (type(row.outage.cause), row.outage.planned) for row in rows
    ]
    assert "it depends on DB" in shop("explain WEB /last")


def test_an_outdated_rebalance_is_refused(shop):
    shop("group DB /setowners:NODE3")
    with connect(None, socket_path=shop.socket) as client, pytest.raises(CommandRefused) as refused:
        client.change("Group", "rebalance", {"DB": "NODE1"})
    assert ("plan-changed", 2) == (refused.value.report.code, shop.group("DB").owned)


def test_metrics_show_capacity_and_blocked_groups(shop):
    def gauges():
        found = {
            family.name.removeprefix("clussvc_"): [(*[*one.labels.values()][1:], one.value) for one in family.samples]
            for family in health_families(assess(shop.access, shop.access.config(), shop.access.view()))
        }
        return found["node_limit"], found["node_usage"], dict(found["group_blocked"])["WEB"]

    shop("node NODE1 /prop Limits=slots=2", "group WEB /prop Uses=slots=1 StrictAntiAffinity=web")
    assert ([("NODE1", "slots", 2)], [("NODE1", "slots", 1)], False) == gauges()
    shop("group DB /offline")
    assert ([("NODE1", "slots", 2)], [("NODE1", "slots", 0)], True) == gauges()


def test_an_attribute_change_that_stops_a_group_is_guarded_and_explained(shop):
    shop("node NODE2 /setattribute:s=ssd", "node NODE2 /setattribute:rack=1", "group DB /prop NodeConditions=s=ssd")
    for change in ("/setattribute:s=hdd", "/deleteattribute:s", "/setattribute:s=hdd /transient"):
        assert "DB would stop" in shop(f"node NODE2 {change}", status=CANCELLED)
    shop("node NODE2 /setattribute:s=hdd /yes", "node NODE2 /setattribute:s=tape /transient")
    for name in ("DB", "WEB", "SQL"):
        text = shop(f"explain {name} /changes")
        assert "hdd" in text and "transient attributes of node NODE2" in text and "rack" not in text


def test_a_promotable_agent_applies_timeouts_without_a_restart(cluster):
    cluster("group R /create", "group R /prop GroupType=parallel")
    cluster('res AGENT /create /group:R /type:"OCF Agent" /priv Agent=ocf:test:none', "group R /online")
    cluster("res LEAD /create /group:WEB /type:Leadership /priv Of=AGENT")
    assert "applies MonitorTimeout now" in cluster("res AGENT /priv MonitorTimeout=9000")
