"""Server settings and defaults of databases and roles that void durability."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from clussvc.model.resources.conditions import DURABILITY
from clussvc.plugin.types.base import Resource

_OFF: Final = ("off", "of", "false", "f", "no", "n", "0")
_ON: Final = ("on", "true", "t", "yes", "y", "1")
_UNSAFE: Final = {
    "fsync": (_OFF, "a crash of the node can corrupt the database"),
    "full_page_writes": (_OFF, "a crash of the node can leave damaged pages"),
    "data_sync_retry": (_ON, "a write error can lose data unnoticed"),
    "zero_damaged_pages": (_ON, "the rows of a damaged page are discarded"),
    "synchronous_commit": (_OFF, "a crash or failover can lose acknowledged commits"),
}
"""For each setting, its unsafe values and their effect."""
_WEAK_COMMITS: Final = {
    "local": "a failover can lose acknowledged commits",
    "remote_write": "a simultaneous crash of the nodes can lose acknowledged commits",
}
NAMED_MAX: Final = 8
"""A resource can have only a few warnings, so further settings share one."""
EFFECTIVE: Final = f"""
select name, current_setting(name), '' from unnest(array{list(_UNSAFE)}) as name
union all
select split_part(entry, '=', 1), split_part(entry, '=', 2), coalesce(nullif(
    concat_ws(' IN ', 'ROLE ' || quote_ident(rolname), 'DATABASE ' || quote_ident(datname)), ''), 'ROLE ALL')
from pg_db_role_setting left join pg_roles on pg_roles.oid = setrole
  left join pg_database on pg_database.oid = setdatabase, unnest(setconfig) as entry
where split_part(entry, '=', 1) in {tuple(_UNSAFE)} and not pg_is_in_recovery() order by 3, 1
"""  # noqa: S608
"""Query for the name, value and scope of these settings. The scope is empty for the value in this session."""


def unsafe_settings(rows: Iterable[Sequence[str]], *, is_replicated: bool) -> dict[str, str]:
    """Describe the rows of EFFECTIVE that void durability, by name and scope."""
    texts = {}
    for name, value, scope in rows:
        values, effect = _UNSAFE.get(name, ((), ""))
        # On a replicated server the cluster sets synchronous_commit, and its own sessions use local.
        if is_replicated and scope and value.lower() in _WEAK_COMMITS:
            effect = _WEAK_COMMITS[value.lower()]
        elif value.lower() not in values:
            continue
        remedy = f"Run ALTER {scope} RESET {name}" if scope else "Remove that setting"
        texts[f"{name} {scope}".strip()] = f"{name} is {value}{scope and f' for {scope}'}, so {effect}. {remedy}"
    return texts


class DurabilityWarnings:
    """Keeps one warning raised for each unsafe setting of a server."""

    def __init__(self, resource: Resource, *, is_replicated: bool) -> None:
        self._resource, self._is_replicated = resource, is_replicated
        self._raised: set[str] = set()

    def update(self, rows: Iterable[Sequence[str]]) -> None:
        """Raise and clear warnings according to the rows of EFFECTIVE."""
        unsafe = unsafe_settings(rows, is_replicated=self._is_replicated)
        texts = dict(list(unsafe.items())[:NAMED_MAX])
        if more := list(unsafe)[NAMED_MAX:]:
            texts["more"] = f"further defaults void durability (\\drds in psql lists them): {', '.join(more)}"
        for key in self._raised - texts.keys():
            self._resource.clear_warning(f"{DURABILITY}:{key}")
        for key, text in texts.items():
            self._resource.raise_warning(f"{DURABILITY}:{key}", text)
        self._raised = set(texts)
