"""The channel between a replica and its primary outlasts a tolerated pause, because closing it drops the replica."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from clussvc.model.settings import LAN, PROFILES
from clussvc.resources.types.mariadb.replication import follower
from clussvc.resources.types.mariadb.replication.source import ReplicationSource
from clussvc.resources.types.mariadb.server.gtid import History

LEADER = SimpleNamespace(node="NODE1", address="192.0.2.1")


class StallingChannel:
    """A channel whose peer pauses before each message, and then closes it. The profile changes after the first."""

    def __init__(self, resource, timing):
        self._resource, self._timing, self._timeout_s = resource, timing, 20.0
        self.received = 0
        self.interrupt = Mock()

    def set_timeout(self, timeout_s):
        self._timeout_s = timeout_s

    def receive(self):
        if self._timeout_s * 1000 <= self._resource.waits.pause_ms:
            raise TimeoutError
        if self.received == 2:
            raise ConnectionResetError
        self.received += 1
        self._resource.waits = self._timing.waits
        return {}

    def send(self, message):
        pass

    def close(self):
        pass


@pytest.fixture
def resource():
    addresses = [("NODE1", "192.0.2.1"), ("NODE1", "198.51.100.1")]
    return Mock(waits=LAN.waits, may_serve=False, primary_address="192.0.2.1", peer_addresses=addresses)


def follower_after_reports(resource, channel, monkeypatch):
    monkeypatch.setattr(follower.Channel, "connect", lambda *_: channel)
    monkeypatch.setattr(follower, "Upstream", Mock())
    monkeypatch.setattr(follower, "ListPruner", Mock())
    replica = follower.Follower(resource, Mock(), Mock(), Mock())
    replica.leader = LEADER
    with pytest.raises(ConnectionResetError):
        replica._report_to(LEADER)
    return replica


@pytest.mark.parametrize("timing", PROFILES.values(), ids=PROFILES)
def test_a_replica_outlasts_a_pause_of_the_primary(resource, timing, monkeypatch):
    follower_after_reports(resource, StallingChannel(resource, timing), monkeypatch)


@pytest.mark.parametrize("timing", PROFILES.values(), ids=PROFILES)
def test_the_primary_outlasts_a_pause_of_a_replica(resource, timing, tmp_path, monkeypatch):
    monkeypatch.setattr("clussvc.resources.types.mariadb.replication.source.ANSWER_LIFETIME_S", 0)
    (tmp_path / "binlog.index").touch()
    server = SimpleNamespace(control=None, layout=SimpleNamespace(data=tmp_path), logged=lambda _: History())

    with pytest.raises(ConnectionResetError):
        ReplicationSource(resource, server).serve("NODE2", StallingChannel(resource, timing))


@pytest.mark.parametrize(("address", "interrupts"), [("192.0.2.1", False), ("198.51.100.1", True)])
def test_a_replica_does_not_wait_for_the_timeout_on_a_failed_network(resource, monkeypatch, address, interrupts):
    channel = StallingChannel(resource, LAN)
    replica = follower_after_reports(resource, channel, monkeypatch)
    resource.primary_address = address

    replica._leave_failed_network()

    assert channel.interrupt.called == interrupts
