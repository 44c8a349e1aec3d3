"""Command checks in the core: refusals that depend on this node's live state, which ``apply`` cannot see."""

from __future__ import annotations

from clussvc.core.context import NodeContext
from clussvc.core.health import HealthSupervisor
from clussvc.core.heartbeats import HeartbeatControl
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.reports import Report
from clussvc.quorum.membership.regroup import level_blocker
from clussvc.quorum.switch import log_switch_blocker
from clussvc.state.format_versions import allowed_at_level, level_of
from clussvc.state.updates import Batch, ConfirmNodeDown, MoveGroup, SaveOperation, SetLevel, SetQuorum, Update


class CommandChecks:
    """Checks an administrator's update against heartbeats and node health before it is proposed."""

    def __init__(self, context: NodeContext, health: HealthSupervisor, heartbeats: HeartbeatControl) -> None:
        self._context, self._health, self._heartbeats = context, health, heartbeats

    def refusal(self, update: Update) -> Report | None:
        """Return why the update must not be proposed now, or None."""
        config = self._context.config
        if config is None:
            return None
        match update:
            case Batch(updates=(SaveOperation(), fenced)):
                # An operation's change is checked as it would be without the fence.
                return self.refusal(fenced)
        return (
            self._confirms_reachable_node(config, update)
            or self._switches_log_too_early(config, update)
            or self._exceeds_level(config, update)
            or self._moves_to_unhealthy_node(config, update)
        )

    def _confirms_reachable_node(self, config: Config, update: Update) -> Report | None:
        """Refuse to confirm that a reachable node is down, because its groups would run twice."""
        if not isinstance(update, ConfirmNodeDown):
            return None
        context, member = self._context, config.nodes.get(update.node)
        if member is not None and not member.up:
            # It may have stopped just now, so its last heartbeat is recent, but it is already down.
            return None
        silent_ms = 0 if update.node == context.node else context.table.silent_ms(update.node, context.now_ms)
        if silent_ms is None or silent_ms > context.timing.lease_ms:
            return None
        return reports.node_is_up(config.node_name(update.node), "it cannot be confirmed to be down")

    def _switches_log_too_early(self, config: Config, update: Update) -> Report | None:
        if not isinstance(update, SetQuorum) or update.quorum is None:
            return None
        reason = log_switch_blocker(
            config,
            self._context.table,
            node=self._context.node,
            announced_version=self._heartbeats.announced_version,
            to_majority=update.quorum.replicated,
            now_ms=self._context.now_ms,
        )
        return (
            reports.quorum_cannot_become(config.quorum.kind.value, update.quorum.kind.value, reason) if reason else None
        )

    def _exceeds_level(self, config: Config, update: Update) -> Report | None:
        """Refuse an update that some node could not read, or a functional level that some node does not support."""
        if not allowed_at_level(config, update):
            return reports.needs_level(level_of(update), config.level)
        if not isinstance(update, SetLevel):
            return None
        context = self._context
        reason = level_blocker(config, context.table, update.level, node=context.node, now_ms=context.now_ms)
        return reports.cannot_raise_level(reason) if reason else None

    def _moves_to_unhealthy_node(self, config: Config, update: Update) -> Report | None:
        """Refuse a move to an unhealthy node: the group would be stopped and then placed on some other node."""
        if not isinstance(update, MoveGroup) or update.to is None:
            return None
        reason, target = self._health.unhealthy_nodes(config).get(update.to), config.nodes.get(update.to)
        return reports.node_is_unhealthy(target.name, reason) if reason and target is not None and target.up else None
