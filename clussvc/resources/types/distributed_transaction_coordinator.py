"""Distributed Transaction Coordinator: one commit for several databases (:mod:`clussvc.servers.transactions`).

A database that cannot be reached is no failure of the coordinator: what is in doubt there waits, and that is told.
"""

from __future__ import annotations

import json
import re
import socket
import sys
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.places import data_folder
from clussvc.resources.types.server import Server, Values, items

ASK_LIMIT_S: Final = 25.0
ANSWER_BYTES_MAX: Final = 1 << 20
DATABASE: Final = re.compile(r"([\w-]{1,40})\s*=\s*(postgres(?:ql)?://\S*)", re.ASCII)


class DistributedTransactionCoordinator(Server):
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
        claims=(Claim(kind="port", properties=("Port",)),),
    )
    programs: ClassVar[Mapping[str, str]] = {"psql": "postgresql-client"}
    """For the library that comes with it."""
    _troubles: Mapping[str, str] = {}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Without showing what is secret."""
        wrong = []
        if len(_databases(values)) != len(items(values, "Databases")):
            wrong.append("Databases must each be NAME=postgresql://..., with a name of its own of letters and digits")
        if not re.fullmatch("[!-~]{8,200}", str(values["Token"])):
            wrong.append("Token must be 8 to 200 characters of ASCII without blanks")
        return wrong

    def start(self) -> None:
        """It resolves what is in doubt by itself."""
        log = data_folder(self.resource, self.text("LogPath")) / "log.db"
        told = {**self.values, "Databases": _databases(self.values), "Address": self.address, "Log": str(log)}
        words = [sys.executable, "-m", "clussvc.servers.transaction_server"]
        self.resource.start_process(words, environment={"CLUSSVC_SETTINGS": json.dumps(told)})

    def ask(self) -> bool:
        """Whether it answers; what troubles it is told once."""
        where = self.address, self.number("Port")
        with socket.create_connection(where, ASK_LIMIT_S) as asking, asking.makefile("rb") as answer:
            asking.sendall(f"GET /status HTTP/1.0\r\nAuthorization: Bearer {self.text('Token')}\r\n\r\n".encode())
            troubles = json.loads(answer.read(ANSWER_BYTES_MAX).partition(b"\r\n\r\n")[2])["troubles"]
        for name in sorted(troubles.keys() - self._troubles.keys()):
            self.resource.log_warning(f"what is in doubt in the database {name} has to wait: {troubles[name]}")
        self._troubles = troubles
        return True


def _databases(values: Values) -> dict[str, str]:
    return {found[1]: found[2] for found in map(DATABASE.fullmatch, items(values, "Databases")) if found}
