"""Graceful shutdown of the service: hand over the groups, terminate what is left, leave the cluster, exit.

A resource that is stopping is limited only by its own timeout, which its monitor enforces.

If all nodes are stopping, each stays a member until the groups of all have stopped. The last ones would otherwise lose
quorum, and their resources would be terminated instead of stopped cleanly.
"""

from __future__ import annotations

from clussvc.compat.details import HANDED_OVER
from clussvc.core.actions import FenceSelf, LogRecord, StopService
from clussvc.core.context import NodeContext
from clussvc.core.quorum import QuorumState
from clussvc.core.resources import LocalResources
from clussvc.global_update.format_versions import allowed_at_level
from clussvc.global_update.stops import kill_record
from clussvc.global_update.updates import NodeDown, ReportStops, StopNode
from clussvc.groups.owner.handover import awaits_remote_stop
from clussvc.groups.owner.owned_groups import LINES_PER_REPORT_MAX
from clussvc.membership.admission import STOP_TIMEOUT_MS
from clussvc.model.config import Config, Node
from clussvc.model.states import NodePhase, ResourceState
from clussvc.quorum.virtual_voter import voter_sets

TERMINATE_TIMEOUT_MS = 10_000
"""Time for terminating the remaining resources while the service stops."""

PROGRESS_INTERVAL_MS = 1_000
"""How often a stopping node checks whether resources are stopping."""

LEAVE_TIMEOUT_MS = 3_000
"""How long a stopping node waits for the log to record it as down. Otherwise the others notice its silence."""


class StopSequence:
    """Takes a node from MEMBER through STOPPING to STOPPED."""

    def __init__(self, context: NodeContext, quorum: QuorumState, resources: LocalResources) -> None:
        self._context, self._quorum, self._resources = context, quorum, resources
        self._leave_by_ms: int | None = None
        self._began_ms: int | None = None
        self._exit_by_ms: int | None = None
        self._check_at_ms = 0
        self._gave_up = False

    @property
    def deadline_ms(self) -> int | None:
        """Until when a node with no resources left waits to be recorded as down; None if it is not waiting."""
        return self._leave_by_ms if self._context.phase is NodePhase.STOPPING else None

    def request(self) -> str:
        """Begin to stop. Return the reason if the node must terminate its resources right away, else an empty
        string.
        """
        admission = self._context.admission
        if admission.stop_wanted:
            return ""
        admission.stop_wanted = True
        if admission.phase is NodePhase.MEMBER:
            admission.leave(self._context.now_ms)
        elif admission.phase is not NodePhase.ASKING and self._resources.suspended:
            self._resources.terminate_everything("the service was asked to stop")
        # In the remaining phases, everything is already being terminated under an existing deadline.
        return "the service was asked to stop" if admission.phase is NodePhase.ASKING else ""

    def step(self) -> None:
        """Advance a stop that was requested locally or through the log."""
        context, admission, monitors = self._context, self._context.admission, self._resources.monitors
        member = context.member
        if admission.phase is NodePhase.MEMBER and member is not None and (admission.stop_wanted or member.stopping):
            self._hand_over(member)
        if admission.phase is not NodePhase.STOPPING:
            return
        if monitors.clean:
            self._leave_cluster()
        elif context.now_ms >= (admission.until_ms or 0):
            if monitors.may_run:
                context.actions.append(FenceSelf(reason="resources were not terminated while the service stopped"))
            self.finish("some resources could not be terminated")

    def finish_without_membership(self) -> None:
        """Exit once the autonomous instances have stopped. Their monitors terminate whatever takes too long."""
        now_ms = self._context.now_ms
        self._context.admission.until_ms = None  # All that needs quorum has stopped, so nothing calls for self-fencing.
        if self._exit_by_ms is None or self._is_stopping_locally():
            self._exit_by_ms = now_ms + TERMINATE_TIMEOUT_MS
        if not self._resources.runs_autonomously or now_ms >= self._exit_by_ms:
            self.finish("all resources are terminated")

    def _is_stopping_locally(self) -> bool:
        running = self._resources.groups.running().values()
        return any(local.state is ResourceState.OFFLINE_PENDING and not local.terminating for local in running)

    def finish(self, reason: str) -> None:
        """Exit the service, releasing the quorum disk first if no resources are left."""
        self._context.admission.ended()
        disk = self._quorum.disk
        if disk is not None and disk.owns and self._resources.holds_nothing:
            self._quorum.release_disk()
        self._context.actions.append(StopService(reason=reason))

    def _hand_over(self, member: Node) -> None:
        context = self._context
        is_due = context.now_ms >= min(self._check_at_ms, context.admission.until_ms or 0)
        if is_due:
            self._check_at_ms = context.now_ms + PROGRESS_INTERVAL_MS
        overdue = context.admission.leave(context.now_ms, progresses=is_due and self._progresses())
        if overdue:
            self._report_kills()
        if not member.stopping:
            context.propose("stop", StopNode(node=context.node))
        if overdue or (member.stopping and not self._awaits_groups()):
            context.admission.handed_over(context.now_ms + TERMINATE_TIMEOUT_MS)
            self._resources.terminate_everything("the service is stopping")

    def _progresses(self) -> bool:
        """Return whether a resource is stopping on this node, or in a group that this node waits for."""
        context, config = self._context, self._context.config
        assert config is not None
        self._began_ms = context.now_ms if self._began_ms is None else self._began_ms
        if self._is_stopping_locally():
            return True
        # The log has no states of deleted resources.
        if context.now_ms < self._began_ms + sum(each.pending_timeout_ms for each in config.deleted.values()):
            return True
        # Without a coordinator, the end of a remote stop would never be recorded.
        return context.coordinator is not None and awaits_remote_stop(config, context.node)

    def _report_kills(self) -> None:
        """Report what is still running, also in the service log: the Raft log may be why it has not moved."""
        context, config = self._context, self._context.config
        assert config is not None
        reason = f"the cluster service was stopping, and the handover made no progress for {STOP_TIMEOUT_MS // 1000} s"
        running = [*self._resources.groups.running()][:LINES_PER_REPORT_MAX]
        self._gave_up = bool(running)
        records = (kill_record(config, resource, context.node, reason) for resource in running)
        context.actions += [LogRecord(record=record) for record in records if record is not None]
        report = ReportStops(node=context.node, killed=dict.fromkeys(running, reason))
        if running and allowed_at_level(config, report):
            context.propose("kills", report)

    def _awaits_groups(self) -> bool:
        config = self._context.config
        assert config is not None
        if any(config.all_stopping or each.node == self._context.node for each in config.deleted.values()):
            return True
        if self._resources.autonomy.held:
            return True
        if config.all_stopping:
            return any(group.owned is not None for group in config.groups.values())
        return bool(config.groups_owned_by(self._context.node))

    def _leave_cluster(self) -> None:
        context, config, member = self._context, self._context.config, self._context.member
        assert config is not None
        if self._leave_by_ms is None:
            self._leave_by_ms = context.now_ms + LEAVE_TIMEOUT_MS
        if member is None or not member.up or context.now_ms >= self._leave_by_ms:
            self.finish("it no longer runs any group")
        elif not self._vote_still_needed(config):
            # Below level 2, only the usual reason marks a clean stop.
            is_last = config.all_stopping and config.level >= 2
            because = "the whole cluster was shutting down" if is_last else HANDED_OVER
            if self._gave_up and config.level >= 2:
                because = "it terminated the groups that it could not hand over"
            down = NodeDown(
                node=context.node,
                incarnation=context.admission.incarnation,
                voters_version=config.voters_version,
                because=because,
                stopped=True,
            )
            context.propose("farewell", down)

    def _vote_still_needed(self, config: Config) -> bool:
        """Return whether this stopping node must stay until dynamic votes give the others a majority without it."""
        me, leader = self._context.node, self._context.leader
        if not config.dynamic_votes or self._quorum.disk is not None:
            return False
        if not any(each.up and not each.stopping for each in config.nodes.values() if each.id != me):
            return False
        if config.nodes[me].voter and len(config.voters) <= 2:
            return True
        # The leader must not leave the Raft log without a majority.
        sets = voter_sets(leader.members | {me}, None)
        return leader.here and not any(2 * len(each - {me}) > len(each) for each in sets)
