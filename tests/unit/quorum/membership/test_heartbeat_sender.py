"""Tests of when the heartbeat sender is updated, and with what."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.heartbeat_sender import PROBE_AFTER_MS, HeartbeatPayload, HeartbeatSender, short_lease_ms

N1, N2 = NodeId(1), NodeId(2)
MEMBER = HeartbeatPayload(
    phase=NodePhase.MEMBER,
    attempt=0,
    incarnation=1,
    voters_version=1,
    grants=False,
    healthy=True,
    fault=HealthFault.NONE,
    suppressed=False,
)
LEASE_MS = short_lease_ms(LAN) + 1


class QuietTable(HeartbeatTable):
    """A table in which node 2's last heartbeat arrived at time 0."""

    def __init__(self):
        super().__init__(node=N1, timing=LAN)

    def quiet_from_ms(self, node):
        return 0 if node == N2 else None


def next_action(vouching, now_ms, *, word=MEMBER, watched=(), lease_ms=LEASE_MS, grants_until_ms=0):
    return vouching.next_action(
        word,
        index=7,
        grants_until_ms=grants_until_ms,
        lease_until_ms=now_ms + lease_ms,
        watched=watched,
        table=QuietTable(),
        timing=LAN,
        now_ms=now_ms,
    )


@pytest.fixture
def vouching():
    """A member that sent its first payload at time 0."""
    made = HeartbeatSender(0)
    assert next_action(made, 0).at_once
    return made


def test_an_unchanged_payload_is_renewed_once_per_interval(vouching):
    assert next_action(vouching, LAN.heartbeat_interval_ms - 1) is None
    regular = next_action(vouching, LAN.heartbeat_interval_ms)
    assert (regular.at_once, regular.probe, regular.watch_ms) == (False, False, -1)


@pytest.mark.parametrize(
    "news",
    [{"phase": NodePhase.RELEASING}, {"attempt": 2}, {"voters_version": 2}, {"grants": True}, {"healthy": False}],
    ids=lambda news: next(iter(news)),
)
def test_a_changed_payload_is_sent_at_once(vouching, news):
    assert next_action(vouching, 1, word=replace(MEMBER, **news)).at_once


@pytest.mark.parametrize(("hold_ms", "passed_on"), [(LAN.heartbeat_interval_ms, True), (700, False)])
def test_a_renewed_disk_lease_is_passed_on_if_the_old_one_expires_before_the_next_update(vouching, hold_ms, passed_on):
    """Otherwise every heartbeat of the owner might fall into a gap, and no other node would ever get a lease."""
    owner = replace(MEMBER, grants=True)
    assert next_action(vouching, 1, word=owner, grants_until_ms=hold_ms)
    assert next_action(vouching, 20, word=owner, grants_until_ms=hold_ms) is None

    told = next_action(vouching, 20, word=owner, grants_until_ms=20 + hold_ms)
    assert (told.grants_until_ms == 20 + hold_ms and not told.at_once) if passed_on else told is None


def test_every_heartbeat_counts_while_the_lease_is_short(vouching):
    """The sender thread is updated, but no extra heartbeat is sent."""
    told = next_action(vouching, 1, lease_ms=short_lease_ms(LAN))

    assert (told.watch_ms, told.at_once) == (0, False)


def test_a_decisive_silence_probes_the_peers(vouching):
    """The probe comes at the limit plus a network delay, and again shortly afterwards."""
    limit_ms = LAN.down_after_ms() + PROBE_AFTER_MS

    assert not next_action(vouching, limit_ms - 1, watched=(N2,)).probe
    assert vouching.next_probe_ms == limit_ms
    assert next_action(vouching, limit_ms, watched=(N2,)).probe
    assert vouching.next_probe_ms == limit_ms + PROBE_AFTER_MS
    assert next_action(vouching, limit_ms + 1, watched=(N2,)) is None


def test_a_version_stays_pinned_until_its_leases_have_expired(vouching):
    """A second change in the meantime does not shorten that."""
    vouching.pin_version(4, 100)
    vouching.pin_version(4, 50)

    assert [vouching.version(None, settled=True, now_ms=now_ms) for now_ms in (99, 100)] == [4, 0]
