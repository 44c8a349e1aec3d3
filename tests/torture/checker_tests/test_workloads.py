"""The checkers of the counter and of the commits find what a resource leaves behind that acted too late."""

from __future__ import annotations

from tests.torture.overlaps import Line
from tests.torture.workloads import Commit, lost_commits, lost_numbers, stale_commits


def test_missing_and_overwritten_numbers_are_lost() -> None:
    acknowledged = [("0", "A"), ("1", "B"), ("2", "B")]
    lines = [Line(name="C", node="N", instance=instance, word=word, at_ns=0) for word, instance in acknowledged]

    assert [] == lost_numbers(lines, "0 A  \n1 B  \n2 B  \n3 B  \n")
    assert ["1 of B", "2 of B"] == lost_numbers(lines, "0 A  \n1 A  \n")


def test_commit_is_stale_only_if_it_was_sent_after_a_later_primary_answered() -> None:
    times = [("A", 0, 1), ("A", 2, 9), ("B", 4, 5), ("B", 6, 7), ("A", 10, 11), ("B", 12, 13)]
    commits = [
        Commit(number=number, primary=primary, begun_ns=begun, ended_ns=ended)
        for number, (primary, begun, ended) in enumerate(times)
    ]

    assert [commits[4]] == list(stale_commits(commits))
    assert [commits[1]] == lost_commits(commits, {0, 2, 3, 4, 5})
