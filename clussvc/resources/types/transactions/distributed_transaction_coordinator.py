"""Distributed Transaction Coordinator: one commit for several databases
(:mod:`clussvc.resources.types.transactions.two_phase_commit`).

A database that cannot be reached is no failure of the coordinator: what is in doubt there waits, and that is told.
"""

from __future__ import annotations

import json
import re
import socket
import sys
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.resources.sdk.paths import data_directory
from clussvc.resources.sdk.server import ServerType, Values, items
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo

QUERY_TIMEOUT_S: Final = 25.0
REPLY_BYTES_MAX: Final = 1 << 20
DATABASE: Final = re.compile(r"([\w-]{1,40})\s*=\s*(postgres(?:ql)?://\S*)", re.ASCII)


class DistributedTransactionCoordinator(ServerType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Distributed Transaction Coordinator",
        description="Commits a transaction in several PostgreSQL databases or in none; its log follows the group.",
        private=(
            PropertyInfo(
                name="Databases",
                kind="M",
                required=True,
                secret=True,
                doc="Each NAME=postgresql://USER:PASSWORD@HOST/DATABASE, as the user who prepares, or a superuser.",
            ),
            PropertyInfo(name="Token", kind="S", required=True, secret=True, doc="What applications must know."),
            PropertyInfo(name="Port", kind="D", default=3372, minimum=1, maximum=65_535, doc="Where it listens."),
            PropertyInfo(
                name="LogPath",
                kind="S",
                default="transactions",
                doc="The folder of its log: absolute, or from the mount point of the disk on which it depends.",
            ),
            PropertyInfo(
                name="TransactionTimeout",
                kind="D",
                default=60,
                minimum=1,
                maximum=86_400,
                doc="What is not committed after so many seconds is aborted.",
            ),
        ),
        required_dependencies=("IP Address",),
        claims=(ExclusiveClaim(kind="port", properties=("Port",)),),
    )
    programs: ClassVar[Mapping[str, str]] = {"psql": "postgresql-client"}
    """For the library that comes with it."""
    _database_errors: Mapping[str, str] = {}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Without showing what is secret."""
        problems = []
        if len(_databases(values)) != len(items(values, "Databases")):
            problems.append(
                "Databases must each be NAME=postgresql://..., with a name of its own of letters and digits"
            )
        if not re.fullmatch("[!-~]{8,200}", str(values["Token"])):
            problems.append("Token must be 8 to 200 characters of ASCII without blanks")
        return problems

    def start(self) -> None:
        """It resolves what is in doubt by itself."""
        log = data_directory(self.resource, self.text("LogPath")) / "log.db"
        settings = {**self.values, "Databases": _databases(self.values), "Address": self.address, "Log": str(log)}
        argv = [sys.executable, "-m", "clussvc.resources.types.transactions.coordinator_main"]
        self.resource.start_process(argv, environment={"CLUSSVC_SETTINGS": json.dumps(settings)})

    def health_check(self) -> bool:
        """Whether it answers; what troubles it is told once."""
        where = self.address, self.number("Port")
        with socket.create_connection(where, QUERY_TIMEOUT_S) as connection, connection.makefile("rb") as answer:
            connection.sendall(f"GET /status HTTP/1.0\r\nAuthorization: Bearer {self.text('Token')}\r\n\r\n".encode())
            errors = json.loads(answer.read(REPLY_BYTES_MAX).partition(b"\r\n\r\n")[2])["troubles"]
        for name in sorted(errors.keys() - self._database_errors.keys()):
            self.resource.log_warning(f"what is in doubt in the database {name} has to wait: {errors[name]}")
        self._database_errors = errors
        return True


def _databases(values: Values) -> dict[str, str]:
    return {found[1]: found[2] for found in map(DATABASE.fullmatch, items(values, "Databases")) if found}
