"""Requests that would do nothing, or nothing useful, are refused instead of being reported as done."""

from __future__ import annotations

import pytest

from clussvc.state.updates import RotateKeys
from tests.cli.fake_access import FakeAccess
from tests.cli.next_steps.test_duties import attempt
from tests.cli.next_steps.user import NOT_CONFIRMED

REFUSED = {
    "node delete-attribute NODE1 load": "is transient",
    "node delete-attribute NODE1 rack --transient": "is permanent",
    "node delete-attribute NODE1 rak": "it has: rack",
    "quorum unset-witness": "has no witness",
    "address remove": "has no address",
    "config set NotifyMail=nobody": "has no domain",
    "network set 'Cluster Network 1' PingTargets=10.0.0.254,10.0.0.2": "address of NODE2",
    "network set 'Cluster Network 1' PingTargets=127.0.0.1": "the node itself",
    "config set MetricsPort=3345": "used by ConsolePort",
    "node add NODE4 --address 10.77.0": "not an IP address",
    "node add NODE4 --address 10.0.0.2": "address of node NODE2",
    "node add NODE4 --address 10.0.0.4,10.0.0.4": "given twice",
    "node add NODE2": "already exists",
}


@pytest.fixture
def user(connect):
    return connect(FakeAccess())


def test_each_request_is_refused_and_changes_nothing(user):
    user.run("cluster node set-attribute NODE1 rack=7", "cluster node set-attribute NODE1 load=1 --transient")
    before = user.access.config()
    for line, reason in REFUSED.items():
        code, output = attempt(user, line)
        assert (code != 0, reason in output) == (True, True), (line, output)
    assert user.access.config() is before


def test_a_setting_that_has_its_default_can_be_reset(user):
    assert attempt(user, "config unset MetricsPort")[0] == 0


def test_a_list_of_traces_may_have_spaces(user):
    assert attempt(user, "config set 'ClusterLogTrace=quorum, log'")[0] == 0


def test_a_name_without_a_listed_certificate_needs_consent_or_is_refused(user, tmp_path):
    user.run(f"cluster certificate create alice --directory {tmp_path}/alice")

    code, output = attempt(user, "certificate revoke alcie")

    assert (code, "you may mean alice" in output) == (NOT_CONFIRMED, True)
    user.run("cluster certificate revoke unlisted --force")
    revoked = [certificate.name for certificate in user.access.config().certificates if certificate.revoked]
    assert revoked == ["unlisted"]

    user.access.execute(RotateKeys(number=1))

    assert "no valid certificate" in attempt(user, "certificate revoke alcie --force")[1]


def test_the_preview_of_an_eviction_names_the_owner_lists(user):
    user.run("cluster group create WEB", "cluster group set-owners WEB NODE3 NODE1")
    user.access.kill("NODE3")

    assert "preferred owner of WEB" in attempt(user, "node evict NODE3 --dry-run")[1]
