"""Firewall pair, load-balanced on both sides: both directions of a connection pass through the same machine."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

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
    counter drop
  }
}
"""
"""Stateful rules: accept new connections from outside, and otherwise only packets of known connections."""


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
            cluster.command("res", name, "/priv", *team)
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


@pytest.fixture(scope="module")
def pair(directory: Path) -> Iterator[Pair]:
    """The firewall pair with both sides online."""
    with Lab(directory=directory, nodes=2, networks=2) as lab:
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
        lambda: pair.answers() == {"answered": 100} and all(pair.passed(node) > 10 for node in pair.lab.nodes),
        "all clients reach the server, and both firewalls carry some",
    )


def test_a_firewall_that_loses_one_side_leaves_both(pair: Pair) -> None:
    """When the inner cable of one machine is unplugged, the other machine takes all traffic on both sides."""
    first, _ = pair.lab.nodes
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
    eventually(lambda: pair.answers(40) == {"answered": 40}, "the other firewall carries all traffic")
    before = pair.passed(pair.lab[2])
    assert pair.answers() == {"answered": 100}
    assert pair.passed(pair.lab[2]) == before
    assert "takes no traffic until all are" in pair.farm.nlb_output("diagnose", "OUT", on=pair.lab[2])
    pair.cluster.command("res", instance, "/online", "/wait:30")
    eventually(
        lambda: pair.answers() == {"answered": 100} and pair.passed(pair.lab[2]) > before,
        "both firewalls carry traffic again",
    )
