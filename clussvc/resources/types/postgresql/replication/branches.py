"""Branches of a database's history, which tell whether a diverged replica may have acknowledged commits.

A failover to an in-sync replica stays on the branch, and leaves out only commits that no client has seen succeed. The
first promotion of a resource and a forced one begin a new branch, because they can leave out anything. A branch has a
random name, which is stored in the database and so reaches every replica that follows it.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from typing import Final

from clussvc.resources.types.postgresql.server.connection import literal
from clussvc.resources.types.postgresql.server.data_sets import make_directory
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout

PENDING: Final = "pg_stat_tmp/clussvc.branch"
"""Holds the name from before the promotion until the server can store it, also across a crash."""
PENDING_BRANCH: Final = f"select encode(pg_read_binary_file('{PENDING}', 0, 100, true), 'escape')"
BRANCH: Final = "select shobj_description(oid, 'pg_tablespace') from pg_tablespace where spcname = 'pg_global'"


def begin_branch(layout: ReplicaLayout) -> None:
    """Choose a new branch for the local standby. Call it before the Raft log forgets that its promotion is forced."""
    make_directory(layout, (layout.data / PENDING).parent)
    layout.write(f"data/{PENDING}", f"clussvc branch {secrets.token_hex(16)}", durable=True)


def store_branch(layout: ReplicaLayout, query: Callable[[str], object]) -> None:
    """Store the branch from ``begin_branch`` in the promoted server, if there is one."""
    if name := layout.read(f"data/{PENDING}"):
        query(f"comment on tablespace pg_global is {literal(name)}")
        (layout.data / PENDING).unlink()
