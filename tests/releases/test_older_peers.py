"""A node of this release beside real nodes of earlier ones, whose logs begin below level 4."""

from __future__ import annotations

import re

import pytest

from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from tests.releases.released import PREVIOUS, released
from tests.stored_data.cases import case_named
from tests.stored_data.cluster import unpacked
from tests.stored_data.test_conversion import assert_converted, assert_same_state, stored_files, waits_for
from tests.stored_data.write.releases import RELEASES


def start(cluster, commit, *nodes):
    cluster.release = released(commit) if commit else None
    cluster.start(*nodes)
    cluster.release = None


def wait_for_admissions(cluster, counts):
    """Read the service logs, because today's command need not work with an old node."""

    def are_admitted():
        return all(cluster.output(node).count("node.admitted") >= count for node, count in counts.items())

    cluster.wait(are_admitted, "the nodes are admitted")


@pytest.mark.parametrize(
    "name", ["0.1.0/raft-clean", "0.4.0/raft-crash", "0.1.0/disk-clean", "0.5.0/level3-raft-clean"]
)
def test_a_new_node_changes_nothing_until_the_last_older_one_has_stopped(name):
    case = case_named(name)
    (commit,) = (release.commit for release in RELEASES if release.version == case.version)
    with unpacked(case) as cluster:
        *others, last = cluster.nodes[1:]
        start(cluster, commit, *others, last)
        wait_for_admissions(cluster, {last: 1})
        before = stored_files(cluster, 1)

        cluster.start(1)
        cluster.wait(lambda: "cluster upgrade finish" in waits_for(cluster, 1), "NODE1 names both ways")
        assert "stop the service on all nodes" in waits_for(cluster, 1)
        assert "node.releasing" not in cluster.output(last)
        for node in others:
            cluster.stop(node)
            cluster.start(node)
            cluster.wait(lambda node=node: f"runs on NODE{last}." in waits_for(cluster, node), "a majority waits")
        assert before == stored_files(cluster, 1)

        cluster.stop(last)
        assert_converted(cluster, 1, *others)
        cluster.start(last)
        assert_converted(cluster)
        assert_same_state(cluster)


def test_the_previous_release_stays_out_of_a_converted_cluster():
    with unpacked(case_named("0.5.0/level3-raft-clean")) as cluster:
        cluster.start(1, 2)
        cluster.wait_up(1, 2)
        start(cluster, PREVIOUS.commit, 3)
        cluster.wait(lambda: "upgrade all nodes" in cluster.output(3), "NODE3 refuses the converted state")
        assert "node.admitted" not in cluster.output(3)

        cluster.stop(3)
        cluster.start(3)
        assert_converted(cluster)


@pytest.mark.parametrize("kind", ["raft", "disk"])
def test_level_4_rolls_although_its_log_begins_at_level_0(kind):
    """The last node has even lost its database, and gets the state from an upgraded one."""
    with unpacked(case_named(f"0.5.0/level0-{kind}-finished-clean")) as cluster:
        start(cluster, PREVIOUS.commit)
        cluster.wait_up()
        for node in cluster.nodes:
            cluster.stop(node)
            if node == 2:
                for file in cluster.directory.glob("n2/data/cluster.db*"):
                    file.unlink()
            cluster.start(node)
            cluster.wait_up()
            cluster.command(node, "group", "ADDED", "/create")
            cluster.command(cluster.nodes[-1], "group", "ADDED", "/delete")
            assert_same_state(cluster)

        cluster.check()
        assert {LEVEL_MIN} == {cluster.query(node, "/version")["level"] for node in cluster.nodes}
        assert f"level {LEVEL_MAX}" in cluster.command(1, "/upgrade")


def test_a_new_node_joins_under_a_leader_that_sends_it_entries_of_level_0():
    with unpacked(case_named("0.5.0/level0-raft-finished-clean")) as cluster:
        start(cluster, PREVIOUS.commit, 2, 3)
        cluster.wait_up(2, 3)
        cluster.start(1)
        cluster.wait_up()

        token = re.search(r"clj1-\S+", cluster.command(1, "/addnodes:NODE4"))[0]
        cluster.set_up(4, "join", token)
        cluster.start(4)

        cluster.wait_up()
        assert_same_state(cluster)
        assert "service.converted" in cluster.output(4)
