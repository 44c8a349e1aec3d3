"""A file server from its template resets an SMB client that waits for change notifications."""

import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from cluster_cli.lab.lab import VIP, Lab, environment, eventually
from tests.lab.cluster import Cluster
from tests.lab.idle_clients import wait_known
from tests.lab.metrics import METRICS_PORT

pytestmark = pytest.mark.skipif(
    not all(map(shutil.which, ("smbd", "smbclient"))), reason="needs the packages samba and smbclient"
)


@pytest.fixture
def point():
    with tempfile.TemporaryDirectory(prefix="clussvc-files-") as name:
        Path(name).chmod(0o755)
        yield name


@pytest.fixture
def cluster(directory, point):
    with Lab(directory=directory) as lab:
        cluster, disk = Cluster(lab), directory / "files.img"
        cluster.form("loopback")
        cluster.command("/priv", f"MetricsPort={METRICS_PORT}")
        subprocess.run(["mkfs.ext4", "-qF", str(disk), "64M"], check=True, capture_output=True)
        values = f"address={VIP}/24", f"disk={disk}", f"mount={point}"
        cluster.command("group", "FILES", "/create", "/node:NODE1", "/template:file-server", *values)
        cluster.command("res", "FILES Disk", "/online", "/wait:60")
        assert 0 == lab[1].run("mkdir", "-m", "777", f"{point}/data").returncode
        cluster.command("group", "FILES", "/online", "/wait:60")
        add_user = f"printf 'secret\\nsecret\\n' | smbpasswd -c {point}/.samba/smb.conf -s -a games"
        assert 0 == lab[1].run("sh", "-c", add_user).returncode
        yield cluster


def test_a_waiting_client_is_reset_after_a_crash(cluster, point):
    lab, output = cluster.lab, cluster.lab.directory / "notify.txt"
    words = ("stdbuf", "-oL", "smbclient", f"//{VIP}/data", "-U", "games%secret", "-t", "600", "-c", "notify /")
    with output.open("wb") as file:
        client = subprocess.Popen(lab.enter_client(*words), stdout=file, stderr=file, env=environment())
    try:
        change = ("sh", "-c", f"rm -f {point}/data/changed; date >{point}/data/changed")
        eventually(lambda: lab[1].run(*change) and "changed" in output.read_text(), "the client is notified")
        eventually(lambda: is_idle(lab), "the client has nothing to send again")
        wait_known(cluster, "FILES IP", 1)

        lab[1].crash()

        client.wait(60)
        assert "NT_STATUS_CONNECTION_RESET" in output.read_text()
    finally:
        client.kill()
        client.wait()
        print(output.read_text())


def is_idle(lab):
    """Return whether the connection has been silent for a second, and no timer will make it send."""
    listing = subprocess.run(lab.enter_client("ss", "-Htnoi", "dst", VIP), capture_output=True, text=True, check=True)
    ages_ms = [
        int(each.partition(":")[2]) for each in listing.stdout.split() if each.startswith(("lastsnd", "lastrcv"))
    ]
    return len(ages_ms) == 2 and min(ages_ms) > 1_000 and "timer:(on" not in listing.stdout
