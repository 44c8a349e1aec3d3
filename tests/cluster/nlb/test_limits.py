"""Load balancing at its limits, on three machines.

Covers 960 buckets, the maximum number of virtual addresses and rules, and two load-balanced clusters on two interfaces
of the same hosts.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest

from clussvc.nlb.config.parameters import VIPS_MAX
from clussvc.nlb.config.port_rule import RULES_MAX
from cluster_cli.lab.lab import NETWORK, OTHER_NETWORK, Holder, Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.nlb_farm import FARM, MANY_ADDRESSES, VIP, Farm, open_farm

HOSTS: Final = ("NODE1", "NODE2", "NODE3")
FURTHER: Final = tuple(f"{NETWORK}.{number}" for number in range(120, 120 + VIPS_MAX))
SITES: Final = FURTHER[: RULES_MAX - 1]
"""The addresses that have their own rule. The rest use the rule for all addresses."""
SIDE: Final = "SIDE"
SIDE_VIP: Final = f"{OTHER_NETWORK}.210"
SIDE_CLIENT: Final = f"{OTHER_NETWORK}.100"
SIDE_FIRST: Final = 32_000
"""Number of the second cluster's first client. Its clients' addresses start at 10.79.128.0."""


def site_rule(number: int, address: str) -> str:
    """Return the rule of a site. Sites alternate between a single host, equal shares and weights."""
    return f"{address} 80 TCP {('Single', 'Multiple None', 'Multiple Single 30')[number % 3]}"


def host_text(number: int) -> str:
    """Return the parameters of a host. The first handling priority rotates among the hosts across single-host sites."""
    args = [f"NODE{number} priority={number}"]
    for site, address in enumerate(SITES):
        if site % 3 == 0:
            args.append(f"handling:{address}:80={(number - 1 - site // 3) % 3 + 1}")
    return " ".join(args)


def first_host(site: int) -> str:
    """Return the host that serves a single-host site."""
    return HOSTS[site // 3 % 3]


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[tuple[Farm, Holder]]:
    """Three hosts with two interfaces each, and another client machine on the second network."""
    with Lab(directory=directory, nodes=3, networks=2) as lab:
        farm = open_farm(ConsistentCluster(lab), LONG_LEASE, HOSTS)
        client = lab.add_machine("side")
        lab.plug("ps", client, address=SIDE_CLIENT, mac="02:77:00:00:01:ff", network=1)
        lab.holder_ip(client, MANY_ADDRESSES)
        yield farm, client


@pytest.fixture
def farm(formed: tuple[Farm, Holder]) -> Farm:
    """The farm with its three hosts converged."""
    formed[0].wait_converged(*HOSTS)
    return formed[0]


def shares(farm: Farm, name: str = FARM) -> dict[str, dict[str, int]]:
    """Return each host's number of buckets per rule, as seen from NODE1."""
    found: dict[str, dict[str, int]] = {}
    answer: list[dict[str, Any]] = json.loads(farm.nlb("queryport", "80", name, "--output", "json"))
    for rule in answer[0]["rules"]:
        found[rule["title"]] = {host["node"]: host["buckets"] for host in rule["hosts"]}
    return found


def test_all_addresses_and_rules_with_960_buckets(farm: Farm) -> None:
    """The change is applied online. Each site follows its own rule, and the shares are exact."""
    rules = [*(site_rule(number, address) for number, address in enumerate(SITES)), "All 80 TCP Multiple None"]
    farm.cluster.command(
        *("res", FARM, "/priv", "BucketCount=960"),
        f"VirtualIPAddresses={','.join(f'{address}/24' for address in FURTHER)}",
        f"PortRules={','.join(rules)}",
        f"HostParameters={','.join(host_text(number) for number in (1, 2, 3))}",
    )
    farm.wait_applied(*HOSTS)
    farm.wait_converged(*HOSTS)

    found = shares(farm)
    assert RULES_MAX == len(found)
    for site, address in enumerate(SITES):
        expected = {name: 960 * (name == first_host(site)) if site % 3 == 0 else 320 for name in HOSTS}
        assert expected == found[f"{address} 80-80 TCP"], address
    for site in (0, 3, 6):
        assert {first_host(site)} == set(farm.answers(30, address=SITES[site]))
    for address in (VIP, SITES[1], SITES[-2], FURTHER[-1]):
        assert set(HOSTS) == set(farm.answers(60, address=address)), address


def test_exceeding_the_address_or_rule_limit_is_refused(farm: Farm) -> None:
    """The refused change has no effect."""
    one_more = f"{NETWORK}.{120 + VIPS_MAX}/24"
    addresses = ",".join([*(f"{address}/24" for address in FURTHER), one_more])
    refused = farm.lab[1].cluster("res", FARM, "/priv", f"VirtualIPAddresses={addresses}")
    assert refused.returncode != 0
    assert f"There are {VIPS_MAX + 1} further virtual addresses; a cluster has at most {VIPS_MAX}" in refused.stderr
    rules = ",".join(f"All {number} TCP Single" for number in range(RULES_MAX + 1))
    refused = farm.lab[1].cluster("res", FARM, "/priv", f"PortRules={rules}")
    assert f"There are {RULES_MAX + 1} port rules; a cluster has at most {RULES_MAX}" in refused.stderr
    assert RULES_MAX == len(shares(farm))


def test_a_host_dies_and_960_buckets_move_exactly(farm: Farm) -> None:
    """The survivors split its buckets evenly, its single-host sites go to the next host, and it gets them back on
    return.
    """
    farm.lab[3].crash()
    eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE2"}, "the other hosts serve all clients")
    found = shares(farm)
    assert {"NODE1": 480, "NODE2": 480, "NODE3": 0} == found["All 80-80 TCP"]
    assert 960 == max(found[f"{SITES[6]} 80-80 TCP"].values())
    assert {"NODE1"} == set(farm.answers(20, address=SITES[6]))
    farm.restart(farm.lab[3])
    farm.wait_converged(*HOSTS)
    assert {"NODE3"} == set(farm.answers(20, address=SITES[6]))


def test_addresses_and_their_rules_are_removed_in_one_change(farm: Farm) -> None:
    """No host process restarts, although the hosts still use the old rules when the change arrives."""
    before = [farm.host_process(node) for node in farm.lab.nodes]
    few = SITES[:4]
    farm.cluster.command(
        *("res", FARM, "/priv", f"VirtualIPAddresses={','.join(f'{address}/24' for address in few)}"),
        f"PortRules={few[1]} 80 TCP Multiple,All 80 TCP Multiple None",
        f"HostParameters={','.join(f'NODE{number} priority={number}' for number in (1, 2, 3))}",
    )
    farm.wait_applied(*HOSTS)
    assert 2 == len(shares(farm))
    farm.wait_converged(*HOSTS)
    assert set(HOSTS) == set(farm.answers(60, address=few[0]))
    assert before == [farm.host_process(node) for node in farm.lab.nodes]


def test_a_host_that_receives_no_frames_leaves(farm: Farm) -> None:
    """The host still sends, but receives nothing from hosts or clients. The others serve all clients until it
    recovers.
    """

    def let_through(word: str) -> None:
        flags = (part for kind in ("flood", "mcast_flood", "bcast_flood") for part in (kind, word))
        farm.lab.on_switch("bridge", "link", "set", "dev", farm.lab[3].port, *flags)

    before = farm.host_process(farm.lab[3])
    let_through("off")
    try:
        eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE2"}, "the other hosts serve all clients")
        assert {"NODE1", "NODE2"} == set(farm.answers(200))
        (here,) = (host for host in farm.status(farm.lab[3])["hosts"] if host["node"] == "NODE3")
        assert "heartbeats" in here["because"] and (here["state"], here["members"]) == ("converging", []), here
    finally:
        let_through("on")
    farm.wait_converged(*HOSTS)
    assert set(HOSTS) == set(farm.answers(60))
    assert before == farm.host_process(farm.lab[3])


def test_a_second_cluster_on_another_interface(formed: tuple[Farm, Holder], farm: Farm) -> None:
    """The second cluster has its own hosts, rules and mode. Commands for it do not affect the first."""
    farm.nlb(
        *("create", SIDE, f"/ip:{SIDE_VIP}", "/mask:24", "/mode:multicast", "/hosts:NODE1,NODE2,NODE3"),
        "/rule:All 80 TCP Multiple None",
    )
    for node in farm.lab.nodes:
        farm.lab.node_ip(node, f"route replace 10.79.128.0/17 via {SIDE_CLIENT}")
    farm.cluster.command("group", SIDE, "/online", "/wait:60")
    side = Farm(farm.cluster, client=formed[1], name=SIDE)
    side.wait_converged(*HOSTS)
    assert set(HOSTS) == set(side.answers(60, SIDE_FIRST, SIDE_VIP))

    farm.nlb("stop", f"{SIDE_VIP}:NODE2")
    side.wait_converged("NODE1", "NODE3")
    assert {"NODE1", "NODE3"} == set(side.answers(60, SIDE_FIRST, SIDE_VIP))
    assert set(HOSTS) == set(farm.answers(60))
    farm.nlb("start", f"{SIDE_VIP}:NODE2")
    side.wait_converged(*HOSTS)
    assert set(HOSTS) == set(side.answers(60, SIDE_FIRST, SIDE_VIP))
