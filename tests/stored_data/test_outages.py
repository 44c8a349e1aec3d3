"""The events that release 0.5.0 has stored become rows of the outage table, with the figures that it reported."""

import json
import sqlite3
import tarfile
from contextlib import closing
from dataclasses import replace
from functools import cache

import pytest

from clussvc.admin.handlers.support.downtime import DowntimeReports
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.migrations.history import conversion, stored_events
from clussvc.migrations.history.conversion import HistoryConversion
from clussvc.migrations.history.replies import with_event_facts
from clussvc.model.facts.groups.events import GroupMoved
from clussvc.model.facts.outages import CauseUnknown
from clussvc.model.outages.table import EntryOutages, OutageQuery
from clussvc.model.records import HistoryEntry, Selection
from clussvc.system import codec
from tests.cli.fake_access import FakeAccess
from tests.stored_data.cases import STORED

CASES = [f"6000000{seed}-{moment}" for seed in "1234" for moment in ("settled", "down")]
OPEN = "60000003-down"
"""A case in which a group is down at the upgrade."""


@cache
def frozen():
    with tarfile.open(STORED / "0.5.0" / "outages.txz") as archive:
        return {member.name: archive.extractfile(member).read() for member in archive}


class Node:
    """The database of a node on which this release is started."""

    def __init__(self, path, case):
        self.path = path
        self.expected = json.loads(frozen()[f"{case}.json"])
        self.now_ms = self.expected["now_ms"]
        path.write_bytes(frozen()[f"{case}.db"])
        self.store = None
        self.start()

    def start(self):
        if self.store is not None:
            self.store.close()
        self.store = SqliteConfigStore(self.path)
        self.index, self.config = self.store.load()
        self.conversion = HistoryConversion(self.store, (self.index, self.config), self.now_ms)

    def convert(self):
        while self.conversion.step():
            pass

    def sql(self, statement):
        with closing(sqlite3.connect(self.path)) as database, database:
            return database.execute(statement).fetchall()

    @property
    def reports(self):
        access = FakeAccess()
        access.config = lambda: self.config
        access.outages = self.store.outages
        return DowntimeReports(access, self.now_ms)

    def availability(self):
        return self.reports.availability([*self.config.groups.values()], 1, self.now_ms)

    def rows(self):
        return self.store.outages(OutageQuery()).rows


@pytest.fixture
def start(tmp_path):
    nodes = []

    def start(case):
        nodes.append(Node(tmp_path / f"{len(nodes)}.db", case))
        return nodes[-1]

    yield start
    for node in nodes:
        node.store.close()


@pytest.mark.parametrize("case", CASES)
def test_the_figures_and_the_timeline_are_those_of_the_release(start, case):
    node = start(case)
    node.convert()

    keys = (
        "name",
        "planned_ms",
        "unplanned_ms",
        "outages",
        "longest_ms",
        "at_least",
        "down_now",
        "covered_ms",
        "offline_ms",
    )
    for old, new in zip(node.expected["groups"], node.availability()["groups"], strict=True):
        assert {key: old[key] for key in keys} == {key: new[key] for key in keys}
    for (kind, name, gaps), lane in zip(node.expected["timeline"], node.reports.timeline(0), strict=True):
        assert (kind, name, sorted(gaps)) == (
            lane.kind,
            lane.name,
            sorted([gap.began_ms, gap.ended_ms, gap.planned] for gap in lane.gaps),
        )


def test_nothing_counts_as_uptime_before_it_is_converted(start):
    report = start(OPEN).availability()
    assert {None} == {group["percent"] for group in report["groups"]} and report["notes"]


def test_the_service_may_be_killed_at_any_step(start, monkeypatch):
    whole = start(OPEN)
    whole.convert()
    monkeypatch.setattr(conversion, "PAGE", 5)
    monkeypatch.setattr(stored_events, "PAGE", 30)
    node = start(OPEN)
    for starts in range(1, 50):
        if not all(node.conversion.step() for _ in range(1 + starts // 10)):
            break
        node.config = replace(node.config, name="renamed meanwhile")
        node.store.save(node.index + 1, node.config, [], [])
        node.start()

    assert starts > 3 and not node.store.keeps_events
    assert (whole.rows(), whole.availability()) == (node.rows(), node.availability())
    assert node.sql("SELECT count(*) FROM events") == node.sql("SELECT count(*) FROM event_facts")


@pytest.mark.parametrize("converts_first", [True, False])
def test_an_outage_that_is_open_at_the_upgrade_is_continued(start, converts_first):
    whole = start(OPEN)
    whole.convert()
    before = next(row.outage for row in whole.rows() if row.outage.kind == "group" and row.outage.ended_ms is None)
    node = start(OPEN)
    if converts_first:
        node.convert()

    times = dict.fromkeys(("earliest_ms", "began_ms", "latest_ms", "earliest_end_ms", "ended_ms"), node.now_ms)
    continued = replace(before, id="new", cause=CauseUnknown(), continued=True, **times)
    node.store.save(
        node.index + 1, node.config, [], [EntryOutages(index=node.index + 1, at_ms=node.now_ms, outages=(continued,))]
    )
    node.convert()

    after = [row.outage for row in node.rows() if row.outage.subject == before.subject][-1]
    assert (before.began_ms, before.cause, node.now_ms) == (after.began_ms, after.cause, after.ended_ms)
    assert len(whole.rows()) == len(node.rows())


@pytest.mark.parametrize("converts_first", [True, False])
@pytest.mark.parametrize("is_open", [True, False])
def test_an_outage_that_apply_knows_from_the_replayed_log_replaces_the_converted_one(start, converts_first, is_open):
    whole = start(OPEN)
    whole.convert()
    last = {row.outage.subject: row.outage for row in whole.rows()}.values()
    before = next(outage for outage in last if (outage.ended_ms is None) == is_open and outage.kind != "cluster")
    node = start(OPEN)
    if converts_first:
        node.convert()

    recorded = replace(before, id="new", began_ms=before.began_ms + 1, ended_ms=before.ended_ms or node.now_ms)
    entry = EntryOutages(index=node.index + 1, at_ms=node.now_ms, outages=(recorded,))
    node.store.save(entry.index, node.config, [], [entry])
    node.convert()

    assert {row.outage for row in whole.rows()} - {before} | {recorded} == {row.outage for row in node.rows()}


@pytest.mark.parametrize("seed", "1234")
def test_what_a_downgraded_node_has_stored_is_converted_too(start, seed):
    """The table has the rows up to one moment, and the database the events up to a later one."""
    earlier, whole = start(f"6000000{seed}-down"), start(f"6000000{seed}-settled")
    earlier.convert()
    node = start(f"6000000{seed}-settled")
    whole.convert()
    with closing(sqlite3.connect(node.path)) as database, database:
        database.execute("ATTACH ? AS earlier", (str(earlier.path),))
        for table in ("outages", "service_changes", "outage_gaps", "outages_recorded", "history_conversions"):
            database.execute(f"DELETE FROM {table}")
            database.execute(f"INSERT INTO {table} SELECT * FROM earlier.{table}")

    node.start()
    node.convert()

    def outages(some):
        """Leave out the instances that were removed at the first moment."""
        removed = whole.config.groups.keys() - earlier.config.groups.keys()
        return [row.outage for row in some.rows() if row.index > earlier.index or row.outage.subject not in removed]

    assert outages(whole) == outages(node)


def test_stored_events_and_those_of_a_peer_get_their_facts(start):
    node = start("60000003-settled")
    moves = node.store.history(after=0, limit=9, only=Selection(names=("group.moved",)))
    assert moves and all(GroupMoved.occurs_in(move.record.message) for move in moves)
    reply = with_event_facts({"entries": codec.to_plain(moves)})
    assert moves == codec.attach_facts(codec.from_plain(list[HistoryEntry], reply["entries"]), reply["entry_facts"])


def test_the_old_table_stays_while_the_old_release_can_return(start):
    node = start(OPEN)
    node.convert()
    node.start()
    assert node.sql("SELECT count(*) FROM outage_events") != [(0,)]
    node.store.save(node.index + 1, replace(node.config, level=5), [], [])
    node.start()
    assert [] == node.sql("SELECT name FROM sqlite_master WHERE name LIKE '%outage_events%'")


def test_a_damaged_event_leaves_a_gap_and_ends_the_conversion(start):
    node = start(OPEN)
    node.sql("UPDATE events SET severity = 'damaged' WHERE name = 'node.down'")
    node.convert()
    assert not node.store.keeps_events and "record of outages begins" in node.availability()["notes"][0]
