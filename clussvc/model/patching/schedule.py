"""The schedule of patching: windows such as ``Sun 02:00-05:00`` or ``second Tue 22:00-04:00``, in a time zone.

A crontab line can express neither the end of a window nor "the second Tuesday", so this is not a cron schedule.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Final, NamedTuple

from clussvc.model.user_input.time_zones import find_zone, unknown_zone

DEFAULT_LENGTH: Final = timedelta(hours=4)
SEARCH_DAYS: Final = 70
"""Every recurring schedule has a window within this many days."""
_WEEKDAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_LAST: Final = -1
_ORDINALS: Final = {"first": 1, "second": 2, "third": 3, "fourth": 4, "last": _LAST}
_ORDINALS_SHORT: Final = {"1st": 1, "2nd": 2, "3rd": 3, "4th": 4}
_FORM: Final = r"(?:every )?(.+?) (?:at )?(\d\d?:\d\d)(?: ?(?:-|to) ?(\d\d?:\d\d))?"
_EXAMPLES: Final = "write 'Sun 02:00-05:00', 'second Tue 22:00-04:00', 'daily 03:00-04:00' or '2027-01-16 02:00-05:00'"


class Window(NamedTuple):
    """One window, in milliseconds since 1970."""

    start_ms: int
    end_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    """A parsed schedule."""

    zone: tzinfo
    start: time
    length: timedelta
    """The time from the start to the end on a wall clock."""
    once: date | None = None
    weekdays: frozenset[int] = frozenset()
    week: int = 0
    """Which of these weekdays of a month counts: 1 to 4, -1 for the last, or 0 for all."""

    def next_window(self, at_ms: int) -> Window | None:
        """Return the first window that starts after that time."""
        return next((window for window in self._windows(at_ms, 0, SEARCH_DAYS) if window.start_ms > at_ms), None)

    def latest_window(self, at_ms: int) -> Window | None:
        """Return the last window that has started by that time."""
        return max(
            (window for window in self._windows(at_ms, -SEARCH_DAYS, 0) if window.start_ms <= at_ms), default=None
        )

    def local_text(self, at_ms: int) -> str:
        """Format a time in the schedule's time zone."""
        return f"{datetime.fromtimestamp(at_ms / 1_000, self.zone):%a %Y-%m-%d %H:%M %Z}"

    def _windows(self, at_ms: int, first_day: int, last_day: int) -> Iterator[Window]:
        if self.once is not None:
            yield self._window_on(self.once)
            return
        today = datetime.fromtimestamp(at_ms / 1_000, self.zone).date()
        days = (today + timedelta(days=offset) for offset in range(first_day, last_day + 1))
        yield from (self._window_on(day) for day in days if self._is_due(day))

    def _is_due(self, day: date) -> bool:
        if day.weekday() not in self.weekdays:
            return False
        if self.week == _LAST:
            return (day + timedelta(days=7)).month != day.month
        return self.week in (0, (day.day + 6) // 7)

    def _window_on(self, day: date) -> Window:
        """A time that daylight saving skips is an hour later, and one that it repeats counts the first time."""
        start = datetime.combine(day, self.start, self.zone)
        start_s, end_s = start.timestamp(), (start + self.length).timestamp()
        if end_s <= start_s:
            end_s = start_s + self.length.total_seconds()
        return Window(int(start_s * 1_000), int(end_s * 1_000))


def parse_zone(name: str) -> tzinfo:
    """Return the time zone with that name. Raises ValueError."""
    if name.upper() in ("", "UTC"):
        return UTC
    zone = find_zone(name)
    if zone is None:
        raise ValueError(unknown_zone(name))
    return zone


def parse_schedule(text: str, zone: str = "") -> Schedule:
    """Parse a schedule. Raises ValueError with a message for the user."""
    parts = re.fullmatch(_FORM, " ".join(text.lower().split()), re.ASCII)
    if parts is None:
        raise ValueError(f"{text[:60]!r} is not a schedule; {_EXAMPLES}")
    days, start = parts[1], _time_of_day(parts[2])
    length = _length(start, _time_of_day(parts[3])) if parts[3] else DEFAULT_LENGTH
    if re.fullmatch(r"2\d{3}-\d\d-\d\d", days):
        return Schedule(zone=parse_zone(zone), start=start, length=length, once=_date(days))
    ordinal, _, rest = days.partition(" ")
    week = (_ORDINALS | _ORDINALS_SHORT).get(ordinal, 0)
    weekdays = range(7) if days in ("daily", "day") else map(_weekday, (rest if week else days).split(","))
    return Schedule(zone=parse_zone(zone), start=start, length=length, weekdays=frozenset(weekdays), week=week)


def _date(text: str) -> date:
    try:
        return date.fromisoformat(text)
    except ValueError:
        raise ValueError(f"there is no day {text}") from None


def _time_of_day(text: str) -> time:
    hour, minute = map(int, text.split(":"))
    if minute > 59 or hour > 23:
        raise ValueError(f"{text} is not a time of day from 00:00 to 23:59")
    return time(hour, minute)


def _length(start: time, end: time) -> timedelta:
    minutes = (60 * (end.hour - start.hour) + end.minute - start.minute) % (24 * 60)
    if not minutes:
        raise ValueError("the window ends when it starts; give it a later end")
    return timedelta(minutes=minutes)


def _weekday(word: str) -> int:
    word = word.strip()
    for number, name in enumerate(_WEEKDAYS):
        if len(word) >= 3 and f"{name}s".startswith(word):
            return number
    raise ValueError(f"{word[:60]!r} is not a weekday or a date; {_EXAMPLES}")
