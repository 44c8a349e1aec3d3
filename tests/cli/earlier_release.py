"""A node of an earlier release, as far as commands can tell: it lacks questions that today's nodes answer."""

from __future__ import annotations

from contextlib import AbstractContextManager
from unittest.mock import patch

from clussvc.admin import objects
from clussvc.admin.servants.cluster import ClusterServant


class EarlierCluster(ClusterServant):
    """It cannot say how far an operation is."""

    progress = None  # type: ignore[assignment]


def earlier_release() -> AbstractContextManager[object]:
    """Nodes that are asked meanwhile are of an earlier release."""
    return patch.dict(objects.SERVANTS, {"Cluster": EarlierCluster})  # type: ignore[arg-type]
