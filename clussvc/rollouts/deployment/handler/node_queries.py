"""What a deployment asks the nodes. :mod:`clussvc.service.queries.node_query` answers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc.admin.typed_queries import NodeTopic
from clussvc.model.facts.fact import Text

ProposedResource = tuple[str, Mapping[str, Any]]
"""The name of a type, and private properties that are not stored yet."""


@dataclass(frozen=True, slots=True)
class PreflightQuestion:
    """Could these resources start?"""

    resources: Mapping[str, list[ProposedResource]]
    """By node name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PreflightAnswer:
    """Both lists have one item for each resource of the question."""

    problems: list[tuple[Text, ...]]
    unexamined: list[tuple[str, ...]]
    """The paths that come with the group, such as those on its disk."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckQuestion:
    """Do these resources pass their checks now? A repeated ``ticket`` asks for the result of the same attempt."""

    ticket: str
    resources: Mapping[str, list[str]]
    """Resource ids, by node name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckAnswer:
    """The failed checks by resource id, and whether any attempt has yet to end."""

    problems: Mapping[str, str] = field(default_factory=dict)
    pending: bool = False


PREFLIGHT: Final = NodeTopic("preflight", PreflightQuestion, PreflightAnswer)
CHECK_NOW: Final = NodeTopic("check-now", CheckQuestion, CheckAnswer)
