"""Which functions are entry points. The first seven are known by their names alone.

A script or a type may have a function of its own that is called like an entry point which came later. So those count
only when their parameters bear the names that are documented, in their order.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from typing import Any, Final

VALUES: Final = "values"
"""The parameter of the questions that concern no running resource: ``check`` and ``ready``."""

CHECK_CONFIG: Final = (VALUES, "trial")
"""The parameters of ``check_config``."""

LATER: Final[Mapping[str, tuple[str, ...]]] = {
    "reload": ("changed",),
    "prepare_offline": (),
    "promote": (),
    "demote": (),
    "follow": ("leader",),
    "fitness": (),
    "find_running": (),
}
"""Methods of types and their parameters."""

LATER_FUNCTIONS: Final[Mapping[str, tuple[str, ...]]] = {
    **{name: ("resource", *parameters) for name, parameters in LATER.items()},
    "check": (VALUES,),
    "ready": (VALUES,),
    "check_config": CHECK_CONFIG,
}
"""Functions of scripts."""


def takes(function: Callable[..., Any], *parameters: str) -> bool:
    """Whether the function has exactly these parameters."""
    try:
        return tuple(inspect.signature(function).parameters) == parameters
    except (TypeError, ValueError):
        return False
