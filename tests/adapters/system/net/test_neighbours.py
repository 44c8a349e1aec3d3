"""Waiting for a change in the neighbour table, on the real kernel."""

import os
import shutil
import subprocess
import time

import pytest

from clussvc.system.net.neighbours import Neighbour
from tests.adapters.consensus.devices.tgt_target import NamespaceThread

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("ip"), reason="network namespaces need root and ip"),
]
LONG_S = 30


@pytest.fixture
def scene():
    """A timed wait for a change of 10.1.0.9, a function that runs ip commands, and a descriptor that ends the wait."""
    machine, bell = NamespaceThread(), os.eventfd(0)

    def ip(*lines):
        machine.call(subprocess.run, ["ip", "-batch", "-"], input="\n".join(lines).encode(), check=True)

    def waited(limit_s):
        since_s = time.monotonic()
        neighbour.wait(limit_s, or_readable=bell)
        return time.monotonic() - since_s

    ip("link add eth0 type veth peer name peer", "link set eth0 up", "link set peer up")
    ip("neighbour add 10.1.0.9 lladdr 02:00:00:00:00:01 dev eth0")
    neighbour = machine.call(Neighbour, "10.1.0.9")
    yield waited, ip, bell
    neighbour.close()
    os.close(bell)
    machine.close()


def test_a_new_mac_address_ends_the_wait_and_other_addresses_do_not(scene):
    waited, ip, _ = scene
    ip("neighbour add 10.1.0.8 lladdr 02:00:00:00:00:08 dev eth0")
    assert waited(0.1) >= 0.1

    ip("neighbour change 10.1.0.9 lladdr 02:00:00:00:00:02 dev eth0")
    assert waited(LONG_S) < LONG_S


def test_a_notification_overflow_ends_the_wait(scene):
    waited, ip, _ = scene
    ip(*(f"neighbour replace 10.1.0.8 lladdr 02:00:00:00:{n >> 8:x}:{n & 255:x} dev eth0" for n in range(20_000)))

    assert waited(LONG_S) < LONG_S


def test_the_other_descriptor_ends_the_wait(scene):
    waited, _, bell = scene
    os.eventfd_write(bell, 1)

    assert waited(LONG_S) < LONG_S
