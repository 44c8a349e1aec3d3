"""Names and paths of other distributions, with fake root directories."""

import platform
import sys
from pathlib import Path

import pytest

from clussvc.diagnostics.validate.host.needs import node_needs
from clussvc.plugin.sdk.validation import call_ready
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import installed_types
from clussvc.resources.types.messaging.installation import rabbitmq_directory
from clussvc.resources.types.messaging.message_queuing import MessageQueuing
from clussvc.resources.types.postgresql.server.installation import postgresql_directories, server_package
from clussvc.resources.types.postgresql.server.programs import package_of
from clussvc.resources.types.transactions import distributed_transaction_coordinator as coordinator
from clussvc.resources.types.vm.emulator import qemu
from clussvc.resources.types.vm.virtual_machine import VirtualMachine
from clussvc.system.host import distribution
from clussvc.system.host.distribution import Family, detect
from clussvc.system.host.time_zone import zone_package
from cluster_cli.lab import sandbox
from cluster_cli.lab.lab import Lab, LabError
from tests.unit.groups.samples import cluster, group, resource
from tests.unit.state.hooks.samples import call_hook

SCRIPTS = Path(__file__).parents[3] / "resource_scripts"
RELEASES = {
    "debian": 'ID=debian\nVERSION_ID="12"',
    "debian13": 'ID=debian\nVERSION_ID="13"',
    "ubuntu": 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"',
    "mint": 'ID=linuxmint\nID_LIKE="ubuntu debian"',
    "rhel9": 'ID="rhel"\nID_LIKE="fedora"\nVERSION_ID="9.4"',
    "alma10": 'ID="almalinux"\nID_LIKE="rhel centos fedora"\nVERSION_ID="10.0"',
    "oracle": 'ID="ol"\nID_LIKE="fedora"\nVERSION_ID="9.4"',
    "fedora": "ID=fedora\nVERSION_ID=42",
    "sles": 'ID="sles"\nID_LIKE="suse"\nVERSION_ID="15.6"',
    "sles15.7": 'ID="sles"\nVERSION_ID="15.7"',
    "sles16": 'ID="sles"\nVERSION_ID="16.0"\nPRETTY_NAME="SUSE Linux Enterprise Server 16.0"',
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
        ("rhel9", Family.RHEL, "kea (from EPEL)", "dnf install @postgresql:16/server rsync"),
        ("oracle", Family.RHEL, "kea (from EPEL)", "dnf install @postgresql:16/server rsync"),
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
    assert command == found.install_command(server_package(found, "16"), "rsync")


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
    assert [(key, tmp_path / each) for key, each in layouts.items()] == list(postgresql_directories(found).items())


def test_a_link_on_path_is_not_another_postgresql(tmp_path):
    found = make_root(tmp_path, "sles", "usr/lib/postgresql16/bin/postgres", "usr/bin/psql")
    (tmp_path / "usr/bin/postgres").symlink_to("../lib/postgresql16/bin/postgres")
    assert ["16"] == list(postgresql_directories(found))


@pytest.mark.parametrize(
    ("release", "type_name", "values", "hint"),
    [
        ("debian", "PostgreSQL", {}, "(nothing is in /usr/lib/postgresql): install the package postgresql, or"),
        ("rhel9", "PostgreSQL", {}, "not installed: install the package postgresql-server, or"),
        ("fedora", "DHCP Service", {"Scopes": ("10.0.0.0/24",)}, "install the package kea;"),
        ("ubuntu", "OCF Agent", {"Agent": "ocf:heartbeat:nosuch"}, "resource-agents-base and resource-agents-extra"),
        ("rhel9", "Kernel NFS Share", {}, "install the package nfs-utils"),
        ("sles", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/mariadb.py"}, "install the package mariadb;"),
        ("rhel9", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/mosquitto.py"}, "mosquitto (from EPEL)"),
        ("debian", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/redis.py"}, "the package of that name"),
        ("alma10", "Generic Script", {"ScriptFilepath": f"{SCRIPTS}/redis.py"}, "valkey, and set Program="),
    ],
)
def test_readiness_checks_name_the_package(tmp_path, monkeypatch, release, type_name, values, hint):
    monkeypatch.setattr(distribution, "ROOT", make_root(tmp_path, release).root)
    found = installed_types().find(type_name)
    assert hint in ";".join((*call_ready(found, complete_private(found.info, values)).problems, ""))


def test_programs_outside_path(tmp_path):
    assert qemu(make_root(tmp_path, "debian")).startswith("qemu-system-")
    assert str(tmp_path / "usr/libexec/qemu-kvm") == qemu(make_root(tmp_path, "rhel9"))
    found = make_root(tmp_path, "sles", "usr/lib64/rabbitmq/bin/rabbitmq-server")
    assert tmp_path / "usr/lib64/rabbitmq/bin" == rabbitmq_directory(found)


@pytest.mark.parametrize(
    ("release", "name", "hint"),
    [
        ("debian", "fence-agents", "fence-agents"),
        ("ubuntu", "fence-agents", "fence-agents-base and fence-agents-extra"),
        ("sles", "fence-agents", "fence-agents"),
        ("sles16", "fence-agents", "fence-agents-all (from the High Availability extension)"),
        ("rhel9", "resource-agents", "resource-agents (from the High Availability repository)"),
        ("rhel9", "redis-server", "redis"),
        ("fedora", "redis-server", "valkey"),
        ("sles", "redis-server", "redis"),
        ("sles15.7", "redis-server", "valkey"),
        ("sles16", "redis-server", "valkey"),
        ("sles", "libiscsi7", "libiscsi-utils"),
        ("sles", "qemu-system", "qemu and qemu-x86"),
    ],
)
def test_packages_by_release(tmp_path, monkeypatch, release, name, hint):
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    assert hint == make_root(tmp_path, release).package_hint(name)


def test_versions_of_postgresql_without_a_module_stream(tmp_path):
    host = make_root(tmp_path, "rhel9")
    assert ["postgresql-server", "postgresql17-server"] == [server_package(host, major) for major in ("13", "17")]


def test_no_module_stream_is_suggested_beside_the_postgresql_projects_packages(tmp_path):
    assert "postgresql16-server" == server_package(make_root(tmp_path, "rhel9", "usr/pgsql-17/bin/postgres"), "16")


@pytest.mark.parametrize("release", RELEASES)
def test_host_validation_knows_the_units_of_every_distribution(tmp_path, release):
    redis = resource("redis", "G", type="Generic Script", private={"ScriptFilepath": "/redis.py"})
    config = cluster(
        group("G", 1), redis, *(resource(name, "G", type=name) for name in ("DHCP Service", "File Server"))
    )
    servers = node_needs(config, config.nodes[1], call_hook).servers.values()
    found, known = make_root(tmp_path, release), {unit for server in servers for unit in server.units}
    for name in ("kea-dhcp4-server", "redis-server", "valkey-server", "smbd"):
        assert f"{found.unit(name)}.service" in known


def test_rabbitmq_of_suse_is_found_after_installation_and_upgrade(tmp_path, monkeypatch):
    monkeypatch.setattr(distribution, "ROOT", tmp_path)
    monkeypatch.setattr("clussvc.plugin.types.needs._SYSTEM_PREFIXES", (str(tmp_path),))
    assert "install the package rabbitmq-server" in MessageQueuing.ready({})[0]
    old = tmp_path / "usr/lib64/rabbitmq/lib/rabbitmq_server-3.8.9"
    make_root(tmp_path, "sles", old / "sbin/rabbitmq-server")
    assert not MessageQueuing.ready({})
    old.rename(old.with_name("rabbitmq_server-3.8.11"))
    assert not MessageQueuing.ready({})


def test_the_transaction_coordinator_needs_libpq_and_not_psql(tmp_path, monkeypatch):
    """RHEL's psql uses a private copy of the library."""
    monkeypatch.setattr(distribution, "ROOT", make_root(tmp_path, "rhel9", "usr/bin/psql").root)
    monkeypatch.setattr(coordinator, "CLIENT_LIBRARY", "libmissing.so.5")
    monkeypatch.setitem(sys.modules, "psycopg_binary", None)
    assert "install the package libpq (" in coordinator.DistributedTransactionCoordinator.ready({})[0]
    (tmp_path / "usr/bin/psql").unlink()
    monkeypatch.setattr(coordinator, "CLIENT_LIBRARY", "libc.so.6")
    assert not coordinator.DistributedTransactionCoordinator.ready({})


@pytest.mark.parametrize(
    ("release", "machine", "accelerator", "options"),
    [
        ("debian", "x86_64", "kvm", "-device pvpanic-pci -m"),
        ("rhel9", "x86_64", "kvm", "-device pvpanic -m"),
        ("rhel9", "aarch64", "kvm", "-device pvpanic-pci -cpu host -m"),
        ("debian", "aarch64", "tcg", "-device pvpanic-pci -m"),
    ],
)
def test_qemu_options_by_platform(tmp_path, monkeypatch, release, machine, accelerator, options):
    monkeypatch.setattr(distribution, "ROOT", make_root(tmp_path, release).root)
    monkeypatch.setattr(platform, "machine", lambda: machine)
    values = complete_private(VirtualMachine.info, {"Disks": (), "Accelerator": accelerator})
    monkeypatch.setattr(VirtualMachine, "values", values)
    assert options in " ".join(object.__new__(VirtualMachine)._options())


def test_the_lab_and_the_demo_name_the_install_command(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(distribution, "ROOT", make_root(tmp_path, "rhel9").root)
    monkeypatch.setattr("shutil.which", lambda _: None)
    with pytest.raises(LabError, match="'dnf install iproute util-linux'"):
        Lab(directory=tmp_path)
    assert 1 == sandbox.run_sandboxed("unused", [])
    assert "'dnf install iproute util-linux'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("release", "directory", "packages"),
    [
        ("debian", "usr/lib/postgresql/15/bin", "postgresql-15 postgresql-client-15 postgresql-15"),
        ("ubuntu", "usr/lib/postgresql/16/bin", "postgresql-16 postgresql-client-16 postgresql-16"),
        ("rhel9", "usr/bin", "postgresql-contrib postgresql-server postgresql-server"),
        ("rhel9", "usr/pgsql-17/bin", "postgresql17 postgresql17 postgresql17-server"),
        ("sles", "usr/lib/postgresql16/bin", "postgresql16-server postgresql16 postgresql16"),
    ],
)
def test_each_program_of_postgresql_has_its_package(tmp_path, release, directory, packages):
    host = make_root(tmp_path, release, f"{directory}/postgres")
    names = ("pg_waldump", "pg_basebackup", "pg_checksums")

    assert packages.split() == [package_of(name, tmp_path / directory, host) for name in names]


@pytest.mark.parametrize(
    ("release", "package"),
    [
        ("debian", "tzdata"),
        ("debian13", "tzdata-legacy"),
        ("ubuntu", "tzdata-legacy"),
        ("rhel9", "tzdata"),
        ("sles", "timezone"),
    ],
)
def test_a_missing_time_zone_has_its_package(tmp_path, release, package):
    assert package == zone_package(make_root(tmp_path, release))
