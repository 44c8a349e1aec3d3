"""Availability, explanations and the timeline from the outage table of a real database."""

from contextlib import closing
from dataclasses import replace

import pytest

from clussvc.admin.handlers.support.downtime import DowntimeReports
from clussvc.admin.handlers.support.evidence import EvidenceCollector
from clussvc.consensus.database import outage_table
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.diagnostics.history.coverage import gap_entry
from clussvc.model.facts.nodes.down import HeartbeatTimeout
from clussvc.model.facts.outages import CauseUnknown, NodeLost, ResourceLost
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.outage import Outage, ServiceChange
from clussvc.model.outages.table import EntryOutages, OutageQuery
from clussvc.model.records import NOBODY, HistoryEntry, Record, ValueChange
from clussvc.model.states import ResourceState
from clussvc.service.known_secrets import KnownSecrets
from clussvc.service.workers import gap_filler
from tests.cli.fake_access import FakeAccess

DAY_MS = 86_400_000
START_MS = 20_000 * DAY_MS
ROWS_MAX = 100
CRASH = NodeLost(node="NODE1", because=HeartbeatTimeout(node="NODE1", silent_ms=800))


class Node:
    """A node's database, in which the groups APP and BUSY run. Each log entry is a second after the last."""

    def __init__(self, path):
        self.access = FakeAccess()
        names = ("APP", "BUSY")
        online = {"type": "Generic Script", "state": ResourceState.ONLINE, "persistent_state": True}
        self.config = replace(
            self.access.config(),
            groups={name: Group(id=name, name=name, owner=1, released=False) for name in names},
            resources={name: Resource(id=name, name=name.lower(), group=name, **online) for name in names},
        )
        self.index = 0
        self.now_ms = START_MS
        self.store = SqliteConfigStore(path, events_max=100, outages_max=ROWS_MAX)
        self.access.config = lambda: self.config
        self.access.history = self.store.history
        self.access.outages = self.store.outages

    def commit(self, *outages, changes=(), events=(("cluster.properties", "DEMO"),), author=NOBODY):
        self.index = self.access._index = self.index + 1
        self.now_ms += 1_000
        records = (
            Record(name=name, kind=name.split(".")[0], object=subject, node="NODE1", message="", author=author)
            for name, subject in events
        )
        entries = [
            HistoryEntry(cursor=cursor, at_ms=self.now_ms, record=record)
            for cursor, record in enumerate(records, 1_000 * self.index)
        ]
        recorded = EntryOutages(index=self.index, at_ms=self.now_ms, outages=outages, changes=changes, author=author)
        self.store.save(self.index, self.config, entries, [recorded])

    def switch(self, group, before, after, **entry):
        change = ServiceChange(subject=group, name=group, at_ms=self.now_ms + 1_000, before=before, after=after)
        self.commit(changes=(change,), **entry)

    def create(self):
        self.switch("APP", "absent", "in-service", events=[("group.created", "APP")])
        self.switch("BUSY", "absent", "in-service", events=[("group.created", "BUSY")])

    def changes(self, count=150):
        self.commit(events=[("cluster.properties", self.config.name)] * count)

    def begin(self, subject="APP", cause=CRASH, **fields):
        """Return an outage that begins with the next entry."""
        start = dict.fromkeys(("earliest_ms", "began_ms", "latest_ms"), self.now_ms + 1_000)
        values = {"id": f"{subject}/{self.index}", "kind": "group", "node": "NODE1", "planned": False, "ended_ms": None}
        return Outage(subject=subject, name=subject, cause=cause, **{**values, **start, **fields})

    def end(self, outage, **entry):
        self.commit(replace(outage, ended_ms=self.now_ms + 1_000, assigned_ms=self.now_ms, new_node="NODE2"), **entry)

    def crash(self, subject="APP", **fields):
        """Fail a group over within two seconds."""
        outage = self.begin(subject, **fields)
        self.commit(outage)
        self.commit()
        self.end(outage)
        return outage

    def fail(self):
        outage = self.begin(cause=ResourceLost(resource="app", node="NODE1", detail=""))
        self.commit(outage, events=[("resource.failed", "app")])
        self.end(outage, events=[("resource.online", "app")])

    def install_snapshot(self, index, now_ms):
        missed = EntryOutages(index=index, at_ms=now_ms, missed_after=self.index)
        self.index = self.access._index = index
        self.now_ms = now_ms
        self.store.save(index, self.config, [gap_entry(index, self.config, now_ms)], [missed])

    def fill_from(self, source):
        """Copy what the other node has, and return the number of pages."""
        answer = gap_filler.GapFiller(source.access, source.store.fill_gap).answer
        self.access.inquire = lambda question, _: {"NODE2": answer(question)}
        filler = gap_filler.GapFiller(self.access, self.store.fill_gap)
        pages = next(pages for pages in range(100) if not filler.fill_page())
        del self.access.inquire
        return pages

    @property
    def evidence(self):
        return EvidenceCollector(self.access, self.now_ms)

    @property
    def reports(self):
        return DowntimeReports(self.access, self.now_ms)

    def figures(self, group="APP", since_ms=1):
        report = self.reports.availability([self.config.groups[group]], since_ms, self.now_ms)
        return report["groups"][0] | {"notes": " ".join(report["notes"])}

    def explain(self, at_ms=0):
        return " ".join(self.evidence.explain_group(self.config.groups["APP"], at_ms)[0][1])

    def check_outages(self, count):
        """Check that all readers agree on the failovers of APP."""
        figures = self.figures()
        assert (count, 2_000 * count) == (figures["outages"], figures["unplanned_ms"])
        assert CRASH in self.explain() and "APP was down for 2 s" in self.explain()
        assert [[CRASH] * count] == [
            [gap.cause for gap in row.gaps] for row in self.reports.timeline(0) if row.name == "APP"
        ]
        nodes = self.reports.incidents(1, self.now_ms)["nodes"]
        assert count == sum("APP" in incident["groups"] for node in nodes for incident in node["incidents"])


@pytest.fixture
def node(tmp_path):
    node = Node(tmp_path / "db")
    with closing(node.store):
        node.create()
        yield node


@pytest.fixture
def late(tmp_path):
    node = Node(tmp_path / "late")
    with closing(node.store):
        yield node


def test_an_outage_outlasts_its_events_by_years(node):
    node.crash()
    for _ in range(5):
        node.check_outages(1)
        node.now_ms += 365 * DAY_MS
        node.changes()
    assert node.now_ms - START_MS - 1_000 == node.figures()["covered_ms"]
    assert "APP moved to NODE2" in node.explain()
    assert "APP was online" in node.explain(START_MS + 200_000)


def test_the_bounds_are_shown_and_summed(node):
    node.now_ms += 60_000
    node.crash(earliest_ms=node.now_ms - 4_000, latest_ms=node.now_ms + 1_500)
    figures = node.figures()
    assert (1_500, 2_000, 7_000) == (figures["min_down_ms"], figures["unplanned_ms"], figures["max_down_ms"])
    assert "between 1.5 and 7 s" in figures["notes"] and "APP was down for between 1.5 and 7 s." in node.explain()
    assert "may have been down" in node.explain(node.now_ms - 5_000) and "APP was down." in node.explain(
        node.now_ms - 500
    )


def test_a_later_value_replaces_or_withdraws_a_row(node):
    outage = node.crash()
    ended = replace(outage, ended_ms=node.now_ms)
    node.commit(replace(ended, began_ms=outage.began_ms + 500, latest_ms=outage.began_ms + 500))
    assert (1, 1_500) == (node.figures()["outages"], node.figures()["unplanned_ms"])
    node.commit(replace(ended, withdrawn=True))
    assert 0 == node.figures()["outages"]


def test_time_offline_counts_neither_way(node):
    node.crash()
    node.switch("APP", "in-service", "offline")
    node.now_ms += 9_000
    node.switch("APP", "offline", "in-service")
    assert (10_000, 60) == (node.figures()["offline_ms"], node.figures()["percent"])
    assert 5_000 == node.figures(since_ms=node.now_ms - 5_000)["offline_ms"]


def test_a_parallel_group_is_down_while_all_its_instances_are_even_if_they_are_gone(node):
    for instance in ("APP#1", "APP#2"):
        added = ServiceChange(
            subject=instance, name=instance, parent="APP", at_ms=node.now_ms, before="absent", after="in-service"
        )
        node.commit(changes=(added,))
    first = node.begin("APP#1", parent="APP")
    node.commit(first)
    node.crash("APP#2", parent="APP")
    node.end(first)
    assert (1, 2_000) == (node.figures()["outages"], node.figures()["unplanned_ms"])


def test_a_flapping_group_evicts_only_its_own_outages(node):
    node.crash()
    for _ in range(2 * ROWS_MAX):
        node.commit(node.begin("BUSY", ended_ms=node.now_ms + 1_500))
    node.check_outages(1)
    busy = node.figures("BUSY")
    assert pytest.approx(50, abs=1) == busy["percent"] and "BUSY had too many outages" in busy["notes"]
    assert len(node.store.outages(OutageQuery()).rows) < 1.1 * ROWS_MAX


def test_deleted_groups_are_bounded_together(node):
    node.crash()
    for number in range(2 * ROWS_MAX):
        gone = ServiceChange(subject=f"g{number}", name="X", at_ms=node.now_ms, before="offline", after="absent")
        node.commit(node.begin(gone.subject, ended_ms=node.now_ms + 1_500), changes=(gone,))
    node.check_outages(1)
    table = node.store.outages(OutageQuery())
    assert max(len(table.rows), len(table.changes)) < 1.1 * ROWS_MAX


def test_gaps_are_bounded(node, monkeypatch):
    monkeypatch.setattr(outage_table, "GAPS_MAX", 3)
    first_ms = node.now_ms
    for _ in range(6):
        node.install_snapshot(node.index + 5, node.now_ms + 5_000)
        node.commit()
    gaps = node.store.outages(OutageQuery()).gaps
    assert (3, first_ms) == (len(gaps), gaps[0].since_ms)


def test_missed_time_is_not_counted(node):
    node.install_snapshot(node.index + 50, node.now_ms + DAY_MS)
    node.crash()
    node.check_outages(1)
    assert 4_000 == node.figures()["covered_ms"] and "lacks the outages from" in node.figures()["notes"]


def test_a_gap_may_hide_that_a_group_was_taken_offline(node):
    stopped = replace(node.config.resources["APP"], persistent_state=False)
    node.config = replace(node.config, resources={**node.config.resources, "APP": stopped})
    node.install_snapshot(node.index + 50, node.now_ms + DAY_MS)
    node.now_ms += 7_000
    assert (8_000, 7_000) == (node.figures()["covered_ms"], node.figures()["offline_ms"])


def test_an_outage_whose_end_was_missed_does_not_last(node):
    node.commit(node.begin())
    node.install_snapshot(node.index + 50, node.now_ms + DAY_MS)
    assert "missed the end of the outage" in node.explain() and not node.figures()["down_now"]


@pytest.mark.parametrize("joins_later", [True, False])
@pytest.mark.parametrize("page", [1, 500])
def test_a_gap_is_filled_from_a_node_that_has_its_rows(node, late, monkeypatch, joins_later, page):
    monkeypatch.setattr(gap_filler, "PAGE", page)
    if not joins_later:
        late.create()
        late.commit(late.begin())
    for _ in range(3):
        node.crash()
    late.install_snapshot(node.index, node.now_ms)

    assert 0 == late.fill_from(late), "a node with the same gap cannot fill it"
    assert (late.fill_from(node) > 1) == (page == 1)

    late.check_outages(3)
    assert node.figures() == late.figures()


def test_a_node_copies_the_part_of_a_gap_that_another_has(node, late):
    node.install_snapshot(node.index + 50, node.now_ms + DAY_MS)
    node.crash()
    late.create()
    late.install_snapshot(node.index, node.now_ms)
    late.fill_from(node)
    assert node.figures() == late.figures() and "lacks the outages" in late.figures()["notes"]


@pytest.mark.parametrize("fills_first", [True, False])
def test_an_outage_that_a_snapshot_of_level_4_continues_counts_once(node, late, fills_first):
    node.commit(node.begin())
    node.commit()
    late.install_snapshot(node.index, node.now_ms)
    if fills_first:
        late.fill_from(node)
    late.end(late.begin(cause=CauseUnknown(), continued=True, certain=False))
    late.fill_from(node)
    late.check_outages(1)


def test_an_outage_that_a_restart_at_level_4_has_forgotten_ends_with_the_next_entry_for_its_group(node):
    node.commit(node.begin())
    node.commit()
    node.switch("APP", "in-service", "in-service")
    node.commit()
    assert (2_000, False) == (node.figures()["unplanned_ms"], node.figures()["down_now"])


def test_a_replayed_entry_does_not_reopen_an_outage(node):
    outage = node.crash()
    node.store.save(node.index, node.config, [], [EntryOutages(index=node.index - 2, at_ms=0, outages=(outage,))])
    node.check_outages(1)


@pytest.mark.parametrize(
    ("name", "value"),
    [("ApiKEY", "{}"), ("Url", "x://bob:{}@host"), ("SshOptions", "{}"), ("Licence", "{}"), ("GRÜN", "{}")],
)
def test_the_scan_for_former_secrets_skips_only_harmless_changes(node, name, value):
    changes = [
        ValueChange(kind="resource", object="old", name=f"Parameters/{name}", new=value.format("Xy71-zq93-Lm")),
        ValueChange(kind="resource", object="app", name="Name", old="old", new="app"),
        ValueChange(kind="resource", object="app", name="SecretProperties", new=("Licence", "grün")),
        ValueChange(kind="resource", object="app", name="Parameters/Build", new="7"),
    ]
    for number, change in enumerate(changes, 100):
        record = Record(name="resource.changed", message="", kind="", object="", changes=(change,), number=number)
        node.store.save(number, node.config, [HistoryEntry(cursor=1_000 * number, at_ms=START_MS, record=record)])
    read = set()

    def history(only, limit):
        entries = node.store.history(after=0, limit=limit, only=only)
        read.update(entry.record.number for entry in entries)
        return entries

    secrets = KnownSecrets(history)
    secrets.update_config(node.config)
    secrets.learn_from_history()
    assert "zq93" not in secrets.redactor.redact("it printed Xy71-zq93-Lm")
    assert {100, 101, 102} == read


def test_a_date_that_was_years_ahead_deletes_nothing(node):
    node.crash()
    for days in (9_000, -9_000):
        node.now_ms += days * DAY_MS
        node.changes()
    node.check_outages(1)


def test_outages_count_after_the_date_was_set_back(node):
    node.now_ms -= 365 * DAY_MS
    node.crash()
    figures = node.figures()
    assert (1, 2_000) == (figures["outages"], figures["unplanned_ms"])
    assert "A clock was wrong" in figures["notes"]


def test_a_recovery_that_is_dated_in_the_future_has_ended_the_outage(node):
    node.commit(node.begin(ended_ms=node.now_ms + 365 * DAY_MS))
    node.now_ms += DAY_MS
    figures = node.figures()
    assert not figures["down_now"] and "A clock was wrong" in figures["notes"]
