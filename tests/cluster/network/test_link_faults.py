"""Lasting link faults between three real nodes."""

from __future__ import annotations

import json
import time

import pytest

from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE


@pytest.fixture(scope="module")
def formed(directory):
    with Lab(directory=directory) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        cluster.create_web_group(failback=False)
        yield cluster


def await_problems(nodes, *codes):
    def reported(node):
        status = json.loads(node.cluster("status", "--output", "json").stdout)
        return {problem["code"] for problem in status["problems"]}

    eventually(lambda: all(reported(node) == set(codes) for node in nodes), f"the problems are {codes}")


def test_a_cut_between_owner_and_coordinator_moves_nothing(cluster):
    lab = cluster.lab
    coordinator = lab.named(cluster.coordinator(on=lab[1]))
    owner, third = (node for node in lab.nodes if node is not coordinator)
    cluster.command("group", GROUP, f"/moveto:{owner.name}", "/wait:60")
    footprint = cluster.group_footprint(owner)

    lab.drop((owner, coordinator), both=True)

    eventually(lambda: {cluster.coordinator(on=node) for node in lab.nodes} == {third.name}, "the handover is done")
    await_problems(lab.nodes, "link-failed")
    for node in lab.nodes:
        cluster.command("group", GROUP, "/prop", f"Description=set on {node.name}", on=node)
    assert cluster.owner(on=third) is owner
    assert footprint == cluster.group_footprint(owner)


def test_the_group_of_an_owner_that_receives_nothing_is_served(cluster):
    lab = cluster.lab
    probe = lab.probe()

    lab.drop(("any", lab[1]))

    cluster.wait_group("NODE2", on=lab[2])
    probe.wait_answered(since_s=time.monotonic())
    probe.stop()
    assert not cluster.group_footprint(lab[1])
    cluster.command("group", GROUP, "/prop", "Description=set without NODE1", on=lab[3])
    await_problems(lab.nodes[1:], "link-failed", "node-excluded")
