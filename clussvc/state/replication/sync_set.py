"""Synchronous replica set: the safe order in which replicas are added and removed.

A replicated database has a set of replicas whose acknowledgement every commit waits for: the *required* set
(``synchronous_standby_names`` in PostgreSQL). The replicated log has the set of nodes that may be promoted: the
*agreed* set. A commit is lost if a node that lacks it is promoted. One invariant must therefore hold whenever a node
fails:

    Every node in the agreed set, other than the primary, is in the required set.

A replica is therefore added to the required set first, and to the agreed set only once it has everything that was
written before it became required. It is removed from the agreed set first and from the required set afterwards. While
the outcome of a proposal is unknown, each step must be safe whether or not it was committed.

:mod:`.durability` builds the other durability modes on these steps.

This module is pure. The primary's manager polls its database, calls :func:`next_step`, performs that one step, and
polls again.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.messages import Message
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.clone_state import primary_attribute
from clussvc.model.resources.switchover import PrimaryRecord, decode_record
from clussvc.model.states import ResourceState

Names = frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationView:
    """The state of the replicas as the primary's database reports it, by node name."""

    required: Names
    """Replicas that every commit waits for. A change has taken effect once it shows here."""
    streaming: Names
    """Replicas that receive new writes and have nearly all of them."""
    caught_up: Names
    """Replicas that have everything written before ``required`` took effect."""
    lost: Names = frozenset()
    """Replicas that have not replicated for so long that commits should stop waiting for them."""
    lagging: Names = frozenset()
    """Replicas whose last known position is beyond the lag limit."""
    on_probation: Names = frozenset()
    """Streaming replicas that have yet to show that commits can wait for them (see :mod:`.probation`)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SetRequired:
    """Step for the database: make every commit wait for exactly these replicas."""

    replicas: Names


@dataclass(frozen=True, slots=True, kw_only=True)
class SetPromotable:
    """Step for the replicated log: allow exactly these nodes to be promoted."""

    nodes: Names


def next_step(
    primary: str, agreed: Names, proposed: Names | None, view: ReplicationView
) -> SetRequired | SetPromotable | None:
    """Return the next step, or None if there is nothing to do. ``proposed`` is a proposal without a known outcome."""
    counted = agreed | (proposed or frozenset())
    if missing := counted - {primary} - view.required:
        # The database's settings were changed from outside.
        return SetRequired(replicas=view.required | missing)
    if proposed is not None:
        return SetPromotable(nodes=proposed)
    if gone := (agreed - {primary}) & view.lost:
        return SetPromotable(nodes=agreed - gone)
    if needless := (view.required - agreed) & view.lost:
        return SetRequired(replicas=view.required - needless)
    if ready := (view.required - agreed) & view.caught_up & view.streaming:
        return SetPromotable(nodes=agreed | ready)
    if newcomers := view.streaming - view.required - view.lost - {primary}:
        return SetRequired(replicas=view.required | newcomers)
    return None


def last_primary(config: Config, primary: Resource) -> tuple[NodeId | None, PrimaryRecord | None]:
    """Return the last node on which a Leadership resource with a synchronous set accepted commits, and its record."""
    name = primary_attribute(primary.id)
    last_node, last = None, None
    for node in config.nodes.values():
        record = decode_record(node.attributes[name], PrimaryRecord) if name in node.attributes else None
        if record is not None and (last is None or record.term > last.term):
            last_node, last = node.id, record
    return last_node, last


def keeps_sync_set(config: Config, primary: Resource) -> bool:
    """Return whether the primary has a synchronous set, has had one, or has announced its first one."""
    name = primary_attribute(primary.id)
    return bool(primary.in_step) or any(name in node.attributes for node in config.nodes.values())


def is_spare(config: Config, primary: Resource, node: NodeId) -> bool:
    """Return whether the node's replica keeps up with a running primary that can take no further acknowledger.

    It may be the target of a move. The primary adds it to the set once it has the final position.
    """
    source, record = last_primary(config, primary)
    if source is None or record is None or source != config.groups[primary.group].owned:
        return False
    is_serving = primary.state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING) and config.nodes[source].up
    return is_serving and record.term == primary.term and config.node_name(node) in record.spares


def keeps_up(config: Config, primary: Resource, node: NodeId | None) -> bool:
    """Return whether the node is in sync or a spare."""
    return node is not None and bool(primary.in_step) and (node in primary.in_step or is_spare(config, primary, node))


def out_of_sync_reason(config: Config, resource: Resource, node: NodeId) -> str | None:
    """Return why a node must not become the primary, or None.

    A replica that is outside the synchronous set, for example because of replication lag, is not promoted
    automatically (compare Patroni's ``maximum_lag_on_failover``).
    """
    if not resource.in_step or keeps_up(config, resource, node):
        return None
    able = ", ".join(config.node_name(each) for each in resource.in_step)
    return Message(
        "the replica on {node} may lack commits of {resource}; in sync: {able}",
        node=config.node_name(node),
        resource=resource.name,
        able=able,
    )
