"""The base class of the accesses that show only a part of the cluster."""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from clussvc.admin.access import ClusterAccess
from clussvc.model.records import HistoryEntry


class LimitedAccess:
    """Cluster access for one query of a caller who may not see everything."""

    def __init__(self, whole: ClusterAccess) -> None:
        self.whole = whole

    def visible_events(self, entries: Iterable[HistoryEntry]) -> list[HistoryEntry]:
        """Return the events as the caller may see them."""
        raise NotImplementedError


def is_limited(access: ClusterAccess) -> bool:
    """Return whether the access shows only a part of the cluster."""
    return isinstance(cast(object, access), LimitedAccess)


def unlimited(access: ClusterAccess) -> ClusterAccess:
    """Return the access to everything. The caller must see nothing of it but numbers, or what was filtered again."""
    return cast(LimitedAccess, access).whole if is_limited(access) else access


def visible_events(access: ClusterAccess, entries: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    """Return events from another source as the access would show them."""
    return cast(LimitedAccess, access).visible_events(entries) if is_limited(access) else list(entries)
