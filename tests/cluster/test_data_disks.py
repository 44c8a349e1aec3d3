"""Slow and full data directories on all of three real nodes."""

from __future__ import annotations

import json

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE


def sh(node, line):
    done = node.run("sh", "-ec", f"cd {node.data}; {line}")
    assert not done.returncode, done.stderr


def await_problems(nodes, code, count):
    def found(node):
        return sum(
            each["code"] == code for each in json.loads(node.cluster("status", "--output", "json").stdout)["problems"]
        )

    eventually(lambda: all(found(node) == count for node in nodes), f"every node reports {code} {count} times")


def test_a_group_fails_over_on_slow_disks(directory):
    with Lab(directory=directory / "slow", nodes=3, slow_disks=True) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form("lan")
        cluster.create_web_group(failback=False)
        for node in lab.nodes:
            node.slow_disk(1_000)
        await_problems(lab.nodes, "disk-slow", 3)

        lab[1].crash()

        cluster.wait_group("NODE2", on=lab[2])


def test_groups_run_and_fail_over_on_full_disks(directory):
    with Lab(directory=directory / "full", nodes=3) as lab:
        cluster, (first, *survivors) = ConsistentCluster(lab), lab.nodes
        for node in lab.nodes:
            node.data.mkdir(exist_ok=True)
            sh(node, f"mount -t tmpfs -o size=32m,mode=700 none {node.data}")
        cluster.form(LONG_LEASE)
        cluster.create_web_group(failback=False)
        services = [node.service() for node in survivors]
        for node in lab.nodes:
            sh(node, "setsid -f sh -c 'while sleep 0.1 && [ ! -e stop ]; do cat /dev/zero; done' >>fill 2>/dev/null")
        await_problems(lab.nodes, "disk-full", 3)

        assert "Free disk space" in first.cluster("group", "create", "NEW").stderr
        assert cluster.owner(on=first) is first
        first.crash()
        cluster.wait_group("NODE2", on=lab[2])
        footprint = cluster.group_footprint(lab[2])

        for node in survivors:
            sh(node, ": >run/clussvc.reserve; ! cat /dev/zero >>fill")
        eventually(
            lambda: lab[2].cluster("group", "WEB", "/online", f"/reason:{'x' * 200}").returncode, "a full journal"
        )
        for node in survivors:
            sh(node, "touch stop; while grep -qs 'slee[p] 0[.]1' /proc/*/cmdline; do :; done; rm fill")
        eventually(lambda: not lab[2].cluster("group", "create", "NEW").returncode, "changes are accepted again")

        eventually(lambda: "NEW" in lab[3].cluster("events").stdout, "the history catches up")
        assert (services, footprint) == ([node.service() for node in survivors], cluster.group_footprint(lab[2]))
