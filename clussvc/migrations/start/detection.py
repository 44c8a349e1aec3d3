"""Detection of stored data below the oldest supported level. It runs at every start, so it decodes very little."""

from __future__ import annotations

import contextlib
import sqlite3
from pathlib import Path
from typing import Final

import msgspec

from clussvc.consensus.raft.persistence.initial_snapshot import SNAPSHOT_NAME
from clussvc.consensus.raft.persistence.snapshot_file import decode_snapshot
from clussvc.consensus.raft.persistence.stored_log import read_stored_log
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MIN
from clussvc.setup.bootstrap import INITIAL_SNAPSHOT_NAME, Bootstrap
from clussvc.setup.node_config import NodeConfig
from clussvc.state.updates import CreateCluster
from clussvc.system import codec

CONVERSION_NAME: Final = "conversion"
"""A directory that exists from the first write of a conversion to its last."""


class _Level(msgspec.Struct):
    """The only field of a configuration that is decoded. Level 0 is not stored."""

    level: int = 0


def conversion_directory(file: NodeConfig) -> Path:
    """Return the directory of a conversion in progress."""
    return file.data / CONVERSION_NAME


def needs_conversion(file: NodeConfig, bootstrap: Bootstrap) -> bool:
    """Return whether the service would meet an earlier format. Damage is left for the service to report."""
    if conversion_directory(file).exists() or has_earlier_database(file):
        return True
    try:
        level = _first_level(file, bootstrap)
    except ClusterError, OSError, msgspec.MsgspecError:
        return False
    return level is not None and level < LEVEL_MIN


def has_earlier_database(file: NodeConfig) -> bool:
    """Return whether the database holds a configuration below the oldest supported level. It is not changed."""
    try:
        with contextlib.closing(sqlite3.connect(f"{file.database.absolute().as_uri()}?mode=ro", uri=True)) as database:
            if database.execute("SELECT 1 FROM applied").fetchone() is None:
                return False
            if database.execute("SELECT 1 FROM sqlite_master WHERE name = 'later_fields'").fetchone() is None:
                return True
            row = database.execute("SELECT \"values\" FROM later_fields WHERE section = 'cluster'").fetchone()
            return row is None or msgspec.json.decode(row[0], type=_Level).level < LEVEL_MIN
    except sqlite3.Error, msgspec.MsgspecError:
        return False


def _first_level(file: NodeConfig, bootstrap: Bootstrap) -> int | None:
    """Return the level with which this node's copy of the log begins, or None if it is empty."""
    directory = file.log_directory(bootstrap.quorum.generation)
    path = directory / (INITIAL_SNAPSHOT_NAME if bootstrap.quorum.on_disk else SNAPSHOT_NAME)
    if path.exists():
        image = decode_snapshot(path.read_bytes(), cluster_id=file.cluster_id, source=path).image
        return msgspec.msgpack.decode(image[1:], type=_Level).level if image else None
    if bootstrap.quorum.on_disk or not bootstrap.log_made:
        return None
    for command in read_stored_log(directory, cluster_id=file.cluster_id, node_id=file.node_id).commands:
        update = codec.decode_proposal(command).update
        if isinstance(update, CreateCluster):
            return update.level
    return None
