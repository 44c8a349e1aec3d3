"""The jobs of a run, and the node query ``patch``.

Field names and enum values are JSON that other releases read and write, on the wire and in a job's files.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, unique
from typing import Any, Final


@unique
class Action(Enum):
    """The jobs that a run can start on a node, each at most once."""

    CHECK = "check"
    BEFORE = "before"
    UPDATE = "update"
    REBOOT = "reboot"
    RESTART = "restart"
    AFTER = "after"

    @property
    def title(self) -> str:
        """The job's name in a sentence."""
        return _TITLES[self]

    @property
    def stops_service(self) -> bool:
        """Whether the job is done only when the node has rejoined."""
        return self in (Action.REBOOT, Action.RESTART)


_TITLES: Final = {
    Action.CHECK: "check for updates",
    Action.BEFORE: "pre-update hook",
    Action.UPDATE: "update",
    Action.REBOOT: "reboot",
    Action.RESTART: "restart of the cluster service",
    Action.AFTER: "post-update hook",
}


@unique
class JobPhase(Enum):
    """How far a job is."""

    WAITING = "waiting"
    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    INTERRUPTED = "interrupted"


@dataclass(frozen=True, kw_only=True)
class HostQuestion:
    """Asks for the facts about a machine."""

    pending: bool
    details: bool = False
    units: tuple[str, ...] = ()
    """The units that would start a clustered server outside the cluster."""


@dataclass(frozen=True, kw_only=True)
class HostFacts:
    """The answer to a :class:`HostQuestion`. The API returns it as ``PatchHost``."""

    unmanaged: str = ""
    manager: str = ""
    starts_at_boot: bool = False
    pending: list[str] | None = None
    reboot_reason: str = ""
    enabled_units: tuple[str, ...] = ()
    upgrade_unfinished: bool = False
    update_command: str = ""
    """How the package manager would be run, if the pending updates were asked for."""


@dataclass(frozen=True, kw_only=True)
class JobQuestion:
    """Starts a job unless it has been started, and asks for its status."""

    operation: int
    action: Action
    index: int = 0
    """The sender's position in the Raft log, which the transport fills in."""


@dataclass(frozen=True, kw_only=True)
class JobRequest:
    """The file in which the service tells a job's process what to do."""

    action: Action
    command: str = ""
    environment: dict[str, str] = field(default_factory=dict)
    lock_timeout_s: int = 0
    booted_s: float = 0.0
    service: tuple[int | None, ...] = ()
    """The process id and the start time of the service."""
    service_unit: str = ""
    unit: str = ""
    upgrade_unfinished: bool = False
    """The job must not upgrade clussvc."""


@dataclass(frozen=True, kw_only=True)
class JobState:
    """The file in which a job's process records its progress."""

    state: JobPhase = JobPhase.WAITING
    began: bool = False
    """It may have changed the machine."""
    process: tuple[int | None, ...] | None = None
    """The process id and the start time of the job."""
    service: tuple[int | None, ...] | None = None
    boot: str | None = None
    unit: str = ""
    progress: str = ""
    error: str = ""
    pending: int | None = None
    packages: tuple[str, ...] | None = None
    package_count: int = 0
    kept_back: tuple[str, ...] = ()
    kept_back_count: int = 0
    started_units: tuple[str, ...] = ()
    reused: bool = False
    """An earlier run has done the job."""
    reboot_reason: str = ""


@dataclass(frozen=True, kw_only=True)
class JobStatus(JobState):
    """The answer to a :class:`JobQuestion`. The API returns it as ``PatchJob``."""

    silent: str | None = None
    """Why the status is unknown. No other field has a meaning then."""
    output: str = ""
    log: str = ""
    rebooted: bool = False
    restarted: bool = False
    is_member: bool = False
    is_outdated: bool = False


def without_nulls(job: Mapping[str, Any]) -> dict[str, Any]:
    """Remove the unset fields from the JSON of a job. A reply with the key ``silent`` counts as no answer."""
    return {key: value for key, value in job.items() if value is not None}


UNIT_PREFIX: Final = "clussvc-patch-"


def unit_name(operation: int, action: Action) -> str:
    """Return the transient unit of a job."""
    return f"{UNIT_PREFIX}{operation}-{action.value}"
