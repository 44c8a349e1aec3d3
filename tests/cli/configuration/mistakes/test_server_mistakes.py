"""Mistakes in the properties of servers are refused when typed, and a truncated event list has a note."""

from pathlib import Path

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.resources.resource_type import complete_private
from clussvc.plugin.types.config_check import ConfigCheck, run_check
from clussvc.resources.types.nlb.network_load_balancing import NetworkLoadBalancing
from cluster_cli.lab.cluster import run_cli
from tests.cli.fake_access import FakeAccess

SCRIPTS = Path(__file__).parents[4] / "resource_scripts"


@pytest.fixture
def run(tmp_path):
    with AdminServer(FakeAccess(), str(tmp_path / "admin.sock")):
        yield lambda *words: run_cli(tmp_path / "admin.sock", words)


def create(run, name, type_name, *values):
    return run("res", name, "/create", "/group:Cluster Group", f"/type:{type_name}", "/priv", *values)


@pytest.mark.parametrize(
    ("script", "typo", "meant"),
    [("redis", "ConfgFile", "ConfigFile"), ("redis", "Prot", "Port"), ("synced_folder", "Intervall", "Interval")],
)
def test_a_misspelt_property_of_a_bundled_script_is_refused(run, script, typo, meant):
    path = f"ScriptFilepath={SCRIPTS / script}.py"
    assert (
        f"no property {typo}; use {meant}" in create(run, "A", "Generic Script", path, "Folder=/a", f"{typo}=1").stderr
    )
    assert create(run, "A", "Generic Script", path, "Folder=/a", "Ticket=1", "Folder2=x").returncode == 0


def test_a_dhcp_range_with_cluster_addresses_is_refused(run):
    create(run, "IP", "IP Address", "Address=10.77.0.50", "SubnetMask=24")
    scopes = "Scopes=10.77.0.0/24 10.77.0.40-10.77.0.60"
    assert "contains 10.77.0.50 (resource IP)" in create(run, "A", "DHCP Service", scopes).stderr
    assert create(run, "A", "DHCP Service", scopes, "Reservations=02:00:00:00:00:01=10.77.0.50").returncode == 0
    node = next(iter(FakeAccess().config().nodes.values()))
    address = node.addresses[0]
    refused = create(run, "B", "DHCP Service", f"Scopes={address.rpartition('.')[0]}.0/24 {address}-{address}")
    assert f"{address} (node {node.name})" in refused.stderr


@pytest.mark.parametrize(
    ("type_name", "values"),
    [
        ("File Share", ("ShareName=a", "Path=../../etc")),
        ("NFS Share", ("Path=data", "FurtherShares=b=data/../../etc")),
        ("File Server", ("StateFolder=..",)),
    ],
)
def test_a_path_that_leaves_the_disk_is_refused(run, type_name, values):
    refused = create(run, "A", type_name, *values)
    assert refused.returncode
    assert "is outside the shared disk" in refused.stderr
    assert create(run, "B", "File Share", "ShareName=b", "Path=a/../..b").returncode == 0


def test_a_refusal_names_the_property_once(run):
    create(run, "A", "File Share", "ShareName=a", "Path=a")
    refused = run("res", "A", "/priv", "Security=bob,deny,F")
    assert "Property Security of resource 'A': the list grants access to nobody" in refused.stderr


@pytest.mark.parametrize(("node", "refused"), [("N1", True), ("N2", False)])
def test_load_balancing_needs_the_interface_that_is_named_for_the_node(node, refused):
    hosts = {"HostParameters": ("N1 priority=1", "N2 priority=2"), "HostInterfaces": ("N2 lo",)}
    values = complete_private(
        NetworkLoadBalancing.info, {"ClusterIPAddress": "192.0.2.9", "Interface": "eht0", **hosts}
    )
    check = ConfigCheck(type="Network Load Balancing", name="R", values=values, changed=("Interface",), node=node)
    problems = run_check(NetworkLoadBalancing, check)
    assert [each.partition(";")[0] for each in problems] == ["N1 has no network interface 'eht0'"] * refused


def test_a_truncated_event_list_has_a_note(run):
    for name in "ABC":
        run("group", name, "/create")
    assert "up to the limit of 2" in run("events", "/limit:2").stderr
    assert "Continue with --after=" in run("events", "--after=0", "--limit=2").stderr
    assert "up to --limit=100000, or read from the oldest with --after=0" in run("events", "/limit:2").stderr
    count = len(run("events", "/csv").stdout.splitlines()) - 1
    for words in ((f"/limit:{count}",), ("/after:0", f"/limit:{count}")):
        assert run("events", *words).stderr == ""
