"""Probes: check whether a resource's service is active on a node although the cluster did not start it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import PropertyValue, ProviderSpec

PROBE_TOPIC: Final = "probe"
"""The topic of the inquiry between nodes."""
TAKEOVER_GUIDE: Final = "the manual's guide to migrating from Pacemaker"


class Evidence(Enum):
    """How much the result of a probe proves."""

    CERTAIN = "certain"
    """The service is active on this node."""
    REPORTED = "reported"
    """A check reports the service as active, but might do so on any node. This counts only if at least as many other
    nodes report it as inactive.
    """
    CLAIMED = "claimed"
    """The kernel reports a device as busy, but the process that uses it is not visible. All nodes that share a kernel
    get this result.
    """
    SIMILAR = "similar"
    """Something of the same kind is active, which may be unrelated. It causes a warning only."""
    UNKNOWN = "unknown"
    """The probe failed or did not finish."""
    SKIPPED = "skipped"
    """The cluster itself runs the resource on this node, or the node cannot run it, which validation reports."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceProbe:
    """A request to probe one resource. It carries all values, because the resource may not have been created yet."""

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
    """The result of a probe on one node."""

    text: str
    """A clause such as "/dev/sdb is mounted at /mnt"."""
    evidence: Evidence = Evidence.CERTAIN
    replaceable: bool = False
    """If the resource starts on this very node, its monitor stops or adopts the service first."""
    promoted: bool = False
    """The service is a replica in the primary role."""


MANAGED: Final = Activity(text="the cluster runs it", evidence=Evidence.SKIPPED)
"""The answer for a resource that is not probed, because the cluster has started it on that node."""
