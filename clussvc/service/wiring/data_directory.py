"""The data directory of a starting node: its database, its boot number, and the state that the node starts from."""

from __future__ import annotations

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.migrations.history.conversion import HistoryConversion
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.levels import FACTS_LEVEL
from clussvc.service.hot_restart import Handover
from clussvc.service.runtime import die
from clussvc.service.workers.data_dir_watch import DataDirWatch
from clussvc.setup.bootstrap import Bootstrap, next_boot, read_initial_snapshot
from clussvc.setup.forced_note import read_note
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.rollback_detection import RollbackDetector
from clussvc.system.syscalls import wall_ms


class DataDirectory:
    """The opened data directory."""

    def __init__(self, file: NodeConfig, bootstrap: Bootstrap, handover: Handover | None) -> None:
        """Open the database, and begin the next boot unless there is a ``handover``. Raises ClusterError."""
        self._node_config = file
        self.database = SqliteConfigStore(file.database)
        stored = self.database.load()
        self.history_conversion = HistoryConversion(self.database, stored, wall_ms())
        self.recorded_index = _recorded_index(file, bootstrap, stored)
        """The history is complete up to this log index, except for the gaps that it knows of."""
        own = stored[1].nodes.get(NodeId(file.node_id)) if stored else None
        self.admitted_boot = own.boot if own else None
        """The last start of the service that joined the cluster, under whichever quorum."""
        self.rollback = RollbackDetector(file)
        self.watch = DataDirWatch(file.data / "lock", self._handle_loss)
        self.boot = self._next_boot() if handover is None else self._continued_boot(stored, handover)
        if stored is None or stored[1].quorum.generation != bootstrap.quorum.generation:
            # The database is only a copy of the log's state. It is empty or belongs to another log generation, so do
            # not use it.
            stored = read_initial_snapshot(file, bootstrap.quorum)
        if stored is not None and stored[1].level < FACTS_LEVEL:
            stored = stored[0], as_of_level_4(stored[1])
        self.stored = stored
        """The log index and the configuration at the start. Like the quorum and the timing, it is never updated."""
        config = stored[1] if stored else None
        self.first_quorum = config.quorum if config else bootstrap.quorum
        self.first_timing = config.timing if config else self.first_quorum.timing_of(bootstrap.profile)

    def close(self) -> None:
        """Close the database and the rollback detector."""
        self.database.close()
        self.rollback.close()

    def _next_boot(self) -> int:
        return next_boot(self._node_config, self.admitted_boot or 0, has_forgotten=bool(self.rollback.reverted_reason))

    def _continued_boot(self, stored: tuple[int, Config] | None, handover: Handover) -> int:
        stored_index = stored[0] if stored else None
        stored_boot = (self._node_config.data / "boot").read_text()
        is_unchanged = stored_index == handover.estate.index and stored_boot == str(handover.boot)
        if self.rollback.reverted_reason or not is_unchanged:
            raise ClusterError(
                "handover-failed", "the data directory was changed during the restart; start the service"
            )
        return handover.boot

    def _handle_loss(self) -> None:
        die(
            f"the data directory {self._node_config.data} was deleted or replaced while the service was running, so "
            "this node's writes are no longer durable"
        )


def _recorded_index(file: NodeConfig, bootstrap: Bootstrap, stored: tuple[int, Config] | None) -> int:
    """A log that was forced from this node's own state skips indexes that never had entries."""
    note = read_note(file)
    is_forced = note is not None and note.generation == bootstrap.quorum.generation
    return max(stored[0] if stored else 0, note.own_index if note and is_forced else 0)
