"""The cluster's own address and name: creation, changes, and what they mean as a target."""

from __future__ import annotations

import json
import shlex

import click.testing
import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.errors import ClusterError
from clussvc.model.resources.cluster_address import ClusterHosts, cluster_hosts, host_name_of
from clussvc.model.win32 import Win32
from clussvc.setup.creation_addresses import CreationAddresses, completed, from_cluster_exe
from cluster_cli.commands import common
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess


@pytest.fixture
def access(tmp_path, monkeypatch):
    access = FakeAccess()
    monkeypatch.setenv("CLUSSVC_SOCKET", str(tmp_path / "s"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with AdminServer(access, tmp_path / "s"):
        yield access


def run(line, code=0):
    result = click.testing.CliRunner().invoke(main, shlex.split(line), catch_exceptions=False)
    assert code == result.exit_code, result.output
    return result


def test_the_address_is_added_changed_and_removed(access):
    for line, address, name in (
        ("address 10.0.0.99/255.255.255.0 /set", "10.0.0.99", "demo"),
        ("address set 10.0.0.99/24", "10.0.0.99", "demo"),
        ("rename PAY_ROLL", "10.0.0.99", "pay-roll"),
        ("address set 10.0.0.98/24 --name admin", "10.0.0.98", "admin"),
        ("rename OTHER", "10.0.0.98", "admin"),
    ):
        run(line)
        assert ClusterHosts(addresses=(address,), names=(name,)) == cluster_hosts(access.config())
        assert "Online" == json.loads(run(f"address show --output json --cluster {name}").stdout)["state"]
        run(f"{address} node")
    assert "cluster address remove" in run("address set 2001:db8::10/64", 2).output
    run("address remove")
    run("address set 2001:db8::10/64")
    run("2001:db8::10 address /remove")
    assert "has no address" in run("address /remove", Win32.NOT_FOUND % 256).output
    assert "cluster address set" in run("address show").output
    assert not access.config().resources


def test_an_export_and_an_undo_bring_the_address_back(access, tmp_path):
    run("address set 10.0.0.99/24")
    hosts = cluster_hosts(access.config())
    run(f"config export {tmp_path}/all.yaml")
    for line in (f"config apply {tmp_path}/all.yaml", "config undo {event} --force"):
        run("address remove")
        deletions = [entry for entry in access.history(after=0, limit=1_000) if entry.record.name == "resource.deleted"]
        run(line.format(event=deletions[-1].cursor))
        assert hosts == cluster_hosts(access.config())


def test_a_refusal_or_a_dry_run_leaves_nothing(access):
    assert "prefix length" in run("address set 10.0.0.99", 2).output
    assert "node address of NODE2" in run("address set 10.0.0.2/24", 1).output
    assert "name of a cluster node" in run("address set 10.0.0.99/24 --name node2", 2).output
    run("address set 10.0.0.99/24 --dry-run")
    assert not access.config().resources


def test_other_addresses_in_the_cluster_group_do_not_expose_the_api(access):
    run("resource create SHOP --group 'Cluster Group' --type 'IP Address' Address=10.0.0.60 SubnetMask=24")

    assert ClusterHosts() == cluster_hosts(access.config())


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("X /create /ipaddr:10.0.0.1,10.1.0.1", "--address 10.0.0.1 --address 10.1.0.1"),
        (
            "X /create /ipaddr:10.0.0.9,255.0.0.0,lan,10.1.0.1",
            "--address 10.1.0.1 --cluster-address 10.0.0.9/255.0.0.0 --cluster-interface lan --or-node-address",
        ),
        ("create X --cluster-address 10.0.0.9/8", "--quorum majority --cluster-address 10.0.0.9/8"),
    ],
)
def test_both_syntaxes_pass_the_addresses_on(line, expected, monkeypatch):
    monkeypatch.setattr(common, "service_program", lambda arguments, **_: [" ".join(arguments)])

    assert f"create --cluster X {expected}" == run(line).stdout.strip()


def test_an_address_of_this_machine_is_the_nodes_only_in_the_cluster_exe_syntax():
    given = CreationAddresses(node=("127.0.0.2",), cluster="127.0.0.1/255.0.0.0", interface="lan")

    assert CreationAddresses(node=("127.0.0.1", "127.0.0.2")) == from_cluster_exe(given)
    with pytest.raises(ClusterError, match="belongs to this machine"):
        completed(given, "DEMO", "NODE1")


def test_any_cluster_name_gives_a_host_name():
    assert ["a-b", "db", "cluster7", "cluster"] == [host_name_of(name) for name in ("a b", "db.example.com", "7", "ü")]
