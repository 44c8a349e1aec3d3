"""Handlers for membership: joining with a token, node addresses, votes and eviction.

Node eviction is the permanent removal of a node, for example to decommission it.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.nodes.events import (
    NodeAdded,
    NodeAddressesChanged,
    NodeEvicted,
    NodeEvicting,
    NodeFileChanged,
    TokenPresented,
)
from clussvc.model.facts.nodes.quorum import (
    VoteChanged,
    VoterIsDown,
    VoterLeaves,
    VotersAgreed,
    VoterWithoutWeight,
    VotesMadeOdd,
)
from clussvc.model.ids import NODES_MAX, NodeId
from clussvc.model.messages import Message
from clussvc.model.objects.credentials import JoinToken
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.quorum import NODE_NUMBER_MAX, QuorumKind
from clussvc.model.reports import (
    Report,
    Severity,
    joins_refused,
    last_node,
    limit_reached,
    node_is_up,
    stale,
    token_refused,
    vote_needed,
    voters_changed,
)
from clussvc.state.apply.cluster import check_endpoints
from clussvc.state.apply.network.networks import check_on_internal_network
from clussvc.state.apply.quorum.change import unsettled_nodes
from clussvc.state.apply.replacement import check_number_left, vacancy_named, with_successor
from clussvc.state.checks.names import check_new_name
from clussvc.state.refusals import quorum_change_unfinished, still_voter
from clussvc.state.resources.unprotected_disks import check_no_fence_awaited, groups_awaiting_fence
from clussvc.state.result import Accepted, Result, event_records, find_node, with_node
from clussvc.state.updates import AdmitNode, EvictNode, RemoveNode, SetNodeAddresses, SetVoter

EVICTED_MAX = 1_024
"""The number of evicted node numbers that are kept. The oldest are dropped."""


def admit_node(config: Config, update: AdmitNode) -> Result:
    """Consume a join token and add the node under the next number, or fill a vacancy. It has no vote yet."""
    token = config.tokens.get(update.token)
    if token is None or token.secret_sha256 != update.secret_sha256:
        # Both cases get the same refusal so that it does not reveal which tokens exist.
        return token_refused(
            Message(
                "it is unknown or has already been used",
            )
        )
    vacancy = vacancy_named(config, update.node_name)
    bad = _token_problem(token, update)
    bad = bad or check_new_name(config, "node", update.node_name, instead_of=vacancy.name if vacancy else "")
    bad = bad or check_endpoints(update.addresses, update.port, update.admin_port)
    bad = bad or check_on_internal_network(config, update.addresses)
    if bad is not None:
        return bad
    if config.quorum.kind is QuorumKind.LOCAL:
        return joins_refused(config.name)
    if vacancy is None and config.quorum.on_disk and config.next_node_id > NODE_NUMBER_MAX:
        return limit_reached("node numbers on a quorum disk", NODE_NUMBER_MAX)
    if vacancy is None and len(config.nodes) >= NODES_MAX:
        return limit_reached("nodes", NODES_MAX)
    node = vacancy or Node(id=NodeId(config.next_node_id), name=update.node_name, addresses=(), port=0)
    node = replace(node, vacant=False, addresses=update.addresses, port=update.port, admin_port=update.admin_port)
    admitted = replace(
        with_node(config, node),
        next_node_id=max(config.next_node_id, node.id + 1),
        tokens={known: other for known, other in config.tokens.items() if known != token.id},
    )
    message = NodeAdded(node=node.name, cluster=config.name, number=node.id)
    because = TokenPresented()
    return Accepted(
        config=admitted,
        records=event_records(
            "node.added", message, kind="node", subject=node.name, because=because, event_id=1007, node=node.name
        ),
    )


def _token_problem(token: JoinToken, update: AdmitNode) -> Report | None:
    if update.at_ms >= token.expires_ms:
        return token_refused("it has expired")
    if token.node_name and token.node_name.casefold() != update.node_name.casefold():
        return token_refused(f"it was made for node {token.node_name}, not for {update.node_name[:64]!r}")
    return None


def set_node_addresses(config: Config, update: SetNodeAddresses) -> Result:
    """Change a node's addresses and ports, and discard its interface report, which was about the old addresses."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    moved = replace(node, addresses=update.addresses, port=update.port, admin_port=update.admin_port)
    if moved == node:
        return Accepted(config=config)
    after = with_node(config, replace(moved, interfaces=()))
    bad = check_endpoints(update.addresses, update.port, update.admin_port) or check_on_internal_network(
        after, update.addresses
    )
    if bad is not None:
        return bad
    message = NodeAddressesChanged(node=node.name, addresses=update.addresses, port=update.port)
    return Accepted(
        config=after,
        records=event_records(
            "node.addresses",
            message,
            kind="node",
            subject=node.name,
            because=NodeFileChanged(),
            node=node.name,
        ),
    )


def set_voter(config: Config, update: SetVoter) -> Result:
    """Add or remove one vote. The update must be based on the current voters, so that old and new majorities
    overlap.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if update.voters_version != config.voters_version:
        return voters_changed()
    if node.voter == update.voter:
        return Accepted(config=config)
    if update.voter and not node.weight:
        return stale(f"the NodeWeight of {node.name} is 0")
    if unsettled := unsettled_nodes(config):
        return quorum_change_unfinished(unsettled)
    if config.witness_open:
        # A majority of the new voters might not overlap with one that the witness has formed.
        return stale("the witness is open; it has to be closed before the voters change")
    if not update.voter and len(config.voters) == 1:
        return last_node(node.name)
    if not update.voter and down_voters_needed(config, node):
        return vote_needed(node.name, down_voters_needed(config, node))
    changed = replace(with_node(config, replace(node, voter=update.voter)), voters_version=config.voters_version + 1)
    message = VoteChanged(node=node.name, has_vote=update.voter, votes=len(changed.voters))
    return Accepted(
        config=changed,
        records=event_records(
            "node.voter",
            message,
            kind="node",
            subject=node.name,
            because=_vote_change_reason(node, update),
            node=node.name,
        ),
    )


def _vote_change_reason(node: Node, update: SetVoter) -> str:
    if update.voter:
        return VotersAgreed()
    if node.evicting or node.stopping:
        return VoterLeaves()
    if not node.weight:
        return VoterWithoutWeight()
    return VotesMadeOdd() if node.up else VoterIsDown()


def down_voters_needed(config: Config, node: Node) -> list[str]:
    """Return the down voters that would be needed for a majority without this node's vote; empty if the vote can be
    spared.

    A node that is marked down may still grant leases, so its vote may be what keeps the quorum.
    """
    if config.quorum.on_disk:
        return []
    left = [config.nodes[voter] for voter in config.voters if voter != node.id]
    down = [voter.name for voter in left if not voter.up]
    return sorted(down) if 2 * (len(left) - len(down)) <= len(left) else []


def evict_node(config: Config, update: EvictNode) -> Result:
    """Mark the node for eviction. The coordinator proposes the remaining steps, because only it knows when that is
    safe.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if len(config.nodes) == 1 or (node.voter and len(config.voters) == 1):
        return last_node(node.name)
    if node.up:
        return node_is_up(node.name, "it cannot be evicted")
    for group in groups_awaiting_fence(config, node.id):
        if refusal := check_no_fence_awaited(config, group):
            return refusal
    if update.replace and node.vacant and not node.evicting:
        return Accepted(config=config)
    if node.evicting and node.replacing == update.replace:
        return Accepted(config=config)
    no_number = check_number_left(config) if update.replace else None
    if no_number is not None:
        return no_number
    if node.voter and down_voters_needed(config, node):
        return vote_needed(node.name, down_voters_needed(config, node))
    message = NodeEvicting(node=node.name, cluster=config.name)
    return Accepted(
        config=with_node(config, replace(node, evicting=True, replacing=update.replace)),
        records=event_records("node.evicting", message, kind="node", subject=node.name, node=node.name),
    )


def remove_node(config: Config, update: RemoveNode) -> Result:
    """Remove an evicted node from the members and from all owner lists. Its number is never reused."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if len(config.nodes) == 1 or (node.voter and len(config.voters) == 1):
        return last_node(node.name)
    if node.up:
        return node_is_up(node.name, "it cannot be evicted")
    if node.voter:
        return still_voter(node.name)
    is_replaced = node.replacing and check_number_left(config) is None
    message = NodeEvicted(node=node.name, cluster=config.name, is_replaced=is_replaced)
    if is_replaced:
        config = with_successor(config, node)
    left = replace(
        config,
        nodes={known: other for known, other in config.nodes.items() if known != node.id},
        groups={known: _group_without(group, node.id) for known, group in config.groups.items()},
        resources={known: _resource_without(resource, node.id) for known, resource in config.resources.items()},
        evicted=(*config.evicted, node.id)[-EVICTED_MAX:],
        fence_devices={known: device for known, device in config.fence_devices.items() if device.node != node.id},
    )
    return Accepted(
        config=left,
        records=event_records(
            "node.evicted",
            message,
            kind="node",
            subject=node.name,
            event_id=1011,
            severity=Severity.WARNING,
            node=node.name,
        ),
    )


def _group_without(group: Group, node: NodeId) -> Group:
    """Remove references to the node: last owner, move target and preferred owners. A down node owns no groups."""
    assert group.released or group.owner != node, "a node that is down owns a group"
    move = group.move
    if group.owner == node:
        group = replace(group, owner=None)
    if move is not None and move.to == node:
        group = replace(group, move=replace(move, to=None))
    if node in group.preferred_owners:
        group = replace(group, preferred_owners=tuple(other for other in group.preferred_owners if other != node))
    return group


def _resource_without(resource: Resource, node: NodeId) -> Resource:
    """Remove the node from the possible owners.

    A list that becomes empty stays empty, because the other nodes were excluded on purpose.
    """
    possible = resource.possible_owners
    if possible is None or node not in possible:
        return resource
    return replace(resource, possible_owners=tuple(other for other in possible if other != node))
