"""Optional duties: work such as backups or schedules, which needs more from a node than the service itself does."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config

DUTIES_TOPIC: Final = "duties"
"""The node query for what a node lacks for duties that are being set up."""
UNMET_MAX: Final = 50
"""The most unmet duties that one node reports. A larger number has a single cause."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Duty:
    """An optional duty, and what it needs on every node that may perform it."""

    name: str
    """What follows "for the" in a sentence, such as "backups"."""
    consequence: str
    """What happens on a node that lacks something, as a clause."""
    programs: tuple[str, ...] = ()
    time_zone: str = ""
    property: str = ""
    """The property that is refused while a node lacks something. Without one, a change only gets a note."""


def zone_duties(name: str, consequence: str, property_name: str, time_zone: object) -> list[Duty]:
    """Return the duty of a schedule in that time zone, or none for UTC, which needs no file."""
    zone = str(time_zone or "").strip()
    if zone in ("", "UTC"):
        return []
    return [Duty(name=name, consequence=consequence, time_zone=zone, property=property_name)]


def cluster_duties(config: Config) -> list[Duty]:
    """Return the duties that every node has as a possible coordinator."""
    offset = "while that node is the coordinator, they may follow UtcOffsetMinutes instead"
    duties = zone_duties("failback windows", offset, "TimeZone", config.time_zone)
    patch_zone = config.setting("PatchTimeZone")
    if config.setting("PatchSchedule") and patch_zone.upper() != "UTC":
        skipped = "while that node is the coordinator, it may start no scheduled patch run"
        duties += zone_duties("patch windows", skipped, "PatchTimeZone", patch_zone)
    return duties
