"""Reading a time range of this node's service log, for the merged log of all nodes.

Log collection (``cluster log``) calls this on every node.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final

from clussvc.model.service_log.lines import stamp

_CURSOR: Final = re.compile(r" cursor=(\d+)(?: happened=\S+)?$")
_NOTABLE: Final = re.compile(r"\S+ (warning|error|critical|info +(service\.st|node\.admitted|admin\.refused))")


def read_log(path: Path, since_ms: int, until_ms: int, cursors: Collection[int] | None = None) -> Iterator[str]:
    """Yield the lines in a time range. With ``cursors``, yield only these cluster events and the node's own notable
    lines.
    """
    first, last = stamp(since_ms), stamp(until_ms)
    for file in (path.with_name(f"{path.name}.1"), path):
        with contextlib.suppress(FileNotFoundError), file.open(errors="replace", encoding="utf-8") as lines:
            for line in lines:
                if first <= line[: len(first)] <= last and (cursors is None or _wanted(line, cursors)):
                    yield line.rstrip("\n")


def _wanted(line: str, cursors: Collection[int]) -> bool:
    event = _CURSOR.search(line[-80:])
    return int(event[1]) in cursors if event else bool(_NOTABLE.match(line))
