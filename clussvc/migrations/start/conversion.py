"""The conversion of a node's stored data at the start of its service."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from typing import Final

import structlog

from clussvc.consensus.raft.persistence.initial_snapshot import SNAPSHOT_NAME
from clussvc.migrations.start import installation
from clussvc.migrations.start.detection import conversion_directory, needs_conversion
from clussvc.migrations.start.disk_conversion import DiskConversion
from clussvc.migrations.start.peers import LISTEN_S, Peers, State, state_in
from clussvc.migrations.start.raft_conversion import RaftConversion
from clussvc.migrations.start.stored_state import Replay, StoredNode, read_node
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MIN
from clussvc.setup.bootstrap import Bootstrap
from clussvc.setup.forced_start import StoredState, begin_alone, force_quorum
from clussvc.setup.node_config import NodeConfig

POLL_S: Final = 0.1

log = structlog.get_logger()


def convert_locally(file: NodeConfig, bootstrap: Bootstrap) -> tuple[Bootstrap, StoredNode | None]:
    """Convert what needs no other node. Also returns the stored state if the service cannot start from it."""
    if not needs_conversion(file, bootstrap):
        return installation.with_current_creation(file, bootstrap), None
    stored = read_node(file, bootstrap)
    if stored.is_supported:
        return installation.keep(file, bootstrap, stored), None
    return bootstrap, stored


def require_conversion(file: NodeConfig) -> None:
    """Make the next start wait for a converted state, because the log has delivered an earlier format."""
    conversion_directory(file).mkdir(mode=0o700, exist_ok=True)


def convert(
    file: NodeConfig,
    bootstrap: Bootstrap,
    stored: StoredNode,
    *,
    forced: tuple[str, ...] = (),
    reset_log: bool = False,
    on_wait: Callable[[str], None],
) -> Bootstrap:
    """Convert the cluster's state together with the other nodes, or adopt that of a running one.

    ``forced`` and ``reset_log`` are the start switches. ``on_wait`` gets a sentence whenever the reason for waiting
    changes. Raises ClusterError.
    """
    if stored.damage is not None and not reset_log:
        raise stored.damage
    replay = stored.replay()
    is_alone = replay.config is not None and len(replay.config.nodes) == 1
    if replay.config is not None and (forced or (stored.damage is not None and is_alone)):
        fresh = _force(file, bootstrap, stored, replay, forced, on_wait)
        if fresh is not None:
            return fresh
    state = _Wait(file, bootstrap, stored, replay, reset_log=reset_log).run(on_wait)
    fresh = installation.install(file, bootstrap, state, stored, replay)
    log.info("service.converted", level=state.config.level, generation=state.config.quorum.generation)
    return fresh


def _force(
    file: NodeConfig,
    bootstrap: Bootstrap,
    stored: StoredNode,
    replay: Replay,
    names: tuple[str, ...],
    on_wait: Callable[[str], None],
) -> Bootstrap | None:
    """Begin a new log by force. Returns None if the listed nodes need no force, or have done so already."""
    _refuse_older_peers(file, bootstrap, replay)
    term, entry = (stored.log.term, stored.log.index) if stored.log is not None else (0, replay.index)
    own = StoredState(term=term, entry=entry, index=replay.index, config=replay.converted())
    require_conversion(file)
    if names:
        fresh = force_quorum(file, bootstrap, names, stored=own, on_wait=on_wait)
    else:
        fresh = begin_alone(file, bootstrap, own)
    if fresh.quorum.generation == bootstrap.quorum.generation:
        return None
    snapshot = file.log_directory(fresh.quorum.generation) / SNAPSHOT_NAME
    installation.save_state(file, state_in(snapshot.read_bytes(), file.cluster_id), stored, replay)
    return installation.finish(file, fresh)


def _refuse_older_peers(file: NodeConfig, bootstrap: Bootstrap, replay: Replay) -> None:
    """Raise ClusterError(``force-refused``) if a node of an earlier release answers, because that is not lost."""
    with contextlib.closing(Peers(file, bootstrap, replay.config)) as peers:
        peers.start()
        while not peers.allow_conversion:
            if peers.older:
                raise ClusterError(
                    "force-refused",
                    f"an earlier release runs on {peers.names(peers.older)}; nothing was changed. Stop the service "
                    "there, install this release, and start all nodes without force",
                )
            peers.announce(None)
            time.sleep(POLL_S)


class _Wait:
    """The wait for a state at a supported level: from the voters, from the quorum disk, or from a running peer."""

    def __init__(
        self, file: NodeConfig, bootstrap: Bootstrap, stored: StoredNode, replay: Replay, *, reset_log: bool
    ) -> None:
        self._file = file
        self._stored = stored
        self._level = replay.config.level if replay.config is not None else None
        self._peers = Peers(file, bootstrap, replay.config)
        self._raft = RaftConversion(file, stored, replay, self._peers)
        self._disk = DiskConversion(file, bootstrap, replay, reset_log=reset_log) if bootstrap.quorum.on_disk else None

    def run(self, on_wait: Callable[[str], None]) -> State:
        with contextlib.ExitStack() as stack:
            stack.callback(self._peers.close)
            self._peers.start()
            if self._disk is not None:
                stack.callback(self._disk.close)
            on_wait(f"{self._file.node} has data of an earlier release, and is looking for the other nodes.")
            report_from_s = time.monotonic() + 2 * LISTEN_S
            reported = ""
            while (state := self._step()) is None:
                if time.monotonic() >= report_from_s and (reason := self._reason()) != reported:
                    on_wait(reason)
                    reported = reason
                time.sleep(POLL_S)
            return state

    def _step(self) -> State | None:
        if self._peers.evicted_by:
            raise ClusterError(
                "node-evicted",
                f"this node was evicted from the cluster {self._file.cluster} (according to "
                f"{self._peers.names([self._peers.evicted_by])});"
                f" run 'cluster node force-cleanup {self._file.node} --force'",
            )
        offered = self._peers.offered
        if offered is not None and self._may_follow(offered):
            return offered
        chosen = self._raft.step()
        if chosen is not None or self._disk is None:
            return chosen
        return self._disk.step(may_compete=self._peers.allow_conversion)

    def _may_follow(self, state: State) -> bool:
        """Return whether a running peer's state is ahead. A node whose vote may have ended its log must leave it."""
        generation = state.config.quorum.generation
        if generation != self._stored.generation:
            return generation > self._stored.generation
        return state.index > self._stored.index and self._stored.damage is None and self._raft.accepted is None

    def _reason(self) -> str:
        older = self._peers.names(self._peers.older)
        if older and self._level is not None and self._level < LEVEL_MIN:
            return (
                f"{self._file.node} stays out of the cluster and has changed nothing: the cluster is at functional "
                f"level {self._level}, and an earlier release runs on {older}. Either stop the service on all nodes, "
                "install this release and start them, or upgrade every node to 0.5.0 first, this one too, and run "
                "'cluster upgrade finish'."
            )
        if older:
            return (
                f"{self._file.node} has no configuration of its own, and cannot read the old log of {older}. If "
                f"'cluster version' shows level {LEVEL_MIN} there, upgrade another node or run 'cluster quorum "
                "renew-log'. Otherwise stop the service on all nodes, install this release and start them."
            )
        force = "If they are lost for good, force quorum: cluster node start NODE --force-quorum NODES."
        waits = f"{self._file.node} is waiting to convert the data of an earlier release"
        if self._disk is not None:
            return f"{waits}, and needs the quorum disk for that. {self._disk.problem}".rstrip()
        absent = self._peers.names(self._raft.voters - {*self._peers.statuses, NodeId(self._file.node_id)})
        if absent:
            return (
                f"{waits}, and needs a majority for that. It has no contact with {absent}: make sure that this release "
                f"is installed and started there. {force}"
            )
        return f"{waits}, and is agreeing on that with the other nodes. Only those with an intact log count."
