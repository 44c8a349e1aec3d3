"""A device that powers a node off."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.ids import FenceDeviceId, NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.tags import tagged


@tagged("FenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class FenceDevice:
    """A fence device (STONITH): an agent from the fence-agents collection, with the parameters to power off
    one node.
    """

    id: FenceDeviceId
    name: str
    node: NodeId
    """The node that the device powers off."""
    agent: str
    """The program name (``fence_ipmilan``) or its absolute path."""
    action: str = "reboot"
    """``off`` leaves the node powered off. ``reboot`` powers it on again once it is known to be off."""
    order: int = 100
    """The fencing level. Levels are tried in ascending order, and all devices of a level must succeed."""
    timeout_ms: int = 20_000
    """The timeout for one run of the agent."""
    enabled: bool = True
    """A disabled device is never used to fence a node."""
    verify: bool = True
    """Fencing succeeds only when the agent's ``status`` action confirms that the node is off."""
    description: str = ""
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    """The agent's parameters, named as in its metadata."""
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""
