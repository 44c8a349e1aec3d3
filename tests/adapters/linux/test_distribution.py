"""Names and paths of other distributions, with fake root directories."""

from pathlib import Path

import pytest

from clussvc.linux.host import distribution
from clussvc.linux.host.distribution import Family, detect
from clussvc.resources.sdk.validation import call_ready
from clussvc.resources.type_info import complete_private
from clussvc.resources.types.catalogue import TypeCatalogue

SCRIPTS = Path(__file__).parents[3] / "resource_scripts"
RELEASES = {
    "debian": 'ID=debian\nVERSION_ID="12"',
    "ubuntu": 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"',
    "mint": 'ID=linuxmint\nID_LIKE="ubuntu debian"',
    "rhel9": 'ID="rhel"\nID_LIKE="fedora"\nVERSION_ID="9.4"',
    "alma10": 'ID="almalinux"\nID_LIKE="rhel centos fedora"\nVERSION_ID="10.0"',
    "oracle": 'ID="ol"\nID_LIKE="fedora"\nVERSION_ID="9.4"',
    "fedora": "ID=fedora\nVERSION_ID=42",
    "sles": 'ID="sles"\nID_LIKE="suse"\nVERSION_ID="15.6"',
    "leap": "# A comment\nID='opensuse-leap'\nID_LIKE='suse opensuse'",
    "arch": "ID=arch\nVERSION_ID=rolling",
}


def make_root(root, release, *programs):
    """Create an os-release file and programs that print a PostgreSQL version."""
    (root / "etc").mkdir(exist_ok=True)
    (root / "etc/os-release").write_text(RELEASES[release])
    for name in programs:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text("#!/bin/sh\necho 'postgres (PostgreSQL) 13.20'\n")
        (root / name).chmod(0o755)
    return detect(root)


@pytest.fixture(autouse=True)
def path_in_root(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path / "usr/bin"))


@pytest.mark.parametrize(
    ("release", "family", "kea", "command"),
    [
        ("debian", Family.DEBIAN, "kea-dhcp4-server", "apt-get install postgresql-16 rsync"),
        ("ubuntu", Family.UBUNTU, "kea-dhcp4-server", "apt-get install postgresql-16 rsync"),
        ("mint", Family.UBUNTU, "kea-dhcp4-server", "apt-get install postgresql-16 rsync"),
        ("rhel9", Family.RHEL, "kea (from EPEL)", "dnf install postgresql16-server rsync"),
        ("oracle", Family.RHEL, "kea (from EPEL)", "dnf install postgresql16-server rsync"),
        ("alma10", Family.RHEL, "kea", "dnf install postgresql16-server rsync"),
        ("fedora", Family.FEDORA, "kea", "dnf install postgresql16-server rsync"),
        ("sles", Family.SUSE, "kea", "zypper install postgresql16-server rsync"),
        ("leap", Family.SUSE, "kea", "zypper install postgresql16-server rsync"),
        ("arch", Family.UNKNOWN, "kea-dhcp4-server", "apt-get install postgresql-16 rsync"),
    ],
)
def test_families_and_their_packages(tmp_path, release, family, kea, command):
    found = make_root(tmp_path, release)
    assert (family, kea) == (found.family, found.package_hint("kea-dhcp4-server"))
    assert command == found.install_command("postgresql-16", "rsync")


def test_os_release_may_be_missing_or_below_usr(tmp_path):
    assert detect(tmp_path).family is Family.UNKNOWN
    (tmp_path / "usr/lib").mkdir(parents=True)
    (tmp_path / "usr/lib/os-release").write_bytes(b"\xff\nID=sles\n")
    assert ("smb", "wwwrun") == (detect(tmp_path).unit("smbd"), detect(tmp_path).user("www-data"))


def test_postgresql_is_found_in_every_layout(tmp_path):
    layouts = {
        "9.6": "usr/pgsql-9.6/bin",
        "13": "usr/bin",
        "15": "usr/lib/postgresql/15/bin",
        "16": "usr/lib/postgresql16/bin",
        "17": "usr/pgsql-17/bin",
    }
    found = make_root(tmp_path, "rhel9", "usr/pgsql-18/bin/psql", *(f"{each}/postgres" for each in layouts.values()))
    assert [(key, tmp_path / each) for key, each in layouts.items()] == list(found.postgresql_directories().items())


def test_a_link_on_path_is_not_another_postgresql(tmp_path):
    found = make_root(tmp_path, "sles", "usr/lib/postgresql16/bin/postgres", "usr/bin/psql")
    (tmp_path / "usr/bin/postgres").symlink_to("../lib/postgresql16/bin/postgres")
    assert ["16"] == list(found.postgresql_directories())


@pytest.mark.parametrize(
    ("release", "type_name", "values", "hint"),
    [
        ("debian", "PostgreSQL", {}, "(nothing is in /usr/lib/postgresql): install the package postgresql, or"),
        ("rhel9", "PostgreSQL", {}, "this node: install the package postgresql-server, or"),
        ("fedora", "DHCP Service", {"Scopes": ("10.0.0.0/24",)}, "install the package kea;"),
        ("rhel9", "Kernel NFS Share", {}, "install the package nfs-utils"),
        ("sles", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/mariadb.py"}, "install the package mariadb;"),
        ("rhel9", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/mosquitto.py"}, "mosquitto (from EPEL)"),
        ("debian", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/redis.py"}, "the package of that name"),
        ("alma10", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/redis.py"}, "valkey, and set Program="),
    ],
)
def test_readiness_checks_name_the_package(tmp_path, monkeypatch, release, type_name, values, hint):
    monkeypatch.setattr(distribution, "ROOT", make_root(tmp_path, release).root)
    found = TypeCatalogue().find(type_name)
    assert hint in ";".join((*call_ready(found, complete_private(found.info, values)).problems, ""))


def test_programs_outside_path(tmp_path):
    assert make_root(tmp_path, "debian").qemu().startswith("qemu-system-")
    assert str(tmp_path / "usr/libexec/qemu-kvm") == make_root(tmp_path, "rhel9").qemu()
    found = make_root(tmp_path, "sles", "usr/lib64/rabbitmq/bin/rabbitmq-server")
    assert tmp_path / "usr/lib64/rabbitmq/bin" == found.rabbitmq_directory()
