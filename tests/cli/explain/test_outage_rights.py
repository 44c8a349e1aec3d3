"""What the roles and the metrics get from the outage table."""

import pytest

from clussvc.admin.metrics.availability import AvailabilityCache, availability_families
from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.admin.roles import Caller, Role
from clussvc.admin.visibility.output import AccessWithoutOutput
from clussvc.admin.visibility.token_access import TokenAccess
from clussvc.model.facts.resources.causes import ProcessExited, WithOutput
from clussvc.model.facts.texts import facts_of
from clussvc.model.outages.table import OutageQuery
from clussvc.model.states import ResourceState
from clussvc.state.updates import ReportStates, ResourceFailure, ResourceStatus
from tests.cli.configuration.test_restore import APPLICATION, cluster
from tests.cli.fake_access import START_MS

__all__ = ["cluster"]


@pytest.fixture
def access(cluster):
    """APP of WEB and TILL of SHOP have each failed once, after printing their name."""
    cluster(
        "group SHOP /create", f"res TILL /create /group:SHOP {APPLICATION}", "group SHOP /online", "group WEB /online"
    )
    for name in ("APP", "TILL"):
        resource = cluster.resource(name)
        detail = WithOutput(error=ProcessExited(pid=7, program="app", status=3), output=f"printed-by-{name}")
        failures = (ResourceFailure(resource=resource.id, detail=detail, count=1, ago_ms=500),)
        owner = cluster.access.config().groups[resource.group].owned
        lines = (ResourceStatus(resource=resource.id, state=ResourceState.ONLINE),)
        report = ReportStates(node=owner, incarnation=1, lines=lines, failures=failures, ages_ms={resource.id: 0})
        assert cluster.access.execute(report) is None
    return cluster.access


def shown(access, **query):
    table = access.outages(OutageQuery(**query))
    return f"{table} {facts_of(table)}"


def test_the_role_read_only_gets_the_outages_without_output(access):
    assert "printed-by-APP" in shown(access)
    limited = shown(AccessWithoutOutput(access))
    assert "exit status 3" in limited and "printed-by" not in limited


def test_a_deploy_token_gets_only_the_outages_of_its_groups(access):
    web, shop = (access.config().group_named(name).id for name in ("WEB", "SHOP"))
    token = TokenAccess(access, Caller(who="ci", role=Role.READ_ONLY, deploys=frozenset({web})))
    assert "printed-by-APP" in shown(token)
    for query in ({}, {"subjects": (shop,), "parents": (shop,)}, {"with_texts": False}):
        assert not any(word in shown(token, **query) for word in ("SHOP", "TILL", shop))


def test_the_metrics_have_the_downtime_of_each_group(access):
    figures = AvailabilityCache(access).figures(START_MS + 3_600_000)
    families = availability_families(FamilyBuilder("DEMO"), figures)
    samples = [sample for family in families for sample in family.samples if sample.labels["group"] == "WEB"]
    values = {(sample.name, sample.labels.get("type")): sample.value for sample in samples}
    assert (1, 0.5) == (values["clussvc_group_outages", None], values["clussvc_group_downtime_seconds", "unplanned"])
    assert 0.999 < values["clussvc_group_availability_ratio", None] < 1
