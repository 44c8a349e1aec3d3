"""Keeps the commands, operations and jobs of a package to the resources of its own types."""

from __future__ import annotations

from collections.abc import Collection

from clussvc.operations.cluster import Failed
from clussvc.resources.types.manifests import Manifest


def require_own(manifest: Manifest, kind: str, name: str, types: Collection[str]) -> None:
    """Raise Failed if the group or resource, which has these types, has none of the package's.

    A package without types applies to everything, and an empty or unknown group is left to the package.
    """
    if manifest.types and types and not any(map(manifest.has_type, types)):
        wanted = " or ".join(manifest.types)
        message = f"The plug-in {manifest.word!r} does not apply to {kind} {name!r}. Name one with the type {wanted}."
        raise Failed(87, message, "plugin-does-not-apply")
