"""When heartbeats need a new word, and what it asks of the sender."""

from __future__ import annotations

import pytest

from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.membership.vouching import PROBE_AFTER_MS, Vouching, Word, short_lease_ms
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.model.states import Ailment, NodePhase

N1, N2 = NodeId(1), NodeId(2)
MEMBER = Word(
    phase=NodePhase.MEMBER,
    attempt=0,
    incarnation=1,
    voters_version=1,
    grants=False,
    fit=True,
    ailment=Ailment.NONE,
    silent=False,
)
LEASE_MS = short_lease_ms(LAN) + 1


class QuietTable(HeartbeatTable):
    """Node 2 was heard last at 0."""

    def __init__(self):
        super().__init__(node=N1, timing=LAN)

    def quiet_from_ms(self, node):
        return 0 if node == N2 else None


def say(vouching, now_ms, *, word=MEMBER, watched=(), lease_ms=LEASE_MS, grants_until_ms=0):
    return vouching.say(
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
    """A member that has said its first word at 0."""
    made = Vouching(0)
    assert say(made, 0).at_once
    return made


def test_a_member_with_nothing_new_speaks_once_in_an_interval(vouching):
    assert say(vouching, LAN.heartbeat_interval_ms - 1) is None
    regular = say(vouching, LAN.heartbeat_interval_ms)
    assert (regular.at_once, regular.probe, regular.watch_ms) == (False, False, -1)


@pytest.mark.parametrize(
    "news",
    [{"phase": NodePhase.RELEASING}, {"attempt": 2}, {"voters_version": 2}, {"grants": True}, {"fit": False}],
    ids=lambda news: next(iter(news)),
)
def test_news_is_said_at_once(vouching, news):
    assert say(vouching, 1, word=MEMBER._replace(**news)).at_once


@pytest.mark.parametrize(("hold_ms", "passed_on"), [(LAN.heartbeat_interval_ms, True), (700, False)])
def test_a_renewed_hold_is_passed_on_if_the_last_one_ends_before_the_next_word(vouching, hold_ms, passed_on):
    """Else every heartbeat of the owner may be sent just when it grants nothing, and nobody else ever acts."""
    owner = MEMBER._replace(grants=True)
    assert say(vouching, 1, word=owner, grants_until_ms=hold_ms)
    assert say(vouching, 20, word=owner, grants_until_ms=hold_ms) is None

    told = say(vouching, 20, word=owner, grants_until_ms=20 + hold_ms)
    assert (told.grants_until_ms == 20 + hold_ms and not told.at_once) if passed_on else told is None


def test_every_heartbeat_counts_while_the_lease_is_short(vouching):
    """The sender is told so, though the others need not hear anything."""
    told = say(vouching, 1, lease_ms=short_lease_ms(LAN))

    assert (told.watch_ms, told.at_once) == (0, False)


def test_a_silence_that_decides_asks_the_others(vouching):
    """Once it has lasted for the limit and the way of a heartbeat; and again a little later."""
    limit_ms = LAN.down_after_ms() + PROBE_AFTER_MS

    assert not say(vouching, limit_ms - 1, watched=(N2,)).probe
    assert vouching.next_probe_ms == limit_ms
    assert say(vouching, limit_ms, watched=(N2,)).probe
    assert vouching.next_probe_ms == limit_ms + PROBE_AFTER_MS
    assert say(vouching, limit_ms + 1, watched=(N2,)) is None


def test_a_version_is_held_until_what_was_counted_by_it_is_over(vouching):
    """Also when a second change comes meanwhile."""
    vouching.hold_version(4, 100)
    vouching.hold_version(4, 50)

    assert [vouching.version(None, settled=True, now_ms=now_ms) for now_ms in (99, 100)] == [4, 0]
