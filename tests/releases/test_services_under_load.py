"""A cluster of 0.5.0 with PostgreSQL replicas and a file server is upgraded under load, and loses no write."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from clussvc.model.levels import LEVEL_MAX
from cluster_cli.lab.lab import NETWORK, Lab, environment, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.lab.commit_client import PROGRAMS, PgbenchLoad
from tests.lab.replicated_database import ADDRESS, MOUNT_POINT, Database
from tests.releases.released import LONG_PROFILE, PREVIOUS, released
from tests.releases.test_rolling_upgrade import configurations_match, replace_release

pytestmark = pytest.mark.skipif(
    not ((PROGRAMS / "postgres").exists() and shutil.which("smbd") and os.path.exists("/dev/loop-control")),
    reason="needs the packages postgresql and samba, and loop devices",
)

FILES = f"{NETWORK}.210"
POINT = "/run/files"
USER = "games"
WRITER = """
import itertools, subprocess, sys, time
for number in itertools.count():
    try:
        words = [*sys.argv[1:], "-c", f"put - {number}"]
        if not subprocess.run(words, input=str(number).encode(), capture_output=True, timeout=3).returncode:
            print(number, flush=True)
    except subprocess.TimeoutExpired:
        pass
    time.sleep(0.2)
"""
"""Stores numbered files over SMB, and prints the numbers that the server has acknowledged."""


def make_file_server(cluster):
    first, disk = cluster.lab[1], cluster.lab.directory / "files.img"
    subprocess.run(["mkfs.ext4", "-qF", str(disk), "64M"], check=True, capture_output=True)
    values = f"address={FILES}/24", f"disk={disk}", f"mount={POINT}"
    cluster.command("group", "FILES", "/create", "/node:NODE1", "/template:file-server", *values)
    cluster.command("res", "FILES Disk", "/online", "/wait:60")
    first.run("mkdir", "-m", "777", f"{POINT}/data").check_returncode()
    cluster.command("group", "FILES", "/online", "/wait:60")
    typed = f"printf 'secret\\nsecret\\n' | smbpasswd -c {POINT}/.samba/smb.conf -s -a {USER}"
    first.run("sh", "-c", typed).check_returncode()


def start_writer(lab, stack):
    acknowledged = lab.directory / "files-acknowledged"
    args = lab.enter_client(sys.executable, "-c", WRITER, "smbclient", f"//{FILES}/data", "-U", f"{USER}%secret")
    with acknowledged.open("wb") as output:
        writer = subprocess.Popen(args, stdout=output, env=environment(), start_new_session=True)
    stack.callback(writer.wait)
    stack.callback(os.killpg, writer.pid, 9)
    return lambda: acknowledged.read_text().split("\n")[:-1]


def test_upgrade_node_by_node_and_then_to_the_newest_level(directory):
    directory.chmod(0o755)  # Servers run under their own accounts.
    with Lab(directory=directory) as lab:
        for node in lab.nodes:
            node.release = released(PREVIOUS.commit)
        database = Database(lab, cluster=ConsistentCluster(lab))
        cluster = database.cluster
        cluster.form(LONG_PROFILE)
        database.create()
        database.wait_in_sync(*lab.nodes)
        make_file_server(cluster)

        with ExitStack() as clients:
            commits, files = database.client(), start_writer(lab, clients)
            clients.callback(commits.stop)
            clients.callback(PgbenchLoad(lab, ADDRESS, rate_hz=20).stop)

            def both_serve():
                database.wait_in_sync(*lab.nodes)
                commits.wait_for(20, since_s=time.monotonic())
                before = len(files())
                eventually(lambda: len(files()) > before + 1, "files are stored", timeout_s=60)
                eventually(lambda: configurations_match(cluster), "all nodes have one configuration")

            both_serve()
            for node in lab.nodes:
                replace_release(cluster, node, None)
                both_serve()
                if node is lab[1]:
                    # A new primary with old replicas; then the next stop hands both services back to an old node.
                    for group in ("SQL", "FILES"):
                        for target in lab.nodes[:2]:
                            cluster.command("group", group, f"/moveto:{target.name}", "/wait:60")
                            both_serve()
            assert f"level {LEVEL_MAX}" in cluster.command("/upgrade")
            both_serve()
            database.move(database.primary)
            both_serve()

        assert commits.lost(database.primary, MOUNT_POINT) == []
        owner = lab.named(cluster.group("FILES", on=lab[1]).node)
        stored = owner.run("sh", "-c", f"cd {POINT}/data && grep -r ''").stdout.split()
        assert {f"{number}:{number}" for number in files()} <= set(stored)
        assert database.run_fault("crash").lost == 0
