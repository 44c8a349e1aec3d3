"""The NLB resource's private properties other than the parameters: interfaces, desired states and validation."""

from __future__ import annotations

import pytest

from clussvc.model.monitor_messages import PropertyValue
from clussvc.nlb.config.properties import claimed_addresses, properties_digest, read_properties, team_id
from clussvc.nlb.control import AdminState, HostAdminState, RuleAdminState
from clussvc.plugin.types.type_info import check_private, complete_private
from clussvc.resources.types.nlb.network_load_balancing import NetworkLoadBalancing

INFO = NetworkLoadBalancing.info


def values(**more: PropertyValue) -> dict[str, PropertyValue]:
    given: dict[str, PropertyValue] = {
        "ClusterIPAddress": "192.0.2.10",
        "HostParameters": ("NODE2 priority=2 state=stopped", "NODE1 priority=1"),
    }
    return complete_private(INFO, given | more)


def test_hosts_interfaces_and_desired_states_are_parsed() -> None:
    """Hosts are sorted by id, and names are case-insensitive. A host without a command has its initial state."""
    instance, problems = read_properties(
        values(
            Interface="eth0",
            HostInterfaces=("node2 eth1",),
            HostStates=("NODE1 drainstop", 'NODE1 drain "All 80-80 TCP"'),
        )
    )

    assert () == problems
    assert instance is not None
    assert ["NODE1", "NODE2"] == [host.node for host in instance.hosts]
    assert ("eth0", "eth1") == (instance.interface_on("NODE1"), instance.interface_on("NODE2"))
    wished = AdminState(host=HostAdminState.DRAINING, rules={"All 80-80 TCP": RuleAdminState.DRAINING})
    assert wished == instance.desired_state_of("node1")
    assert HostAdminState.STOPPED is instance.desired_state_of("NODE2").host
    assert HostAdminState.STARTED is instance.desired_state_of("NODE9").host
    assert None is instance.host("NODE9")


@pytest.mark.parametrize(
    ("more", "says"),
    [
        ({"Interface": "eth 0"}, "Interface is 'eth 0'"),
        ({"HostInterfaces": ("NODE1",)}, "HostInterfaces has 'NODE1'"),
        ({"FilterMode": "fast"}, "FilterMode is 'fast'; give auto, generic or native"),
        ({"HostStates": ("NODE1 explode",)}, "'NODE1 explode'"),
        ({"PortRules": ("All 80 TCP Multiple Single Equal timeout=20",)}, "timeout"),
        ({"MaskSourceMAC": 0}, "MaskSourceMAC"),
        ({"ClusterIPAddress": "224.0.0.1"}, "224.0.0.1"),
        ({"PortRules": ("All 80 TCP Multiple", "All 80 Both Single")}, "overlap"),
    ],
)
def test_invalid_properties_are_reported(more: dict[str, PropertyValue], says: str) -> None:
    """The resource type's own check, which runs on every change, reports them too."""
    instance, problems = read_properties(values(**more))

    assert None is instance
    assert says in " ".join(problems)
    found = check_private(INFO, values(**more)) or NetworkLoadBalancing.check(complete_private(INFO, values(**more)))
    assert says in " ".join(found)


def test_addresses_are_found_in_incomplete_properties() -> None:
    """Two resources must be comparable before either is complete."""
    given: dict[str, PropertyValue] = {
        "ClusterIPAddress": "192.0.2.10",
        "VirtualIPAddresses": ("192.0.2.11/24", "nonsense"),
    }

    assert {"192.0.2.10", "192.0.2.11"} == {str(each) for each in claimed_addresses(given)}
    assert {"192.0.2.10"} == {str(each) for each in claimed_addresses(given, primary=True)}
    assert "wall" == team_id({"TeamID": " Wall "})


def test_digest_depends_on_values_but_not_on_order() -> None:
    one = values(ClusterName="a")
    assert properties_digest(one) == properties_digest(dict(reversed(one.items())))
    assert properties_digest(one) != properties_digest(values(ClusterName="b"))
