"""Starts the patch run of each window while this node is the coordinator. Without a schedule, there is no thread."""

from __future__ import annotations

import logging
import os
import threading
import time
from typing import Final

from clussvc import api
from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.patching.runs import due_window
from clussvc.model.patching.settings import patch_schedule

POLL_INTERVAL_S: Final = 15.0
AUTHOR: Final = "the patch schedule"

log = logging.getLogger(__name__)


class PatchScheduler:
    """Tries to start the run until its window ends, and then records the window as missed."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self._refusals: dict[int, str] = {}
        """Why the run of the present window was last refused, by the window's start."""

    def update_config(self, config: Config) -> None:
        """Start the thread once there is a schedule. Only the core thread calls this."""
        if self._thread is None and config.private and config.setting("PatchSchedule"):
            self._thread = threading.Thread(target=self._watch, name="patch-schedule", daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Start no more runs."""
        self._stopped.set()

    def _watch(self) -> None:
        pause_s = POLL_INTERVAL_S
        while not self._stopped.wait(pause_s):
            pause_s = POLL_INTERVAL_S
            try:
                self.start_due_run(time.time_ns() // 1_000_000)
                pause_s = self.pause_s(time.time_ns() // 1_000_000)
            except Exception:
                log.exception("patch.defect in the schedule")  # A dead thread would end the service.

    def pause_s(self, now_ms: int) -> float:
        """Return the time until the next attempt, which is made as soon as a window opens."""
        schedule = patch_schedule(self._access.config())
        window = schedule.next_window(now_ms) if schedule else None
        return min(POLL_INTERVAL_S, (window.start_ms - now_ms) / 1_000) if window else POLL_INTERVAL_S

    def start_due_run(self, now_ms: int) -> None:
        """Start the run of the window that is due, if there is one."""
        window = due_window(self._access.config(), now_ms) if self._access.view().coordinates else None
        if window is None:
            return
        from clussvc.admin.handlers.registry import make_handlers
        from clussvc.admin.roles import Caller, Role

        missed = ""
        if now_ms >= window.end_ms:
            missed = self._refusals.get(window.start_ms, "The cluster was not running, or could not start the run.")
        start = api.patch.run_scheduled(window.start_ms, window.end_ms, missed)
        handler = make_handlers(self._access, Caller(who=AUTHOR, role=Role.ADMINISTRATOR))[start.object]
        answer = getattr(handler, start.method)(os.urandom(12).hex(), *start.args)
        if "report" in answer and not missed:
            self._refusals = {window.start_ms: str(answer["report"]["message"])[:900]}
