"""The notes in the status of a PostgreSQL primary."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from clussvc.model.facts.replicas.statuses import SettingsLowered, SettingsPending, SlotRetainsWal
from clussvc.resources.types.postgresql.config.settings import AT_LEAST_PRIMARY, PENDING
from clussvc.resources.types.postgresql.server.connection import Row

HEAVY_SLOTS: Final = """
select slot_name, wal_status = 'lost' from pg_replication_slots
where wal_status = 'lost' or (not active and safe_wal_size < pg_current_wal_lsn() - restart_lsn) order by 1 limit 3
"""
"""Query for slots that are lost, or are inactive and have used half of the WAL that they may retain."""
PENDING_VALUES: Final = """
select name, setting, coalesce(
    (select file.setting from pg_file_settings as file where lower(file.name) = used.name order by seqno desc limit 1),
    boot_val)
from pg_settings as used where pending_restart order by name
"""
"""Query for the value in use and the configured value of each setting that waits for a restart."""


def remarks(run_query: Callable[[str], list[Row]]) -> Iterator[str]:
    """Yield notes on the primary for administrators."""
    if pending := run_query(PENDING)[0][0]:
        yield SettingsPending(settings=tuple(pending.split(", ")))
        if lowered := [name for name, used, wanted in run_query(PENDING_VALUES) if _is_lowered(name, used, wanted)]:
            yield SettingsLowered(settings=tuple(lowered))
    for name, lost in run_query(HEAVY_SLOTS):
        yield SlotRetainsWal(slot=name, invalidated=lost == "t")


def _is_lowered(name: str, used: str, wanted: str) -> bool:
    """Return whether a limit is being lowered, which no standby can do before its primary.

    A value that is not written as a plain number counts as lowered, because a restart applies it in either case.
    """
    return name in AT_LEAST_PRIMARY and not (wanted.isdecimal() and wanted[0] != "0" and int(wanted) >= int(used))
