"""The figures of PostgreSQL replicas in status, health, metrics and health checks."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from clussvc.admin.metrics.replication import replication_families
from clussvc.admin.views.health import database_reports
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.rules.databases.replication import replications
from clussvc.diagnostics.status.report import group_report
from clussvc.groups.replica_users import reads_delayed_replica
from clussvc.groups.server_identity import server_identity
from clussvc.model.facts.replicas.statuses import NotStreaming
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.states import HealthFault, ResourceState
from clussvc.model.view import Channel, DisksView, LinkFault
from clussvc.plugin.commands.output.databases import summary
from clussvc.resources.manifests import PACKAGES
from clussvc.resources.types.postgresql.exporter import metrics as database_families
from clussvc.resources.types.postgresql.exporter.health_check import database_health
from clussvc.state.result import with_resources
from clussvc.state.updates import NodeDown
from cluster_cli.main import main
from tests.cli.syntax.test_aliases import access, cluster  # noqa: F401
from tests.unit.diagnostics.samples import ISOLATED, MEMBER, after

# ruff: noqa: F811 -- the imported fixtures are parameters

PRIMARY = {"in_recovery": 0, "server_version": 170_004, "archive_backlog": 3, "archive_backlog_age_s": 120}
LAGGING = {"in_recovery": 1, "streaming": 1, "receive_lag_bytes": 0, "receive_lag_ms": 0}
LAGGING |= {"replay_lag_bytes": 2_048, "replay_lag_ms": 3_000}


@pytest.fixture
def config(access, cluster):
    """A database with its primary on NODE1, and with NODE3 out of sync."""
    values = "address=192.0.2.50/24", "read=192.0.2.51/24"
    cluster("group", "SQL", "/create", "/node:NODE1", "/template:postgresql-ha", *values)
    cluster("group", "SQL", "/online:NODE1")
    return changed(access.config(), "SQL Primary", in_step=(1, 2))


def changed(config, name, values=None, **fields):
    base = config.resource_named(name)
    members = (each for each in config.resources.values() if base.id in (each.id, each.instance_of))
    return with_resources(
        config, [replace(one, private={**one.private, **(values or {})}, **fields) for one in members]
    )


def figures(config, *by_node):
    replicas = replications(config)[0].replicas
    return {(each.node.id, each.resource.id): own for each, own in zip(replicas, by_node, strict=False)}


def assessed(config, *by_node, view=MEMBER):
    reports = database_reports(PACKAGES)
    return Assessment(config, view, 10_000_000, figures=figures(config, *by_node), database_reports=reports)


def line(found):
    return summary(group_report(found, found.config.group_named("SQL"))["database"])


def samples(found, name):
    families = (*database_families(found), *replication_families(found, known=found.is_current))
    return [one.value for each in families if each.name == f"clussvc_{name}" for one in each.samples]


def codes(config):
    return {each.code for each in assessed(config).problems}


def test_backups_lag_and_clone_progress_are_shown(config):
    config = changed(config, "SQL Replica", {"BackupStanza": "sql", "RemoteApply": 1})
    config = changed(config, "SQL Primary", {"SynchronousCount": 1, "Strict": 1})
    config = changed(config, replications(config)[0].replicas[2].resource.name, state=ResourceState.ONLINE_PENDING)
    measured = PRIMARY | {"last_backup_s": 2_800}, LAGGING, {"clone_percent": 42}
    assert line(found := assessed(config, *measured)) == (
        "NODE1 primary, NODE3 cloning 42%, NODE2 in sync (replay lag 2KiB/3 s); synchronous (any 1, strict, "
        "remote_apply); last backup: 2 h ago; archive backlog: 3 files, up to 2 min old"
    )
    names = "replica_clone_ratio", "replica_replay_lag_seconds", "postgresql_last_backup_timestamp_seconds"
    assert [samples(found, each) for each in names] == [[0.42], [3], [2_800]]
    assert not any(samples(assessed(config, *measured, view=ISOLATED), each) for each in names)


@pytest.mark.parametrize(
    "values", [{"Delays": ("NODE3=60",)}, {"NeverSynchronous": ("NODE3",)}, {"NeverPromoted": ("NODE3",)}]
)
def test_a_deliberately_excluded_replica_is_a_problem_only_if_it_should_stream(config, values):
    assert "replication-degraded" in codes(config)
    config = changed(config, "SQL Replica", values)
    assert not codes(config)
    assert samples(assessed(config), "sync_replicas_wanted") == [1]
    assert reads_delayed_replica(config, config.resource_named("SQL Reader"), 3) == ("Delays" in values)
    config = changed(config, "SQL Primary", standings=(ReplicaStatus(node="NODE3", fitness=0, words=NotStreaming()),))
    assert codes(config) == (set() if "Delays" in values else {"replica-not-streaming"})


def test_strict_mode_without_a_replica_is_a_failure(config):
    assert assessed(changed(config, "SQL Primary", {"Strict": 1}, in_step=(1,))).health.value == "failed"


def test_a_standby_cluster_has_no_primary(config):
    config = changed(changed(config, "SQL Replica", {"Standby": 1}), "SQL Primary", in_step=())
    assert not codes(config)
    assert line(assessed(config)) == "NODE1 standby, NODE2 standby, NODE3 standby; standby cluster"
    assert samples(assessed(config), "replica_primary") == [0, 0, 0]
    for role, status in (("primary", 503), ("replica", 200)):
        assert database_health(config, MEMBER, figures(config, LAGGING), f"SQL/{role}", "").status == status


def test_health_checks(config):
    def statuses(target, measured=(PRIMARY, LAGGING, LAGGING), view=MEMBER):
        path, _, query = target.partition("?")
        views = (replace(view, node=each) for each in (1, 2, 3))
        return [database_health(config, each, figures(config, *measured), path, query).status for each in views]

    assert statuses("SQL/primary") == statuses("sql/read-write") == statuses("SQL/leader") == [200, 503, 503]
    assert statuses("SQL/replica") == statuses("SQL%20Replicas/replica?lag=2kB&lag=3s") == [503, 200, 200]
    assert statuses("SQL/read-only?lag=2047") == statuses("SQL/read-only?lag=1MB&lag=2999ms") == [200, 503, 503]
    assert (statuses("SQL/sync"), statuses("SQL/async")) == ([503, 200, 503], [503, 503, 200])
    unfit = LAGGING, {"in_recovery": 1, "streaming": 0}, LAGGING | {"delay_ms": 1}
    assert statuses("SQL/read-only", unfit) == statuses("SQL/read-only", ()) == [503] * 3
    assert statuses("SQL/read-only", view=ISOLATED) == [503] * 3
    for query in ("lag=", "lag=-1", "lag=1m", "lag=-1s", "lag=0.5ms", "lga=1", f"lag={'9' * 5_000}"):
        assert statuses(f"SQL/replica?{query}") == [400] * 3
    assert statuses("SQL/boss") == statuses("NONE/primary") == statuses("SQL%20Read/replica") == [404] * 3


def test_the_status_command_shows_missing_figures_as_unknown(config, access, cluster):
    access.figures = lambda _nodes: figures(config, PRIMARY, LAGGING)
    nodes = json.loads(cluster("postgresql", "status", "SQL", "--output", "json"))["nodes"]
    assert [(each["state"], each["replay_lag_ms"]) for each in nodes] == [
        ("running", None),
        ("streaming", 3_000),
        ("unknown", None),
    ]
    assert all(each in cluster("postgresql", "status", "SQL Replicas") for each in (" 17.4 ", " 2KiB/3 s ", "3 files"))


def test_the_guarantee_with_same_site_is_limited_to_the_site(config, cluster):
    for node, site in (("NODE1", "North"), ("NODE2", "North"), ("NODE3", "South")):
        cluster("node", "set", node, f"Site={site}")

    shown = cluster("postgresql", "durability", "SQL", "--same-site", "--force", "--no-wait")

    assert "A failover within the site loses no acknowledged commit." in shown


@pytest.mark.parametrize(
    ("fault", "remedy"),
    [
        ({"links": (LinkFault(sender=3, receiver=1, channel=Channel.CONNECTION, duration_ms=9_000),)}, "links"),
        ({"disks": DisksView(faults={3: HealthFault.STUCK})}, "disk problem"),
    ],
)
def test_nobody_is_told_to_start_a_node_that_runs(config, fault, remedy):
    incarnation, version = config.nodes[3].incarnation, config.voters_version
    config = after(config, NodeDown(node=3, incarnation=incarnation, voters_version=version, because="it left"))
    everyone = frozenset(config.nodes)

    problems = str(assessed(config, view=replace(MEMBER, running=everyone, heard=everyone, **fault)).problems)

    assert f"the {remedy} of NODE3. Its replica" in problems
    assert not [wrong for wrong in ("Start NODE3", "NODE3 is down", "power") if wrong in problems]


def test_the_default_mode_does_not_read_as_the_state_of_the_replicas(config):
    assert line(assessed(config)).endswith("; synchronous (waits for the in-sync replicas, strict)")


@pytest.mark.parametrize("template", ["postgresql-ha", "mariadb-ha"])
@pytest.mark.parametrize("nodes", [2, 3])
def test_creation_says_that_one_of_two_nodes_commits_alone(access, cluster, tmp_path, template, nodes):
    access._config = replace(access.config(), nodes=dict([*access.config().nodes.items()][:nodes]))
    runner = CliRunner(env={"CLUSSVC_SOCKET": str(tmp_path / "admin.sock")})

    result = runner.invoke(main, ["group", "create", "SQL", "--template", template, "address=192.0.2.50/24"])

    assert (0, nodes == 2) == (result.exit_code, "commits alone" in result.output), result.output


def test_a_replicas_certificate_names_its_node_and_the_addresses_of_writers_and_readers(config):
    replica = next(resource for resource in config.resources.values() if resource.instance_of is not None)

    identity = server_identity(config, replica, 2)

    assert ("node2", *config.nodes[2].addresses, "192.0.2.50", "192.0.2.51") == identity.hosts
