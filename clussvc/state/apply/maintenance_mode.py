"""Handler that starts and ends maintenance mode (:mod:`clussvc.model.outages.maintenance_mode`)."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import MAINTENANCE_SET, MaintenanceExpired
from clussvc.model.outages.maintenance_mode import maintenance_target
from clussvc.state.result import BY_ADMINISTRATOR, Accepted, Result, event_records
from clussvc.state.updates import SetMaintenanceMode


def set_maintenance_mode(config: Config, update: SetMaintenanceMode) -> Result:
    """Start, extend or end a maintenance period.

    An expiry is ignored if the period was extended in the meantime. Refreshing the remaining time produces no event.
    """
    before, target = config.holds.get(update.key, 0), maintenance_target(config, update.key)
    until_ms = update.until_ms if target else 0
    if (before == until_ms and not update.left_ms) or update.expired_ms not in (0, before):
        return Accepted(config=config)
    holds = {key: end for key, end in sorted({**config.holds, update.key: until_ms}.items()) if end}
    left = {
        key: ms for key, ms in sorted({**config.holds_left, update.key: update.left_ms}.items()) if ms and key in holds
    }
    after, kind = replace(config, holds=holds, holds_left=left), update.key.partition("/")[0]
    if target is None or (update.left_ms and update.expired_ms):
        return Accepted(config=after)
    message = MAINTENANCE_SET[kind](
        kind=kind, object=target.name, has_ended=not until_ms, until_ms=until_ms, left_ms=left.get(update.key, 0)
    )
    because = MaintenanceExpired() if update.expired_ms else BY_ADMINISTRATOR
    return Accepted(
        config=after,
        records=event_records(f"{kind}.hold", message, kind=kind, subject=target.name, because=because),
    )
