"""Updates for fence devices (STONITH) and their events."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from clussvc.model.facts.fact import Text
from clussvc.model.ids import FenceDeviceId, NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.tags import tagged


@tagged("CreateFenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateFenceDevice:
    """Create a fence device for a node."""

    device: FenceDeviceId
    name: str
    node: NodeId
    agent: str
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("DeleteFenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteFenceDevice:
    """Delete a fence device."""

    device: FenceDeviceId


@tagged("SetFenceDeviceProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetFenceDeviceProperties:
    """Set common properties and agent parameters; None removes or resets."""

    device: FenceDeviceId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


FenceStep = Literal["requested", "off", "off-failed", "on", "on-failed"]


@tagged("NoteFencing")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordFencing:
    """A fence device is about to switch a node's power, or has tried to. This only adds an event."""

    node: NodeId
    device: str
    step: FenceStep
    because: Text


@tagged("CancelFencing")
@dataclass(frozen=True, slots=True, kw_only=True)
class CancelFencing:
    """A node that is down has reported that it runs nothing, so it no longer has to be fenced."""

    node: NodeId
    incarnation: int


@tagged("ReportUnfencing")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportUnfencing:
    """A member reports why it cannot unfence itself, or with an empty ``failure`` that the problem is over."""

    node: NodeId
    incarnation: int
    failure: Text


@tagged("SetSelfFencing")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetSelfFencing:
    """Turn self-fencing on for all nodes, or off with an empty ``setting``."""

    setting: str


@tagged("ReportSelfFencing")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportSelfFencing:
    """A node reports the methods that it has armed for a setting, and why it lacks others."""

    node: NodeId
    setting: str
    methods: tuple[str, ...]
    detail: Text
