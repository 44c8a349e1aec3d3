"""Addresses whose prefix would cut a node off from its peers are refused when they are typed."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin.checks.network.addresses import address_refusal
from clussvc.groups.networks import peer_addresses
from clussvc.model.config import Interface
from clussvc.resources.probe_ports import probe_port_mistakes
from tests.unit.groups.samples import N1, N2, cluster, group, node, resource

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
    refusal = address_refusal(ROUTED, FORCED)

    assert refusal is not None
    assert "NODE2 is not in the subnet 10.77.1.0/24, so 10.77.1.201/24 would cut it off from NODE1" in refusal.message
    assert (("NODE1", "10.77.1.11"),) == peer_addresses(ROUTED, FORCED, N2)


def test_both_remedies_and_a_subnet_without_nodes_are_accepted() -> None:
    assert address_refusal(ROUTED, replace(FORCED, possible_owners=(N1,))) is None
    for change in ({"Network": ""}, {"Address": "10.77.9.201"}):
        assert address_refusal(ROUTED, replace(FORCED, private={**FORCED.private, **change})) is None


def test_a_host_prefix_and_a_probe_port_need_level_2() -> None:
    """Older nodes would accept the change, and then fail to start the address."""
    routed = replace(FORCED, private={**FORCED.private, "SubnetMask": "32", "ProbePort": 9000})
    for level, is_refused in ((1, True), (2, False)):
        config = replace(ROUTED, level=level)

        assert (address_refusal(config, routed) is not None) == is_refused
        assert [each.name for each in probe_port_mistakes(config, routed)] == ["ProbePort"] * is_refused
