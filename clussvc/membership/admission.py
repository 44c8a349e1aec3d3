"""Admission: the phases of a node, from the start of its service to the end.

Pure. :data:`PHASES` is the table: what a phase waits for, what ends it, where that leads, and which rule of
docs/safety.md demands it. Nothing else changes the phase of a node::

  STARTING --monitors clean--> ASKING --NodeUp read, lease unbroken--> MEMBER --asked to stop--> STOPPING --> STOPPED
                                 ^                                       |
                                 +------ monitors clean -- RELEASING <---+ lease lost, or declared down

A *question* is a request for admission. It is open from when the node asks until its lease has a gap, and only an
answer to the open one counts (docs/decisions/admission.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final

from clussvc.membership.regroup import RESTART_GRACE_MS
from clussvc.model.config import Node
from clussvc.model.states import NodePhase

LEFTOVERS_TIMEOUT_MS = RESTART_GRACE_MS
"""How long a new service may take to clean up after an earlier life of it; the others count on this (rule R4)."""

STOP_TIMEOUT_MS = 60_000
"""How long groups may take to leave a node that stops; then they are terminated."""


@unique
class Ending(Enum):
    """What ends a phase."""

    CLEAN = "every monitor runs, and has confirmed that nothing of an earlier incarnation is left"
    UNCLEAN = "a monitor died, or the log told of one more that may have left something"
    ADMITTED = "the log answers the open question"
    OVER = "the lease was lost, the others declared the node down, or it is to let go for another reason"
    HANDED_OVER = "no group is left on a node that is to stop, or the time for that is over"
    ENDED = "the service is to end, and has nothing left to do"


@dataclass(frozen=True, slots=True, kw_only=True)
class Way:
    """Where an ending leads."""

    to: NodePhase
    rule: str = ""
    """What demands it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Phase:
    """One row of the table."""

    waits: str = ""
    """For what, as people read it; ``{monitors}`` and ``{lacks}`` are what keeps the node there now."""
    acts: bool = False
    """Something may run on the node, under its present incarnation and its lease."""
    ways: Mapping[Ending, Way]


_LET_GO: Final = Way(to=NodePhase.RELEASING, rule="R2: without a lease nothing runs; R3: who is declared down is over")
_ASK: Final = Way(to=NodePhase.ASKING, rule="R1: who asks says that nothing of an earlier incarnation runs")
_STOP: Final = Way(to=NodePhase.STOPPED)

PHASES: Final[Mapping[NodePhase, Phase]] = {
    NodePhase.STARTING: Phase(
        waits="it waits for {monitors} to start and to clean up",
        ways={Ending.CLEAN: _ASK, Ending.ENDED: _STOP},
    ),
    NodePhase.ASKING: Phase(
        waits="it waits for {lacks}",
        ways={
            Ending.ADMITTED: Way(
                to=NodePhase.MEMBER, rule="R2: only a NodeUp lets a node act, if no gap lies before it"
            ),
            Ending.UNCLEAN: Way(to=NodePhase.STARTING, rule=_ASK.rule),
            Ending.OVER: _LET_GO,
        },
    ),
    NodePhase.MEMBER: Phase(
        acts=True,
        ways={Ending.OVER: _LET_GO, Ending.HANDED_OVER: Way(to=NodePhase.STOPPING)},
    ),
    NodePhase.RELEASING: Phase(
        waits="it waits until everything is terminated",
        ways={Ending.CLEAN: _ASK, Ending.ENDED: _STOP},
    ),
    NodePhase.STOPPING: Phase(
        acts=True,
        ways={Ending.OVER: _LET_GO, Ending.ENDED: _STOP},
    ),
    NodePhase.STOPPED: Phase(ways={}),
}


class Admission:
    """In which phase one node is, and since what it waits there; times are its own clock."""

    def __init__(self, *, leftovers: bool, now_ms: int) -> None:
        """``leftovers``: an earlier life of the service may have left something running."""
        self.phase = NodePhase.STARTING
        self.acts = PHASES[self.phase].acts
        """Something may run on the node."""
        self.cleans_up = Ending.CLEAN in PHASES[self.phase].ways
        """The node has not confirmed yet that it holds nothing."""
        self.incarnation = 0
        """Under which the node acts, or has acted last."""
        self.question = 0
        """The number of the open one; 0: none is."""
        self.questions = 0
        self.note = "the service is starting"
        """How the node came into its phase."""
        self.stop_wanted = False
        self.until_ms: int | None = now_ms + LEFTOVERS_TIMEOUT_MS if leftovers else None
        """By when the phase has to be over."""
        self.farewell_ms: int | None = None
        """Until when a node that holds nothing any more waits for the others to take note."""

    def situation(self, monitors: list[str], lacks: str, ails: str) -> str:
        """How the node came into its phase and what it waits for there, in words: for these ``monitors``, or what it
        ``lacks`` for a lease. ``ails``: what keeps it from acting."""
        lacks = "the coordinator to admit it" if self.question else lacks
        waits = PHASES[self.phase].waits if monitors or self.phase is not NodePhase.STARTING else ""
        return "; ".join(
            part for part in (self.note, waits.format(monitors=", ".join(monitors), lacks=lacks), ails) if part
        )

    def _end(self, ending: Ending, note: str) -> None:
        way = PHASES[self.phase].ways.get(ending)
        assert way is not None, (self.phase, ending)
        self.phase, self.note, self.question, self.until_ms = way.to, note, 0, None
        self.farewell_ms = None
        self.acts = PHASES[way.to].acts
        self.cleans_up = Ending.CLEAN in PHASES[way.to].ways

    # --- asking (rule R2) -------------------------------------------------------------------------------------------

    def ask(self) -> None:
        """A lease runs, and nothing of an earlier incarnation does."""
        assert self.phase is NodePhase.ASKING
        self.questions += 1
        self.question = self.questions

    @property
    def has_asked(self) -> bool:
        """In this life of the service."""
        return self.questions > 0

    def close_question(self) -> None:
        """The lease had a gap, or is another one: what was asked before must not be answered after it."""
        self.question = 0

    def answered(self, known: Node, boot: int) -> bool:
        """Whether what the log says of this node answers the open question."""
        if self.phase is not NodePhase.ASKING or not self.question:
            return False
        if (known.boot, known.attempt) != (boot, self.question):
            return False
        if not known.up:
            # Admitted and declared down, in entries of which a snapshot brought nothing but their outcome.
            self.close_question()
        return known.up

    def admitted(self, incarnation: int) -> None:
        """The node acts from now on."""
        self._end(Ending.ADMITTED, "")
        self.incarnation = incarnation

    # --- letting go (rules R2 to R4) --------------------------------------------------------------------------------

    def why_over(self, known: Node | None) -> str:
        """Why a member is none any more, by what the log says of it; empty if it is."""
        if self.phase is not NodePhase.MEMBER:
            return ""
        if known is None:
            return "this node was evicted"
        if known.up and known.incarnation == self.incarnation:
            return ""
        return f"the others declared this node down ({known.down_because or 'admitted anew'})"

    def released(self, why: str, until_ms: int) -> None:
        """The incarnation is over; everything has to be terminated until then."""
        self._end(Ending.OVER, f"it terminated its resources because {why}")
        self.until_ms = until_ms

    def overdue(self, now_ms: int) -> str:
        """Why the node may have to be stopped from outside: its time to clean up is over. Said once."""
        if not self.cleans_up or self.until_ms is None or now_ms < self.until_ms:
            return ""
        self.until_ms = None
        if self.phase is NodePhase.STARTING:
            return f"what an earlier life of the service left was not terminated within {LEFTOVERS_TIMEOUT_MS} ms"
        return "resources were not terminated within the release budget"

    def paused(self, until_ms: int) -> None:
        """The service stood still; what the monitors have said meanwhile is heard first, until then."""
        if self.cleans_up and self.until_ms is not None:
            self.until_ms = max(self.until_ms, until_ms)

    def cleaned(self) -> None:
        """Nothing of an earlier incarnation is left."""
        self._end(Ending.CLEAN, self.note if self.incarnation else "")

    def unclean(self) -> None:
        """Only when its monitors have cleaned up can this node say again that it holds nothing."""
        self._end(Ending.UNCLEAN, self.note)

    # --- the end ----------------------------------------------------------------------------------------------------

    def leave(self, now_ms: int) -> bool:
        """A member is to hand its groups over; whether the time for that is over."""
        self.stop_wanted = True
        if self.until_ms is None:
            self.until_ms = now_ms + STOP_TIMEOUT_MS
        return now_ms >= self.until_ms

    def handed_over(self, until_ms: int) -> None:
        """What is left is terminated, until then at the latest."""
        self._end(Ending.HANDED_OVER, "it is being stopped")
        self.until_ms = until_ms

    def ended(self) -> None:
        """The service ends."""
        self._end(Ending.ENDED, self.note)
