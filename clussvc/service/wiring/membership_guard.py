"""Stops the service when the node learns that it was evicted, or reverted to an earlier state."""

from __future__ import annotations

from collections.abc import Callable

import structlog

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.peer_progress import was_reverted_to_single_node
from clussvc.service.runtime import Runtime, die
from clussvc.setup.bootstrap import Bootstrap, raise_boot
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.rollback_detection import RollbackDetector

log = structlog.get_logger()


class MembershipGuard:
    """Acts on evidence from the log and from peers that this node's stored membership is out of date."""

    def __init__(
        self,
        file: NodeConfig,
        bootstrap: Bootstrap,
        runtime: Runtime,
        rollback: RollbackDetector,
        *,
        is_observer: bool,
        log_may_know: Callable[[int], bool],
    ) -> None:
        self._node_config = file
        self._highest_known = max(bootstrap.members)
        self._runtime = runtime
        self._rollback = rollback
        self._is_observer = is_observer
        self._log_may_know = log_may_know
        self.evicted_because = ""
        """A description of the eviction and of who reported it, set once this node learns of it. The node's stored
        state is useless from then on.
        """

    def has_evicted(self, node: int) -> bool:
        """Return whether a node was evicted. An eviction is final, because node ids are never reused, but only a node
        with quorum may report it.
        """
        config = self._runtime.core.config
        return config is not None and NodeId(node) in config.evicted and self._runtime.core_view.holds_quorum

    def check_config(self, config: Config) -> None:
        """Stop the service if the configuration lists this node as evicted."""
        if NodeId(self._node_config.node_id) in config.evicted:
            self.handle_eviction("the log")

    def handle_eviction(self, source: str) -> None:
        """Stop the service because this node was evicted. May be called from any thread."""
        if self._runtime.core_view.phase is NodePhase.MEMBER or self._is_observer or self.evicted_because:
            # A current member is never evicted, so such a report comes from a diverged history of the cluster.
            return
        self.evicted_because = (
            f"this node was evicted from the cluster {self._node_config.cluster} (according to {source})"
        )
        log.warning("node.was-evicted", because=self.evicted_because)
        self._runtime.stop_service()

    def handle_unknown_caller(self, node: int) -> None:
        """Handle a connection from an unknown node: stop if this node was reverted to a time when it was the only node.

        Such a node would have quorum by itself and must not use it. A reverted node that knows other nodes is safe,
        because it cannot act without one that has the newer state.
        """
        config = self._runtime.core.config
        if config is None or self._is_observer or self._log_may_know(node):
            return
        if not was_reverted_to_single_node(config, caller=node, highest_known=self._highest_known):
            return
        reason = (
            f"this machine was reverted to a time before node {node} joined the cluster {self._node_config.cluster}"
        )
        self._rollback.mark_outdated(reason)
        die(reason)

    def handle_reverted(self, by: NodeId, boot: int) -> None:
        """Stop the service because this node was reverted: a peer has seen later heartbeats and rejects the current
        ones as replays.
        """
        self._rollback.mark_reverted(f"node {by} has seen a later incarnation of it, which has ended")
        raise_boot(self._node_config, boot)
        die("this machine was reverted to an earlier state while the service was running; restart the service")
