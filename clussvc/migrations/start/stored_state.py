"""The stored state of a node: its newest verified configuration, and the log entries after it.

The database and the snapshots were computed by the release that wrote the entries, so they are exact. Only the entries
after the newest of them are replayed.
"""

from __future__ import annotations

import contextlib
import shutil
from dataclasses import dataclass
from typing import Final, NamedTuple

from clussvc.consensus import lineage
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.consensus.raft.persistence.stored_log import StoredLog, read_stored_log
from clussvc.consensus.state_machine import ReplicatedState
from clussvc.core.events import Committed, ConfigInstalled
from clussvc.migrations.configuration.replay import apply_stored
from clussvc.migrations.configuration.upgrade import upgrade
from clussvc.migrations.dismissal import is_dismissal
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.migrations.start.detection import has_earlier_database
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.records import HistoryEntry, history_entries
from clussvc.resources.catalogue import built_in_declarations
from clussvc.setup.bootstrap import Bootstrap, read_database, read_initial_snapshot
from clussvc.setup.node_config import NodeConfig
from clussvc.state.apply.entry import Applied
from clussvc.state.apply.replicas.outdated_history import await_positions
from clussvc.state.updates import Proposal
from clussvc.system import codec

COPY_NAME: Final = "cluster.db-copy"
"""A directory in which a database of an earlier release is read, because opening it would add tables."""


class Replayed(NamedTuple):
    """A replayed log entry."""

    entry: int
    request: RequestId
    at_ms: int
    events: list[HistoryEntry]


class Replay(ReplicatedState):
    """A state machine that reads entries of every level, and keeps their events. Its snapshots are converted."""

    oldest_level = 0

    def __init__(self, index: int, config: Config | None, generation: int) -> None:
        super().__init__(self._record, config, translate=as_of_level_4, generation=generation)
        self.index = index
        self.replayed: list[Replayed] = []
        self.unconverted = config
        """The last configuration that came from the log. Unlike ``config``, a conversion does not replace it."""
        self._is_exact = True
        self._conversion: tuple[int, Config, bytes] | None = None
        """The index and the configuration that were last converted, and the result."""

    @property
    def config(self) -> Config | None:
        """The configuration after the last entry, at the level that the cluster had."""
        return self._config

    @property
    def needs_conversion(self) -> bool:
        """Whether the state is below the oldest supported level, or comes from such entries. In the second case it
        may differ from that of other nodes in details, so it must begin a new log too.
        """
        return self._config is not None and (self._config.level < LEVEL_MIN or not self._is_exact)

    def converted(self) -> Config:
        """Return the configuration at the newest level."""
        assert self._config is not None
        return upgrade(self._config, built_in_declarations()).config

    def snapshot(self) -> bytes:
        if self._config is None or not self.needs_conversion:
            return super().snapshot()
        if self._conversion is None or self._conversion[1] is not self._config:
            self._conversion = self.index, self._config, codec.encode_config(self.converted())
        return self._conversion[2]

    def rewind(self) -> None:
        """Return to the state before the last conversion. That is kept, so that another attempt needs no time."""
        assert self._conversion is not None
        self.index, self._config, _ = self._conversion
        self._is_exact = False

    def snapshot_for_reset(self) -> bytes:
        return codec.encode_config(await_positions(self.converted())) if self._config is not None else b""

    def restore(self, index: int, image: bytes) -> None:
        self._is_exact = True
        super().restore(index, image)

    def _applied(self, proposal: Proposal) -> Applied:
        if self._config is not None and self._config.level < LEVEL_MIN:
            self._is_exact = False
        return apply_stored(self._config, proposal)

    def _record(self, event: Committed | ConfigInstalled) -> None:
        self.index = event.index
        if isinstance(event, Committed):
            events = history_entries(event.index, event.proposal.at_ms, event.records)
            self.replayed.append(Replayed(event.index, event.proposal.request, event.proposal.at_ms, events))
        if isinstance(event, Committed) or event.config.level < LEVEL_MAX:
            self.unconverted = event.config


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredNode:
    """What a node has stored of its current log generation."""

    generation: int
    index: int
    config: Config | None
    """The newest verified configuration, which is that after entry ``index``; None if there is none."""
    saved_index: int
    """The index of the database, up to which the node has the events; 0 if it is empty."""
    log: StoredLog | None = None
    """None for a quorum disk, and if the Raft log is damaged or not yet created."""
    damage: ClusterError | None = None
    """Why the Raft log cannot be read."""

    @property
    def is_supported(self) -> bool:
        """Whether the service can continue from the verified configuration."""
        return self.config is not None and self.config.level >= LEVEL_MIN

    def replay(self) -> Replay:
        """Return the state after all of the node's entries, committed or not."""
        state = Replay(self.index, self.config, self.generation)
        if self.log is not None:
            later = self.log.commands[self.index - self.log.applied :]
            for index, command in enumerate(later, self.index + 1):
                state.apply(index, command)
        return state


def read_node(file: NodeConfig, bootstrap: Bootstrap) -> StoredNode:
    """Read the node's state without changing it. Raises ClusterError if the database is damaged."""
    generation = bootstrap.quorum.generation
    saved = _read_database(file)
    saved_index = saved[0] if saved is not None else 0
    if saved is not None and is_dismissal(saved[1]):
        saved = None
    log, damage = None, None
    if bootstrap.quorum.replicated and bootstrap.log_made:
        try:
            log = read_stored_log(file.log_directory(generation), cluster_id=file.cluster_id, node_id=file.node_id)
        except ClusterError as error:
            damage = error
    verified: tuple[int, Config] | None
    if log is not None and saved is not None and _continues(log, *saved):
        verified = saved
    elif log is not None:
        verified = (log.applied, codec.decode_config(log.image)) if log.image else None
    elif saved is not None and saved[1].quorum.generation == generation:
        verified = saved
    else:
        verified = read_initial_snapshot(file, bootstrap.quorum)
    index, config = verified or (0, None)
    return StoredNode(
        generation=generation, index=index, config=config, saved_index=saved_index, log=log, damage=damage
    )


def _continues(log: StoredLog, index: int, config: Config) -> bool:
    """Return whether the configuration results from an entry of the log that is newer than its snapshot."""
    position = index - log.applied - 1
    return 0 <= position < len(log.commands) and lineage.has_applied(config, log.commands[position])


def _read_database(file: NodeConfig) -> tuple[int, Config] | None:
    if not file.database.exists():
        return None
    if not has_earlier_database(file):
        return read_database(file)
    directory = file.data / COPY_NAME
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700)
    try:
        for path in (file.database, file.database.with_name(f"{file.database.name}-wal")):
            if path.exists():
                shutil.copy(path, directory)
        with contextlib.closing(SqliteConfigStore(directory / file.database.name)) as store:
            return store.load()
    except ClusterError:
        return read_database(file)  # Its error names the real file.
    finally:
        shutil.rmtree(directory)
