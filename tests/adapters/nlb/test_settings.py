"""Settings of the kernel for the adapters of a host: what they bring about, and that they come back."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from clussvc.linux.rtnetlink import links
from clussvc.nlb.card import card, settings
from clussvc.nlb.mac import OperationMode
from clussvc.nlb.parameters import ClusterParameters, InterfaceAddress
from clussvc.resources.types.network_load_balancing import NetworkLoadBalancing
from tests.adapters.nlb.cable import SnoopingCable

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

VIP = "192.0.2.10"


class Host:
    """A machine with two cards on one segment that has the virtual address."""

    def __init__(self, cable: SnoopingCable, folder: Path) -> None:
        self.cable, self.folder = cable, folder
        cable.add_card("eth1")
        cable.here.call(card.hold_addresses, [IPv4Address(VIP)])

    def hold(self, holder: str = "farm", interface: str = "eth0", mode: str = "unicast") -> None:
        """As the type does when it goes online."""
        cluster = ClusterParameters(
            address=InterfaceAddress(address=IPv4Address(VIP), prefix=24), mode=OperationMode(mode)
        )

        def change() -> None:
            link = card.find_link(interface, IPv4Address(VIP))
            settings.hold(self.folder, holder, settings.settings_for(link, links(), cluster))

        self.cable.here.call(change)

    def let_go(self, holder: str = "farm") -> None:
        """As the type does when it goes offline, and who cleans up after it."""
        self.cable.here.call(settings.let_go, self.folder, holder)

    def sysctl(self, interface: str, value: str = "", name: str = "ipv4.conf.{}.arp_ignore") -> str:
        """What it is, after it was set."""
        words = [f"net.{name.format(interface)}" + (f"={value}" if value else "")]
        done = self.cable.here.call(
            subprocess.run, ["sysctl", "-n", *words], check=True, capture_output=True, text=True
        )
        return str(done.stdout).strip()


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with SnoopingCable() as cable:
        yield Host(cable, tmp_path)


def test_no_card_answers_for_a_virtual_address(host: Host) -> None:
    """Linux answers on every card for all addresses of the machine; one on the same segment leads past the filter."""
    assert len(host.cable.who_answers(VIP)) == 2
    host.hold()
    assert set() == host.cable.who_answers(VIP)
    # What has nothing to do with load balancing is as it was: the second card answers for the first.
    assert host.cable.who_answers("192.0.2.1")
    host.let_go()
    assert ("0", "0") == (host.sysctl("eth0"), host.sysctl("eth1"))
    assert not (host.folder / settings.BOOK).exists()


def test_the_last_one_that_needs_a_setting_puts_it_back(host: Host) -> None:
    """Two clusters of one machine, on different cards; letting go twice does no harm."""
    host.hold("farm", "eth0")
    host.hold("side", "eth1")
    host.let_go("farm")
    host.let_go("farm")
    assert set() == host.cable.who_answers(VIP)
    host.let_go("side")
    assert ("0", "0") == (host.sysctl("eth0"), host.sysctl("eth1"))


def test_what_an_administrator_has_set_stays(host: Host) -> None:
    """Before, if it serves as well; and meanwhile."""
    host.sysctl("eth1", "2")
    host.hold()
    assert host.sysctl("eth1") == "2"
    host.sysctl("eth0", "8")
    host.let_go()
    assert ("8", "2") == (host.sysctl("eth0"), host.sysctl("eth1"))


def test_a_card_that_is_gone_is_forgotten(host: Host) -> None:
    """So that a machine whose interfaces come and go does not write an ever longer book."""
    host.hold()
    host.cable.ip("link", "delete", "eth1")
    host.hold()
    assert "eth1" not in (host.folder / settings.BOOK).read_text()
    host.let_go()


def test_a_crash_is_cleaned_up(host: Host) -> None:
    """By what the resource had written down: in this release, and in one that knew no book."""
    host.hold()
    record = {"holder": "farm", "folder": str(host.folder), "vips": [VIP]}
    host.cable.here.call(NetworkLoadBalancing.clean, record)
    assert ("0", "0") == (host.sysctl("eth0"), host.sysctl("eth1"))
    assert VIP not in host.cable.ip("address", "show", "dev", "lo")
    host.sysctl("eth0", "1")
    former = {"interface": "eth0", "settings": {"ipv4/conf/eth0/arp_ignore": "0"}, "vips": [VIP]}
    host.cable.here.call(NetworkLoadBalancing.clean, former)
    assert "0" == host.sysctl("eth0")


@pytest.mark.parametrize("said", ["", "{", '{"boot": "another", "settings": {"x": 1}}'])
def test_a_book_that_says_nothing_is_begun_anew(host: Host, said: str) -> None:
    """That of another boot too: the settings are gone with it."""
    (host.folder / settings.BOOK).write_text(said)
    host.hold()
    host.let_go()
    assert host.sysctl("eth0") == "0"


def test_frames_for_a_multicast_link_address_do_not_come_in_by_another_card(host: Host) -> None:
    """Every card of the segment hears them, and only that of the cluster has the filter."""
    name = "ipv4.conf.{}.drop_unicast_in_l2_multicast"
    host.hold(mode="multicast")
    assert ("1", "1") == (host.sysctl("eth0", name=name), host.sysctl("eth1", name=name))
    host.let_go()
    assert ("0", "0") == (host.sysctl("eth0", name=name), host.sysctl("eth1", name=name))
