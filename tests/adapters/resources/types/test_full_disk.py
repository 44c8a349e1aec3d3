"""Servers come online on a disk that their users have filled, so that space can be freed."""

import sys

import pytest

from clussvc.plugin.commands.templates import SCRIPTS
from tests.adapters.resources.types.conftest import FIRST, needs

pytestmark = needs(**{"mkfs.xfs": "xfsprogs"})
FILL = """
import contextlib, itertools, os, sys
os.chdir(sys.argv[1])
with open("big", "wb") as big:
    for size in (1 << 24, 1 << 20, 1 << 16, 1 << 12):
        with contextlib.suppress(OSError):
            while True:
                os.posix_fallocate(big.fileno(), os.fstat(big.fileno()).st_size, size)
with contextlib.suppress(OSError):
    for number in itertools.count():
        open(f"small{number}", "w").close()
"""
SERVERS = [
    pytest.param(
        "NFS Share", {"ShareName": "data", "Path": "data"}, marks=needs(**{"ganesha.nfsd": "nfs-ganesha-vfs"})
    ),
    pytest.param("File Share", {"ShareName": "data", "Path": "data"}, marks=needs(smbd="samba", smbclient="smbclient")),
    pytest.param("DHCP Service", {"Scopes": ("10.77.0.0/24",)}, marks=needs(kea_dhcp4="kea-dhcp4-server")),
    pytest.param("Print Spooler", {}, marks=needs(cupsd="cups")),
    pytest.param("Generic Script", {"ScriptFilepath": f"{SCRIPTS}/mosquitto.py"}, marks=needs(mosquitto="mosquitto")),
]


@pytest.fixture
def xfs(site, tmp_path):
    image = tmp_path / "xfs.img"
    site.run("mkfs.xfs", "-q", "-d", f"file,name={image},size=300m")
    site.run("mount", "-o", "loop", image, site.disk)
    yield
    for resource in site.made:
        site.kill(resource)
    site.made.clear()
    site.run("umount", site.disk)
    image.unlink()


@pytest.mark.parametrize(("type_name", "values"), SERVERS, ids=[each.values[0] for each in SERVERS])
def test_a_server_comes_online_on_a_full_disk(site, xfs, type_name, values):
    site.run("mkdir", "-m", "777", site.disk / "data")
    server = site.online(site.resource(type_name, **values))
    if type_name == "File Share":
        site.run("smbpasswd", "-c", site.disk / ".samba/smb.conf", "-s", "-a", "games", input="word\nword\n")
    site.offline(server)
    site.run(sys.executable, "-c", FILL, site.disk / "data")
    assert "No space left" in site.run("touch", site.disk / "one more", check=False)
    site.online(server)
    if type_name == "File Share":
        site.run("chown", "games", site.disk / "data/big")
        site.run("smbclient", f"//{FIRST}/data", "-U", "games%word", "-c", "rm big")
        assert "big" not in site.run("ls", site.disk / "data")
    if type_name == "NFS Share":
        assert "big" in site.run("nfs-ls", f"nfs://{FIRST}/data?version=4")


@needs(rabbitmqctl="rabbitmq-server")
def test_rabbitmq_reports_that_it_needs_free_space(site, xfs):
    site.run("install", "-d", "-o", "rabbitmq", site.disk / "queues")
    site.run(sys.executable, "-c", FILL, site.disk)
    assert "is full, and RabbitMQ cannot start" in site.fails(site.resource("Message Queuing", Password="x"))
