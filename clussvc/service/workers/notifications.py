"""Notifications: sends alerts and selected events to the hooks configured in the cluster's private properties.

See docs/operations/monitoring.md. Each hook has a bounded queue, and a thread while the queue is not empty. Each
attempt is a process with a timeout, so a hung hook delays only itself.

Alerting by email, webhook or program starts here. There are no SNMP traps; a program hook can send them.
"""

from __future__ import annotations

import contextlib
import fnmatch
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

import structlog

from clussvc.admin.views.dto import event_of
from clussvc.api.requests import encoded
from clussvc.diagnostics.alerts.messages import Alert
from clussvc.diagnostics.alerts.policy import is_about_unused_default_group
from clussvc.model.config import Config
from clussvc.model.errors import error_text
from clussvc.model.facts.alerts import NotificationsLost, NotificationTest
from clussvc.model.records import Author, HistoryEntry, Record
from clussvc.model.security.redaction import without_secrets
from clussvc.model.user_input.channel_settings import CA_FILE, hook_settings
from clussvc.model.user_input.notification import event_patterns
from clussvc.model.user_input.text import sanitize
from clussvc.service.hook_main import PARTLY_DELIVERED
from clussvc.state.object_values import secret_texts
from clussvc.system.service_log.system_log import SOCKETS, to_system_log

HOOKS: Final = ("NotifyProgram", "NotifyMail", "NotifyWebhook")
WAITING_MAX: Final = 1_000
DELIVERY_TIMEOUT_S: Final = 30.0
ATTEMPT_DELAYS_S: Final = (1.0, 10.0, 60.0)
"""Delay before each attempt. The first one collects the events of a failover, and an alert skips it."""

log = structlog.get_logger()


class Notifier:
    """Sends the notifications of one node. ``submit`` does not block."""

    def __init__(self, report: Callable[[str], object] = lambda _: None) -> None:
        """``report`` adds a warning to the event history, from where it reaches the hooks that still work."""
        self._report = report
        self._failing: dict[str, tuple[object, str]] = {}
        """For each hook whose latest delivery lost events: its settings at that time, and a description."""
        self._dropped: dict[str, int] = dict.fromkeys(HOOKS, 0)
        self._lock = threading.Condition()
        self._waiting: dict[str, deque[HistoryEntry | Alert]] = {}
        self._untried: set[str] = set()
        """The hooks with an alert that has had no attempt yet."""
        self._config: Config | None = None

    def submit(self, config: Config, entry: HistoryEntry, *, is_sender: bool) -> None:
        """Write an event to this machine's system log. If ``is_sender`` is true, also queue it for the hooks."""
        self._config, record = config, entry.record
        logs = config.setting("EventLog").casefold() or ("journald" if "JOURNAL_STREAM" in os.environ else "")
        for kind in (each for each in SOCKETS if each in logs):
            to_system_log(kind, record, entry.cursor)
        wanted = event_patterns(config.setting("NotifyEvents")) if is_sender else []
        names = (record.name, record.severity.value, str(record.event_id))
        is_wanted = any(fnmatch.filter(names, pattern) for pattern in wanted)
        if is_wanted and not is_about_unused_default_group(config, record):
            self._queue(config, entry)

    def send_alert(self, config: Config, alert: Alert) -> None:
        """Queue an alert for the hooks."""
        self._config = config
        self._queue(config, alert)

    def wait_attempted(self, timeout_s: float) -> None:
        """Wait until each queued alert has had its first attempt, or the timeout expires."""
        with self._lock:
            self._lock.wait_for(lambda: not self._untried, timeout_s)

    def _queue(self, config: Config, item: HistoryEntry | Alert) -> None:
        with self._lock:
            for hook in filter(config.setting, HOOKS):
                if hook not in self._waiting:
                    self._waiting[hook] = deque(maxlen=WAITING_MAX)
                    threading.Thread(target=self._work, args=(hook,), name=hook, daemon=True).start()
                self._dropped[hook] += len(self._waiting[hook]) == WAITING_MAX
                self._waiting[hook].append(item)
                if isinstance(item, Alert):
                    self._untried.add(hook)

    def send_test(self, config: Config, node: str, author: Author) -> dict[str, str]:
        """Send a test event to all configured hooks at once, with one attempt each, and wait for them.

        Returns each hook's error without secrets, or an empty string. A success ends the hook's warning.
        """
        message = NotificationTest(node=node, who=author.who)
        record = Record(
            name="notification.test", message=message, kind="cluster", object=config.name, node=node, author=author
        )
        entries = [HistoryEntry(cursor=0, at_ms=time.time_ns() // 1_000_000, record=record)]
        hooks = [each for each in HOOKS if config.setting(each)]
        with ThreadPoolExecutor(len(HOOKS), "test notification") as pool:
            errors = dict(zip(hooks, pool.map(lambda hook: _deliver(config, hook, entries)[0], hooks), strict=True))
        for hook in (each for each in hooks if not errors[each]):
            self._failing.pop(hook, None)
        secrets = secret_texts(config)
        return {hook: sanitize(without_secrets(error, secrets), keep="") for hook, error in errors.items()}

    def problems(self, config: Config) -> Iterator[str]:
        """Yield the reasons why notifications from this node do not arrive, each with its remedy."""
        for hook, (settings, text) in list(self._failing.items()):
            if settings == _settings(config, hook):
                yield f"{text}; correct the setting or the receiver"
        for name in ("NotifyWebhook", CA_FILE, "ConsoleCertificate"):
            if config.setting(name).startswith("/") and not os.path.isfile(config.setting(name)):
                yield f"the file that {name} names does not exist on this node; copy it to every node"
        with contextlib.suppress(ValueError):  # Validation reports a command line that cannot be split.
            for program in shlex.split(config.setting("NotifyProgram"))[:1]:
                if shutil.which(program) is None:
                    yield f"the NotifyProgram {program} cannot be run on this node; install it on every node"

    def _work(self, hook: str) -> None:
        while True:
            with self._lock:
                waiting = self._waiting[hook]
                if not waiting:
                    del self._waiting[hook]
                    return
                alert = waiting[0] if isinstance(waiting[0], Alert) else None
                if alert is not None:
                    waiting.popleft()
            self._conclude(hook, self._send(hook, alert))

    def _send(self, hook: str, alert: Alert | None) -> str:
        """Deliver an alert, or else the events that wait before the next one. Returns the last error, if any."""
        entries = [] if alert is None else [_event_of_alert(self._config, alert), *alert.events]
        reason = ""
        for attempt, pause_s in enumerate(ATTEMPT_DELAYS_S):
            if alert is None or attempt:
                time.sleep(pause_s)
            if alert is None:
                entries = self._with_waiting_events(hook, entries)
            reason, final = self._attempt(hook, entries, alert) if entries else ("", True)
            with self._lock:
                if not any(isinstance(item, Alert) for item in self._waiting[hook]):
                    self._untried.discard(hook)
                    self._lock.notify_all()
            if reason:
                log.warning("hook.failed", because=f"{hook}: {reason}", events=len(entries))
            if final:
                break
        return reason

    def _with_waiting_events(self, hook: str, entries: list[HistoryEntry]) -> list[HistoryEntry]:
        with self._lock:
            waiting = self._waiting[hook]
            while waiting and isinstance(entry := waiting[0], HistoryEntry):
                entries.append(entry)
                waiting.popleft()
            self._dropped[hook] += max(0, len(entries) - WAITING_MAX)
        return entries[-WAITING_MAX:]

    def _conclude(self, hook: str, reason: str) -> None:
        """Record the result of a delivery. Only the first loss of a series is reported, since the report is an event
        too and may be lost in turn.
        """
        with self._lock:
            dropped, self._dropped[hook] = self._dropped[hook], 0
        reason = reason or (f"{dropped} events were dropped because too many were waiting" if dropped else "")
        if not reason or self._config is None:
            self._failing.pop(hook, None)
            return
        settings, known = _settings(self._config, hook), self._failing.get(hook)
        clauses = without_secrets(reason, secret_texts(self._config)).split(";")  # A semicolon precedes the remedy.
        text = NotificationsLost(hook=hook, reason=",".join(clauses))
        self._failing[hook] = settings, text
        if known is None or known[0] != settings:
            self._report(text)

    def _attempt(self, hook: str, entries: list[HistoryEntry], alert: Alert | None) -> tuple[str, bool]:
        """Try one delivery. Returns the error, if any, and whether to stop retrying."""
        config = self._config
        if config is None or not config.setting(hook):
            return "", True
        return _deliver(config, hook, entries, alert)


def _deliver(config: Config, hook: str, entries: list[HistoryEntry], alert: Alert | None = None) -> tuple[str, bool]:
    """Run the delivery process once. Returns the error, if any, and whether another attempt would be wrong."""
    order: dict[str, Any] = {"hook": hook, "target": config.setting(hook), "cluster": config.name}
    order |= {"events": [event_of(each) for each in entries], "mail_server": config.setting("NotifyMailServer")}
    order["settings"] = hook_settings(config.private, hook)
    if alert is not None:
        order["alert"] = {
            "subject": alert.subject,
            "state": alert.state.value,
            "incident": alert.incident,
            "severity": alert.severity.value,
            "began_ms": alert.began_ms,
            "problems": [encoded(problem) for problem in alert.problems],
            "omitted": alert.omitted,
        }
    argv, pipe = [sys.executable, "-m", "clussvc.service.hook_main"], subprocess.PIPE
    try:
        with subprocess.Popen(argv, stdin=pipe, stderr=pipe, text=True, start_new_session=True) as process:
            try:
                stderr_text = process.communicate(json.dumps(order), DELIVERY_TIMEOUT_S)[1]
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                return f"it did not finish within {DELIVERY_TIMEOUT_S:g} s", False
    except OSError as error:
        return error_text(error), False
    if not process.returncode:
        return "", True
    return stderr_text.strip() or "it was killed", process.returncode == PARTLY_DELIVERED


def _event_of_alert(config: Config | None, alert: Alert) -> HistoryEntry:
    """Return the subject as an event, for receivers that read only ``events``."""
    cluster = "" if config is None else config.name
    name = f"alert.{alert.state}"
    record = Record(name=name, message=alert.subject, kind="cluster", object=cluster, severity=alert.severity)
    return HistoryEntry(cursor=0, at_ms=alert.at_ms, record=record)


def _settings(config: Config, hook: str) -> object:
    return config.setting(hook), config.setting("NotifyMailServer"), hook_settings(config.private, hook)
