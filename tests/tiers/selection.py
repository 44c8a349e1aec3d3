"""Pytest plugin that selects the tests of a suite, marks them, and groups them for pytest-xdist."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.syntax_trees import shares_trees
from tests.tiers import members
from tests.tiers.suites import PYTEST_SUITES

TESTS = Path(__file__).parents[1]
FAST = ("unit", "scenarios", "docs", "packets", "test_lint.py", "test_layers.py")
"""Everything else gets the marker ``slow``."""
LONGEST_FIRST = (
    "test_lint.py", "operations/test_interruptions.py", "guides/", "releases/", "torture/", "mariadb/", "cli/console/",
    "cli/http_api/", "cluster/", "systemd/", "simulation/test_seeds.py", "simulation/test_mutations.py", "simulation/",
    "adapters/service/", "cli/test_monitor.py", "adapters/",
)  # fmt: skip
SERVERS = ("adapters/resources/types/", "cluster/resources/", "guides/", "releases/test_services_under_load.py")
"""Tests that start third-party servers."""
ROOT_ONLY = ("cluster", "guides", "systemd", "postgresql", "mariadb", "sites", "file_servers")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--suite", choices=PYTEST_SUITES, help="run only the tests of this suite")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Save the time to import the files of other suites."""
    suite = config.getoption("--suite")
    if suite and TESTS in collection_path.parents:
        return not members.may_contain(collection_path, suite) or None
    return None


def _name(item: pytest.Item) -> str:
    return item.nodeid.removeprefix("tests/")


def _top_directory(item: pytest.Item) -> str:
    return item.path.parts[len(TESTS.parts)]


def _group(item: pytest.Item, sharing: set[Path]) -> str:
    """Return the xdist group: the file, or all files of its directory that use the shared cluster."""
    parts = item.path.relative_to(TESTS).with_suffix("").parts
    return ".".join((*parts[:-1], "shared") if item.path in sharing else parts)


def _rank(item: pytest.Item, sharing: set[Path]) -> int:
    if item.path in sharing:
        return -1
    name = _name(item)
    return next((rank for rank, prefix in enumerate(LONGEST_FIRST) if name.startswith(prefix)), len(LONGEST_FIRST))


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Add markers and groups, and start the longest groups first so that all workers finish together."""
    if suite := config.getoption("--suite"):
        items[:] = [item for item in items if members.suite_of(item) == suite]
    sharing = {item.path for item in items if "shared_cluster" in item.fixturenames}
    for item in items:
        if _top_directory(item) not in FAST:
            item.add_marker(pytest.mark.slow)
        if _top_directory(item) in ROOT_ONLY or item.get_closest_marker("namespaces"):
            item.add_marker(pytest.mark.root)
        if _name(item).startswith(SERVERS):
            item.add_marker(pytest.mark.servers)
        if members.directory_setting(item.path.parent, "SAFETY"):
            item.add_marker(pytest.mark.safety)
        if item.get_closest_marker("xdist_group") != shares_trees.mark:
            item.add_marker(pytest.mark.xdist_group(_group(item, sharing)))
    items.sort(key=lambda item: _rank(item, sharing))
