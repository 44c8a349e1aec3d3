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
class Seen:
    """What the leader's database says of its copies, by the names of their nodes."""

    required: Names
    """Every commit waits for all of these. A change has come into force when it is seen here."""
    following: Names
    """They receive what is written, and have nearly all of it."""
    complete: Names
    """They have everything that was written before ``required`` came into force."""
    lost: Names = frozenset()
    """They have not followed for so long that nobody should wait for them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Require:
    """Tell the database: from now on every commit waits for these, and no others."""

    copies: Names


@dataclass(frozen=True, slots=True, kw_only=True)
class Agree:
    """Tell the cluster's log: these may lead, and no others."""

    nodes: Names


def next_step(leader: str, agreed: Names, asked: Names | None, seen: Seen) -> Require | Agree | None:
    """What to do now; None: nothing. ``asked`` is what the log was told without a known outcome."""
    counted = agreed | (asked or frozenset())
    if missing := counted - {leader} - seen.required:
        # Somebody has changed the settings of the database.
        return Require(copies=seen.required | missing)
    if asked is not None:
        return Agree(nodes=asked)
    if gone := (agreed - {leader}) & seen.lost:
        return Agree(nodes=agreed - gone)
    if needless := (seen.required - agreed) & seen.lost:
        return Require(copies=seen.required - needless)
    if ready := (seen.required - agreed) & seen.complete & seen.following:
        return Agree(nodes=agreed | ready)
    if newcomers := seen.following - seen.required - seen.lost - {leader}:
        return Require(copies=seen.required | newcomers)
    return None


def out_of_step(config: Config, resource: Resource, node: NodeId) -> str | None:
    """Why a node must not lead a resource, in words."""
    if not resource.in_step or node in resource.in_step:
        return None
    able = ", ".join(config.node_name(each) for each in resource.in_step)
    return f"the copy on {config.node_name(node)} may lack commits of {resource.name}; in step is {able}"
