"""Which starts of a resource count towards the cost of a failover."""

from dataclasses import replace

from clussvc.groups.owner.start_records import begin_start, record_start
from clussvc.groups.resources.state_machine import LocalFailure, LocalResource
from clussvc.model.facts.replicas.statuses import IsPrimary
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.states import StateChangeReason
from tests.unit.quorum.recovery.test_prediction import cluster, resource


def started(member, *attempts_ms, online_ms, **fields):
    """Return the resource after a start. Its provider has come online at 1 s."""
    config = cluster(resource("app", 5), member)
    local = LocalResource(epoch=1, online_ticket=0, fail_ticket=0, **fields)
    find = {"app": replace(local, online_since_ms=1_000), member.id: local}.get
    for at_ms in attempts_ms:
        begin_start(config, member, find, at_ms)
        local.check_failure = LocalFailure(detail="refused", because="", at_ms=at_ms)
    local.online_since_ms = online_ms
    return replace(member, start=record_start(config, member, local, find))


def test_a_check_counts_all_its_attempts_but_only_when_its_service_starts():
    check = started(resource("check", None, "app", kind="Health Check"), 1_000, 4_000, 7_000, online_ms=7_100)

    assert check.start.expected_ms == 6_100
    assert started(check, 60_000, online_ms=60_010).start.expected_ms == 6_100


def test_a_crash_recovery_is_remembered_until_the_properties_change():
    recovered = started(resource("db", 500), 0, online_ms=9_000, start_reason=StateChangeReason.FAILOVER)

    assert started(recovered, 0, online_ms=500).start.expected_ms == 9_000
    assert started(replace(recovered, unproven=7), 0, online_ms=500).start.expected_ms == 500


def test_a_replicated_database_counts_only_takeovers():
    first = resource("db", None, kind="MariaDB Primary")
    successor = replace(first, standings=(ReplicaStatus(node="N2", fitness=1, words=IsPrimary()),))

    assert started(first, 0, online_ms=9_000).start.latest_ms is None
    assert started(successor, 0, online_ms=150).start.latest_ms == 150
