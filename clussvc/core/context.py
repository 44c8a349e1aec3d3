"""Node context: the state that all parts of the core share, and the queue of actions that they produce."""

from __future__ import annotations

from clussvc.core.actions import Action, LogRecord
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.objects.nodes import Node
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.admission import Admission
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.log_leader import LogLeader
from clussvc.state.format_versions import allowed_at_level
from clussvc.state.proposals import ProposalTracker
from clussvc.state.updates import Update


class NodeContext:
    """The facts that every part of one node's core reads. Only NodeCore assigns to these attributes."""

    def __init__(
        self,
        *,
        node: NodeId,
        boot: int,
        timing: Timing,
        index: int,
        config: Config | None,
        leftovers: bool,
        now_ms: int,
    ) -> None:
        self.node, self.boot = node, boot
        self.now_ms, self.wall_ms = now_ms, 0
        self.timing = timing
        self.config, self.index = config, index
        self.voters = config.voters if config else frozenset()
        self.leader = LogLeader()
        self.table = HeartbeatTable(node=node, timing=timing)
        self.admission = Admission(leftovers=leftovers, now_ms=now_ms)
        self.proposals = ProposalTracker(node, boot)
        self.actions: list[Action] = []
        """The actions produced so far for the current event, in the order in which they must be performed."""

    @property
    def phase(self) -> NodePhase:
        """This node's current phase."""
        return self.admission.phase

    @property
    def name(self) -> str:
        """This node's name, for messages."""
        return self.config.node_name(self.node) if self.config else f"node {self.node}"

    @property
    def member(self) -> Node | None:
        """This node's entry in the configuration, if it has one."""
        return self.config.nodes.get(self.node) if self.config else None

    @property
    def coordinator(self) -> NodeId | None:
        """The leader of the replicated log, which may be this node."""
        return self.node if self.leader.here else self.leader.node

    def propose(self, purpose: str, update: Update, *, request: RequestId | None = None) -> RequestId:
        """Propose an update that the service itself originates, unless one with the same purpose is in flight.

        ``purpose`` is a key that names the kind of proposal, such as ``"fencing"``. Return the request id of the
        proposal that is in flight under this key, or ``request`` during the pause after a failure.
        """
        if not self.proposals.is_busy(purpose):
            assert allowed_at_level(self.config, update), update
            sync_ms = max(self.leader.slow_disks.values(), default=0)
            self.actions.append(
                self.proposals.propose(
                    purpose, update, request=request, now_ms=self.now_ms, wall_ms=self.wall_ms, sync_ms=sync_ms
                )
            )
        return self.proposals.request_for(purpose) or request or RequestId("")

    def log(self, name: str, message: str, event_id: int, severity: Severity = Severity.INFORMATION) -> None:
        """Write an event about this node to its service log."""
        record = Record(
            name=name,
            message=message,
            kind="node",
            object=self.name,
            event_id=event_id,
            severity=severity,
            node=self.name,
        )
        self.actions.append(LogRecord(record=record))
