"""Warns of the logical slots of a primary that no replica synchronizes, so that a move needs consent."""

from __future__ import annotations

import contextlib
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.data.data_risks import MOVE_LOSES_DATA
from clussvc.plugin.data_warnings import list_names
from clussvc.plugin.types.base import Resource, update_warning
from clussvc.resources.types.postgresql.replication import slots
from clussvc.resources.types.postgresql.server.layout import SLOT_PREFIX, ReplicaLayout

SLOTS_AT_RISK: Final = f"{MOVE_LOSES_DATA}:slots"


def check_logical_slots(resource: Resource, layout: ReplicaLayout) -> None:
    """Raise or clear the warning of the primary resource. It stays as it is if the server does not answer."""
    with contextlib.suppress(ClusterError, OSError):
        names = _unsynchronized_slots(layout)
        if slots.supports_failover_slots(layout):
            remedy = "Turn on 'cluster postgresql slot-sync', and give them the option failover"
        else:
            remedy = f"Only PostgreSQL {slots.FAILOVER_SLOTS_VERSION} and newer can keep them"
        text = (
            f"a switchover or a failover loses the logical slots {list_names(names)}, so their consumers miss changes."
            f" {remedy}"
        )
        update_warning(resource, SLOTS_AT_RISK, text if names else "")


def _unsynchronized_slots(layout: ReplicaLayout) -> list[str]:
    """Return the usable permanent logical slots that stay behind. This costs no query if users have no slots."""
    if all(path.name.startswith(SLOT_PREFIX) for path in (layout.data / "pg_replslot").glob("*")):
        return []
    with layout.connect() as session:
        present = slots.parse_slots(session.query(slots.SLOTS)[0][0])
    is_synchronizing = slots.uses_failover_slots(layout)
    usable = [slot for slot in present.values() if slot.logical and not slot.temporary and not slot.lost]
    return [slot.name for slot in usable if not (is_synchronizing and slot.failover)]
