"""The durability mode of a replicated service and the options of its nodes, as read from properties."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Protocol

from clussvc.model.facts.replicas.exclusions import Delayed, NeverPromoted
from clussvc.model.waits import Waits

LAG_BYTES_MAX: Final = 16 * 1024 * 1024
"""A replica with a larger replication lag is not added to the synchronous set yet, and so cannot be promoted."""
DELAY_MAX_S: Final = 2_147_483
"""The limit of recovery_min_apply_delay."""
STRICT_NODES_MIN: Final = 3
"""With this many nodes that can hold a synchronous replica, an unset ``Strict`` means strict mode."""


class Values(Protocol):
    """Private properties."""

    def get(self, name: str, /) -> object:
        """Return the value, or None."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeOptions:
    """What the properties of the replica resource specify for one node."""

    never_synchronous: bool = False
    never_promoted: bool = False
    delay_s: int = 0

    @classmethod
    def of(cls, values: Values, node: str) -> NodeOptions:
        """Read the options of a node."""
        name = node.casefold()
        return cls(
            never_synchronous=name in node_entries(values, "NeverSynchronous"),
            never_promoted=name in node_entries(values, "NeverPromoted"),
            delay_s=parse_delay(node_entries(values, "Delays").get(name, "")),
        )

    @property
    def promotion_ban(self) -> str:
        """Why the node is not promoted in any mode, as words that follow "the replica on NODE". Empty if it may be."""
        if self.delay_s:
            return Delayed(delay_ms=1_000 * self.delay_s)
        return NeverPromoted() if self.never_promoted else ""


def parse_delay(text: str) -> int:
    """Return a delay in seconds, or 0 if the text is not a valid one."""
    return int(text) if text.isdecimal() and len(text) < 10 and int(text) <= DELAY_MAX_S else 0


def node_list(values: Values, name: str) -> list[str]:
    """Return the items of a list. A script's properties are not declared, so its list is text with commas."""
    value = values.get(name)
    items = value if isinstance(value, tuple | list) else (item.strip('" ') for item in str(value or "").split(","))
    return [str(item) for item in items if item]


def node_entries(values: Values, name: str) -> dict[str, str]:
    """Parse a list of NODE or NODE=VALUE. The keys are case-folded."""
    parts = (item.partition("=") for item in node_list(values, name))
    return {node.strip().casefold(): text.strip() for node, _, text in parts}


def with_default_strict[Value](values: Mapping[str, Value], data_nodes: int) -> dict[str, Value | int]:
    """Return the effective properties of a primary. ``data_nodes`` counts the primary's node too."""
    if values.get("Strict") is not None or values.get("Asynchronous") or data_nodes < STRICT_NODES_MIN:
        return dict(values)
    if int(str(values.get("SynchronousCount") or 0)) >= data_nodes - 1:
        # Such a count means all replicas. With it, strict mode would block commits after the loss of any one node.
        return {**values, "Strict": 1, "SynchronousCount": 0}
    return {**values, "Strict": 1}


@dataclass(frozen=True, slots=True, kw_only=True)
class Durability:
    """The mode that an administrator has chosen, or that applies by default."""

    count: int = 0
    """How many replicas a commit waits for. 0 means all that are in sync."""
    strict: bool = False
    asynchronous: bool = False
    lag_bytes_max: int = LAG_BYTES_MAX
    replica_timeout_ms: int = 0
    """The property ``ReplicaTimeout``; 0 if it is unset."""

    @classmethod
    def of(cls, values: Values) -> Durability:
        """Read the effective properties of a primary resource. Of two that contradict, the safer one wins."""
        count, strict = int(str(values.get("SynchronousCount") or 0)), bool(values.get("Strict"))
        return cls(
            count=count,
            strict=strict,
            asynchronous=bool(values.get("Asynchronous")) and not (count or strict),
            lag_bytes_max=int(str(values.get("MaxLagMB") or 0)) << 20 or LAG_BYTES_MAX,
            replica_timeout_ms=int(str(values.get("ReplicaTimeout") or 0)),
        )

    def stalled_ms(self, waits: Waits) -> int:
        """Return how long a connected replica may acknowledge nothing while writes are outstanding."""
        return self.replica_timeout_ms or waits.replica_ms

    @property
    def minimum(self) -> int:
        """The number of replicas without which no commit is acknowledged."""
        return max(self.count, 1) if self.strict else 0

    @property
    def title(self) -> str:
        """The name of the mode."""
        if self.asynchronous:
            return "asynchronous"
        awaited = f"any {self.count}" if self.count else "waits for the in-sync replicas"
        return f"synchronous ({awaited}{', strict' * self.strict})"

    def read_quorum(self, nodes: frozenset[str]) -> int:
        """Return the read quorum that this mode needs for a synchronous set, which includes the primary."""
        return max(len(nodes) - self.count, 1) if self.count else 1
