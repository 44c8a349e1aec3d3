"""Notifications (alerts): sends events to the hooks configured in the cluster's private properties.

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
from clussvc.model.config import Config
from clussvc.model.records import Author, HistoryEntry, Record
from clussvc.model.security.redaction import without_secrets
from clussvc.model.user_input.channel_settings import CA_FILE, hook_settings
from clussvc.model.user_input.notification import event_patterns
from clussvc.model.user_input.text import sanitize
from clussvc.service.hook_main import PARTLY_DELIVERED
from clussvc.state.object_values import secret_texts
from clussvc.system.service_log.system_log import SOCKETS, to_system_log

HOOKS: Final = ("NotifyProgram", "NotifyMail", "NotifyWebhook")
DEFAULT_EVENTS: Final = "warning,error,group.moved,node.up"
WAITING_MAX: Final = 1_000
DELIVERY_TIMEOUT_S: Final = 30.0
ATTEMPT_DELAYS_S: Final = (1.0, 10.0, 60.0)
"""Delay before each attempt. The first one lets a failover finish and collects its events."""

log = structlog.get_logger()


class Notifier:
    """Sends the notifications of one node. ``submit`` does not block."""

    def __init__(self, report: Callable[[str], object] = lambda _: None) -> None:
        """``report`` adds a warning to the event history, from where it reaches the hooks that still work."""
        self._report = report
        self._failing: dict[str, tuple[object, str]] = {}
        """For each hook whose latest delivery lost events: its settings at that time, and a description."""
        self._dropped: dict[str, int] = dict.fromkeys(HOOKS, 0)
        self._lock = threading.Lock()
        self._waiting: dict[str, deque[HistoryEntry]] = {}
        self._config: Config | None = None

    def submit(self, config: Config, entry: HistoryEntry, *, is_sender: bool) -> None:
        """Write an event to this machine's system log. If ``is_sender`` is true, also queue it for the hooks."""
        self._config, record = config, entry.record
        logs = config.setting("EventLog").casefold() or ("journald" if "JOURNAL_STREAM" in os.environ else "")
        for kind in (each for each in SOCKETS if each in logs):
            to_system_log(kind, record, entry.cursor)
        is_sender = is_sender and not _is_about_unused_default_group(config, entry)
        hooks = [each for each in HOOKS if is_sender and config.setting(each)]
        wanted = event_patterns(config.setting("NotifyEvents") or DEFAULT_EVENTS) if hooks else []
        if any(fnmatch.filter((record.name, record.severity.value, str(record.event_id)), each) for each in wanted):
            with self._lock:
                for hook in hooks:
                    if hook not in self._waiting:
                        self._waiting[hook] = deque(maxlen=WAITING_MAX)
                        threading.Thread(target=self._work, args=(hook,), name=hook, daemon=True).start()
                    self._dropped[hook] += len(self._waiting[hook]) == WAITING_MAX
                    self._waiting[hook].append(entry)

    def send_test(self, config: Config, node: str, author: Author) -> dict[str, str]:
        """Send a test event to all configured hooks at once, with one attempt each, and wait for them.

        Returns each hook's error without secrets, or an empty string. A success ends the hook's warning.
        """
        message = f"This is a test notification from {node}, requested by {author.who}. No action is needed."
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
            entries: list[HistoryEntry] = []
            reason = ""
            for pause_s in ATTEMPT_DELAYS_S:
                time.sleep(pause_s)
                with self._lock:
                    entries += self._waiting[hook]
                    self._dropped[hook] += max(0, len(entries) - WAITING_MAX)
                    entries = entries[-WAITING_MAX:]
                    self._waiting[hook].clear()
                    if not entries:
                        del self._waiting[hook]
                        return
                reason, final = self._attempt(hook, entries)
                if reason:
                    log.warning("hook.failed", because=f"{hook}: {reason}", events=len(entries))
                if final:
                    break
            self._conclude(hook, reason)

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
        text = f"{hook} has lost notifications: {without_secrets(reason, secret_texts(self._config))}".replace(
            "; ", ", "
        )
        self._failing[hook] = settings, text
        if known is None or known[0] != settings:
            self._report(text)

    def _attempt(self, hook: str, entries: list[HistoryEntry]) -> tuple[str, bool]:
        """Try one delivery. Returns the error, if any, and whether to stop retrying."""
        config = self._config
        if config is None or not config.setting(hook):
            return "", True
        return _deliver(config, hook, entries)


def _deliver(config: Config, hook: str, entries: list[HistoryEntry]) -> tuple[str, bool]:
    """Run the delivery process once. Returns the error, if any, and whether another attempt would be wrong."""
    order: dict[str, Any] = {"hook": hook, "target": config.setting(hook), "cluster": config.name}
    order |= {"events": [event_of(each) for each in entries], "mail_server": config.setting("NotifyMailServer")}
    order["settings"] = hook_settings(config.private, hook)
    argv, pipe = [sys.executable, "-m", "clussvc.service.hook_main"], subprocess.PIPE
    try:
        with subprocess.Popen(argv, stdin=pipe, stderr=pipe, text=True, start_new_session=True) as process:
            try:
                stderr_text = process.communicate(json.dumps(order), DELIVERY_TIMEOUT_S)[1]
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                return f"it did not finish within {DELIVERY_TIMEOUT_S:g} s", False
    except OSError as error:
        return str(error), False
    if not process.returncode:
        return "", True
    return stderr_text.strip() or "it was killed", process.returncode == PARTLY_DELIVERED


def _is_about_unused_default_group(config: Config, entry: HistoryEntry) -> bool:
    """Return whether the event is a move of the built-in group while it has no resources, which concerns nobody."""
    group = config.group_named(entry.record.object) if entry.record.name == "group.moved" else None
    return group is not None and group.id == config.default_group and not any(config.resources_of(group.id))


def _settings(config: Config, hook: str) -> object:
    return config.setting(hook), config.setting("NotifyMailServer"), hook_settings(config.private, hook)
