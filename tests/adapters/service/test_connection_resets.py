"""The threads of ResetConnections on real sockets. Two nodes share a network namespace, and talk through calls."""

import threading
from dataclasses import replace

import pytest

from clussvc.model.states import ResourceState
from clussvc.service.connections import peer_link, worker
from clussvc.service.connections.worker import ConnectionResetter
from cluster_cli.lab.lab import eventually
from tests.adapters.system.test_tickle import SERVER, lose, network, pytestmark  # noqa: F401
from tests.unit.groups.samples import N1, N2, cluster, group, resource

VALUES = {"Address": SERVER[4], "SubnetMask": "24", "ResetConnections": 1}
IP = replace(resource("ip", "WEB"), type="IP Address", private=VALUES, state=ResourceState.ONLINE)


def owned_by(node):
    return cluster(replace(group("WEB", node), epoch=node), replace(IP, possible_owners=(N1, N2)))


class Pair:
    """The owner and its successor. It is also the channel between them."""

    def __init__(self, network):  # noqa: F811
        self._network, self.is_cut = network, False
        self.has_lease, self.lease_checked = False, threading.Event()
        self.first = ConnectionResetter(N1, lambda: True, lambda _: self)
        self.second = ConnectionResetter(N2, self._may_act, self._unreachable)
        for each in (self.first, self.second):
            network.server.call(each.update_config, owned_by(N1))
            network.stack.callback(each.stop)

    def _may_act(self):
        has_lease = self.has_lease
        self.lease_checked.set()
        return has_lease

    def _unreachable(self, _node):
        raise OSError("it is not connected")

    def ask(self, message):
        return self._unreachable(N2) if self.is_cut else self.second.receive(N1, message)

    def close(self):
        pass

    def wait_copied(self, count):
        eventually(lambda: [count] == [each.tracked for each in self.second.counts()], f"{count} are copied")


@pytest.fixture
def pair(network):  # noqa: F811
    return Pair(network)


def test_the_successor_resets_only_lost_connections_and_only_under_its_lease(network, pair):  # noqa: F811
    (lost, gone, _), _ = network.connect(SERVER[4]), network.connect(SERVER[4])
    pair.wait_copied(2)
    pair.is_cut = True
    lose(gone)

    pair.second.update_config(owned_by(N2))
    for _ in range(4):
        pair.lease_checked.clear()
        assert pair.lease_checked.wait(30)
    assert 0 == pair.second.counts()[0].packets
    pair.has_lease = True

    with pytest.raises(ConnectionResetError):
        lost.recv(1)
    assert 1 == pair.second.counts()[0].tickled


def test_problems_are_warnings_that_end_with_their_cause(network, pair, monkeypatch):  # noqa: F811
    monkeypatch.setattr(peer_link, "WARN_AFTER_S", 0)
    monkeypatch.setattr(worker, "CONNECTIONS_MAX", 1)
    pair.is_cut = True
    (_, server, _), _ = network.connect(SERVER[4]), network.connect(SERVER[4])
    eventually(lambda: len(pair.first.problems()) == 2, "there are two warnings")
    text = " ".join(pair.first.problems())
    assert "more than 1 connections" in text and "cannot be copied to" in text

    pair.is_cut = False
    lose(server)

    pair.wait_copied(1)
    eventually(lambda: not pair.first.problems(), "the warnings have ended")
