"""Message Trigger resource type: runs a program for each message of a queue (see :mod:`.trigger_main`)."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import ClassVar

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.change_checks import command_line_verdicts
from clussvc.plugin.sdk.data_changes import report_data_change
from clussvc.plugin.sdk.paths import private_run_directory
from clussvc.plugin.sdk.server import ServerType, Values
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.application.user_properties import USER_PROPERTIES
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change


class MessageTrigger(ServerType):
    """A queue consumer that moves with its broker."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Message Trigger",
        description="Runs a program for each message of a queue, one at a time, with the message on standard input.",
        private=(
            PropertyInfo(
                name="Queue",
                kind="S",
                required=True,
                doc="The queue. It is created as a durable queue if it does not exist.",
            ),
            PropertyInfo(
                name="CommandLine",
                kind="S",
                required=True,
                doc="The program; no shell is run. If it fails, the message goes to QUEUE.failed. If it is "
                "interrupted, the message is redelivered with MESSAGE_REDELIVERED=1.",
                syntax="command",
            ),
            PropertyInfo(name="User", kind="S", default="nobody", doc="The user that runs the program."),
            *USER_PROPERTIES,
            PropertyInfo(
                name="TimeLimit",
                kind="D",
                default=600,
                minimum=1,
                doc="Seconds after which the program is killed and counts as failed.",
                unit="s",
            ),
            PropertyInfo(name="Account", kind="S", default="admin", doc="The account at the broker."),
            PropertyInfo(name="Password", kind="S", required=True, secret=True, doc="The password of the account."),
            PropertyInfo(name="VirtualHost", kind="S", default="/", doc="The virtual host of the queue."),
        ),
        required_dependencies=("Message Queuing",),
        version=3,
    )
    processes_only = True
    _reported_failures = 0

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check the syntax of CommandLine."""
        try:
            return () if shlex.split(str(values["CommandLine"])) else ["CommandLine names no program"]
        except ValueError as error:
            return [f"CommandLine cannot be split into words: {error}"]

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Check the command line."""
        return command_line_verdicts(change)

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that the program and the user exist."""
        return missing(programs=shlex.split(str(values["CommandLine"]))[:1], users=[str(values["User"])])

    def start(self) -> None:
        """Start the consumer process."""
        if problems := self.ready(self.values):
            raise ClusterError("not-ready", "; ".join(problems))
        self._ready_file.unlink(missing_ok=True)
        self._failures_file.write_text("")
        self._reported_failures = 0
        port = self.resource.provider("Message Queuing").Port
        settings = json.dumps({**self.values, "Address": self.address, "Port": port, "Sign": str(self._ready_file)})
        argv = [sys.executable, "-Wignore::DeprecationWarning", "-m", "clussvc.resources.types.messaging.trigger_main"]
        self.resource.start_process(argv, environment={"CLUSSVC_SETTINGS": settings})

    def health_check(self) -> bool:
        """Check that the consumer has logged in and declared its queues. It exits if it cannot continue."""
        if not self._ready_file.exists():
            return False
        self._report_failures()
        return True

    def _report_failures(self) -> None:
        failures = int(self._failures_file.read_text() or 0)  # It is empty while it is being written.
        if failures > self._reported_failures:
            count = failures - self._reported_failures
            report_data_change(self.resource, f"failed messages were moved to {self.text('Queue')}.failed: {count}")
            self._reported_failures = failures

    @property
    def _failures_file(self) -> Path:
        return self._ready_file.with_suffix(".failed")

    @property
    def _ready_file(self) -> Path:
        return private_run_directory(self.resource) / "waits"
