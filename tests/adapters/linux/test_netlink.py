"""Lists of the kernel that change while they are read."""

from __future__ import annotations

import ipaddress
import os
import select
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.linux import rtnetlink
from clussvc.linux.rtnetlink import Address
from tests.adapters.quorum.elsewhere import Elsewhere

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

STEADY = 1_500
"""Addresses that stay; the kernel tells of so many in several messages."""
CHANGING = 200
"""Addresses before them that come and go."""
LISTS = 12


@pytest.fixture
def machine() -> Iterator[Elsewhere]:
    """A machine with all these addresses."""
    machine = Elsewhere()
    try:
        lines = ["link add eth0 type veth peer name peer", "link set eth0 up"]
        lines += [f"address add 10.1.{number}.1/32 dev eth0" for number in range(CHANGING)]
        lines += [f"address add 10.2.{number >> 8}.{number & 255}/32 dev eth0" for number in range(STEADY)]
        machine.call(subprocess.run, ["ip", "-batch", "-"], input="\n".join(lines).encode(), check=True)
        yield machine
    finally:
        machine.close()


def test_what_was_there_all_the_time_is_in_every_list(machine: Elsewhere, tmp_path: Path) -> None:
    """Others come and go while the list is read. The kernel counts how far it has come, so that it passes over as many
    as have gone before them."""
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
        except BlockingIOError:  # No list is a true answer too, while nothing stands still; the changes come to an end.
            assert changing.wait() == 0
            addresses = machine.call(rtnetlink.addresses)
        seen.append(sum(str(each.address).startswith("10.2.") for each in addresses))

    assert changing is not None and changing.wait() == 0
    assert {STEADY} == set(seen)


def test_extensions_wake_only_who_wants_to_hear_of_additions(machine: Elsewhere) -> None:
    """Whoever holds an address extends its lifetime twice a second; the kernel tells of it as of a new one."""
    index = next(link.index for link in machine.call(rtnetlink.links) if link.name == "eth0")
    address = Address(index=index, address=ipaddress.IPv4Address("10.3.0.1"), prefix=32)
    machine.call(rtnetlink.add_address, address, lifetime_s=60)

    with (
        machine.call(rtnetlink.open_changes) as everything,
        machine.call(rtnetlink.open_changes, additions=False) as few,
    ):
        machine.call(rtnetlink.extend_address, address, lifetime_s=60)
        assert [everything] == select.select([everything, few], [], [], 5)[0]
        machine.call(rtnetlink.delete_address, address)
        assert [few] == select.select([few], [], [], 5)[0]
