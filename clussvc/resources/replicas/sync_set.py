"""Which copies of a database may follow its leader: the order in which two sets grow and shrink.

A database that replicates itself keeps a set of copies whose confirmation every commit waits for: what it *requires*.
The cluster's log keeps the set of nodes that may lead: what is *agreed*. A commit is lost if a node comes to lead that
lacks it. So one rule holds at every moment, whoever dies at it:

    Whoever is agreed, and does not lead, is required.

Therefore a copy is required first and agreed later, when it has all that was written before it was required; and it is
taken out of the agreed ones first, and required no more afterwards. What was asked of the log and not answered counts
as agreed and as not agreed, whichever is worse.

Pure: the leader's keeper looks at its database, asks :func:`next_step`, does that one thing, and looks again.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId

Names = frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationView:
    """What the leader's database says of its copies, by the names of their nodes."""

    required: Names
    """Every commit waits for all of these. A change has come into force when it is seen here."""
    streaming: Names
    """They receive what is written, and have nearly all of it."""
    caught_up: Names
    """They have everything that was written before ``required`` came into force."""
    lost: Names = frozenset()
    """They have not followed for so long that nobody should wait for them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SetRequired:
    """Tell the database: from now on every commit waits for these, and no others."""

    replicas: Names


@dataclass(frozen=True, slots=True, kw_only=True)
class SetPromotable:
    """Tell the cluster's log: these may lead, and no others."""

    nodes: Names


def next_step(
    primary: str, agreed: Names, proposed: Names | None, seen: ReplicationView
) -> SetRequired | SetPromotable | None:
    """What to do now; None: nothing. ``asked`` is what the log was told without a known outcome."""
    counted = agreed | (proposed or frozenset())
    if missing := counted - {primary} - seen.required:
        # Somebody has changed the settings of the database.
        return SetRequired(replicas=seen.required | missing)
    if proposed is not None:
        return SetPromotable(nodes=proposed)
    if gone := (agreed - {primary}) & seen.lost:
        return SetPromotable(nodes=agreed - gone)
    if needless := (seen.required - agreed) & seen.lost:
        return SetRequired(replicas=seen.required - needless)
    if ready := (seen.required - agreed) & seen.caught_up & seen.streaming:
        return SetPromotable(nodes=agreed | ready)
    if newcomers := seen.streaming - seen.required - seen.lost - {primary}:
        return SetRequired(replicas=seen.required | newcomers)
    return None


def out_of_sync_reason(config: Config, resource: Resource, node: NodeId) -> str | None:
    """Why a node must not lead a resource, in words."""
    if not resource.in_step or node in resource.in_step:
        return None
    able = ", ".join(config.node_name(each) for each in resource.in_step)
    return f"the copy on {config.node_name(node)} may lack commits of {resource.name}; in step is {able}"
