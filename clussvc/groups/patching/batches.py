"""Divides the drain of a node with many groups into log entries of a bounded size."""

from __future__ import annotations

import math
from typing import Final

from clussvc.groups.planning.constraints.colocation import colocated_set
from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.objects.nodes import Node
from clussvc.state.apply.entry import BATCH_UPDATES_MAX
from clussvc.state.updates import Batch, MoveGroup, WithholdGroups

MOVES_PER_BATCH: Final = 500
MOVES_MAX: Final = BATCH_UPDATES_MAX - 2
"""The limit even for groups that must move together. The entry also pauses the node and saves the operation."""


def batch_count(config: Config, node: Node) -> int:
    """Return how many batches are enough for all groups of the node."""
    return max(1, math.ceil(len(config.groups_owned_by(node.id)) / MOVES_PER_BATCH))


def first_batch(config: Config, node: Node, whole: Batch) -> Batch:
    """Return the first moves of one phase of a drain. Colocated groups stay in one batch."""
    moves = [update for update in whole.updates if isinstance(update, MoveGroup)]
    if len(moves) <= MOVES_PER_BATCH:
        return whole
    outlook = Outlook(config)
    chosen: set[GroupId] = set()
    for move in moves[:MOVES_PER_BATCH]:
        if move.group not in chosen:
            chosen.add(move.group)
            chosen.update(member.id for member in colocated_set(outlook, config.groups[move.group]))
    first = [move for move in moves if move.group in chosen][:MOVES_MAX]
    stopped = [move.group for move in first if move.to is None]
    withheld = tuple(dict.fromkeys([*node.withheld, *stopped]))
    return Batch(updates=(WithholdGroups(node=node.id, groups=withheld), *first))
