"""The alerts of one node. The coordinator sends those of the cluster, and any node those that the cluster cannot."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.alerts import policy
from clussvc.diagnostics.alerts.messages import Alert, Redact
from clussvc.diagnostics.alerts.own_changes import OwnChanges
from clussvc.diagnostics.alerts.tracker import EVENTS_MAX, PATIENCE_MS, WAIT_MS, Observation, Tracker
from clussvc.diagnostics.observed import is_current, observed, was_stopped
from clussvc.diagnostics.rules.sources import find_problems
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.outages.open_incidents import ALERT_STATE_LEVEL, AlertKey, AlertState
from clussvc.model.problems import Problem
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry
from clussvc.model.states import NodePhase
from clussvc.model.view import LiveView

KEPT_MS: Final = 300_000
"""How long each node keeps events, in case the coordinator dies before it has sent them."""
START_WAIT_MS: Final = 120_000
"""How long a node that has just started waits for the others, before it reports that it has no quorum."""
IDLE_MS: Final = 5_000
"""The time between two assessments while nothing changes."""

_STRANDED: Final = AlertKey(code="no-quorum", object="")
_STRANDED_CODES: Final = (
    "no-quorum",
    "quorum-tie",
    "disk-full",
    "disk-error",
    "disk-stuck",
    "link-failed",
    "not-a-member",
)
"""Why a node has no working coordinator, in the order of precedence."""


class AlertWatch:
    """Decides what this node sends. It assesses the cluster only as the coordinator, or while there is none."""

    def __init__(self, node: int, redact: Redact, now_ms: int, own: AlertState | None = None) -> None:
        """``own`` is the last ``own_state`` of the previous service process."""
        self._node = node
        self._redact = redact
        self._changes = OwnChanges()
        self._kept: deque[tuple[HistoryEntry, int]] = deque(maxlen=EVENTS_MAX)
        self._of_cluster: Tracker | None = None
        self._inherited = AlertState()
        self._was_coordinating = False
        self._assessed: tuple[int, int] = (0, 0)
        """The log index and the time of the last assessment."""
        self._of_node = Tracker(own or AlertState(), node, self._changes, redact, now_ms)
        self._stranded_ms: int | None = None
        self._has_been_member = False
        self._leaves_it_to_peer = False

    @property
    def state(self) -> AlertState | None:
        """What the log should say about the cluster's incidents; None if that is up to another node."""
        return self._of_cluster.state if self._of_cluster is not None and self._was_coordinating else None

    @property
    def own_state(self) -> AlertState:
        """The incidents that this node has sent without the cluster. Their remedy may be to restart the service."""
        return self._of_node.state

    def add_event(self, config: Config, entry: HistoryEntry, now_ms: int) -> None:
        """Take account of an event of the history, or of a local one, whose cursor is 0."""
        record = entry.record
        self._changes.note(record, now_ms)
        if not entry.cursor:
            # A node that is outside the cluster logs its view of faults that the coordinator reports too.
            if record.name != "node.trouble" and policy.may_alert(record):
                self._of_node.add_event(entry, now_ms)
        elif policy.may_alert(record) or policy.is_context(config, record):
            self._kept.append((entry, now_ms))
            if self._of_cluster is not None:
                self._of_cluster.add_event(entry, now_ms)

    def step(
        self, config: Config, view: LiveView, full_view: Callable[[], LiveView], now_ms: int, wall_ms: int
    ) -> list[Alert]:
        """Return the alerts that are due. ``full_view`` adds the problems of resource types, which costs more."""
        while self._kept and now_ms - self._kept[0][1] > KEPT_MS:
            self._kept.popleft()
        is_led = is_current(view) and not view.leaderless and not view.tie
        self._has_been_member = self._has_been_member or is_led
        nothing = Observation(config=config, problems={}, now_ms=now_ms, wall_ms=wall_ms)
        alerts = self._of_node.step(replace(nothing, problems=self._own_problems(view, nothing, is_led=is_led)))
        coordinates = is_led and view.coordinates
        if coordinates:
            tracker = self._take_over(config, view, now_ms)
            index, assessed_ms = self._assessed
            if tracker.is_busy or view.index != index or now_ms - assessed_ms >= IDLE_MS:
                self._assessed = view.index, now_ms
                problems = policy.keyed(_problems(config, full_view(), wall_ms))
                alerts += tracker.step(replace(nothing, problems=problems, has_silent_node=_has_silent(config, view)))
        elif is_led and view.coordinator not in (None, view.node):
            self._of_cluster = None
        self._was_coordinating = coordinates
        return alerts

    def _take_over(self, config: Config, view: LiveView, now_ms: int) -> Tracker:
        """Return the cluster's tracker, which starts from the predecessor's last state."""
        stored = config.alerts
        is_outdated = stored.sender != self._node and stored != self._inherited
        if self._of_cluster is not None and not is_outdated:
            if not self._was_coordinating:
                self._of_cluster.resume(now_ms)
            return self._of_cluster
        self._inherited = stored
        if stored.cursor >= (view.index + 1) * RECORDS_PER_ENTRY_MAX:  # It has come from a backup.
            stored = replace(stored, cursor=0)
        tracker = self._of_cluster = Tracker(stored, self._node, self._changes, self._redact, now_ms)
        # Below that level, nothing says what was sent. Repeat only what the predecessor may have had no time for.
        age_ms = KEPT_MS if config.level >= ALERT_STATE_LEVEL else 2 * WAIT_MS + config.timing.down_after_ms()
        for entry, seen_ms in self._kept:
            if entry.cursor > stored.cursor and now_ms - seen_ms <= age_ms:
                tracker.add_event(entry, seen_ms)
        if any(node.paused or node.stopping or was_stopped(node) for node in config.nodes.values()):
            self._changes.note_node_change(now_ms)
        return tracker

    def _own_problems(self, view: LiveView, seen: Observation, *, is_led: bool) -> dict[AlertKey, Problem]:
        """Return why no coordinator can speak for this node, if that has lasted and no peer reports it instead."""
        is_open = bool(self._of_node.state.incidents)
        if is_led or (view.phase is NodePhase.STOPPING and not is_open):
            self._stranded_ms = None
            self._leaves_it_to_peer = False
            return {}
        if self._stranded_ms is None:
            self._stranded_ms = seen.now_ms
        if not is_open:
            if seen.now_ms - self._stranded_ms < self._stranded_wait_ms(seen.config, view):
                return {}
            # A node with quorum that is only waiting for its admission is the coordinator's business.
            has_coordinator = view.holds_quorum and view.coordinator is not None and not (view.leaderless or view.tie)
            self._leaves_it_to_peer = self._leaves_it_to_peer or min(view.heard, default=view.node) != view.node
            if self._leaves_it_to_peer or has_coordinator:
                return {}
        problems = _problems(seen.config, view, seen.wall_ms)
        reasons = (problem for code in _STRANDED_CODES for problem in problems if problem.code == code)
        reason = next(reasons, None) or next(iter(policy.keyed(problems).values()), None)
        return {} if reason is None else {_STRANDED: reason}

    def _stranded_wait_ms(self, config: Config, view: LiveView) -> int:
        missing = [node for node in config.nodes.values() if node.id not in view.heard]
        if missing and all(node.stopping or was_stopped(node) for node in missing):
            return PATIENCE_MS
        return config.timing.down_after_ms() + (WAIT_MS if self._has_been_member else START_WAIT_MS)


def _problems(config: Config, view: LiveView, wall_ms: int) -> list[Problem]:
    return find_problems(Snapshot(config=observed(config, view), view=view, now_ms=wall_ms))


def _has_silent(config: Config, view: LiveView) -> bool:
    limit_ms = 2 * config.timing.heartbeat_interval_ms + 500
    peers = (peer for key, peer in view.peers.items() if key in config.nodes and config.nodes[key].up)
    return any(peer.silent_ms is None or peer.silent_ms > limit_ms for peer in peers)
