"""Holds, drains, backups and measured networks on real nodes."""

import os
import signal
from dataclasses import replace

from clussvc.setup.backup import packed, read_backup
from laboratory.formation import GROUP, WORKER, typed
from laboratory.lab import eventually
from tests.waiting import ahead_of_other_tests


def test_what_dies_during_a_hold_is_restarted_when_its_time_is_over(cluster):
    first = cluster.lab[1]
    known = len(first.log.read_text())
    cluster.command("group", GROUP, "/hold:1h")
    assert "is held until" in cluster.command("explain")
    os.kill(cluster.process(first, WORKER), signal.SIGKILL)
    eventually(lambda: "counts for nothing" in first.log.read_text()[known:], "the end is noticed")
    assert cluster.process(first, WORKER) is None
    cluster.command("group", GROUP, "/hold:1s")
    eventually(lambda: cluster.process(first, WORKER), "it runs again")


def test_ten_drains_leave_everything_where_it_was(cluster):
    first, names = cluster.lab[1], [f"DRAINED{number}" for number in range(9)]
    for name in names:
        cluster.command("group", name, "/create")
        cluster.command(
            "res", name, "/create", f"/group:{name}", "/type:Generic Application", "/priv", "CommandLine=sleep 999"
        )
        cluster.command("group", name, "/on:NODE1", "/wait:60")
    before, clients = (cluster.command("group"), cluster.command("/export")), cluster.lab.probe()
    for patient in (True, False) * 5:
        cluster.command("node", first.name, "/pause", "/drain", *["/wait:60"] * patient)
        assert not (patient and cluster.ask("group", f"/node:{first.name}", on=first))
        cluster.command("node", first.name, "/resume", "/wait:60")
        cluster._wait(lambda: cluster.command("group"), before[0], "the groups are", 60)
    clients.end()
    assert cluster.command("/export") == before[1]
    for name in names:
        cluster.command("group", name, "/off", "/wait:60")
        cluster.command("res", name, "/delete")
        cluster.command("group", name, "/delete")


def test_all_ways_are_measured(cluster):
    assert "MTU 1500, multicast on 6 of 6 ways" in cluster.command("validate")
    assert "All nodes run the newest" in cluster.command("/update")


def test_the_backup_of_another_cluster_changes_nothing(cluster, tmp_path):
    file = tmp_path / "b.zip"
    cluster.command(f"/backup:{file}")
    assert typed(cluster.lab[1].socket, [f"/restore:{file}"]).returncode == 3
    own = read_backup(file)
    file.write_bytes(packed(replace(own, config=replace(own.config, cluster="other"))))
    assert "is of another cluster" in typed(cluster.lab[1].socket, [f"/restore:{file}", "/yes"]).stderr


def test_a_backup_brings_passwords_back_without_showing_them(cluster, tmp_path):
    made = (
        "res",
        "N",
        "/create",
        "/group:Cluster Group",
        "/type:Network Name",
        "/priv",
        "Name=N",
        "TsigKey=k:c2VjcmV0",
    )
    for words in (made, (f"/backup:{tmp_path}/a.zip",), ("res", "N", "/delete")):
        cluster.command(*words)
    assert "c2VjcmV0" not in cluster.command(f"/restore:{tmp_path}/a.zip", "/yes")
    cluster.command(f"/backup:{tmp_path}/b.zip")
    cluster.command("res", "N", "/delete")
    assert read_backup(tmp_path / "b.zip").config.resource_named("N").private["TsigKey"] == "k:c2VjcmV0"


def test_keys_are_exchanged_without_anything_else_happening(cluster):
    first, second, _ = cluster.lab.nodes
    worker, known = cluster.process(first, WORKER), len(second.log.read_text())
    for node in cluster.lab.nodes:
        assert "New keys are on NODE1, NODE2, NODE3" in cluster.command("/rotatekeys", "/reason:CHG-9", on=node)
    assert cluster.command("events", "/limit:20").count("CHG-9") == 3
    assert cluster.process(first, WORKER) == worker
    assert "node.down" not in second.log.read_text()[known:]

    first.kill_service()
    eventually(lambda: "service of NODE1 ended" in second.log.read_text()[known:], "its last will is understood")
    refused = typed(second.socket, ["/rotatekeys", "/whatif"])
    assert "5037" in refused.stderr and "NODE1: it " in refused.stderr


def test_the_service_restarts_under_its_resources(cluster):
    first = cluster.lab[1]
    before, known = (cluster.process(first, WORKER), first.monitors()), len(first.log.read_text())
    with ahead_of_other_tests(first.service()):
        assert "ran on" in cluster.command("node", "NODE1", "/restart")
    assert "service.resumed" in first.log.read_text()[known:]
    assert (cluster.process(first, WORKER), first.monitors()) == before
    assert "loopback" in cluster.command("/prop")
    first.kill_monitor()
    eventually(lambda: cluster.process(first, WORKER) not in (None, before[0]), "the new service looks after them")

    text = first.config.read_text()
    first.config.write_text(f"{text}\nnonsense")
    refused = typed(cluster.lab[2].socket, ["node", "NODE1", "/restart"])
    first.config.write_text(text)
    assert "could not be started again" in refused.stderr and "/drain" in refused.stderr
