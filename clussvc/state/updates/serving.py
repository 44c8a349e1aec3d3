"""The update by which an owner reports that a group does not serve although its resources are online."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.tags import tagged


@dataclass(frozen=True, slots=True, kw_only=True)
class ServingGap:
    """A period in which a group did not serve. The ages count back from the proposal, on the owner's steady clock.

    Report a gap when it begins and again when it ends, or only once it has ended. A repetition is harmless.
    """

    group: GroupId
    cause: Text
    key: str = ""
    """Tells apart the gaps of one group that are open at the same time. The default is the code of the cause."""
    earliest_ago_ms: int
    latest_ago_ms: int
    """It began between these two ages. Downtime counts from the earlier one, unless ``began_ago_ms`` is given."""
    began_ago_ms: int | None = None
    ended_ago_ms: int | None = None
    """None while it lasts. An open gap also ends when the owner releases the group."""
    earliest_end_ago_ms: int | None = None
    """The group may have served again as early as this."""
    certain: bool = True
    """False if clients may have been served all the time."""
    planned: bool = False


@tagged("ReportServing")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportServing:
    """A node reports gaps in the service of groups. An open gap is ignored unless this incarnation owns the group."""

    node: NodeId
    incarnation: int
    gaps: tuple[ServingGap, ...]
