"""Which areas the next owner writes: those that no late write of a recent owner can meet."""

from __future__ import annotations

import itertools

from clussvc.quorum_disk.arbitration import pair_for
from clussvc.quorum_disk.layout import PAIRS, LogPlace, Slot


def test_every_pair_has_its_turn_whoever_owns_the_disk():
    """Also when one node claims it again and again, whose slot shows only its last claim."""
    for owners in itertools.product((1, 2, 3), repeat=PAIRS + 2):
        slots, used = {}, []
        for epoch, node in enumerate(owners, 1):
            pair = pair_for(slots)
            assert pair not in used[1 - PAIRS :], (owners, used)
            used.append(pair)
            log = LogPlace(disk=1, epoch=epoch, generation=0, area=2 * pair, image_bytes=0, image_crc=0, image_index=0)
            slots[node] = Slot(node=node, epoch=epoch, pair=pair, log=log)
