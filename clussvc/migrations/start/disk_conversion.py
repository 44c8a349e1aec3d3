"""Conversion of the log on a quorum disk, by the node that wins the disk.

It is an ordinary takeover with a state machine that reads earlier formats. The new owner writes its snapshot beside the
old log, and then points its slot at it, so the conversion is atomic. The disk is not released afterwards: the next
owner waits for the disk lease as after a crash, and thus for every lease that the old cluster may have granted.
"""

from __future__ import annotations

import threading

from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.consensus.disk.thread import DiskLogThread
from clussvc.consensus.transport.key_ring import KeyRing
from clussvc.migrations.start.peers import State
from clussvc.migrations.start.stored_state import Replay
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.settings import base_timing, disk_timing
from clussvc.quorum.disk.owner import ConversionInterrupted
from clussvc.resources.catalogue import built_in_declarations
from clussvc.setup.bootstrap import Bootstrap, next_boot
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import opener, standbys_can_read


class DiskConversion:
    """One node's attempt to win the quorum disk. It writes nothing while another node renews its disk lease."""

    def __init__(self, file: NodeConfig, bootstrap: Bootstrap, replay: Replay, *, reset_log: bool) -> None:
        self._file = file
        self._bootstrap = bootstrap
        self._replay = replay
        self._reset_log = reset_log
        self._log: DiskLogThread | None = None
        self._is_won = threading.Event()
        self._failure: Exception | None = None

    @property
    def problem(self) -> str:
        """A sentence on why the disk cannot be used, or an empty string."""
        return self._log.problem if self._log is not None else ""

    def step(self, *, may_compete: bool) -> State | None:
        """Compete for the disk or refrain from it, and return the state on it once this node has won it."""
        if isinstance(self._failure, ConversionInterrupted) and not self._is_won.is_set():
            self.close()
            self._replay.rewind()
            self._failure = None
        if self._failure is not None and not self._is_won.is_set():
            message = f"the quorum disk cannot be converted: {self._failure}. Start another node first"
            raise ClusterError("log-unusable", message) from self._failure
        if self._is_won.is_set():
            self.close()
            if self._replay.config is None:
                raise ClusterError("no-configuration", "the quorum disk is empty; start the cluster's first node")
            return State(index=self._replay.index, config=self._replay.config)
        if self._log is None and may_compete:
            self._log = self._open()
            self._log.start()
        if self._log is not None:
            self._log.contest(wanted=may_compete, client_networks=1)
        return None

    def close(self) -> None:
        """Stop using the disk."""
        if self._log is not None:
            self._log.stop()
            self._log = None

    def _open(self) -> DiskLogThread:
        file, config = self._file, self._replay.config
        quorum = config.quorum if config is not None else self._bootstrap.quorum
        profile = config.timing.profile if config is not None else self._bootstrap.profile
        built_in_declarations()  # Importing the types would outlast a short disk lease.
        own = config.nodes.get(NodeId(file.node_id)) if config is not None else None
        return DiskLogThread(
            node_id=file.node_id,
            cluster_id=file.cluster_id,
            boot=next_boot(file, own.boot if own is not None else 0),
            quorum=quorum,
            timing=disk_timing(base_timing(profile), quorum.hold_ms),
            open_device=opener(file, quorum),
            cipher=KeyRingCipher(KeyRing.read(file.keys, file.cluster_id).known_secrets),
            state_machine=self._replay,
            index=self._replay.index,
            send=lambda node, frame: None,
            notify=lambda event: None,
            on_leader_changed=self._leader_changed,
            on_fatal=self._failed,
            reset_log=self._reset_log,
            standby_reads=standbys_can_read(quorum),
        )

    def _leader_changed(self, leader: int | None, is_leader: bool) -> None:
        if is_leader:
            self._is_won.set()

    def _failed(self, error: Exception) -> None:
        self._failure = error
