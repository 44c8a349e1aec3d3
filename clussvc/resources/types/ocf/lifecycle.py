"""One run of an OCF resource: start, role changes and stop, each between its notifications, and the role checks."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.resources.clone_state import CloneState, DataPosition, Notification, Role
from clussvc.model.resources.ocf_agents import INFINITY, describe_score
from clussvc.model.resources.replicas import Primary, ReplicaStatus
from clussvc.plugin.sdk.progress import reporting_progress
from clussvc.plugin.types.base import Finished, Resource
from clussvc.resources.types.ocf import clones, cold_start, paf
from clussvc.resources.types.ocf import program as ocf
from clussvc.resources.types.ocf.actions import AgentActions
from clussvc.resources.types.ocf.peers import Peers, announcement
from clussvc.system.syscalls import monotonic_ms

FOLLOW_TIMEOUT_MS: Final = 10_000
"""Timeout for notifying a replica of a new primary. Some agents block until they have all data, and cannot be promoted
meanwhile. A notification that times out is repeated.
"""
ANNOUNCEMENTS_MAX: Final = 3
SCORE_POLL_MS: Final = 1_000
SCORE_WARNING_MS: Final = 30_000
SCORE_WAIT_MS: Final = 86_400_000
"""How long an instance that promotes itself waits for a score. Galera sets none until all its nodes have started."""
_NO_SCORE_KEY: Final = "no-promotion-score"


class Lifecycle:
    """Drives an agent from its start to its stop."""

    def __init__(self, resource: Resource, actions: AgentActions) -> None:
        """Raises ClusterError(``bad-property``) if the instances need each other and cannot communicate."""
        self._resource, self._actions, self._meta = resource, actions, actions.meta
        self._has_notify = "notify" in actions.metadata.timeouts_ms
        self._notifies = bool(self._meta.notify and self._has_notify and resource.instance)
        self._peers: Peers | None = None
        if self._notifies or self._meta.promotes_all:
            if actions.link is None:
                problem = "needs shared node attributes, and this monitor has no cluster service"
                raise ClusterError("bad-property", f"the agent {actions.agent} {problem}")
            self._peers = Peers(resource, actions.link)
        self._promoted = False
        self._adopted = False
        self._unclaimed = False
        """The service was adopted as a primary, and no Leadership resource has taken it over yet."""
        self._upstream: str | None = ""
        """The node of the primary that the agent knows. None after an adoption, when it knows the first one."""
        self._reported_score: int | None = None
        self.failure_output = ""
        """What the last monitor action printed, if it has failed without finding the service stopped."""
        self._files_lock = threading.Lock()
        self._show_primary(None)

    # --- Start and stop -----------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start the service, unpromoted."""
        self._expire_score()
        if self._peers is not None:
            self._peers.register(self._position(self._peers))
        with self._announced("start") as variables:
            role = self._recover()
            self._actions.require_success("start", variables)
            self._upstream = variables.get("OCF_RESKEY_CRM_meta_notify_promoted_uname", "").strip()
            self._activate(role)

    def adopt(self, *, promoted: bool) -> None:
        """Take over a running service in its present role, without any action."""
        self._promoted, self._upstream = promoted and self._meta.promotable, None
        self._unclaimed = self._promoted and not self._meta.promotes_all
        self._adopted = True
        self._expire_score()
        if self._peers is not None:
            self._peers.register()
        self._activate(Role.PROMOTED if self._promoted else Role.UNPROMOTED)

    def stop(self) -> Finished:
        """Stop the service cleanly, and return the result of the stop action."""
        if self._promoted:
            self.demote()
        with self._announced("stop") as variables:
            self._has_notify = False  # A notification must not reach the agent after its stop.
            stopped = self._actions.run_long_action("stop", variables)
        self.leave()
        return stopped

    def leave(self) -> None:
        """Stop taking part in the clone, without waiting."""
        if self._peers is not None:
            self._peers.leave()

    def _activate(self, role: Role) -> None:
        if self._peers is not None:
            self._peers.activate(role, self._deliver if self._notifies else None)

    def _recover(self) -> Role:
        """Recover a crashed server of pgsqlms, and return the role in which the instance starts.

        That agent elects by received WAL, of which a restarted primary has none, so it must know of a recovery.
        """
        actions = self._actions
        if self._peers is None or actions.agent.type != paf.AGENT:
            return Role.UNPROMOTED
        state = self._peers.state()
        last = None if state.is_cold else state.last_promoted
        if actions.found_crash:
            successor = "" if last is None or last == state.node else state.names[last]
            paf.recover(self._resource, actions.environment, actions.timeout_ms("start"), successor=successor)
        return Role.RECOVERING if last == state.node or paf.is_primary(actions.environment) else Role.UNPROMOTED

    # --- Cold start ---------------------------------------------------------------------------------------------------

    def _expire_score(self) -> None:
        if self._meta.promotable and (link := self._actions.link) is not None:
            clone = self._resource.id.partition(INSTANCE_SIGN)[0]
            cold_start.expire_score(link, clone, self._actions.instance, adopted=self._adopted)

    def _position(self, peers: Peers) -> DataPosition | None:
        if self._actions.agent.type != paf.AGENT:
            return None
        return paf.position(self._resource, self._actions.environment, peers.state().latest_promotion)

    def _compare_data(self) -> str:
        """In a cold start of pgsqlms, set the score by the data. Return why this instance is no candidate, or ""."""
        actions = self._actions
        if self._peers is None or actions.link is None or actions.agent.type != paf.AGENT:
            return ""
        state = self._peers.state()
        if self._promoted and not self._unclaimed and state.latest_promotion <= state.pacemaker_s:
            self._peers.record_promotion(_next_promotion(state))  # This primary has outlasted Pacemaker.
        if self._adopted and state.is_cold:
            # Leave the score alone: a primary that is about to be adopted sets it, and hangs until it reads it back.
            return "it was adopted without a primary, and its WAL position is unknown until it is restarted"
        newest = cold_start.newest_nodes(state, self._resource.instances) if state.is_cold else [state.node]
        if isinstance(newest, str):
            obstacle = newest
            self._resource.raise_warning(_NO_SCORE_KEY, f"no instance is promoted, because {obstacle}")
        else:
            obstacle = "" if state.node in newest else "another instance has newer data"
            self._resource.clear_warning(_NO_SCORE_KEY)
        if state.is_cold:
            cold_start.set_candidate(actions.link, actions.instance, is_candidate=not obstacle)
        return obstacle

    # --- Roles --------------------------------------------------------------------------------------------------------

    def monitor(self, depth: int | None = None) -> None:
        """Run the monitor action, and check the role. Raises ClusterError(``not-alive``)."""
        if self._is_promoted(depth) != self._promoted and self._meta.promotable:
            detail = "is not promoted, but should be" if self._promoted else "is promoted, but should not be"
            raise ClusterError("not-alive", f"the agent {self._actions.agent} reports that its service {detail}")

    def _is_promoted(self, depth: int | None = None) -> bool:
        actions = self._actions
        answer = actions.monitor(depth, promoted=self._promoted)
        self.failure_output = "" if answer.status in (*ocf.ALIVE, ocf.NOT_RUNNING) else answer.output
        # Report a changed score at once, so that the planner does not act on the one from before the last poll.
        if self._meta.promotable and self._resource.copies:
            with contextlib.suppress(ClusterError):
                self._compare_data()
                if (score := self.score) != self._reported_score:
                    self._reported_score = score
                    self._resource.tell_standings([ReplicaStatus(node=self._resource.node_name, fitness=score)])
        if answer.status not in ocf.ALIVE:
            raise ClusterError("not-alive", f"monitor of the agent {actions.agent} returned {actions.describe(answer)}")
        return answer.status in ocf.PROMOTED

    @property
    def score(self) -> int:
        """The promotion score."""
        return INFINITY if self._unclaimed else self._actions.score()

    def promotion_obstacle(self) -> str:
        """Return why the agent refuses a promotion now, or "". Runs ``monitor``, which sets the score."""
        self.monitor()
        if obstacle := self._compare_data():
            return obstacle
        if (score := self.score) < 0:
            return f"the agent {self._actions.agent} has {describe_score(score)}{self._actions.unanswered()}"
        if self._peers is not None and (primary := _primary(self._peers.state())) is not None:
            return f"the instance on {primary.node} is still promoted"
        return ""

    def promote(self) -> None:
        """Make the instance the only primary."""
        if self._unclaimed:
            with self._recorded_promotion():
                self._unclaimed = False
        else:
            self._show_primary(None)
            self._notify_self("post", "demote", "another")  # Some agents then apply the data that they have received.
            with self._role_change("promote", Role.PROMOTED) as variables, self._recorded_promotion():
                self._actions.require_success("promote", variables)
        self.monitor()

    def demote(self) -> None:
        """Demote the instance."""
        self._show_primary(None)
        with self._role_change("demote", Role.DEMOTED) as variables:
            self._actions.require_success("demote", variables)
        if not self._meta.promotes_all:  # A stop follows, and Galera's monitor could choose this node to bootstrap.
            self.monitor()

    @contextlib.contextmanager
    def _role_change(self, action: str, role: Role) -> Iterator[Mapping[str, str]]:
        self._notify_self("pre", action, self._resource.node_name)
        with self._announced(action) as variables:
            yield variables
            self._promoted, self._upstream = role is Role.PROMOTED, ""
            if self._peers is not None:
                self._peers.set_role(role)
        self._notify_self("post", action, self._resource.node_name)

    @contextlib.contextmanager
    def _recorded_promotion(self) -> Iterator[None]:
        """Record this node as the latest primary before the block, and revert that if the agent refuses."""
        if self._peers is None:
            yield
            return
        state = self._peers.state()
        self._peers.record_promotion(_next_promotion(state))
        try:
            yield
        except ClusterError:
            with contextlib.suppress(ClusterError):
                if not self._is_promoted():
                    self._peers.record_promotion(state.promotions.get(state.node))
            raise

    def promote_when_ready(self) -> None:
        """Wait until the agent has a score, and promote it. For clones in which every instance is promoted."""
        began_ms = monotonic_ms()
        with reporting_progress(self._resource):
            while not self._promoted and not self._try_promotion():
                waited_ms = monotonic_ms() - began_ms
                if waited_ms >= SCORE_WARNING_MS and (score := self.score) < 0:
                    text = f"the agent has {describe_score(score)}; it may be waiting for its instances on other nodes"
                    self._resource.raise_warning(_NO_SCORE_KEY, text)
                if waited_ms >= SCORE_WAIT_MS:
                    raise ClusterError("agent-failed", "the agent was not promoted within a day; start all its nodes")
                # Pauses of different lengths keep two instances from yielding to each other repeatedly.
                self._actions.pause(SCORE_POLL_MS + 100 * self._resource.instance)
        self._resource.clear_warning(_NO_SCORE_KEY)

    def _try_promotion(self) -> bool:
        """Promote unless another instance is being promoted: two at once could each found a cluster of their own."""
        peers = self._peers
        assert peers is not None
        if peers.state().having(Role.PROMOTING):
            return False
        self.monitor()
        if self.score < 0:
            return False
        peers.set_role(Role.PROMOTING)
        if (state := peers.state()).having(Role.PROMOTING) == (state.node,):
            with self._announced("promote") as variables:
                self._actions.require_success("promote", variables)
                self._promoted = self._is_promoted()  # Galera reports success if it has found no cluster to join.
        peers.set_role(Role.PROMOTED if self._promoted else Role.UNPROMOTED)
        return self._promoted

    # --- Notifications ------------------------------------------------------------------------------------------------

    def follow(self, leader: Primary) -> None:
        """Notify the agent that another replica was promoted, unless it knows."""
        if self._unclaimed:
            self._resource.failed(f"it was adopted as a primary, but {leader.node} has been promoted")
            return
        if self._peers is not None and self._upstream == leader.node:
            return
        self._show_primary(leader)
        if self._upstream is not None and self._has_notify and self._meta.notify is not False:
            for when in ("pre", "post"):
                self._actions.notify(clones.notify_environment(when, "promote", leader.node), FOLLOW_TIMEOUT_MS)
        self._upstream = leader.node

    def stop_following(self) -> None:
        """Notify the agent that its primary is gone, as Pacemaker does before it restarts a failed one."""
        former, self._upstream = self._upstream or "another", ""
        self._show_primary(None)
        self._actions.notify(clones.notify_environment("post", "demote", former), FOLLOW_TIMEOUT_MS)

    def _notify_self(self, when: str, operation: str, node: str) -> None:
        if self._has_notify and self._meta.notify is None:
            self._actions.notify(clones.notify_environment(when, operation, node))

    @contextlib.contextmanager
    def _announced(self, operation: str) -> Iterator[Mapping[str, str]]:
        """Notify all instances before and after the block, and yield the variables for the action."""
        if self._peers is None or not self._notifies:
            yield {}
            return
        # A peer first finishes the action that it is running.
        limit_ms = self._actions.timeout_ms("notify") + self._actions.timeout_ms("monitor")
        with reporting_progress(self._resource):
            # An election in the promote action would wait in vain for an instance that has left since its announcement.
            promotes = operation == "promote"
            for _ in range(ANNOUNCEMENTS_MAX):
                state = self._peers.await_stops(limit_ms if promotes else 0)
                notification = announcement(state, operation)
                self._show_primary(_primary(state))
                self._peers.send(notification, limit_ms)
                if not promotes or {*notification.active} <= {*self._peers.state().having(*Role)}:
                    break
            yield self._lists(state, state.node, notification)
            if operation != "stop":
                self._peers.send(replace(notification, when="post"), limit_ms)

    def _deliver(self, state: CloneState, sender: int, notification: Notification) -> None:
        """Run the notify action. As in Pacemaker, its failure does not prevent the action that it announces."""
        step, name = (notification.when, notification.operation), state.names[sender]
        primary = _primary(state)
        if primary is not None and primary.node == name and step in (("post", "demote"), ("post", "stop")):
            primary = None
        try:
            self._show_primary(primary)
            if primary is None and self._upstream:
                self._upstream = ""
            if self._has_notify:
                self._actions.notify(clones.notify_environment(*step, name) | self._lists(state, sender, notification))
            if step == ("post", "promote"):
                self._upstream = name
        except (ClusterError, OSError) as error:
            self._resource.log_warning(f"the {'-'.join(step)} notification from {name} failed: {error_text(error)}")

    def _lists(self, state: CloneState, sender: int, notification: Notification) -> dict[str, str]:
        return clones.notify_lists(self._actions.instance, self._resource.instances, state, sender, notification)

    def _show_primary(self, primary: Primary | None) -> None:
        if self._meta.promotable and not self._meta.promotes_all:
            with self._files_lock:
                clones.publish_primary(self._actions.shims, self._actions.instance, primary)


def _next_promotion(state: CloneState) -> int:
    return max(state.latest_promotion + 1, state.pacemaker_s + 1, int(time.time()))


def _primary(state: CloneState) -> Primary | None:
    """Return the promoted instance on another node."""
    others = (node for node in state.having(Role.PROMOTED) if node != state.node)
    return next((Primary(node=state.names[node], address=state.addresses[node], term=0) for node in others), None)
