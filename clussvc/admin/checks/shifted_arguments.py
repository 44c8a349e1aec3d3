"""Detects a change whose request id was forgotten, so that its first argument would be taken for the id.

Most such calls lack an argument or have one of the wrong type. The others are valid in both readings: ``pause(NODE)``
would pause the answering node. Any text has always been a valid id, so only its meaning can tell the two apart.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Sequence
from typing import Final

from clussvc.api.requests import Declaration
from clussvc.model.config import Config
from clussvc.quorum.membership.self_fencing import METHODS_OF_SETTING

_GENERATED: Final = re.compile(r"[0-9a-f]{16}|[0-9a-f]{8}(-[0-9a-f]{4}){3}", re.IGNORECASE)
_HOST_NAME: Final = re.compile(r"([a-z0-9-]+\.){2,}[a-z]+\.?", re.IGNORECASE)
_TYPO_SIMILARITY: Final = 0.8


def looks_like_first_argument(config: Config, declared: Declaration, request: str, rest: Sequence[object]) -> bool:
    """Return whether a request id seems to be what the change is about. ``rest`` are the arguments after it."""
    if rest and rest[0] == request:
        return False  # Both readings act on the same object.
    if declared.object == "Node":
        return _resembles_node(config, request)
    if declared.object == "SelfFence":
        return request in METHODS_OF_SETTING
    if declared.name == "Upkeep.revoke":
        return any(request.casefold() == issued.name.casefold() for issued in config.certificates)
    if declared.name == "Group.create":
        # The new name could be any text, but the node after it would become the name.
        return bool(rest) and not _GENERATED.search(request) and _is_node_name(config, str(rest[0]))
    return config.group_named(request.strip()) is not None or config.resource_named(request.strip()) is not None


def _is_node_name(config: Config, text: str) -> bool:
    return any(node.name.casefold() == text.casefold() for node in config.nodes.values())


def _resembles_node(config: Config, text: str) -> bool:
    """Return whether the text is a node's name, even mistyped or with a domain, its address, or a full host name."""
    nodes = config.nodes.values()
    if _HOST_NAME.fullmatch(text) or any(text in node.addresses for node in nodes):
        return True
    names = [node.name.casefold().partition(".")[0] for node in nodes]
    typed = text.strip().casefold().partition(".")[0]
    # An id such as 'stop-NAME' or 'NAME-17' contains a name on purpose.
    comparable = [name for name in names if abs(len(name) - len(typed)) <= 1]
    return bool(difflib.get_close_matches(typed, comparable, 1, _TYPO_SIMILARITY))
