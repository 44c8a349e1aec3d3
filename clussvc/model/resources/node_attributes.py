"""Node attributes: their limits, and which of them apply to a node."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from clussvc.model.objects.nodes import Node

ATTRIBUTES_MAX: Final = 256
"""The number of attributes of one node with the same lifetime."""
NAME_LENGTH_MAX: Final = 128
VALUE_LENGTH_MAX: Final = 1_024
TOTAL_LENGTH_MAX: Final = 32_768
"""The length of all names and values of one node with the same lifetime."""
SCORE_PREFIX: Final = "master-"
"""Followed by an agent's instance name, this names the attribute with its promotion score, as in Pacemaker."""
INTERNAL_PREFIX: Final = "#clone-"
"""Starts the attributes through which the instances of a clone exchange roles and notifications."""

_NAME: Final = re.compile(r"[A-Za-z0-9_#][A-Za-z0-9_.:#@-]*")


def attribute_problem(name: str, value: str | None) -> str:
    """Return why the attribute cannot be stored, or an empty string."""
    if len(name) > NAME_LENGTH_MAX or not _NAME.fullmatch(name):
        return (
            f"{name[:NAME_LENGTH_MAX]!a} is not a valid attribute name. Use up to {NAME_LENGTH_MAX} ASCII letters, "
            "digits, '_' and '#', and after the first also '.', ':', '@' or '-'."
        )
    if value is not None and (len(value) > VALUE_LENGTH_MAX or re.search(r"[\x00-\x1f\x7f]", value)):
        return f"The value of the attribute {name} must be one line of at most {VALUE_LENGTH_MAX} characters."
    return ""


def attributes_of(node: Node, *, transient: bool) -> Mapping[str, str]:
    """Return the attributes with one lifetime. A node that is down has no transient ones, even if it may resume."""
    if transient:
        return node.transient_attributes if node.up else {}
    return node.attributes


def configured_attributes(node: Node) -> dict[str, str]:
    """Return the permanent attributes that are configuration. An old export must not bring back promotion scores."""
    state = SCORE_PREFIX, INTERNAL_PREFIX
    return {name: value for name, value in node.attributes.items() if not name.startswith(state)}
