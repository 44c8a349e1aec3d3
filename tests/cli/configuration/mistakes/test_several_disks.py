"""A group with two disks: conflicts between its shares, and the dependencies that its paths imply."""

import pytest

from cluster_cli.routing import run_linux_style
from tests.cli.configuration import test_restore
from tests.cli.configuration.mistakes.test_closed_shares import CLIENTS, REFUSED, create, listed, store

cluster = test_restore.cluster
DEPENDENTS_EXIST = 5001


@pytest.fixture(autouse=True)
def two_disks(cluster):
    for name in "RS":
        cluster(create(name, "Physical Disk", f"Disk=/dev/{name} MountPoint=/srv/{name.lower()}"))
    cluster(create("IP", "IP Address", "Address=192.0.2.50 SubnetMask=255.255.255.0"))


def add_share(cluster, name, disk):
    cluster(create(name, "File Share", f"ShareName={name} Path=data"), f"res {name} /adddep:{disk}")
    cluster(f"res {name} /adddep:IP")


def linux_style(cluster, line):
    return run_linux_style([*line.split(), "--socket", cluster.socket])


def refusal(cluster, line, status=REFUSED):
    return " ".join(cluster(line, status=status).split())


def test_only_one_state_folder_can_be_chosen_for_a_server(cluster):
    add_share(cluster, "Docs", "R")
    add_share(cluster, "Apps", "S")
    cluster("res Docs /priv StateFolder=state")

    assert "/srv/r/state" in refusal(cluster, "res Apps /priv StateFolder=state")
    cluster("res Apps /priv StateFolder=/srv/r/state")
    assert not listed(cluster)
    store(cluster, "Apps", StateFolder="other")
    assert "state-conflict" in listed(cluster)
    cluster("res Apps /priv Remark=kept", "res Apps /priv StateFolder /usedefault")


@pytest.mark.parametrize(
    ("first", "second", "remedy"),
    [
        (("File Server", ""), ("File Share", "ShareName=b Path=/srv/s/b"), "Make B depend on A"),
        (("File Share", "ShareName=a Path=/srv/r/a"), ("File Server", ""), "Make A depend on B"),
        (("File Server", ""), ("File Server", ""), "one File Server"),
        (
            ("NFS Share", f"ShareName=a Path=/srv/r/a {CLIENTS}"),
            ("Kernel NFS Share", f"Path=/srv/s/b {CLIENTS}"),
            "FurtherShares",
        ),
    ],
)
def test_a_second_server_at_an_address_is_refused(cluster, first, second, remedy):
    cluster(create("A", *first), create("B", *second), "res A /adddep:IP")
    assert remedy in refusal(cluster, "res B /adddep:IP")


def test_smb_and_nfs_share_an_address(cluster):
    cluster(create("Server", "File Server"), "res Server /adddep:IP")
    cluster(create("SMB", "File Share", "ShareName=a Path=/srv/r/a"), "res SMB /adddep:Server", "res SMB /adddep:IP")
    cluster(create("NFS", "NFS Share", f"ShareName=b Path=/srv/s/b {CLIENTS}"), "res NFS /adddep:IP")
    assert not listed(cluster)


def test_validation_finds_a_share_that_lacks_an_address_of_its_server(cluster):
    add_share(cluster, "Docs", "R")
    add_share(cluster, "Apps", "S")
    cluster(create("IP2", "IP Address", "Address=192.0.2.51/24"), "res Docs /adddep:IP2")
    assert "server-conflict" in listed(cluster)
    cluster("res Apps /adddep:IP2")
    assert not listed(cluster)


def test_a_share_without_a_typed_disk_cannot_expose_the_state(cluster):
    assert "passwords" in refusal(cluster, create("Top", "File Share", "ShareName=a Path=/srv/s"))


def test_pruning_keeps_the_state_folder_that_a_start_has_stored(cluster):
    add_share(cluster, "Docs", "R")
    add_share(cluster, "Apps", "S")
    file = cluster.file(cluster("/export"))
    store(cluster, "Apps", StateFolder="/srv/r/.samba")

    cluster(f"/apply:{file} /prune /yes", status=3)
    assert "/srv/r/.samba" in cluster("/export")


@pytest.fixture
def app_on_r(cluster):
    cluster("res APP /priv CurrentDirectory=/srv/r/app")


@pytest.mark.usefixtures("app_on_r")
class TestAnImpliedDependency:
    def test_keeps_its_disk_from_being_deleted(self, cluster):
        assert "CurrentDirectory" in refusal(cluster, "res R /delete", DEPENDENTS_EXIST % 256)
        cluster("res APP /priv CurrentDirectory=/srv/s/app", "res R /delete")

    def test_does_not_keep_its_group_from_being_deleted(self, cluster):
        assert 0 == linux_style(cluster, "group delete WEB --force")

    @pytest.mark.parametrize("named", ["APP", "R"])
    def test_takes_both_resources_into_another_group(self, cluster, named):
        cluster("res APP /adddep:IP", "group OTHER /create /node:NODE1", f"res {named} /moveto:OTHER")
        moved = cluster.access.config().resources_of(cluster.group("OTHER").id)
        assert {"APP", "IP", "R"} == {resource.name for resource in moved}

    def test_lets_a_file_place_each_resource(self, cluster):
        cluster("group OTHER /create /node:NODE1")
        cluster(f"/apply:{cluster.file('groups: {OTHER: {Resources: {APP: {}}}}')} /yes")
        assert cluster.resource("APP").group != cluster.resource("R").group

    def test_keeps_a_resource_offline_while_its_disk_is_disabled(self, cluster):
        cluster("group WEB /online")
        assert 0 == linux_style(cluster, "resource disable R --force")
        assert not cluster.resource("APP").persistent_state
        cluster("group WEB /offline", "group WEB /online")
        assert (False, True) == tuple(cluster.resource(name).persistent_state for name in ("APP", "S"))

    def test_is_shown_in_the_status(self, cluster):
        linux_style(cluster, "status WEB")
        (row,) = (line for line in cluster.capsys.readouterr().out.splitlines() if line.startswith("APP "))
        assert row.split()[-1] == "R"
