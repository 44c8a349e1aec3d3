"""Imports every module of this package, so that decoding gives each fact its class."""

from __future__ import annotations

import pkgutil
from collections.abc import Mapping
from functools import cache
from importlib import import_module

from clussvc.model import facts
from clussvc.model.facts.fact import DECLARED, Fact


@cache
def declared_facts() -> Mapping[str, type[Fact]]:
    """Return the classes by code. Those of a resource type are included once it has been imported."""
    for module in pkgutil.walk_packages(facts.__path__, f"{facts.__name__}."):
        import_module(module.name)
    return DECLARED
