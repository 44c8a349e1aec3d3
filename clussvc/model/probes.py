"""A probe asks a node whether the service of a resource is active there although the cluster did not start it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import PropertyValue, ProviderSpec

PROBE_TOPIC: Final = "probe"
"""The topic of the inquiry between nodes."""


class Evidence(Enum):
    """How much the result of a probe proves."""

    CERTAIN = "certain"
    """The service is active on this node."""
    REPORTED = "reported"
    """A check says so, but it might say so anywhere. It counts only if as many nodes give the opposite answer."""
    CLAIMED = "claimed"
    """The kernel reports a device as busy, but its user is not visible. Nodes that share a kernel all report that."""
    SIMILAR = "similar"
    """Something of the same kind is active, which may be unrelated. It causes a warning only."""
    UNKNOWN = "unknown"
    """The probe failed or did not finish."""
    SKIPPED = "skipped"
    """The cluster itself runs the resource on this node, or the node cannot run it, which validation reports."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Probe:
    """The question about one resource. It carries all values, because the resource may not have been created yet."""

    resource: ResourceId
    name: str
    group_name: str
    type: str
    values: Mapping[str, PropertyValue]
    providers: tuple[ProviderSpec, ...] = ()
    copies: int = 0
    """For a resource whose instances are promoted by another resource, the number of instances; otherwise 0."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Activity:
    """What a probe has found on one node."""

    text: str
    """A clause such as "/dev/sdb is mounted at /mnt"."""
    evidence: Evidence = Evidence.CERTAIN
    replaceable: bool = False
    """If the resource starts on this very node, its monitor stops or adopts the service first."""
