"""The conversion of a stored cluster when nodes are missing, late or killed."""

from __future__ import annotations

import contextlib
import itertools
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.admin.client import connect
from clussvc.migrations.start.disk_conversion import DiskConversion
from clussvc.migrations.start.stored_state import read_node
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.settings import disk_timing
from clussvc.setup.bootstrap import read_bootstrap
from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import eventually
from tests.stored_data.cases import case_named, delete_databases
from tests.stored_data.cluster import unpacked
from tests.stored_data.comparison import config_differences, missing_changes
from tests.stored_data.machine import ROOT, node_file

DYING_SERVICE = Path(__file__).with_name("dying_service.py")
KILLED = ("0.1.0/raft-unequal", "0.1.0/disk-behind", "0.5.0/level0-raft-finished-crash")


def stored_files(cluster, node):
    """Return the content of the files that hold a node's state."""
    data = cluster.directory / f"n{node}/data"
    paths = (data / "birth.json", data / "cluster.db", *data.glob("log*/raft.*"), *data.glob("conversion/*"))
    return {path: path.read_bytes() for path in paths}


def waits_for(cluster, node):
    return run_cli(cluster.socket(node), ("node",)).stderr


def assert_converted(cluster, *nodes):
    cluster.wait_up(*nodes)
    cluster.check(*nodes)
    for node in nodes or cluster.nodes:
        config = cluster.config(node)
        data = cluster.directory / f"n{node}/data"
        assert config.level == LEVEL_MAX
        assert not (data / "conversion").exists()
        assert len(list(data.glob("log*"))) <= 1


def assert_same_state(cluster):
    def fingerprint(node):
        with connect(socket_path=str(cluster.socket(node))) as client:
            return str(client.call("Cluster", "fingerprint"))

    cluster.wait(lambda: len(set(map(fingerprint, cluster.nodes))) == 1, "all nodes have one configuration")


@pytest.mark.suite("compatibility")
def test_a_majority_converts_the_newest_log_and_a_late_node_follows():
    with unpacked(case_named("0.1.0/raft-unequal")) as cluster:
        before = stored_files(cluster, 1)
        cluster.start(1)
        cluster.wait(lambda: "NODE2, NODE3" in waits_for(cluster, 1), "NODE1 says whom it waits for")
        cluster.stop(1)
        assert before == stored_files(cluster, 1)
        assert "NODE2" not in waits_for(cluster, 1)

        cluster.start(1, 2)
        assert_converted(cluster, 1, 2)
        cluster.command(1, "group", "AFTERWARDS", "/create")
        cluster.command(1, "group", "AFTERWARDS", "/delete")
        cluster.start(3)

        assert_converted(cluster)
        assert_same_state(cluster)
        cluster.stop()
        assert not missing_changes(cluster.case, cluster.history(2))


@pytest.mark.suite("releases")
def test_the_last_node_forces_quorum():
    with unpacked(case_named("0.1.0/raft-crash")) as cluster:
        cluster.start(2, switches=("--forcequorum", "NODE2"))
        cluster.wait_up(2)

        config = cluster.config(2)
        assert (config.level, config.voters) == (LEVEL_MAX, {2})
        assert config.groups.keys() >= cluster.case.config["groups"].keys()
        cluster.start(1, 3)
        cluster.wait_up()
        assert_same_state(cluster)


@pytest.mark.suite("releases")
def test_a_node_with_a_damaged_log_has_no_vote_and_follows():
    with unpacked(case_named("0.1.0/raft-clean")) as cluster:
        (cluster.directory / "n1/data/log/raft.journal").unlink()
        cluster.start(1, switches=("--resetquorumlog",))
        cluster.start(2)
        cluster.wait(lambda: "NODE3" in waits_for(cluster, 2), "NODE2 waits for NODE3")
        cluster.start(3)
        assert_converted(cluster)


@pytest.mark.suite("releases")
def test_nodes_without_databases_convert_the_quorum_disk():
    with unpacked(case_named("0.1.0/disk-crash")) as cluster:
        delete_databases(cluster.directory)
        cluster.start(2)
        assert_converted(cluster, 2)
        cluster.start(1)
        assert_converted(cluster)
        assert_same_state(cluster)
        cluster.stop()
        assert not missing_changes(cluster.case, cluster.history(2), since_last_start=True)


@contextlib.contextmanager
def dying_service(cluster, node, step):
    words = (sys.executable, str(DYING_SERVICE), str(step), "run", "--config", f"{ROOT}/n{node}/node.toml")
    with (cluster.directory / f"n{node}.out").open("ab") as output:
        process = subprocess.Popen(cluster.enter(*words), env=cluster.environment(), stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def survives_kills_at(name, step):
    """Kill each node before that step, and start it again. Return whether any node got that far."""
    with unpacked(case_named(name)) as cluster, contextlib.ExitStack() as stack:
        dying = {node: stack.enter_context(dying_service(cluster, node, step)) for node in cluster.nodes}

        def restart_the_killed():
            for node in [node for node, process in dying.items() if process.poll() is not None]:
                del dying[node]
                cluster.start(node)
            return all((cluster.query(node, "cluster") or {}).get("phase") == "member" for node in cluster.nodes)

        cluster.wait(restart_the_killed, f"the nodes are members after a kill at step {step}", timeout_s=240)
        cluster.check()
        assert_same_state(cluster)
        assert not list(cluster.directory.glob("n?/data/conversion"))
        assert "Traceback" not in "".join(map(cluster.output, cluster.nodes))
        return len(dying) < len(cluster.nodes)


@pytest.mark.suite("releases")
@pytest.mark.timeout(2_400)  # It forms a cluster for each of about 20 steps.
@pytest.mark.parametrize("name", [pytest.param(name, marks=pytest.mark.xdist_group(name)) for name in KILLED])
def test_the_conversion_can_be_killed_at_every_step(name):
    steps = list(itertools.takewhile(lambda step: survives_kills_at(name, step), itertools.count(1)))
    assert steps


@pytest.mark.suite("releases")
def test_a_forced_quorum_wins_over_a_conversion_by_the_nodes_that_missed_it():
    with unpacked(case_named("0.1.0/raft-crash")) as cluster:
        cluster.start(2, switches=("--forcequorum", "NODE2"))
        cluster.wait_up(2)
        cluster.command(2, "group", "FORCED", "/create")
        cluster.stop(2)
        cluster.start(1, 3)
        cluster.wait_up(1, 3)

        cluster.start(2)

        cluster.wait(lambda: all(cluster.query(node, "group", "FORCED") for node in (1, 3)), "they follow NODE2")
        cluster.wait_up()


@pytest.mark.suite("compatibility")
def test_a_conversion_that_outlasts_the_disk_lease_is_repeated(tmp_path, monkeypatch):
    case = case_named("0.1.0/disk-behind")
    case.unpack(tmp_path)
    (disk,) = tmp_path.glob("*.disk")
    file = replace(node_file(tmp_path, 1), quorum_device=str(disk))
    bootstrap = read_bootstrap(file)
    replay = read_node(file, bootstrap).replay()
    converted, calls = replay.converted, []

    def convert_slowly():
        calls.append(replay.index)
        time.sleep(2 * disk_timing(replay.config.timing, 0).hold_ms / 1000)
        return converted()

    monkeypatch.setattr(replay, "converted", convert_slowly)
    with contextlib.closing(DiskConversion(file, bootstrap, replay, reset_log=False)) as conversion:
        eventually(lambda: conversion.step(may_compete=True), "the disk is converted", timeout_s=120)

    assert calls == [replay.index - 1]
    assert not config_differences(case, replay.config)
