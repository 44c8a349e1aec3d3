"""What may follow on a command line, for the completion of shells: ``cluster --complete -- WORD... BEGUN``."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Final

from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from cluster_cli.objects import CLUSTER, OBJECT_WORDS, OBJECTS

NAMED: Final = {"node": "Node", "group": "Group", "resource": "Resource", "network": "Network", "fence": "Fence"}
OF_GROUPS: Final = ("explain", "validate", "stress")


def candidates(words: Sequence[str], socket_path: str | None) -> list[str]:
    """Whole words for the last one. Names are asked of this machine's service, if that answers at once."""
    *before, begun = [word.replace("\\", "").replace('"', "").replace("'", "") for word in words] or [""]
    spec = next((OBJECT_WORDS[word.casefold()] for word in before[:2] if word.casefold() in OBJECT_WORDS), None)
    head, colon, _ = begun.partition(":")
    if begun.startswith("/") and colon:
        option = (spec or CLUSTER).option(head[1:])
        kind = option.shown.strip("[:").partition("[")[0].rstrip("]").casefold() if option else ""
        found = [f"{head}:{name}" for name in _names(kind, socket_path)]
    elif begun.startswith("/") or (spec is not None and before[-1].casefold() not in OBJECT_WORDS):
        found = [f"/{each.name}" for each in (spec or CLUSTER).options if not each.idle]
    else:
        found = _names("group" if spec.name in OF_GROUPS else spec.name, socket_path) if spec else list(OBJECTS)
    return [each for each in found if each.casefold().startswith(begun.casefold())]


def _names(kind: str, socket_path: str | None) -> list[str]:
    if kind in NAMED:
        with (
            contextlib.suppress(ClusterError, CommandRefused),
            connect(socket_path=socket_path, call_timeout_s=1) as one,
        ):
            return [each["name"] for each in one.call(NAMED[kind], "status")]
    return []
