"""Volume mount points and file system repairs on real nodes."""

import shlex
import subprocess

import pytest
from click.testing import CliRunner

from cluster_cli.lab.lab import eventually
from cluster_cli.main import main
from tests.cluster.resources.disks import test_shared_disks

pytestmark = test_shared_disks.pytestmark

SLOW = """
import time
running = []
def online(resource):
    time.sleep(0.7)
    running.append(True)
def offline(resource):
    running.clear()
terminate = offline
def is_alive(resource):
    return bool(running)
looks_alive = is_alive
"""
"""A script that delays the inner disk, so that a program which does not wait for it is certain to write first."""


@pytest.fixture
def run(cluster):
    """A function that runs a command line. The group A exists meanwhile."""

    def run_line(line):
        done = CliRunner(env={"CLUSSVC_SOCKET": str(cluster.lab[1].socket)}).invoke(main, shlex.split(line))
        assert done.exit_code == 0, done.output
        return " ".join(done.stdout.split())

    run_line("group A /create")
    yield run_line
    run_line("group A /off /wait:60")
    run_line("group delete A --force")


def new_disk(path):
    subprocess.run(["mkfs.ext4", "-q", "-F", path, "32M"], check=True, capture_output=True)
    return path


def debugfs(disk, request):
    return subprocess.run(["debugfs", "-w", "-R", request, disk], check=True, capture_output=True, text=True).stdout


@pytest.mark.parametrize("depends_on_outer", [True, False])
def test_nothing_is_written_below_a_mount_point(cluster, run, depends_on_outer):
    directory = cluster.lab.directory
    outer = new_disk(directory / "d1")
    inner = new_disk(directory / "d2")
    point = directory / "a"
    slow = directory / "slow.py"
    slow.write_text(SLOW)
    run(f'res Outer /create /group:A /type:"Physical Disk" /priv Disk={outer} MountPoint={point}')
    run(f'res Inner /create /group:A /type:"Physical Disk" /priv Disk={inner} MountPoint={point}/data')
    run(f'res Slow /create /group:A /type:"Generic Script" /priv ScriptFilepath={slow}')
    run("res Inner /adddep:Slow")
    if depends_on_outer:
        run("res Inner /adddep:Outer")
    writer = f"sh -c 'while :; do date >>{point}/data/log; sleep .01; done'"
    run(f'res App /create /group:A /type:"Generic Application" /priv CommandLine="{writer}"')
    run("res App /adddep:Outer")

    for line in (
        *("group A /on:NODE1", "group A /moveto:NODE2", "group A /off", "group A /on"),
        *("res Inner /off", "res App /on", "group A /off"),
    ):
        run(f"{line} /wait:60")

    assert "log" in debugfs(inner, "ls /")
    assert "log" not in debugfs(outer, "ls /data")
    assert not any(point.iterdir())


def test_a_repair_is_an_event_that_leads_to_the_output(cluster, run):
    sick = new_disk(cluster.lab.directory / "sick")
    run(f'res Sick /create /group:A /type:"Physical Disk" /priv Disk={sick} MountPoint={sick}.mount')
    for request in (f"write {__file__} ledger", "clri /ledger", "ssv state 2"):
        debugfs(sick, request)

    run("group A /on:NODE2 /wait:60")

    eventually(lambda: "has repaired" in run("events /object:Sick"), "the repair is an event")
    suggested = run("events /object:Sick").split("`")[1].removeprefix("cluster ")
    eventually(lambda: "ledger" in run(suggested), "the output names the deleted file")
