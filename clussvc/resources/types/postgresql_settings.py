"""The settings of a copy's server: its own ``postgresql.conf``, and over it what the cluster has for all copies.

A copy cannot replay the log of a leader that allows more sessions, workers or locks than itself. So whatever is
configured, it runs with no less of these than its control file says that the leader has.

Two earlier versions of the cluster's settings are kept. ``settings.good`` passed the checks last, and is used while the
present ones do not. ``settings.started`` is what the server last started with, and is used after a start has failed
with the text in ``settings.failed``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.types import postgresql_data as data
from clussvc.resources.types.base import Resource
from clussvc.resources.types.postgresql_checker import harmful_settings, reasons_in
from clussvc.resources.types.postgresql_conf import AUTO_CONF, STOP_TARGETS, conf_text, listed, read_settings
from clussvc.resources.types.postgresql_home import Home, slot_of
from clussvc.resources.types.postgresql_origin import Origin

FILE: Final = "settings.conf"
TRIAL: Final = "trial.conf"
GOOD: Final = "settings.good"
STARTED: Final = "settings.started"
FAILED: Final = "settings.failed"
ALTER_SYSTEM_SWITCH_VERSION: Final = 17
REWRITTEN: Final = ("primary_conninfo", "synchronous_standby_names")
"""The cluster changes these with ALTER SYSTEM all the time."""
AS_THE_LEADER: Final = {
    "max_connections": "max_connections",
    "max_worker_processes": "max_worker_processes",
    "max_wal_senders": "max_wal_senders",
    "max_prepared_transactions": "max_prepared_xacts",
    "max_locks_per_transaction": "max_locks_per_xact",
}
"""With their names in the control file."""
FIXED: Final = {
    "hot_standby": "on",
    "synchronous_commit": "on",
    "fsync": "on",
    "wal_log_hints": "on",
    "wal_retrieve_retry_interval": "100ms",
    "wal_receiver_status_interval": "1s",
    "wal_receiver_timeout": "5s",
    "wal_sender_timeout": "5s",
}
OURS: Final = frozenset(FIXED) | {
    *("data_directory", "config_file", "hba_file", "listen_addresses", "port", "unix_socket_directories"),
    *("primary_conninfo", "primary_slot_name", "synchronous_standby_names", "wal_keep_size", "max_slot_wal_keep_size"),
}
PENDING: Final = """
select string_agg(name, ', ' order by name) from pg_settings
where pending_restart and source not in ('command line', 'override') and name not like 'recovery\\_target%'
"""
"""The settings that wait for a restart of the server."""


def wrong_settings(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    """What can be said against them without a server."""
    for each in listed(values.get("Settings")):
        name, sign, _ = each.partition("=")
        if not (sign and re.fullmatch(r"[\w.]+", name.strip()) and each.isprintable()):
            yield f"Settings has {each!r}; each is NAME=VALUE, in quotes if it has a comma"
        elif name.strip().lower() in OURS:
            yield f"Settings has {name.strip()}, which the cluster sets itself"


class Settings:
    """Of one copy that has data."""

    def __init__(self, resource: Resource, home: Home, programs: Path) -> None:
        self._resource = resource
        self._home = home
        self._programs = programs
        self._tried: tuple[object, ...] = ()
        self._text = self._written = self._starting = ""
        self._configured: dict[str, int] = {}
        self.raised: dict[str, int] = {}
        """What is greater than configured, for the leader's sake."""
        self.origin = Origin.MADE
        """The origin of the data, which decides how the server recovers."""
        self.problem = ""
        """Why the configured settings are not in use; empty if they are."""
        self.overridden: list[str] = []
        """Settings of the property to which ALTER SYSTEM gives another value on this node."""
        self._harmful: list[str] = []
        self._altered: dict[str, str] = {}
        self._running: dict[str, int] = {}
        self._pinned: dict[str, int] = {}

    def words(self, *first: str, file: str = FILE) -> list[str]:
        """The command that runs the server; what it says counts whatever any file does."""
        home, keep = self._home, f"{self._resource.properties['KeepMB']}MB"
        settings = {
            **data.settings_for(home.data, ["*"], home.port),
            **FIXED,
            "unix_socket_directories": home.folder,
            "config_file": home.folder / file,
            "hba_file": home.folder / "access.conf",
            "primary_slot_name": slot_of(self._resource.node_name),
            "wal_keep_size": keep,
            "max_slot_wal_keep_size": keep,
            **self._recovery(),
            **({} if first else self._pinned),
        }
        if int(data.version_of(home.data).partition(".")[0]) >= ALTER_SYSTEM_SWITCH_VERSION:
            settings["allow_alter_system"] = "on"
        said = (word for name, value in settings.items() for word in ("-c", f"{name}={value}"))
        return [str(self._programs / "postgres"), *first, "-D", str(home.data), *said]

    def _recovery(self) -> dict[str, str]:
        """Settings that override whatever a backup tool has left in any file."""
        if self.origin is Origin.RESTORE:
            return {"recovery_target_action": "pause"}
        settings = dict.fromkeys(STOP_TARGETS, "") | {"recovery_target_timeline": "latest"}
        if self.origin is Origin.FOREIGN and not (self._home.data / "backup_label").exists():
            settings["restore_command"] = ""  # The archive could lead it to a timeline that drops its own commits.
        return settings

    def read(self) -> bool:
        """Check the files and the property if they have changed, and return whether they have.

        If they are invalid, the last good ones stay and ``problem`` says why. Raises ClusterError(``bad-property``) if
        there are none to start with.
        """
        own, given = self._home.data / "postgresql.conf", listed(self._resource.properties.get("Settings"))
        text = conf_text(own, given)
        altered = read_settings(self._home.data / AUTO_CONF)
        self._altered = {name: value for name, value in altered.items() if name not in REWRITTEN}
        before, self._tried = self._tried, (text, own.stat().st_mtime_ns, read_settings(own), self._altered)
        if before == self._tried and not (self.problem and self._is_repaired(text)):
            return False
        failed_text, _, reason = self._stored(FAILED).partition("\0")
        failed = text == failed_text
        problem = f"the server did not start with these settings: {reason}" if failed else self._judge(text)
        if problem:
            where = f"the property Settings or {own}" + (f", or remove {self._home.folder / FAILED}" if failed else "")
            last = self._stored(STARTED if failed else GOOD) or conf_text(own, ())
            if self._judge(last) and not self._text:
                self._tried = ()
                raise ClusterError("bad-property", f"{problem}. Correct {where}")
            problem = f"{problem}. The last good settings stay in effect. Correct {where}"
        else:
            (self._home.folder / FAILED).unlink(missing_ok=True)
            self._store(GOOD, text)
        self.problem, self._harmful = problem, self._harm(text) if problem else []
        wanted = read_settings(self._home.folder / TRIAL)
        names = (each.partition("=")[0].strip().lower() for each in given)
        self.overridden = [
            name for name in names if not problem and self._altered.get(name, wanted.get(name)) != wanted.get(name)
        ]
        return True

    def _judge(self, text: str) -> str:
        """Why the server cannot use this text. If it can, the text is taken into use and the answer is empty."""
        if harm := self._harm(text):
            return f"the server would not start or replicate: {'; '.join(harm)}"
        try:
            self._configured = {
                name: int(self._run(self.words("-C", name, file=TRIAL)).split()[-1]) for name in AS_THE_LEADER
            }
        except ClusterError as error:
            if error.code != "bad-property":
                self._tried = ()
                raise
            return error.message
        self._text = text
        return ""

    def _harm(self, text: str) -> list[str]:
        self._home.write(TRIAL, text)
        return list(
            harmful_settings(read_settings(self._home.folder / TRIAL) | self._altered, self._home.data, self._programs)
        )

    def _is_repaired(self, text: str) -> bool:
        """Whether a missing file has been installed since the last check."""
        return bool(self._harmful) and not self._harm(text)

    def starting(self) -> None:
        """Fix the limits for a start. Only the command line can raise one that ALTER SYSTEM has set."""
        self._pinned = {name: value for name, value in self.raised.items() if name in self._altered}
        self._running, self._starting = self._configured | self.raised, self._text

    def started(self) -> None:
        """Note that the server answers, so the settings of its start work."""
        text, self._starting = self._starting, ""
        if text:
            self._store(STARTED, text)

    def start_failed(self, reason: str) -> None:
        """Note that the server has ended. If it was starting with new settings, the next start uses the old ones."""
        if not self._starting:
            return
        if self._stored(STARTED) not in ("", self._starting):
            self._store(FAILED, f"{self._starting}\0{reason}")
        else:
            (self._home.folder / FAILED).unlink(missing_ok=True)  # The new settings were not the cause.

    @property
    def outdated(self) -> str:
        """The limits that need a restart although the server does not report them, because ALTER SYSTEM sets them."""
        wanted = self._configured | self.raised
        return ", ".join(
            name
            for name, value in wanted.items()
            if value != self._running[name] and (name in self._altered or name in self._pinned)
        )

    def _stored(self, name: str) -> str:
        path = self._home.folder / name
        return path.read_text() if path.exists() else ""

    def _store(self, name: str, text: str) -> None:
        if text != self._stored(name):
            self._home.write(name, text, durable=True)

    def write(self, *, leads: bool) -> bool:
        """Make the file that the server reads; whether it is another one now."""
        control = {} if leads else self.control()
        needed = {name: int(control.get(f"{known} setting", 0)) for name, known in AS_THE_LEADER.items()}
        self.raised = {name: value for name, value in needed.items() if value > self._configured[name]}
        text = self._text + "".join(f"{name} = {value}\n" for name, value in self.raised.items())
        if text == self._written:
            return False
        self._home.write(FILE, text)
        self._written = text
        return True

    def lower(self) -> None:
        """Only a server that starts as no copy enters smaller values into its log. The one that has just led, and
        was stopped in order, does so once, without clients."""
        if self.raised and self.control()["Database cluster state"] == "shut down":
            self.write(leads=True)
            self._run([*self.words("--single"), "template1"])
            self.write(leads=False)

    def control(self) -> dict[str, str]:
        """What the control file of the data says."""
        said = self._run([str(self._programs / "pg_controldata"), str(self._home.data)])
        return {name: value.strip() for name, _, value in (line.partition(":") for line in said.splitlines())}

    def _run(self, words: Sequence[str]) -> str:
        done = self._resource.run(words, user=self._home.user, environment={"LC_ALL": "C"})
        if done.status:
            raise ClusterError("bad-property", f"the server would not start: {reasons_in(done.output)}")
        return done.output
