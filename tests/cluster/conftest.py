"""Shared cluster fixtures: one formed cluster for all modules that can use it, reset before each test.

Forming a cluster costs more than most tests. Tests must therefore leave the same three nodes with the same
configuration, which is checked after each test and each module. A module that changes the quorum or the log
overrides ``formed`` with its own cluster.
"""

from __future__ import annotations

import difflib
import os
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
import yaml

from clussvc.admin.client import connect
from cluster_cli.lab.lab import Lab, missing_programs
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster
from tests.tiers.recording import lab_directories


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
    made = tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)
    lab_directories.append(Path(made.name))
    return made


@pytest.fixture(scope="module")
def directory() -> Iterator[Path]:
    """Directory for a module's own lab."""
    with short_directory() as name:
        yield Path(name)


@contextmanager
def three_nodes(directory: Path) -> Iterator[Cluster]:
    """Form a three-node cluster with the web group on NODE1."""
    with Lab(directory=directory) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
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

    def configuration(self) -> list[str]:
        """Undo all faults, and return the lines of everything that an administrator has configured."""
        self.get().repair()
        self.get().wait_caught_up()
        with connect(socket_path=str(self.get().lab[1].socket)) as client:
            return yaml.safe_dump(client.call("Configuration", "export", False)).splitlines()

    def check_unchanged(self, before: list[str]) -> None:
        difference = "\n".join(difflib.unified_diff(before, self.configuration(), "before", "after", lineterm=""))
        assert not difference, f"the shared cluster was left changed:\n{difference}"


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
    """The holder of the shared cluster. ``tests/tiers/selection.py`` groups the files that use this fixture."""
    yield _SHARED
    _SHARED.close()


@pytest.fixture(scope="module")
def formed(shared_cluster: SharedCluster, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """The shared cluster, which is replaced after a failure. A module that needs its own overrides this fixture."""
    failures = request.session.testsfailed
    with ExitStack() as unless_intact:
        unless_intact.callback(shared_cluster.close)
        before = shared_cluster.configuration()
        yield shared_cluster.get()
        if request.session.testsfailed == failures:
            shared_cluster.check_unchanged(before)
            unless_intact.pop_all()


@pytest.fixture(autouse=True)
def _shared_cluster_is_left_unchanged(request: pytest.FixtureRequest) -> Iterator[None]:
    """A test that has failed is not checked, because it had no chance to clean up."""
    failures = request.session.testsfailed
    before = _SHARED.configuration() if "shared_cluster" in request.fixturenames else None
    yield
    if before and request.session.testsfailed == failures:
        _SHARED.check_unchanged(before)


@pytest.fixture
def cluster(formed: Cluster) -> Iterator[Cluster]:
    """The cluster with all nodes up and the web group on NODE1. Teardown checks that its application never
    ran twice.
    """
    formed.reset()
    yield formed
    formed.check_worker()
