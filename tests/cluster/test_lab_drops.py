"""``Lab.drop`` loses the packets that it names, and no others."""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster_cli.lab.lab import Lab, eventually
from cluster_cli.lab.routed import RoutedLab


def socket_on(node, protocol):
    def create():
        with open(f"/proc/{node.holder.pid}/ns/net") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
        return socket.socket(socket.AF_INET, socket.SOCK_RAW, protocol)

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(create).result()


def arrivals(sender, receiver, *, protocol=socket.IPPROTO_UDP, size=100, count=1):
    """Send packets and return how many arrive."""
    with socket_on(sender, protocol) as source, socket_on(receiver, protocol) as target:
        target.settimeout(0.3)
        for _ in range(count):
            source.sendto(bytes(size), (receiver.address, 0))
        arrived = 0
        with contextlib.suppress(TimeoutError):
            while arrived < count and target.recv(2_000):
                arrived += 1
        return arrived


def broken(lab, **packet):
    links = itertools.permutations(lab.nodes, 2)
    return {(sender.number, receiver.number) for sender, receiver in links if not arrivals(sender, receiver, **packet)}


@pytest.fixture(params=["one network", "two sites"])
def lab(request, directory):
    routed = request.param == "two sites"
    with RoutedLab(directory=directory, sites=(1, 2)) if routed else Lab(directory=directory) as lab:
        eventually(lambda: not broken(lab), "all links work")
        yield lab


def test_faults_have_a_direction_add_up_and_end_with_the_healing_of_either_end(lab):
    lab.drop((lab[1], lab[2]))
    assert broken(lab) == {(1, 2)}
    lab.drop((lab[2], lab[3]), both=True)
    assert broken(lab) == {(1, 2), (2, 3), (3, 2)}
    lab[3].heal()
    assert broken(lab) == {(1, 2)}
    lab[1].heal()
    lab.drop(("any", lab[3]))
    assert broken(lab) == {(1, 3), (2, 3)}
    assert ["drop: 100% of all packets from any to NODE3"] == list(lab.partial_faults())


def test_a_fault_can_be_limited_to_some_packets(lab):
    lab.drop((lab[1], lab[2]), only="udp")
    lab.drop((lab[2], lab[1]), only="tcp")
    lab.drop((lab[3], "any"), only="large")
    assert broken(lab) == {(1, 2)}
    assert broken(lab, protocol=socket.IPPROTO_TCP) == {(2, 1)}
    assert broken(lab, size=1_200) == {(1, 2), (3, 1), (3, 2)}

    lab.drop((lab[1], lab[3]), percent=20)
    assert 50 < arrivals(lab[1], lab[3], count=100) < 100
