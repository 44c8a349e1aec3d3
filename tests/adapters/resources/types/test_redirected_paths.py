"""Servers that run as root, while another user replaces their directories and files by links."""

import os
import shutil
import struct
import subprocess
from dataclasses import replace
from unittest.mock import Mock

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import WarningChanged
from clussvc.resources.types.container import volumes
from clussvc.resources.types.network.keytab import trusted_configuration
from clussvc.resources.types.ocf import paf, positions
from clussvc.system.guarded import GuardedPath, UnsafePathError
from tests.adapters.resources.types.conftest import FIRST, needs, rejected

USER = "games"
SERVERS = [
    pytest.param("File Server", "StateFolder", {}, marks=needs(smbd="samba")),
    pytest.param(
        "NFS Share",
        "StateFolder",
        {"ShareName": "data", "Path": "home"},
        marks=needs(**{"ganesha.nfsd": "nfs-ganesha"}),
    ),
    pytest.param(
        "DHCP Service",
        "DatabasePath",
        {"Scopes": ("10.77.0.0/24 10.77.0.120-10.77.0.129",)},
        marks=needs(kea_dhcp4="kea-dhcp4-server"),
    ),
]


@pytest.fixture
def home(site):
    """Provide a directory of the user, beside root's directory ``roots``."""
    for name in ("home", "roots"):
        (site.disk / name).mkdir()
        (site.disk / name).chmod(0o755)
    shutil.chown(site.disk / "home", USER)
    return site.disk / "home"


def users_link(link, target):
    subprocess.run(["ln", "-sfn", target, link], user=USER, check=True)
    return link


@pytest.mark.parametrize(("kind", "name", "values"), SERVERS)
def test_state_is_not_kept_where_a_user_can_replace_it(site, home, kind, name, values):
    server = site.resource(kind, **values, **{name: "home/state"})
    link = users_link(home / "state", site.disk / "roots")
    assert str(link) in site.fails(server)
    assert [] == os.listdir(site.disk / "roots")

    link.unlink()
    link.mkdir(0o700)
    assert f"{home} belongs to another user" in site.fails(server)
    assert f"{home} belongs to another user" in rejected(kind, disk=site.disk, **values, **{name: "home/state"})

    shutil.chown(home, "root")
    home.chmod(0o1777)
    link.rmdir()
    site.offline(site.online(server))


@needs(smbd="samba", smbclient="smbclient")
def test_a_share_that_a_user_redirects_is_closed_without_failing(site, home):
    (site.disk / "roots/secret").touch()
    (home / "own").mkdir()
    (home / "own/mine").touch()
    link = users_link(home / "data", "own")
    share = site.resource("File Share", ShareName="data", Path="home/data", Guest=1, looks_alive_interval_ms=100)
    listing = ("smbclient", f"//{FIRST}/data", "-N", "-c", "ls")
    site.online(share)
    assert "mine" in site.run(*listing)

    users_link(link, site.disk / "roots")
    site.driver.wait(WarningChanged, lambda each: f"{link} is a symbolic link" in each.text)
    assert "BAD_NETWORK_NAME" in site.run(*listing, check=False)
    site.offline(share)
    site.online(share)
    assert "BAD_NETWORK_NAME" in site.run(*listing, check=False)

    users_link(link, "own")
    site.driver.wait(WarningChanged, lambda each: each.key == "link" and not each.text)
    assert "mine" in site.run(*listing)
    site.offline(share)

    other = users_link(home / "other", site.disk / "roots")
    assert f"{other} is a symbolic link" in site.fails(replace(share, private={**share.private, "Path": "home/other"}))


@needs(**{"ganesha.nfsd": "nfs-ganesha"})
def test_an_export_that_a_user_redirects_is_withdrawn(site, home):
    (home / "inner").mkdir()
    values = {"ShareName": "data", "Path": "home", "FurtherShares": ("inner=home/inner",)}
    share = site.online(site.resource("NFS Share", looks_alive_interval_ms=100, **values))

    (home / "inner").rmdir()
    site.driver.wait(WarningChanged, lambda each: "these directories are gone" in each.text)
    link = users_link(home / "inner", site.disk / "roots")

    site.driver.wait(WarningChanged, lambda each: f"{link} is a symbolic link" in each.text)
    site.offline(share)
    assert f"{link} is a symbolic link" in site.fails(site.resource("NFS Share", ShareName="new", Path="home/inner"))


def volumes_of(site, *entries):
    resource = Mock(providers=lambda _: [Mock(MountPoint=site.disk)])
    return volumes.configured(resource, entries)


@pytest.mark.parametrize("entry", ["home/sub", "home/sub/missing/deeper", "outer"])
@pytest.mark.parametrize("owner", ["root", USER])
def test_a_link_of_a_container_cannot_lead_out_of_its_volume(site, home, entry, owner):
    (site.disk / "outer").symlink_to("home/sub")
    subprocess.run(["ln", "-s", site.disk / "roots", home / "sub"], user=owner, check=True)
    configured = volumes_of(site, "home:/data", f"{entry}:/other")

    assert str(home / "sub") in volumes.link_problem(configured[1].source, configured)


def test_volumes_may_be_moved_and_have_links_inside(site, home):
    (home / "release").mkdir()
    users_link(home / "current", "release")
    (site.disk / "moved").symlink_to("roots")
    configured = volumes_of(site, "home:/data", "home/current:/app", "moved:/moved", "new/data:/new")

    assert [""] * 4 == [volumes.link_problem(volume.source, configured) for volume in configured]


@needs(qemu_system_x86_64="qemu-system-x86")
def test_a_guest_gets_no_file_of_root_through_a_link_or_a_backing_file(site, home):
    secret, image = site.disk / "roots/secret", home / "disk.qcow2"
    secret.write_bytes(bytes(1 << 16))
    secret.chmod(0o600)
    values = {"MemoryMB": 16, "Accelerator": "tcg", "ShutdownTimeout": 0}
    link = users_link(home / "disk.raw", secret)
    assert f"{link} is a symbolic link" in site.fails(site.resource("Virtual Machine", Disks=(str(link),), **values))

    image.write_bytes(overlay_of(secret))
    shutil.chown(image, USER)
    guest = site.resource("Virtual Machine", Disks=("home/disk.qcow2",), **values)
    assert f"{secret} was chosen by the user {USER}" in site.fails(guest)

    secret.chmod(0o644)
    site.online(guest)


def overlay_of(backing):
    """Return an empty qcow2 image with this backing file: a header, two tables and one block of reference counts."""
    name, cluster = bytes(backing), 1 << 16
    header = struct.pack(
        ">4sIQIIQIIQQIIQ", b"QFI\xfb", 2, 512, len(name), 16, cluster, 0, 1, cluster, 2 * cluster, 1, 0, 0
    )
    parts = (header.ljust(512, b"\0") + name, b"", struct.pack(">Q", 3 * cluster), b"\0\1" * 4)
    return b"".join(part.ljust(cluster, b"\0") for part in parts)


def test_a_configuration_beside_a_users_keytab_is_ignored(site, home):
    for directory in (home, site.disk / "roots"):
        (directory / "krb5.conf").touch(0o644)
    resource = Mock()

    assert site.disk / "roots/krb5.conf" == trusted_configuration(resource, GuardedPath(site.disk, "roots/keytab"))
    assert trusted_configuration(resource, GuardedPath(home, "keytab")) is None
    assert f"{home} belongs to another user" in resource.raise_warning.call_args.args[1]


def test_the_files_of_an_agents_server_lead_to_nothing_of_root(site, home):
    secret = site.disk / "roots/secret"
    secret.write_text("requirepass MARK\n")
    secret.chmod(0o600)
    resource = Mock()
    redis = positions.Redis(resource, {"OCF_RESKEY_config": str(users_link(home / "redis.conf", secret))})
    mariadb = positions.MariaDB(resource, {"OCF_RESKEY_socket": str(users_link(home / "socket", secret))})
    os.mkfifo(home / "postmaster.pid")

    for server in (redis, mariadb):
        with pytest.raises((ClusterError, UnsafePathError), match="is a symbolic link"):
            server.position()
    assert not resource.run.called
    assert not paf.has_crashed({"OCF_RESOURCE_TYPE": paf.AGENT, "OCF_RESKEY_pgdata": str(home)})
