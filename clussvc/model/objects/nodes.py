"""A node of the cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.networks import Interface
from clussvc.model.outages.interruptions import Interruption
from clussvc.model.resources.resource_type import TypeFault
from clussvc.model.states import NodeState
from clussvc.model.tags import tagged


@tagged("UnmetDuty")
@dataclass(frozen=True, slots=True, kw_only=True)
class UnmetDuty:
    """What a node lacks for an optional duty: a time zone, or programs of one package."""

    resource: ResourceId | None = None
    """None for a duty of the cluster."""
    duty: str
    consequence: str
    programs: tuple[str, ...] = ()
    time_zone: str = ""
    package: str
    """Its name on the node's distribution."""

    @property
    def what(self) -> str:
        """What is missing, to follow "no" in a sentence."""
        return f"time zone {self.time_zone!r}" if self.time_zone else f"program {' or '.join(self.programs)}"

    @property
    def remedy(self) -> str:
        """The remedy, as a clause."""
        if self.time_zone:
            return f"install or update the package {self.package}, or name another zone, such as Europe/Berlin"
        return f"install the package {self.package}"


@dataclass(frozen=True, slots=True, kw_only=True)
class ListenerFault:
    """Why a node cannot serve the web console or the metrics."""

    listener: str
    """The name of a :class:`clussvc.model.properties.listeners.Listener`."""
    cause: str
    remedy: str
    """Both are clauses."""


@tagged("Node")
@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """A cluster member, whether it is up or down."""

    id: NodeId
    name: str
    addresses: tuple[str, ...]
    """Host addresses, one for each heartbeat network, in order of preference."""
    port: int
    """The UDP port for heartbeats, which is also the TCP port for streams."""
    admin_port: int = 0
    """The TCP port for remote administration; 0 if disabled."""
    voter: bool = False
    up: bool = False
    joining: bool = True
    """True until the node is admitted for the first time."""
    paused: bool = False
    incarnation: int = 0
    """Incremented by every admission (rule R2)."""
    boot: int = 0
    """The boot counter of the admitted process."""
    attempt: int = 0
    """The number of the admission request that was granted during that boot."""
    stopping: bool = False
    """The node was asked to stop. It hands over its groups and accepts no new ones."""
    down_because: Text = ""
    evicting: bool = False
    """An administrator is evicting the node. It loses its vote once all up nodes agree on the current voters, and is
    then removed.
    """
    description: str = ""
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    losses: tuple[int, ...] = ()
    """The wall-clock times in ms at which the node failed without a clean stop, as long as they count towards
    quarantine.
    """
    interruptions: tuple[Interruption, ...] = ()
    """Its latest pauses, lease losses and crashes, oldest first."""
    quarantined_until_ms: int = 0
    """The node is not admitted before this wall-clock time because it failed too often; 0 if not quarantined."""
    fence_failure: Text = ""
    """Why the last attempt to fence this incarnation failed. Cleared when it no longer has to be fenced."""
    interfaces: tuple[Interface, ...] = ()
    """This incarnation's latest report on each of its addresses. If empty, all addresses are assumed to work."""
    unsettled: bool = False
    """This incarnation was up when the quorum changed from a majority to a disk, and may still be using leases from the
    majority (docs/decisions/change-of-quorum.md).
    """
    lacking: tuple[str, ...] = ()
    """The case-folded names of the cluster's resource types that are not installed on the node, as last reported."""
    type_faults: Mapping[str, TypeFault] = field(default_factory=dict)
    """The types that are installed but broken or of another version, by case-folded name."""
    drained: tuple[GroupId, ...] = ()
    """The groups that were drained when the node was paused. They move back when it is resumed."""
    withheld: tuple[GroupId, ...] = ()
    """The groups that patching has stopped on the paused node, and that must not return yet."""
    paused_by_patch: bool = False
    """Only patching has paused the node, so patching may resume it."""
    unready: Mapping[ResourceId, Text] = field(default_factory=dict)
    """Why the node could not take over these resources from their owners, as last reported (a missing program, for
    example).
    """
    quorum_trouble: Text = ""
    """Why the node cannot use the quorum disk or the witness, as it last reported; empty if it can."""
    quorum_paths: Text = ""
    """Which of its paths to a multipath quorum disk are lost, and the remedy, as it last reported; empty if none."""
    needed_lease_ms: int = 0
    """The lease that the node last reported it needs under the timing profile ``auto``; 0 before its first report."""
    needed_lease_because: Text = ""
    down_ms: int = 0
    """The wall-clock time at which the node was declared down; 0 while it is up."""
    stopped: bool = False
    """The node is down after a clean stop."""
    limits: tuple[str, ...] = ()
    """The node's capacity as ``name=amount``. A name that is not listed is unlimited."""
    attributes: Mapping[str, str] = field(default_factory=dict)
    """The permanent node attributes, which administrators and OCF agents set."""
    transient_attributes: Mapping[str, str] = field(default_factory=dict)
    """The node attributes with the lifetime ``reboot``. They take precedence over permanent ones of the same name."""
    site: str = ""
    """The common property Site. Read it with :func:`clussvc.model.sites.site_of`, which knows the private one too."""
    fence_pending: bool = False
    """The node is down, and is still to be fenced."""
    fence_ms: int = 0
    """How long its fence devices last took to power it off; 0 if unknown."""
    second_copies: Mapping[ResourceId, Text] = field(default_factory=dict)
    """What the node's probes have found of resources that the cluster runs elsewhere."""
    unfence_failure: Text = ""
    """Why this incarnation could not unfence itself, as it last reported."""
    self_fence_methods: tuple[str, ...] = ()
    """The methods that the node last reported as armed while ``Config.self_fencing`` is on."""
    self_fence_lost: tuple[str, ...] = ()
    """The methods that it has had since self-fencing was last enabled, and lacks now."""
    self_fence_detail: Text = ""
    """Why it lacks a method."""
    replacing: bool = False
    """Its eviction leaves a vacant node with its name and settings."""
    vacant: bool = False
    """It stands for a replaced node, and no machine has joined as it yet."""
    weight: int = 1
    """0 if the node must not vote (NodeWeight). ``voter`` follows when the voters can be changed safely."""
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""
    unmet_duties: tuple[UnmetDuty, ...] = ()
    """What it lacks for optional duties, as last reported."""
    listener_faults: tuple[ListenerFault, ...] = ()
    """Why it cannot serve the web console or the metrics, as last reported."""

    @property
    def state(self) -> NodeState:
        """The state shown to administrators."""
        if self.up:
            return NodeState.PAUSED if self.paused else NodeState.UP
        return NodeState.JOINING if self.joining else NodeState.DOWN
