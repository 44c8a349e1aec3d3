"""Health reports, with group dependencies, node capacity and the status of databases."""

from typing import NotRequired, TypedDict

from clussvc.api.requests import Encoded
from clussvc.api.results.objects import FromNode, ProblemRow
from clussvc.api.results.operations import OperationRow
from clussvc.api.results.patching import PatchWindow
from clussvc.model.resources.data.locations import DataLocation


class CapacityRow(TypedDict):
    name: str
    limit: int | None
    used: int
    free: int | None


class GroupLocation(TypedDict):
    name: str
    state: str
    node: str


class RelatedGroup(GroupLocation):
    kind: str
    firm: bool
    local: bool


class GroupDependencies(TypedDict):
    providers: list[RelatedGroup]
    dependents: list[RelatedGroup]


class GroupConstraints(GroupDependencies):
    priority: int
    effective_priority: int
    uses: dict[str, int]
    node_conditions: list[str]


class DatabaseServer(TypedDict):
    node: str
    address: str
    role: str
    state: str
    in_sync: bool | None
    timeline: int | None
    lsn: str | None
    receive_lag_bytes: int | None
    receive_lag_ms: int | None
    replay_lag_bytes: int | None
    replay_lag_ms: int | None
    clone_percent: int | None
    version: str | None
    notes: list[str]
    tls: NotRequired[str]


class DatabaseStatus(TypedDict):
    group: str
    replica_group: str
    at_ms: int
    mode: str
    durability: str
    has_backups: bool
    backup_failed: bool | None
    archive_backlog: int | None
    last_backup_s: int | None
    last_full_backup_s: int | None
    archive_backlog_age_s: int | None
    nodes: list[DatabaseServer]


class BackupStatus(TypedDict):
    at_ms: int
    backup_failed: bool | None
    last_backup_s: int | None
    last_full_backup_s: int | None
    archived_s: int | None


class RestoreTestResult(TypedDict):
    outcome: str
    started_s: int
    node: str
    duration_ms: int
    backup: str
    reached_s: int
    reason: str
    retries: bool


class RestoreTestStatus(TypedDict):
    schedule: str
    passed: RestoreTestResult | None
    """The last test that passed."""
    failed: RestoreTestResult | None
    """The last test that failed, until one passes."""
    skipped: RestoreTestResult | None
    """The last test, if it was skipped."""


class _Observed(TypedDict):
    name: str
    node: str
    observed: str
    health: str


class InstanceHealth(_Observed):
    role: str
    in_sync: bool | None
    lag_bytes: int | None
    lag_ms: int | None
    down_node: NotRequired[str]
    """If it has no node: the node that it ran on, which is down."""
    candidate: NotRequired[bool]
    exclusion: NotRequired[str]
    exclusion_label: NotRequired[str]
    """The exclusion in a few words, such as ``never promoted``."""
    progress: NotRequired[str]


class _Managed(_Observed):
    desired: str
    restart_pending: bool
    depends_on: list[str]
    description: NotRequired[str]


class ResourceHealth(_Managed):
    implied_dependencies: NotRequired[dict[str, str]]
    type: str
    type_name: str
    disabled: bool


class CrashLoss(TypedDict):
    loss: str
    """The greatest loss among the known data: a value of ``DataLoss``."""
    kinds: list[str]
    """The kinds of data that have this loss."""


class GroupHealth(_Managed):
    since_ms: int
    parallel: bool
    disabled_resources: list[str]
    addresses: list[str]
    pending_addresses: list[str]
    maintenance: bool
    places: list[str]
    replica_group: str
    instances: list[InstanceHealth]
    nodes_without_replica: list[str]
    awaits_turn: NotRequired[bool]
    """It keeps serving until its turn in a drain or other planned work."""
    restore_test: NotRequired[RestoreTestStatus]
    database: NotRequired[DatabaseStatus]
    backups: NotRequired[BackupStatus]
    crash_loss: NotRequired[CrashLoss]
    """Missing if the cluster knows no data of the group, and for a parallel group."""


class GroupReport(GroupHealth, GroupConstraints):
    problems: list[ProblemRow]
    resources: list[ResourceHealth]
    data: list[Encoded[DataLocation]]


class NodeHealth(TypedDict):
    name: str
    state: str
    health: str
    excluded: bool
    avoided: bool
    addresses: list[str]
    site: str
    groups: int
    capacity: list[CapacityRow]


class LinkRow(FromNode):
    to: str
    heartbeats: str
    connection: str


class QuorumHealth(TypedDict):
    held: bool
    type: str
    votes: int
    total: NotRequired[int]
    needed: int
    tolerates_node_failure: bool


class ClusterReport(TypedDict):
    cluster: str
    answered_by: str
    at_ms: int
    health: str
    headline: str
    quorum: QuorumHealth
    nodes: list[NodeHealth]
    links: list[LinkRow]
    groups: list[GroupHealth]
    group_count: int
    counts: dict[str, int]
    problems: list[ProblemRow]
    problem_count: int
    node_failure_risk: str
    lengthened_lease: str
    operations: list[OperationRow]
    next_patch_window: PatchWindow | None
    due_patch_window: PatchWindow | None
