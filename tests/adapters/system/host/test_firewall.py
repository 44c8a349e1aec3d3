"""The firewall check, compared with what the kernel does to real packets in a network namespace.

``recorded`` has the input rules of Debian 13's firewalld, with eth0 in the zone work, and of its ufw.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from clussvc.diagnostics.validate.host.facts import Firewall, HostFacts, Interface, Needs
from clussvc.diagnostics.validate.host.needs import node_ports
from clussvc.diagnostics.validate.host.network import firewall_findings

RECORDED = Path(__file__).with_name("recorded")
INPUT = (
    "add table inet t; add chain inet t first { type filter hook input priority 0; policy %s; }; add chain inet t sub"
)
DROP, ACCEPT = INPUT % "drop", INPUT % "accept"
RULE, SUB = "; add rule inet t first ", "; add rule inet t sub "
NFTABLES = [
    DROP,
    ACCEPT,
    DROP + RULE + "ct state established,related accept" + RULE + "tcp dport 3343 accept",
    DROP + RULE + "udp dport { 53, 3000-4000 } counter accept",
    DROP + RULE + "meta l4proto { tcp, udp } th dport 3343 accept",
    DROP + RULE + "ip saddr 10.0.0.0/24 accept",
    DROP + RULE + "ip saddr 10.9.0.0/24 accept" + RULE + "iifname other* accept",
    DROP + RULE + "ip6 saddr fd00::/64 accept",
    DROP + RULE + "ct state vmap { invalid : drop, new : jump sub }" + SUB + "udp dport 3343 accept",
    DROP + "; add set inet t s { type ipv4_addr; elements = { 10.0.0.2 }; }" + RULE + "ip saddr @s accept",
    DROP + RULE + "goto sub" + RULE + "accept",
    DROP + RULE + "jump sub" + RULE + "accept" + SUB + "return" + SUB + "drop",
    ACCEPT + RULE + "udp dport != 53 drop",
    ACCEPT + RULE + "tcp dport != 53 drop",
    ACCEPT + RULE + "limit rate 5/second log" + RULE + "reject",
    ACCEPT + "; add chain inet t late { type filter hook input priority 9; policy drop; }" + RULE + "accept",
    DROP + "; add table inet t { flags dormant; }",
]
IPTABLES = [
    "-P INPUT DROP",
    "-P INPUT DROP; -A INPUT -p udp -m multiport --dports 1,3000:4000 -m comment --comment '-j DROP' -j ACCEPT",
    "-A INPUT ! -s 10.0.0.2 -j DROP",
    "-N sub; -A INPUT -m conntrack --ctstate NEW -j sub; -A sub -p udp --dport 3343 -j DROP",
]
INSIDE = """
import json, socket, subprocess, sys
from clussvc.setup.host_check import check_candidate

def observe():
    with socket.socket(type=socket.SOCK_DGRAM) as node, socket.socket(type=socket.SOCK_DGRAM) as peer:
        node.bind(("10.0.0.1", 3343))
        peer.bind(("10.0.0.2", 0))
        peer.sendto(b"x", ("10.0.0.1", 3343))
        node.settimeout(0.05)
        try:
            arrives = bool(node.recv(1))
        except TimeoutError:
            arrives = False
    found = check_candidate({"10.0.0.1": ["10.0.0.2"]}, 3343)["host_findings"]
    remedies = [each["remedy"] for each in found if "blocks UDP port 3343" in each["text"]]
    return arrives, remedies

def sh(line):
    subprocess.run(line, shell=True, check=True)

sh("ip link set lo up && ip address add 10.0.0.1/24 dev lo && ip address add 10.0.0.2/24 dev lo")
for setup in json.load(sys.stdin):
    sh(f"nft flush ruleset && {setup}")
    arrives, remedies = observe()
    assert arrives == (not remedies), (setup, arrives, remedies)
    if remedies:
        sh(remedies[0].partition("run: ")[2])
        assert observe() == (True, []), (setup, remedies)
"""


@pytest.mark.skipif(os.geteuid() or not all(map(shutil.which, ("nft", "iptables-nft"))), reason="needs root and nft")
@pytest.mark.covers("firewall")
def test_a_port_is_reported_exactly_if_the_kernel_drops_it_and_the_remedy_opens_it():
    setups = [f"nft '{each}'" for each in NFTABLES]
    setups += [" && ".join(f"iptables {rule}" for rule in each.split("; ")) for each in IPTABLES]
    command = ["unshare", "--net", sys.executable, "-c", INSIDE]

    done = subprocess.run(command, input=json.dumps(setups), text=True, capture_output=True, timeout=120, check=False)

    assert done.returncode == 0, done.stderr


def findings(firewall):
    eth0 = Interface(name="eth0", index=2, subnets=("10.0.0.0/24",))
    needs = Needs(ports=tuple(node_ports("10.0.0.1", 3343, ("10.0.0.2",))))
    found = firewall_findings(HostFacts(interfaces=(eth0,), firewall=firewall), needs)
    return [(each.level, each.sentence, each.next_step) for each in found]


def test_firewalld_gets_a_command_for_the_zone_of_the_interface():
    assert findings(Firewall(nftables=json.loads((RECORDED / "firewalld.json").read_text()))) == [
        (
            "warning",
            "firewalld blocks UDP port 3343 (heartbeats), TCP port 3343 (connections between nodes).",
            "Run: firewall-cmd --permanent --zone=work --add-port=3343/udp --add-port=3343/tcp"
            " && firewall-cmd --reload",
        )
    ]


def test_ufw_gets_a_command_only_for_the_closed_port():
    saved = (RECORDED / "ufw.txt").read_text()
    saved = saved.replace("COMMIT", "-A ufw-user-input -p udp -m udp --dport 3343 -j ACCEPT\nCOMMIT")

    assert findings(Firewall(iptables={4: saved})) == [
        ("warning", "ufw blocks TCP port 3343 (connections between nodes).", "Run: ufw allow 3343/tcp")
    ]


def test_a_rule_that_is_not_understood_closes_no_port():
    saved = "*filter\n:INPUT DROP [0:0]\n-A INPUT -m set --match-set nodes src -j ACCEPT\nCOMMIT\n"

    ((level, text, _),) = findings(Firewall(iptables={4: saved}))

    assert (level, "cannot evaluate" in text) == ("pass", True)


def test_a_pass_names_the_ports_that_were_checked():
    saved = "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -p tcp --dport 9000 -j DROP\nCOMMIT\n"

    ((level, text, _),) = findings(Firewall(iptables={4: saved}))

    assert level == "pass"
    assert "TCP 3343 and UDP 3343" in text and "Other ports" in text
