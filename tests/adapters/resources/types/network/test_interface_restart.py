"""An address survives a restart of its interface, in any order of the steps."""

from dataclasses import replace

import pytest

from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import spec, wait_until
from tests.adapters.resources.types.network import test_ip_address
from tests.adapters.resources.types.network.test_ip_address import cabled, ip

pytestmark = [pytest.mark.suite("adapters"), *test_ip_address.pytestmark]

BOTH = (
    spec("four", "IP Address", Address="10.77.0.100", SubnetMask="24"),
    spec("six", "IPv6 Address", Address="fd77::100", PrefixLength=64),
)
STEPS = {
    "flush": ["address flush dev eth0"],
    "down": ["link set eth0 down"],
    "add": ["address replace 10.77.0.1/24 dev eth0", "address replace fd77::1/64 dev eth0 nodad"],
    "up": ["link set eth0 up"],
}
ORDERS = ("flush down add up", "flush down up add", "down flush add up", "down flush up add", "down up add")


@pytest.mark.parametrize("peer", ["10.77.0.2", "127.0.0.2"], ids=["one network", "two networks"])
def test_a_restart_is_no_failure_but_a_lasting_shutdown_is(tmp_path, peer):
    def run(order):
        for line in (line for step in order.split() for line in STEPS[step]):
            ip("-n", cable.here, *line.split())

    def is_restored():
        shown = ip("-n", cable.here, "address", "show", "eth0")
        return all(text in shown for text in ("10.77.0.100/", "fd77::100/", "state UP"))

    def failures():
        return [each for each in cable.driver.received(ResourceReported) if each.state is ResourceState.FAILED]

    with cabled(tmp_path, ("10.77.0.1/24",), hang_ms=60_000) as cable:
        ip("-n", cable.here, "link", "set", "lo", "up")
        run("add")
        for resource in BOTH:
            assert (
                cable.driver.online(replace(resource, peer_addresses=(("NODE2", peer),))).state is ResourceState.ONLINE
            )

        for order in ORDERS:
            run(order)
            wait_until(lambda: is_restored() or failures(), f"the addresses are back after: {order}")
            assert not failures(), order

        run("down")
        wait_until(lambda: len(failures()) == 2, "both addresses have failed")
