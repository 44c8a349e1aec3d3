"""Tells others of events, as the private properties of the cluster say (docs/tasks/monitoring.md).

Each hook has a bounded queue, and a thread while there is something in it; each attempt is a process with a time limit.
So one that hangs holds up nothing but itself.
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
from typing import Any, Final

import structlog

from clussvc.admin.dto import event_of
from clussvc.eventlog.system_log import SOCKETS, to_system_log
from clussvc.global_update.object_values import secret_texts
from clussvc.model.config import Config
from clussvc.model.notification import event_patterns
from clussvc.model.records import HistoryEntry
from clussvc.model.redaction import without_secrets
from clussvc.service.hook_main import PARTLY_DELIVERED

HOOKS: Final = ("NotifyProgram", "NotifyMail", "NotifyWebhook")
USUAL: Final = "warning,error,group.moved,node.up"
WAITING_MAX: Final = 1_000
LIMIT_S: Final = 30.0
PAUSES_S: Final = (1.0, 10.0, 60.0)
"""Before each attempt. In the first one the events of a failover gather, and its work is done."""

log = structlog.get_logger()


class Hooks:
    """Of one node. ``take`` returns at once."""

    def __init__(self, report: Callable[[str], object] = lambda _: None) -> None:
        """``report`` adds a sentence to the event history, from where it reaches the hooks that still work."""
        self._report = report
        self._failing: dict[str, tuple[tuple[str, str], str]] = {}
        """For each hook whose latest delivery lost events: its settings at that time, and a description."""
        self._dropped: dict[str, int] = dict.fromkeys(HOOKS, 0)
        self._lock = threading.Lock()
        self._waiting: dict[str, deque[HistoryEntry]] = {}
        self._config: Config | None = None

    def take(self, config: Config, entry: HistoryEntry, *, speaks: bool) -> None:
        """``speaks``: this node is the one that tells hooks of it; each tells the log of its machine."""
        self._config, record = config, entry.record
        logs = config.setting("EventLog").casefold() or ("journald" if "JOURNAL_STREAM" in os.environ else "")
        for kind in (each for each in SOCKETS if each in logs):
            to_system_log(kind, record, entry.cursor)
        hooks = [each for each in HOOKS if speaks and config.setting(each)]
        wanted = event_patterns(config.setting("NotifyEvents") or USUAL) if hooks else []
        if any(fnmatch.filter((record.name, record.severity.value, str(record.event_id)), each) for each in wanted):
            with self._lock:
                for hook in hooks:
                    if hook not in self._waiting:
                        self._waiting[hook] = deque(maxlen=WAITING_MAX)
                        threading.Thread(target=self._work, args=(hook,), name=hook, daemon=True).start()
                    self._dropped[hook] += len(self._waiting[hook]) == WAITING_MAX
                    self._waiting[hook].append(entry)

    def troubles(self, config: Config) -> Iterator[str]:
        """Why notifications from this node do not arrive, each with its remedy."""
        for hook, (settings, text) in list(self._failing.items()):
            if settings == _settings(config, hook):
                yield f"{text}; correct the setting or the receiver"
        for name in ("NotifyWebhook", "ConsoleCertificate"):
            if config.setting(name).startswith("/") and not os.path.isfile(config.setting(name)):
                yield f"the file that {name} names does not exist on this node; copy it to every node"
        with contextlib.suppress(ValueError):  # Validation reports a command line that cannot be split.
            for program in shlex.split(config.setting("NotifyProgram"))[:1]:
                if shutil.which(program) is None:
                    yield f"the NotifyProgram {program} cannot be run on this node; install it on every node"

    def _work(self, hook: str) -> None:
        while True:
            entries: list[HistoryEntry] = []
            why = ""
            for pause_s in PAUSES_S:
                time.sleep(pause_s)
                with self._lock:
                    entries += self._waiting[hook]
                    self._dropped[hook] += max(0, len(entries) - WAITING_MAX)
                    entries = entries[-WAITING_MAX:]
                    self._waiting[hook].clear()
                    if not entries:
                        del self._waiting[hook]
                        return
                why, final = self._attempt(hook, entries)
                if why:
                    log.warning("hook.failed", because=f"{hook}: {why}", events=len(entries))
                if final:
                    break
            self._conclude(hook, why)

    def _conclude(self, hook: str, why: str) -> None:
        """Report the first loss of a series only: the report is an event itself, which may be lost in turn."""
        with self._lock:
            dropped, self._dropped[hook] = self._dropped[hook], 0
        why = why or (f"{dropped} events were dropped because too many were waiting" if dropped else "")
        if not why or self._config is None:
            self._failing.pop(hook, None)
            return
        settings, known = _settings(self._config, hook), self._failing.get(hook)
        text = f"{hook} has lost notifications: {without_secrets(why, secret_texts(self._config))}".replace("; ", ", ")
        self._failing[hook] = settings, text
        if known is None or known[0] != settings:
            self._report(text)

    def _attempt(self, hook: str, entries: list[HistoryEntry]) -> tuple[str, bool]:
        """Why the delivery has failed, if it has, and whether no further attempt should be made."""
        config = self._config
        if config is None or not config.setting(hook):
            return "", True
        order: dict[str, Any] = {"hook": hook, "target": config.setting(hook), "cluster": config.name}
        order |= {"events": [event_of(each) for each in entries], "mail_server": config.setting("NotifyMailServer")}
        words, pipe = [sys.executable, "-m", "clussvc.service.hook_main"], subprocess.PIPE
        try:
            with subprocess.Popen(words, stdin=pipe, stderr=pipe, text=True, start_new_session=True) as process:
                try:
                    said = process.communicate(json.dumps(order), LIMIT_S)[1]
                except subprocess.TimeoutExpired:
                    os.killpg(process.pid, signal.SIGKILL)
                    return f"it has not ended within {LIMIT_S:g} s", False
        except OSError as error:
            return str(error), False
        if not process.returncode:
            return "", True
        return said.strip() or "it was killed", process.returncode == PARTLY_DELIVERED


def _settings(config: Config, hook: str) -> tuple[str, str]:
    return config.setting(hook), config.setting("NotifyMailServer")
