"""Simulates a node of an earlier release by removing API methods that it lacks."""

from __future__ import annotations

from contextlib import AbstractContextManager
from unittest.mock import patch

from clussvc.admin.handlers import registry
from clussvc.admin.handlers.cluster import ClusterHandler


class EarlierCluster(ClusterHandler):
    """The Cluster object without ``progress``."""

    progress = None  # type: ignore[assignment]


def earlier_release() -> AbstractContextManager[object]:
    """Return a context in which new connections reach a node of an earlier release."""
    return patch.dict(registry.HANDLERS, {"Cluster": EarlierCluster})  # type: ignore[arg-type]
