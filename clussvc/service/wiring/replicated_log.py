"""Connects the replicated log to the core: proposals, membership changes, and failures of the log."""

from __future__ import annotations

from collections.abc import Callable

import structlog

from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.consensus.engines import LogEngine
from clussvc.consensus.log_manager import LogFactory, LogManager
from clussvc.consensus.raft.protocol.link import CommittedEntryLost
from clussvc.consensus.state_machine import EarlierFormat
from clussvc.consensus.transport.wire import FrameKind
from clussvc.core.actions import (
    AddLogMember,
    Propose,
    RemoveLogMember,
    SetPeers,
    SwitchLog,
)
from clussvc.core.events import (
    FromLog,
    ProposalFailed,
    ProposalFailure,
)
from clussvc.migrations.dismissal import dismissing_snapshot
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.migrations.start.conversion import require_conversion
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.levels import FACTS_LEVEL, LEVEL_MIN
from clussvc.model.ports.proposals import Outcome, OutcomeKind
from clussvc.model.quorum import Quorum
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.quorum.disk.messages import Diverged
from clussvc.service.log_storage import LogContext, LogStorage
from clussvc.service.runtime import Runtime, die
from clussvc.service.start_flags import StartFlags
from clussvc.service.wiring.data_directory import DataDirectory
from clussvc.service.workers.disk_eraser import DiskEraser
from clussvc.setup.bootstrap import Bootstrap
from clussvc.setup.node_config import NodeConfig
from clussvc.system import codec

log = structlog.get_logger()


class ReplicatedLog:
    """The node's log manager, with the storage of its logs and the eraser of former quorum disks."""

    def __init__(
        self,
        file: NodeConfig,
        bootstrap: Bootstrap,
        flags: StartFlags,
        data: DataDirectory,
        runtime: Runtime,
        *,
        lost_reason: str,
        started_ms: int,
        cipher: KeyRingCipher,
        send: Callable[[int, FrameKind, bytes], object],
        timing: Callable[[], Timing],
        slow_sync_ms: Callable[[], int],
    ) -> None:
        """Open the log that the node used last. Raises ClusterError."""
        self._node_config = file
        self._runtime = runtime
        self._rollback = data.rollback
        self._member_changes: dict[NodeId, tuple[str, Outcome]] = {}
        """The outcome of the latest Raft membership change, for each node."""
        self.lost_reason = lost_reason
        """Why this node's log is unusable, while it waits for a new one."""
        self.needs_conversion = False
        """Whether the service has stopped because its log has delivered an earlier format."""
        self.disk_eraser = DiskEraser(file, self._settled_quorum)
        context = LogContext(
            cipher=cipher,
            left=self.disk_eraser.remember,
            notify=runtime.inbox.put,
            send=lambda generation, kind, node, frame: self.manager.send_frame(generation, kind, node, frame),
            timing=timing,
            failed=self._handle_failure,
            slow_sync_ms=slow_sync_ms,
        )
        self._storage = LogStorage(
            file, bootstrap, flags, data.rollback, context, boot=data.boot, started_ms=started_ms
        )
        self.manager: LogManager = LogManager(
            self._storage.open_first(data.stored, data.first_quorum, lost_reason),
            data.first_quorum,
            cluster_id=file.cluster_id,
            factory=LogFactory(
                begin=self._begin_log,
                discard=self._storage.discard,
                snapshot=self._storage.snapshot,
                dismissal=lambda snapshot, config: dismissing_snapshot(snapshot, config, runtime.node_id()),
            ),
            send=send,
            notify=runtime.inbox.put,
            die=die,
        )

    def start(self) -> None:
        """Start the log. The disk eraser is started separately."""
        self.manager.start()

    def stop(self) -> None:
        """Stop the log, and wait until its members are stored."""
        self.manager.stop()
        self._storage.close()

    @property
    def recovery_problem(self) -> str:
        """The log's problem while the node is reverted or has lost its log; otherwise empty."""
        return self.manager.problem if self._rollback.reverted_reason or self.lost_reason else ""

    def remember_members(self, action: SetPeers) -> None:
        """Store the members for the next start, in the background."""
        self._storage.remember_members(action)

    def propose(self, action: Propose) -> None:
        """Propose an update, and report a failure to the core."""
        request = action.proposal.request
        generation = self.manager.quorum.generation

        def failed(fate: ProposalFailure, detail: str) -> None:
            event = ProposalFailed(request=request, fate=fate, detail=detail)
            self._runtime.inbox.put(FromLog(generation=generation, event=event))

        def done(outcome: Outcome) -> None:
            # Report only failures here. The core learns of a committed proposal when the log applies it.
            if outcome.kind is not OutcomeKind.COMMITTED:
                fate = ProposalFailure.NOT_APPLIED if outcome.kind is OutcomeKind.REFUSED else ProposalFailure.UNKNOWN
                failed(fate, outcome.detail)

        config = self._runtime.core.config
        level = config.level if config else LEVEL_MIN
        proposal = as_of_level_4(action.proposal) if level < FACTS_LEVEL else action.proposal
        try:
            command = codec.encode_proposal(proposal, level)
        except ClusterError as error:
            failed(ProposalFailure.UNENCODABLE, error.message)
            return
        self.manager.propose(command, action.timeout_ms / 1000, done)

    def change_members(self, action: AddLogMember | RemoveLogMember) -> None:
        """Add a member to the log, or remove one."""
        what = "log.add-member" if isinstance(action, AddLogMember) else "log.remove-member"

        def done(outcome: Outcome) -> None:
            # Log only changes: the request is retried for as long as a node is unreachable.
            if self._member_changes.get(action.node) != (what, outcome):
                self._member_changes[action.node] = what, outcome
                log.info(what, node=action.node, outcome=outcome.kind.value, detail=outcome.detail)

        self.manager.change_members(action, done)

    def _settled_quorum(self) -> Quorum | None:
        if self._runtime.core_view.phase is not NodePhase.MEMBER:
            return None
        peers = (node for node in self._runtime.config().nodes if node != self._node_config.node_id)
        return self.manager.common_quorum(peers)

    def _begin_log(self, action: SwitchLog) -> LogEngine:
        """Open the log of a new quorum generation. Runs in its own thread."""
        engine = self._storage.begin(action)
        self.lost_reason = ""
        return engine

    def _handle_failure(self, error: Exception) -> None:
        if isinstance(error, EarlierFormat):
            log.warning("service.waits", because=f"{error}, so the service restarts and waits for a converted state")
            require_conversion(self._node_config)
            self.needs_conversion = True
            self._runtime.stop_service()
            return
        if isinstance(error, Diverged):
            self._rollback.mark_overruled(str(error))
            die(f"{error}. It stops its resources; at its next start it sets its state aside and joins again")
        if isinstance(error, CommittedEntryLost):
            self._rollback.mark_overruled(str(error))
            die(f"a majority of the nodes was reverted and has continued without what this node knows: {error}")
        die(f"the replicated log has failed: {error}")
