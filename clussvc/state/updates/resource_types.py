"""Updates for registered resource types, missing types and readiness."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.nodes import ListenerFault, UnmetDuty
from clussvc.model.resources.resource_type import TypeDeclaration, TypeFault
from clussvc.model.tags import tagged


@tagged("RegisterType")
@dataclass(frozen=True, slots=True, kw_only=True)
class RegisterType:
    """Register a resource type, or a newer declaration of a known one."""

    declaration: TypeDeclaration


@tagged("DeleteType")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteType:
    """Unregister an unused resource type. The software on the nodes stays installed."""

    type: str


@tagged("SetTypeProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetTypeProperties:
    """Set properties of a resource type. None resets a common property to its declared value and removes a
    private one.
    """

    type: str
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("ReportLacking")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportMissingTypes:
    """A node reports which of the cluster's resource types it has not installed. Replaces its previous report."""

    node: NodeId
    types: tuple[str, ...]
    faults: Mapping[str, TypeFault] = field(default_factory=dict)


@tagged("ReportUnready")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportUnready:
    """A node reports which resources it could not take over now, and why. Replaces its previous report."""

    node: NodeId
    resources: Mapping[ResourceId, Text]


@tagged("ReportUnmetDuties")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportUnmetDuties:
    """A node reports what it lacks for optional duties. Replaces its previous report."""

    node: NodeId
    unmet: tuple[UnmetDuty, ...]


@tagged("ReportListenerFaults")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportListenerFaults:
    """A node reports why it cannot serve the web console or the metrics. Replaces its previous report."""

    node: NodeId
    faults: tuple[ListenerFault, ...]


@tagged("ReportSecondCopies")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportSecondCopies:
    """A node reports the resources that are active on it outside the cluster. Replaces its previous report."""

    node: NodeId
    resources: Mapping[ResourceId, Text]
