"""Leadership: online means that the copy on this node is promoted.

The copies are the instances of a resource of a parallel group, whose type, script or agent can ``promote`` and
``demote``. This one belongs into an ordinary group, below the address and whatever else needs the leader; so there are
no more leaders than that group has owners.

A copy leads no more when its ``demote`` has succeeded, or when it is gone. So where there is no time to ask, or it does
not obey, it is terminated; it has failed then, and is started again as any copy is.

A copy that is not a candidate is promoted only after ``/forceleader``. The planner avoids such copies, but the scores
in the Raft log are a few seconds old, so the copy is asked again here immediately before its promotion.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import STILL_RUNNING, LocalCopy, Resource, ResourceType, text_property
from clussvc.resources.types.catalogue import TypeCatalogue

LOOK_EVERY_MS: Final = 20
ASK_EVERY_MS: Final = 1_000
"""The pause between queries to a copy that is not a candidate; each one runs its health check."""


class Leadership(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Leadership",
        description="Promotes the copy on its node: a script, an OCF agent or a type that runs in a parallel group.",
        private=(
            PropertyInfo(name="Of", kind="S", required=True, doc="The resource whose copies it leads, by name."),
            PropertyInfo(
                name="CopyTimeout",
                kind="D",
                default=30,
                minimum=1,
                doc="For how many seconds it waits for the copy on its node to come online.",
            ),
        ),
        looks_alive_interval_ms=250,
        leads="Of",
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._copy: LocalCopy | None = None

    def online(self) -> None:
        """Promote it, in a new term: by that the others know that there is somebody new to follow."""
        name, limit_s = text_property(self.resource, "Of"), int(text_property(self.resource, "CopyTimeout") or 30)
        copy = self._wait_for(lambda: self.resource.local_copy(name), limit_s, LOOK_EVERY_MS)
        copies = self.resource.tell_copies(None)
        if self.resource.node_name in copies.nodes:
            # An administrator forced this node. That permits one promotion, so withdraw it first.
            self.resource.tell_copies((), term=copies.term)
        else:
            copy = self._wait_for(lambda: self._candidate(name), limit_s, ASK_EVERY_MS)
        self._copy = copy
        self.resource.remember(copy.remains)
        copy.promote()
        self.resource.remember(copy.remains)

    def _candidate(self, name: str) -> LocalCopy:
        """The local copy, if it may be promoted. Raises ClusterError: ``no-copy``, ``not-a-candidate``."""
        copy = self.resource.local_copy(name)
        if obstacle := copy.promotion_obstacle():
            node = self.resource.node_name
            force = shlex.join(["cluster", "res", self.resource.name, f"/forceleader:{node}"])
            raise ClusterError(
                "not-a-candidate",
                f"the copy of {name!r} on {node} is not a candidate for promotion: {obstacle}."
                f" Bring back a node with current data, or accept the loss of data with: {force}",
            )
        return copy

    def _wait_for(self, find: Callable[[], LocalCopy], limit_s: int, every_ms: int) -> LocalCopy:
        """Retry ``find`` until it succeeds. After the limit, its own error is raised instead of a timeout."""
        try:
            return self.resource.wait_until(find, limit_ms=limit_s * 1000, every_ms=every_ms)
        except ClusterError as error:
            if error.code != "not-in-time":
                raise
        return find()

    def offline(self) -> None:
        """Demote it."""
        if self._copy is not None:
            self._copy.demote()
        self._copy = None
        self.resource.forget()

    def terminate(self) -> None:
        """End it."""
        if (copy := self._copy) is not None:
            try:
                copy.terminate()
            except Exception as error:
                raise ClusterError(STILL_RUNNING, f"the copy that leads cannot be ended: {error}") from error
        self._copy = None
        self.resource.forget()

    def looks_alive(self) -> bool:
        """Whether the copy that was promoted runs; its own polls look at its health."""
        return self._copy is not None and self._copy.runs

    def is_alive(self) -> bool:
        """The same, with the reason."""
        if not self.looks_alive():
            raise ClusterError("no-copy", "the copy that it has promoted has failed or was stopped")
        return True

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """The monitor has died: nobody else may lead before what the copy had made is undone."""
        if record:
            TypeCatalogue().clean(record["type"], record["made"])
