"""The boot number of an NLB host, which increases with every start of its process.

Other hosts ignore heartbeats with an older boot number as replays. The time of day alone is not enough: a host that
restarted after its clock was set back by an hour would be ignored for an hour.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final

from clussvc.system.files import write_atomically

BOOT_GAP: Final = 1_000_000
"""Minimum distance between the boot numbers of two successive processes. A running host increments its boot number
whenever it drops its map, but never this many times in one process.
"""


def next_boot_number(directory: Path, resource: str) -> int:
    """Return a number greater than any earlier one of this host on this node, usually the time in milliseconds.

    Raises ClusterError(``write-failed``).
    """
    path = directory / f"nlb-life-{resource}"
    try:
        last = int(path.read_text())
    except OSError, ValueError:
        last = 0
    boot = max(last + BOOT_GAP if last else 0, time.time_ns() // 1_000_000)
    write_atomically(path, str(boot).encode(), mode=0o600)
    return boot
