"""Availability, explanations and the timeline on a database whose event history is full."""

import sqlite3
from contextlib import closing
from dataclasses import replace

import pytest

from clussvc.admin.handlers.support.evidence import EvidenceCollector
from clussvc.consensus.database import tables
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.diagnostics.history.states import recorded_states
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.records import GAP, HistoryEntry, Record, ValueChange
from clussvc.model.states import ResourceState
from clussvc.service.known_secrets import KnownSecrets
from clussvc.service.workers import gap_filler
from tests.cli.fake_access import FakeAccess

DAY_MS = 86_400_000
START_MS = 20_000 * DAY_MS


class Node:
    """A node's database, in which the groups APP and BUSY run on NODE1."""

    def __init__(self, path):
        self.path = path
        self.access = FakeAccess()
        names = ("APP", "BUSY")
        online = {"type": "Generic Script", "state": ResourceState.ONLINE, "persistent_state": True}
        self.config = replace(
            self.access.config(),
            groups={name: Group(id=name, name=name, owner=1, released=False) for name in names},
            resources={name: Resource(id=name, name=name.lower(), group=name, **online) for name in names},
        )
        self.access.config = lambda: self.config
        self.index = 0
        self.now_ms = START_MS
        self.open()

    def open(self):
        self.store = SqliteConfigStore(self.path, events_max=100, object_events_max=600)
        self.access.history = self.store.history

    def log(self, *events):
        """Save events, each a second after the last."""
        entries = []
        for name, subject, node, *message in events:
            self.index += 1
            self.now_ms += 1_000
            record = Record(name=name, kind=name.split(".")[0], object=subject, node=node, message="".join(message))
            entries.append(HistoryEntry(cursor=1_000 * self.index, at_ms=self.now_ms, record=record))
        self.store.save(self.index, self.config, entries)

    def create(self):
        self.log(*((name, subject, "NODE1") for name, subject in CREATION))

    def changes(self, count=150):
        self.log(*[("cluster.properties", self.config.name, "")] * count)

    def move(self, owner):
        self.config = replace(
            self.config, groups={**self.config.groups, "APP": Group(id="APP", name="APP", owner=owner, released=False)}
        )

    def crash(self, lost=1, target=2):
        """Fail APP over within two seconds."""
        self.move(target)
        old, new = f"NODE{lost}", f"NODE{target}"
        self.log(
            ("node.down", old, old, f"{old} crashed."),
            ("group.moved", "APP", new, f"Group APP moved from {old} to {new}: {old} is down."),
            ("resource.online", "app", new),
            ("node.up", old, old),
            ("resource.online", "busy", "NODE1"),
        )

    def install_snapshot(self):
        record = Record(name=GAP, message="", kind="cluster", object=self.config.name)
        gap = HistoryEntry(cursor=1_000 * self.index + 999, at_ms=self.now_ms, record=record)
        states = recorded_states(self.config, self.config.groups.values(), gap.cursor, gap.at_ms)
        self.store.save(self.index, self.config, [gap, *states])

    def sql(self, *statements):
        self.store.close()
        with closing(sqlite3.connect(self.path)) as database, database:
            rows = [database.execute(statement).fetchall() for statement in statements]
        self.open()
        return rows[-1]

    @property
    def evidence(self):
        return EvidenceCollector(self.access, self.now_ms)

    def figures(self, group="APP", since_ms=1):
        report = self.evidence.availability([self.config.groups[group]], since_ms, self.now_ms)
        return report["groups"][0] | {"notes": " ".join(report["notes"])}

    def explain(self, at_ms=0):
        return " ".join(self.evidence.explain_group(self.config.groups["APP"], at_ms)[0][1])

    def check_outages(self, count):
        """Check that all readers agree on the failovers of APP."""
        figures = self.figures()
        assert (count, 2_000 * count) == (figures["outages"], figures["unplanned_ms"])
        assert "crashed" in self.explain() and "APP was down for at least 2.0 s" in self.explain()
        assert [count] == [len(row.gaps) for row in self.evidence.timeline(0) if row.name == "APP"]
        nodes = self.evidence.incidents(1, self.now_ms)["nodes"]
        assert count == sum("APP" in incident["groups"] for node in nodes for incident in node["incidents"])


CREATION = [
    ("group.created", "APP"),
    ("resource.online", "app"),
    ("group.created", "BUSY"),
    ("resource.online", "busy"),
]


@pytest.fixture
def node(tmp_path):
    node = Node(tmp_path / "db")
    node.create()
    yield node
    node.store.close()


def test_changes_evict_neither_the_start_of_a_group_nor_its_outage(node):
    node.changes()
    node.crash()
    node.check_outages(1)
    node.changes(3_500)
    node.check_outages(1)
    assert node.now_ms - START_MS - 1_000 == node.figures()["covered_ms"]
    assert "APP was online on NODE2" in node.explain(START_MS + 200_000)
    assert "NODE1 crashed" in node.evidence.explain_node("NODE1", 0)[0]


def test_a_flapping_group_evicts_only_its_own_outages(node):
    node.crash()
    for _ in range(30):
        node.log(*[("resource.failed", "busy", "NODE1"), ("resource.online", "busy", "NODE1")] * 50)
    node.check_outages(1)
    busy = node.figures("BUSY")
    assert 50 == busy["percent"] and "BUSY had too many events" in busy["notes"]
    assert node.sql("SELECT count(*) FROM outage_events")[0][0] < 750


@pytest.mark.parametrize("names", [("node.down", "node.up"), ("group.created", "group.deleted")])
def test_flapping_nodes_and_deleted_groups_are_bounded(node, names):
    node.crash()
    for _ in range(20):
        node.log(*[(name, "NODE1", "NODE1") for name in names] * 50)
    node.check_outages(1)
    assert node.sql("SELECT count(*) FROM outage_events")[0][0] < 750


def test_outages_expire_after_more_than_a_year(node):
    node.crash()
    for month in range(1, 17):
        node.now_ms += 30 * DAY_MS
        node.changes()
        if month == 13:
            node.check_outages(1)
    assert "has no outage of APP. This node's record of outages begins at" in node.explain()
    node.crash(2, 1)
    node.check_outages(1)
    figures = node.figures(since_ms=node.now_ms - 365 * DAY_MS)
    assert (1, 365 * DAY_MS) == (figures["outages"], figures["covered_ms"])


def test_a_replay_resumes_from_the_state_of_a_snapshot(node):
    node.index += 50
    node.now_ms += DAY_MS
    node.move(2)
    node.install_snapshot()
    node.changes()
    node.crash(2, 1)
    node.check_outages(1)
    assert node.figures()["covered_ms"] < DAY_MS and "missed events" in node.figures()["notes"]


def test_an_outage_whose_end_was_missed_does_not_last(node):
    node.log(("resource.failed", "app", "NODE1"))
    node.index += 50
    node.install_snapshot()
    assert "missed the end of the outage" in node.explain()


@pytest.mark.parametrize("crashes_first", [True, False])
def test_the_full_database_of_an_earlier_release(node, crashes_first):
    node.changes()
    if crashes_first:
        node.crash()
    node.sql(*(f"DROP INDEX {index.name}" for index in tables.LATER_INDEXES), "DROP TABLE outage_events")
    node.changes()
    if not crashes_first:
        node.crash()
    node.check_outages(1)
    assert node.figures()["covered_ms"] > 240_000


def test_events_that_were_deleted_during_a_downgrade_are_a_gap(node):
    node.crash()
    node.changes()
    node.crash(2, 1)
    node.changes(20)
    node.sql(f"DELETE FROM events WHERE cursor < {1_000 * (node.index - 10)}")
    node.changes(1)
    node.crash()
    node.check_outages(2)
    assert "missed events" in node.figures()["notes"]


@pytest.mark.parametrize("joins_later", [True, False])
@pytest.mark.parametrize("page", [2, 500])
def test_a_gap_is_filled_from_a_node_that_has_its_events(node, tmp_path, monkeypatch, joins_later, page):
    monkeypatch.setattr(gap_filler, "PAGE", page)
    node.crash()
    node.changes()
    node.crash(2, 1)
    late = Node(tmp_path / "late")
    with closing(late.store):
        if not joins_later:
            late.create()
        late.index = late.access._index = node.access._index = node.index
        late.now_ms = node.now_ms
        late.install_snapshot()
        filler = gap_filler.GapFiller(late.access, late.store.fill_gap)

        late.access.inquire = lambda question, _: {"NODE2": filler.answer(question)}
        assert not filler.fill_page(), "a node with the same gap cannot fill it"

        source = gap_filler.GapFiller(node.access, node.store.fill_gap)
        late.access.inquire = lambda question, _: {"NODE2": source.answer(question)}
        assert not all(filler.fill_page() for _ in range(20))
        del late.access.inquire
        late.check_outages(2)
        assert node.figures() == late.figures()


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


def test_a_date_that_was_a_year_ahead_expires_nothing(node):
    node.crash()
    for days in (100, 100, 365, -365):
        node.now_ms += days * DAY_MS
        node.changes()
    node.check_outages(1)


def test_a_date_in_the_far_future_does_not_stop_the_expiry(node):
    for days in (9_000, -9_000):
        node.now_ms += days * DAY_MS
        node.changes()
    node.crash()
    for _ in range(17):
        node.now_ms += 30 * DAY_MS
        node.changes()
    assert "has no outage of APP" in node.explain()


def test_outages_count_after_the_date_was_set_back(node):
    node.now_ms -= 365 * DAY_MS
    node.crash()
    figures = node.figures()
    assert (1, 2_000) == (figures["outages"], figures["unplanned_ms"])
    assert "A clock was wrong" in figures["notes"]


def test_a_recovery_that_is_dated_in_the_future_has_ended_the_outage(node):
    node.log(("resource.failed", "app", "NODE1"))
    node.now_ms += 365 * DAY_MS
    node.log(("resource.online", "app", "NODE1"))
    node.now_ms -= 364 * DAY_MS
    figures = node.figures()
    assert not figures["down_now"] and "A clock was wrong" in figures["notes"]


def rename(node, kind, new):
    """Rename the group APP or its resource."""
    objects = getattr(node.config, f"{kind}s")
    old = objects["APP"]
    node.config = replace(node.config, **{f"{kind}s": {**objects, "APP": replace(old, name=new)}})
    node.log((f"{kind}.renamed", new, "", f"The {kind} {old.name} was renamed to {new}."))


def test_a_rename_keeps_the_outages_before_a_gap(node):
    node.crash()
    node.index += 50
    node.install_snapshot()
    rename(node, "resource", "shop")
    rename(node, "group", "SHOP")
    assert 1 == node.figures()["outages"]


def test_a_group_ignores_the_next_holder_of_its_former_name(node):
    rename(node, "group", "OLD")
    node.log(("group.created", "APP", ""), ("group.placed", "APP", "NODE2"))
    node.log(("resource.failed", "app", "NODE1"), ("resource.online", "app", "NODE1"))
    assert 1 == node.figures()["outages"]
    assert "OLD was down" in node.explain()


def test_the_restart_of_a_resource_that_was_renamed_while_online_counts(node):
    rename(node, "resource", "shop")
    node.log(*((f"resource.{step}", "shop", "NODE1") for step in ("restarting", "offline", "online")))
    assert 2_000 == node.figures()["planned_ms"]


def test_a_busy_history_has_a_baseline_each_day_but_no_more(node):
    for _ in range(3):
        node.now_ms += DAY_MS
        for _ in range(2):
            node.log(*[("resource.failed", "busy", "NODE1"), ("resource.online", "busy", "NODE1")] * 150)
    node.now_ms += DAY_MS
    assert [(1 + 3,)] == node.sql("SELECT count(*) FROM outage_events WHERE name = 'history.baseline'")
