"""Shell tab completion: ``cluster --complete -- WORD... PREFIX``.

The shell completion scripts (bash completion, and those for zsh and fish) call it.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Final

from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from cluster_cli.grammar.objects import OBJECT_KEYWORDS, OBJECTS
from cluster_cli.grammar.objects.cluster import CLUSTER

NAMED: Final = {"node": "Node", "group": "Group", "resource": "Resource", "network": "Network", "fence": "Fence"}
GROUP_COMMANDS: Final = ("explain", "validate", "stress")


def candidates(args: Sequence[str], socket_path: str | None) -> list[str]:
    """Return the completions of the last word. Object names come from the local service, if it answers promptly."""
    *before, prefix = [arg.replace("\\", "").replace('"', "").replace("'", "") for arg in args] or [""]
    spec = next((OBJECT_KEYWORDS[arg.casefold()] for arg in before[:2] if arg.casefold() in OBJECT_KEYWORDS), None)
    head, colon, _ = prefix.partition(":")
    if prefix.startswith("/") and colon:
        option = (spec or CLUSTER).option(head[1:])
        kind = option.argument_help.strip("[:").partition("[")[0].rstrip("]").casefold() if option else ""
        found = [f"{head}:{name}" for name in _names(kind, socket_path)]
    elif prefix.startswith("/") or (spec is not None and before[-1].casefold() not in OBJECT_KEYWORDS):
        found = [f"/{each.name}" for each in (spec or CLUSTER).options if not each.windows_only]
    else:
        found = _names("group" if spec.name in GROUP_COMMANDS else spec.name, socket_path) if spec else list(OBJECTS)
    return [each for each in found if each.casefold().startswith(prefix.casefold())]


def _names(kind: str, socket_path: str | None) -> list[str]:
    if kind in NAMED:
        with (
            contextlib.suppress(ClusterError, CommandRefused),
            connect(socket_path=socket_path, call_timeout_s=1) as one,
        ):
            return [each["name"] for each in one.call(NAMED[kind], "status")]
    return []
