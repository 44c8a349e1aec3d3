"""Only the node that holds an address sends tickles. The worker runs step by step, with a fake clock and kernel."""

from dataclasses import replace
from ipaddress import ip_address
from types import SimpleNamespace

import pytest

from clussvc.groups.connections.replication import ACCEPTED, messages
from clussvc.groups.connections.table import Table
from clussvc.groups.connections.tracker import SERVER_WAIT_MS, Offer
from clussvc.model.states import ResourceState
from clussvc.service.connections import worker
from tests.unit.groups.samples import N1, N2, cluster, group, resource

ADDRESS = ip_address("192.0.2.50")
VALUES = {"Address": str(ADDRESS), "SubnetMask": "24", "ResetConnections": 1}
IP = replace(resource("ip", "WEB"), type="IP Address", private=VALUES, possible_owners=(N1, N2))
CLIENTS = {number.to_bytes(8) for number in range(3 * worker.BURST)}


class Successor:
    """Node 2, which has the connections of node 1 and has just been given the address."""

    def __init__(self, monkeypatch):
        self.now_ms, self.epoch, self.tickled = 0, 0, set()
        self.has_lease, self.addresses = True, [SimpleNamespace(address=ADDRESS, index=2)]
        link = SimpleNamespace(offer=lambda _: None, problem=lambda _: "", stop=lambda: None)
        monkeypatch.setattr(worker, "PeerLink", lambda *_: link)
        monkeypatch.setattr(worker, "monotonic_ms", lambda: self.now_ms)
        monkeypatch.setattr(worker, "rtnetlink", SimpleNamespace(own_addresses=lambda: self.addresses))
        monkeypatch.setattr(worker, "tcp_sockets", SimpleNamespace(connections=lambda _: (), activity=bytes))
        monkeypatch.setattr(worker.tickle, "send", self._send)
        self._worker = worker.ConnectionResetter(N2, lambda: self.has_lease, lambda _: None)
        self.assign(N1)
        self.step()
        offer = Offer(epoch=self.epoch, table=Table.of(8, CLIENTS), is_handover=False)
        assert {ACCEPTED} == {self._worker.receive(N1, each) for each in messages(ADDRESS, offer, None, 1)}
        self.assign(N2)

    def _send(self, _address, _interface, connections, _kinds):
        self.tickled |= {*connections}
        return len(connections), ""

    def assign(self, owner, state=ResourceState.ONLINE):
        self.epoch += 1
        config = cluster(replace(group("WEB", owner), epoch=self.epoch), replace(IP, state=state))
        self._worker._config = config  # update_config would start the thread.

    def step(self):
        self._worker._step()

    def run(self):
        """Run beyond the wait for the servers, in steps that are shorter than a handover."""
        for _ in range(SERVER_WAIT_MS // 2_000 + 5):
            self.step()
            self.now_ms += 2_000


LOSSES = {
    "another owner": lambda node: node.assign(N1),
    "not online": lambda node: node.assign(N2, ResourceState.ONLINE_PENDING),
    "no lease": lambda node: setattr(node, "has_lease", False),
    "not on an interface": lambda node: node.addresses.clear(),
}


def test_the_holder_tickles_all_connections(monkeypatch):
    node = Successor(monkeypatch)

    node.run()

    assert node.tickled == CLIENTS


@pytest.mark.parametrize("loss", LOSSES)
def test_a_node_that_does_not_hold_the_address_sends_nothing(monkeypatch, loss):
    node = Successor(monkeypatch)
    LOSSES[loss](node)

    node.run()

    assert not node.tickled


# After the removal of the address from its interface, the kernel refuses the next burst.
@pytest.mark.parametrize("loss", ["another owner", "not online", "no lease"])
def test_a_round_ends_when_the_address_is_lost(monkeypatch, loss):
    node = Successor(monkeypatch)
    node.step()
    assert len(node.tickled) == worker.BURST
    LOSSES[loss](node)

    node.run()

    assert len(node.tickled) == worker.BURST
