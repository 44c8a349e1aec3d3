"""OCF agents in the status, the metrics and validation."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.metrics.replication import replication_families
from clussvc.diagnostics.assessment import Assessment
from clussvc.state.result import with_resources
from cluster_cli.output.overview import replication_of
from tests.unit.diagnostics.samples import MEMBER, healthy, report
from tests.unit.groups.test_promotion import world_of
from tests.unit.state.hooks import samples


def with_agent(config, name, **private):
    return with_resources(config, [replace(config.resources[name], type="OCF Agent", private=private)])


def row(config, name):
    return next(each for each in report(config)["groups"] if each["name"] == name)


def test_replicas_are_shown_as_candidates_without_a_sync_state():
    config = world_of({"NODE1": 1001, "NODE2": 1000, "NODE3": -1}).config

    expected = "NODE1 primary, NODE2 replica (candidate), NODE3 replica (not a candidate)"
    assert expected == replication_of(row(config, "COPIES"))
    summaries = {each["summary"] for each in report(config)["problems"]}
    assert {"MAIN has only 1 of 2 replicas to promote", "DB on NODE3 is not a candidate for promotion"} <= summaries
    families = replication_families(Assessment(config, MEMBER, 0), known=True)
    values = {each.name: [one.value for one in each.samples] for each in families}
    assert ([], [1, 1, 0]) == (values["clussvc_replica_in_sync"], values["clussvc_replica_candidate"])


def test_a_replica_that_has_not_reported_is_not_called_a_candidate():
    assert "NODE1 primary, NODE2 replica, NODE3 replica" == replication_of(row(world_of({}).config, "COPIES"))


@pytest.mark.parametrize(
    ("private", "expected"),
    [
        ({"Agent": "ocf:heartbeat:IPaddr2", "IP": "192.0.2.7"}, ["192.0.2.7"]),
        ({"Agent": "IPv6addr", "ipv6addr": "2001:db8::7"}, ["2001:db8::7"]),
        ({"Agent": "portblock", "ip": "192.0.2.7"}, []),
    ],
)
def test_a_group_shows_the_addresses_that_its_agents_add(private, expected):
    assert expected == row(with_agent(healthy(), "SITE", **private), "WEB")["addresses"]


def test_validation_reports_agents_that_cannot_replicate():
    def findings(config, name, agent, *meta):
        found = samples.findings(with_agent(config, name, Agent=agent, MetaAttributes=meta))
        return "".join(each.sentence for each in found)

    assert "no Leadership promotes it" in findings(healthy(), "SITE", "pgsqlms")
    assert "" == findings(healthy(), "SITE", "galera", "promotable=true")
    assert "" == findings(world_of({}).config, "DB", "pgsqlms")
    assert "set notify=true" in findings(world_of({}).config, "DB", "redis", "notify=false")
