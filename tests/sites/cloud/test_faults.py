"""A real resource monitor and botocore against the fake EC2: bad input, an unavailable API, and late calls."""

from __future__ import annotations

import os
from contextlib import closing

import pytest

from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import marked
from tests.private_authority import private_authority
from tests.sites.cloud.conftest import OWN_ADDRESS, WAIT_S
from tests.sites.cloud.fake_ec2 import ELASTIC, OVERLAY, PORT, SECOND_TABLE, TABLE, FakeEc2, lab_interfaces, listener_in
from tests.waiting import wait_until

API = {"ApiEndpoint": f"http://127.0.0.1:{PORT}"}
ROUTE = {**API, "Provider": "aws-route", "Address": OVERLAY, "RouteTables": (TABLE, SECOND_TABLE)}
EIP = {**API, "Provider": "aws-eip", "Address": ELASTIC}


@pytest.fixture
def ec2(machine):
    fake = FakeEc2(lab_interfaces(OWN_ADDRESS)).listen_in(machine.holder.enter)
    yield fake
    fake.close()


def until(condition, what):
    wait_until(condition, what, limit_s=WAIT_S)


def refusing(code, action=""):
    return lambda ec2: setattr(ec2, "refuse", lambda call: code if action in ("", call.action) else "")


def has_failed(machine):
    return any(each.state is ResourceState.FAILED for each in machine.driver.received(ResourceReported))


def confirmed(ec2):
    """Wait until the keeper has judged a read that followed its last write, which it has when the next one begins."""
    first = len(ec2.calls)
    until(lambda: sum(each.action == "DescribeNetworkInterfaces" for each in ec2.calls[first:]) >= 2, "two checks")


REFUSALS = {
    "wrong credentials": (ROUTE, refusing("AuthFailure"), "rejects the credentials (AuthFailure): attach an IAM role"),
    "expired credentials": (ROUTE, refusing("RequestExpired"), "have expired, or the clock is wrong"),
    "no right to read": (ROUTE, refusing("UnauthorizedOperation", "DescribeRouteTables"), "ec2:DescribeRouteTables"),
    "no right to write": (ROUTE, refusing("UnauthorizedOperation", "ReplaceRoute"), "denies ec2:ReplaceRoute"),
    "no right to take": (EIP, refusing("UnauthorizedOperation", "DisassociateAddress"), "ec2:DisassociateAddress"),
    "no right to associate": (EIP, refusing("UnauthorizedOperation", "AssociateAddress"), "ec2:AssociateAddress"),
    "no table": (ROUTE, lambda ec2: ec2.tables.clear(), f"{TABLE} does not exist in eu-central-1: correct RouteTables"),
    "no route": (ROUTE, lambda ec2: [each.clear() for each in ec2.tables.values()], "with 'aws ec2 create-route'"),
    "other VPC": (ROUTE, lambda ec2: setattr(ec2, "table_vpc", "vpc-2"), "is not in the VPC of this node"),
    "source check": (
        ROUTE,
        lambda ec2: setattr(ec2.interfaces["eni-1"], "source_check", True),
        "--network-interface-id eni-1 --no-source-dest-check",
    ),
    "same MAC elsewhere": (
        ROUTE,
        lambda ec2: setattr(ec2.interfaces["eni-1"], "address", "10.9.9.9"),
        "no network interface in eu-central-1 with the MAC and IP address of this node",
    ),
    "no Elastic IP": (EIP, lambda ec2: ec2.elastic.clear(), "is not an Elastic IP of this account"),
    "another Elastic IP": (
        EIP,
        lambda ec2: ec2.elastic.update({"203.0.113.99": ("eipassoc-9", "eni-1", OWN_ADDRESS)}),
        "assign a secondary private address",
    ),
}


@pytest.mark.parametrize(("values", "fault", "message"), REFUSALS.values(), ids=list(REFUSALS))
def test_a_mistake_is_found_by_readiness_and_fails_the_start(machine, ec2, values, fault, message):
    fault(ec2)

    assert message in machine.ready(values)
    assert not any(each.writes for each in ec2.calls)
    report = machine.start(values)
    assert report.state is ResourceState.FAILED
    assert message in report.detail
    machine.terminate()
    assert values["Address"] not in machine.run("ip", "address")


@pytest.mark.parametrize("values", [ROUTE, EIP], ids=["route", "eip"])
def test_readiness_passes_without_a_write(machine, ec2, values):
    assert machine.ready(values) == ""
    assert [each.outcome for each in ec2.calls] == ["done", "done", "DryRunOperation", "DryRunOperation"]


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        (refusing("RequestLimitExceeded"), "AWS throttles DescribeNetworkInterfaces"),
        (refusing("InternalError"), "AWS failed to serve"),
        (lambda ec2: ec2.answering.clear(), "did not answer DescribeNetworkInterfaces (ReadTimeoutError)"),
    ],
    ids=["throttled", "broken", "hanging"],
)
def test_the_library_does_not_retry(machine, ec2, fault, message, monkeypatch):
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "5")
    fault(ec2)

    assert message in machine.ready(ROUTE)
    assert len(ec2.calls) == 1


def test_a_node_without_botocore_or_credentials_names_the_remedy(machine, ec2):
    without = {name: value for name, value in os.environ.items() if "ACCESS_KEY" not in name}

    assert "pip install clussvc[aws]" in machine.ready(ROUTE, first="import sys; sys.modules['botocore'] = None")
    assert "has no AWS credentials: attach an IAM role" in machine.ready(ROUTE, environment=without)
    assert "are unusable" in machine.ready(ROUTE, environment=without | {"AWS_ACCESS_KEY_ID": "testing"})
    assert ec2.calls == []


def test_an_endpoint_may_have_a_certificate_from_a_private_authority(machine, tmp_path):
    ca_file, context = private_authority(tmp_path)
    (tmp_path / "config").write_text(f"[default]\nca_bundle = {ca_file}\n")
    values = {**ROUTE, "ApiEndpoint": f"https://127.0.0.1:{PORT}"}

    with closing(FakeEc2(lab_interfaces(OWN_ADDRESS))) as fake:
        fake.listen_on(context.wrap_socket(listener_in(machine.holder.enter, PORT), server_side=True))

        assert "ca_bundle" in machine.ready(values)
        assert machine.ready(values, environment=os.environ | {"AWS_CONFIG_FILE": str(tmp_path / "config")}) == ""


def test_one_missing_table_degrades_the_address(machine, ec2):
    del ec2.tables[TABLE]

    machine.online(ROUTE)

    assert ec2.target(SECOND_TABLE) == "eni-1"
    assert f"{TABLE} does not exist" in machine.warning


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        (refusing("RequestLimitExceeded"), "throttles"),
        (refusing("RequestExpired"), "have expired"),
        (lambda ec2: ec2.answering.clear(), "did not answer"),
    ],
    ids=["throttled", "expired", "hanging"],
)
def test_an_unusable_api_only_degrades_a_running_address(machine, ec2, fault, message):
    machine.online(ROUTE)

    fault(ec2)
    until(lambda: message in machine.warning, "the address is degraded")
    assert OVERLAY in machine.run("ip", "address")
    ec2.refuse = lambda call: ""
    ec2.answering.set()

    until(lambda: not machine.warning, "the warning is cleared")
    assert not has_failed(machine)


def test_a_start_without_the_api_is_degraded_and_takes_the_address_later(machine, ec2):
    ec2.answering.clear()

    machine.online(ROUTE)
    assert "may not reach this node" in machine.warning
    ec2.answering.set()

    until(lambda: ec2.target() == "eni-1" and not machine.warning, "the address is taken")


def test_a_refused_repair_fails_the_address(machine, ec2):
    machine.online(ROUTE)

    refusing("UnauthorizedOperation", "ReplaceRoute")(ec2)
    ec2.tables[TABLE][f"{OVERLAY}/32"] = "eni-other"

    detail = machine.driver.wait_state(machine.resource, ResourceState.FAILED).detail
    assert f"the route in {TABLE} pointed to eni-other" in detail
    assert "denies ec2:ReplaceRoute" in detail


def test_a_killed_api_process_is_replaced(machine, ec2):
    before = set(marked(machine.driver.directory))
    machine.online(ROUTE)
    confirmed(ec2)

    (process,) = set(marked(machine.driver.directory)) - before
    os.kill(process, 9)
    ec2.tables[TABLE][f"{OVERLAY}/32"] = "eni-other"

    until(lambda: machine.events, "the route is repaired")
    assert (ec2.target(), has_failed(machine)) == ("eni-1", False)
    assert not os.path.exists(f"/proc/{process}")


def test_a_stop_neither_waits_for_the_api_nor_calls_it(machine, ec2):
    before = set(marked(machine.driver.directory))
    machine.online(ROUTE)
    hold = ec2.hold(lambda call: True)
    until(lambda: hold.call, "a check is under way")

    machine.terminate()

    assert set(marked(machine.driver.directory)) == before
    assert (ec2.calls[-1], hold.call.outcome, ec2.target()) == (hold.call, "", "eni-1")


def test_a_read_that_returns_during_a_suspension_is_followed_by_no_write(machine, ec2):
    machine.online(ROUTE)
    hold = ec2.hold(lambda call: call.action == "DescribeRouteTables")
    until(lambda: hold.call, "a check is under way")
    ec2.tables[TABLE][f"{OVERLAY}/32"] = "eni-other"

    machine.driver.suspend(machine.resource, budget_ms=4_000)
    hold.release.set()
    # Several checks would be due in this time.
    with pytest.raises(AssertionError):
        wait_until(lambda: ec2.calls[-1] is not hold.call, "another call", limit_s=6)

    assert machine.driver.resume(machine.resource).state is ResourceState.ONLINE
    until(lambda: ec2.target() == "eni-1", "the resumed address is repaired")


@pytest.mark.parametrize("action", ["DisassociateAddress", "AssociateAddress"])
def test_a_former_owners_late_call_cannot_move_an_elastic_ip(machine, ec2, action):
    hold = ec2.hold(lambda call: call.action == action)
    machine.begin(EIP)
    until(lambda: hold.call, "the call is under way")
    machine.terminate()
    ec2.elastic[ELASTIC] = successor = ("eipassoc-next", "eni-next", "10.77.2.12")

    hold.release.set()

    until(lambda: hold.call.outcome, "the late call has arrived")
    assert ec2.elastic[ELASTIC] == successor


def test_an_elastic_ip_is_taken_although_a_late_call_gets_between_the_two_writes(machine, ec2):
    hold = ec2.hold(lambda call: call.action == "AssociateAddress")
    machine.begin(EIP)
    until(lambda: hold.call, "the address is disassociated")
    ec2.elastic[ELASTIC] = ("eipassoc-late", "eni-other", "10.77.9.9")

    hold.release.set()

    machine.driver.wait_state(machine.resource, ResourceState.ONLINE)
    assert (hold.call.outcome, ec2.elastic[ELASTIC][1]) == ("Resource.AlreadyAssociated", "eni-1")


def test_a_second_elastic_ip_uses_a_secondary_private_address(machine, ec2):
    ec2.elastic["203.0.113.99"] = ("eipassoc-9", "eni-1", OWN_ADDRESS)
    ec2.interfaces["eni-1"].secondary = ("10.77.1.50", "10.77.1.51")
    machine.run("ip", "address", "add", "10.77.1.51/24", "dev", "eth0")

    machine.online(EIP)

    assert ec2.elastic[ELASTIC][1:] == ("eni-1", "10.77.1.51")
