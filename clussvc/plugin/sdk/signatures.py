"""Signatures of the optional entry points of types and scripts.

The seven basic entry points (open, online, offline, terminate, looks_alive, is_alive, close) are recognised by name
alone. An existing script or type may have a helper with the same name as an optional entry point. Optional entry points
are therefore recognised only if their parameters have the documented names, in the documented order.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from types import MethodType
from typing import Any, Final

VALUES: Final = "values"
"""The parameter of ``check`` and ``ready``, which run without a resource."""

CHECK_CONFIG: Final = (VALUES, "trial")
"""The parameters of ``check_config``."""

OPTIONAL_METHODS: Final[Mapping[str, tuple[str, ...]]] = {
    "reload": ("changed",),
    "prepare_offline": (),
    "promote": (),
    "demote": (),
    "follow": ("leader",),
    "fitness": (),
    "replication_position": (),
    "has_position": ("position",),
    "replication_problem": (),
    "connection_problem": (),
    "replay_backlog": (),
    "hasten_replay": (),
    "stop_following": (),
    "find_running": (),
    "client_endpoint": (),
}
"""The optional methods of types, with their parameters."""

OPTIONAL_FUNCTIONS: Final[Mapping[str, tuple[str, ...]]] = {
    **{name: ("resource", *parameters) for name, parameters in OPTIONAL_METHODS.items()},
    "promotion_obstacle": ("resource",),
    "observe_replicas": ("resource",),
    "set_commit_rule": ("resource", "rule"),
    "set_acknowledging": ("resource", "acknowledges"),
    "primary_remarks": ("resource",),
    "data_directory": (VALUES,),
    "check": (VALUES,),
    "ready": (VALUES,),
    "claims": (VALUES,),
    "check_config": CHECK_CONFIG,
}
"""The optional functions of scripts, with their parameters."""


@functools.lru_cache(256)
def _method_parameters(function: Callable[..., Any]) -> tuple[str, ...]:
    return tuple(inspect.signature(MethodType(function, object)).parameters)


def has_parameters(function: Callable[..., Any], *parameters: str) -> bool:
    """Return whether the function has exactly these parameters."""
    try:
        if inspect.ismethod(function):
            return _method_parameters(function.__func__) == parameters
        return tuple(inspect.signature(function).parameters) == parameters
    except TypeError, ValueError:
        return False
