"""Maintenance on real nodes: maintenance mode, drains, backups, network validation, key rotation and restarts."""

import os
import signal
import subprocess
import sys
from dataclasses import replace

from clussvc import api
from clussvc.admin.client import connect
from clussvc.service.backups.backup import pack_backup, read_backup
from cluster_cli.lab.cluster import GROUP, WORKER, run_cli
from cluster_cli.lab.lab import eventually
from tests.cluster.timing import LONG_LEASE, restore_timing
from tests.waiting import ahead_of_other_tests


def test_a_resource_that_dies_in_maintenance_mode_restarts_when_it_expires(cluster):
    first = cluster.lab[1]
    known = len(first.log.read_text())
    cluster.command("group", GROUP, "/hold:1h")
    ended = run_cli(first.socket, ("/hold:off",))
    assert "is not in maintenance mode itself, so nothing was changed" in ended.stdout
    assert GROUP in ended.stderr and "is in maintenance mode until" in ended.stderr, ended
    assert "is in maintenance mode until" in cluster.command("explain")
    os.kill(cluster.process(first, WORKER), signal.SIGKILL)
    eventually(lambda: "ignored in maintenance mode" in first.log.read_text()[known:], "the exit is detected")
    assert cluster.process(first, WORKER) is None
    eventually(lambda: "Failed" in cluster.command("group", GROUP, on=cluster.lab[2]), "every node shows the failure")
    assert "Online" in cluster.command("group", GROUP, "/online", "/wait:60")
    known = len(first.log.read_text())
    os.kill(cluster.process(first, WORKER), signal.SIGKILL)
    eventually(lambda: "ignored in maintenance mode" in first.log.read_text()[known:], "the second exit is detected")
    cluster.command("group", GROUP, "/hold:1s")
    eventually(lambda: cluster.process(first, WORKER), "the application runs again")


def test_ten_drain_and_resume_cycles_restore_the_placement(cluster):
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
        assert not (patient and cluster.query("group", f"/node:{first.name}", on=first))
        cluster.command("node", first.name, "/resume", "/wait:60")
        assert cluster.command("group") == before[0]
    clients.stop()
    assert cluster.command("/export") == before[1]
    for name in names:
        cluster.command("group", name, "/off", "/wait:60")
        cluster.command("res", name, "/delete")
        cluster.command("group", name, "/delete")


def test_validate_measures_every_network_path(cluster):
    assert "MTU 1500, multicast on 6 of 6 paths" in cluster.command("validate")
    assert "All nodes run the newest" in cluster.command("/update")


def test_restoring_the_backup_of_another_cluster_is_refused(cluster, tmp_path):
    file = tmp_path / "b.zip"
    cluster.command(f"/backup:{file}", "/unencrypted")
    assert run_cli(cluster.lab[1].socket, [f"/restore:{file}"]).returncode == 3
    own = read_backup(file)
    file.write_bytes(pack_backup(replace(own, config=replace(own.config, cluster="other"))))
    assert "is a backup of another cluster" in run_cli(cluster.lab[1].socket, [f"/restore:{file}", "/yes"]).stderr


def test_restore_recovers_secrets_without_printing_them(cluster, tmp_path):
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
    for args in (made, (f"/backup:{tmp_path}/a.zip", "/unencrypted"), ("res", "N", "/delete")):
        cluster.command(*args)
    assert "c2VjcmV0" not in cluster.command(f"/restore:{tmp_path}/a.zip", "/yes")
    cluster.command(f"/backup:{tmp_path}/b.zip", "/unencrypted")
    cluster.command("res", "N", "/delete")
    assert read_backup(tmp_path / "b.zip").config.resource_named("N").private["TsigKey"] == "k:c2VjcmV0"


def test_key_rotation_disturbs_no_node_or_resource(cluster):
    first, second, _ = cluster.lab.nodes
    worker, known = cluster.process(first, WORKER), len(second.log.read_text())
    for node in cluster.lab.nodes:
        assert "The keys were rotated on NODE1, NODE2, NODE3" in cluster.command(
            "/rotatekeys", "/reason:CHG-9", on=node
        )
    cluster.wait_caught_up()
    assert cluster.command("events", "/limit:20").count("CHG-9") == 3
    assert cluster.process(first, WORKER) == worker
    assert "node.down" not in second.log.read_text()[known:]

    first.kill_service()
    eventually(lambda: "service on NODE1 exited" in second.log.read_text()[known:], "the last will is accepted")
    refused = run_cli(second.socket, ["/rotatekeys", "/whatif"])
    assert "5037" in refused.stderr and "NODE1: it " in refused.stderr


def test_a_killed_restart_command_leaves_the_timing_as_it_was(cluster):
    first, second = cluster.lab[1], cluster.lab[2]
    words = [sys.executable, "-m", "cluster_cli.main", "node", "restart", "NODE1", "--socket", str(second.socket)]
    with ahead_of_other_tests(first.service()), connect(socket_path=str(second.socket)) as client:

        def profile():
            return next(row["value"] for row in client.send(api.cluster.properties()) if row["name"] == "TimingProfile")

        with subprocess.Popen(words, stdout=subprocess.DEVNULL) as command:
            eventually(lambda: profile() != LONG_LEASE, "the lease is lengthened")
            command.kill()
        # The operation lasts for two of the long leases, which grow with the machine's load.
        eventually(lambda: client.send(api.operation.list())[-1]["ended"], "the operation ends", timeout_s=150)

        assert command.returncode == -signal.SIGKILL
        assert (client.send(api.operation.list())[-1]["status"], profile()) == ("succeeded", LONG_LEASE)
    restore_timing(cluster)


def test_an_in_place_restart_keeps_resources_running(cluster):
    first = cluster.lab[1]
    before, known = (cluster.process(first, WORKER), first.monitors()), len(first.log.read_text())
    with ahead_of_other_tests(first.service()):
        assert "kept running" in cluster.command("node", "NODE1", "/restart")
    assert "service.resumed" in first.log.read_text()[known:]
    assert (cluster.process(first, WORKER), first.monitors()) == before
    assert LONG_LEASE in cluster.command("/prop")
    first.kill_monitor()
    eventually(
        lambda: cluster.process(first, WORKER) not in (None, before[0]), "the new service restarts the resources"
    )

    text = first.config.read_text()
    first.config.write_text(f"{text}\nnonsense")
    refused = run_cli(cluster.lab[2].socket, ["node", "NODE1", "/restart"])
    first.config.write_text(text)
    assert "could not be started again" in refused.stderr and "drain" in refused.stderr
    restore_timing(cluster)
