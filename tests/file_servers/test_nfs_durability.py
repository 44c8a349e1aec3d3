"""A change of metadata that the NFS server has acknowledged is on the disk when the file system loses its cache."""

import shutil

import pytest

from tests.adapters.resources.types.shares.samba import crash, mounted
from tests.file_servers.nfs_site import client, machine, plain_site, real, run_directory, site  # noqa: F401

pytestmark = real

NO_ATTRIBUTES = (0, 0, 0, 0, 0, 0)
OPERATIONS = {
    "create": (lambda nfs, top: nfs.create(top, "new"), "test -f new"),
    "create unreadable": (lambda nfs, top: nfs.create(nfs.lookup(top, "drop"), "new"), "test -f drop/new"),
    "mkdir": (lambda nfs, top: nfs.request(9, top, "new", *NO_ATTRIBUTES), "test -d new"),
    "symlink": (lambda nfs, top: nfs.request(10, top, "new", *NO_ATTRIBUTES, "old"), "test -L new"),
    "remove": (lambda nfs, top: nfs.remove(top, "old"), "test ! -e old"),
    "rename": (lambda nfs, top: nfs.request(14, top, "old", top, "new"), "test -e new -a ! -e old"),
    "link": (lambda nfs, top: nfs.request(15, nfs.lookup(top, "old"), top, "new"), "test -e new"),
    "mode": (lambda nfs, top: set_attributes(nfs, top, 1, 0, 0, 0, 0, 0, 0), "test $(stat -c %a old) = 0"),
    "size": (lambda nfs, top: set_attributes(nfs, top, 0, 0, 0, 1, 0, 9, 0, 0), "test -s old"),
    "time": (lambda nfs, top: set_attributes(nfs, top, 0, 0, 0, 0, 0, 2, 7, 0), "test $(stat -c %Y old) = 7"),
}
"""Requests of version 3, each with a shell command that succeeds if its effect is there."""
PREPARE = "rm -rf new old drop; chmod 777 .; mkdir -m 733 drop; install -o 1000 /dev/null old; sync -f ."


def set_attributes(nfs, top, *attributes):
    nfs.request(2, nfs.lookup(top, "old"), *attributes, 0)


@pytest.mark.parametrize("file_system", ["ext4", "xfs"])
def test_acknowledged_operations_survive_a_crash(site, file_system):  # noqa: F811
    """Each operation is followed by a crash of its own, because the next one could commit it."""
    image, point, lost = site.disk / "image", site.disk / "data", set()
    site.run("truncate", "-s", "320M", image)
    site.run(f"mkfs.{file_system}", "-q", image)
    # The journal must not be committed by a timer.
    options = ("-o", "loop,commit=600" if file_system == "ext4" else "loop", image)
    values = {"ShareName": "data", "Path": "data", "GracePeriod": 0, "Versions": ("3", "4")}
    for name, (request, effect) in OPERATIONS.items():
        with mounted(site, point, *options):
            site.run("sh", "-ec", f"cd {point}; {PREPARE}")
            share = site.online(site.resource("NFS Share", **values))
            nfs = client(site, uid=1000, gid=1000)
            request(nfs, nfs.mount("/data"))
            crash(site, point)
            site.kill(share)
        with mounted(site, point, *options):
            if "kept" not in site.run("sh", "-c", f"cd {point}; {effect} && echo kept", check=False):
                lost.add(name)

    assert set() == lost


@pytest.mark.parametrize("dropped", ["NOTHING", "LD_PRELOAD", "CLUSSVC_FLUSHES_FILE"])
def test_a_preload_without_confirmed_effect_is_reported(site, dropped):  # noqa: F811
    program, earlier = shutil.which("ganesha.nfsd"), len(site.driver.reports)
    copy, wrapper = shutil.copy(program, site.disk), site.disk / "wrapper"
    wrapper.write_text(f'#!/bin/sh\nunset {dropped}\nexec {copy} "$@"\n')
    wrapper.chmod(0o755)
    (site.disk / "data").mkdir(exist_ok=True)
    site.run("mount", "--bind", wrapper, program)
    try:
        site.online(site.resource("NFS Share", ShareName="data", Path="data", GracePeriod=0))
    finally:
        site.run("umount", "--lazy", program)

    texts = [getattr(report, "text", "") for report in site.driver.reports[earlier:]]
    assert (dropped != "NOTHING") == any("has no effect" in text for text in texts)
