"""Netlink dumps that change while they are read, and change notifications."""

from __future__ import annotations

import ipaddress
import itertools
import os
import select
import shutil
import subprocess
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.system.net import netlink, rtnetlink
from clussvc.system.net.rtnetlink import Address
from tests.adapters.consensus.devices.tgt_target import NamespaceThread

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

STEADY = 1_500
"""Number of permanent addresses. The kernel needs several messages for this many."""
CHANGING = 200
"""Number of addresses, earlier in the dump, that are added and removed."""
LISTS = 12


@pytest.fixture
def machine() -> Iterator[NamespaceThread]:
    """A machine with all these addresses."""
    machine = NamespaceThread()
    try:
        lines = ["link add eth0 type veth peer name peer", "link set eth0 up"]
        lines += [f"address add 10.1.{number}.1/32 dev eth0" for number in range(CHANGING)]
        lines += [f"address add 10.2.{number >> 8}.{number & 255}/32 dev eth0" for number in range(STEADY)]
        machine.call(subprocess.run, ["ip", "-batch", "-"], input="\n".join(lines).encode(), check=True)
        yield machine
    finally:
        machine.close()


def test_permanent_addresses_are_in_every_dump(machine: NamespaceThread, tmp_path: Path) -> None:
    """The kernel resumes a dump by position, so it skips as many entries as were removed before them."""
    changes = tmp_path / "changes"
    some = [f"address {{}} 10.1.{number}.1/32 dev eth0" for number in range(CHANGING)]
    changes.write_text("\n".join(line.format(verb) for _ in range(20) for verb in ("del", "add") for line in some))
    seen = []
    changing = None
    while len(seen) < LISTS:
        if changing is None or changing.poll() is not None:
            assert changing is None or changing.returncode == 0
            changing = machine.call(subprocess.Popen, ["ip", "-batch", str(changes)])
        try:
            addresses = machine.call(rtnetlink.addresses)
        except BlockingIOError:  # Failing is also correct while the table keeps changing. The changes end eventually.
            assert changing.wait() == 0
            addresses = machine.call(rtnetlink.addresses)
        seen.append(sum(str(each.address).startswith("10.2.") for each in addresses))

    assert changing is not None and changing.wait() == 0
    assert {STEADY} == set(seen)


@pytest.mark.parametrize("incomplete", [0, 1])
def test_an_address_that_the_kernel_skips_without_a_flag_is_listed(machine, monkeypatch, incomplete) -> None:
    """The kernel's race is too rare to wait for, so the test drops the entry from one of the real dumps."""
    expected = machine.call(rtnetlink.addresses)
    real_dump, numbers = netlink.dump, itertools.count()

    def skipping_dump(*request):
        messages = real_dump(*request)
        if next(numbers) == incomplete:
            del messages[CHANGING]
        return messages

    monkeypatch.setattr(netlink, "dump", skipping_dump)

    assert Counter(expected) == Counter(machine.call(rtnetlink.addresses))


def test_a_link_is_found_by_its_index_or_name(machine: NamespaceThread) -> None:
    link = next(link for link in machine.call(rtnetlink.links) if link.name == "eth0")

    assert link.name == machine.call(rtnetlink.link_at, link.index).name
    assert link.index == machine.call(rtnetlink.link_named, "eth0").index
    assert machine.call(rtnetlink.link_at, 999) is None
    assert [None, None] == [machine.call(rtnetlink.link_named, name) for name in ("eth9", "ä" * 15)]


def test_lifetime_extensions_wake_only_listeners_for_additions(machine: NamespaceThread) -> None:
    """An address holder extends the lifetime twice a second, and the kernel reports each as a new address."""
    index = next(link.index for link in machine.call(rtnetlink.links) if link.name == "eth0")
    address = Address(index=index, address=ipaddress.IPv4Address("10.3.0.1"), prefix=32)
    machine.call(rtnetlink.add_address, address, lifetime_s=60)

    with (
        machine.call(rtnetlink.open_changes) as everything,
        machine.call(rtnetlink.open_changes, additions=False) as few,
    ):
        with machine.call(netlink.open_batches, netlink.ROUTE) as kernel:
            misplaced = replace(address, index=999)
            assert {misplaced} == rtnetlink.extend_addresses(kernel, {misplaced: 0, address: 0}, 60)
        assert [everything] == select.select([everything, few], [], [], 5)[0]
        machine.call(rtnetlink.delete_address, address)
        assert [few] == select.select([few], [], [], 5)[0]
