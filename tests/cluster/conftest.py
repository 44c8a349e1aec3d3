"""One formed cluster for all modules that need no other one, put in order before each test.

Forming one costs more than most tests. So they leave behind a whole cluster of these three nodes, whatever they did to
it; who changes its quorum or its log has one alone.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from laboratory.formation import Cluster
from laboratory.lab import Lab, missing_programs


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Everything here makes namespaces; say why nothing is run where they cannot be made.

    The tests that share a cluster come last, so that it does not run beside the others.
    """
    mark_machines(items, Path(__file__).parent)
    items.sort(key=_shares_the_cluster)


def _shares_the_cluster(item: pytest.Item) -> bool:
    return "formed" in getattr(item, "fixturenames", ()) and not hasattr(getattr(item, "module", None), "formed")


def mark_machines(items: list[pytest.Item], here: Path) -> None:
    """The tests in this folder need machines of their own."""
    missing = missing_programs()
    why = "network namespaces need root (or a user namespace)" if os.geteuid() else f"not found: {', '.join(missing)}"
    for item in items:
        if here in item.path.parents:
            item.add_marker(pytest.mark.namespaces)
            item.add_marker(pytest.mark.skipif(os.geteuid() != 0 or bool(missing), reason=why))


def short_folder() -> tempfile.TemporaryDirectory[str]:
    """A folder on the disk whose path is short enough for sockets."""
    return tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)


@pytest.fixture(scope="module")
def folder() -> Iterator[Path]:
    """For a lab of the module's own."""
    with short_folder() as name:
        yield Path(name)


@contextmanager
def three_nodes(folder: Path) -> Iterator[Cluster]:
    """With the group of the web server on NODE1."""
    with Lab(folder=folder) as lab:
        cluster = Cluster(lab)
        cluster.form("loopback")
        cluster.create_web_group(failback=True)
        yield cluster


@pytest.fixture(scope="session")
def formed() -> Iterator[Cluster]:
    """The one for all."""
    with short_folder() as name, three_nodes(Path(name)) as made:
        yield made


@pytest.fixture
def cluster(formed: Cluster) -> Iterator[Cluster]:
    """All nodes up, the group online on NODE1; afterwards no two of its applications have run at once."""
    formed.put_in_order()
    yield formed
    formed.check_worker()
