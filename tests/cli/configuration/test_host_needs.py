"""What the resources of a configuration need from a node's host."""

from __future__ import annotations

import shlex

from clussvc.admin.server import AdminServer
from clussvc.diagnostics.validate.host.needs import node_needs
from cluster_cli.lab.cluster import run_cli
from tests.cli.fake_access import FakeAccess


def test_a_database_needs_its_default_port_and_its_floating_address(tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    with AdminServer(access, str(socket)):
        done = run_cli(
            socket, ("group", "SQL", "/create", "/template:postgresql-ha", "address=10.77.0.9/24", "password=x")
        )
    assert done.returncode == 0, done.stdout + done.stderr
    config = access.config()

    needs = node_needs(config, next(iter(config.nodes.values())), access.call_hook)

    assert (needs.floating, [server.name for server in needs.servers.values()]) == (("10.77.0.9",), ["PostgreSQL"])
    assert {(each.protocol, each.number) for each in needs.ports} == {("udp", 7400), ("tcp", 7400), ("tcp", 5432)}


def test_the_directories_of_a_share_are_resolved_against_its_disk(tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    with AdminServer(access, str(socket)):
        for line in (
            "group G /create",
            "res D /create /group:G '/type:Physical Disk' /priv Disk=/dev/disk/by-id/wwn-7 MountPoint=/srv/g",
            "res S /create /group:G '/type:File Share' /priv ShareName=docs Path=data",
            "res S /adddep:D",
        ):
            done = run_cli(socket, shlex.split(line))
            assert done.returncode == 0, done.stdout + done.stderr
    config = access.config()

    needs = node_needs(config, next(iter(config.nodes.values())), access.call_hook)

    assert needs.servers["S"].directories == ("/srv/g/.samba", "/srv/g/data")


def test_nfs_version_3_needs_its_fixed_ports(tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    with AdminServer(access, str(socket)):
        for line in (
            "group G /create /template:virtual-server address=10.77.0.9/24 disk=/dev/disk/by-id/wwn-7",
            "res N /create /group:G '/type:NFS Share' /priv ShareName=a Path=a Versions=3,4 'ShareAccess=a *(rw,sync)'",
        ):
            done = run_cli(socket, shlex.split(line))
            assert done.returncode == 0, done.stdout + done.stderr
    config = access.config()

    needs = node_needs(config, next(iter(config.nodes.values())), access.call_hook)

    assert {each.number for each in needs.ports if each.purpose == "N"} == {111, 2049, 4045, 20_048}


def test_a_program_needs_the_ports_that_its_checks_reach_on_its_own_node(tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    program = "/create /group:G '/type:Generic Application' /priv CommandLine=true"
    with AdminServer(access, str(socket)):
        for line in (
            "group G /create",
            "res IP /create /group:G '/type:IP Address' /priv Address=10.77.0.9 SubnetMask=255.255.255.0",
            f"res A {program} ReadinessCheck=http://127.0.0.1:9000/health LivenessCheck=tcp://10.77.0.9:9001",
            f"res B {program} ReadinessCheck=tcp://192.0.2.7:5432 LivenessCheck=true",
        ):
            done = run_cli(socket, shlex.split(line))
            assert done.returncode == 0, done.stdout + done.stderr
    config = access.config()

    needs = node_needs(config, next(iter(config.nodes.values())), access.call_hook)

    ports = {(port.address, port.number) for port in needs.ports if port.number != 7400}
    assert ports == {("10.77.0.9", 9000), ("10.77.0.9", 9001)}
