"""Harmless lines of cluster.exe scripts pass with a note."""

import pytest

from tests.cli.configuration import test_restore

cluster = test_restore.cluster


def test_a_script_for_windows_continues(cluster):
    cluster("res D /create /group:WEB '/type:Physical Disk'", "res N /create /group:WEB '/type:Network Name'")
    for line in (
        "res IP /create /group:WEB '/type:ip address' /priv EnableNetBIOS=0",
        """res IP /priv Address=192.0.2.9 'enablenetbios="1"' EnableDhcp=0""",
        "res D /priv Drive=N:",
        "res N /priv Name=FS1 RequireDNS=1 RequireKerberos=1",
        "res APP /priv InteractWithDesktop=1",
    ):
        assert "is ignored" in cluster(line)

    assert "already a possible owner" in cluster("res D /addowner:node2")
    assert cluster.resource("IP").private == {"Address": "192.0.2.9"}


def test_a_value_that_matters_is_not_ignored(cluster):
    cluster("res N /create /group:WEB '/type:Network Name' /priv Name=FS1 DnsSuffix=a.test DnsServers=192.0.2.1")
    cluster("res N /priv RequireDNS=1", "res IP /create /group:WEB '/type:IP Address'")
    cluster("res S /create /group:WEB '/type:Generic Script' /priv Drive=N:")
    cluster("res IP /priv EnableDhcp=1", status=87)

    assert (cluster.resource("N").private["RequireDNS"], cluster.resource("S").private["Drive"]) == (1, "N:")


@pytest.mark.parametrize(
    ("kind", "private"), [("Print Spooler", ""), ("Message Queuing", "/priv Password=s3cret-w0rd")]
)
def test_a_network_name_stands_for_the_address_that_a_type_needs(cluster, kind, private):
    cluster('res IP /create /group:WEB /type:"IP Address" /priv Address=10.0.0.50 SubnetMask=255.255.255.0')
    cluster('res NAME /create /group:WEB /type:"Network Name" /priv Name=PRINT')
    cluster(f'res SERVER /create /group:WEB /type:"{kind}" {private}')
    cluster("res NAME /adddep:IP")
    assert "of type IP Address" in cluster("res SERVER /on", status=5002 & 0xFF)

    cluster("res SERVER /adddep:NAME")

    cluster("res SERVER /on")
