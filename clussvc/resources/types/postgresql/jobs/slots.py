"""Jobs that report on replication slots."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.replication import slots
from clussvc.resources.types.postgresql.server.data_directory import version_of
from clussvc.resources.types.postgresql.server.layout import SLOT_PREFIX


@job(exclusive=False)
def inspect(context: Job, *, originals: list[dict[str, Any]]) -> dict[str, object]:
    """Return the users' slots on this node, and which of the primary's slots would survive its promotion."""
    layout = context.layout
    with layout.connect() as session:
        found, size = slots.parse_slots(session.query(slots.SLOTS)[0][0]), slots.segment_size(session)
        ((wal_level,),) = session.query("show wal_level")
    present = [slots.Slot(**each) for each in originals if each["name"] in found]
    return {
        "version": version_of(layout.data),
        "supports_failover_slots": slots.supports_failover_slots(layout),
        "wal_level": wal_level,
        "slots": [asdict(each) for name, each in sorted(found.items()) if not name.startswith(SLOT_PREFIX)],
        "ready": [each.name for each in present if found[each.name].can_replace(each, layout, size)],
    }
