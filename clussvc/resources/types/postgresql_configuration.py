"""Keeps the running server of a replica on valid settings and access rules, and reports those that it cannot use."""

from __future__ import annotations

import threading
from collections.abc import Collection
from pathlib import Path
from typing import Final

from clussvc.resources.types.base import Resource
from clussvc.resources.types.postgresql_access import Access
from clussvc.resources.types.postgresql_home import NOBODY, Home
from clussvc.resources.types.postgresql_origin import Origin
from clussvc.resources.types.postgresql_settings import Settings
from clussvc.resources.types.postgresql_talk import Talk, literal

REPLAYS: Final = "select pg_is_in_recovery(), case when pg_is_in_recovery() then pg_is_wal_replay_paused() end"
LEADS: Final = f"not pg_is_in_recovery() and current_setting('synchronous_standby_names') <> {literal(NOBODY)}"


class Configuration:
    """The configuration of one server. Both the follower's thread and ``reload`` use it."""

    def __init__(self, resource: Resource, home: Home, programs: Path) -> None:
        self._resource = resource
        self.settings = Settings(resource, home, programs)
        self._access = Access(home)
        self._lock = threading.Lock()

    def prepare_start(self, origin: Origin, *, is_restart: bool) -> None:
        """Write the settings for the next start. Raises ClusterError(``bad-property``) if none are valid."""
        with self._lock:
            self.settings.origin = origin
            self.settings.read()
            self.settings.write(leads=False)
            if is_restart:
                self.settings.lower()
            self.settings.starting()

    def update(self, talk: Talk, changed: Collection[str] = ()) -> list[str]:
        """Apply settings and rules, and return the problems with the ``changed`` properties, named in lower case."""
        self.update_settings(talk)
        self.update_access(talk, leads=talk.ask(f"select {LEADS}") == [("t",)])
        problems = {"settings": self.settings.problem, "access": self._access.property_problem}
        return [problem for name, problem in problems.items() if problem and name in changed]

    def update_access(self, talk: Talk, *, leads: bool) -> None:
        """Have the server read changed rules."""
        with self._lock:
            self._access.update(talk, leads=leads)
            self._warn("access", self._access.problem)

    def update_settings(self, talk: Talk) -> bool:
        """Have the server read changed settings. Returns whether it is a standby."""
        settings = self.settings
        ((standby, paused),) = talk.ask(REPLAYS)
        with self._lock:
            settings.started()
            if (settings.read() or paused == "t" or settings.raised) and settings.write(leads=standby != "t"):
                talk.ask("select pg_reload_conf()")
            self._warn("settings", settings.problem)
            names = ", ".join(settings.overridden)
            remedy = "Run ALTER SYSTEM RESET on this node"
            self._warn("overridden", names and f"ALTER SYSTEM overrides the property Settings for {names}. {remedy}")
        return standby == "t"

    def _warn(self, key: str, problem: str) -> None:
        if problem:
            self._resource.raise_warning(key, problem)
        else:
            self._resource.clear_warning(key)
