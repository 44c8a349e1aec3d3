"""Load balancing while the link between two hosts stays broken."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.nlb.test_faults import HOSTS, datagram_answers
from tests.cluster.timing import LONG_LEASE
from tests.lab.nlb_farm import FARM, Farm, open_farm

CHAIN = "add table bridge lossy; add chain bridge lossy pass { type filter hook forward priority 0; }"


@pytest.fixture(scope="module")
def farm(directory: Path) -> Iterator[Farm]:
    with Lab(directory=directory, nodes=3) as lab:
        farm = open_farm(ConsistentCluster(lab), LONG_LEASE, HOSTS)
        farm.nlb("rule", FARM, "add", "All 80 UDP Multiple None")
        yield farm


def served_by(farm: Farm) -> set[str]:
    answers = datagram_answers(farm, 0.5)
    assert all(len(hosts) <= 1 for hosts in answers), answers
    return {hosts[0] if hosts else "nobody" for hosts in answers}


@pytest.mark.parametrize("links", [((2, 3), (3, 2)), ((2, 3),)], ids=["both ways", "one way"])
def test_every_client_has_one_host_while_a_link_is_broken(farm: Farm, links: tuple[tuple[int, int], ...]) -> None:
    """The cluster network is cut too. NODE1 relays the heartbeats while its host runs, and otherwise the claims."""
    lab = farm.lab

    def await_status(*texts: str) -> None:
        eventually(lambda: all(text in " ".join(lab[1].cluster("status").stdout.split()) for text in texts), str(texts))

    farm.wait_converged(*HOSTS)
    rules = [f"add rule bridge lossy pass iifname {lab[one].port} oifname {lab[to].port} drop" for one, to in links]
    lab.on_switch("nft", "; ".join([CHAIN, *rules]))
    try:
        await_status("heartbeats from NODE2 to NODE3 are lost", "Other hosts relay them")
        eventually(lambda: served_by(farm) == set(HOSTS), "all hosts serve")

        farm.nlb("stop", f"{FARM}:NODE1")
        eventually(lambda: served_by(farm) in ({"NODE2"}, {"NODE3"}), "one of the two serves all clients")
        await_status("takes no traffic", "are lost")
        assert served_by(farm) in ({"NODE2"}, {"NODE3"})

        farm.nlb("start", f"{FARM}:NODE1")
        eventually(lambda: served_by(farm) == set(HOSTS), "all hosts serve again")
    finally:
        lab.on_switch("nft", "delete table bridge lossy")
    eventually(lambda: "No problems were found" in farm.nlb_output("diagnose", on=lab[1]), "the farm is healthy")
