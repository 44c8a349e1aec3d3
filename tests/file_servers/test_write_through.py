"""WriteThrough: what a client has seen acknowledged is on the disk when the file system loses its cache."""

from __future__ import annotations

import os

import pytest

from clussvc.model.monitor_messages import ResourceLogged
from tests.adapters.resources.types.conftest import FIRST, machine, needs, run_directory, site  # noqa: F401
from tests.adapters.resources.types.shares.samba import USER, Samba, crash, mounted

pytestmark = needs(smbd="samba", smbclient="smbclient")

CONTENT = os.urandom(300_000)
OPERATIONS = {
    "write": ("put {full} new", "cmp {full} new"),
    "overwrite": ("put {full} old", "cmp {full} old"),
    "empty file": ("put {empty} new", "test -e new"),
    "mkdir": ("mkdir new", "test -d new"),
    "rename": ("rename old folder/new", "test -e folder/new -a ! -e old"),
    "delete": ("del old", "test ! -e old"),
    "rmdir": ("rmdir folder", "test ! -e folder"),
    "times": ("utimes old -1 -1 2001:02:03-04:05:06 -1", "test $(date -r old +%Y) = 2001"),
    "attribute": ("setmode old +h", "getfattr -n user.DOSATTRIB old"),
    "server-side copy": ("scopy old new", "cmp old new"),
}
"""Commands of smbclient, each with a shell command that succeeds if its effect is there."""


def lost_operations(site, file_system, directory=".", option="loop,dirsync", **values):  # noqa: F811
    """Crash right after each operation, because the next one could commit it. Return those whose effect is gone."""
    image, point = site.disk / "image", site.disk / "data"
    files = {"full": site.disk / "full", "empty": site.disk / "empty"}
    files["full"].write_bytes(CONTENT)
    files["empty"].touch()
    site.run("truncate", "-s", "320M", image)
    site.run(f"mkfs.{file_system}", "-q", image)
    # The journal must not be committed by a timer.
    options = ("-o", f"{option},commit=600" if file_system == "ext4" else option, image)
    samba, here, lost = Samba(site), point / directory, set()
    for name, (command, effect) in OPERATIONS.items():
        with mounted(site, point, *options):
            prepare = "rm -rf new old folder; mkdir -m 777 folder; echo text > old; chmod 666 old; sync -f ."
            site.run("sh", "-ec", f"umask 0; mkdir -p {here}; cd {here}; {prepare}")
            share = samba.share("data", Path="data", **values)
            assert "NT_STATUS" not in samba.client("data", command.format(**files), "--directory", directory)
            crash(site, point)
            site.kill(share)
        with mounted(site, point, *options):
            if "kept" not in site.run("sh", "-c", f"cd {here}; {effect.format(**files)} && echo kept", check=False):
                lost.add(name)
    return lost


@pytest.mark.parametrize("file_system", ["ext4", "xfs"])
@pytest.mark.parametrize("features", [{}, {"WindowsAcls": 1, "MacClients": 1, "ShadowCopies": 1}], ids=["plain", "all"])
@pytest.mark.parametrize("directory", [".", "a/b"], ids=["top", "subdirectory"])
def test_acknowledged_operations_survive_a_crash_by_default(site, file_system, features, directory):  # noqa: F811
    assert set() == lost_operations(site, file_system, directory, **features)


@pytest.mark.parametrize(("windows_acls", "attribute"), [(1, "security.NTACL"), (0, "system.posix_acl_access")])
@pytest.mark.parametrize("kept", [True, False])
def test_a_changed_acl_survives_with_write_through(site, windows_acls, attribute, kept):  # noqa: F811
    image, point = site.disk / "image", site.disk / "data"
    site.run("mkfs.ext4", "-q", image, "32M")
    samba = Samba(site)
    with mounted(site, point, "-o", "loop,commit=600", image):
        site.run("sh", "-ec", f"cd {point}; install -o {USER} /dev/null old; sync -f .")
        share = samba.share("data", Path="data", WindowsAcls=windows_acls, WriteThrough=int(kept))
        entry = "ACL:S-1-22-1-4321:ALLOWED/0/READ"
        site.run("smbcacls", f"//{FIRST}/data", "old", "-U", f"{USER}%{USER}", "--add", entry)
        crash(site, point)
        site.kill(share)
    with mounted(site, point, "-o", "loop", image):
        assert kept == (attribute in site.run("getfattr", "-m", "-", point / "old"))


@pytest.mark.parametrize("file_system", ["ext4", "xfs"])
def test_the_mount_option_dirsync_needs_no_help_from_samba(site, file_system):  # noqa: F811
    lost = lost_operations(site, file_system, "a/b", "loop,dirsync", WriteThrough=0)

    assert lost.isdisjoint({"mkdir", "rename", "delete", "rmdir"}), lost


def test_they_are_lost_without_write_through(site):  # noqa: F811
    assert set(OPERATIONS) == lost_operations(site, "ext4", option="loop", WriteThrough=0)


def test_btrfs_ignores_dirsync(site):  # noqa: F811
    assert "delete" in lost_operations(site, "btrfs", "a/b", WriteThrough=0)


@pytest.mark.parametrize("file_system", ["btrfs", "ext4"])
def test_samba_flushes_subdirectories_where_the_kernel_does_not(site, file_system):  # noqa: F811
    if int(site.run("smbd", "--version").split(".")[1]) >= 22:
        pytest.skip("the preloaded library has no effect from Samba 4.22 on")

    assert set() == lost_operations(site, file_system, "a/b", "loop")
    assert not [report for report in site.driver.reports if "only dirsync" in getattr(report, "text", "")]


@pytest.mark.parametrize(
    ("file_system", "option", "write_through", "cause"),
    [
        ("ext4", "dirsync", 1, ""),
        ("ext4", "rw", 0, ""),
        ("ext4", "rw", 1, "move the group"),
        ("btrfs", "dirsync", 1, "use ext4 or XFS"),
    ],
)
def test_a_share_warns_of_directories_that_are_not_durable(site, file_system, option, write_through, cause):  # noqa: F811
    image, earlier = site.disk / "image", len(site.driver.reports)
    site.run("truncate", "-s", "128M", image)
    site.run(f"mkfs.{file_system}", "-q", image)
    with mounted(site, site.disk / "data", "-o", f"loop,{option}", image):
        site.kill(Samba(site).share("data", Path="data", WriteThrough=write_through))

    logged = [report.text for report in site.driver.reports[earlier:] if isinstance(report, ResourceLogged)]
    assert [cause in text for text in logged if "a crash can undo" in text] == [True] * bool(cause)


def test_directory_operations_work_with_the_common_modules(site):  # noqa: F811
    modules = (
        "io_uring aio_pthread aio_fork recycle audit extd_audit full_audit time_audit crossrename dirsort fileid "
        "readahead preopen commit default_quota fake_perms shadow_copy2 acl_xattr streams_xattr catia worm"
    )
    commands = "mkdir a; mkdir a/b; put /etc/passwd a/f; scopy a/f a/g; rename a/f a/h; del a/g; rmdir a/b; rename a z"
    samba = Samba(site)
    for module in modules.split():
        samba.share(module, Settings=(f"vfs objects = {module}",))
        assert "NT_STATUS" not in samba.client(module, commands), module
        assert ["h"] == os.listdir(site.disk / module / "z"), module
