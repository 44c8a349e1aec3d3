"""Credentials from an instance role, with a metadata service that is slow, throttles or has no role."""

import itertools

import pytest

from clussvc.model.states import ResourceState
from tests.sites.cloud import fake_metadata
from tests.sites.cloud.test_faults import ROUTE, ec2, has_failed, until  # noqa: F401


@pytest.fixture(autouse=True)
def _without_keys(_isolated, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", f"http://127.0.0.1:{fake_metadata.PORT}")
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"):
        monkeypatch.delenv(name)


@pytest.fixture
def metadata(machine):
    fake = fake_metadata.FakeMetadata(machine.holder.enter)
    yield fake
    fake.close()


def test_a_slow_service_is_waited_for(machine, ec2, metadata):  # noqa: F811
    metadata.delay_s = 1.3

    machine.online(ROUTE)

    until(lambda: ec2.target() == "eni-1", "the address is taken")


def test_one_throttled_request_does_not_make_the_node_unready(machine, ec2, metadata):  # noqa: F811
    metadata.refusals = iter([429])

    assert machine.ready(ROUTE) == ""


@pytest.mark.parametrize("status", [429, 503])
def test_a_service_that_keeps_refusing_only_degrades_the_address(machine, ec2, metadata, status):  # noqa: F811
    metadata.refusals = itertools.repeat(status)

    machine.online(ROUTE)
    until(lambda: "metadata service" in machine.warning, "the warning names the cause")
    metadata.refusals = iter(())

    until(lambda: ec2.target() == "eni-1" and not machine.warning, "the address is taken")
    assert not has_failed(machine)


@pytest.mark.parametrize(
    ("attribute", "value"), [("role", ""), ("refusals", itertools.repeat(403))], ids=["no role", "turned off"]
)
def test_an_instance_without_credentials_fails_the_start(machine, ec2, metadata, attribute, value):  # noqa: F811
    setattr(metadata, attribute, value)

    report = machine.start(ROUTE)

    assert report.state is ResourceState.FAILED
    assert "attach an IAM role" in report.detail
