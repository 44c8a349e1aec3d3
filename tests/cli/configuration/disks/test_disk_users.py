"""A disk has one user, under whatever name: a resource or the quorum."""

import shlex

import pytest

from clussvc.admin.server import AdminServer
from tests.cli.fake_access import FakeAccess
from tests.operations.harness import run_command

DISK = "resource create Data --group G --type 'Physical Disk'"
USERS = {
    "disk": DISK + " Disk={disk} MountPoint=/srv/g",
    "incomplete disk": DISK + " Disk={disk}",
    "guest": "resource create Data --group G --type 'Virtual Machine' Disks={disk}",
    "mirror": "resource create Data --group G --type 'Mirror Replica' Disks=NODE1={disk},NODE2=/dev/sdz",
    "agent": "resource create Data --group G --type 'OCF Agent' Agent=Filesystem device={disk} directory=/g fstype=xfs",
}


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def cluster(access, tmp_path):
    def run(line, status=0):
        result = run_command(tmp_path, *shlex.split(line.format(disk=tmp_path / "disk", link=tmp_path / "link")))
        output = " ".join((result.stdout + result.stderr).split())
        assert bool(status) == bool(result.exit_code), output
        return output

    (tmp_path / "disk").touch()
    (tmp_path / "link").symlink_to(tmp_path / "disk")
    with AdminServer(access, tmp_path / "s"):
        run("group create G")
        yield run


@pytest.mark.parametrize("user", USERS)
def test_no_switch_makes_a_resources_disk_the_quorum(access, cluster, user):
    cluster(USERS[user])

    for line in ("quorum set disk --path {link} --erase --force", "/quorum:{disk} /erase /force /yes"):
        assert "resource 'Data'" in cluster(line, status=1)
    assert "resource 'Data'" in cluster("quorum set disk --path {link} --dry-run", status=1)
    access.quorum, access.read_only_switch = False, "fixquorum"
    assert "resource 'Data'" in cluster("quorum set disk --path {link} --erase --force", status=1)
    assert ("fixquorum", False) == (access.read_only_switch, access.config().quorum.on_disk)


def test_a_file_on_a_resources_disk_cannot_be_the_quorum(cluster):
    cluster(USERS["disk"])

    assert "resource 'Data'" in cluster("quorum set disk --path /srv/g/table --erase", status=1)


@pytest.mark.parametrize("user", USERS)
def test_no_resource_gets_the_quorum_disk(cluster, user):
    cluster("quorum set disk --path {link} --no-wait")

    assert "is also the quorum disk" in cluster(USERS[user], status=1)


def test_a_mirror_does_not_format_the_disk_of_another_resource(cluster):
    cluster("resource create Guest --group G --type 'Virtual Machine' Disks={link}")

    assert "resource 'Guest'" in cluster(USERS["mirror"], status=1)


def test_a_restore_gives_no_resource_the_quorum_disk(access, cluster):
    cluster(USERS["disk"])
    cluster("resource delete Data")
    cursor = access.history(after=0, limit=1_000)[-1].cursor
    cluster("quorum set disk --path {link} --no-wait")

    assert "is also the quorum disk" in cluster(f"config undo {cursor} --force", status=1)
