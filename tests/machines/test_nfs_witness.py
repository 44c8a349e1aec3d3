"""A witness on a real NFS share, chosen in the web console. NFS-Ganesha serves it, and each node's kernel mounts it."""

from __future__ import annotations

import socket
import subprocess

import pytest

from tests.adapters.resources.types.conftest import needs
from tests.cli.fake_console import local_browser
from tests.lab import browser
from tests.lab.browser import expect_text, open_page, press, save
from tests.machines.forming import query, wait_witness_open
from tests.machines.pair import HOST, wait_for

pytestmark = needs(chromium_headless_shell=browser.CHROMIUM, **{"ganesha.nfsd": "nfs-ganesha-vfs"})

MOUNT_POINT = "/mnt/witness"
NFS_PORT = 2049
SETTINGS = """
NFS_CORE_PARAM {{ Protocols = 4; Bind_addr = {host}; Enable_NLM = false; Enable_RQUOTA = false; Enable_UDP = false; }}
NFSV4 {{ Graceless = true; RecoveryRoot = "{directory}/recovery"; Only_Numeric_Owners = true; }}
NFS_KRB5 {{ Active_krb5 = false; }}
EXPORT {{
    Export_Id = 1; Path = "{directory}/share"; Pseudo = /witness; Access_Type = RW; Squash = No_Root_Squash;
    SecType = sys; FSAL {{ Name = VFS; }}
}}
"""


@pytest.fixture
def share(pair, tmp_path):
    """The directory on the host that both nodes have mounted."""
    for name in ("share", "recovery"):
        (tmp_path / name).mkdir()
    (tmp_path / "ganesha.conf").write_text(SETTINGS.format(host=HOST, directory=tmp_path))
    files = ("-f", tmp_path / "ganesha.conf", "-L", tmp_path / "ganesha.log", "-p", tmp_path / "ganesha.pid")
    server = subprocess.Popen(["ganesha.nfsd", "-F", *files], env={"PATH": "/usr/bin", "DBUS_SYSTEM_BUS_ADDRESS": ""})

    def listens():
        assert server.poll() is None, (tmp_path / "ganesha.log").read_text()
        with socket.socket() as client:
            return client.connect_ex((HOST, NFS_PORT)) == 0

    try:
        wait_for(listens, "the NFS server listens")
        for machine in pair.machines:
            machine.check(f"modprobe nfsv4 && mount -t nfs4 -o X-mount.mkdir {HOST}:/witness {MOUNT_POINT}")
        yield tmp_path / "share"
    finally:
        for machine in pair.machines:
            machine.crash()  # Without its server, the mount would block them.
        server.kill()
        server.wait()


def test_a_witness_on_an_nfs_share_is_set_in_the_console_and_breaks_a_tie(pair, share):
    first, second = pair.machines
    link = query(first, "/console")["link"]
    with local_browser(first.address) as context, browser.console_page(context, link) as page:
        open_page(page, "Quorum and fencing")
        press(page, "Change witness")
        page.get_by_label("Witness location").fill(MOUNT_POINT)
        save(page)
        expect_text(page, MOUNT_POINT)
        wait_witness_open(first)
        quorum = query(first, "/quorum")
        assert (quorum["witness"], quorum["seen_by"]) == (MOUNT_POINT, {"NODE1": "", "NODE2": ""})
        before = set(share.rglob("*"))

        second.crash()

        # Only a node that has quorum can record this.
        wait_for(lambda: [node["state"] for node in query(first, "node") or ()] == ["Up", "Down"], "NODE2 is down")
        assert set(share.rglob("*")) - before, "the share has the decision of the tie"
        open_page(page, "Nodes")
        expect_text(page, "Down", f"main .table tr:has-text('{second.address}')")
