"""Kernel settings for the interfaces of an NLB host: their effect, and their restoration."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from clussvc.nlb.config.parameters import ClusterParameters, InterfaceAddress
from clussvc.nlb.mac import OperationMode
from clussvc.resources.types.nlb.network_load_balancing import NetworkLoadBalancing
from clussvc.resources.types.nlb.nic import interface as nic
from clussvc.resources.types.nlb.nic import sysctl
from clussvc.system.net.rtnetlink import links
from tests.adapters.resources.types.nlb.cable import SnoopingCable
from tests.waiting import wait_until

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

VIP = "192.0.2.10"


class Host:
    """A machine that has the virtual address and two interfaces on one segment."""

    def __init__(self, cable: SnoopingCable, directory: Path) -> None:
        self.cable, self.directory = cable, directory
        cable.add_interface("eth1")
        cable.here.call(nic.renew_addresses, [IPv4Address(VIP)])

    def hold(self, holder: str = "farm", interface: str = "eth0", mode: str = "unicast") -> None:
        """Acquire the settings, as the resource type does when it goes online."""
        cluster = ClusterParameters(
            address=InterfaceAddress(address=IPv4Address(VIP), prefix=24), mode=OperationMode(mode)
        )

        def change() -> None:
            link = nic.find_link(interface, IPv4Address(VIP))
            sysctl.acquire_settings(self.directory, holder, sysctl.settings_for(link, links(), cluster))

        self.cable.here.call(change)

    def release(self, holder: str = "farm") -> None:
        """Release the settings, as the resource type does when it goes offline or is cleaned up."""
        self.cable.here.call(sysctl.release_settings, self.directory, holder)

    def sysctl(self, interface: str, value: str = "", name: str = "ipv4.conf.{}.arp_ignore") -> str:
        """Return a setting's value, after setting it if ``value`` is given."""
        words = [f"net.{name.format(interface)}" + (f"={value}" if value else "")]
        done = self.cable.here.call(
            subprocess.run, ["sysctl", "-n", *words], check=True, capture_output=True, text=True
        )
        return str(done.stdout).strip()


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with SnoopingCable() as cable:
        yield Host(cable, tmp_path)


def test_no_interface_answers_arp_for_a_virtual_address(host: Host) -> None:
    """By default Linux answers on every interface, which would let clients bypass the filter."""
    # The switch forwards on a new port only after the kernel has processed its carrier, up to a second later.
    wait_until(lambda: len(host.cable.who_answers(VIP)) == 2, "both interfaces answer")
    host.hold()
    assert set() == host.cable.who_answers(VIP)
    # Other addresses are unaffected: the second interface still answers for the first.
    assert host.cable.who_answers("192.0.2.1")
    host.release()
    assert ("0", "0") == (host.sysctl("eth0"), host.sysctl("eth1"))
    assert not (host.directory / sysctl.LEDGER_FILE).exists()


def test_last_holder_restores_a_setting(host: Host) -> None:
    """Two clusters use different interfaces of one machine. Releasing twice is harmless."""
    host.hold("farm", "eth0")
    host.hold("side", "eth1")
    host.release("farm")
    host.release("farm")
    assert set() == host.cable.who_answers(VIP)
    host.release("side")
    assert ("0", "0") == (host.sysctl("eth0"), host.sysctl("eth1"))


def test_administrators_settings_are_kept(host: Host) -> None:
    """This covers a sufficient value set beforehand, and a value changed meanwhile."""
    host.sysctl("eth1", "2")
    host.hold()
    assert host.sysctl("eth1") == "2"
    host.sysctl("eth0", "8")
    host.release()
    assert ("8", "2") == (host.sysctl("eth0"), host.sysctl("eth1"))


def test_removed_interface_is_dropped_from_the_ledger(host: Host) -> None:
    """Otherwise the ledger would grow without bound on a machine whose interfaces come and go."""
    host.hold()
    host.cable.ip("link", "delete", "eth1")
    host.hold()
    assert "eth1" not in (host.directory / sysctl.LEDGER_FILE).read_text()
    host.release()


def test_a_crash_is_cleaned_up(host: Host) -> None:
    """Cleanup uses the resource's undo record, from this release or from one that had no ledger."""
    host.hold()
    record = {"holder": "farm", "folder": str(host.directory), "vips": [VIP]}
    host.cable.here.call(NetworkLoadBalancing.clean, record)
    assert ("0", "0") == (host.sysctl("eth0"), host.sysctl("eth1"))
    assert VIP not in host.cable.ip("address", "show", "dev", "lo")
    host.sysctl("eth0", "1")
    former = {"interface": "eth0", "settings": {"ipv4/conf/eth0/arp_ignore": "0"}, "vips": [VIP]}
    host.cable.here.call(NetworkLoadBalancing.clean, former)
    assert "0" == host.sysctl("eth0")


@pytest.mark.parametrize("said", ["", "{", '{"boot": "another", "settings": {"x": 1}}'])
def test_damaged_or_stale_ledger_is_ignored(host: Host, said: str) -> None:
    """The settings in a ledger from another boot are gone."""
    (host.directory / sysctl.LEDGER_FILE).write_text(said)
    host.hold()
    host.release()
    assert host.sysctl("eth0") == "0"


def test_multicast_frames_do_not_enter_through_another_interface(host: Host) -> None:
    """Every interface on the segment receives them, and only the cluster's has the filter."""
    name = "ipv4.conf.{}.drop_unicast_in_l2_multicast"
    host.hold(mode="multicast")
    assert ("1", "1") == (host.sysctl("eth0", name=name), host.sysctl("eth1", name=name))
    host.release()
    assert ("0", "0") == (host.sysctl("eth0", name=name), host.sysctl("eth1", name=name))
