"""Firewall pair, load-balanced on both sides: both directions of a connection pass through the same machine."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from cluster_cli.lab.cluster import CommandFailed
from cluster_cli.lab.lab import NETWORK, OTHER_NETWORK, Lab, Node, environment, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.nlb_farm import CLIENTS, MANY_ADDRESSES, ROUTE, SERVER, Farm

OUTSIDE: Final = f"{NETWORK}.210"
INSIDE: Final = f"{OTHER_NETWORK}.210"
SERVER_ADDRESS: Final = f"{OTHER_NETWORK}.100"
RULES: Final = """
table inet wall {
  chain forward {
    type filter hook forward priority 0; policy drop;
    ct state established counter accept
    iifname "eth0" ct state new tcp flags & (syn | ack) == syn counter accept
    meta l4proto tcp counter reject with tcp reset
  }
}
"""
"""Stateful rules: accept new connections from outside, and otherwise only packets of known connections. A packet
that reaches the wrong machine resets its connection.
"""


pytestmark = pytest.mark.skipif(
    shutil.which("nft", path=f"{os.environ.get('PATH', '')}:/usr/sbin") is None,
    reason="nft is missing; see script/setup-system --tests",
)


class Pair:
    """Two firewalls between the client machine and a server."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.cluster = ConsistentCluster(lab)
        self.farm = Farm(self.cluster)
        self._server = lab.add_machine("server")
        lab.plug("ps", self._server, address=SERVER_ADDRESS, mac="02:77:00:00:01:ff", network=1)
        lab.holder_ip(self._server, f"route add {NETWORK}.0/24 via {INSIDE}", f"route add 10.79.0.0/16 via {INSIDE}")
        self._process = subprocess.Popen(
            ["nsenter", "-t", str(self._server.pid), "-n", "--", sys.executable, str(SERVER), "80"], env=environment()
        )

    def close(self) -> None:
        """Stop the server."""
        self._process.kill()
        self._process.wait()

    def set_up(self) -> None:
        """Form the cluster, and configure the firewalls and the two load-balanced sides."""
        lab, cluster = self.lab, self.cluster
        cluster.form(LONG_LEASE)
        lab.client_ip(
            MANY_ADDRESSES,
            f"route add {OTHER_NETWORK}.0/24 via {OUTSIDE}",
        )
        for node in lab.nodes:
            lab.node_ip(node, ROUTE)
            self.wall(node)
        for name, address, master in (("OUT", OUTSIDE, 1), ("IN", INSIDE, 0)):
            self.farm.nlb(
                *("create", name, "/group:WALL", f"/ip:{address}", "/mask:24", "/hosts:NODE1,NODE2"),
                "/rule:All 0-65535 Both Multiple Single",
            )
            team = ("TeamID=wall", f"Master={master}", f"ReverseHash={1 - master}")
            cluster.command("res", name, "/priv", *team, "TCPConnectionTimeout=2")
        cluster.command("group", "WALL", "/online", "/wait:60")

    def wall(self, node: Node) -> None:
        """Make a machine a router with a stateful firewall."""
        completed = node.run("sh", "-c", f"echo 1 > /proc/sys/net/ipv4/ip_forward && nft -f - <<'END'\n{RULES}\nEND")
        assert completed.returncode == 0, completed.stderr

    def passed(self, node: Node) -> int:
        """Return the number of new connections that a firewall has accepted."""
        shown = node.run("nft", "list", "chain", "inet", "wall", "forward").stdout
        line = next(line for line in shown.splitlines() if "ct state new" in line)
        fields = line.split()
        return int(fields[fields.index("packets") + 1])

    def answers(self, count: int = 100) -> Counter[str | None]:
        """Connect ``count`` clients, and count those that did and did not get a response."""
        args = (sys.executable, str(CLIENTS), "connect", SERVER_ADDRESS, "80", str(count), "0", "3000")
        completed = subprocess.run(
            self.lab.enter_client(*args),
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        return Counter("answered" if answer else None for answer in json.loads(completed.stdout))

    def wait_carried_by(self, *names: str) -> None:
        """Wait until all new connections succeed through exactly these machines, and both sides report that."""
        seen = {}

        def carried() -> bool:
            before = {node.name: self.passed(node) for node in self.lab.nodes[:2]}
            answers = self.answers(40)
            seen["used"] = [name for name, count in before.items() if self.passed(self.lab.named(name)) > count]
            for side in ("OUT", "IN"):
                hosts = Farm(self.cluster, name=side).health(self.lab[3])["hosts"]
                seen[side] = [host["node"] for host in hosts if host["serving"]]
            return answers == {"answered": 40} and all(nodes == list(names) for nodes in seen.values())

        eventually(carried, f"{names} carry all traffic")

    def run(self, line: str) -> None:
        """Run a command line of ``nlb`` or ``cluster``."""
        program, *words = line.split()
        if program == "nlb":
            self.farm.nlb(*words)
        elif "/wait:0" in words:
            assert "The operation continues" in self.lab[1].cluster(*words).stdout
        else:
            self.cluster.command(*words)


@pytest.fixture(scope="module")
def pair(directory: Path) -> Iterator[Pair]:
    """The firewall pair with both sides online."""
    with Lab(directory=directory, nodes=3, networks=2) as lab:
        made = Pair(lab)
        try:
            made.set_up()
            yield made
        finally:
            made.close()


def test_both_directions_pass_through_the_same_firewall(pair: Pair) -> None:
    """Every connection succeeds although each firewall knows only its own, and both firewalls carry some."""
    # A firewall that has converged alone also serves all clients.
    eventually(
        lambda: pair.answers() == {"answered": 100} and all(pair.passed(node) > 10 for node in pair.lab.nodes[:2]),
        "all clients reach the server, and both firewalls carry some",
    )


def test_a_firewall_that_loses_one_side_leaves_both(pair: Pair) -> None:
    """When the inner cable of one machine is unplugged, the other machine takes all traffic on both sides."""
    first = pair.lab[1]
    first.cut(1)
    try:
        eventually(lambda: pair.answers(40) == {"answered": 40}, "the other firewall carries all traffic")
        before = pair.passed(first)
        assert pair.answers() == {"answered": 100}
        assert pair.passed(first) == before
    finally:
        first.heal(1)
    passed = pair.passed(first)
    eventually(
        lambda: pair.answers() == {"answered": 100} and pair.passed(first) > passed,
        "both firewalls carry traffic again",
    )


def test_taking_one_side_offline_stops_the_other(pair: Pair) -> None:
    """A machine on which one team member is offline takes no traffic for the other member."""
    (inner,) = pair.cluster.query("res", "IN", on=pair.lab[1])
    instance = next(one["name"] for one in inner["instances"] if one["node"] == "NODE2")
    pair.cluster.command("res", instance, "/offline", "/wait:30")
    try:
        eventually(lambda: pair.answers(40) == {"answered": 40}, "the other firewall carries all traffic")
        before = pair.passed(pair.lab[2])
        assert pair.answers() == {"answered": 100}
        assert pair.passed(pair.lab[2]) == before
        eventually(
            lambda: "takes no traffic until all are" in pair.farm.nlb_output("diagnose", "OUT", on=pair.lab[2]),
            "the host has noticed that its team member is gone",
        )
    finally:
        pair.cluster.command("res", instance, "/online", "/wait:30")
    eventually(
        lambda: pair.answers() == {"answered": 100} and pair.passed(pair.lab[2]) > before,
        "both firewalls carry traffic again",
    )


@pytest.mark.parametrize(("muted", "other"), [("NODE2", "NODE1"), ("NODE1", "NODE2")])
@pytest.mark.parametrize("network", [1, 0])
def test_a_silent_port_takes_only_its_machine_out(pair: Pair, network: int, muted: str, other: str) -> None:
    """No client is active when the port goes silent, so at first both machines have the same symptoms."""
    side = Farm(pair.cluster, name=("OUT", "IN")[network])
    pair.lab.named(muted).mute(network)
    try:
        eventually(lambda: side.health(pair.lab[3])["health"] != "ok", "the fault is reported")
        for _ in range(3):
            pair.wait_carried_by(other)
    finally:
        pair.lab.named(muted).heal(network)
    pair.wait_carried_by("NODE1", "NODE2")


def test_a_fault_of_all_machines_takes_none_out(pair: Pair) -> None:
    machines = pair.lab.nodes[:2]
    for node in machines:
        node.cut(1)
    try:
        eventually(lambda: not Farm(pair.cluster, name="IN").health(pair.lab[3])["serving"], "the fault is reported")
        Farm(pair.cluster, name="OUT").wait_converged("NODE1", "NODE2")
    finally:
        for node in machines:
            node.heal(1)
    pair.wait_carried_by("NODE1", "NODE2")


@pytest.mark.parametrize(
    ("leave", "come_back", "state"),
    [
        ("nlb drainstop OUT:NODE2", "nlb start OUT:NODE2", "stopped"),
        ("nlb drainstop IN:NODE2", "nlb start IN:NODE2", "stopped"),
        ("nlb drain all IN:NODE2", "nlb enable all IN:NODE2", "converged"),
        ("cluster node NODE2 /pause /drain /wait:0", "cluster node NODE2 /resume", "offline"),
    ],
)
def test_planned_handovers_keep_connections(pair: Pair, leave: str, come_back: str, state: str) -> None:
    # Forget the connections that earlier faults have left half open, which a drain would wait for.
    pair.run("cluster res IN /priv DrainSeconds=0")
    pair.run("cluster group WALL /restart")
    pair.run("cluster res IN /priv DrainSeconds=300")
    pair.wait_carried_by("NODE1", "NODE2")
    with pair.farm.idle_connections(40, SERVER_ADDRESS) as answers:
        pair.run(leave)
        pair.wait_carried_by("NODE1")
    assert [socket.gethostname()] * 40 == answers
    sides = [Farm(pair.cluster, name=side) for side in ("OUT", "IN")]
    eventually(lambda: {side.health(pair.lab[3])["hosts"][1]["state"] for side in sides} == {state}, "the drain ends")

    with pair.farm.idle_connections(40, SERVER_ADDRESS) as answers:
        pair.run(come_back)
        pair.wait_carried_by("NODE1", "NODE2")
    assert [socket.gethostname()] * 40 == answers


def test_the_team_serves_while_its_master_changes(pair: Pair) -> None:
    pair.run("cluster res OUT /priv Master=0")
    pair.wait_carried_by("NODE1", "NODE2")
    with pytest.raises(CommandFailed, match="0 masters"):
        pair.run("cluster res OUT /restart")
    pair.run("cluster res IN /priv Master=1")
    pair.wait_carried_by("NODE1", "NODE2")
    pair.run("cluster res OUT /restart /wait:60")
    pair.wait_carried_by("NODE1", "NODE2")
