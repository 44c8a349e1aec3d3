"""What is kept of the data that a clone replaces: the transactions that the primary lacks, or else all data."""

from __future__ import annotations

import itertools
import os
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.replication import new_label, set_aside
from clussvc.resources.types.mariadb.backup import binlog
from clussvc.resources.types.mariadb.integrity import lineage
from clussvc.resources.types.mariadb.integrity.log_tail import binary_logs
from clussvc.resources.types.mariadb.server.gtid import Gtid, History
from clussvc.resources.types.mariadb.server.layout import FREE_BYTES_MIN, Layout, sync_path
from clussvc.resources.types.mariadb.server.relay_log import find_backlog, read_events

TRANSACTIONS: Final = "transactions"
"""The label of kept data that consist only of binary logs."""
_GTID_LIST_EVENT: Final = 163
_HEADER_BYTES: Final = 19
_COUNT_MASK: Final = (1 << 28) - 1
_LIST_ENTRY: Final = struct.Struct("<IIQ")

_Ranges = Mapping[GuardedPath, Sequence[tuple[int, int]]]
"""The starts and ends of runs of transactions, by binary log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Kept:
    """The result of ``keep``."""

    label: str
    path: Path
    """The former data directory."""
    is_expendable: bool
    """Whether it has no commit that is only there."""
    transactions: GuardedPath | None = None
    """The directory with the transactions that the primary lacks."""


def keep(layout: Layout, reason: str, primary: History, failed_over: History | None = None) -> Kept:
    """Set the data of the stopped server aside, for the clone in ``layout.incoming`` of a primary with this history.

    ``failed_over`` is the history with which the server crashed as a primary, if the present one has succeeded it
    without force. What that one lacks of it was never acknowledged by a replica, and is expendable.
    """
    is_comparable = not layout.reset_mark.exists() and lineage.read(layout.data) == lineage.read(layout.incoming)
    missing = _missing_transactions(layout.data, primary) if is_comparable else None
    if missing and _size_bytes(missing) + 2 * FREE_BYTES_MIN > layout.folder.free_bytes():
        missing = None
    is_unacknowledged = failed_over is not None and _missing_transactions(layout.data, primary | failed_over) == {}
    transactions = _copy(layout, missing, expendable=is_unacknowledged) if missing else None
    label = new_label(layout.data, reason, expendable=missing is not None)
    path = set_aside(layout.data, label)
    return Kept(label=label, path=path, is_expendable=missing is not None, transactions=transactions)


def _missing_transactions(data: GuardedPath, primary: History) -> _Ranges | None:
    """Find what the primary lacks. Return None unless the binary logs have all of it."""
    logs = _logs_since_common_state(data, primary)
    if not logs:
        return None
    reached = {(gtid.domain, gtid.server): gtid.sequence for gtid in primary.gtids}
    last_missing: dict[tuple[int, int], Gtid] = {}
    missing: dict[GuardedPath, list[tuple[int, int]]] = {}
    for path in logs:
        with path.open("rb") as file:
            for gtid, _, start, end in binlog.transactions(file, binlog.FIRST_OFFSET, path.stat().st_size):
                if gtid.sequence <= reached.get((gtid.domain, gtid.server), -1):
                    continue
                last_missing[gtid.domain, gtid.server] = gtid
                ranges = missing.setdefault(path, [])
                first = ranges.pop()[0] if ranges and ranges[-1][1] == start else start
                ranges.append((first, end))
    known = primary | History(tuple(last_missing.values()))
    return None if find_backlog(data, known) else missing


def _logs_since_common_state(data: GuardedPath, primary: History) -> list[GuardedPath]:
    """Return the binary logs from the last one that begins in a state which the primary has passed through."""
    logs = binary_logs(data)
    for index in reversed(range(len(logs))):
        start = _starting_history(logs[index])
        if start is None:
            return []
        # An empty history is that of any database, so the first transaction must show that it is the same one.
        start = start or _first_transaction(logs[index:])
        if start and primary.contains(start):
            return logs[index:]
    return []


def _starting_history(log: GuardedPath) -> History | None:
    """Read the list of GTIDs at the beginning of a binary log. Return None if it is damaged."""
    offset = next((offset for offset, kind, _, _ in read_events(log) if kind == _GTID_LIST_EVENT), None)
    if offset is None:
        return None
    with log.open("rb") as file:
        file.seek(offset + _HEADER_BYTES)
        size_bytes = (int.from_bytes(file.read(4), "little") & _COUNT_MASK) * _LIST_ENTRY.size
        if size_bytes > log.stat().st_size - file.tell():
            return None
        return History(tuple(Gtid(*entry) for entry in _LIST_ENTRY.iter_unpack(file.read(size_bytes))))


def _first_transaction(logs: Sequence[GuardedPath]) -> History:
    for path in logs:
        with path.open("rb") as file:
            for transaction in binlog.transactions(file, binlog.FIRST_OFFSET, path.stat().st_size):
                return History((transaction.gtid,))
    return History()


def _size_bytes(missing: _Ranges) -> int:
    return sum(end - start for ranges in missing.values() for start, end in ranges)


def _copy(layout: Layout, missing: _Ranges, *, expendable: bool) -> GuardedPath:
    """Store the transactions durably as kept data, in binary logs of the same names."""
    draft = layout.folder / f"{TRANSACTIONS}.draft"
    draft.remove_tree()
    layout.make_directory(draft)
    for path, ranges in missing.items():
        descriptor = (draft / path.name).open_descriptor(os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, user=layout.user)
        with open(descriptor, "wb") as copy, path.open("rb") as log:
            for start, end in ranges:
                chunks = binlog.excerpt(log, start, end)
                has_header = copy.tell() > 0
                copy.writelines(itertools.islice(chunks, int(has_header), None))
            copy.flush()
            os.fsync(descriptor)
    sync_path(draft)
    label = new_label(layout.data, TRANSACTIONS, expendable=expendable)
    kept = layout.data.with_name(f"{layout.data.name}.kept-{label}")
    draft.rename(kept)
    sync_path(layout.folder)
    return kept
