"""Options and fixtures of all tests."""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator

import pytest
import structlog
from hypothesis import HealthCheck, settings

from clussvc.model.errors import ClusterError
from clussvc.system import masking
from clussvc.system.process.cgroups import ControlGroup, own_group
from cluster_cli.lab.lab import Node
from tests import preloaded

pytest_plugins = ("tests.tiers.selection", "tests.tiers.isolation", "tests.tiers.recording")
gc.set_threshold(20_000, 10, 10)

# Examples have no deadline, because their duration depends on the load of the machine. Every run draws the same
# examples, so that results are repeatable; --hypothesis-profile=random draws new ones.
settings.register_profile("random", deadline=None, max_examples=50, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("repeatable", settings.get_profile("random"), derandomize=True)
settings.load_profile("repeatable")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write the observed output into scenario and screen files")
    parser.addoption("--no-preload", action="store_true", help="start each lab service as a new Python process")


def pytest_configure(config: pytest.Config) -> None:
    # Hypothesis finds no reference to its own generator, because gc.freeze() below hides the referrer.
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random` was passed")
    if not config.getoption("--no-preload"):
        Node.starter = preloaded.Started


def pytest_collection() -> None:
    """Pause garbage collection, because collecting the tests creates many objects and almost no garbage."""
    gc.disable()


def pytest_collection_finish() -> None:
    """Exclude the collected tests from garbage collection, which would otherwise slow down every simulation."""
    gc.freeze()
    gc.enable()


@pytest.fixture(scope="session", autouse=True)
def _own_control_group() -> Iterator[None]:
    """Run in a control group that is removed at the end, with the child groups that killed monitors leave behind."""
    try:
        home = own_group()
    except ClusterError:
        yield
        return
    run = ControlGroup(home.path / f"tests-{os.urandom(4).hex()}")
    run.make()
    run.add(os.getpid())
    yield
    if home.add(os.getpid()):
        run.kill()
    run.remove(limit_ms=5_000)


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Whether ``--rewrite`` was given."""
    return bool(request.config.getoption("--rewrite"))


@pytest.fixture(autouse=True)
def _without_a_captured_log():
    """``capture_logs`` leaves structlog configured, and later tests would find log lines in their output."""
    was_configured = structlog.is_configured()
    yield
    if structlog.is_configured() and not was_configured:
        structlog.reset_defaults()


@pytest.fixture(autouse=True)
def _without_a_protected_request():
    """A test that runs a helper program in its own process would change how later tests mask their secrets."""
    masking.protect_request(None)
