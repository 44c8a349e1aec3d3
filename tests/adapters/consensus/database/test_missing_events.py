"""Explanations on a database that has the outages of a period, but not its other events."""

from clussvc.diagnostics.history.recorded import RecordedHistory
from clussvc.model.records import Author, Selection
from tests.adapters.consensus.database.test_outage_table import DAY_MS, node

__all__ = ["node"]


def miss_changes(node):
    node.install_snapshot(node.index + 5, node.now_ms + 5_000)


def test_missed_changes_are_not_denied(node):
    node.fail()
    failed_ms = node.now_ms - 1_000
    miss_changes(node)
    node.fail()
    assert "was not changed" in node.explain(failed_ms)
    for text in (node.explain(), node.explain(node.now_ms - 1_000)):
        assert "was not changed" not in text and "lacks events from" in text
    node.now_ms += 2 * DAY_MS
    node.fail()
    assert "was not changed" in node.explain()


def test_expired_changes_are_not_denied(node):
    node.changes()
    node.fail()
    assert "was not changed" not in node.explain() and "lacks events before" in node.explain()


def test_many_gaps_make_a_short_note_that_covers_all(node):
    for _ in range(9):
        node.changes(1)
        miss_changes(node)
    (note,) = node.evidence.describe_missing(Selection())
    assert 4 == note.count("from") and "00:00:56 UTC." in note


def test_the_author_of_a_stop_outlives_an_overflow_but_not_a_gap(node):
    def stopped_by():
        history = RecordedHistory(
            node.config, lambda only, n: node.store.history(after=0, limit=n, only=only), None, node.store.outages
        )
        return history.stopped_by([node.config.resources["APP"]])

    author = Author(who="ann", why="CHG-2")
    node.switch("APP", "in-service", "offline", events=[("group.wanted_offline", "APP")], author=author)
    node.changes()
    assert "CHG-2" in stopped_by()
    miss_changes(node)
    assert "" == stopped_by()
