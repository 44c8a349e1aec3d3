"""Address conflicts between IP Address resources, NLB virtual addresses and the nodes' own addresses."""

from __future__ import annotations

import pytest

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.state.updates import CreateGroup, CreateResource, SetGroupProperties, SetResourceProperties
from tests.unit.state.world import World, three_nodes

VIP, FARM = ResourceId("vip"), ResourceId("farm")
HOSTS = ("NODE1 priority=1", "NODE2 priority=2")


def balancing(**private: PropertyValue) -> dict[str, PropertyValue]:
    return {"ClusterIPAddress": "192.0.2.10", "HostParameters": HOSTS, **private}


def created(resource: str, type_: str, private: dict[str, PropertyValue]) -> CreateResource:
    return CreateResource(
        resource=ResourceId(resource), name=resource, type=type_, group=GroupId("g"), private=dict(private)
    )


@pytest.fixture
def world() -> World:
    """A group with an IP Address and an NLB cluster."""
    return three_nodes().do(
        CreateGroup(group=GroupId("g"), name="G"),
        created("vip", "IP Address", {"Address": "192.0.2.50", "SubnetMask": "24"}),
        created("farm", "Network Load Balancing", balancing()),
    )


@pytest.mark.parametrize(
    ("private", "whose"),
    [
        ({"ClusterIPAddress": "192.0.2.50"}, "'vip'"),
        ({"VirtualIPAddresses": ("192.0.2.51/24", "192.0.2.50/24")}, "'vip'"),
        ({"ClusterIPAddress": "192.0.2.1"}, "NODE1"),
    ],
)
def test_virtual_address_in_use_is_refused(world: World, private: dict[str, PropertyValue], whose: str) -> None:
    """The address belongs to an IP Address resource or to a node."""
    before = world.config
    refusal = world.send(SetResourceProperties(resource=FARM, private=private)).refusal

    assert refusal is not None
    assert ("address-in-use", 5057) == (refusal.code, refusal.status)
    assert whose in refusal.message
    assert before is not None
    assert world.config is not None
    assert before.resources == world.config.resources


def test_an_ip_address_cannot_take_a_virtual_one(world: World) -> None:
    """A second NLB cluster cannot take it either. Free addresses and a resource's own address are accepted."""
    taken = world.send(SetResourceProperties(resource=VIP, private={"Address": "192.0.2.10"})).refusal
    other = world.send(created("other", "Network Load Balancing", balancing())).refusal

    assert taken is not None
    assert "'farm'" in taken.message
    assert other is not None
    assert "address-in-use" == other.code
    world.do(
        SetResourceProperties(resource=VIP, private={"Address": "192.0.2.60"}),
        SetResourceProperties(resource=FARM, private={"ClusterIPAddress": "192.0.2.10"}),
    )


def test_instances_do_not_conflict_with_their_parent(world: World) -> None:
    """The instances in a parallel group inherit the address of their parent resource."""
    world.do(
        SetGroupProperties(group=GroupId("g"), common={"GroupType": "parallel"}, instances=True),
        SetResourceProperties(resource=FARM, private={"VirtualIPAddresses": ("192.0.2.11/24",)}),
    )

    assert world.config is not None
    copies = [each for each in world.config.resources.values() if each.instance_of == FARM]
    assert len(copies) == 3
    assert {("192.0.2.11/24",)} == {each.private["VirtualIPAddresses"] for each in copies}


def test_second_compare_and_set_on_the_same_state_is_refused(world: World) -> None:
    stop_1, stop_2 = ("NODE1 stop",), ("NODE2 stop",)
    first = SetResourceProperties(resource=FARM, private={"HostStates": stop_1}, expected_private={"HostStates": None})
    second = SetResourceProperties(resource=FARM, private={"HostStates": stop_2}, expected_private={"HostStates": None})
    world.do(first)
    refusal = world.send(second).refusal

    assert refusal is not None
    assert "property-changed" == refusal.code
    assert world.config is not None
    assert stop_1 == world.config.resources[FARM].private["HostStates"]
