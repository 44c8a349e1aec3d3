"""Standby cluster: all replicas follow an external primary or its WAL archive, and none is promoted."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.types.base import Properties


def is_standby_cluster(values: Mapping[str, PropertyValue] | Properties) -> bool:
    """Return whether these properties of a replica describe a standby cluster."""
    return bool(values.get("Standby"))
