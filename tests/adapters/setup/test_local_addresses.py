"""Validation of a new node's addresses, on a machine with two interfaces."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator

import pytest

from clussvc.model.errors import ClusterError
from clussvc.setup.local_addresses import check_local_addresses, loopback_note
from tests.adapters.consensus.devices.tgt_target import NamespaceThread

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

HAS = "This machine has 10.77.0.11 (eth1), 172.17.0.1 (eth0), fd77::11 (eth1): the same command works with 10.77.0.11"


@pytest.fixture(scope="module")
def machine() -> Iterator[NamespaceThread]:
    """A machine whose default route uses the second interface."""
    machine = NamespaceThread()
    lines = [
        "link add eth0 type veth peer name port0",
        "link add eth1 type veth peer name port1",
        *(f"link set {name} up" for name in ("eth0", "port0", "eth1", "port1")),
        "address add 172.17.0.1/16 dev eth0",
        "address add 10.77.0.11/24 dev eth1",
        "address add fd77::11/64 dev eth1 nodad",
        "route add default via 10.77.0.1",
    ]
    try:
        machine.call(subprocess.run, ["ip", "-batch", "-"], input="\n".join(lines).encode(), check=True)
        yield machine
    finally:
        machine.close()


@pytest.mark.parametrize(
    ("typed", "why"),
    [
        ("127.0.1.1", "127.0.1.1 is the loopback address of this machine's host name (/etc/hosts)"),
        ("0.0.0.0", "0.0.0.0 stands for all addresses"),
        ("::", ":: stands for all addresses"),
        ("NODE1", "'NODE1' is not an IP address"),
        ("10.77.0.12", "10.77.0.12 is not an address of this machine"),
        ("10.77.0.255", "10.77.0.255 is not an address of this machine"),
        ("224.0.0.1", "224.0.0.1 is not an address of this machine"),
        ("", "'' is not an IP address"),
    ],
)
def test_unreachable_addresses_are_refused(machine: NamespaceThread, typed: str, why: str) -> None:
    """The error lists the machine's addresses and suggests one."""
    with pytest.raises(ClusterError) as refused:
        machine.call(check_local_addresses, [typed])

    assert refused.value.code == "bad-address"
    assert refused.value.message.startswith(why)
    assert refused.value.message.endswith(HAS)


def test_reachable_addresses_are_accepted(machine: NamespaceThread) -> None:
    """They are normalised, and duplicates are refused."""
    assert ("10.77.0.11", "fd77::11") == machine.call(check_local_addresses, [" 10.77.0.11", "FD77:0::11"])
    assert not machine.call(loopback_note, ["10.77.0.11"])
    with pytest.raises(ClusterError, match="is given twice"):
        machine.call(check_local_addresses, ["10.77.0.11", "10.77.0.11"])


def test_loopback_is_accepted_only_for_a_local_test_cluster(machine: NamespaceThread) -> None:
    """A cluster on one machine gets a note. A node that joins a remote cluster is refused."""
    assert ("127.0.0.1",) == machine.call(check_local_addresses, ["127.0.0.1"])
    assert ("127.0.1.1",) == machine.call(check_local_addresses, ["127.0.1.1"], on_loopback=True)
    assert ("127.0.0.2",) == machine.call(check_local_addresses, ["127.0.0.2"], contacts=["127.0.0.1"])
    assert machine.call(loopback_note, ["127.0.0.1"]).endswith(
        "for nodes on other machines, create it with 10.77.0.11."
    )
    with pytest.raises(ClusterError, match=r"and not from 172\.17\.0\.2") as refused:
        machine.call(check_local_addresses, ["127.0.0.1"], contacts=["172.17.0.2"])

    # The address that leads to the members is suggested first.
    assert refused.value.message.endswith("the same command works with 172.17.0.1")
