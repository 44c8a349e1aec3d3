"""Notify Command resource type: runs a command when its group starts or stops on a node, like keepalived's ``notify``.

The commands are notifications. One that fails is an event, and never fails the group or keeps it from moving.
"""

from __future__ import annotations

import shlex
import threading
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.states import StateChangeReason
from clussvc.model.user_input.known_settings import command_line_problem
from clussvc.plugin.types.base import Process, Resource, ResourceType, text_property
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.application.user_properties import USER_PROPERTIES

COMMANDS: Final = {
    "OnOnline": "The command for a start. The group does not wait for it. No shell is run.",
    "OnOffline": "The command for a planned stop or move.",
    "OnFailure": "The command for a stop after a failure.",
    "OnShutdown": "The command for a drain of the node or a stop of its cluster service; empty: OnOffline.",
}
TIMEOUT_MS: Final = 5_000
TERMINATE_TIMEOUT_MS: Final = 2_000
_BY_REASON: Final = {
    StateChangeReason.ADMINISTRATOR: "OnOffline",
    StateChangeReason.MOVE: "OnOffline",
    StateChangeReason.SHUTDOWN: "OnShutdown",
}


class NotifyCommand(ResourceType):
    """Commands for the state changes of a group."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Notify Command",
        description="Commands that run when the group starts or stops on a node. Their failure is only an event.",
        private=(
            *(
                PropertyInfo(name=name, kind="S", default="", doc=doc, syntax="command")
                for name, doc in COMMANDS.items()
            ),
            PropertyInfo(name="User", kind="S", default="", doc="USER or USER:GROUP; empty: root."),
            *USER_PROPERTIES,
            PropertyInfo(
                name="Timeout",
                kind="D",
                default=TIMEOUT_MS,
                minimum=100,
                maximum=60_000,
                doc="Milliseconds for which a stop waits for its command. A termination waits for 2 s at most.",
                unit="ms",
            ),
        ),
        version=2,
        reloadable=True,
    )
    suspension_limits = "Its commands may have started a service, for example with systemctl, which would keep running."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._process: Process | None = None
        self._stop_due = threading.Semaphore(0)
        """Allows one stop command for each start, although ``terminate`` may be called repeatedly."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the commands work without a shell."""
        problems = {name: command_line_problem(str(values[name])) for name in COMMANDS if values[name]}
        return [f"{name}: {problem}" for name, problem in problems.items() if problem]

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the programs and the account exist."""
        user, _, group = str(values["User"]).partition(":")
        programs = {word for name in COMMANDS for word in shlex.split(str(values[name]))[:1]}
        return missing(programs=sorted(programs), users=user.split(), groups=group.split())

    def online(self) -> None:
        self._stop_due.release()
        self._process = self._start("OnOnline")

    def offline(self) -> None:
        if self._process is not None:
            self._process.wait(self._timeout_ms())  # Keep the notifications in order.
            self.is_alive()
        self._notify_stop(self._timeout_ms())

    def terminate(self) -> None:
        """Run the stop command. Without the lease, it gets only a part of the release budget."""
        urgent = self.resource.reason is StateChangeReason.RUNDOWN or self.resource.lease_overdue_ms > 0
        left_ms = self.resource.release_budget_ms // 3 - self.resource.lease_overdue_ms
        self._notify_stop(min(self._timeout_ms(), TERMINATE_TIMEOUT_MS, left_ms if urgent else TERMINATE_TIMEOUT_MS))

    def is_alive(self) -> bool:
        """Report a failure of OnOnline once."""
        if (process := self._process) is not None and process.ended:
            self._process = None
            self.resource.report_event(f"OnOnline has failed: {process.describe_end()}")
        return True

    looks_alive = is_alive

    def _timeout_ms(self) -> int:
        return int(text_property(self.resource, "Timeout") or TIMEOUT_MS)

    def _notify_stop(self, limit_ms: int) -> None:
        name = _BY_REASON.get(self.resource.reason, "OnFailure")
        if name == "OnShutdown" and not text_property(self.resource, name):
            name = "OnOffline"
        if not self._stop_due.acquire(blocking=False) or not text_property(self.resource, name):
            return
        if limit_ms <= 0:
            self.resource.report_event(f"{name} was skipped, because the lease expired too long ago")
        elif (process := self._start(name)) is not None and (status := process.wait(limit_ms)) != 0:
            outcome = f"it did not finish within {limit_ms} ms" if status is None else process.describe_end()
            self.resource.report_event(f"{name} has failed: {outcome}")

    def _start(self, name: str) -> Process | None:
        argv = shlex.split(text_property(self.resource, name))
        user, _, group = text_property(self.resource, "User").partition(":")
        try:
            return self.resource.start_process(argv, essential=False, user=user, group=group) if argv else None
        except ClusterError as error:
            self.resource.report_event(f"{name} has failed: {error.message}")
            return None
