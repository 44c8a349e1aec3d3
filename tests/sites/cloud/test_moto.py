"""The providers against moto, an independent implementation of the EC2 API."""

from __future__ import annotations

import json
import subprocess
import sys
from importlib.util import find_spec

import pytest

from tests.sites.cloud.conftest import OWN_ADDRESS, WAIT_S
from tests.sites.cloud.isolation import REGION
from tests.waiting import wait_until

pytestmark = pytest.mark.skipif(find_spec("moto") is None, reason="needs moto; run script/test-sites")

ENDPOINT = "http://127.0.0.1:5000"
CLIENT = f"""
import json, sys, botocore.session
client = botocore.session.Session().create_client("ec2", region_name="{REGION}", endpoint_url="{ENDPOINT}")
for line in sys.stdin:
    action, arguments = json.loads(line)
    print(json.dumps(getattr(client, action)(**arguments), default=str), flush=True)
"""


@pytest.fixture
def aws(machine):
    """Start moto on the machine, and return a function that calls it from there."""
    server_words = machine.holder.enter(sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", "5000")
    client_words = machine.holder.enter(sys.executable, "-c", CLIENT)
    with (
        subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *server_words], stderr=subprocess.DEVNULL) as server,
        subprocess.Popen(client_words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client,
    ):

        def call(action, **arguments):
            print(json.dumps([action, arguments]), file=client.stdin, flush=True)
            return json.loads(client.stdout.readline())

        try:
            wait_until(lambda: ":5000" in machine.run("ss", "-ltn"), "moto listens", limit_s=WAIT_S)
            yield call
        finally:
            server.kill()


@pytest.fixture
def vpc(machine, aws):
    """Return a VPC, the interface of the machine, and that of another instance."""
    vpc = aws("create_vpc", CidrBlock="10.77.0.0/16")["Vpc"]["VpcId"]
    subnet = aws("create_subnet", VpcId=vpc, CidrBlock="10.77.1.0/24")["Subnet"]["SubnetId"]
    own, other = (
        aws("create_network_interface", SubnetId=subnet, PrivateIpAddress=address)["NetworkInterface"]
        for address in (OWN_ADDRESS, "10.77.1.12")
    )
    machine.run("ip", "link", "set", "eth0", "address", own["MacAddress"])
    return vpc, own["NetworkInterfaceId"], other["NetworkInterfaceId"]


@pytest.mark.parametrize(
    ("address", "destination"),
    [
        ("192.168.100.10", {"DestinationCidrBlock": "192.168.100.10/32"}),
        ("fd00:100::10", {"DestinationIpv6CidrBlock": "fd00:100::10/128"}),
    ],
    ids=["ipv4", "ipv6"],
)
def test_a_route_is_taken_repaired_and_not_given_back(machine, aws, vpc, address, destination):
    vpc_id, own, other = vpc
    table = aws("create_route_table", VpcId=vpc_id)["RouteTable"]["RouteTableId"]
    values = {"Provider": "aws-route", "Address": address, "RouteTables": (table,), "ApiEndpoint": ENDPOINT}

    def target():
        return aws("describe_route_tables", RouteTableIds=[table])["RouteTables"][0]["Routes"][-1]["NetworkInterfaceId"]

    aws("modify_network_interface_attribute", NetworkInterfaceId=own, SourceDestCheck={"Value": True})
    assert "source/destination check" in machine.ready(values)
    aws("modify_network_interface_attribute", NetworkInterfaceId=own, SourceDestCheck={"Value": False})
    assert "has no route" in machine.ready(values)
    aws("create_route", RouteTableId=table, NetworkInterfaceId=other, **destination)
    assert (machine.ready(values), target()) == ("", other)

    machine.online(values)
    assert target() == own
    aws("replace_route", RouteTableId=table, NetworkInterfaceId=other, **destination)
    wait_until(lambda: target() == own, "the route is repaired", limit_s=WAIT_S)
    machine.terminate()
    assert target() == own


def test_an_elastic_ip_is_taken_repaired_and_not_given_back(machine, aws, vpc):
    _, own, other = vpc
    elastic = aws("allocate_address", Domain="vpc", Address="203.0.113.10")
    values = {"Provider": "aws-eip", "Address": elastic["PublicIp"], "ApiEndpoint": ENDPOINT}

    def holder():
        return aws("describe_addresses")["Addresses"][0].get("NetworkInterfaceId")

    aws("associate_address", AllocationId=elastic["AllocationId"], NetworkInterfaceId=other)
    assert (machine.ready(values), holder()) == ("", other)

    machine.online(values)
    assert holder() == own
    aws("associate_address", AllocationId=elastic["AllocationId"], NetworkInterfaceId=other, AllowReassociation=True)
    wait_until(lambda: holder() == own, "the association is repaired", limit_s=WAIT_S)
    machine.terminate()
    assert holder() == own
