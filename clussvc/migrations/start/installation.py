"""Installation of a state at a supported level in a node's data directory.

Each step is atomic or can be repeated. The old log is deleted last, after ``birth.json`` names the new one.
"""

from __future__ import annotations

import contextlib
import shutil
import time
from dataclasses import replace

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.consensus.raft.persistence.initial_snapshot import SNAPSHOT_NAME, initial_snapshot
from clussvc.consensus.raft.persistence.snapshot_file import decode_snapshot, encode_snapshot
from clussvc.consensus.raft.persistence.stored_log import compact_offline, initialize_offline
from clussvc.diagnostics.history.coverage import gap_entry
from clussvc.migrations.configuration.upgrade import upgrade
from clussvc.migrations.start.detection import conversion_directory, has_earlier_database
from clussvc.migrations.start.peers import State
from clussvc.migrations.start.stored_state import Replay, StoredNode
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.records import HistoryEntry, history_entries
from clussvc.resources.catalogue import built_in_declarations
from clussvc.setup.bootstrap import INITIAL_SNAPSHOT_NAME, Bootstrap, write_bootstrap
from clussvc.setup.node_config import NodeConfig
from clussvc.system import codec
from clussvc.system.files import write_atomically


def install(file: NodeConfig, bootstrap: Bootstrap, state: State, stored: StoredNode, replay: Replay) -> Bootstrap:
    """Make the node continue from a converted state, or from that of a running peer."""
    conversion_directory(file).mkdir(mode=0o700, exist_ok=True)
    quorum = state.config.quorum
    directory = file.log_directory(quorum.generation)
    is_new_log = quorum.generation > bootstrap.quorum.generation
    fresh = replace(bootstrap, quorum=quorum, log_made=True)
    if quorum.on_disk:
        _write_beginning(file, state.index, state.config)
    elif not is_new_log:
        # The journal keeps the term and the vote, and is matched with the snapshot when it is opened.
        write_atomically(directory / SNAPSHOT_NAME, state.snapshot, mode=0o600)
    else:
        snapshot = decode_snapshot(state.snapshot, cluster_id=file.cluster_id, source="of the conversion")
        if file.node_id in snapshot.members:
            initialize_offline(directory, snapshot, node_id=file.node_id)
        else:
            members = {int(node.id): (node.name, node.addresses, node.port) for node in state.config.nodes.values()}
            fresh = replace(fresh, log_made=False, joining=True, members=members)
    save_state(file, state, stored, replay)
    write_bootstrap(file, fresh)
    return finish(file, fresh)


def keep(file: NodeConfig, bootstrap: Bootstrap, stored: StoredNode) -> Bootstrap:
    """Make the node's log begin with its own verified configuration, which is at a supported level and committed."""
    assert stored.config is not None
    if bootstrap.quorum.on_disk:
        _write_beginning(file, stored.index, stored.config)
    elif stored.log is not None and stored.index > stored.log.applied:
        compact_offline(
            file.log_directory(stored.generation),
            cluster_id=file.cluster_id,
            node_id=file.node_id,
            applied=stored.index,
            image=codec.encode_config(stored.config),
        )
    if has_earlier_database(file):
        _save(file, stored.index, stored.config, [gap_entry(stored.index, stored.config, _now_ms())])
    return finish(file, bootstrap)


def finish(file: NodeConfig, bootstrap: Bootstrap) -> Bootstrap:
    """Delete the logs of earlier generations, and then the mark of the conversion."""
    bootstrap = with_current_creation(file, bootstrap)
    if conversion_directory(file).exists():
        current = file.log_directory(bootstrap.quorum.generation)
        for directory in (file.log_directory(0), *file.data.glob("log-[0-9]*")):
            if directory != current:
                shutil.rmtree(directory, ignore_errors=True)
        shutil.rmtree(conversion_directory(file))
    return bootstrap


def with_current_creation(file: NodeConfig, bootstrap: Bootstrap) -> Bootstrap:
    """Convert the update that creates the cluster, which its first node proposes if it finds the log empty."""
    if bootstrap.found is None or bootstrap.found.level >= LEVEL_MIN:
        return bootstrap
    fresh = replace(bootstrap, found=replace(bootstrap.found, level=LEVEL_MAX, types=built_in_declarations()))
    write_bootstrap(file, fresh)
    return fresh


def save_state(file: NodeConfig, state: State, stored: StoredNode, replay: Replay) -> None:
    """Store the state in the database, with the events of those replayed entries that it contains."""
    newest = max((each.entry for each in replay.replayed if each.request in state.config.recent), default=0)
    entries: list[HistoryEntry] = []
    known = stored.saved_index
    for replayed in replay.replayed:
        if known < replayed.entry <= newest:
            if replayed.entry > known + 1:
                entries.append(gap_entry(replayed.entry - 1, state.config, replayed.at_ms))
            entries += replayed.events
            known = replayed.entry
    before = replay.unconverted
    is_whole = known >= max(newest, stored.index)
    if before is not None and before.level < LEVEL_MIN and state.config.level == LEVEL_MAX:
        entries += history_entries(state.index, _now_ms(), upgrade(before, built_in_declarations()).records)
    if not is_whole or before is None or list(before.recent) != list(state.config.recent):
        entries.append(gap_entry(state.index, state.config, _now_ms()))
    _save(file, state.index, state.config, entries)


def _save(file: NodeConfig, index: int, config: Config, entries: list[HistoryEntry]) -> None:
    with contextlib.closing(SqliteConfigStore(file.database)) as store:
        store.save(index, config, entries)


def _write_beginning(file: NodeConfig, index: int, config: Config) -> None:
    """Store the state from which the node reads the log on a quorum disk, should it lose its database."""
    image = codec.encode_config(config)
    snapshot = initial_snapshot(cluster_id=file.cluster_id, members=frozenset(config.voters), index=index, image=image)
    path = file.log_directory(config.quorum.generation) / INITIAL_SNAPSHOT_NAME
    write_atomically(path, encode_snapshot(snapshot), mode=0o600)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
