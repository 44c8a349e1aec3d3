"""Results of the object Patch."""

from __future__ import annotations

from typing import Literal, NotRequired, TypedDict

from clussvc.api.requests import Encoded
from clussvc.groups.patching.checks import Obstacle
from clussvc.groups.patching.failures import GroupFailure
from clussvc.groups.patching.versions import VersionDifference
from clussvc.model.patching.stored_report import OpenTurn

PatchObstacle = Encoded[Obstacle]
PatchFailure = Encoded[GroupFailure]
PatchDifference = Encoded[VersionDifference]
PatchOpenTurn = Encoded[OpenTurn]


class PatchMove(TypedDict):
    """The move of a running failover group."""

    group: str
    source: str
    target: str


class PatchedNode(TypedDict):
    """What a run has done to one node. ``packages`` may be shortened; ``package_count`` is exact."""

    node: str
    outcome: Literal["not started", "running", "patched", "up to date", "failed", "cancelled"]
    package_count: int
    packages: list[str]
    rebooted: bool
    reboot_started: bool
    duration_s: int
    moves: list[PatchMove]
    notes: list[str]


class PatchReport(TypedDict):
    """One run. ``groups`` has the final node of each group that was moved, and ``output`` the last lines of the job
    that failed. If it is ``shortened``, these and the lists of packages and moves may be incomplete.
    """

    operation: int
    status: str
    author: str
    started_ms: int
    ended_ms: int
    progress: str
    nodes: list[PatchedNode]
    groups: dict[str, str]
    error: str
    remedy: str
    output: str
    shortened: NotRequired[bool]


class PatchWindow(TypedDict):
    """A window of the schedule. The texts are in its time zone."""

    start_ms: int
    end_ms: int
    start: str
    end: str


class PatchContinuation(TypedDict):
    """What is left of a cancelled or failed run: the nodes that neither it nor a later run has finished.

    ``settings`` are its overrides, or null if they were not kept, because they are too long or hold a secret.
    """

    operation: int
    nodes: list[str]
    settings: dict[str, str] | None


class PatchStatus(TypedDict):
    """The settings with their defaults, the schedule's next window, and the latest run. ``due_window`` has opened and
    has not had its run, and ``obstacle`` is why. ``continuation`` is the latest run that can be continued.
    """

    settings: dict[str, str]
    next_window: PatchWindow | None
    due_window: PatchWindow | None
    obstacle: str
    last_run: PatchReport | None
    continuation: NotRequired[PatchContinuation | None]


class PatchHost(TypedDict, total=False):
    """What a node reports about its machine. ``unmanaged`` is why it refuses updates and reboots, and ``pending``
    has the updates in its package lists, which are not refreshed for this. ``enabled_units`` start clustered servers at
    boot. With ``upgrade_unfinished``, the cluster is below the newest functional level of the node's release.
    """

    silent: str
    unmanaged: str
    manager: str
    starts_at_boot: bool
    pending: list[str] | None
    reboot_reason: str
    enabled_units: list[str]
    upgrade_unfinished: bool
    update_command: str


class PlannedNode(TypedDict):
    """The turn of one node. ``left_over`` is true if an earlier run has left it out of service.

    Unless there was time to have it ``simulated``, it has no moves and may lack obstacles.
    """

    node: str
    state: str
    left_over: bool
    host: PatchHost
    obstacles: list[PatchObstacle]
    moves: list[PatchMove]
    stops: list[str]
    simulated: bool


class PatchLimits(TypedDict):
    """The settings of a run, without the text of its commands."""

    has_command: bool
    has_before: bool
    has_after: bool
    reboot: str
    update_timeout_s: int
    reboot_timeout_s: int
    health_timeout_s: int


class PatchCommand(TypedDict):
    """A command that a run executes as root on these nodes."""

    purpose: Literal["before", "update", "after"]
    command: str
    nodes: list[str]


class PatchOutlook(TypedDict):
    """The nodes in their order, and the node on which each group that moves would end up.

    ``failed_before`` has each group that stopped the previous run, with its node. ``open_turns`` would be continued.
    """

    limits: PatchLimits
    not_online: list[str]
    failed_before: list[list[str]]
    task_warnings: list[str]
    open_turns: list[PatchOpenTurn]
    nodes: list[PlannedNode]
    commands: list[PatchCommand]
    groups: dict[str, str]


class PatchNodeState(TypedDict):
    """A node during a run. ``problem`` is why it or the given groups have not recovered yet.

    ``owners`` has the node of each running failover group. ``failover_groups`` and ``instances`` should be online on
    this node, and ``online`` are those that are. ``withheld`` are stopped until the run lets them return.
    ``failed_ms`` is the time of the latest failure in the cluster. ``batches`` is how often ``hand_over`` or
    ``stop_rest`` must be sent to reach all groups.
    """

    at_ms: int
    failed_ms: int
    may_fail_back: list[str]
    paused: bool
    paused_by_patch: bool
    left_over: bool
    failover_groups: list[str]
    instances: list[str]
    online: list[str]
    withheld: list[str]
    owners: dict[str, str]
    problem: str
    batches: NotRequired[int]


class PatchReadiness(TypedDict):
    """The resources that a node could not run, each with the reason. ``silent`` is why the node did not answer."""

    silent: str
    unready: dict[str, str]


class PatchJob(TypedDict, total=False):
    """The state of a job. ``began`` is true once it may have changed the machine. ``rebooted`` and ``restarted`` tell
    whether the machine and the service have started anew since the job did.
    """

    silent: str
    state: Literal["waiting", "running", "succeeded", "failed", "interrupted"]
    progress: str
    error: str
    began: bool
    output: str
    unit: str
    log: str
    rebooted: bool
    restarted: bool
    is_member: bool
    is_outdated: bool
    pending: int | None
    packages: list[str]
    package_count: int
    kept_back: list[str]
    kept_back_count: int
    started_units: list[str]
    reused: bool
    reboot_reason: str
