"""Tests that the next owner writes only areas that no late write of a recent owner can hit."""

from __future__ import annotations

import itertools

from clussvc.quorum.disk.arbitration import pair_for
from clussvc.quorum.disk.layout import PAIRS, LogLocation, NodeSlot


def test_the_pairs_rotate_for_any_sequence_of_owners():
    """That includes repeated claims by one node, whose slot shows only its last claim."""
    for owners in itertools.product((1, 2, 3), repeat=PAIRS + 2):
        slots, used = {}, []
        for epoch, node in enumerate(owners, 1):
            pair = pair_for(slots)
            assert pair not in used[1 - PAIRS :], (owners, used)
            used.append(pair)
            log = LogLocation(
                disk=1, epoch=epoch, generation=0, area=2 * pair, image_bytes=0, image_crc=0, image_index=0
            )
            slots[node] = NodeSlot(node=node, epoch=epoch, pair=pair, log=log)
