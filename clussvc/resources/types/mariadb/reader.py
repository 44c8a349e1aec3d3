"""MariaDB Reader resource type: keeps an address for read-only clients on a node with a healthy replica."""

from __future__ import annotations

import contextlib
import re
from typing import ClassVar

from clussvc.plugin.readers import REPLAY_LIMITS, ReaderType
from clussvc.plugin.types import Capability, PropertyInfo, Resource, ResourceTypeInfo
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import Row, Session, SqlError


class MariaDBReader(ReaderType):
    """A health check of the local replica for read-only clients."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="MariaDB Reader",
        description="Keeps an address for readers on a node whose MariaDB Replica is replicating or is the primary.",
        private=(
            PropertyInfo(name="Folder", kind="S", required=True, doc="The Folder of the replica.", reloadable=False),
            PropertyInfo(name="User", kind="S", default="mysql", doc="The User of the replica.", reloadable=False),
            *REPLAY_LIMITS,
        ),
        looks_alive_interval_ms=1_000,
        api_version=1,
        reloadable=True,
        capabilities=(Capability.READS_REPLICA,),
    )
    processes_only: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._session: Session | None = None

    def online(self) -> None:
        """Fail at once on a replica that lags, so that the next node is tried. One that is starting gets time."""
        self._layout = Layout.of({name: self.resource.properties[name] for name in ("Folder", "User")})
        self._session = Session(self._layout.socket, self._password, owner=self._layout.user)
        with contextlib.suppress(SqlError):
            self.check_lag(_replay_lag(self._session.row("SHOW SLAVE STATUS")))

    def offline(self) -> None:
        """Drop the session, without waiting for a query to a server that hangs."""
        self._session = None

    def terminate(self) -> None:
        """Like ``offline``."""
        self.offline()

    def looks_alive(self) -> bool:
        """Check that the local server answers, and is the primary or replicates within the limits."""
        session = self._session
        if session is None:
            return False
        try:
            status = session.row("SHOW SLAVE STATUS")
        except SqlError as error:
            if not error.is_answer:
                raise
            return True  # The next node would be just as full or locked. The replica reports it.
        if not status and self._layout.primary_mark.exists():
            return True
        self.check_streaming(status.get("Slave_IO_Running") == "Yes" and status["Slave_SQL_Running"] == "Yes")
        self.check_lag(_replay_lag(status))
        return True

    def _password(self) -> str:
        """Read the password from the option file that the replica writes for its tools."""
        options = (self._layout.folder / "backup.cnf").read_text(encoding="utf-8")
        line = re.search(r'^password = "(.*)"$', options, re.MULTILINE)
        return line[1] if line else ""


def _replay_lag(status: Row) -> dict[str, int]:
    """Return what is received but not applied. Across binary logs, the size of the relay log is an upper bound."""
    if not status:
        return {}
    size = status["Relay_Log_Space"] - status["Relay_Log_Pos"]
    if status["Master_Log_File"] == status["Relay_Master_Log_File"]:
        size = status["Read_Master_Log_Pos"] - status["Exec_Master_Log_Pos"]
    return {"replay_lag_ms": 1000 * (status["Seconds_Behind_Master"] or 0), "replay_lag_bytes": size}
