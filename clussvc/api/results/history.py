"""Events, differences between configurations, and what is concluded from the history and the logs."""

from typing import NotRequired, TypedDict

from clussvc.api.requests import Encoded
from clussvc.api.results.cluster import Simulation
from clussvc.api.results.objects import NodeReply, WithFacts
from clussvc.groups.adoption import Adoption
from clussvc.groups.impact.values import Impact
from clussvc.model.outages.availability import GroupAvailability, MissingPeriod, TimelineRow
from clussvc.model.outages.incidents import NodeIncidents
from clussvc.model.problems import Problem
from clussvc.model.records import ValueChange
from clussvc.model.suggestions import Action

AdoptionPlan = Encoded[Adoption]
ChangedValue = Encoded[ValueChange]
Outages = Encoded[TimelineRow]


class DeclaredSteps(TypedDict, total=False):
    """The commands of a problem's next step, if it has any. They are as in a Problem."""

    next_action: Encoded[Action]
    steps: list[Encoded[Action]]


class FindingRow(DeclaredSteps):
    """A problem, or a check that has passed."""

    level: str
    area: str
    text: str
    remedy: str
    code: str
    kind: str
    object: str
    group: str
    node: str
    cause: str


class EventRow(WithFacts):
    cursor: int
    at_ms: int
    event_id: int
    severity: str
    name: str
    kind: str
    object: str
    node: str
    message: str
    because: str
    who: str
    place: str
    reason: str
    changes: list[ChangedValue]
    undoes: int
    undone_by: NotRequired[int]


class Coverage(TypedDict):
    """The searched periods that the contacted node lacks, and a note about them. Both are absent if there are none."""

    missing: NotRequired[list[Encoded[MissingPeriod]]]
    notes: NotRequired[list[str]]


class Events(Coverage):
    events: list[EventRow]
    cursor: int


class PolledEvents(Events):
    lost: bool
    holds_quorum: bool


class Preview(TypedDict):
    changed: bool
    values: list[ChangedValue]
    notes: list[str]
    what_if: Simulation | None
    impact: Encoded[Impact]


class Difference(TypedDict):
    """A brief difference has only the first three keys."""

    changed: bool
    digest: str
    steps: int
    values: NotRequired[list[ChangedValue]]
    notes: NotRequired[list[str]]
    what_if: NotRequired[Simulation | None]
    impact: NotRequired[Encoded[Impact]]
    brief: NotRequired[bool]
    undone: NotRequired[list[str]]
    undone_count: NotRequired[int]


class Explained(TypedDict):
    kind: str
    parts: list[tuple[str, list[str]]]
    notes: NotRequired[list[str]]
    actions: NotRequired[dict[str, Encoded[Action]]]
    problems: NotRequired[list[Encoded[Problem]]]
    outages: NotRequired[list[Encoded[TimelineRow]]]


class ShutdownCheck(TypedDict):
    safe: bool
    sentences: list[str]


class AvailabilityReport(TypedDict):
    since_ms: int
    until_ms: int
    at_ms: int
    groups: list[Encoded[GroupAvailability]]
    notes: list[str]


class IncidentReport(TypedDict):
    since_ms: int
    until_ms: int
    nodes: list[Encoded[NodeIncidents]]
    notes: list[str]


class ResourceNeeds(TypedDict):
    name: str
    type: str
    state: str
    group: str
    node: str
    needs: list[str]
    disks: list[str]


class LogPage(NodeReply, total=False):
    lines: list[str]
    more: bool
    cursor: str
    newest: bool
    redacted: bool


class ResourceLogLine(TypedDict):
    at_ms: int
    node: str
    resource: str
    kind: str
    text: str


class ResourceLogPage(TypedDict):
    lines: list[ResourceLogLine]
    cursor: str
    more: bool
    missing: dict[str, str]
    at_ms: int
