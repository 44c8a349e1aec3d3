"""The process that logs in to an application's database, and has it created if necessary.

It keeps the server's client library out of the monitor, and can be killed while the server hangs. Its exit status is a
``LoginStatus``, and its output says why it has not logged in.
"""

from __future__ import annotations

import json
import os
import pkgutil
import sys
import time
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.databases.database_type import DatabaseType
from clussvc.plugin.databases.logins import LOGIN_REFUSED, NOT_PRIMARY, REQUEST_VARIABLE, Login, LoginStatus, Provided

WAIT_S: Final = 20.0
"""How long one process waits for the server, before the resource reports the cause and starts another."""
PAUSE_S: Final = 0.25
_PASSING: Final = (NOT_PRIMARY, "no-answer", "no-quorum", "node-unreachable", "job-interrupted")
"""The error codes of a creation that a failover or a restart of the service has disturbed."""


class _Refused(Exception):
    """Waiting would not help."""


class _Attempts:
    """The attempts of one process."""

    def __init__(self, text: str) -> None:
        request = json.loads(text)
        self._type: type[DatabaseType] = pkgutil.resolve_name(request["type"])
        self._login = Login(**request["login"])
        self._server: str = request["server"]
        self._group: str = request["group"]
        self._socket: str | None = request["socket"]

    def attempt(self) -> LoginStatus:
        """Log in. Raises _Refused, or ClusterError while the server is not available."""
        if not self._refusal():
            return LoginStatus.READY
        status = self._provide()
        refusal = self._refusal()
        if refusal:
            problem = f"{self._server} does not admit the role {self._login.user} from this node: {refusal}"
            raise _Refused(f"{problem}. {self._type.admission_remedy}")
        return status

    def _refusal(self) -> str:
        try:
            self._type.log_in(self._login)
        except ClusterError as error:
            if error.code == LOGIN_REFUSED:
                return error.message.rstrip(".")
            if error.code == "program-not-found":
                raise _Refused(error.message) from error
            raise
        return ""

    def _provide(self) -> LoginStatus:
        from clussvc.admin.packages.discovery import Packages
        from clussvc.api.engine.jobs import run_job
        from clussvc.plugin import API_VERSION
        from clussvc.plugin.commands.session import FAILURES, Session, report_of
        from clussvc.plugin.replica_admin.operations.replica_set import ReplicaSet

        packages = Packages((), api_version=API_VERSION)
        session = Session(packages=packages, socket_path=self._socket, print_progress=print, print_warning=print)
        login = self._login
        try:
            server = ReplicaSet(session.cluster, self._server)
            if not server.primary_node:
                raise ClusterError(NOT_PRIMARY, "it has no primary")
            # A standby refuses every client, and may have been promoted since the first attempt.
            if not self._refusal():
                return LoginStatus.READY
            arguments = {"database": login.database, "role": login.user, "password": login.password}
            node = server.primary_node
            provided = run_job(
                session.cluster, server.replica, "databases.provide", node=node, group=self._group, **arguments
            )
        except ClusterError:
            raise
        except FAILURES as failure:
            report = report_of(failure)
            if report.code in _PASSING:
                raise ClusterError(report.code, report.message) from failure
            raise _Refused(f"the database {login.database} was not created: {report.message}") from failure
        finally:
            session.close()
        return LoginStatus.CREATED if provided == Provided.CREATED else LoginStatus.PASSWORD_SET


def main() -> int:
    """Try to log in until that succeeds, is refused, or the time is up."""
    attempts = _Attempts(os.environ[REQUEST_VARIABLE])
    deadline_s = time.monotonic() + WAIT_S
    while True:
        try:
            return attempts.attempt()
        except _Refused as refusal:
            print(refusal)
            return LoginStatus.REFUSED
        except ClusterError as error:
            if time.monotonic() > deadline_s:
                print(error.message)
                return LoginStatus.WAITING
        time.sleep(PAUSE_S)


if __name__ == "__main__":
    sys.exit(main())
