"""Interface of the replicated log for simulated services. It has three implementations:

* :mod:`tests.simulation.logs.raft` is the real PySyncObj with the real guard and journal.
* :mod:`tests.simulation.logs.disk` is the real quorum disk log, on a simulated shared disk.
* :mod:`tests.simulation.logs.model` is a plain list, for large clusters and for speed.
"""

from __future__ import annotations

from typing import Protocol

from clussvc.core.actions import AddLogMember, Propose, RemoveLogMember, SeekQuorumDisk
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report
from clussvc.model.settings import Timing
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.state.updates import Proposal
from tests.simulation.components.machine import Machine


class LogModel(Protocol):
    """The log of a whole cluster."""

    @property
    def entries(self) -> list[tuple[Proposal, Config | None, Report | None]]:
        """Every entry that any machine has applied, in order from index 1, with the configuration after it."""

    def boot(self, machine: Machine, *, members: frozenset[NodeId], joining: bool) -> None:
        """Open the log for the service on this machine."""

    def stop(self, machine: Machine) -> None:
        """Close the log because the service on this machine has exited."""

    def propose(self, machine: Machine, action: Propose) -> None:
        """Submit a proposal."""

    def change_members(self, machine: Machine, action: AddLogMember | RemoveLogMember) -> None:
        """Add or remove a member of the log."""

    def set_timing(self, machine: Machine, timing: Timing) -> None:
        """Switch to another timing."""

    def contest(self, machine: Machine, action: SeekQuorumDisk) -> None:
        """Start or stop competing for the quorum disk."""

    def give_back(self, machine: Machine) -> None:
        """Release the quorum disk."""

    def use_decision(self, machine: Machine, decision: WitnessDecision) -> None:
        """Apply a decision of the witness."""

    def deliver(self, sender: NodeId, receiver: NodeId, frame: bytes) -> None:
        """Deliver a frame that arrived on a stream."""

    def link_changed(self, node: NodeId, other: NodeId, up: bool) -> None:
        """Report that a node's connection to another went up or down."""

    def erase(self, machine: Machine) -> None:
        """Erase the machine's log, as when it is reinstalled."""

    def resign(self, machine: Machine, successor: NodeId | None) -> None:
        """Step down as the leader."""

    def forget_leader(self, machine: Machine, node: NodeId) -> None:
        """Stop treating this node as the leader."""

    def thawed(self, machine: Machine) -> None:
        """Continue after the service was frozen."""

    def network_changed(self) -> None:
        """React to links that were cut or healed."""

    def leader(self) -> NodeId | None:
        """Return the leader, or None if no node is certainly the leader."""
