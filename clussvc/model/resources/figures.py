"""Figures: measurements of a replica, such as its lag.

They, and the metrics that resources publish, are queried on demand and never enter the Raft log.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final, Literal

from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState

Figures = Mapping[str, int]
"""The measurements of one replica, by name. One that is unknown is absent."""
ClusterFigures = Mapping[tuple[NodeId, ResourceId], Figures]
"""The current figures of each replica, by its node and its instance of the resource."""

NO_FIGURES: Final[ClusterFigures] = MappingProxyType({})
FIGURES_TOPIC: Final = "figures"
FIGURES_AGE_MAX_MS: Final = 5_000
"""Older figures count as unknown."""
METRICS_TOPIC: Final = "metrics"
_RESERVED_LABELS: Final = ("cluster", "group", "resource", "node")


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    """One value of a metric. The constructor raises ValueError for what Prometheus would refuse."""

    name: str
    """The name after ``clussvc_``. It ends in ``_total`` if and only if it is a counter."""
    kind: Literal["gauge", "counter"]
    help: str
    labels: Mapping[str, str]
    value: float

    def __post_init__(self) -> None:
        for name in (self.name, *self.labels):
            if not re.fullmatch(r"[a-z][a-z0-9_]{0,99}", name) or name in _RESERVED_LABELS:
                raise ValueError(f"{name!r} is reserved, or does not consist of a-z, 0-9 and _")
        if self.kind != ("counter" if self.name.endswith("_total") else "gauge"):
            raise ValueError(f"{self.name}: the name of a counter, and of no gauge, ends in _total")
        if not math.isfinite(self.value):
            raise ValueError(f"{self.name}: the value must be a finite number")
        "".join((self.help, *self.labels.values())).encode()  # A lone surrogate would spoil the whole scrape.


def running_on(config: Config, resource: Resource) -> NodeId | None:
    """Return the node whose published metrics count for a resource, or None if it is stopped."""
    is_stopped = resource.state in (ResourceState.OFFLINE, ResourceState.FAILED)
    return None if is_stopped else config.groups[resource.group].owned
