"""The number of a load-balancing host's life, which only ever grows.

The other hosts take what comes from an earlier life for a repetition and do not listen. The time of day alone would not
do: a host that was started anew after the clock had been set back by an hour would not be heard for an hour.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final

from clussvc.linux.files import write_whole

APART: Final = 1_000_000
"""A host counts on by itself when it begins anew; it never gets as far as this in one life."""


def next_life(folder: Path, resource: str) -> int:
    """Greater than in any earlier life of the host on this node, and usually the time in milliseconds.

    Raises ClusterError(``write-failed``).
    """
    path = folder / f"nlb-life-{resource}"
    try:
        last = int(path.read_text())
    except (OSError, ValueError):
        last = 0
    life = max(last + APART if last else 0, time.time_ns() // 1_000_000)
    write_whole(path, str(life).encode(), mode=0o600)
    return life
