"""Updates for node states: up, down, fenced, paused and stopping (rules R2 and R3)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.outages.interruptions import Interruption
from clussvc.model.tags import tagged


@tagged("NodeUp")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeUp:
    """Admit a new incarnation of a node. This releases all groups of the old one (rule R2)."""

    node: NodeId
    incarnation: int
    """The incarnation before this admission, as a precondition."""
    boot: int
    attempt: int
    because: Text = ""


@tagged("NodeDown")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDown:
    """Declare a node down because a majority of the voters has missed its heartbeats for long enough (rule R3).

    With ``stopped``, the node itself has reported that it released all groups and is exiting.
    """

    node: NodeId
    incarnation: int
    voters_version: int
    because: Text
    stopped: bool = False
    silent: bool = False
    """The node is only silent and may return, so its groups wait for their FailoverDelay."""
    fence: bool = False
    """The node has not reported that it runs nothing, so it is still to be fenced, and unprotected disks wait."""
    waits_ms: Mapping[GroupId, int] = field(default_factory=dict)
    """The waits of its groups with ``FailoverDelay=measured``."""


@tagged("EndWaits")
@dataclass(frozen=True, slots=True, kw_only=True)
class EndWaits:
    """A node that is down has shown that it will not resume its groups, so they stop waiting for it."""

    node: NodeId
    incarnation: int


@tagged("NodeFenced")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFenced:
    """A fence device has powered off the node since this incarnation was seen up, so no timeout is needed."""

    node: NodeId
    incarnation: int
    because: Text
    duration_ms: int = 0
    """How long the device took."""


@tagged("FencingFailed")
@dataclass(frozen=True, slots=True, kw_only=True)
class FencingFailed:
    """No fence device could power off the node. Stored for the event history and for status queries."""

    node: NodeId
    incarnation: int
    because: Text


@tagged("ConfirmNodeDown")
@dataclass(frozen=True, slots=True, kw_only=True)
class ConfirmNodeDown:
    """Declare a node down immediately, because an administrator has verified that it is powered off."""

    node: NodeId


@tagged("NodeSettled")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettled:
    """The node has confirmed that it relies on the quorum disk alone and has no lease from a majority left."""

    node: NodeId
    incarnation: int
    settling_version: int
    """Identifies the quorum change."""


@tagged("TellTrouble")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportNodeFault:
    """A fault that keeps a node from acting or makes it unreachable, as the coordinator sees it. This only adds an
    event.
    """

    node: NodeId
    because: Text


@tagged("ReportNodeOutage")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportNodeOutage:
    """A node reports the outage that its admission has just ended."""

    node: NodeId
    incarnation: int
    """The new incarnation, as a precondition."""
    because: Text
    began_ms: int
    """The node's last sign of life, on its wall clock."""
    duration_ms: int
    uncertainty_ms: int = 0
    """How much later the outage may have begun."""
    planned: bool = False
    whole_cluster: bool = False
    """No other node remained a member in the meantime."""


@tagged("ClearQuarantine")
@dataclass(frozen=True, slots=True, kw_only=True)
class ClearQuarantine:
    """End a node's quarantine and reset its failure count."""

    node: NodeId


@tagged("PauseNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class PauseNode:
    """Pause a node. It keeps its groups and accepts no new ones."""

    node: NodeId
    drained: tuple[GroupId, ...] = ()
    """The groups that are being drained from the node. They move back when it is resumed."""


@tagged("WithholdGroups")
@dataclass(frozen=True, slots=True, kw_only=True)
class WithholdGroups:
    """Pause a node for patching, and keep exactly these groups from returning to it once they have left it."""

    node: NodeId
    groups: tuple[GroupId, ...] = ()


@tagged("ResumeNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResumeNode:
    """Resume a paused node."""

    node: NodeId


@tagged("StopNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class StopNode:
    """Hand over the node's groups, then stop its service."""

    node: NodeId


@tagged("SetNodeProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNodeProperties:
    """Set common and private properties of a node."""

    node: NodeId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetNodeAttributes")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNodeAttributes:
    """Set permanent or transient attributes of a node. None deletes an attribute."""

    node: NodeId
    values: Mapping[str, str | None]
    transient: bool = False
    by_agent: bool = False
    """Agents may write in every monitor action, so their changes cause no events."""


@tagged("ReportInterruption")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportInterruption:
    """A node adds a pause, lease loss or crash that has ended to its record."""

    node: NodeId
    interruption: Interruption


@tagged("ClearInterruptions")
@dataclass(frozen=True, slots=True, kw_only=True)
class ClearInterruptions:
    """Forget a node's interruptions. An administrator's request also forgets those that count against no node."""

    node: NodeId
    expired_ms: int = 0
    """Set by the coordinator, as a precondition: the time of the last interruption in the series that has ended."""
