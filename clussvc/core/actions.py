"""Actions: the outputs of :meth:`clussvc.core.node.NodeCore.handle`, which the service performs in order.

An action that a single core component produces is defined next to that component and re-exported here.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.groups.resources.monitor_session import CommandMonitor as CommandMonitor
from clussvc.groups.resources.monitor_session import StartMonitor as StartMonitor
from clussvc.groups.resources.monitor_session import StopMonitor as StopMonitor
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.quorum import Quorum
from clussvc.model.records import Record
from clussvc.model.settings import Timing
from clussvc.model.voting.witness import Witness
from clussvc.quorum.membership.fencing import FenceOrder
from clussvc.quorum.membership.heartbeat_sender import SendHeartbeats as SendHeartbeats
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import QueryWitness
from clussvc.state.proposals import Propose as Propose
from clussvc.state.proposals import Reply as Reply


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerAddress:
    """Name and network addresses of a peer."""

    name: str
    addresses: tuple[str, ...]
    port: int


@dataclass(frozen=True, slots=True, kw_only=True)
class SetPeers:
    """Replace the set of peers that connections and heartbeats go to."""

    peers: Mapping[NodeId, PeerAddress]
    internal: tuple[int, ...] | None = None
    """Positions of the addresses on internal networks, in the order in which the replicated log prefers them.
    Heartbeats use only these. None means all addresses, and is used until the networks are known.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class PingNetworks:
    """Set the ping targets of each network, by address position. One must reply for the network to count as working."""

    targets: Mapping[int, tuple[str, ...]]


@dataclass(frozen=True, slots=True, kw_only=True)
class SeekQuorumDisk:
    """Start or stop polling the quorum disk in order to take it over.

    ``wanted`` is true while this node receives no lease grants from an owner of the disk.
    """

    wanted: bool
    client_networks: int
    """Number of client networks that work on this node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReleaseQuorumDisk:
    """Release the quorum disk. This node runs no resources and grants no more leases."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UseQuorum:
    """Apply new quorum settings that keep the current replicated log."""

    quorum: Quorum


@dataclass(frozen=True, slots=True, kw_only=True)
class SwitchLog:
    """Switch to the replicated log of another quorum (docs/decisions/change-of-quorum.md).

    All later proposals go to the new log.
    """

    quorum: Quorum
    index: int
    config: Config
    """The state that the new log starts from on this node: the state after the old log's last update, or a
    later one.
    """
    initial_snapshot: bytes
    """Raft snapshot from another node with which this node starts its Raft log. If empty, the log starts from ``index``
    and ``config``.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class SendQuorumChange:
    """Send the current quorum and this node's state to a node that still uses an old replicated log."""

    node: NodeId
    index: int
    config: Config
    newcomer: bool = False
    """The node uses, or is about to use, the current log but may not know its leader, so it needs the member list."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UseTiming:
    """Apply a new timing profile to the replicated log and the resource monitors."""

    timing: Timing


@dataclass(frozen=True, slots=True, kw_only=True)
class PrepareLastWill:
    """Prepare this boot's last will: a message that this incarnation has ended and runs no resources.

    It may be sent only after the service process has exited and every monitor has terminated all resources. The last
    monitor then sends it (docs/decisions/membership.md).
    """

    incarnation: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ForgetLeader:
    """Stop waiting for the known Raft leader, because its process has certainly exited."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class ResignLeadership:
    """Step down as the Raft leader. The ``successor``, if there is one, stands for election before the others."""

    successor: NodeId | None


@dataclass(frozen=True, slots=True, kw_only=True)
class SendPadding:
    """Send each of these peers a meaningless message that needs full-sized packets. A wrong MTU then shows."""

    peers: tuple[NodeId, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class AddLogMember:
    """Add a member to the replicated log. Repeated until LeadershipChanged lists the member."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoveLogMember:
    """Remove a member from the replicated log."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class UseWitnessDecision:
    """Pass the witness's decision to the Raft log, which applies it while the witness's virtual voter is a member."""

    decision: WitnessDecision


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchWitness:
    """Check this witness periodically (None: stop checking). Each change of the result produces a WitnessChecked."""

    witness: Witness | None


@dataclass(frozen=True, slots=True, kw_only=True)
class PingWitness:
    """Ping the host of this witness, if it has one (None: stop). Each change of the result produces a WitnessPinged."""

    witness: Witness | None


@dataclass(frozen=True, slots=True, kw_only=True)
class LogRecord:
    """Write a record to this node's service log. It is not replicated."""

    record: Record


@dataclass(frozen=True, slots=True, kw_only=True)
class FenceSelf:
    """Self-fence by every configured method: a resource may still be running after the release budget has expired."""

    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class UnfenceSelf:
    """Switch on those of this node's own devices that need unfencing. The result arrives as UnfenceFinished."""

    devices: tuple[FenceDevice, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class FenceNode:
    """Power off another node through its fence devices. The result arrives as FenceFinished with the same ticket."""

    order: FenceOrder


@dataclass(frozen=True, slots=True, kw_only=True)
class StopService:
    """Exit the service process. All resources have been handed over or terminated."""

    reason: str


Action = (
    SetPeers
    | PingNetworks
    | SendHeartbeats
    | SeekQuorumDisk
    | ReleaseQuorumDisk
    | UseTiming
    | UseQuorum
    | SwitchLog
    | SendQuorumChange
    | PrepareLastWill
    | ForgetLeader
    | SendPadding
    | ResignLeadership
    | Propose
    | AddLogMember
    | RemoveLogMember
    | QueryWitness
    | UseWitnessDecision
    | WatchWitness
    | PingWitness
    | StartMonitor
    | StopMonitor
    | CommandMonitor
    | Reply
    | LogRecord
    | FenceSelf
    | FenceNode
    | UnfenceSelf
    | StopService
)
