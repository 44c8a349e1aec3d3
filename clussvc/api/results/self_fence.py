"""Results of the object SelfFence."""

from __future__ import annotations

from typing import TypedDict


class SelfFenceNode(TypedDict):
    node: str
    reachable: bool
    setting: str
    """The setting that the node has acted on."""
    methods: list[str]
    """Any of ``sysrq``, ``watchdog`` and ``command``."""
    watchdog: str
    timeout_s: int
    node_file: bool
    """Whether the methods come from the node configuration file."""
    detail: str
    """Why a method is missing."""


class SelfFenceStatus(TypedDict):
    enabled: bool
    setting: str
    nodes: list[SelfFenceNode]
