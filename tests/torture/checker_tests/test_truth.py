"""The status checker excuses only an owner that failed before its recorder could write."""

from tests.torture.overlaps import Line
from tests.torture.truth import Claim, check_status


def false_claims(written_ms, shown_ms):
    lines = [Line(name="G", node="N1", instance="a", word="alive", at_ns=ms * 1_000_000) for ms in written_ms]
    return len(check_status([Claim("N3", "G", "N2", ms, ms) for ms in shown_ms], lines, 1_000).found)


def test_an_owner_that_never_wrote_may_be_shown_only_briefly_between_two_runs():
    assert false_claims([0, 20_000], [9_000, 9_500]) == 0
    assert false_claims([0, 20_000], [9_000, 14_000]) == 2
    assert false_claims(range(0, 20_000, 100), [9_000]) == 1
