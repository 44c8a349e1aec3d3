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
    with unpacked(case_named(name)) as cluster:
        *others, last = cluster.nodes[1:]
        start_release_of(cluster, *others, last)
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


def start_release_of(cluster, *nodes):
    (commit,) = (release.commit for release in RELEASES if release.version == cluster.case.version)
    start(cluster, commit, *nodes)


def has_left_the_old_log(cluster, node):
    return "log.changed" in cluster.output(node)


def upgrade_and_rejoin(cluster, *nodes):
    cluster.kill(*nodes)
    cluster.start(*nodes)
    cluster.wait_up()
    assert_same_state(cluster)
    assert cluster.config(nodes[0]).group_named("WEB")


@pytest.mark.parametrize("name", ["0.1.0/raft-clean", "0.5.0/level3-raft-clean"])
def test_a_forgotten_node_stays_out_of_a_converted_cluster(name):
    with unpacked(case_named(name)) as cluster:
        cluster.start(1, 2)
        cluster.wait_up(1, 2)

        start_release_of(cluster, 3)

        cluster.wait(lambda: not cluster.is_running(3), "NODE3 exits")
        assert "format version 2" in cluster.output(3) or "unknown-form" in cluster.output(3)
        assert "node.admitted" not in cluster.output(3)
        upgrade_and_rejoin(cluster, 3)
        cluster.check()


@pytest.mark.parametrize("name", ["0.1.0/raft-crash", "0.4.0/raft-crash"])
def test_a_majority_of_old_nodes_gives_way_to_a_forced_quorum(name):
    with unpacked(case_named(name)) as cluster:
        cluster.start(1, switches=("--forcequorum", "NODE1"))
        cluster.wait_up(1)
        cluster.stop(1)
        start_release_of(cluster, 2, 3)
        wait_for_admissions(cluster, {2: 1, 3: 1})

        cluster.start(1)

        for node in (2, 3):
            cluster.wait(lambda node=node: has_left_the_old_log(cluster, node), "the old node leaves its log")
            cluster.wait(lambda node=node: "node.releasing" in cluster.output(node), "it stops its resources")
        cluster.wait_up(1)
        cluster.wait_online(1)
        assert cluster.config(1).voters == {1}
        upgrade_and_rejoin(cluster, 2, 3)


def test_quorum_is_not_forced_beside_an_older_node():
    with unpacked(case_named("0.4.0/raft-clean")) as cluster:
        start_release_of(cluster, 3)
        cluster.wait(lambda: "service.started" in cluster.output(3), "NODE3 starts")
        before = stored_files(cluster, 1)

        cluster.start(1, switches=("--forcequorum", "NODE1"))

        cluster.wait(lambda: not cluster.is_running(1), "NODE1 exits")
        assert "an earlier release runs on NODE3" in cluster.output(1)
        assert before == stored_files(cluster, 1)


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
