"""Clusters for the cases, and the check that a case runs what it claims to cover."""

from __future__ import annotations

import contextlib

import pytest

from clussvc.admin.server import AdminServer
from tests.cli.next_steps.simulated import SimulatedAccess, SimulatedTime
from tests.cli.next_steps.user import User
from tests.simulation.world import World

WAITING_MODULES = (
    "clussvc.admin.handlers.support.waiting",
    "clussvc.admin.handlers.operation",
    "clussvc.admin.operations.in_service",
    "cluster_cli.commands.diagnosis.insight",
    "clussvc.plugin.commands.session",
)


@pytest.fixture
def connect(request, tmp_path):
    """Return a function that serves a cluster, and returns its user."""
    users = []
    failures = request.session.testsfailed
    with contextlib.ExitStack() as stack:

        def connected(access):
            stack.enter_context(AdminServer(access, tmp_path / "s"))
            users.append(User(access, tmp_path))
            return users[0]

        yield connected
    claimed = {code for marker in request.node.iter_markers("covers") for code in marker.args}
    if users and request.session.testsfailed == failures:
        assert claimed <= users[0].followed


@pytest.fixture
def simulate(connect, monkeypatch):
    """Return a function that forms a simulated cluster, and returns its user."""
    with contextlib.ExitStack() as stack:

        def formed(nodes=3, **options):
            world = stack.enter_context(World(nodes=nodes, **options))
            clock = SimulatedTime(world)
            monkeypatch.setattr("time.time_ns", clock.time_ns)
            for module in WAITING_MODULES:
                monkeypatch.setattr(f"{module}.time", clock)
            return connect(SimulatedAccess(world))

        yield formed


@pytest.fixture
def user(simulate):
    """The user of three simulated nodes, who works on n1."""
    return simulate()
