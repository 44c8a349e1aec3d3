"""Which copies a leader may count on, by what its database says of them from one look to the next."""

from __future__ import annotations

from clussvc.resources.followers import GONE_MS, NEAR_BYTES, SILENT_MS, Connection, Followers, Progress

BOTH = frozenset("BC")


def look(followers, now_ms, *, written=100, mark=0, coming=(), **confirmed):
    """One look, at which these copies are connected; B and C are required and agreed."""
    connected = [Connection(name=name, confirmed=at) for name, at in confirmed.items()]
    return followers.judge(
        now_ms=now_ms,
        required=BOTH,
        agreed=BOTH | {"A"},
        connected=connected,
        coming=coming,
        written=written,
        mark=mark,
    )


def test_a_copy_without_a_connection_is_given_up_after_a_moment():
    followers = Followers(now_ms=0)
    assert "C" not in look(followers, GONE_MS, B=100).lost
    seen = look(followers, GONE_MS + 1, B=100)
    assert "C" in seen.lost and "B" not in seen.lost
    assert {"B"} == seen.following


def test_a_copy_that_is_about_to_follow_has_longer():
    followers = Followers(now_ms=0)
    seen = look(followers, SILENT_MS, B=100, coming={"C"})
    assert "C" not in seen.lost and {"B"} == seen.following
    assert "C" in look(followers, SILENT_MS + 1, B=100, coming={"C"}).lost


def test_nobody_waits_for_a_node_that_is_known_to_be_down():
    followers = Followers(now_ms=0, down={"C"})
    assert {"C"} == look(followers, 0, B=100).lost & BOTH
    assert not look(followers, 1, B=100, C=100).lost & BOTH, "it is back"


def test_silence_counts_only_when_there_is_something_to_confirm():
    followers = Followers(now_ms=0)
    look(followers, 0, B=100, C=100)
    assert not look(followers, 10_000, B=100, C=100).lost & BOTH

    assert not look(followers, 10_000 + SILENT_MS, written=200, B=200, C=100).lost & BOTH
    seen = look(followers, 10_001 + SILENT_MS, written=200, B=200, C=100)
    assert {"C"} == seen.lost & BOTH and {"B"} == seen.following
    assert {"B", "C"} == look(followers, 20_000, written=300, B=300, C=150).following, "it confirms again"


def test_complete_is_who_has_what_was_written_before():
    seen = look(Followers(now_ms=0), 0, written=200, mark=150, B=150, C=149)
    assert ({"B", "C"}, {"B"}) == (seen.following, seen.complete)


def test_who_is_far_behind_is_not_waited_for():
    seen = look(Followers(now_ms=0), 0, written=NEAR_BYTES + 101, B=101, C=100)
    assert {"B"} == seen.following


def test_a_copy_has_everything_until_the_last_look_that_it_has_reached():
    progress = Progress()
    for wall_ms, written, confirmed in ((1_000, 10, 10), (2_000, 20, 10), (3_000, 30, 25), (9_000, 30, 25)):
        progress.see(written, [Connection(name="B", confirmed=confirmed)], wall_ms)
    assert (progress.written, progress.copies) == ((30, 3_000), {"B": (25, 2_000)})
    progress.see(40, [], 10_000)
    assert (progress.connected, progress.copies) == (frozenset(), {"B": (25, 2_000)})
