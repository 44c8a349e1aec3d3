"""The periodic checks of a running server. They may wait for locks, so they have their own thread and session."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable
from typing import Final

from clussvc.plugin.data_warnings import CANNOT_COMMIT, SETTING_CHANGED, list_names
from clussvc.plugin.types import Resource, update_warning
from clussvc.resources.types.mariadb.integrity.baseline import BaselineWriter
from clussvc.resources.types.mariadb.integrity.commits import commit_obstacle
from clussvc.resources.types.mariadb.integrity.crash_check import CrashCheck
from clussvc.resources.types.mariadb.integrity.memory_tables import EmptiedTables
from clussvc.resources.types.mariadb.integrity.system_tables import restore_engines
from clussvc.resources.types.mariadb.integrity.tables import TableScanner, describe_risks
from clussvc.resources.types.mariadb.replication.pruning import delete_old_positions
from clussvc.resources.types.mariadb.server import settings
from clussvc.resources.types.mariadb.server.certificate import CertificateWatch, install_certificate
from clussvc.resources.types.mariadb.server.process import Server
from clussvc.resources.types.mariadb.server.session import SqlError

ROUND_S: Final = 1.0
FAILED_COMMITS_REPORTED: Final = 2
"""Each attempt waits for two seconds, so the short lock of an ordinary backup is not reported."""


class Inspector:
    """The checks for one run of the server."""

    def __init__(self, resource: Resource, server: Server, crash_check: CrashCheck) -> None:
        self._resource = resource
        self._server = server
        self._crash_check = crash_check
        self._session = server.new_session()
        self._baseline = BaselineWriter(server.layout, self._session)
        self._scanner = TableScanner(server.layout.data)
        self._emptied = EmptiedTables(server.layout, self._scanner.scan())
        self._certificate = CertificateWatch(server.layout.data, self._session)
        self._role_lock = threading.Lock()
        self._is_primary = False
        self._failed_commits = 0
        self._risks: dict[str, str] = {}
        self._errors: dict[str, str] = {}
        self._stopping = threading.Event()

    def start(self) -> None:
        """Store the first baseline, and start the thread."""
        self._attempt(self._advance_baseline)
        threading.Thread(target=self._run, name="mariadb inspector", daemon=True).start()

    def stop(self) -> None:
        """End the thread."""
        self._stopping.set()

    def set_role(self, *, is_primary: bool) -> None:
        """Note whether the server is to accept writes. Once this returns with False, no check makes it writable."""
        with self._role_lock:
            self._is_primary = is_primary

    def _run(self) -> None:
        rounds_between = {
            self._keep_writable: 1,
            self._restore_engines: 1,
            self._advance_baseline: 1,
            self._prune: 1,
            self._check_commit: 2,
            self._check_tables: 5,
            self._check_settings: 5,
            self._check_certificate: 2,
        }
        with contextlib.closing(self._session):
            for round_number in itertools.count():
                if self._stopping.wait(ROUND_S) or not self._server.runs:
                    return
                for check, rounds in rounds_between.items():
                    if round_number % rounds == 0 and self._may_act:
                        self._attempt(check)

    @property
    def _may_act(self) -> bool:
        return self._resource.may_serve and not self._resource.suspended and not self._stopping.is_set()

    def _attempt(self, check: Callable[[], None]) -> None:
        try:
            check()
        except Exception as error:  # noqa: BLE001 -- the other checks must go on
            is_down = isinstance(error, SqlError) and not error.is_answer
            if not is_down and self._errors.get(check.__name__) != str(error):
                self._errors[check.__name__] = str(error)
                self._resource.log_warning(f"{check.__name__.strip('_')} has failed, and is repeated: {error}")

    def _keep_writable(self) -> None:
        with self._role_lock:
            if not self._is_primary:
                return
            changed = settings.restore_variables(self._session, {"read_only": 0, "tx_read_only": 0})
        if changed:
            self._resource.report_event(f"{', '.join(changed)} kept the primary from committing, and was set back")

    def _restore_engines(self) -> None:
        restore_engines(self._server.layout.data, self._session)

    def _advance_baseline(self) -> None:
        if not self._crash_check.doubt:
            self._baseline.advance()

    def _prune(self) -> None:
        if not self._is_primary:
            delete_old_positions(self._session)

    def _check_commit(self) -> None:
        obstacle = commit_obstacle(self._session) if self._is_primary else ""
        self._failed_commits = self._failed_commits + 1 if obstacle else 0
        is_lasting = self._failed_commits >= FAILED_COMMITS_REPORTED
        update_warning(self._resource, CANNOT_COMMIT, obstacle if is_lasting else "")
        if is_lasting or not obstacle:
            self._resource.report_serving(CANNOT_COMMIT, obstacle)

    def _check_tables(self) -> None:
        tables = self._scanner.scan()
        reported = tables if self._is_primary else []
        complete = describe_risks(reported, ", ".join)
        for key, text in describe_risks(reported).items():
            update_warning(self._resource, key, text)
            if complete[key] not in (text, self._risks.get(key)):
                self._resource.log_warning(complete[key])
        self._risks = complete
        converted = self._emptied.converted(tables, is_primary=self._is_primary)
        text = (
            f"this replica may lack rows of {list_names(converted)}, which a restart emptied while their engine was"
            " MEMORY. Rebuild it with 'cluster mariadb rebuild'"
        )
        update_warning(self._resource, "durability:emptied", text if converted else "")

    def _check_certificate(self) -> None:
        install_certificate(self._resource, self._server.layout)
        update_warning(self._resource, "tls", self._certificate.check())

    def _check_settings(self) -> None:
        changed = self._server.variables.changed_by_hand(self._session)
        with self._role_lock:
            scheduler = self._session.value("SELECT @@global.event_scheduler")
            if self._is_primary and settings.is_on(scheduler) != settings.runs_events(self._server.layout):
                changed.append(f"event_scheduler={scheduler}")
        text = (
            f"{list_names(changed)} was set by hand on this server, and would not survive a switchover or a restart."
            " Add it to the property Settings, or set it back"
        )
        update_warning(self._resource, SETTING_CHANGED, text if changed else "")
