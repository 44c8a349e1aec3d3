"""The time to drop or accept a frame, with the filter, an nftables hash rule and ``xt_cluster``.

Each contender is host 1 of 2 in a network namespace of its own, and receives UDP datagrams of many clients for the
cluster's multicast MAC address. The kernel handles a frame within the call that sends it, so the times include the
sender. The contenders take turns, and a round keeps the fastest batch of each.
"""

from __future__ import annotations

import contextlib
import itertools
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks.filter.links import LINKS, Link, Send
from benchmarks.published.results import Row
from clussvc.model.errors import ClusterError
from clussvc.system.packet_filter.binding import XdpFilter, hook_for
from clussvc.system.packet_filter.hook import Hook
from tests.adapters.resources.types.nlb.cable import HERE_MAC
from tests.packets.frames import UDP, Packet
from tests.packets.tables import table

VIP: Final = "192.0.2.10"
PORT: Final = 9
CLUSTER_MAC: Final = bytes.fromhex("03bfc000020a")
OWN_MAC: Final = bytes.fromhex(HERE_MAC.replace(":", ""))
OTHER_MAC: Final = bytes.fromhex("525400000099")
CLIENTS: Final = tuple(f"192.0.2.{number}" for number in range(100, 228))
BATCH_FRAMES: Final = 512
BATCHES: Final = 100
"""Batches of each kind of frame in one round."""
COMMAND_TIMEOUT_S: Final = 15
ARRIVAL_TIMEOUT_S: Final = 0.2

NO_FILTER, OURS, GENERIC = "No filter", "clussvc", "clussvc, `FilterMode=generic`"
NFTABLES, XT_CLUSTER = "nftables, `jhash` at ingress", "`xt_cluster`"
NFTABLES_RULES: Final = f"""
table netdev farm {{
    chain ingress {{
        type filter hook ingress device eth0 priority 0
        ip daddr {VIP} jhash ip saddr mod 2 seed 0xdeadbeef != 0 drop
        ip daddr {VIP} meta pkttype set host
    }}
}}
"""
"""The earliest hook of nftables, and no connection tracking: its cheapest way to drop a frame."""
XT_CLUSTER_RULES: Final = (
    "-m cluster --cluster-total-nodes 2 --cluster-local-node 1 --cluster-hash-seed 0xdeadbeef"
    " -j MARK --set-mark 0xffff",
    "-m mark ! --mark 0xffff -j DROP",
)

SetUp = Callable[[contextlib.ExitStack], object]
"""Installs a contender on eth0 of the calling thread's namespace."""


class Unmeasurable(Exception):
    """A contender cannot be set up, or does not divide the clients."""


def _run(*words: str, script: str = "") -> None:
    completed = subprocess.run(
        words, input=script, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=False
    )
    if completed.returncode:
        raise Unmeasurable(f"{words[0]} failed: {' '.join(completed.stderr.split())}")


def _attach(cleanup: contextlib.ExitStack, hook: Hook | None = None) -> None:
    packet_filter = XdpFilter(hook or hook_for(socket.if_nametoindex("eth0")))
    cleanup.callback(packet_filter.close)
    packet_filter.load(table(cluster_mac=CLUSTER_MAC, own_mac=OWN_MAC))
    packet_filter.attach("eth0")


def _add_xt_cluster(_cleanup: contextlib.ExitStack) -> None:
    for rule in XT_CLUSTER_RULES:
        _run("iptables", "-t", "mangle", "-A", "PREROUTING", "-i", "eth0", "-d", VIP, *rule.split())


CONTENDERS: Final[dict[str, SetUp]] = {
    NO_FILTER: lambda _: None,
    OURS: _attach,
    GENERIC: lambda cleanup: _attach(cleanup, Hook.GENERIC_XDP),
    NFTABLES: lambda _: _run("nft", "-f", "-", script=NFTABLES_RULES),
    XT_CLUSTER: _add_xt_cluster,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Host:
    """A contender that is ready to be measured."""

    drop: Send
    """Sends a batch of frames that belong to the other host."""
    accept: Send
    server: socket.socket


def _frame(contender: str, client: str) -> bytes:
    """Without a filter, every second client sends to another machine's MAC address, which the kernel discards."""
    mac = (OWN_MAC, OTHER_MAC)[CLIENTS.index(client) % 2] if contender == NO_FILTER else CLUSTER_MAC
    return Packet(source=client, target=VIP, protocol=UDP, target_port=PORT, mac=mac, body=bytes(64)).frame()


def _senders(server: socket.socket, timeout_s: float) -> set[str]:
    """Empty the server's buffer, and return the clients whose datagrams were in it."""
    clients = set()
    server.settimeout(timeout_s)
    with contextlib.suppress(TimeoutError, BlockingIOError):
        while True:
            _, (client, _) = server.recvfrom(1)
            clients.add(client)
    return clients


def _prepare(link: Link, contender: str, set_up: SetUp, cleanup: contextlib.ExitStack) -> Host:
    """Install a contender, and find out which clients it accepts."""
    link.host.call(_run, "ip", "address", "add", f"{VIP}/32", "dev", "lo")
    link.host.call(set_up, cleanup)
    server = cleanup.enter_context(link.host.call(socket.socket, socket.AF_INET, socket.SOCK_DGRAM))
    server.bind((VIP, PORT))
    link.sender([_frame(contender, client) for client in CLIENTS])()
    own = _senders(server, ARRIVAL_TIMEOUT_S)
    if not len(CLIENTS) / 4 < len(own) < len(CLIENTS) * 3 / 4:
        raise Unmeasurable(f"it accepted {len(own)} of {len(CLIENTS)} clients instead of about half")

    def batch_of(clients: Sequence[str]) -> Send:
        frames = [_frame(contender, client) for client in clients]
        return link.sender(list(itertools.islice(itertools.cycle(frames), BATCH_FRAMES)))

    return Host(drop=batch_of(sorted(set(CLIENTS) - own)), accept=batch_of(sorted(own)), server=server)


def _time_ns(send: Send) -> float:
    """Send a batch twice, the first time to warm the caches, and return the time for one frame."""
    send()
    started_ns = time.perf_counter_ns()
    send()
    return (time.perf_counter_ns() - started_ns) / BATCH_FRAMES


def _fastest_ns(senders: dict[str, Send]) -> dict[str, float]:
    times_ns: dict[str, list[float]] = {contender: [] for contender in senders}
    for _ in range(BATCHES):
        for contender, send in senders.items():
            times_ns[contender].append(_time_ns(send))
    return {contender: round(min(values), 1) for contender, values in times_ns.items()}


def _one_round(hosts: dict[str, Host]) -> Iterator[Row]:
    """Accepted frames end at a socket whose buffer is full."""
    drop_ns = _fastest_ns({contender: host.drop for contender, host in hosts.items()})
    for contender, host in hosts.items():
        assert not _senders(host.server, 0), f"{contender} accepted another host's frames"
    accept_ns = _fastest_ns({contender: host.accept for contender, host in hosts.items()})
    for contender, host in hosts.items():
        assert _senders(host.server, 0), f"{contender} dropped its own frames"
        yield {"contender": contender, "drop_ns": drop_ns[contender], "accept_ns": accept_ns[contender]}


def measure(rounds: int, links: Sequence[str] = tuple(LINKS)) -> Iterator[Row]:
    """Yield a row for each link, contender and round. A contender that is refused gets one row with the ``refusal``."""
    for kind in links:
        with contextlib.ExitStack() as cleanup:
            hosts = {}
            for contender, set_up in CONTENDERS.items():
                try:
                    link = cleanup.enter_context(LINKS[kind]())
                    hosts[contender] = _prepare(link, contender, set_up, cleanup)
                except (Unmeasurable, ClusterError, OSError, subprocess.SubprocessError) as error:
                    yield {"link": kind, "contender": contender, "refusal": str(error)}
            for number in range(1, rounds + 1):
                for row in _one_round(hosts):
                    yield {"link": kind, "round": number, **row}
