"""DHCP Service with the real Kea and a real client."""

import re
from dataclasses import replace

import pytest

from clussvc.model.monitor_messages import OpenResource, ResourceLogged
from tests.adapters.resources.types.conftest import FIRST, needs, refusal

SCOPE = "10.77.0.0/24 10.77.0.120 - 10.77.0.129 routers=10.77.0.1"
real = needs(kea_dhcp4="kea-dhcp4-server", busybox="busybox-static")


def lease(site, card):
    site.run("ip", "link", "set", "client", "address", f"02:00:00:00:00:{card:02}")
    said = site.run("busybox", "udhcpc", "-fqn", "-i", "client", "-t", "30", "-T", "1", "-s", "true", check=False)
    found = re.search(rf"lease of 10.77.0.(\d+) obtained from {FIRST}", said)
    assert found, said
    return int(found[1])


@real
def test_leases_survive_a_kill_and_reservations_apply_online(site):
    server = site.online(site.resource("DHCP Service", Scopes=(SCOPE,)))
    assert [lease(site, 1), lease(site, 2)] == [120, 121]
    site.kill(server)
    site.online(server)
    assert [lease(site, 3), lease(site, 2)] == [122, 121]

    private = {**server.private, "Reservations": ("02-00-00-00-00-04 = 10.77.0.44",)}
    site.driver.send(OpenResource(spec=replace(server, private=private)))
    assert "reloaded without going offline" in site.driver.wait(ResourceLogged).text
    assert lease(site, 4) == 44
    site.offline(server)


@real
def test_an_error_of_kea_is_reported(site):
    assert "rooters" in site.fails(site.resource("DHCP Service", Scopes=("10.77.0.0/24 rooters=10.77.0.1",)))


@pytest.mark.parametrize(
    ("values", "said"),
    [
        ({"Scopes": ("10.77.0.0/24 10.78.0.1-10.78.0.9",)}, "not a range within"),
        ({"Scopes": ("10.77.0.120-10.77.0.129",)}, "write a scope such as"),
        ({"Scopes": (SCOPE, "10.77.0.0/16")}, "overlaps"),
        ({"Reservations": ("02:00:00:00:00:01=10.1.1.1",)}, "within a scope"),
        ({"Reservations": ("printer=10.77.0.9",)}, "must be like"),
        ({"Settings": "[1]"}, "write an object"),
    ],
)
def test_invalid_properties_are_refused(values, said):
    assert said in refusal("DHCP Service", **{"Scopes": (SCOPE,), **values})
