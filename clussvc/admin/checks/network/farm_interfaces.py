"""The check that no two load balancers use one network interface, which takes only one packet filter."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state import farm_interfaces
from clussvc.state.farm_state import Farm, farms


def shared_interface_refusal(before: Config, after: Config, notes: list[str]) -> Report | None:
    """Refuse a change after which two farms that are set to online would newly share an interface.

    One that is set to offline only gets a note, because it may be meant to replace the other.
    """
    conflicts = list(farm_interfaces.conflicts(after))
    known = {_key(first, second) for first, second, _ in farm_interfaces.conflicts(before)} if conflicts else set()
    for first, second, place in conflicts:
        if _key(first, second) in known:
            continue
        was_wanted = any(farm.wanted and farm.resource.id == second.resource.id for farm in farms(before))
        is_second_in_use = second.wanted and (was_wanted or not first.wanted)
        new, existing = (first, second) if is_second_in_use else (second, first)
        problem = f"{farm_interfaces.describe(new, existing, place)}. {farm_interfaces.remedy(new, existing)}"
        if first.wanted and second.wanted:
            return Report.of("interface-taken", Win32.IPADDR_IN_USE, "{message}", message=problem)
        if any(farm.resource.id not in before.resources for farm in (first, second)) and problem not in notes:
            notes.append(problem)
    return None


def _key(first: Farm, second: Farm) -> tuple[str, str, bool]:
    return first.resource.id, second.resource.id, first.wanted and second.wanted
