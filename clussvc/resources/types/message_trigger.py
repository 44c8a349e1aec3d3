"""Message Trigger: a program that is started for each message of a queue (:mod:`clussvc.servers.trigger`)."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import ClassVar

from clussvc.model.errors import ClusterError
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.needs import missing
from clussvc.resources.types.places import own_run_folder
from clussvc.resources.types.server import Server, Values


class MessageTrigger(Server):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Message Trigger",
        description="A program, started for each message of a queue, one after the other, and reads it as input.",
        private=(
            PropertyInfo(name="Queue", kind="S", required=True, doc="Made, as a durable one, if it is not there."),
            PropertyInfo(
                name="CommandLine",
                kind="S",
                required=True,
                doc="No shell is run. If it fails, the message goes to QUEUE.failed. If it is interrupted, the message"
                " comes again, with MESSAGE_REDELIVERED=1.",
            ),
            PropertyInfo(name="User", kind="S", default="nobody", doc="Who runs the program."),
            PropertyInfo(
                name="TimeLimit", kind="D", default=600, minimum=1, doc="After so many seconds it has failed."
            ),
            PropertyInfo(name="Account", kind="S", default="admin", doc="At the broker."),
            PropertyInfo(name="Password", kind="S", required=True, secret=True, doc="Of the account."),
            PropertyInfo(name="VirtualHost", kind="S", default="/", doc="Of the queue."),
        ),
        required_dependencies=("Message Queuing",),
    )

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """The command can be read."""
        try:
            return () if shlex.split(str(values["CommandLine"])) else ["CommandLine names no program"]
        except ValueError as error:
            return [f"CommandLine cannot be split into words: {error}"]

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Whether the program and the user are there."""
        return missing(programs=shlex.split(str(values["CommandLine"]))[:1], users=[str(values["User"])])

    def start(self) -> None:
        """What waits for messages."""
        if lacking := self.ready(self.values):
            raise ClusterError("not-ready", "; ".join(lacking))
        self._sign.unlink(missing_ok=True)
        port = self.resource.provider("Message Queuing").Port
        told = json.dumps({**self.values, "Address": self.address, "Port": port, "Sign": str(self._sign)})
        words = [sys.executable, "-Wignore::DeprecationWarning", "-m", "clussvc.servers.trigger"]
        self.resource.start_process(words, environment={"CLUSSVC_SETTINGS": told})

    def ask(self) -> bool:
        """Whether it has begun to wait; it ends when it cannot go on."""
        return self._sign.exists()

    @property
    def _sign(self) -> Path:
        return own_run_folder(self.resource) / "waits"
