"""Listing TCP connections and tickling them, between a server and a client in network namespaces."""

import contextlib
import errno
import os
import select
import shutil
import socket
import struct
import subprocess
from ipaddress import ip_address

import pysyncobj  # noqa: F401 -- it changes the module socket, as it does in the service
import pytest

from clussvc.system.net import tcp_sockets, tickle
from cluster_cli.lab.lab import eventually
from tests.adapters.consensus.devices.tgt_target import NamespaceThread

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

SERVER = {4: "192.0.2.50", 6: "2001:db8::50", "link": "fe80::50"}
CLIENT = {4: "192.0.2.9", 6: "2001:db8::9", "link": "fe80::9"}
OTHER = "192.0.2.51"
INDEX = 7
TCP_REPAIR = 19
FIREWALL = """add table inet t; add chain inet t c { type filter hook input priority 0; }
add rule inet t c meta l4proto tcp ct state invalid counter drop"""


class Network:
    """Two machines, and a listener for both IP versions."""

    def __init__(self, stack):
        self.stack = stack
        self.server, self.client = (stack.enter_context(contextlib.closing(NamespaceThread())) for _ in range(2))
        there = self.client.call(os.readlink, "/proc/thread-self").rpartition("/")[2]
        self.run(self.server, "ip", "link", "add", "eth0", "index", str(INDEX), "type", "veth",
                 "peer", "eth0", "index", str(INDEX + 1), "netns", there)  # fmt: skip
        for machine, addresses in ((self.server, [*SERVER.values(), OTHER]), (self.client, CLIENT.values())):
            lines = [f"address add {each}/{'64 nodad' if ':' in each else 24} dev eth0" for each in addresses]
            lines += ["link set eth0 addrgenmode none", "link set eth0 up", "link set lo up"]
            self.run(machine, "ip", "-batch", "-", input="\n".join(lines))
        options = {"family": socket.AF_INET6, "dualstack_ipv6": True}
        self.dual = stack.enter_context(self.server.call(socket.create_server, ("", 445), **options))

    def run(self, machine, *words, **options):
        return machine.call(subprocess.run, words, check=True, text=True, stdout=subprocess.PIPE, **options).stdout

    def connect(self, address, listener=None):
        """Return both ends of a new connection, and its entry."""
        listener = listener or self.dual
        where = (f"{address}%eth0" if address.startswith("fe80") else address, listener.getsockname()[1])
        client = self.stack.enter_context(self.client.call(socket.create_connection, where, 30))
        server = self.stack.enter_context(listener.accept()[0])
        own, port = client.getsockname()[:2]
        return client, server, struct.pack("!HH", where[1], port) + ip_address(own.partition("%")[0]).packed

    def listed(self, *addresses):
        return self.server.call(lambda: set(tcp_sockets.connections([ip_address(each) for each in addresses])))

    def tickle(self, address, entry, *kinds):
        return self.server.call(tickle.send, ip_address(address), INDEX, [entry], kinds)


def lose(server):
    """Close a socket without sending anything, as a crash does."""
    server.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    server.close()


@pytest.fixture
def network():
    with contextlib.ExitStack() as stack:
        yield Network(stack)


def test_the_connections_of_the_wanted_addresses_are_listed(network):
    plain = network.stack.enter_context(network.server.call(socket.create_server, ("", 80)))
    before = network.server.call(tcp_sockets.activity)
    assert before == network.server.call(tcp_sockets.activity)
    ipv4, mapped, ipv6 = network.connect(SERVER[4], plain), network.connect(SERVER[4]), network.connect(SERVER[6])
    other = network.connect(OTHER)
    ipv4[0].shutdown(socket.SHUT_WR)
    mapped[1].shutdown(socket.SHUT_WR)
    assert (b"", b"") == (ipv4[1].recv(1), mapped[0].recv(1))
    network.stack.enter_context(network.server.call(socket.create_connection, (SERVER[4], 80)))

    of_ipv4 = {(ip_address(SERVER[4]).packed, each[2]) for each in (ipv4, mapped)}
    assert of_ipv4 == network.listed(SERVER[4])
    assert {(ip_address(OTHER).packed, other[2])} == network.listed(OTHER)
    unused = (f"198.51.{number >> 8}.{number & 255}" for number in range(300))
    assert of_ipv4 | {(ip_address(SERVER[6]).packed, ipv6[2])} == network.listed(SERVER[6], *unused, SERVER[4])
    assert before != network.server.call(tcp_sockets.activity)


@pytest.mark.parametrize("family", SERVER)
@pytest.mark.parametrize("kind", [tickle.ACK, tickle.SYN_ACK])
def test_a_tickle_resets_a_lost_connection_and_spares_a_live_one(network, family, kind):
    (lost, gone, lost_entry), (live, server, live_entry) = (network.connect(SERVER[family]) for _ in range(2))
    lose(gone)

    assert (1, "") == network.tickle(SERVER[family], live_entry, kind)
    assert (1, "") == network.tickle(SERVER[family], lost_entry, kind)

    with pytest.raises(ConnectionResetError):
        lost.recv(1)
    live.sendall(b"?")
    server.sendall(server.recv(1))
    assert b"?" == live.recv(1)


@pytest.mark.skipif(shutil.which("nft") is None, reason="needs the package nftables")
@pytest.mark.parametrize("family", [4, 6])
def test_only_the_syn_ack_passes_a_firewall_that_drops_invalid_packets(network, family):
    network.run(network.client, "nft", FIREWALL)
    client, server, entry = network.connect(SERVER[family])
    server.sendall(b"!")
    client.recv(1)
    lose(server)
    assert not network.server.call(tickle.tracks_connections)
    network.run(network.server, "nft", FIREWALL)

    network.tickle(SERVER[family], entry, tickle.SYN_ACK)

    with pytest.raises(ConnectionResetError):
        client.recv(1)
    assert "packets 0 " in network.run(network.client, "nft", "list ruleset")
    # Whether a plain ACK is invalid depends on the connection's random sequence numbers. Most are.
    for *_, entry in [network.connect(SERVER[family]) for _ in range(30)]:
        network.tickle(SERVER[family], entry, tickle.ACK)
    assert network.server.call(tickle.tracks_connections)
    eventually(lambda: "packets 0 " not in network.run(network.client, "nft", "list ruleset"), "plain ACKs are dropped")


@pytest.mark.skipif(shutil.which("nft") is None, reason="needs the package nftables")
@pytest.mark.parametrize(("kind", "blocks"), [(tickle.ACK, True), (tickle.SYN_ACK, False)])
def test_only_the_plain_ack_makes_our_firewall_block_the_same_port(network, kind, blocks):
    client, server, entry = network.connect(SERVER[4])
    port = client.getsockname()[1]
    lose(server)
    network.run(network.server, "nft", FIREWALL)
    network.tickle(SERVER[4], entry, kind)
    with client, pytest.raises(ConnectionResetError):
        client.recv(1)

    again = network.stack.enter_context(network.client.call(socket.socket))
    again.bind(("", port))
    again.setblocking(False)
    again.connect_ex((SERVER[4], 445))

    if blocks:
        eventually(lambda: "packets 0 " not in network.run(network.server, "nft", "list ruleset"), "the SYN is dropped")
    else:
        assert select.select([network.dual], [], [], 30)[0]
        assert "packets 0 " in network.run(network.server, "nft", "list ruleset")


def test_errors_are_reported(network):
    unrouted = struct.pack("!HH", 445, 1_000) + ip_address("198.51.100.1").packed

    assert (0, "198.51.100.1: Network is unreachable") == network.tickle(SERVER[4], unrouted, tickle.ACK)
    with pytest.raises(OSError, match="assign requested address"):
        network.tickle("192.0.2.99", unrouted, tickle.ACK)


@pytest.mark.parametrize("version", [4, 6])
def test_only_the_closed_sockets_of_the_address_are_discarded(network, version):
    def states():
        rows = network.run(network.server, "ss", "-Htn", "state", "connected").splitlines()
        return sorted(row.split()[0] for row in rows)

    for address in (SERVER[version], OTHER):
        client, server, _ = network.connect(address)
        server.close()
        assert b"" == client.recv(1)
        client.close()
    _, abandoned, _ = network.connect(SERVER[version])
    abandoned.close()
    _, half_closed, _ = network.connect(SERVER[version])
    half_closed.shutdown(socket.SHUT_WR)
    network.connect(SERVER[version])
    eventually(lambda: states() == ["ESTAB", *["FIN-WAIT-2"] * 2, *["TIME-WAIT"] * 2], "the sockets have settled")

    try:
        network.server.call(tcp_sockets.discard_closed, ip_address(SERVER[version]))
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
        pytest.skip("this kernel cannot destroy sockets")

    assert ["ESTAB", "FIN-WAIT-2", "TIME-WAIT"] == states()
