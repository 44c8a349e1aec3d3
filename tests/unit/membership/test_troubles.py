"""What is wrong between two nodes, in words; and whom the coordinator gives nothing."""

from __future__ import annotations

import pytest

from clussvc.membership.fitness import Abilities
from clussvc.membership.heartbeat import Heard, Hearing, Heartbeat, HeartbeatTable
from clussvc.membership.troubles import (
    FORGOTTEN_MS,
    LAG_MS,
    LASTS_MS,
    UNHEARD_MS,
    Known,
    Lag,
    TroubleWatch,
    own_trouble,
    trouble_with,
    unfit,
)
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.model.states import Ailment, NodePhase
from tests.unit.groups.samples import cluster, node

N1, N2 = NodeId(1), NodeId(2)
NODE1, NODE2 = Known(name="NODE1", port=3343), Known(name="NODE2", port=3343)
CLOSED = Abilities(unreached={N2: "TCP port 3343 of 10.0.0.2 does not answer"})
WELL = Abilities()


def table(**says: object) -> HeartbeatTable:
    """Node 1 has just heard node 2 say this."""
    made = HeartbeatTable(node=N1, timing=LAN)
    made.set_peers((N2,), 0)
    words = {"heard": (Hearing(node=N1, boot=1, seq=9, silent_ms=50),), "index": 5, **says}
    heartbeat = Heartbeat(
        sender=N2, boot=1, seq=1, incarnation=1, phase=NodePhase.MEMBER, attempt=0, voters_version=1, **words
    )  # type: ignore[arg-type]
    made.hear(Heard(heartbeat=heartbeat, received_ms=1_000, acknowledged_ms=None))
    return made


def told(known: HeartbeatTable, abilities: Abilities, now_ms: int) -> str:
    trouble = trouble_with(N2, NODE2, N1, "NODE1", known, abilities, LAN, now_ms)
    return trouble.text if trouble is not None else ""


@pytest.mark.parametrize(
    ("says", "abilities", "passed_ms", "words"),
    [
        ({}, WELL, 100, ()),
        # It is off: nothing is heard, and nothing can be reached.
        ({}, CLOSED, 60_000, ()),
        ({}, CLOSED, 100, ("NODE2 sends heartbeats", "TCP port 3343 of 10.0.0.2 does not answer")),
        ({}, WELL, UNHEARD_MS - 100, ()),
        ({}, WELL, UNHEARD_MS + 100, ("NODE2 is reached over TCP port 3343", "UDP port 3343", "open that port")),
        ({"heard": (Hearing(node=N1, boot=0, seq=0, silent_ms=9_000),)}, WELL, 100, ("hears no heartbeat", "UDP port")),
        ({"heard": (Hearing(node=N1, boot=0, seq=0, silent_ms=900),)}, WELL, 100, ()),
        ({"ailment": Ailment.UNWRITABLE}, WELL, 100, ("NODE2 cannot act: its data folder cannot be written",)),
        ({"ailment": Ailment.DEAF}, CLOSED, 100, ("nothing of the log reaches it", "TCP port 3343")),
        ({"ailment": Ailment.DEAF}, CLOSED, 60_000, ("nothing of the log reaches it", "has let go of everything")),
    ],
)
def test_a_trouble_names_the_node_and_what_is_closed(
    says: dict[str, object], abilities: Abilities, passed_ms: int, words: tuple[str, ...]
) -> None:
    sentence = told(table(**says), abilities, 1_000 + passed_ms)

    assert bool(sentence) == bool(words)
    assert all(word in sentence for word in words), sentence


def test_what_ails_this_node_is_told_with_the_reason() -> None:
    full = Abilities(unwritable="/var/lib/clussvc/run cannot be written: No space left on device")

    assert own_trouble(NODE1, Ailment.NONE, full, None) is None
    for ailment, abilities, leader, word in (
        (Ailment.UNWRITABLE, full, None, "No space left on device"),
        (Ailment.DEAF, WELL, None, "its TCP port 3343"),
        (Ailment.MUTE, CLOSED, N2, "does not answer"),
    ):
        trouble = own_trouble(NODE1, ailment, abilities, leader)
        assert trouble is not None
        assert word in trouble.text


def test_a_trouble_is_news_once() -> None:
    """When it has lasted, and again only after it was gone for long."""
    watch, known = TroubleWatch(), table()

    def news(abilities: Abilities, now_ms: int) -> list[NodeId]:
        known.hear(
            Heard(
                heartbeat=Heartbeat(
                    sender=N2, boot=1, seq=now_ms, incarnation=1, phase=NodePhase.MEMBER, attempt=0, index=5,
                    voters_version=1, heard=(),
                ),
                received_ms=now_ms,
                acknowledged_ms=None,
            )
        )  # fmt: skip
        assert watch.due(now_ms)
        watch.look({N1: NODE1, N2: NODE2}, N1, None, known, abilities, LAN, now_ms)
        return list(watch.news(now_ms))

    assert news(CLOSED, 2_000) == []
    assert news(CLOSED, 2_000 + LASTS_MS) == [N2]
    assert news(CLOSED, 20_000) == []
    assert news(WELL, 21_000) == []
    assert news(CLOSED, 22_000) == news(CLOSED, 22_000 + LASTS_MS) == []
    assert news(WELL, 30_000) == news(WELL, 30_000 + FORGOTTEN_MS) == []
    assert news(CLOSED, 100_000) == []
    assert news(CLOSED, 100_000 + LASTS_MS) == [N2]


@pytest.mark.parametrize(
    ("says", "abilities", "index", "word"),
    [
        ({}, WELL, 5, None),
        ({}, CLOSED, 5, "is not reached"),
        # It says itself that the log reaches it, both ways.
        ({"fit": True}, CLOSED, 5, None),
        ({"fit": True}, WELL, 6, "does not keep up"),
        ({"ailment": Ailment.UNWRITABLE}, WELL, 5, "its data folder cannot be written"),
    ],
)
def test_who_cannot_act_is_given_nothing(
    says: dict[str, object], abilities: Abilities, index: int, word: str | None
) -> None:
    lag = Lag()
    for turn in range(1, 4):
        lag.note(index, LAN, turn * LAG_MS)
    found = unfit(cluster(node(1), node(2)), N1, table(**says), abilities, lag, Ailment.NONE, 3 * LAG_MS)

    assert found.keys() == ({N2} if word else set())
    assert word is None or word in found[N2]


def test_what_was_just_entered_need_not_be_known_everywhere() -> None:
    lag = Lag()
    lag.note(5, LAN, LAG_MS)
    lag.note(5, LAN, 2 * LAG_MS)
    lag.note(900, LAN, 3 * LAG_MS)

    assert not lag.behind(5)
    assert lag.behind(4)


@pytest.mark.parametrize(
    "why",
    [
        "the certificate at TCP port 3343 of 10.0.0.2 is not accepted here: self-signed certificate",
        "10.0.0.2 closed the connection; see the service log there",
    ],
    ids=["seen by the others", "seen by the restored node"],
)
def test_a_node_with_keys_from_before_a_rotation_is_named_with_the_remedy(why: str) -> None:
    """Its heartbeats fail authentication, so the refused connection is all that can be seen of it."""
    never_heard = HeartbeatTable(node=N1, timing=LAN)
    never_heard.set_peers((N2,), 0)

    text = told(never_heard, Abilities(unreached={N2: why}), 3_000)

    assert "have different keys" in text
    assert "/rotatekeys" in text
    assert "evict it" in text
