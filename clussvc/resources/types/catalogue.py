"""Finds resource types by their names: the built-in ones by their modules, others by what installed packages say.

A built-in type is one file here, named as its type is: ``ip_address.py`` holds *IP Address*. A package names its types
in the entry point group ``clussvc.resource_types`` (see the page on writing resources).
"""

from __future__ import annotations

import contextlib
import importlib
import inspect
import pkgutil
import re
from collections.abc import Iterable, Mapping
from functools import cache
from importlib.metadata import EntryPoint, entry_points
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resource_type import TypeDeclaration, problem_with
from clussvc.resources import types
from clussvc.resources.type_info import declaration_of
from clussvc.resources.types.base import Resource, ResourceType

ENTRY_POINT_GROUP: Final = "clussvc.resource_types"


class TypeCatalogue:
    """Finds types by name and makes their instances; what the monitor is given."""

    def find(self, name: str) -> type[ResourceType]:
        """The class of that type. Raises ClusterError: ``type-not-installed``, ``type-broken``."""
        try:
            found = _built_in(name)
            if found is not None:
                return found
            for point in _points():
                if point.name.casefold() == name.casefold():
                    return _checked(name, point.load())
        except ClusterError:
            raise
        except Exception as error:
            raise _broken(name, error) from error
        raise ClusterError(
            "type-not-installed",
            f"the resource type {name!r} is not installed on this node; install the package that brings it",
        )

    def preload(self, names: Iterable[str]) -> None:
        """Import the built-in ones of these ahead. Errors are left to ``find``."""
        for name in names:
            with contextlib.suppress(Exception):
                _built_in(name)

    def create(self, name: str, resource: Resource) -> ResourceType:
        """An instance for ``resource``. Raises what ``find`` raises, and what the constructor does."""
        return self.find(name)(resource)

    def clean(self, name: str, record: Mapping[str, Any]) -> None:
        """Let the type undo what a dead process wrote down."""
        self.find(name).clean(record)


def built_in_declarations() -> tuple[TypeDeclaration, ...]:
    """What the types declare that come with the product, in the order of their names."""
    found = (_type_in(module) for module in _modules())
    declared = (declaration_of(known.info) for known in found if known is not None)
    return tuple(sorted(declared, key=lambda each: each.name.casefold()))


def package_declarations() -> tuple[tuple[TypeDeclaration, ...], Mapping[str, str]]:
    """What the types of installed packages declare, and for those that cannot be used, why not, by their names."""
    declared: list[TypeDeclaration] = []
    troubles: dict[str, str] = {}
    for point in _points():
        package = point.dist.name if point.dist is not None else "an installed package"
        try:
            declaration = declaration_of(_checked(point.name, point.load()).info, package=package)
        except Exception as error:  # noqa: BLE001 -- a package may do anything when it is imported
            broken = error if isinstance(error, ClusterError) else _broken(point.name, error)
            troubles[point.name] = broken.message
            continue
        if declaration.name.casefold() != point.name.casefold():
            troubles[point.name] = f"the package {package} calls it {point.name!r}, and its class {declaration.name!r}"
        elif problem := problem_with(declaration):
            troubles[point.name] = f"the declaration of {point.name!r} in the package {package} is wrong: {problem}"
        else:
            declared.append(declaration)
    return tuple(declared), troubles


@cache
def _modules() -> tuple[str, ...]:
    return tuple(f"{types.__name__}.{module.name}" for module in pkgutil.iter_modules(types.__path__))


def _built_in(name: str) -> type[ResourceType] | None:
    module = f"{types.__name__}.{re.sub('[^a-z0-9]+', '_', name.casefold()).strip('_')}"
    found = _type_in(module) if module in _modules() else None
    return found if found is not None and found.info.name.casefold() == name.casefold() else None


def _type_in(module: str) -> type[ResourceType] | None:
    """The type that has given the module its name; None: the module helps others."""
    for found in vars(importlib.import_module(module)).values():
        if isinstance(found, type) and issubclass(found, ResourceType) and found.__module__ == module:
            info: TypeDeclaration | None = getattr(found, "info", None)
            if info is not None and module.endswith(f".{re.sub('[^a-z0-9]+', '_', info.name.casefold())}"):
                return found
    return None


def _points() -> tuple[EntryPoint, ...]:
    # A package may have been installed while this process runs.
    importlib.invalidate_caches()
    return tuple(entry_points(group=ENTRY_POINT_GROUP))


def _checked(name: str, found: object) -> type[ResourceType]:
    if not (isinstance(found, type) and issubclass(found, ResourceType)):
        raise ClusterError("type-broken", f"the resource type {name!r} is not a subclass of ResourceType")
    if inspect.isabstract(found):
        missing = " and ".join(sorted(found.__abstractmethods__))
        raise ClusterError(
            "type-broken", f"the resource type {name!r} does not define {missing}; add that to its class"
        )
    if not isinstance(getattr(found, "info", None), TypeDeclaration):
        raise ClusterError(
            "type-broken", f"the resource type {name!r} has no declaration; set info = ResourceTypeInfo(...)"
        )
    return found


def _broken(name: str, error: BaseException) -> ClusterError:
    return ClusterError(
        "type-broken", f"the resource type {name!r} cannot be loaded: {type(error).__name__}: {error}"[:1000]
    )
