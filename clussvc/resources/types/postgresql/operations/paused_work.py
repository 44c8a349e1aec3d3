"""The work that a restored copy must not do by itself.

Its subscriptions would consume changes that are meant for the original. Its scheduled jobs would repeat the original's
effects on other systems, and could delete the rows for which the copy was made.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

PRELOAD: Final = "shared_preload_libraries"
SCHEDULERS: Final = frozenset({"pg_cron", "pg_partman_bgw"})
"""These are not loaded at all, because pg_cron has a setting that pauses it only from version 1.6 on."""


def pausing_settings(inherited: Mapping[str, str]) -> str:
    """Return the lines that pause this work in a postgresql.conf with these settings."""
    lines = "max_logical_replication_workers = 0\n"
    if PRELOAD in inherited:
        libraries = _other_libraries(inherited[PRELOAD]).replace("'", "''")
        lines += f"{PRELOAD} = '{libraries}'\n"
    return lines


def without_schedulers(setting: str) -> str:
    """Return an entry of the property Settings that loads no job scheduler."""
    name, _, value = setting.partition("=")
    if name.strip().lower() != PRELOAD:
        return setting
    libraries = _other_libraries(value.strip().strip("'"))
    return f"{PRELOAD}={libraries}"


def _other_libraries(value: str) -> str:
    libraries = (library.strip() for library in value.split(","))
    return ",".join(library for library in libraries if _name_of(library) not in SCHEDULERS)


def _name_of(library: str) -> str:
    return library.strip('"').rpartition("/")[2].removesuffix(".so")
