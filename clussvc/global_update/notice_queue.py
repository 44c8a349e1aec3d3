"""Warnings, events and failed reloads of this node's resources that are not in the Raft log yet.

They are proposed one at a time and in order, each under one request id until the log has answered. Below functional
level 2 the log has no place for them, and they become plain events of the node.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from typing import Final

from clussvc.global_update.forms import allowed
from clussvc.global_update.object_values import secret_texts
from clussvc.global_update.update import (
    ReportReloadFailure,
    ReportResourceEvent,
    ResourcesProven,
    SetResourceWarning,
    TellTrouble,
)
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.monitoring import NOTICE_LENGTH_MAX, EventReported, Notice, ReloadFailed, WarningChanged
from clussvc.model.redaction import without_secrets
from clussvc.model.state_properties import is_state

QUEUE_MAX: Final = 1_000
"""Further notices are dropped; the service log has their text."""
PROVEN_PER_ENTRY_MAX: Final = 500
VALUES_LENGTH_MAX: Final = 100_000
"""Characters of rejected and last good values together that are sure to fit into one log entry."""

NoticeUpdate = SetResourceWarning | ReportResourceEvent | ReportReloadFailure | ResourcesProven


class NoticeQueue:
    """The queue of one node."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._waiting: deque[NoticeUpdate | TellTrouble] = deque()
        self._warned: set[ResourceId] = set()
        """Resources whose warnings may not have reached the configuration yet."""
        self.request: RequestId | None = None
        """The id under which the first one was proposed."""

    @property
    def first(self) -> NoticeUpdate | TellTrouble | None:
        """What to propose now."""
        return self._waiting[0] if self._waiting else None

    def add(self, notice: Notice, config: Config) -> None:
        """Queue what a monitor has reported."""
        resource = config.resources.get(notice.resource)
        if resource is None or len(self._waiting) >= QUEUE_MAX:
            return
        text = without_secrets(notice.text, secret_texts(config))[:NOTICE_LENGTH_MAX] if notice.text else ""
        update = self._update(notice, resource.type, text)
        if allowed(config, update):
            self._waiting.append(update)
            if isinstance(notice, WarningChanged):
                self._warned.add(resource.id)
            return
        what = f" could not reload {', '.join(notice.rejected)}" if isinstance(notice, ReloadFailed) else ""
        because = f"Resource {resource.name} on {config.node_name(self._node)}{what}: {text.rstrip('.')}"
        if text and allowed(config, event := TellTrouble(node=self._node, because=because)):
            self._waiting.append(event)

    def _update(self, notice: Notice, type_name: str, text: str) -> NoticeUpdate:
        resource, node = notice.resource, self._node
        if isinstance(notice, WarningChanged):
            return SetResourceWarning(resource=resource, node=node, key=notice.key, text=text)
        if isinstance(notice, EventReported):
            return ReportResourceEvent(resource=resource, node=node, text=text, error=notice.error)
        # State must never be rolled back: an operator's command to a host would be undone.
        good = {name: value for name, value in notice.last_good.items() if not is_state(type_name, name)}
        if not good or len(repr((notice.rejected, good))) > VALUES_LENGTH_MAX:
            text = f"it could not reload {', '.join(notice.rejected)}: {text}"
            return ReportResourceEvent(resource=resource, node=node, text=text, error=True)
        return ReportReloadFailure(resource=resource, node=node, reason=text, rejected=notice.rejected, last_good=good)

    def starting(self, resources: Iterable[ResourceId], config: Config) -> None:
        """Clear the warnings of earlier runs of these resources, wherever they ran."""
        for each in resources:
            if each in self._warned or (each in config.resources and config.resources[each].warnings):
                self._warned.discard(each)
                self._waiting.append(SetResourceWarning(resource=each, node=self._node, key="", text=""))

    def proven(self, changes: Mapping[ResourceId, int]) -> None:
        """Queue that resources have run with new values, in as few entries as possible."""
        last = self._waiting[-1] if len(self._waiting) > 1 else None
        if isinstance(last, ResourcesProven) and len(last.changes) < PROVEN_PER_ENTRY_MAX:
            self._waiting[-1] = ResourcesProven(changes={**last.changes, **changes})
        else:
            self._waiting.append(ResourcesProven(changes=changes))

    def settled(self, request: RequestId) -> None:
        """The log has accepted or refused a request."""
        if request == self.request:
            self._waiting.popleft()
            self.request = None
