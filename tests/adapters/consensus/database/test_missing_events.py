"""Explanations on a database that has the outages of a period, but not its other events."""

from clussvc.diagnostics.history.recorded import RecordedHistory
from clussvc.model.records import GAP, Author, HistoryEntry, Record, Selection
from tests.adapters.consensus.database.test_outage_history import DAY_MS, node

__all__ = ["node"]

FAILURE = (("resource.failed", "app", "NODE1"), ("resource.online", "app", "NODE1"))


def miss_changes(node):
    node.index += 5
    node.now_ms += 5_000
    node.install_snapshot()
    node.store.fill_gap(node.store.history(after=0, limit=1, only=Selection(names=(GAP,), newest=True))[0], [])


def test_missed_changes_are_not_denied(node):
    node.log(*FAILURE)
    failed_ms = node.now_ms - 1_000
    miss_changes(node)
    node.log(*FAILURE)
    assert "was not changed" in node.explain(failed_ms)
    for text in (node.explain(), node.explain(node.now_ms - 1_000)):
        assert "was not changed" not in text and "lacks events from" in text
    node.now_ms += 2 * DAY_MS
    node.log(*FAILURE)
    assert "was not changed" in node.explain()


def test_expired_changes_are_not_denied(node):
    node.changes()
    node.log(*FAILURE)
    assert "was not changed" not in node.explain() and "lacks events before" in node.explain()


def test_many_gaps_make_a_short_note_that_covers_all(node):
    for _ in range(9):
        node.changes(1)
        miss_changes(node)
    (note,) = node.evidence.describe_missing(Selection())
    assert 4 == note.count("from") and "00:00:58 UTC." in note


def test_the_author_of_a_stop_outlives_an_overflow_but_not_a_gap(node):
    def stopped_by():
        history = RecordedHistory(node.config, lambda only, n: node.store.history(after=0, limit=n, only=only), None)
        return history.stopped_by([node.config.resources["APP"]])

    author = Author(who="ann", why="CHG-2")
    stop = Record(name="group.wanted_offline", message="", kind="group", object="APP", author=author)
    node.index += 1
    node.store.save(node.index, node.config, [HistoryEntry(cursor=1_000 * node.index, at_ms=node.now_ms, record=stop)])
    node.changes()
    assert "CHG-2" in stopped_by()
    node.install_snapshot()
    assert "" == stopped_by()
