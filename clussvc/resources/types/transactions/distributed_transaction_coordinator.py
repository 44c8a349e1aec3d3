"""Distributed Transaction Coordinator (DTC) resource type: two-phase commit across several databases.

The protocol is in :mod:`.two_phase_commit`. A database that is unreachable or refuses the login does not fail the
coordinator, which the other databases still need. Its in-doubt transactions wait, and the resource has a warning.
"""

from __future__ import annotations

import ctypes
import importlib.util
import json
import re
import sys
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.errors import error_text
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.plugin.sdk.paths import data_directory, require_root_only
from clussvc.plugin.sdk.server import ServerType, Values, items
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.system.host.distribution import package_hint
from clussvc.system.net.patient_socket import connect

CLIENT_LIBRARY: Final = "libpq.so.5"
QUERY_TIMEOUT_S: Final = 25.0
REPLY_BYTES_MAX: Final = 1 << 20
DATABASE: Final = re.compile(r"([\w-]{1,40})\s*=\s*(postgres(?:ql)?://\S*)", re.ASCII)


class DistributedTransactionCoordinator(ServerType):
    """A transaction coordinator that moves with its group."""

    claimed: ClassVar = {"LogPath": "directory"}
    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Distributed Transaction Coordinator",
        description="Commits a transaction in several PostgreSQL databases or in none; its log moves with the group.",
        private=(
            PropertyInfo(
                name="Databases",
                kind="M",
                required=True,
                secret=True,
                doc="Each NAME=postgresql://USER:PASSWORD@HOST/DATABASE, as the user that prepares transactions "
                "or a superuser.",
                syntax="settings",
            ),
            PropertyInfo(
                name="Token",
                kind="S",
                required=True,
                secret=True,
                doc="The secret with which applications authenticate.",
            ),
            PropertyInfo(name="Port", kind="D", default=3372, minimum=1, maximum=65_535, doc="The TCP port."),
            PropertyInfo(
                name="LogPath",
                kind="S",
                syntax="path",
                default="transactions",
                doc="The directory of the transaction log: absolute, or relative to the mount point of the disk "
                "on which the resource depends.",
                locates_data=True,
            ),
            PropertyInfo(
                name="TransactionTimeout",
                kind="D",
                default=60,
                minimum=1,
                maximum=86_400,
                doc="Seconds after which an uncommitted transaction is aborted.",
                unit="s",
            ),
        ),
        required_dependencies=("IP Address",),
        claims=(ExclusiveClaim(kind="port", properties=("Port",)),),
        version=3,
    )
    processes_only = True
    _database_errors: Mapping[str, str] = {}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check the secret properties without quoting their values."""
        problems = []
        if len(_databases(values)) != len(items(values, "Databases")):
            problems.append("Databases must each be NAME=postgresql://..., with a unique NAME of letters and digits")
        if not re.fullmatch("[!-~]{8,200}", str(values["Token"])):
            problems.append("Token must be 8 to 200 ASCII characters without spaces")
        return problems

    @classmethod
    def _missing_prerequisites(cls, values: Values, address: str) -> list[str]:
        problems = super()._missing_prerequisites(values, address)
        try:
            if importlib.util.find_spec("psycopg_binary") is None:  # That package bundles the library.
                ctypes.CDLL(CLIENT_LIBRARY)
        except OSError as error:
            problems.append(
                "the PostgreSQL client library cannot be loaded: install the package "
                f"{package_hint('libpq5')} ({error_text(error)})"
            )
        return problems

    def start(self) -> None:
        """Start the coordinator process, which resolves in-doubt transactions by itself."""
        log = data_directory(self.resource, self.text("LogPath")) / "log.db"
        require_root_only("LogPath", log)
        settings = {**self.values, "Databases": _databases(self.values), "Address": self.address, "Log": str(log)}
        argv = [sys.executable, "-m", "clussvc.resources.types.transactions.coordinator_main"]
        self.resource.start_process(argv, environment={"CLUSSVC_SETTINGS": json.dumps(settings)})

    def health_check(self) -> bool:
        """Query the coordinator's status, and keep a warning for each database that has an error."""
        where = self.address, self.number("Port")
        with connect(where, QUERY_TIMEOUT_S) as connection, connection.makefile("rb") as answer:
            connection.sendall(f"GET /status HTTP/1.0\r\nAuthorization: Bearer {self.text('Token')}\r\n\r\n".encode())
            errors = json.loads(answer.read(REPLY_BYTES_MAX).partition(b"\r\n\r\n")[2])["troubles"]
        for name in self._database_errors.keys() - errors.keys():
            self.resource.clear_warning(f"database:{name}")
        for name, error in sorted(errors.items()):
            problem = f"in-doubt transactions in the database {name} cannot be resolved yet ({error})"
            self.resource.raise_warning(f"database:{name}", f"{problem}: check that server, and its entry in Databases")
        self._database_errors = errors
        return True


def _databases(values: Values) -> dict[str, str]:
    return {found[1]: found[2] for found in map(DATABASE.fullmatch, items(values, "Databases")) if found}
