"""Updates for the cluster as a whole: creation, functional level, properties, join tokens, renaming and undo."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.ids import GroupId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.outages.open_incidents import AlertState
from clussvc.model.quorum import Quorum
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.tags import tagged


@tagged("FoundCluster")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateCluster:
    """Create the cluster and its first node, which is a voter. This is the first update of a cluster's log."""

    name: str
    timing_profile: str
    node_name: str
    addresses: tuple[str, ...]
    port: int
    admin_port: int
    utc_offset_min: int
    group: GroupId
    """The id of the built-in 'Cluster Group'."""
    quorum: Quorum | None = None
    """None means a majority node set."""
    level: int = 0
    """The initial functional level; see :mod:`clussvc.model.levels`. The default is only for stored entries."""
    types: tuple[TypeDeclaration, ...] = ()
    """The built-in resource types of the creating node's release."""
    cluster_address: str = ""
    """The cluster's own address as ADDRESS/PREFIX; see :mod:`clussvc.model.resources.cluster_address`."""
    cluster_interface: str = ""
    time_zone: str = ""


@tagged("SetLevel")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetLevel:
    """Raise the functional level. The proposer has verified that every node's release supports it."""

    level: int
    types: tuple[TypeDeclaration, ...] = ()
    """The built-in resource types of the proposer's release, with the defaults that the new level allows."""


@tagged("SetClusterProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetClusterProperties:
    """Set common and private properties of the cluster."""

    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    quicker: bool = False
    """Allows a faster timing profile. Entries from earlier releases lack this flag, and those releases refused such a
    change.
    """


@tagged("AddJoinToken")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddJoinToken:
    """Allow one node to join until the wall-clock time ``expires_ms``."""

    token: str
    secret_sha256: str
    expires_ms: int
    node_name: str = ""
    at_ms: int = 0


@tagged("Rename")
@dataclass(frozen=True, slots=True, kw_only=True)
class Rename:
    """Rename an object. ``kind`` is cluster, node, group, resource or network. ``id`` is empty for the cluster."""

    kind: str
    id: str
    name: str


@tagged("RecordUndo")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordUndo:
    """Mark the following updates of its batch as the undo of a change. ``partial``: further log entries will follow."""

    event: int
    partial: bool = False


@tagged("ExpectValue")
@dataclass(frozen=True, slots=True, kw_only=True)
class ExpectValue:
    """Change nothing, but be refused unless a value has this digest. It is a precondition of an atomic batch."""

    kind: str
    subject: str
    name: str
    digest: str


@tagged("AdoptDefaults")
@dataclass(frozen=True, slots=True, kw_only=True)
class AdoptDefaults:
    """Give the objects from before an upgrade the defaults of the cluster's functional level."""


@tagged("SetAlertState")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetAlertState:
    """Store what the coordinator has alerted on."""

    state: AlertState
