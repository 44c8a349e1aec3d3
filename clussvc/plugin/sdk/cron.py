"""Cron schedules: five crontab fields, a nickname such as ``@daily``, or ``every 15m``.

APScheduler computes the times, but its crontab parser is not used. It counts weekdays from Monday and requires both the
day and the weekday to match, whereas cron counts from Sunday and accepts either. It is given wall-clock times
without a zone, because it loses a run that daylight saving time has shifted.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from clussvc.model.user_input import units
from clussvc.model.user_input.time_zones import find_zone, unknown_zone

WEEKDAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
NICKNAMES: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
ORIGIN: Final = datetime(2000, 1, 1, tzinfo=UTC)
"""The origin of intervals, the same on every node."""
CLOCK_CHANGE_MAX: Final = timedelta(hours=3)


class UnknownZoneError(ValueError):
    """This node lacks the time zone of a schedule, which may be valid on the others."""


def zone_or_utc(name: object) -> str:
    """Return the name if this node knows the zone, for work that is better done at other hours than never."""
    zone = str(name or "").strip()
    return zone if find_zone(zone) else "UTC"


class CronSchedule:
    """A parsed schedule. Raises ValueError with a message for the user. In UTC, that is the same on every node."""

    def __init__(self, text: str, zone: str = "UTC") -> None:
        # Imported here, because the service loads every type to read its declaration.
        from apscheduler.triggers.cron import CronTrigger
        from apscheduler.triggers.interval import IntervalTrigger

        text = text.strip().lower()
        fields = NICKNAMES.get(text, text).split()
        self._triggers: list[Any] = []
        # The schedule is stored as typed, so it must have a form that the nodes of every release can read.
        if every := re.fullmatch(r"every +([1-9]\d{0,4}) *(s|m|min|h|d)", text):
            interval_s = units.parse(every[1] + every[2], "s")
            self._triggers.append(IntervalTrigger(seconds=interval_s, start_date=ORIGIN, timezone=UTC))
        elif len(fields) == 5:
            minute, hour, day, month, weekday = fields
            months = re.sub("|".join(MONTHS), lambda name: str(MONTHS.index(name[0]) + 1), month)
            both = day.startswith("*") or weekday.startswith("*")
            for days, weekdays in [(day, weekday)] if both else [(day, "*"), ("*", weekday)]:
                when = {
                    "minute": _numbers(minute, "minutes", 0, 59),
                    "hour": _numbers(hour, "hours", 0, 23),
                    "day": _numbers(days, "days", 1, 31),
                    "month": _numbers(months, "months", 1, 12),
                    "day_of_week": _weekday_names(weekdays),
                }
                self._triggers.append(CronTrigger(timezone=UTC, **when))
        else:
            raise ValueError("write five fields as in a crontab ('30 2 * * *'), '@daily', or 'every 15m'")
        timezone = UTC if every else find_zone(zone)
        if timezone is None:
            raise UnknownZoneError(unknown_zone(zone))
        self._zone = timezone
        self._daily = not every and "*" not in fields[1]
        self.after(ORIGIN)

    def after(self, moment: datetime) -> datetime:
        """Return the first due time after ``moment``.

        A time of day that DST skips is due as much later as the clocks advance. One that occurs twice is due once.
        """
        wall = moment.astimezone(UTC) + min(self._offsets_around(moment))
        due: list[datetime] = []
        # Around a change of the clocks, a later time of day can be the earlier moment.
        while not due or wall < min(due) + max(self._offsets_around(min(due))):
            wall = self._next_wall_time(wall)
            due += [candidate for candidate in self._moments_of(wall) if candidate > moment]
        return min(due)

    def _offsets_around(self, moment: datetime) -> list[timedelta]:
        ends = (moment - CLOCK_CHANGE_MAX, moment + CLOCK_CHANGE_MAX)
        return [end.astimezone(self._zone).utcoffset() or timedelta() for end in ends]

    def _next_wall_time(self, wall: datetime) -> datetime:
        times = [trigger.get_next_fire_time(None, wall + timedelta(milliseconds=1)) for trigger in self._triggers]
        first: datetime | None = min(filter(None, times), default=None)
        if first is None:
            raise ValueError("there is no such day")
        return first

    def _moments_of(self, wall: datetime) -> list[datetime]:
        first = wall.replace(tzinfo=self._zone, fold=0).astimezone(UTC)
        second = wall.replace(tzinfo=self._zone, fold=1).astimezone(UTC)
        return [first, second] if second > first and not self._daily else [first]


def _numbers(field: str, unit: str, low: int, high: int) -> str:
    """Expand a field into a list. APScheduler ignores steps after names, and refuses some steps that cron allows."""
    values: list[str] = []
    for part in field.split(","):
        if (unit, part) == ("days", "last"):
            values.append(part)
            continue
        found = re.fullmatch(r"(?:\*|(\d{1,4})(?:-(\d{1,4}))?)(?:/(0*[1-9]\d{0,3}))?", part)
        first = int(found[1] or low) if found else -1
        last = int(found[2] or (found[1] if not found[3] else None) or high) if found else -1
        if found is None or not low <= first <= last <= high:
            raise ValueError(f"{part!r} names no {unit}; they are {low} to {high}")
        values += map(str, range(first, last + 1, int(found[3] or 1)))
    return ",".join(values)


def _weekday_names(field: str) -> str:
    """Convert cron's weekday field to a list of names."""
    days = set()
    for part in field.split(","):
        numbers = re.sub("|".join(WEEKDAYS), lambda name: str(WEEKDAYS.index(name[0])), part).replace("*", "0-6")
        found = re.fullmatch(r"([0-7])(?:-([0-7]))?(?:/([1-9]\d?))?", numbers)
        if found is None:
            raise ValueError(f"{part!r} names no weekdays; they are 0 to 7 from Sunday on, or mon to sun")
        first, last = int(found[1]), int(found[2] or (7 if found[3] else found[1]))
        days |= {day % 7 for day in range(first, (last if last >= first else last + 7) + 1, int(found[3] or 1))}
    return ",".join(WEEKDAYS[day] for day in sorted(days))
