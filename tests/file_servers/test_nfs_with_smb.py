"""What happens when Samba and Ganesha serve one directory. The warning in docs/how-to/nfs.md rests on these tests."""

import os
from types import SimpleNamespace

import pytest

from tests.adapters.resources.types.conftest import FIRST, needs
from tests.adapters.resources.types.shares.samba import USER, Samba
from tests.file_servers.nfs_site import *  # noqa: F403
from tests.file_servers.nfs_site import client, pid_of, real, share
from tests.lab.nfs_client import DENIED, GRANTED
from tests.lab.smb_client import BATCH_OPLOCK, OPEN_OR_CREATE, SHARE_NOTHING, SmbClient, SmbError
from tests.waiting import wait_until

pytestmark = [real, needs(smbd="samba", smbclient="smbclient")]


@pytest.fixture
def both(site):
    """Provide a function that shares the directory ``data`` by both protocols, and connects a client of each."""
    opened = []

    def start(nfs=None, smb=None):
        site.online(share(site, **nfs or {}))
        samba = Samba(site)
        samba.share("data", Path="data", Guest=1, **smb or {})
        opened.append(SmbClient(pid_of(site), FIRST, "data"))
        anna = client(site, uid=2001, gid=2000)
        root = anna.mount("/data")
        return SimpleNamespace(samba=samba, smb=opened[0], nfs=anna, root=root, file=anna.lookup(root, "file"))

    yield start
    for each in opened:
        each.disconnect()


def test_byte_range_locks_exclude_each_other(both):
    at = both(nfs={"GracePeriod": 2})
    file, _ = at.smb.open("file")
    wait_until(lambda: at.nfs.lock(at.file) == GRANTED, "the grace period is over")
    with pytest.raises(SmbError):
        at.smb.lock(file)
    at.nfs.unlock(at.file)
    at.smb.lock(file)
    assert at.nfs.lock(at.file) == DENIED
    at.nfs.write(at.file, b"over")
    assert at.smb.read(file) == b"over", "an NFS client that takes no lock is not stopped"


def test_nfs_ignores_share_modes(both, site):
    at = both()
    file, _ = at.smb.open("file", sharing=SHARE_NOTHING)
    with pytest.raises(SmbError):
        at.smb.open("file")
    at.nfs.write(at.file, b"over")
    assert at.smb.read(file) == b"over"
    at.nfs.remove(at.root, "file")
    assert not (site.disk / "data/file").exists()


def test_nfs_does_not_break_an_oplock(both):
    at = both()
    file, oplock = at.smb.open("file", oplock=BATCH_OPLOCK)
    at.nfs.write(at.file, b"over")
    assert (oplock, at.smb.read(file), at.smb.has_notification()) == (BATCH_OPLOCK, b"over", False)


def test_without_oplocks_smb_clients_may_not_cache(both):
    assert both(smb={"Settings": ("oplocks = no",)}).smb.open("file", oplock=BATCH_OPLOCK)[1] == 0


@pytest.mark.parametrize("cached", [True, False])
def test_ganesha_sees_changes_by_smb_only_without_its_cache(both, site, cached):
    """Ganesha 6.5 needs both settings, and 4.3 only the first."""
    uncached = {"ShareSettings": ("data:Attr_Expiration_Time=0",), "Settings": ("MDCACHE.Dir_Chunk=0",)}
    at = both(nfs={} if cached else uncached)
    assert (at.nfs.size(at.file), at.nfs.names(at.root)) == (4, {"file", "inner"})
    file, _ = at.smb.open("file")
    at.smb.write(file, b"longer")
    at.smb.close(file)
    at.smb.open("new", how=OPEN_OR_CREATE)
    seen = (at.nfs.size(at.file), "new" in at.nfs.names(at.root))
    assert seen == ((4, False) if cached else (6, True))

    # Programs save a file by renaming a new one over it.
    assert at.nfs.lookup(at.root, "file") == at.file
    assert "NT_STATUS" not in at.samba.client("data", "rename inner/file file -f")
    assert (at.nfs.lookup(at.root, "file") == at.file) == cached


def test_nfs_sees_neither_windows_acls_nor_streams(both, site):
    at = both(smb={"WindowsAcls": 1, "Streams": 1})
    site.run("chown", USER, site.disk / "data/file")
    stream, _ = at.smb.open("file:note", how=OPEN_OR_CREATE)
    at.smb.write(stream, b"hidden")
    at.smb.close(stream)
    site.run("smbcacls", f"//{FIRST}/data", "file", "-U", f"{USER}%{USER}", "--add", "ACL:S-1-5-2:DENIED/0/0x2")
    assert "ACCESS_DENIED" in at.samba.client("data", "put /etc/passwd file")
    at.nfs.write(at.file, b"over")
    assert (at.nfs.read(at.file), at.nfs.names(at.root)) == (b"over", {"file", "inner"})


def test_owners_are_numbers_and_only_nfs_tells_case_apart(both, site):
    at = both()
    at.nfs.write(at.nfs.create(at.root, "FILE"), b"upper")
    assert os.stat(site.disk / "data/FILE")[4:6] == (2001, 2000)
    assert at.nfs.names(at.root) == {"file", "FILE", "inner"}
    found = {name: at.smb.read(at.smb.open(name)[0]) for name in ("file", "FILE", "File")}
    assert (found["file"], found["FILE"]) == (b"data", b"upper") and found["File"] in (b"data", b"upper")
