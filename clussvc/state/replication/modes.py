"""The properties with which administrators choose a durability mode; see :mod:`.durability`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import PropertyInfo

SITE_AND_LAG_PROPERTIES: Final = (
    PropertyInfo(
        name="SameSiteOnly",
        kind="D",
        maximum=1,
        doc="1: commits wait only for replicas in the primary's site. The others are not promoted automatically.",
        reloadable=True,
    ),
    PropertyInfo(
        name="MaxLagMB",
        kind="D",
        minimum=1,
        maximum=10_000_000,
        doc="A replica that lags by more (default 16) does not get in sync. With Asynchronous=1, it also drops out.",
        unit="MiB",
        reloadable=True,
    ),
)
REPLICA_TIMEOUT: Final = PropertyInfo(
    name="ReplicaTimeout",
    kind="D",
    maximum=600_000,
    doc="Milliseconds that commits wait for a connected replica that acknowledges nothing. Unset or 0: 450 ms more than"
    " the stall that the timing profile tolerates, and at least 700 ms.",
    unit="ms",
    reloadable=True,
    level=5,
)
MODE_PROPERTIES: Final = (
    PropertyInfo(
        name="Asynchronous",
        kind="D",
        maximum=1,
        doc="1: commits wait for no replica, and a failover loses the newest ones.",
        reloadable=True,
        level=3,
    ),
    PropertyInfo(
        name="Strict",
        kind="D",
        maximum=1,
        doc="1: commits block while no replica is in sync. If unset, that applies with three or more data nodes.",
        reloadable=True,
        level=3,
    ),
    *(replace(known, level=3) for known in SITE_AND_LAG_PROPERTIES),
    REPLICA_TIMEOUT,
)
"""Properties of the primary resource: ``Strict``, ``Asynchronous``, ``SameSiteOnly``, ``MaxLagMB``,
``ReplicaTimeout``.
"""

NODE_PROPERTIES: Final = (
    PropertyInfo(
        name="NeverSynchronous",
        kind="M",
        doc="Nodes for which no commit waits. They are promoted only with asynchronous replication.",
        reloadable=True,
        refers_to="node",
    ),
    PropertyInfo(
        name="NeverPromoted",
        kind="M",
        doc="Nodes that are not promoted. No commit waits for them.",
        reloadable=True,
        refers_to="node",
    ),
)
"""Properties of the replica resource: ``NeverSynchronous`` and ``NeverPromoted``, two lists of nodes."""


def mode_problems(values: Mapping[str, PropertyValue]) -> list[str]:
    """Return the contradictions among the properties of a primary resource."""
    names = [name for name in ("SynchronousCount", "Strict") if values.get(name) and values.get("Asynchronous")]
    return [f"{name} needs synchronous replication; set either {name}=0 or Asynchronous=0" for name in names]
