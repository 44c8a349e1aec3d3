"""Print jobs, DHCP leases and sessions on a shared disk survive the failure of their node."""

from __future__ import annotations

import re
import subprocess

from clussvc.plugin.commands.templates import SCRIPTS
from cluster_cli.lab.lab import NETWORK, eventually
from tests.adapters.resources.types.conftest import needs

ADDRESS = f"{NETWORK}.203"
FURTHER = {
    "DHCP": ("DHCP Service", f"Scopes={NETWORK}.0/24 {NETWORK}.150-{NETWORK}.159"),
    "Sessions": ("Generic Script", f"ScriptFilepath={SCRIPTS}/session_directory.py"),
}


@needs(cupsd="cups", kea_dhcp4="kea-dhcp4-server", busybox="busybox-static", curl="curl")
def test_print_jobs_leases_and_sessions_survive_a_failover(cluster):
    first, second, _ = cluster.lab.nodes
    disk = cluster.lab.directory / "office.img"
    subprocess.run(["mkfs.ext4", "-qF", disk, "64M"], check=True, capture_output=True)
    made = (f"address={ADDRESS}/24", f"disk={disk}", "mount=/run/OFFICE")
    cluster.command("group", "OFFICE", "/create", "/template:print-server", *made)
    for name, (kind, value) in FURTHER.items():
        cluster.command("res", name, "/create", "/group:OFFICE", f"/type:{kind}", "/priv", value)
        for below in ("IP", "Disk"):
            cluster.command("res", name, f"/adddep:OFFICE {below}")
    cluster.command("group", "OFFICE", f"/online:{second.name}", "/wait:60")
    token = second.run("cat", "/run/OFFICE/sessions/token").stdout

    def client(*args):
        completed = subprocess.run(
            cluster.lab.enter_client(*args), capture_output=True, text=True, timeout=60, check=False
        )
        return completed.stdout + completed.stderr

    def lease(who):
        output = client("busybox", "udhcpc", "-fqn", "-t30", "-T1", "-s", "true", "-x", f"0x3d:0000000000000{who}")
        return re.findall(rf"\.(\d+) obtained from {ADDRESS}", output)

    def session(server):
        known = ("--noproxy", "*", "-H", f"Authorization: Bearer {token}")
        return client("curl", "-sXPUT", *known, "-d", server, f"{ADDRESS}:3390/sessions/ann").strip()

    second.run("lpadmin", "-h", "/run/OFFICE/spool/cups.sock", "-p", "hall", "-E", "-v", "socket://127.0.0.1")
    assert "hall-1" in client("lp", "-h", ADDRESS, "-d", "hall", "-H", "hold", __file__)
    assert (lease(1), session("ts1")) == (["150"], "ts1")

    second.crash()
    eventually(
        lambda: (now := cluster.group("OFFICE", on=first)).node != second.name and now.state == "Online",
        "the group is online on another node",
        timeout_s=60,
    )
    assert "hall-1" in client("lpstat", "-h", ADDRESS, "-o")
    assert (lease(2), lease(1), session("ts2")) == (["151"], ["150"], "ts1")

    cluster.command("group", "OFFICE", "/offline", "/wait:60")
    for name in (*FURTHER, "OFFICE Spooler", "OFFICE IP", "OFFICE Disk"):
        cluster.command("res", name, "/delete")
    cluster.command("group", "OFFICE", "/delete")
