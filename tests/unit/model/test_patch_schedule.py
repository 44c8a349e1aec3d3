"""The windows of a patch schedule."""

from datetime import UTC, datetime

import pytest

from clussvc.model.patching.schedule import parse_schedule


def ms(text):
    return int(datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp() * 1_000)


@pytest.mark.parametrize(
    ("text", "zone", "now", "start", "end"),
    [
        ("every Sunday 02:00 to 05:00", "", "2027-01-01", "2027-01-03 02:00", "2027-01-03 05:00"),
        ("second Tue 22:00-04:00", "", "2027-01-13", "2027-02-09 22:00", "2027-02-10 04:00"),
        ("last sat 1:00", "", "2027-01-01", "2027-01-30 01:00", "2027-01-30 05:00"),
        ("Mon, Thu 03:00-03:30", "Asia/Tokyo", "2027-01-04", "2027-01-06 18:00", "2027-01-06 18:30"),
        ("2028-06-01 02:00", "America/New_York", "2027-01-01", "2028-06-01 06:00", "2028-06-01 10:00"),
        # Berlin skips from 02:00 to 03:00 in March, and repeats that hour in October.
        ("Sun 02:00-05:00", "Europe/Berlin", "2027-03-27", "2027-03-28 01:00", "2027-03-28 03:00"),
        ("Sun 02:00-03:00", "Europe/Berlin", "2027-03-27", "2027-03-28 01:00", "2027-03-28 02:00"),
        ("daily 02:30-05:00", "Europe/Berlin", "2027-10-30 12:00", "2027-10-31 00:30", "2027-10-31 04:00"),
        ("daily 02:30-05:00", "Europe/Berlin", "2027-10-31 00:31", "2027-11-01 01:30", "2027-11-01 04:00"),
    ],
)
def test_the_next_window(text, zone, now, start, end):
    schedule = parse_schedule(text, zone)

    assert schedule.next_window(ms(now)) == (ms(start), ms(end))
    assert schedule.latest_window(ms(start)) == schedule.latest_window(ms(end)) == (ms(start), ms(end))


@pytest.mark.parametrize(
    ("text", "zone", "words"),
    [
        ("0 2 * * sun", "", "is not a schedule"),
        ("fifth Tue 02:00", "", "is not a weekday"),
        ("Sun 25:00", "", "is not a time of day"),
        ("Sun 02:00-02:00", "", "ends when it starts"),
        ("2027-02-30 02:00", "", "there is no day"),
        ("Sun 02:00", "../etc/passwd", "there is no time zone"),
    ],
)
def test_a_bad_schedule_is_explained(text, zone, words):
    with pytest.raises(ValueError, match=words):
        parse_schedule(text, zone)
