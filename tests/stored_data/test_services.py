"""The services of this checkout open every stored cluster whole."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys

import pytest
import yaml

from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from tests.stored_data import cases
from tests.stored_data.cases import Case, all_cases, case_named, delete_databases
from tests.stored_data.cluster import StoredCluster, unpacked
from tests.stored_data.comparison import differences, missing_changes, missing_events
from tests.stored_data.machine import ROOT
from tests.stored_data.write.releases import RELEASES

pytestmark = pytest.mark.suite("releases")


def each_of(selected, *, in_ci=()):
    """Return cases as parameters. Those of different releases may run at the same time."""
    parameters = []
    for case in selected:
        suite = [pytest.mark.suite("compatibility")] if case.name in in_ci else []
        parameters.append(pytest.param(case, id=case.name, marks=[pytest.mark.xdist_group(case.version), *suite]))
    return parameters


def in_each_release(name: str, *, level_min: int = 0) -> list[Case]:
    return [case_named(f"{release.version}/{name}") for release in RELEASES if release.level >= level_min]


def private_keys(cluster: StoredCluster) -> dict[str, bytes]:
    """Return the keys of all nodes. The certificates are left out, because they are renewed as they age."""
    return {str(path): path.read_bytes() for path in cluster.directory.glob("n?/data/keys/*.key")}


def assert_opens_whole(cluster: StoredCluster, *, replays_old_entries: bool) -> None:
    """Start the cluster, compare its configuration and keys, and stop it. An outdated node forms the first quorum."""
    case, keys = cluster.case, private_keys(cluster)
    first = cluster.nodes[:-1] if case.moment == "unequal" else cluster.nodes
    for nodes in filter(None, (first, cluster.nodes[len(first) :])):
        cluster.start(*nodes)
        cluster.wait_up(*nodes)
        if case.config:
            cluster.wait_online(1)
        cluster.check(*nodes)

    is_converted = case.level < LEVEL_MIN or replays_old_entries
    assert cluster.config(1).level == (LEVEL_MAX if is_converted else case.level)
    cluster.command(1, "group", "NEW", "/create")
    assert keys.items() <= private_keys(cluster).items()
    cluster.stop()


@pytest.mark.parametrize(
    "case",
    each_of(
        all_cases(),
        in_ci={
            "0.1.0/raft-behind",
            "0.2.0/disk-crash",
            "0.3.0/raft-unequal",
            "0.4.0/raft-generation",
            "0.5.0/level0-raft-finished-crash",
        },
    ),
)
def test_a_cluster_opens_whole(case):
    with unpacked(case) as cluster:
        assert_opens_whole(cluster, replays_old_entries=case.moment == "finished-behind")

        histories = {node: cluster.history(node) for node in cluster.nodes}
    for node, history in histories.items():
        assert missing_events(case.stored_history[str(node)], history) == []
    events = [entry for history in histories.values() for entry in history]
    assert missing_changes(case, events, since_last_start=case.name == "0.5.0/level0-disk-finished-behind") == set()


@pytest.mark.parametrize(
    "case",
    each_of(
        (case for case in all_cases() if case.moment in ("crash", "snapshot", "generation", "finished-crash")),
        in_ci={"0.1.0/disk-crash"},
    ),
)
def test_a_cluster_opens_from_its_log_alone(case):
    with unpacked(case) as cluster:
        delete_databases(cluster.directory)

        assert_opens_whole(cluster, replays_old_entries=case.moment == "finished-crash")

        history = [entry for node in cluster.nodes for entry in cluster.history(node)]
    if case.moment.endswith("crash"):
        assert missing_changes(case, history, since_last_start=not case.has_whole_log) == set()


def remote_status(cluster: StoredCluster, node: int, administrator: str) -> subprocess.CompletedProcess[str]:
    command = cluster.enter(sys.executable, "-m", "cluster_cli.main", f"/cluster:127.0.0.1{node}:335{node}", "node")
    variables = cluster.environment() | {"CLUSSVC_CERTS": f"{ROOT}/{administrator}"}
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("case", each_of(in_each_release("raft-clean"), in_ci={"0.3.0/raft-clean"}))
def test_certificates_and_checkpoints_still_work(case):
    """The node that has saved the checkpoints stays down, so another one must restore them."""
    savers = {checkpoint["node"] for checkpoint in case.config.get("checkpoints", {}).values()}
    nodes = [node for node in case.up_to_date if node not in savers]
    files = {name: text for name, text in cases.CHECKPOINTS.items() if case.level >= 1}
    with unpacked(case) as cluster:
        for name in files:
            (cluster.directory / name).unlink()

        cluster.start(*nodes)
        cluster.wait_up(*nodes)
        cluster.wait_online(nodes[0])

        assert {name: (cluster.directory / name).read_text() for name in files} == files
        remote_status(cluster, nodes[0], "alice").check_returncode()
        if case.level >= 1:
            assert "revoked" in remote_status(cluster, nodes[0], "mallory").stderr


@pytest.mark.parametrize("case", each_of(in_each_release("raft-operation", level_min=3)))
def test_a_running_deployment_is_finished_or_abandoned(case):
    with unpacked(case) as cluster:
        (cluster.directory / "ready").touch()

        cluster.start()
        cluster.wait_up()
        cluster.wait(lambda: cluster.config(1).operations[-1].ended, "the deployment has ended")

        config = cluster.config(1)
    if case.level >= LEVEL_MIN:
        assert config.operations[-1].progress.error is None
        assert config.resource_named("Worker").private["CommandLine"] == "/bin/sleep 1000d"
    else:
        assert config.operations[-1].progress.left_behind


@pytest.mark.parametrize("case", each_of(in_each_release("raft-clean", level_min=1), in_ci={"0.2.0/raft-clean"}))
def test_an_export_applies_to_a_new_cluster(case):
    with unpacked(case) as cluster:
        export = cluster.directory / cases.EXPORT
        for node in cluster.nodes:
            shutil.rmtree(cluster.directory / f"n{node}")
        cluster.set_up(1, "create", "--cluster", "STORED", "--profile", "loopback", "--quorum", "majority")
        cluster.start(1)
        for node in (2, 3):
            cluster.wait_up()
            cluster.set_up(node, "join", re.findall(r"clj1-\S+", cluster.command(1, f"/addnodes:NODE{node}"))[0])
            cluster.start(node)
        cluster.wait_up()
        cluster.command(1, "network", "Cluster Network 1", "/rename:Backbone")

        cluster.command(1, f"/apply:{export}", "/yes")

        exported = yaml.safe_load(cluster.command(1, "/export"))
        password = cluster.config(1).resource_named("Web Script").private.get("Password")
        stored = yaml.safe_load(export.read_text())
    script = stored["groups"]["WEB"]["Resources"]["Web Script"]
    assert password == script["Parameters"].pop("Password", None)  # 0.2.0 exported it.
    if "SecretsLeftOut" in script:  # A resource that lacks a secret stays offline.
        script["PersistentState"] = 0
    for holder in (script, *stored["fence devices"].values()):
        holder.pop("SecretsLeftOut", None)
    assert list(differences("", stored, exported)) == []
