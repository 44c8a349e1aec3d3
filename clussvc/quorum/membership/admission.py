"""Admission: the state machine of a node's phases, from service start to exit.

:data:`PHASES` lists which triggers end each phase, where they lead, and which rule of docs/safety.md requires that.
Nothing else changes a node's phase::

    STARTING --monitors clean--> ASKING --NodeUp read, lease unbroken--> MEMBER --asked to stop--> STOPPING --> STOPPED
                                   ^                                       |
                                   +------ monitors clean -- RELEASING <---+ lease lost, or declared down

An admission request is *open* from when the node makes it until its lease has a gap. Only an answer to the open request
counts (docs/decisions/membership.md).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final

from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.phases import (
    AwaitsAdmission,
    AwaitsMonitors,
    AwaitsRelease,
    LeftCluster,
    LeftoversOverdue,
    NodeStops,
    ReleaseOverdue,
    ServiceStarting,
)
from clussvc.model.facts.nodes.releasing import DeclaredDown, Evicted
from clussvc.model.objects.nodes import Node
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.regroup import RESTART_GRACE_MS

LEFTOVERS_TIMEOUT_MS = RESTART_GRACE_MS
"""Time for a new service process to clean up after the previous one. The other nodes rely on this limit (rule R4)."""


@unique
class Trigger(Enum):
    """An occurrence that ends a phase."""

    CLEAN = "nothing from an earlier incarnation is left, as each monitor confirms, or the service for a dead one"
    UNCLEAN = "a monitor died, or the log revealed another monitor that may have leftovers"
    ADMITTED = "the log grants the open admission request"
    OVER = "the lease was lost, the node was declared down, or it must release for another reason"
    HANDED_OVER = "no group is left on a stopping node, or the time for handing over has expired"
    ENDED = "the service is stopping and has nothing left to do"


@dataclass(frozen=True, slots=True, kw_only=True)
class Transition:
    """The target of a phase change."""

    to: NodePhase
    rule: str = ""
    """The safety rule that requires this transition."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PhaseSpec:
    """One row of the phase table."""

    acts: bool = False
    """Whether resources may run on the node under its current incarnation and lease."""
    transitions: Mapping[Trigger, Transition]


_TO_RELEASING: Final = Transition(
    to=NodePhase.RELEASING, rule="R2: nothing runs without a lease; R3: being declared down ends the incarnation"
)
_TO_ASKING: Final = Transition(
    to=NodePhase.ASKING, rule="R1: requesting admission asserts that nothing from an earlier incarnation runs"
)
_TO_STOPPED: Final = Transition(to=NodePhase.STOPPED)

PHASES: Final[Mapping[NodePhase, PhaseSpec]] = {
    NodePhase.STARTING: PhaseSpec(
        transitions={Trigger.CLEAN: _TO_ASKING, Trigger.ENDED: _TO_STOPPED},
    ),
    NodePhase.ASKING: PhaseSpec(
        transitions={
            Trigger.ADMITTED: Transition(
                to=NodePhase.MEMBER, rule="R2: only a NodeUp with no lease gap before it makes a node active"
            ),
            Trigger.UNCLEAN: Transition(to=NodePhase.STARTING, rule=_TO_ASKING.rule),
            Trigger.OVER: _TO_RELEASING,
        },
    ),
    NodePhase.MEMBER: PhaseSpec(
        acts=True,
        transitions={Trigger.OVER: _TO_RELEASING, Trigger.HANDED_OVER: Transition(to=NodePhase.STOPPING)},
    ),
    NodePhase.RELEASING: PhaseSpec(
        transitions={Trigger.CLEAN: _TO_ASKING, Trigger.ENDED: _TO_STOPPED},
    ),
    NodePhase.STOPPING: PhaseSpec(
        acts=True,
        transitions={Trigger.OVER: _TO_RELEASING, Trigger.ENDED: _TO_STOPPED},
    ),
    NodePhase.STOPPED: PhaseSpec(transitions={}),
}


class Admission:
    """The current phase of one node and its deadline. Times are on the node's own clock."""

    def __init__(self, *, leftovers: bool, now_ms: int) -> None:
        """``leftovers`` is true if a previous service process may have left resources running."""
        self.phase = NodePhase.STARTING
        self.active = PHASES[self.phase].acts
        """Whether resources may run on the node."""
        self.cleaning_up = Trigger.CLEAN in PHASES[self.phase].transitions
        """Whether the node has yet to confirm that it runs no resources."""
        self.incarnation = 0
        """The current incarnation, or the last one in which the node was active."""
        self.open_request = 0
        """Number of the open admission request; 0 if there is none."""
        self.request_count = 0
        self.note: str = ServiceStarting()
        """Why the node entered its phase."""
        self.stop_wanted = False
        self.until_ms: int | None = now_ms + LEFTOVERS_TIMEOUT_MS if leftovers else None
        """Deadline of the current phase."""

    def describe_wait(self, monitors: list[str], lease_obstacle: Callable[[], Fact]) -> str:
        """Return what the node is waiting for in its phase, if anything. ``monitors`` are those that are not ready."""
        if self.phase is NodePhase.STARTING and monitors:
            return AwaitsMonitors(monitors=tuple(monitors))
        if self.phase is NodePhase.ASKING:
            return AwaitsAdmission() if self.open_request else lease_obstacle()
        return AwaitsRelease() if self.phase is NodePhase.RELEASING else ""

    def _transition(self, trigger: Trigger, note: str) -> None:
        transition = PHASES[self.phase].transitions.get(trigger)
        assert transition is not None, (self.phase, trigger)
        self.phase, self.note, self.open_request, self.until_ms = transition.to, note, 0, None
        self.active = PHASES[transition.to].acts
        self.cleaning_up = Trigger.CLEAN in PHASES[transition.to].transitions

    # --- requesting admission (rule R2) -------------------------------------------------------------------------------

    def request_admission(self) -> None:
        """Open a new request. The lease must be valid, and nothing from an earlier incarnation may be running."""
        assert self.phase is NodePhase.ASKING
        self.request_count += 1
        self.open_request = self.request_count

    @property
    def has_requested(self) -> bool:
        """Whether this service process has ever requested admission."""
        return self.request_count > 0

    def cancel_request(self) -> None:
        """Void the open request, because the lease had a gap or the quorum changed."""
        self.open_request = 0

    def is_granted(self, member: Node, boot: int) -> bool:
        """Return whether the node's entry in the configuration grants the open request."""
        if self.phase is not NodePhase.ASKING or not self.open_request:
            return False
        if (member.boot, member.attempt) != (boot, self.open_request):
            return False
        if not member.up:
            # A snapshot skipped over both the admission and a later NodeDown.
            self.cancel_request()
        return member.up

    def admitted(self, incarnation: int) -> None:
        """Enter MEMBER with the given incarnation."""
        self._transition(Trigger.ADMITTED, "")
        self.incarnation = incarnation

    # --- releasing resources (rules R2 to R4) -------------------------------------------------------------------------

    def membership_end_reason(self, member: Node | None) -> str:
        """Return why the configuration ends this node's membership, or an empty string if it does not."""
        if self.phase is not NodePhase.MEMBER:
            return ""
        if member is None:
            return Evicted()
        if member.up and member.incarnation == self.incarnation:
            return ""
        return DeclaredDown(because=member.down_because)

    def released(self, reason: str, until_ms: int) -> None:
        """End the incarnation. All resources must be suspended or terminated by ``until_ms``."""
        self._transition(Trigger.OVER, LeftCluster(because=reason))
        self.until_ms = until_ms

    def overdue(self, now_ms: int) -> str:
        """Return the reason to self-fence if the clean-up deadline has passed. The reason is returned only once."""
        if not self.cleaning_up or self.until_ms is None or now_ms < self.until_ms:
            return ""
        self.until_ms = None
        if self.phase is NodePhase.STARTING:
            return LeftoversOverdue(limit_ms=LEFTOVERS_TIMEOUT_MS)
        return ReleaseOverdue()

    def paused(self, until_ms: int) -> None:
        """Extend the clean-up deadline after a pause of the process, so that queued monitor reports are
        handled first.
        """
        if self.cleaning_up and self.until_ms is not None:
            self.until_ms = max(self.until_ms, until_ms)

    @property
    def has_fence_deadline(self) -> bool:
        """Whether the node self-fences if resources still run at ``until_ms``."""
        return self.until_ms is not None and (self.cleaning_up or self.phase is NodePhase.STOPPING)

    def discount_pause(self, paused_ms: int) -> None:
        """Postpone that deadline by a time in which the whole machine was paused."""
        if self.until_ms is not None and self.has_fence_deadline:
            self.until_ms += paused_ms

    def cleaned(self) -> None:
        """Record that nothing from an earlier incarnation is left."""
        self._transition(Trigger.CLEAN, self.note if self.incarnation else "")

    def unclean(self) -> None:
        """Return to STARTING: the node cannot claim to run nothing until its monitors have cleaned up."""
        self._transition(Trigger.UNCLEAN, self.note)

    # --- stopping -----------------------------------------------------------------------------------------------------

    def leave(self, now_ms: int, timeout_ms: int, *, progresses: bool = False) -> bool:
        """Start or continue handing over a member's groups. Return whether that has stood still for ``timeout_ms``."""
        self.stop_wanted = True
        if self.until_ms is None or progresses:
            self.until_ms = now_ms + timeout_ms
        return now_ms >= self.until_ms

    def handed_over(self, until_ms: int) -> None:
        """Enter STOPPING. The remaining resources must be terminated by ``until_ms``."""
        self._transition(Trigger.HANDED_OVER, NodeStops())
        self.until_ms = until_ms

    def ended(self) -> None:
        """Enter STOPPED."""
        self._transition(Trigger.ENDED, self.note)
