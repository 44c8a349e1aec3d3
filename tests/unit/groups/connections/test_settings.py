"""The property ResetConnections, and the addresses that it selects."""

from dataclasses import replace
from ipaddress import ip_address

from clussvc.groups.tracked_addresses import tracked_addresses
from clussvc.model.properties.constants import PARALLEL_TYPE
from clussvc.model.states import ResourceState
from clussvc.resources.catalogue import built_in_declarations
from clussvc.resources.types.network.ipv6_address import IPv6Address
from clussvc.state.apply.resource_types import with_types
from clussvc.state.resources.mistakes import mistakes_of
from tests.unit.groups.samples import N1, N2, cluster, group, resource

VALUES = {"Address": "192.0.2.50", "SubnetMask": "24", "ResetConnections": 1}
IP = replace(resource("ip", "WEB"), type="IP Address", private=VALUES, state=ResourceState.ONLINE)
SERVER = resource("server", "WEB", depends_on=("ip",))


def config(*resources, **of_group):
    return with_types(cluster(replace(group("WEB", 1), **of_group), *resources), built_in_declarations())


def test_an_address_serves_once_its_server_is_online():
    ip = replace(IP, possible_owners=(N1, N2))
    starting, online = (
        tracked_addresses(config(ip, replace(SERVER, state=state)))[ip_address("192.0.2.50")]
        for state in (ResourceState.ONLINE_PENDING, ResourceState.ONLINE)
    )

    assert (N1, {N1, N2}, False, True) == (online.owner, online.candidates, starting.serves, online.serves)


def test_the_address_of_a_released_group_is_not_online():
    (tracked,) = tracked_addresses(config(IP, released=True)).values()

    assert (None, None, False) == (tracked.owner, tracked.online_since_ms, tracked.serves)


def test_other_addresses_are_not_tracked():
    assert not tracked_addresses(config(IP, group_type=PARALLEL_TYPE))
    assert not tracked_addresses(config(replace(IP, private={**VALUES, "ResetConnections": 0})))
    assert not tracked_addresses(config(replace(IP, private={"ResetConnections": 1})))


def test_the_property_is_doubtful_in_a_parallel_group():
    (parallel,) = mistakes_of(config(IP, group_type=PARALLEL_TYPE), IP, ["ResetConnections"])

    assert not parallel.certain and "parallel group" in parallel.reason
    assert not list(mistakes_of(config(IP), IP, ["ResetConnections"]))


def test_only_this_property_changes_without_a_restart():
    assert ["Address"] == IPv6Address.info.needing_restart(["ResetConnections", "Address"])
