"""Conversion of a Raft log: one node's durable part in the agreement (:mod:`.agreement`)."""

from __future__ import annotations

import time
from dataclasses import dataclass, replace
from typing import Final

from clussvc.consensus.raft.persistence.initial_snapshot import initial_snapshot
from clussvc.consensus.raft.persistence.snapshot_file import SNAPSHOT_BYTES_MAX, encode_snapshot
from clussvc.migrations.start.agreement import NO_BALLOT, Agreement, Ballot, Position, Status
from clussvc.migrations.start.detection import conversion_directory
from clussvc.migrations.start.peers import Peers, State, state_in
from clussvc.migrations.start.stored_state import Replay, StoredNode
from clussvc.model.ids import NodeId
from clussvc.model.tags import tagged
from clussvc.quorum.virtual_voter import split_members
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.rollback_detection import RollbackDetector
from clussvc.state.apply.quorum.forced_quorum import with_new_log
from clussvc.system import codec
from clussvc.system.files import write_atomically

VOTE_NAME: Final = "vote"
VOTE_BYTES_MAX: Final = 2 * SNAPSHOT_BYTES_MAX
RESEND_S: Final = 3.0


@tagged("ConversionVote")
@dataclass(frozen=True, slots=True, kw_only=True)
class _Vote:
    """The file ``conversion/vote``."""

    promised: Ballot = NO_BALLOT
    accepted: Ballot = NO_BALLOT
    snapshot: bytes = b""


class RaftConversion:
    """One node's votes. A node on a quorum disk votes too, because it may have missed a change to a Raft log."""

    def __init__(self, file: NodeConfig, stored: StoredNode, replay: Replay, peers: Peers) -> None:
        self._file = file
        self._replay = replay
        self._peers = peers
        self._path = conversion_directory(file) / VOTE_NAME
        self._sent_s: dict[tuple[NodeId, Ballot], float] = {}
        vote = codec.decode_value(_Vote, self._path.read_bytes(), VOTE_BYTES_MAX) if self._path.exists() else _Vote()
        self.accepted = state_in(vote.snapshot, file.cluster_id) if vote.snapshot else None
        """The state that this node has accepted, which may be chosen without its knowledge."""
        log = stored.log
        self._members = split_members(log.members)[0] if log is not None else frozenset()
        self._has_whole_log = log is not None and replay.config is not None and replay.config.quorum.replicated
        self._status = Status(
            position=Position(stored.generation, log.term if log else 0, log.index if log else 0, stored.index),
            votes=self._members == {file.node_id} or not (stored.damage or _was_reverted(file, stored)),
            promised=vote.promised,
            accepted=vote.accepted,
        )

    @property
    def voters(self) -> frozenset[NodeId]:
        """The nodes of which a majority must take part."""
        return self.accepted.config.voters if self.accepted is not None else self._members

    def step(self) -> State | None:
        """Act on the peers' latest messages, and return the chosen state once there is one."""
        if self._peers.allow_conversion:
            self._vote()
        self._peers.announce(self._status)
        agreement = self._agreement()
        now_s = time.monotonic()
        for node in agreement.recipients:
            assert self.accepted is not None
            key = node, self._status.accepted
            if key not in self._sent_s or now_s - self._sent_s[key] >= RESEND_S:
                self._sent_s[key] = now_s
                self._peers.propose(node, self._status.accepted, self.accepted)
        return self.accepted if agreement.is_chosen else None

    def _vote(self) -> None:
        ballot = self._agreement().next_promise(may_lead=self._has_whole_log or self.accepted is not None)
        if ballot != self._status.promised:
            self._store(replace(self._status, promised=ballot), self.accepted)
        agreement = self._agreement()
        proposed = (ballot, self.accepted or self._convert()) if agreement.may_propose else self._peers.proposed
        if proposed is not None and (status := agreement.accepting(proposed[0])):
            self._store(status, proposed[1])

    def _agreement(self) -> Agreement:
        node = NodeId(self._file.node_id)
        return Agreement(node=node, own=self._status, others=self._peers.statuses, voters=self.voters)

    def _store(self, status: Status, accepted: State | None) -> None:
        snapshot = accepted.snapshot if accepted is not None else b""
        vote = _Vote(promised=status.promised, accepted=status.accepted, snapshot=snapshot)
        write_atomically(self._path, codec.encode_value(vote, max_bytes=VOTE_BYTES_MAX), mode=0o600)
        self._status = status
        self.accepted = accepted

    def _convert(self) -> State:
        config = self._replay.converted()
        # Only the next generation and index, because a forced quorum that these nodes have missed must still win.
        config = with_new_log(config, voters=config.voters, generation=config.quorum.generation + 1)
        snapshot = initial_snapshot(
            cluster_id=self._file.cluster_id,
            members=frozenset(config.voters),
            index=self._replay.index + 1,
            image=codec.encode_config(config),
        )
        return State(index=snapshot.applied, config=config, snapshot=encode_snapshot(snapshot))


def _was_reverted(file: NodeConfig, stored: StoredNode) -> bool:
    rollback = RollbackDetector(file)
    if stored.log is not None:
        rollback.detect_rollback((stored.generation, stored.log.current_term, stored.log.term, stored.log.index))
    return bool(rollback.reverted_reason)
