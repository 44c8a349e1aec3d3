"""Addresses whose prefix would cut a node off from its peers are refused when they are typed."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.networks import peer_addresses
from clussvc.model.objects.networks import Interface
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.apply.resource_types import with_types
from clussvc.state.resources.mistakes import mistakes_of
from tests.unit.groups.samples import N1, N2, cluster, group, node, resource
from tests.unit.state.hooks.samples import refusals

ROUTED = cluster(
    *(
        replace(
            node(number),
            addresses=(f"10.77.{number}.11",),
            interfaces=(Interface(position=0, address=f"10.77.{number}.11", prefix=24, adapter="eth0"),),
        )
        for number in (1, 2)
    ),
    group("WEB", 1),
)
FORCED = replace(
    resource("IP", "WEB"), type="IP Address", private={"Address": "10.77.1.201", "SubnetMask": "24", "Network": "eth0"}
)


def test_an_address_cannot_be_forced_onto_a_node_outside_the_subnet_of_its_peers() -> None:
    (refusal,) = refusals(ROUTED, FORCED, "Address")

    assert "NODE2 is not in the subnet 10.77.1.0/24, so 10.77.1.201/24 would cut it off from NODE1" in refusal
    assert (("NODE1", "10.77.1.11"),) == peer_addresses(ROUTED, FORCED, N2)


def test_both_remedies_and_a_subnet_without_nodes_are_accepted() -> None:
    assert not refusals(ROUTED, replace(FORCED, possible_owners=(N1,)), "Address")
    for change in ({"Network": ""}, {"Address": "10.77.9.201"}):
        assert not refusals(ROUTED, replace(FORCED, private={**FORCED.private, **change}), *change)


def test_a_host_prefix_and_a_probe_port_are_accepted() -> None:
    routed = replace(FORCED, private={**FORCED.private, "SubnetMask": "32", "ProbePort": 9000})
    config = with_types(ROUTED, built_in_declarations())

    assert not refusals(config, routed, "SubnetMask")
    assert not list(mistakes_of(config, routed))
