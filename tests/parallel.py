"""Pytest plugin that marks the tests and schedules them for pytest-xdist.

All tests of a file run in one worker, in order, because many of them share a lab. Tests of real processes have the
product's deadlines, so they take priority over tests that only compute.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

import pytest

TESTS = Path(__file__).parent
FAST = ("unit", "scenarios", "docs", "packets", "test_lint.py", "test_layers.py")
"""Everything else gets the marker ``slow``."""
COMPUTING = {"simulation": "simulation"} | dict.fromkeys((*FAST, "fuzz"), "unit")
"""Tests that never wait, with their xdist group. Each group occupies one worker and uses the spare processor time."""
COMPUTING_NICENESS = 8
LONGEST_FIRST = ("releases", "torture", "cluster", "systemd", "adapters")
SERVERS = ("adapters/resources/types/", "cluster/resources/", "guides/", "releases/test_services_under_load.py")
"""Tests that start third-party servers."""
ROOT_ONLY = ("cluster", "releases", "guides", "systemd", "postgresql", "sites", "file_servers")


def _suite(item: pytest.Item) -> str:
    return item.path.relative_to(TESTS).parts[0]


def _uses_shared_cluster(item: pytest.Item) -> bool:
    return "shared_cluster" in getattr(item, "fixturenames", ())


def _group(item: pytest.Item, sharing: set[Path]) -> str:
    """Return the xdist group. The files of one directory that use the shared cluster form one group."""
    if _suite(item) in COMPUTING:
        return COMPUTING[_suite(item)]
    parts = item.path.relative_to(TESTS).with_suffix("").parts
    return ".".join((*parts[:-1], "shared") if item.path in sharing else parts)


def _rank(item: pytest.Item, sharing: set[Path]) -> int:
    if _suite(item) in COMPUTING:
        return -3
    if item.path.name == "test_guides.py":
        return -2
    if item.path in sharing:
        return -1
    return LONGEST_FIRST.index(_suite(item)) if _suite(item) in LONGEST_FIRST else len(LONGEST_FIRST)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Add markers and groups, and start the longest groups first so that all workers finish together."""
    sharing = {item.path for item in items if _uses_shared_cluster(item)}
    for item in items:
        if _suite(item) not in FAST:
            item.add_marker(pytest.mark.slow)
        if _suite(item) in ROOT_ONLY or item.get_closest_marker("namespaces"):
            item.add_marker(pytest.mark.root)
        if item.path.relative_to(TESTS).as_posix().startswith(SERVERS):
            item.add_marker(pytest.mark.servers)
        item.add_marker(pytest.mark.xdist_group(_group(item, sharing)))
    items.sort(key=lambda item: _rank(item, sharing))


def pytest_configure(config: pytest.Config) -> None:
    """Give each worker its own session.

    Linux shares the processor between sessions first. In a single session, the services of one test, which raise their
    priority, would starve all other tests.
    """
    if hasattr(config, "workerinput"):
        os.setsid()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Lower the share of a worker's session while it only computes."""
    if hasattr(item.config, "workerinput"):
        with contextlib.suppress(OSError):
            Path("/proc/self/autogroup").write_text(str(COMPUTING_NICENESS if _suite(item) in COMPUTING else 0))
