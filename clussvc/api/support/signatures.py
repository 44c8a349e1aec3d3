"""The declared types of requests at run time, for validating arguments and for generating schemas."""

from __future__ import annotations

import functools
import importlib
import pkgutil
from types import SimpleNamespace
from typing import Any, get_type_hints

from clussvc.api import results
from clussvc.api.requests import Declaration


@functools.cache
def argument_types(declaration: Declaration) -> dict[str, Any]:
    """Return the type of each argument. Unlike :func:`type_hints`, this does not import the result types."""
    function = declaration.function
    annotations = {name: function.__annotations__[name] for name in declaration.parameters}
    return get_type_hints(SimpleNamespace(__annotations__=annotations), function.__globals__)


@functools.cache
def type_hints(declaration: Declaration) -> dict[str, Any]:
    """Return the type of each argument, and that of the result as ``return``."""
    return get_type_hints(declaration.function, localns=_result_types() | declaration.function.__globals__)


@functools.cache
def _result_types() -> dict[str, Any]:
    names: dict[str, Any] = {}
    modules = [module.name for module in pkgutil.iter_modules(results.__path__, f"{results.__name__}.")]
    for module in modules:
        names |= vars(importlib.import_module(module))
    return names
