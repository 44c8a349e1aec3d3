"""Nodes, groups, resources, resource types, networks and fence devices, and their properties."""

from typing import Any, NotRequired, TypedDict

from clussvc.api.requests import Encoded
from clussvc.groups.planning.rolling_restart import RestartStep
from clussvc.groups.reporting.explanations import Explanation
from clussvc.model.problems import Problem
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition

Value = int | str | list[str]
ProblemRow = Encoded[Problem]
Placement = Encoded[Explanation]
RestartStepRow = Encoded[RestartStep]
FromNode = TypedDict("FromNode", {"from": str})
_Classified = TypedDict("_Classified", {"class": str})


class PropertyRow(TypedDict):
    name: str
    kind: str
    read_only: bool
    value: Value
    object: NotRequired[str]


class FactRow(TypedDict):
    """What a text says. A field that quotes another fact is such an object too, with its ``text``."""

    code: str
    fields: dict[str, Any]


class WithFacts(TypedDict):
    facts: NotRequired[dict[str, FactRow]]
    """The facts of the texts in this object, by their key, or by a path such as ``warnings/0``."""


class _Stateful(WithFacts):
    name: str
    state: str
    state_number: int


class NodeRow(_Stateful):
    id: int
    voter: bool
    weight: int
    site: str
    stopping: bool
    drained: int
    incarnation: int
    down_because: str
    addresses: list[str]
    port: int
    admin_port: int
    silent_ms: int | None
    shortcomings: NotRequired[list[str]]
    quorum_warnings: NotRequired[list[str]]
    notes: NotRequired[list[str]]


class NodeAttribute(TypedDict):
    node: str
    name: str
    value: str
    lifetime: str


class NodeReply(TypedDict, total=False):
    """A reply that is passed on from a node. If the node gave none, ``silent`` has the reason."""

    silent: str
    no_reply: bool
    ahead_ms: int
    came_ms: int
    left_ms: int


class NodeSamples(NodeReply):
    node: str
    at_ms: NotRequired[list[int]]
    interval_ms: NotRequired[int]
    cores: NotRequired[int | None]
    usage_percent: NotRequired[dict[str, list[float | None]]]
    round_trip_ms: NotRequired[dict[str, list[float | None]]]
    lag_bytes: NotRequired[dict[str, list[float | None]]]


class StuckGroup(TypedDict):
    group: str
    because: str
    not_ready: NotRequired[bool]


class DrainPlan(TypedDict):
    avoid: dict[str, list[str]]
    stay: list[StuckGroup]
    moves: list[str]
    unchecked: list[str]


class GroupRow(_Stateful):
    """A group, or one of its instances, which have no ``health``."""

    id: str
    node: str
    node_id: int | None
    epoch: int
    persistent: bool
    moving: bool
    moving_to: str | None
    halted: bool
    because: str
    wanted: int
    online: int
    failed: list[str]
    pending: int
    resources: int
    type: str
    instance_of: str | None
    instances: list[GroupRow]
    warnings: NotRequired[list[str]]
    health: NotRequired[str]
    problems: NotRequired[list[ProblemRow]]


class RebalanceMove(TypedDict):
    group: str
    source: str
    target: str
    because: str


class RebalancePlan(TypedDict):
    moves: list[RebalanceMove]
    more: int


class ResourceRow(_Stateful):
    id: str
    group: str
    node: str
    type: str
    detail: str
    persistent: bool
    separate_monitor: bool
    maintenance: bool
    restarts_in_period: int | None
    instance_of: str | None
    instances: list[ResourceRow]
    moving: bool
    implied_dependencies: NotRequired[dict[str, str]]
    alternatives: NotRequired[str]
    disabled: NotRequired[bool]
    warnings: NotRequired[list[str]]
    durability_exceptions: NotRequired[list[str]]
    restart_pending: NotRequired[str]
    reload_failure: NotRequired[str]
    in_step: NotRequired[list[str]]
    copies: NotRequired[list[Encoded[ReplicaStatus]]]
    position: NotRequired[Encoded[WalPosition]]
    read_quorum: NotRequired[int]
    awaited: NotRequired[list[str]]
    newest: NotRequired[list[str]]
    copies_files: NotRequired[bool]
    unproven: NotRequired[list[str]]


class CheckpointRow(TypedDict):
    path: str
    node: str
    bytes: int
    problem: str


class DeclaredProperty(TypedDict):
    name: str
    kind: str
    required: bool
    default: Value | None
    secret: bool
    minimum: int
    maximum: int
    doc: str
    unit: str
    words: NotRequired[dict[str, int]]
    """The words that stand for numbers. A node of the previous release sends none."""
    label: str
    state: str


class TypeRow(_Classified):
    name: str
    description: str
    looks_alive_interval_ms: int
    is_alive_interval_ms: int
    required_dependencies: list[str]
    extensible: bool
    quorum_capable: bool
    version: int
    package: str
    private: list[DeclaredProperty]
    aliases: NotRequired[list[str]]
    suspension: NotRequired[str]


class NetworkRow(_Stateful):
    id: str
    role: int
    role_words: str
    priority: int
    address: str
    mask: str
    subnets: list[str]
    ping_targets: list[str]
    interfaces: int


class InterfaceRow(_Stateful):
    node: str
    network: str
    adapter: str
    address: str
    because: str
    does_not_hear: list[str]


class FenceDeviceRow(TypedDict):
    name: str
    id: str
    node: str
    agent: str
    action: str
    order: int
    timeout_ms: int
    verify: bool
    description: str
    enabled: bool
    usable: bool


class FenceTest(FenceDeviceRow, FromNode):
    problem: str


class FenceParameter(TypedDict):
    name: str
    doc: str
    default: str
    choices: list[str]
    required: bool
    secret: bool


class FenceAgent(TypedDict):
    description: str
    parameters: list[FenceParameter]


class MetricRow(TypedDict):
    node: str
    name: str
    kind: str
    help: str
    labels: dict[str, str]
    value: float
