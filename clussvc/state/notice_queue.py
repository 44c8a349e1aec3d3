"""Queue of warnings, events and failed reloads from this node's resources that are not in the replicated log yet.

They are proposed one at a time and in order. Each keeps its request id until it is accepted or refused.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.resources.sizes import fitted
from clussvc.model.ids import GroupId, NodeId, RequestId, ResourceId
from clussvc.model.monitor_messages import (
    KILLED_KEY,
    NOTICE_LENGTH_MAX,
    EventReported,
    ResourceNotice,
    WarningChanged,
)
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.security.redaction import without_secrets
from clussvc.state.object_values import secret_texts
from clussvc.state.resources.checkpoints import is_checkpoint
from clussvc.state.resources.data_risks import is_move_risk
from clussvc.state.resources.known_types import type_of
from clussvc.state.updates import (
    ReportAutonomousRun,
    ReportReloadFailure,
    ReportResourceEvent,
    ReportStops,
    ResourcesStable,
    SetResourceWarning,
)

QUEUE_MAX: Final = 1_000
PER_RESOURCE_MAX: Final = 200
"""Further notices are dropped; the service log has their text."""
STABLE_PER_ENTRY_MAX: Final = 500
VALUES_LENGTH_MAX: Final = 100_000
"""The combined length of rejected and last good values that is certain to fit into one log entry."""

NoticeUpdate = (
    SetResourceWarning | ReportResourceEvent | ReportReloadFailure | ResourcesStable | ReportStops | ReportAutonomousRun
)


class NoticeQueue:
    """The notice queue of one node."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._waiting: deque[NoticeUpdate] = deque()
        self._warned: set[ResourceId] = set()
        """Resources whose warnings may not have reached the configuration yet."""
        self.request: RequestId | None = None
        """The request id under which the first notice was proposed."""

    @property
    def first(self) -> NoticeUpdate | None:
        """The next update to propose."""
        return self._waiting[0] if self._waiting else None

    @property
    def has_kill(self) -> bool:
        """Whether a kill has yet to be recorded. Kills are ahead of all notices but the one in flight."""
        return any(isinstance(waiting, ReportStops) for waiting in islice(self._waiting, 2))

    def groups_at_risk(self, config: Config) -> set[GroupId]:
        """Return the groups that must not be released yet, because the log lacks news of what a move would lose."""
        changes = (waiting for waiting in self._waiting if isinstance(waiting, SetResourceWarning))
        resources = {change.resource for change in changes if is_move_risk(config, change.key)}
        return {config.resources[resource].group for resource in resources if resource in config.resources}

    def add(self, notice: ResourceNotice, config: Config) -> None:
        """Queue a notice from a monitor."""
        if isinstance(notice, WarningChanged) and notice.key == KILLED_KEY:
            reason = _storable(notice.text, config)
            kill = ReportStops(node=self._node, killed={notice.resource: reason})
            if len(self._waiting) < QUEUE_MAX:
                self._waiting.insert(1, kill)
            return
        resource = config.resources.get(notice.resource)
        if resource is None or len(self._waiting) >= QUEUE_MAX:
            return
        if isinstance(notice, WarningChanged) and self._clears_nothing(notice, resource):
            return
        if sum(getattr(waiting, "resource", None) == resource.id for waiting in self._waiting) >= PER_RESOURCE_MAX:
            return
        text = _storable(notice.text, config) if notice.text else ""
        self._waiting.append(self._update(notice, type_of(config, resource), text))
        if isinstance(notice, WarningChanged):
            self._warned.add(resource.id)

    def _clears_nothing(self, notice: WarningChanged, resource: Resource) -> bool:
        """Return whether a checkpoint without a warning was saved. Its monitor does not know those of earlier runs."""
        if notice.text or not is_checkpoint(notice.key, resource.id) or notice.key in resource.warnings:
            return False
        return not any(isinstance(other, SetResourceWarning) and other.key == notice.key for other in self._waiting)

    def append(self, update: NoticeUpdate) -> None:
        """Queue a notice of the service itself."""
        if len(self._waiting) < QUEUE_MAX:
            self._waiting.append(update)

    def _update(self, notice: ResourceNotice, info: TypeDeclaration, text: str) -> NoticeUpdate:
        resource, node = notice.resource, self._node
        if isinstance(notice, WarningChanged):
            return SetResourceWarning(resource=resource, node=node, key=notice.key, text=text)
        if isinstance(notice, EventReported):
            return ReportResourceEvent(resource=resource, node=node, text=text, error=notice.error)
        # State properties must never be rolled back. That could undo, for example, an operator's command to an NLB
        # host, which is stored in such a property.
        good = {name: value for name, value in notice.last_good.items() if not info.is_state(name)}
        if not good or len(repr((notice.rejected, good))) > VALUES_LENGTH_MAX:
            text = f"it could not reload {', '.join(notice.rejected)}: {text}"
            return ReportResourceEvent(resource=resource, node=node, text=text, error=True)
        return ReportReloadFailure(resource=resource, node=node, reason=text, rejected=notice.rejected, last_good=good)

    def starting(self, resources: Iterable[ResourceId], config: Config) -> None:
        """Clear the warnings of earlier runs of these resources, wherever they ran."""
        for each in resources:
            if each in self._warned or (each in config.resources and config.resources[each].warnings):
                self._warned.discard(each)
                self.append(SetResourceWarning(resource=each, node=self._node, key="", text=""))

    def report_stable(self, changes: Mapping[ResourceId, int]) -> None:
        """Queue a report that resources have run with new values, merging reports into as few entries as possible."""
        last = self._waiting[-1] if len(self._waiting) > 1 else None
        if isinstance(last, ResourcesStable) and len(last.changes) < STABLE_PER_ENTRY_MAX:
            self._waiting[-1] = ResourcesStable(changes={**last.changes, **changes})
        else:
            self._waiting.append(ResourcesStable(changes=changes))

    def settled(self, request: RequestId) -> None:
        """Handle the acceptance or refusal of a request."""
        if request == self.request:
            self._waiting.popleft()
            self.request = None


def _storable(text: str, config: Config) -> str:
    """Return a text without secrets that fits into a notice. A fact stays one."""
    return fitted(without_secrets(text, secret_texts(config)), NOTICE_LENGTH_MAX)
