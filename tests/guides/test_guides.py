"""Run every guide, command by command, on lab machines. With ``pytest -s`` the commands and their output are shown."""

from __future__ import annotations

import os

import pytest

from tests.guides.catalog import GUIDES
from tests.guides.runner import Runner
from tests.programs import usable

pytestmark = [pytest.mark.namespaces, pytest.mark.skipif(os.geteuid() != 0, reason="the lab needs root")]


@pytest.fixture(scope="module")
def runner(pytestconfig):
    runner = Runner(preload=not pytestconfig.getoption("--no-preload"))
    yield runner
    runner.close()


def guide_case(guide):
    marks = pytest.mark.suite("services") if guide.name == "quickstart" else ()
    return pytest.param(guide, marks=marks, id=guide.name)


@pytest.mark.parametrize("guide", [guide_case(guide) for guide in GUIDES])
def test_guide_works_as_written(runner, guide):
    path = f"{os.environ['PATH']}:/usr/sbin:/sbin"
    if missing := [name for name in guide.all_needs if not (usable(name, path=path) or os.path.exists(name))]:
        pytest.skip(f"not found: {', '.join(missing)}")

    runner.run(guide)
