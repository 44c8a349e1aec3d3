"""The timers of real bonds and bridges. ``script/test-kernels`` runs this on a kernel that has all the drivers."""

import os
import shutil
import subprocess
from contextlib import closing

import pytest

from clussvc.system.net.link_timers import timers_below
from tests.adapters.consensus.devices.tgt_target import NamespaceThread

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]


def gaps(*links):
    """Add these links in a new namespace, and return the gaps below the one named top."""
    lines = [*(f"link add {link}" for link in links), "address add 192.0.2.1/24 dev top"]
    with closing(NamespaceThread()) as machine:
        result = machine.call(
            lambda: subprocess.run(
                ["ip", "-batch", "-"], input="\n".join(lines), text=True, capture_output=True, check=False
            )
        )
        if "Unknown device type" in result.stderr:
            pytest.skip("this kernel lacks the driver for bonds or VLANs")
        assert 0 == result.returncode, result.stderr
        return {timer.mechanism: timer.gap_ms for timer in machine.call(lambda: timers_below("192.0.2.1"))}


def test_only_a_bridge_with_spanning_tree_below_the_address_counts():
    assert {"stp": 28_000} == gaps("top type bridge stp_state 1 forward_delay 400")
    assert {} == gaps("top type bridge", "other type bridge stp_state 1")


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("mode active-backup miimon 100 downdelay 200 updelay 5000", {"miimon": 300}),
        ("mode active-backup arp_interval 250 arp_missed_max 3", {"arp": 1_000}),
        ("mode active-backup miimon 0", {"unmonitored": None}),
        ("mode 802.3ad miimon 50", {"miimon": 50, "lacp-slow": 90_000}),
        ("mode 802.3ad miimon 50 lacp_rate fast", {"miimon": 50, "lacp-fast": 3_000}),
        ("mode broadcast", {}),
    ],
)
def test_bond(options, expected):
    assert expected == gaps(f"top type bond {options}")


def test_timers_are_found_through_vlans_and_bridge_ports():
    assert {"stp": 50_000, "miimon": 100} == gaps(
        "bond7 type bond mode active-backup miimon 100",
        "eth0 master bond7 type veth peer name cable",
        "br0 type bridge stp_state 1",
        "link bond7 name bond7.5 master br0 type vlan id 5",
        "link br0 name top type vlan id 6",
    )
