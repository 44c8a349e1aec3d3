"""The choice of a server's state directory among the disks R and S, and a disk T without shares."""

import os
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import StateFolderSpec
from clussvc.resources.types.shares.state import choice

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, which must own a state directory")


class Disks:
    def __init__(self, top):
        self.top, self.unmounted, self.warnings = top, set(), []

    def path(self, disk):
        return str(self.top / disk / ".samba")

    def fill(self, states):
        """Create the state directories with these numbers of accounts."""
        for disk, accounts in states.items():
            private = self.top / disk / ".samba" / "private"
            private.mkdir(0o700, parents=True)
            keys = b"".join(b"\0USER_user%d\0" % number for number in range(accounts))
            (private / "passdb.tdb").write_bytes(b"TDB file\nINFO/version\0" + keys)

    def chosen_by(self, own, *, explicit="", accounts_in=choice.samba_accounts):
        """Return the disk whose state a share on the disk ``own`` uses."""
        folders = [
            StateFolderSpec(
                path=self.path(disk), disk=str(self.top / disk), is_named=disk != "t", is_explicit=disk == explicit
            )
            for disk in sorted("rst", key=lambda disk: disk != explicit)
        ]
        resource = SimpleNamespace(
            state_folders=folders,
            properties={"StateFolder": self.path(own) if own == explicit else ".samba"},
            providers=lambda _: [SimpleNamespace(MountPoint=self.top / own)],
            log_information=print,
            raise_warning=lambda key, text: self.warnings.append(text),
        )
        choice.settle_state_folder(resource, ".samba", accounts_in)
        return (self.top / own / resource.properties["StateFolder"]).parent.name


@pytest.fixture
def disks(tmp_path, monkeypatch):
    made = Disks(tmp_path)
    for name in "rst":
        (tmp_path / name).mkdir(0o755)
    monkeypatch.setattr(choice, "mount_problems", lambda points: [one for one in points if one[-1] in made.unmounted])
    return made


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ({}, "r"),
        ({"s": 0}, "s"),
        ({"r": 0, "s": 1}, "s"),
        ({"r": 1, "s": 0}, "r"),
        ({"r": 1, "s": 2}, "s"),
        ({"t": 1}, "t"),
        ({"s": 0, "t": 1}, "s"),
    ],
)
def test_every_share_chooses_the_same_directory(disks, states, expected):
    disks.fill(states)
    assert [expected] * 2 == [disks.chosen_by(own) for own in "rs"]
    assert (states == {"r": 1, "s": 2}) == bool(disks.warnings)


def test_a_directory_that_an_administrator_has_named_wins_if_it_has_accounts(disks):
    disks.fill({"r": 2, "s": 1})
    assert ["s", "s"] == [disks.chosen_by(own, explicit="s") for own in "rs"]


def test_a_share_that_names_an_empty_directory_fails_alone(disks):
    disks.fill({"r": 1})
    assert "r" == disks.chosen_by("r", explicit="s")
    with pytest.raises(ClusterError, match="bad-state-folder"):
        disks.chosen_by("s", explicit="s")


def test_no_state_is_created_while_another_shares_disk_is_away(disks):
    disks.unmounted = {"s", "t"}
    with pytest.raises(ClusterError, match="is not mounted"):
        disks.chosen_by("r")
    disks.fill({"r": 0})
    assert "r" == disks.chosen_by("r")


@pytest.mark.parametrize("disk", "st")
def test_a_users_directory_does_not_replace_the_accounts(disks, disk):
    disks.fill({"r": 1, disk: 5})
    os.chown(disks.path(disk), 65534, 65534)
    assert "r" == disks.chosen_by("r")


@pytest.mark.parametrize(("states", "expected"), [({"t": 0}, "t"), ({"r": 0, "s": 0}, "s")])
def test_an_nfs_server_prefers_its_own_directory(disks, states, expected):
    disks.fill(states)
    assert expected == disks.chosen_by("s", accounts_in=None)
