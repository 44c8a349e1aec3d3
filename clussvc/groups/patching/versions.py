"""Compares the package versions of the nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from clussvc.model.patching.inventory import Inventory


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionDifference:
    """The packages in which two nodes differ, each as "name (version and other version)". Fields are JSON keys."""

    node: str
    other: str
    packages: tuple[str, ...]


class _Package(NamedTuple):
    node: str
    name: str
    version: str
    origin: Hashable
    """Packages of one name and origin should have the same version."""


def installed_differences(inventories: Mapping[str, Inventory]) -> list[VersionDifference]:
    """Return where nodes of one platform have different versions. A package that a node lacks is no difference."""
    return _differences(
        _Package(node, name, version, inventory.platform)
        for node, inventory in inventories.items()
        for name, version in inventory.installed.items()
    )


def planned_differences(inventories: Mapping[str, Inventory]) -> list[VersionDifference]:
    """Return the differences that the updates would create, except for packages that a node keeps back."""
    return _differences(package for node, inventory in inventories.items() for package in _planned(node, inventory))


def _planned(node: str, inventory: Inventory) -> Iterator[_Package]:
    updates = inventory.updates
    if updates is None:
        return
    kept_back = set(updates.kept_back)
    for name, version in inventory.installed.items():
        if name not in kept_back:
            yield _Package(node, name, updates.versions.get(name, version), (inventory.platform, version))


def _differences(packages: Iterable[_Package]) -> list[VersionDifference]:
    references: dict[Hashable, _Package] = {}
    by_pair: dict[tuple[str, str], list[str]] = defaultdict(list)
    for package in packages:
        first = references.setdefault((package.name, package.origin), package)
        if first.version != package.version:
            by_pair[package.node, first.node].append(f"{package.name} ({package.version} and {first.version})")
    return [
        VersionDifference(node=node, other=other, packages=tuple(sorted(texts)))
        for (node, other), texts in by_pair.items()
    ]
