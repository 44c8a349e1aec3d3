"""A real cluster in three zones, whose router follows the route table of the fake EC2."""

from __future__ import annotations

import json
import time

import pytest

from cluster_cli.lab.cluster import WEB_SERVER, CommandFailed, run_cli
from cluster_cli.lab.lab import eventually
from cluster_cli.lab.routed import RoutedLab
from tests.lab.cluster import Cluster
from tests.sites.cloud.fake_ec2 import OVERLAY, PORT, TABLE, FakeEc2, lab_interfaces
from tests.sites.cloud.isolation import REGION

SETTINGS = (
    *(f"Address={OVERLAY}", "SubnetMask=32", "Provider=aws-route", f"Region={REGION}", f"RouteTables={TABLE}"),
    f"ApiEndpoint=http://10.77.0.1:{PORT}",
)


def until(condition, what):
    eventually(condition, what, timeout_s=120)


def status(cluster):
    return " ".join(cluster.lab[1].cluster("status").stdout.split())


@pytest.fixture(scope="module")
def vpc(directory, _isolated):
    with RoutedLab(directory=directory, sites=(1, 1, 1)) as lab:
        ec2 = FakeEc2(
            lab_interfaces(*(node.address for node in lab.nodes)),
            lambda destination, address: lab.router.check("ip", "route", "replace", destination, "via", address),
        ).listen_in(lab.router.enter)
        try:
            cluster = Cluster(lab)
            cluster.form("vm")
            cluster.command("group", "WEB", "/create")
            cluster.command("res", "IP", "/create", "/group:WEB", "/type:IP Address", "/priv", *SETTINGS)
            cluster.command("res", "Server", "/create", "/group:WEB", "/type:Generic Script")
            cluster.command("res", "Server", "/priv", f"ScriptFilepath={WEB_SERVER}", "Port=80:dword")
            cluster.command("res", "Server", "/adddep:IP")
            cluster.command("group", "WEB", "/online:NODE1", "/wait:90")
            yield cluster, ec2
        finally:
            ec2.close()


def test_set_up_refuses_a_missing_table_and_accepts_an_unavailable_api_with_a_note(vpc):
    cluster, ec2 = vpc
    create = ("res", "IP2", "/create", "/group:WEB", "/type:IP Address", "/priv", *SETTINGS[1:], "Address=192.168.9.9")

    with pytest.raises(CommandFailed, match=r"has no route for 192\.168\.9\.9/32"):
        cluster.command(*create)
    with pytest.raises(CommandFailed, match="rtb-00000000 does not exist"):
        cluster.command("res", "IP", "/priv", "RouteTables=rtb-00000000")
    ec2.refuse = lambda call: "RequestLimitExceeded"
    try:
        done = cluster.lab[1].cluster(*create)
    finally:
        ec2.refuse = lambda call: ""

    assert done.returncode == 0
    assert "AWS throttles" in done.stdout + done.stderr
    cluster.command("res", "IP2", "/delete")


def test_a_standby_without_the_permission_is_reported(vpc):
    cluster, ec2 = vpc
    standby = cluster.lab[3]
    ec2.refuse = lambda call: (
        "UnauthorizedOperation" * (call.caller == standby.address and call.action == "ReplaceRoute")
    )
    try:
        validated = cluster.lab[1].cluster("validate").stdout
        # A changed resource makes every node repeat its readiness check.
        cluster.command("res", "IP", "/priv", "DuplicateCheck=0")
        until(lambda: "ec2:ReplaceRoute" in cluster.command("group", "WEB", "/explain"), "NODE3 is not ready")
    finally:
        ec2.refuse = lambda call: ""

    assert "denies ec2:ReplaceRoute" in " ".join(validated.split())
    until(lambda: "ec2:ReplaceRoute" not in cluster.command("group", "WEB", "/explain"), "NODE3 is ready again")


def test_a_hanging_api_degrades_the_group_and_stops_nothing(vpc):
    cluster, ec2 = vpc
    owner = cluster.lab[1]
    server = cluster.process(owner, WEB_SERVER)

    ec2.answering.clear()
    try:
        until(lambda: "cannot be checked" in status(cluster), "the status shows the cause")
        problems = json.loads(owner.cluster("--output", "json", "status").stdout)["problems"]
        assert [(each["group"], each["health"]) for each in problems if "cannot be checked" in each["cause"]] == [
            ("WEB", "degraded")
        ]
        cluster.lab.probe(address=OVERLAY).wait_answered(since_s=time.monotonic())
    finally:
        ec2.answering.set()

    until(lambda: "cannot be checked" not in status(cluster), "the warning is cleared")
    assert server is not None
    assert cluster.process(owner, WEB_SERVER) == server


def test_a_failover_moves_the_route_and_a_dead_owners_late_call_is_repaired(vpc):
    cluster, ec2 = vpc
    lab, probe = cluster.lab, cluster.lab.probe(address=OVERLAY)
    until(lambda: "did not answer" not in cluster.command("group", "WEB", "/explain"), "the standbys are ready")
    late = ec2.hold(lambda call: call.writes and call.caller == lab[2].address)
    cluster.command("group", "WEB", "/setowners:NODE2,NODE3")
    run_cli(lab[1].socket, ("group", "WEB", "/moveto:NODE2", "/wait:0"))
    until(lambda: late.call, "NODE2 asks for the route")
    first = ec2.calls.index(late.call)

    lab[2].crash()
    cluster.wait_group("NODE3", on=lab[1])
    probe.wait_answered(since_s=time.monotonic())
    assert ec2.target() == "eni-3"
    # The second check after the write begins only when the first has confirmed the route.
    taken = len(ec2.calls)
    until(lambda: sum(each.caller == lab[3].address for each in ec2.calls[taken:]) >= 3, "NODE3 checks again")
    late.release.set()

    until(lambda: "has been moved back" in cluster.command("events"), "NODE3 repairs the route")
    probe.wait_answered(since_s=time.monotonic())
    assert [each.caller for each in ec2.calls[first:] if each.writes] == [lab[n].address for n in (2, 3, 3)]
    assert (late.call.outcome, ec2.target()) == ("done", "eni-3")
