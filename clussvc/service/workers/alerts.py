"""Runs the alert watch of :mod:`clussvc.diagnostics.alerts` in a thread, which exists only while alerts are on."""

from __future__ import annotations

import contextlib
import json
import threading
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Final

import structlog

from clussvc.diagnostics.alerts.messages import AlertStage
from clussvc.diagnostics.alerts.watch import AlertWatch
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.outages.open_incidents import ALERT_STATE_LEVEL, AlertState
from clussvc.model.records import HistoryEntry
from clussvc.model.user_input.notification import alert_mode
from clussvc.model.view import LiveView
from clussvc.service.runtime import Runtime
from clussvc.service.workers.notifications import HOOKS, Notifier
from clussvc.state.updates import SetAlertState
from clussvc.system import codec
from clussvc.system.files import write_atomically

STEP_S: Final = 1.0
STEP_S_MAX: Final = 5.0
CPU_SHARE: Final = 0.02
"""The pause between steps grows up to STEP_S_MAX, so that they take no more than this share of a processor."""
UNREAD_MAX: Final = 20_000
ATTEMPT_WAIT_S: Final = 5.0
"""How long an alert may be under way before it is recorded as sent. Until then, a successor would repeat it."""
SAVE_TIMEOUT_MS: Final = 2_000

log = structlog.get_logger()


class AlertWorker:
    """The alerts of one node. The core thread calls its methods, none of which blocks."""

    def __init__(self, runtime: Runtime, notifier: Notifier, full_view: Callable[[], LiveView], run: Path) -> None:
        self._own_path = run / "alerts.json"
        self._own_saved = AlertState()
        self._runtime = runtime
        self._notifier = notifier
        self._full_view = full_view
        self._unread: deque[HistoryEntry] = deque(maxlen=UNREAD_MAX)
        self._stopping: threading.Event | None = None
        """Ends the present thread; None if there is none."""
        self._settings: object = None
        self._saved: AlertState | None = None

    def update_config(self, config: Config) -> None:
        """Start or end the thread if the settings have changed."""
        if config.private is self._settings:
            return
        self._settings = config.private
        if alert_mode(config.setting) == "off" or not any(map(config.setting, HOOKS)):
            self.stop()
        elif self._stopping is None:
            self._stopping = threading.Event()
            threading.Thread(target=self._run, args=(self._stopping,), name="alerts", daemon=True).start()

    def add_event(self, entry: HistoryEntry) -> None:
        """Pass on a redacted event."""
        if self._stopping is not None:
            self._unread.append(entry)

    def stop(self) -> None:
        """End the thread."""
        if self._stopping is not None:
            self._stopping.set()
            self._stopping = None

    def _run(self, stopping: threading.Event) -> None:
        runtime = self._runtime
        with contextlib.suppress(OSError, ValueError, ClusterError):  # It is missing unless an incident is open.
            self._own_saved = codec.from_plain(AlertState, json.loads(self._own_path.read_bytes()))
        now_ms = runtime.clock.now_ms()
        watch = AlertWatch(runtime.node_id(), lambda text: runtime.redactor().redact(text), now_ms, self._own_saved)
        pause_s = STEP_S
        has_failed = False
        while not stopping.wait(pause_s):
            started_s = time.thread_time()
            try:
                self._step(watch)
                has_failed = False
            except Exception:
                if not has_failed:
                    log.error("alerts.failed", exc_info=True)
                has_failed = True
            pause_s = min(max(STEP_S, (time.thread_time() - started_s) / CPU_SHARE), STEP_S_MAX)

    def _step(self, watch: AlertWatch) -> None:
        runtime = self._runtime
        view = runtime.view()
        config = runtime.config()
        now_ms = runtime.clock.now_ms()
        for _ in range(len(self._unread)):
            watch.add_event(config, self._unread.popleft(), now_ms)
        alerts = watch.step(config, view, self._full_view, now_ms, runtime.clock.wall_ms())
        for alert in alerts:
            log.info(f"alert.{alert.state}", incident=alert.incident, subject=str(alert.subject))
            if alert.state is not AlertStage.RESOLVED or alert_mode(config.setting) == "on":
                self._notifier.send_alert(config, alert)
        if alerts:
            self._notifier.wait_attempted(ATTEMPT_WAIT_S)
        self._save(config, watch.state)
        self._save_own(watch.own_state)

    def _save_own(self, state: AlertState) -> None:
        """Keep this node's own incidents for the next process. Their cause may be that the disk cannot be written."""
        if state.incidents != self._own_saved.incidents:
            with contextlib.suppress(ClusterError):
                write_atomically(self._own_path, json.dumps(codec.to_plain(state)).encode(), mode=0o600)
                self._own_saved = state

    def _save(self, config: Config, state: AlertState | None) -> None:
        """Replicate the state. A failure is retried at the next step, and never delays an alert for long."""
        if state is None or state is self._saved or config.level < ALERT_STATE_LEVEL:
            return
        update = SetAlertState(state=state.bounded())
        if update.state == config.alerts or self._runtime.execute(update, timeout_ms=SAVE_TIMEOUT_MS) is None:
            self._saved = state
