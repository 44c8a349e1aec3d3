"""Proof that nothing was written to a database since the cluster created it.

If the first start fails after initdb, the next owner of the group creates another database. The first one may then be
replaced. Every commit and every promotion changes the WAL, also outside the cluster, whereas a standby without a
primary leaves it as it is.
"""

from __future__ import annotations

import hashlib
from typing import Final

from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.shutdown import shutdown_checkpoint
from clussvc.system.guarded import GuardedPath

RECORD: Final = "initial-wal"


def record_unused(layout: ReplicaLayout, new: GuardedPath) -> None:
    """Record the state of the directory that initdb has just created."""
    layout.write(RECORD, f"{_checkpoint(new)} {_wal_digest(new)}", durable=True)


def is_unused(layout: ReplicaLayout) -> bool:
    """Return whether the WAL is as initdb left it. It is read only if the checkpoint is still the first one."""
    checkpoint, _, digest = layout.read(RECORD).partition(" ")
    return bool(checkpoint) and checkpoint == _checkpoint(layout.data) and digest == _wal_digest(layout.data)


def _checkpoint(data: GuardedPath) -> str:
    position = shutdown_checkpoint(data)
    return f"{position.system}/{position.timeline}/{position.offset}" if position else ""


def _wal_digest(data: GuardedPath) -> str:
    digest = hashlib.sha256()
    for path in sorted(data.glob("pg_wal/0*")):
        digest.update(path.read_bytes())
    return digest.hexdigest()
