"""NLB hosts within the cluster: stop order, node drains, and port rules that are bound to a resource."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.checks.network.port_rule_references import refuse_if_followed
from clussvc.admin.handlers.base import Refused
from clussvc.groups.planning.drain import drain, resume
from clussvc.model.config import Config
from clussvc.model.facts.resources.details import Drained
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.objects.groups import Move
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.constants import PARALLEL_TYPE
from clussvc.model.resources.conditions import NOT_READY
from clussvc.model.states import MoveCause, ResourceState
from clussvc.nlb.balancers import unready_reason
from clussvc.nlb.config.properties import TYPE_NAME
from clussvc.state.apply.entry import config_after
from clussvc.state.instances import with_instances
from clussvc.state.updates import Rename
from tests.unit.groups.owner.test_sequencer import SQL, Bench
from tests.unit.groups.planning.test_drain import made
from tests.unit.groups.samples import N1, N2, N3, cluster, group, resource

PRIVATE = {
    "ClusterIPAddress": "192.0.2.10",
    "HostParameters": ("NODE1 priority=1", "NODE2 priority=2", "NODE3 priority=3"),
    "PortRules": ("All 80 TCP Multiple resource=web", "All 443 TCP Multiple resource=Web#2", "All 25 TCP Single"),
}


def member(name: str, *depends_on: str, **fields: object) -> Resource:
    made = Resource(id=ResourceId(name), name=name, type="Generic Application", group=SQL, persistent_state=True)
    return replace(made, depends_on=tuple(map(ResourceId, depends_on)), **fields)


@pytest.mark.parametrize(("farm_needs", "web_needs"), [((), ()), (("web",), ()), ((), ("farm",))])
def test_a_draining_host_stops_before_its_server_whatever_the_dependencies(farm_needs, web_needs) -> None:
    bench = Bench(member("farm", *farm_needs, type=TYPE_NAME, private={"DrainSeconds": 8}), member("web", *web_needs))
    bench.step()
    bench.online(*(("web", "farm") if farm_needs else ("farm", "web")))
    bench.group = replace(bench.group, move=Move(to=None, cause=MoveCause.NODE_STOPPING, because="maintenance"))

    assert ["offline farm"] == bench.step()
    assert [] == bench.step()
    assert ["offline web"] == bench.offline("farm")
    bench.offline("web")
    assert bench.last.released


def farm() -> Config:
    """Return a cluster in which a parallel group with a host and a server is online on all three nodes."""
    base = replace(group("FARM", None), group_type=PARALLEL_TYPE)
    config = cluster(base, replace(resource("LB", "FARM"), type=TYPE_NAME, private=PRIVATE), resource("Web", "FARM"))
    config = with_instances(config)[0]
    config = made(config, drain(config, config.nodes[N1]).update)
    config = made(config, resume(config, config.nodes[N1]))
    online = {
        key: replace(each, state=ResourceState.ONLINE, persistent_state=True) if each.instance_of else each
        for key, each in config.resources.items()
    }
    return replace(config, resources=online)


def hosts(config: Config) -> set[int]:
    return {each.owned for each in config.groups.values() if each.instance_of is not None and each.owned is not None}


def test_drained_node_releases_its_host_until_resumed_except_the_last_host() -> None:
    config = farm()
    for node in (N3, N2):
        config = made(config, drain(config, config.nodes[node]).update)
    assert {N1} == hosts(config)
    last = drain(config, config.nodes[N1])
    assert "it is the last load-balancing host that serves clients" in dict(last.stay).values()

    config = made(config, last.update, resume(config, config.nodes[N3]))
    assert {N1, N3} == hosts(config)


def test_rules_follow_a_renamed_resource() -> None:
    config = farm()
    refused = config_after(config, Rename(kind="resource", id=config.resource_named("Web").id, name="LB"), N1, 0)
    assert config.resources == refused.resources
    config = made(config, Rename(kind="resource", id=config.resource_named("Web").id, name="My Site"))

    first, second, third = config.resource_named("LB#1").private["PortRules"]
    assert "My Site" in first and "My Site#2" in second
    assert "All 25 TCP Single" == third
    with pytest.raises(Refused, match="'All 80-80 TCP' of 'LB', 'All 443-443 TCP' of 'LB'"):
        refuse_if_followed(config, config.resource_named("My Site"))
    refuse_if_followed(config, config.resource_named("LB"))


@pytest.mark.parametrize(("farm_needs", "web_needs"), [((), ()), (("web",), ()), ((), ("farm",))])
def test_a_server_stops_while_the_host_still_passes_connections_that_outlast_the_drain(farm_needs, web_needs) -> None:
    bench = Bench(member("farm", *farm_needs, type=TYPE_NAME), member("web", *web_needs))
    bench.step()
    bench.online(*(("web", "farm") if farm_needs else ("farm", "web")))
    bench.group = replace(bench.group, move=Move(to=None, cause=MoveCause.NODE_STOPPING, because="maintenance"))
    assert ["offline farm"] == bench.step()

    host = ResourceId("farm")
    drained = ResourceReported(
        resource=host, epoch=bench.group.epoch, state=ResourceState.OFFLINE_PENDING, detail=Drained()
    )
    bench.sequencer.handle_report(drained, member("farm", type=TYPE_NAME), 0)

    assert ["offline web"] == bench.step()
    bench.offline("web")
    assert not bench.last.released
    bench.offline("farm")
    assert bench.last.released


def changed(config: Config, name: str, **fields: object) -> Config:
    resource = replace(config.resource_named(name), **fields)
    return replace(config, resources={**config.resources, resource.id: resource})


def test_a_host_learns_that_a_server_with_a_readiness_check_is_not_ready() -> None:
    config = changed(farm(), "Web#1", state=ResourceState.ONLINE_PENDING)
    first, second = config.resource_named("LB#1"), config.resource_named("LB#2")
    assert "" == unready_reason(config, first)

    config = changed(config, "Web#1", private={"ReadinessCheck": "tcp://localhost:80"})

    assert "'Web#1' is not ready" in unready_reason(config, first)
    assert "" == unready_reason(config, second)
    assert "" == unready_reason(changed(config, "Web#1", state=ResourceState.ONLINE), first)


def test_a_server_that_stops_being_ready_gets_no_clients_unless_none_is_ready() -> None:
    unready = {"private": {"ReadinessCheck": "tcp://localhost:80"}, "warnings": {NOT_READY: "it is not ready"}}
    config = changed(farm(), "Web#1", **unready)
    host = config.resource_named("LB#1")

    assert "'Web#1' is not ready" in unready_reason(config, host)
    assert "" == unready_reason(changed(changed(config, "Web#2", **unready), "Web#3", **unready), host)
