"""How the copies of a PostgreSQL leader stand, for the planner and for people."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import Final

from clussvc.model.copies import Standing
from clussvc.resources.followers import Progress
from clussvc.resources.types.postgresql_settings import PENDING
from clussvc.resources.types.postgresql_talk import Row

ASYNCHRONOUS: Final = "commits wait for no copy (Asynchronous=1): what the next leader lacks at a failure is lost"
HEAVY_SLOTS: Final = """
select slot_name, wal_status = 'lost' from pg_replication_slots
where wal_status = 'lost' or (not active and safe_wal_size < pg_current_wal_lsn() - restart_lsn) order by 1 limit 3
"""
"""Those that have used up half of what they may keep."""


def remarks(ask: Callable[[str], list[Row]], *, waits: bool, unlogged: bool = False) -> Iterator[str]:
    """What an administrator should know of the leader."""
    if not waits:
        yield ASYNCHRONOUS
    if pending := ask(PENDING)[0][0]:
        yield f"it waits for its restart to take {pending}"
    if unlogged:
        yield "it has unlogged tables, which every move, restart and failover empties"
    for name, lost in ask(HEAVY_SLOTS):
        yield f"the slot {name} " + ("was given up at KeepMB" if lost == "t" else "keeps much of the log, up to KeepMB")


def standings(
    leader: str, timeline: int, progress: Progress, *, whole: Collection[str], remarked: Collection[str]
) -> Iterator[Standing]:
    """``whole``: the copies that have every acknowledged commit. They are as fit as the leader, so that among them
    the preferred owners decide."""
    written, written_ms = progress.written
    words = "; ".join([f"leads on timeline {timeline}", *remarked])
    yield Standing(node=leader, fitness=written, until_ms=written_ms, words=words)
    for node, (at, at_ms) in progress.copies.items():
        lag = (
            f"{written - at:,} bytes and {(written_ms - at_ms) / 1000:.1f} s behind" if at < written else "with no lag"
        )
        words = f"{'follows' if node in progress.connected else 'has left'} timeline {timeline}, {lag}"
        yield Standing(node=node, fitness=written if node in whole else at, until_ms=at_ms, words=words)
