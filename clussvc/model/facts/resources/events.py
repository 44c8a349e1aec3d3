"""The events about the states of resources and groups, and their reasons."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.resources.details import CrashLoop
from clussvc.model.facts.resources.failures import cause_of, failure_in
from clussvc.model.service_log.lines import format_duration

LATE_MS: Final = 1_000
"""The event of a failure mentions its age if it is reported at least this late."""


class ResourceEvent(Fact):
    """An event that the owner of a resource has reported."""

    resource: str
    node: str
    instance_of: str = ""
    """The resource of a parallel group that this one is an instance of."""

    def subject(self) -> str:
        """Return the start of a sentence that goes on to name the node, which identifies an instance."""
        return f"Resource {self.instance_of or self.resource}"


class ResourceFailed(ResourceEvent, code="resource.failed"):
    """A resource has failed."""

    failure: Text
    """The latest failure; see ``failure_in``. The next three fields repeat its parts for readers of JSON."""
    operation: str
    kind: str
    exit_status: int | None
    failures: int = 1
    late_ms: int = 0
    """How long before the report the first of the failures was noticed."""

    @classmethod
    def of(
        cls, failure: str, *, resource: str, node: str, failures: int = 1, late_ms: int = 0, instance_of: str = ""
    ) -> ResourceFailed:
        """Return the event's message for a failure."""
        parts = failure_in(failure)
        return cls(
            resource=resource,
            node=node,
            instance_of=instance_of,
            failure=failure,
            operation=parts.operation.value,
            kind=parts.kind.value,
            exit_status=parts.exit_status,
            failures=failures,
            late_ms=late_ms,
        )

    def wording(self) -> str:
        often = f" {self.failures} times" if self.failures > 1 else ""
        loop = " in a crash loop" if CrashLoop.occurs_in(self.failure) else ""
        latest = ", most recently" if self.failures > 1 else ""
        cause = cause_of(self.failure).rstrip(".")
        return f"{self.subject()} failed{often} on {self.node}{loop}{latest}: {cause}."


class FailureHandled(Fact, code="failure-handled"):
    """A failure, and what the owner has decided to do about it."""

    failure: Text
    decision: Text
    late_ms: int = 0

    def wording(self) -> str:
        late = f"reported {format_duration(self.late_ms)} later" if self.late_ms >= LATE_MS else ""
        return "; ".join(part for part in (self.failure.rstrip("."), self.decision, late) if part)


class ResourceOnline(ResourceEvent, code="resource.online"):
    """A resource has come online."""

    def wording(self) -> str:
        return f"{self.subject()} is online on {self.node}."


class ResourceOffline(ResourceEvent, code="resource.offline"):
    """A resource has gone offline."""

    def wording(self) -> str:
        return f"{self.subject()} is offline on {self.node}."


class ReportedByOwner(Fact, code="reported-by-owner"):
    """The owner has reported a change of state without a reason."""

    node: str

    def wording(self) -> str:
        return f"{self.node} reported it"


class ResourceNotice(ResourceEvent):
    """An event with a text from the resource."""

    notice: Text

    def wording(self) -> str:
        return f"{self.subject()} on {self.node}: {self.notice.rstrip('.')}."


class WarningRaised(ResourceNotice, code="resource.warning"):
    """A resource has raised a warning."""


class EventRaised(ResourceNotice, code="resource.event"):
    """A resource has reported an event of its own."""


class ResourceKilled(ResourceNotice, code="resource.killed"):
    """A resource did not stop cleanly in a planned stop, and was killed."""

    def wording(self) -> str:
        return f"Resource {self.resource} was killed during a planned stop on {self.node}: {self.notice.rstrip('.')}."


class WarningCleared(ResourceNotice, code="resource.warning_cleared"):
    """A resource has withdrawn a warning."""

    def wording(self) -> str:
        return f"{self.subject()} on {self.node} no longer reports: {self.notice.rstrip('.')}."


class RestartNoLongerNeeded(ResourceEvent, code="resource.warning_cleared.restart"):
    """Changed properties of a resource no longer wait for a restart."""

    properties: tuple[str, ...]

    def wording(self) -> str:
        return f"Resource {self.resource} no longer needs a restart to apply {', '.join(self.properties)}."


class ReloadRejected(ResourceEvent, code="resource.reload_failed"):
    """A running resource has rejected changed properties, and keeps the previous values."""

    properties: tuple[str, ...]
    error: Text

    def wording(self) -> str:
        problem = f"could not reload {', '.join(self.properties)} on {self.node} and keeps the previous values"
        return f"{self.subject()} {problem}: {self.error.rstrip('.')}."


class GroupStateEvent(Fact):
    """A change of a group's state that follows from the states of its resources."""

    group: str
    node: str
    instance_of: str = ""


class GroupOnline(GroupStateEvent, code="group.online"):
    """All resources of a group are online."""

    latecomers: tuple[str, ...] = ()
    """The resources that have completed the group, if the others had long been online."""

    def wording(self) -> str:
        online = f"Group {self.instance_of or self.group} is online on {self.node}"
        if self.latecomers:
            return f"{online}, now including {', '.join(self.latecomers)}; its other resources were already online."
        return f"{online}."


class GroupFailed(GroupStateEvent, code="group.failed"):
    """A resource of a group has failed."""

    def wording(self) -> str:
        return f"Group {self.instance_of or self.group} has failed on {self.node}."


class GroupOffline(GroupStateEvent, code="group.offline"):
    """All resources of a group are offline."""

    def wording(self) -> str:
        return f"Group {self.instance_of or self.group} is offline on {self.node}."


class ResourcesFailed(Fact, code="resources-failed"):
    """The resources that make a group count as failed."""

    resources: tuple[str, ...]

    def wording(self) -> str:
        return f"failed: {', '.join(self.resources)}"


class AllResources(Fact, code="all-resources-in-state"):
    """All resources of a group have the same state."""

    state: str
    is_unwanted: bool = False
    """The group is online only because its owner has not yet acted on a request to stop."""

    def wording(self) -> str:
        unwanted = ", although some should be offline" if self.is_unwanted else ""
        return f"all of its resources are {self.state}{unwanted}"
