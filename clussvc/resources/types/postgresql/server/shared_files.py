"""Finds the parts of a database on a shared disk that do not move with its group."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence

from clussvc.resources.types.postgresql.migration.config_import import RULE_FILES, read_file, without_settings
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, read_settings
from clussvc.resources.types.postgresql.server.data_sets import links_in
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath


def stray_links(data: GuardedPath, disks: Sequence[GuardedPath]) -> Iterator[str]:
    """Yield a problem for the WAL directory and each tablespace that is on none of the disks, although the data are."""
    for link, target in sorted(links_in(data).items()) if _is_on(data, disks) else ():
        if not _is_on(target, disks):
            kind = "WAL directory" if link.name == "pg_wal" else "tablespace"
            yield (
                f"the {kind} {target} is on no disk that the server depends on, so other nodes lack it. Move it to"
                f" such a disk and correct the link {link}, or add a dependency on its disk"
            )


def local_rule_files(data: GuardedPath, disks: Sequence[GuardedPath], user: str) -> dict[str, GuardedPath]:
    """Return hba_file and ident_file if they name files of this node."""
    settings = read_settings(data / "postgresql.conf", data / AUTO_CONF, user=user)
    paths = {name: data / settings[name] for name in RULE_FILES if settings.get(name)}
    return {name: path for name, path in paths.items() if not _is_on(path, [data, *disks])}


def use_copied_rule_files(
    data: GuardedPath, disks: Sequence[GuardedPath], user: str, *, is_first_start: bool
) -> dict[str, GuardedPath]:
    """Return the settings that make a database which was copied from elsewhere use the rules that came with it.

    Such a database is recognised by an outdated data_directory. At the first start of a resource, its postgresql.conf
    is corrected. An established resource may rely on files that are maintained on each node, so it falls back to the
    copies only where those are missing.
    """
    config = data / "postgresql.conf"
    if GuardedPath(read_settings(config, user=user).get("data_directory", data)).resolve() == data.resolve():
        return {}
    copies = {
        name: data / RULE_FILES[name]
        for name, path in local_rule_files(data, disks, user).items()
        if (data / RULE_FILES[name]).is_file() and (is_first_start or not path.exists())
    }
    if copies and is_first_start and not config.is_symlink():
        text = without_settings(read_file(config, user), [*copies, "data_directory", "external_pid_file"])
        mode = config.stat().st_mode & 0o777
        replace_file(config, os.fsencode(text), mode=mode, durable=True, owner=user)
    return copies


def _is_on(path: GuardedPath, disks: Sequence[GuardedPath]) -> bool:
    return any(path.resolve().is_relative_to(disk.resolve()) for disk in disks)
