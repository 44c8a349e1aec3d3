"""Shared cluster fixtures: one formed cluster for all modules that can use it, reset before each test.

Forming a cluster costs more than most tests. Tests must therefore leave an intact cluster of the same three nodes. A
module that changes the quorum or the log overrides ``formed`` with its own cluster.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import Cluster
from cluster_cli.lab.lab import Lab, missing_programs


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    mark_machines(items, Path(__file__).parent)


def mark_machines(items: list[pytest.Item], here: Path) -> None:
    """Mark the tests below ``here`` as needing namespaces, and skip them where the lab cannot run."""
    missing = missing_programs()
    why = "network namespaces need root (or a user namespace)" if os.geteuid() else f"not found: {', '.join(missing)}"
    for item in items:
        if here in item.path.parents:
            item.add_marker(pytest.mark.namespaces)
            item.add_marker(pytest.mark.skipif(os.geteuid() != 0 or bool(missing), reason=why))


def short_directory() -> tempfile.TemporaryDirectory[str]:
    """Create a temporary directory on disk whose path is short enough for Unix sockets."""
    return tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)


@pytest.fixture(scope="module")
def directory() -> Iterator[Path]:
    """Directory for a module's own lab."""
    with short_directory() as name:
        yield Path(name)


@contextmanager
def three_nodes(directory: Path) -> Iterator[Cluster]:
    """Form a three-node cluster with the web group on NODE1."""
    with Lab(directory=directory) as lab:
        cluster = Cluster(lab)
        cluster.form("loopback")
        cluster.create_web_group(failback=True)
        yield cluster


class SharedCluster:
    """A cluster that is formed on first use and kept for the consecutive test files of one xdist group."""

    def __init__(self) -> None:
        self._stack = ExitStack()
        self._cluster: Cluster | None = None

    def get(self) -> Cluster:
        if self._cluster is None:
            directory = Path(self._stack.enter_context(short_directory()))
            self._cluster = self._stack.enter_context(three_nodes(directory))
        return self._cluster

    def close(self) -> None:
        self._cluster = None
        self._stack.close()


_SHARED = SharedCluster()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Iterator[None]:
    """Remove the shared cluster after the last test of its group, because even an idle one takes processor time."""
    try:
        return (yield)
    finally:
        if nextitem is None or nextitem.get_closest_marker("xdist_group") != item.get_closest_marker("xdist_group"):
            _SHARED.close()


@pytest.fixture(scope="session")
def shared_cluster() -> Iterator[SharedCluster]:
    """The holder of the shared cluster. ``tests/parallel.py`` groups the files that use this fixture."""
    yield _SHARED
    _SHARED.close()


@pytest.fixture(scope="module")
def formed(shared_cluster: SharedCluster) -> Cluster:
    """The shared cluster. A module that needs its own overrides this fixture."""
    return shared_cluster.get()


@pytest.fixture
def cluster(formed: Cluster) -> Iterator[Cluster]:
    """The cluster with all nodes up and the web group on NODE1. Teardown checks that its application never
    ran twice.
    """
    formed.reset()
    yield formed
    formed.check_worker()
