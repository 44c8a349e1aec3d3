"""The state of a patch run. :mod:`clussvc.rollouts.patching.operations.stored_state` converts it to and from the
record.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto, unique

from clussvc.model.patching.jobs import Action
from clussvc.model.patching.stored_report import OpenTurn
from clussvc.rollouts.patching.operations.moved_groups import MovedGroups


@unique
class RebootPolicy(Enum):
    """When a patched node reboots."""

    IF_NEEDED = "if-needed"
    ALWAYS = "always"
    NEVER = "never"

    def reboots(self, reason: str) -> bool:
        """Return whether a node reboots that has this reason to, or none."""
        return self is RebootPolicy.ALWAYS or (self is RebootPolicy.IF_NEEDED and bool(reason))


@unique
class Phase(Enum):
    """How far the turn of a node is."""

    CHECKING = auto()
    """The node still serves."""
    SKIPPED = auto()
    """It had nothing to install."""
    DRAINING = auto()
    """Its failover groups are moving, or are on trial at their targets."""
    OUT_OF_SERVICE = auto()
    """They have passed, so its instances may stop and its jobs may run."""
    RESUMED = auto()
    FINISHED = auto()
    """The report has its outcome. Only failbacks remain."""

    @property
    def is_drained(self) -> bool:
        """Whether the node has yet to be returned to service."""
        return self in (Phase.DRAINING, Phase.OUT_OF_SERVICE)

    @property
    def is_final(self) -> bool:
        """Whether the node's outcome is settled."""
        return self in (Phase.SKIPPED, Phase.FINISHED)


@dataclass(frozen=True, kw_only=True)
class Arguments:
    """The arguments of the request that has started the run."""

    settings: Mapping[str, str] = field(default_factory=dict)
    nodes: tuple[str, ...] | None = None
    force: bool = False
    end_ms: int | None = None
    """The end of the window of a scheduled run."""


@dataclass(frozen=True, kw_only=True)
class Limits:
    """The settings of a run, without the text of its commands. The record of a missed window has none."""

    has_command: bool = False
    has_before: bool = False
    has_after: bool = False
    reboot: RebootPolicy = RebootPolicy.NEVER
    update_timeout_s: int = 0
    reboot_timeout_s: int = 0
    health_timeout_s: int = 0


@dataclass(frozen=True, kw_only=True)
class Trial:
    """Groups that were moved or restarted. Any failure after ``since_ms`` stops the run."""

    groups: tuple[str, ...]
    since_ms: int
    except_on: str = ""
    """The node that they are leaving, where failures do not count."""


@dataclass(frozen=True, kw_only=True)
class Turn:
    """The work on the current node."""

    node: str = ""
    """Empty before the first turn."""
    phase: Phase = Phase.CHECKING
    began_ms: int = 0
    doubtful: bool = False
    """The node may be damaged, so a failure must leave it paused."""
    job: Action | None = None
    """A job whose outcome is unknown, or that has failed and may have damaged the node."""
    done: tuple[Action, ...] = ()
    reboot_reason: str = ""
    outdated: bool = False
    """The update has replaced the files of the cluster service."""
    sources: tuple[str, ...] = ()
    """The failover groups that the node had before the drain."""
    returns: tuple[str, ...] = ()
    """The groups and instances that must be online again afterwards."""
    away: Mapping[str, str] = field(default_factory=dict)
    """The groups that may fail back to it, with their owners when it was resumed."""
    resumed_ms: int = 0
    returning: bool = False
    """The clean-up has decided to return it to service."""

    @property
    def is_updated(self) -> bool:
        """Whether the update has succeeded."""
        return Action.UPDATE in self.done

    @property
    def is_changed(self) -> bool:
        """Whether the pre-update hook or the update has succeeded."""
        return self.is_updated or Action.BEFORE in self.done


@dataclass(frozen=True, kw_only=True)
class PatchState:
    """Everything that the next coordinator needs to continue the run."""

    order: tuple[str, ...] = ()
    limits: Limits = field(default_factory=Limits)
    accepted: tuple[str, ...] = ()
    """The :func:`obstacle_key` of each obstacle that ``--force`` has accepted."""
    excused: tuple[str, ...] = ()
    """The groups that were not online at the start."""
    retry: tuple[tuple[str, str], ...] = ()
    """The groups that stopped the previous run, each with its node."""
    continued: Mapping[str, OpenTurn] = field(default_factory=dict)
    """The turns that earlier runs have left open, by node."""
    turn: Turn = field(default_factory=Turn)
    trial: Trial | None = None
    patched: Mapping[str, int] = field(default_factory=dict)
    """The nodes that have passed a trial, with the time from which a failure there stops the run."""
    moved: MovedGroups = field(default_factory=MovedGroups)
    broken: tuple[str, ...] = ()
    """The groups that an earlier step found unhealthy. Only :mod:`clussvc.api.engine.rolling` writes this."""
    failed: tuple[tuple[str, str], ...] | None = None
    """The groups that have stopped this run, each with its node. None until the clean-up has looked."""

    def is_patched(self, node: str) -> bool:
        """Return whether the node has the new software."""
        return node in self.patched or (node == self.turn.node and self.turn.is_updated)


def obstacle_key(code: str, group: str) -> str:
    """Return the key under which ``--force`` accepts an obstacle for the whole run."""
    return f"{code} {group}"
