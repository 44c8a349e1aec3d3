"""Fixtures of the tests on whole machines."""

from contextlib import ExitStack

import pytest

from tests.hosts.bmc import management_board
from tests.hosts.machine import DebianMachine, cache
from tests.hosts.site import booted
from tests.machines.pair import Pair


@pytest.fixture(scope="session", autouse=True)
def _own_control_group():
    """Replace the general fixture, which would kill a machine of ``up`` that a test has powered on again."""


@pytest.fixture(scope="session")
def pair(tmp_path_factory):
    """The machines of ``script/test-hosts up``, or else new ones, with their management boards."""
    with ExitStack() as stack:
        pair = Pair(cache() / "up", DebianMachine)
        if not pair.directory.exists():
            pair = stack.enter_context(booted(tmp_path_factory.mktemp("hosts")))
        for machine in pair.machines:
            stack.enter_context(management_board(machine))
        yield pair
