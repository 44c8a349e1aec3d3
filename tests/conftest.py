"""Options of all tests."""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, settings

from clussvc.linux.cgroups import ControlGroup, own_group
from clussvc.model.errors import ClusterError
from laboratory.lab import Node
from tests import preloaded

Node.starter = preloaded.Started
gc.set_threshold(20_000, 10, 10)

# How long an example takes says something of the machine and nothing of the product.
# Every run draws the same examples, so that a commit passes or fails by itself; --hypothesis-profile=anew draws others.
settings.register_profile("anew", deadline=None, max_examples=50, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("house", settings.get_profile("anew"), derandomize=True)
settings.load_profile("house")


def pytest_addoption(parser: pytest.Parser) -> None:
    """``--rewrite``: write what was observed into the expectation files; review the difference before committing it."""
    parser.addoption("--rewrite", action="store_true", default=False, help="rewrite scenarios and screens as observed")


def pytest_collection_finish() -> None:
    """Thousands of collected tests are no garbage; searching them again and again would slow every simulation down."""
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def _own_control_group() -> Iterator[None]:
    """Monitors that are killed for good leave their control groups behind; these go with that of the run."""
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
    """Whether expectation files are to be rewritten."""
    return bool(request.config.getoption("--rewrite"))
