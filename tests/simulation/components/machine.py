"""Simulated machine: clocks, disk, resource monitors, and a service that may be running, frozen or dead."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field

from clussvc.core.events import Event, InterfacesChanged
from clussvc.core.node import NodeCore
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.peer_progress import PeerProgress
from tests.simulation.components.heartbeats import SimHeartbeats
from tests.simulation.components.local_disk import Disk
from tests.simulation.components.monitors import SimMonitor
from tests.simulation.components.scheduler import MachineClock


@dataclass
class Machine:
    """The state of one machine.

    ``generation`` is incremented when the service process exits, so that events for an earlier process are dropped.
    ``power`` is incremented when the machine loses power.
    """

    id: NodeId
    addresses: tuple[str, ...]
    clock: MachineClock
    disk: Disk
    boots: int = 0
    generation: int = 0
    power: int = 0
    core: NodeCore | None = None
    frozen: bool = False
    """Whether the service process is stopped by a signal."""
    suspended: bool = False
    """Whether the whole machine is suspended, like a paused virtual machine. Its clock keeps running."""
    stalled_until_us: int = -1
    """Until this time the core's thread gets no processor time. The service's other threads keep running."""
    excused_until_us: int = -1
    """After a fault outside the safety assumptions has ended, the monitors have until this time to react."""
    monitors: dict[str, SimMonitor] = field(default_factory=dict)
    started_autonomously: set[ResourceId] = field(default_factory=set)
    occupied: set[str] = field(default_factory=set)
    """The monitors that may run something, as marked in their directories."""
    last_will: tuple[int, bytes] | None = None
    """The incarnation and the datagram that the last monitor sends when the service is dead."""
    peer_progress: PeerProgress = field(default_factory=PeerProgress)
    heartbeats: SimHeartbeats | None = None
    """The service's heartbeats, which continue while the core is stalled."""
    links_down: set[int] = field(default_factory=set)
    """The networks whose cable is unplugged."""
    seen: InterfacesChanged | None = None
    """The last report of the interface watcher."""
    internal: tuple[int, ...] | None = None
    """The networks on which the service sends heartbeats. None means all."""
    inbox: deque[Event] = field(default_factory=deque)
    draining: bool = False
    stored: list[tuple[int, Config]] = field(default_factory=list)
    """The contents of the configuration database, newest last. A crash may lose the newest."""
    reverted: bool = False
    """Whether the disk was reverted to a snapshot and the node has not caught up yet."""
    forked: bool = False
    """Whether the machine has used a private copy of the quorum disk. The checker does not track that history."""
    wiped: bool = False
    """Whether the machine's data were removed after its eviction."""
    tick_us: int = -1
    tick_of: int = -1
    """The time of the next tick and the generation that it is for; -1 if none is scheduled."""
    last_config: Config | None = None
    """The last configuration that the service read. It is kept after the service exits."""

    def __hash__(self) -> int:
        return hash(self.id)

    @property
    def name(self) -> str:
        """The node name: n1, n2, and so on."""
        return f"n{self.id}"

    @property
    def alive(self) -> bool:
        """Whether the service process exists. It may be frozen."""
        return self.core is not None

    @property
    def awake(self) -> bool:
        """Whether the service process runs."""
        return self.core is not None and not self.frozen and not self.suspended

    @property
    def is_member(self) -> bool:
        """Whether the service process exists and regards itself as a member."""
        return self.core is not None and self.core.phase is NodePhase.MEMBER

    # --- ObservedMachine ----------------------------------------------------------------------------------------------

    @property
    def config(self) -> Config | None:
        """The configuration that the service has read from the log."""
        return self.core.config if self.core is not None else self.last_config

    @property
    def excused(self) -> bool:
        """Whether a fault outside the safety assumptions affects the machine or has just ended."""
        return self.forked or self.suspended or self.unwatched or self.excused_until_us > self.clock.world_us

    @property
    def unwatched(self) -> bool:
        """Whether resources run while neither the service nor their monitor does.

        Only a hardware watchdog ends this state, and simulated machines have none.
        """
        for monitor in self.monitors.values():
            if (monitor.frozen or monitor.dead) and monitor.running:
                return not self.awake or self.stalled_until_us > self.clock.world_us
        return False

    @property
    def running(self) -> dict[ResourceId, int]:
        """Return all running resources with their epochs."""
        running: dict[ResourceId, int] = {}
        for monitor in self.monitors.values():
            running |= monitor.running
        return running

    def all_running(self) -> dict[ResourceId, int]:
        """Return those to which the rules R1 to R4 apply. :mod:`tests.simulation.autonomy` checks the others."""
        running = self.running
        for resource in self.started_autonomously:
            running.pop(resource, None)
        return running

    def all_online(self) -> set[ResourceId]:
        return {resource for monitor in self.monitors.values() for resource in monitor.online()}

    @property
    def busy(self) -> set[ResourceId]:
        """The resources with a transition in progress."""
        return {resource for monitor in self.monitors.values() for resource in monitor.busy}
