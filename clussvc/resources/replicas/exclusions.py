"""The replicas of a PostgreSQL database that an administrator keeps out of the synchronous set."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol

from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId

PRIMARY_TYPE: Final = "PostgreSQL Leader"
DELAYED: Final = "is delayed"
DELAY_MAX_S: Final = 2_147_483
"""The limit of recovery_min_apply_delay."""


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
            return f"{DELAYED} by {self.delay_s} s"
        return "is never promoted" if self.never_promoted else ""


def parse_delay(text: str) -> int:
    """Return a delay in seconds, or 0 if the text is not a valid one."""
    return int(text) if text.isdecimal() and len(text) < 10 and int(text) <= DELAY_MAX_S else 0


def node_entries(values: Values, name: str) -> dict[str, str]:
    """Parse a list of NODE or NODE=VALUE. The keys are case-folded."""
    value = values.get(name)
    parts = (str(each).partition("=") for each in (value if isinstance(value, tuple | list) else [value]) if each)
    return {node.strip().casefold(): text.strip() for node, _, text in parts}


def node_options(config: Config, primary: Resource, node: NodeId) -> NodeOptions:
    """Return the options of a node for the database of this primary resource."""
    if config.level < 2 or primary.type != PRIMARY_TYPE:
        return NodeOptions()
    replica = config.resource_named(str(primary.private.get("Of", "")))
    return NodeOptions.of(replica.private if replica else {}, config.node_name(node))


def exclusions(config: Config, primary: Resource) -> dict[NodeId, str]:
    """Return the nodes that are deliberately out of sync, each with words that follow "the replica on NODE"."""
    if primary.type != PRIMARY_TYPE:
        return {}
    limits = [each.possible_owners for each in config.resources_of(primary.group) if each.possible_owners is not None]
    found = {}
    for node in config.nodes:
        options = node_options(config, primary, node)
        if options.promotion_ban:
            found[node] = options.promotion_ban
        elif any(node not in limit for limit in limits):
            found[node] = f"is never promoted, because its node is not a possible owner of {primary.name}"
        elif options.never_synchronous and not primary.private.get("Asynchronous"):
            found[node] = "is never synchronous"
    return found


def missing_strict_replicas(primary: Resource) -> int:
    """Return how many more replicas must be in sync before an online primary in strict mode acknowledges commits."""
    if primary.type != PRIMARY_TYPE or not primary.private.get("Strict") or not primary.in_step:
        return 0
    wanted = primary.private.get("SynchronousCount")
    return max((wanted if isinstance(wanted, int) and wanted else 1) - (len(primary.in_step) - 1), 0)
