"""WAL positions and timeline histories, without a server."""

from __future__ import annotations

import pytest

from clussvc.model.resources.replicas import WalPosition
from clussvc.resources.types.postgresql.replication.wal_floor import WalFloor
from clussvc.resources.types.postgresql.server.timelines import (
    PLACEHOLDER,
    Lineage,
    fill_gaps,
    lineage_at,
    read_history,
    remove_abandoned_segments,
    remove_unused_placeholders,
)
from clussvc.system.guarded import GuardedPath

SECOND = "1\t0/100\tno recovery target specified\n"
FOURTH = f"{SECOND}\n2\t0/200\tno recovery target specified\n"


def lineage(timeline, offset, ancestors):
    return Lineage(end=WalPosition(system="7", timeline=timeline, offset=offset), ancestors=ancestors)


@pytest.mark.parametrize(
    ("other", "fork", "reused"),
    [
        (lineage(1, 150, {}), 100, False),
        (lineage(2, 150, {1: 100}), 100, False),
        (lineage(3, 400, {1: 100}), 300, False),
        (lineage(3, 200, {1: 90}), 90, True),
        (lineage(3, 200, {1: 100, 2: 150}), 100, True),
        (lineage(4, 200, {1: 100, 3: 150}), 150, False),
    ],
)
def test_the_fork_of_two_histories_and_a_reused_timeline_number_are_found(other, fork, reused):
    primary = lineage(3, 300, {1: 100})

    assert fork == other.fork_from(primary)
    assert reused == primary.reuses(other.end.timeline, other.ancestors)


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (lineage(1, 100, {}), True),
        (lineage(1, 101, {}), False),
        (lineage(3, 300, {1: 100}), True),
        (lineage(3, 200, {1: 90}), False),
        (lineage(2, 150, {1: 100}), False),
        (lineage(4, 200, {1: 100, 3: 150}), False),
    ],
    ids=["before the fork", "after the fork", "equal", "same number, other fork", "abandoned", "later"],
)
def test_a_primary_continues_only_its_own_earlier_states(other, expected):
    assert expected == lineage(3, 300, {1: 100}).continues(other)


def test_a_fetched_history_file_does_not_put_a_standby_on_that_timeline(tmp_path):
    wal = tmp_path / "pg_wal"
    wal.mkdir()
    (wal / "00000002.history").write_text(SECOND)
    (wal / "000000010000000000000000").touch()
    assert 1 == lineage_at(tmp_path, "7", 0x300, 1 << 24).end.timeline
    (wal / "000000020000000000000000").touch()
    assert [1, 2] == [lineage_at(tmp_path, "7", offset, 1 << 24).end.timeline for offset in (0x80, 0x300)]


@pytest.mark.parametrize("history", ["", PLACEHOLDER], ids=["no history file", "placeholder"])
def test_a_segment_of_an_abandoned_timeline_does_not_put_a_standby_on_it(tmp_path, history):
    wal = tmp_path / "pg_wal"
    wal.mkdir()
    (wal / "00000002.history").write_text(SECOND)
    if history:
        (wal / "00000003.history").write_text(history)
    (wal / "000000030000000000000000").touch()
    assert lineage(3, 0x300, {}) == lineage_at(tmp_path, "7", 0x300, 1 << 24), "as after pg_resetwal"
    (wal / "000000020000000000000000").touch()
    assert lineage(2, 0x300, {1: 0x100}) == lineage_at(tmp_path, "7", 0x300, 1 << 24)


def test_only_segments_outside_the_history_are_removed(tmp_path):
    wal = tmp_path / "pg_wal"
    wal.mkdir()
    (wal / "00000004.history").write_text(FOURTH)
    for timeline in range(1, 6):
        (wal / f"{timeline:08X}0000000000000001").touch()

    remove_abandoned_segments(tmp_path)

    kept = [f"{timeline:08X}0000000000000001" for timeline in (1, 2, 4)]
    assert {"00000004.history", *kept} == {path.name for path in wal.iterdir()}


def test_gaps_are_filled_with_real_ancestors_and_placeholders(tmp_path):
    wal = tmp_path / "pg_wal"
    wal.mkdir()
    (wal / "00000004.history").write_text(FOURTH)
    (wal / "00000003.history").touch()  # A crash can leave an empty file.

    assert [5] == fill_gaps(GuardedPath(tmp_path), 6, lambda name, text: (wal / name).write_text(text))
    assert [SECOND, PLACEHOLDER, FOURTH, PLACEHOLDER] == [read_history(tmp_path, each) for each in (2, 3, 4, 5)]

    remove_unused_placeholders(tmp_path)
    assert [SECOND, PLACEHOLDER, FOURTH, ""] == [read_history(tmp_path, each) for each in (2, 3, 4, 5)]


def test_the_floor_is_a_record_boundary_that_every_replica_has_flushed():
    floor = WalFloor()
    for inserted, confirmed, expected in (
        (1_000, {"b": 1_000}, 0),
        (2_000, {"b": 2_000, "c": 1_500}, 1_000),
        (8_192 + 24, {"b": 8_192, "c": 8_192}, 8_192),
        (9_000, {"b": 9_000, "c": 500}, 8_192),
    ):
        floor.update(inserted=inserted, flushed=inserted, confirmed=confirmed, replicas={"b", "c"})
        assert expected == floor.offset
