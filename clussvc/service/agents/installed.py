"""The ``agents`` node query, with which the import from Pacemaker finds the nodes that lack an agent."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc.resources.types.ocf.program import find_agent


def answer_agents(question: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return which of the requested OCF agents are not installed on this node."""
    return {"missing": [name for name in question["agents"] if not find_agent(name).is_installed()]}
