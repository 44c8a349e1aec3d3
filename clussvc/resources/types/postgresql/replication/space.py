"""Whether a base backup fits on a replica's disks once its present data are removed."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping
from typing import Final

from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.logs.program_output import parsing
from clussvc.resources.types.postgresql.server.worker import PrimaryServer
from clussvc.system.guarded import GuardedPath

GROWTH: Final = 1.1
"""Allows for partly used blocks, and for writes during the copy."""
SIZES: Final = """
with recursive file(location, path, size, isdir) as (
    select '', '.', 0::bigint, true
    union all select pg_tablespace_location(oid), 'pg_tblspc/' || oid, 0, true
    from pg_tablespace where pg_tablespace_location(oid) like '/%'
  union all
    select location, path || '/' || name, stat.size, stat.isdir
    from file, pg_ls_dir(case when file.isdir then path end, true, false) as name,
         pg_stat_file(path || '/' || name, true) as stat
    where name not in ('pg_wal', 'pg_tblspc', 'pgsql_tmp', 'lost+found'))
select json_build_array(json_object_agg(location, size), 3 * pg_size_bytes(current_setting('wal_segment_size')))
from (select location, sum(size) as size from file group by location) as sizes
"""
"""Query for the bytes in the data directory and in each tablespace, and the least WAL that a new replica needs. Unlike
pg_database_size, it needs only the privileges of pg_rewind.
"""


def needed_bytes(upstream: PrimaryServer, data: GuardedPath, wal: GuardedPath | None) -> dict[GuardedPath, int]:
    """Return the space that a copy of the primary needs in each directory. Raises ClusterError."""
    output = upstream.query("set jit = off", SIZES)
    with parsing("psql", output):
        sizes, wal_bytes = json.loads(output)
    needed = Counter({GuardedPath(location or data.parent): int(size * GROWTH) for location, size in sizes.items()})
    needed[wal or data.parent] += wal_bytes
    return needed


def shortage(data: GuardedPath, needed: Mapping[GuardedPath, int]) -> str:
    """Describe the space that would still be missing without the data in ``data``; empty if there is enough."""
    missing: Counter[int] = Counter()
    directories = {}
    for location, size in needed.items():
        directory = next(path for path in (location, *location.parents) if path.exists())
        directories[directory.stat().st_dev] = directory
        missing[directory.stat().st_dev] += size
    roots = [] if data.is_symlink() else [data]
    for link, target in data_sets.links_in(data).items():
        roots += data_sets.contents(target, data_directory.version_of(data), is_wal=link.name == "pg_wal")
    for root in roots:
        for _, status in ((root, root.lstat()), *root.descendants()):
            if status.st_nlink == 1:
                missing[status.st_dev] -= status.st_blocks * 512
    for device, directory in directories.items():
        if (lacking := missing[device] - directory.free_bytes()) > 0:
            return f"{directory} needs {(lacking >> 20) + 1} MiB more for a new copy"
    return ""
