"""Updates for networks and the interface reports of nodes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.ids import NetworkId, NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.networks import Interface
from clussvc.model.tags import tagged


@tagged("SetNetworkProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNetworkProperties:
    """Set common and private properties; None removes or resets. Refused if nodes could no longer reach each other."""

    network: NetworkId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetNetworkPriorities")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNetworkPriorities:
    """Set the order of the internal networks, all of which must be listed."""

    networks: tuple[NetworkId, ...]


@tagged("ReportInterfaces")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportInterfaces:
    """A node reports the state of all its addresses whenever it changes."""

    node: NodeId
    incarnation: int
    interfaces: tuple[Interface, ...]
    silent_ms: int = 0
    """The time since the last heartbeat of the peers that are newly reported as silent. It only dates events."""
    restored_ms: int = 0
    """The time since the end of the faults that are no longer reported. It only dates events."""
