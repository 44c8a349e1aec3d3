"""The routed lab: reachability between sites, cut links, and the delay."""

import subprocess
import sys

import pytest

from cluster_cli.lab.lab import CLIENT_ADDRESS, LabError, eventually
from cluster_cli.lab.routed import RoutedLab, gateway, ipv6_of
from tests.cluster.conftest import short_directory
from tests.guides.runner import LAB
from tests.lab.cluster import Cluster

KNOCK = """
import socket, sys, time
start_s = time.monotonic()
try:
    socket.create_connection((sys.argv[1], 9), timeout=1)
except ConnectionRefusedError:
    print((time.monotonic() - start_s) * 1000)
"""


def round_trip_ms(machine, address):
    """Return the time until a closed port refuses a connection, or None if no answer comes."""
    output = subprocess.run(machine.enter(sys.executable, "-Sc", KNOCK, address), capture_output=True, check=False)
    return float(output.stdout) if output.stdout else None


def wait_reachable(machine, address):
    eventually(lambda: round_trip_ms(machine, address), f"{address} answers")


@pytest.fixture(scope="module")
def lab(directory):
    with RoutedLab(directory=directory, sites=(2, 1), round_trip_ms=50, ipv6=True) as lab:
        yield lab


def test_the_delay_applies_between_sites(lab):
    for address in (lab[3].address, ipv6_of(lab[3].address)):
        wait_reachable(lab[1], address)

        assert round_trip_ms(lab[1], address) >= 48
    eventually(lambda: (round_trip_ms(lab[1], lab[2].address) or 99) < 20, "a neighbour answers without delay")


def test_a_cut_link_separates_only_its_two_sites(lab):
    witness = lab.add_host("witness", "10.77.0.50")
    lab.cut_link(1, 2)

    assert round_trip_ms(lab[1], lab[3].address) is None
    assert round_trip_ms(lab[3], ipv6_of(lab[1].address)) is None
    for node in lab.nodes:
        wait_reachable(witness, node.address)

    lab.heal_link(2, 1)
    wait_reachable(lab[1], lab[3].address)


def test_a_site_without_its_uplink_keeps_its_own_network(lab):
    lab.cut_link(1)

    assert round_trip_ms(lab[1], gateway(1)) is None
    wait_reachable(lab[1], lab[2].address)
    wait_reachable(lab[3], CLIENT_ADDRESS)

    lab.heal_link(1)
    wait_reachable(lab[1], CLIENT_ADDRESS)


def test_an_unknown_site_is_refused(lab):
    with pytest.raises(LabError, match="0 to 2"):
        lab.cut_link(1, 3)


def test_a_cluster_forms_across_sites_and_a_crashed_node_returns(lab):
    cluster = Cluster(lab)
    cluster.form("loopback")

    lab[3].crash()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=lab[1])
    lab[3].boot()
    lab[3].start_service()

    cluster.wait_all_up()


def test_the_command_line_controls_sites():
    def script_lab(*words):
        return subprocess.run([*LAB, "--dir", directory, *words], capture_output=True, text=True, check=False)

    with short_directory() as directory:
        try:
            assert "NODE2  10.77.2.12" in script_lab("up", "--sites", "1,1", "--round-trip", "10").stdout
            assert script_lab("on", "router", "cat /etc/hostname").stdout == "ROUTER\n"
            knock = ("on", "NODE1", sys.executable, "-Sc", KNOCK, "10.77.2.12")
            eventually(lambda: script_lab(*knock).stdout, "NODE2 answers")
            assert script_lab("cut-link", "1", "2").returncode == 0
            assert script_lab(*knock).stdout == ""
            assert script_lab("crash", "site2").returncode == 0
            assert "10.77.2.12  off" in script_lab("status").stdout
        finally:
            assert script_lab("down").returncode == 0
