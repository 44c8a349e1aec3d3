"""Runs an operation on the real handlers and the real ``apply``, with a virtual clock and a fault at one point.

There is a point before and after each request: each query, change and save of each step, undo and clean-up.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import tempfile
from dataclasses import replace
from pathlib import Path

import click.testing

from clussvc import api
from clussvc.admin.operations.in_service import HandlerConnection, ServiceDriver
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.api.engine.cluster import Failed, Interrupted
from clussvc.api.requests import Query
from clussvc.model.operations import running
from clussvc.service.features import HANDLERS
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess

REQUESTS_MAX = 5_000


def prepared_access(prepare):
    """Return a new fake cluster as ``prepare(access, cluster)`` leaves it. That runs once, and may run commands."""
    access = FakeAccess()
    access._config, access._index = _prepared(prepare)
    return access


def run_command(directory, *words):
    """Run ``cluster`` against the server on the socket ``s`` in that directory."""
    runner = click.testing.CliRunner(env={"CLUSSVC_SOCKET": f"{directory}/s", "CLUSSVC_CONFIG": f"{directory}/none"})
    return runner.invoke(main, words)


@functools.cache
def _prepared(prepare):
    access = FakeAccess()
    with tempfile.TemporaryDirectory() as directory, AdminServer(access, Path(directory) / "s"):

        def cluster(*words):
            result = run_command(directory, *words)
            assert result.exit_code == 0, result.output

        prepare(access, cluster)
    return replace(access.config(), recent={}), access._index


class World:
    """A fake cluster whose operations run only when a test drives them."""

    accepts = ("all",)
    """The risks that its requests accept. Most tests are about the steps after the start."""

    def __init__(self, access=None):
        self.access = access or FakeAccess()
        self.access.runs_operations = False

    def send(self, request, *, role=Role.ADMINISTRATOR, who="ann", request_id=None, accept=None):
        """Send any request to its handler, and return the result. Raises Failed."""
        connection = HandlerConnection(self.access, Caller(who=who, role=role), HANDLERS)
        first = () if isinstance(request, Query) else (request_id or os.urandom(8).hex(),)
        consent = {"accept": self.accepts if accept is None else accept} if first else {}
        return connection._invoke(request, (*first, *request.args), request.kwargs | consent)

    def events(self, name):
        """Return the events with that name."""
        return [entry.record for entry in self.access.history(after=0, limit=10**6) if entry.record.name == name]

    def finish(self, number, at_point=lambda driver, is_before: None):
        """Let one coordinator after another run the operation until it has ended, and return its row."""
        for _ in range(3):
            operation = next(each for each in self.access.config().operations if each.number == number)
            if operation.ended:
                return self.send(api.operation.show(number))
            driver = ObservedDriver(self.access, operation)
            with contextlib.suppress(Interrupted):
                driver.claim()
                driver.at_point = at_point
                driver.run()
        raise AssertionError("the operation does not end")


class Scenario(World):
    """A cluster that is prepared for one operation. Subclasses prepare it in ``__init__``."""

    def only_reads(self, query):
        """Return whether a query has no effect. The point after it is then skipped, since it equals the one before."""
        return False

    def start(self):
        """Return the start request."""
        raise NotImplementedError

    def check(self, row):
        """Assert what must hold after the operation has ended with this row, such as no temporary change left."""
        raise NotImplementedError


class ObservedDriver(ServiceDriver):
    """The service's driver, with a hook around every request. Its sleeps take no real time."""

    def __init__(self, access, operation):
        super().__init__(access, operation, HANDLERS)
        self.at_point = lambda driver, is_before: None
        self.is_blind = False
        """It does not notice that it was deposed, so only the replicated log can stop it."""
        self.last_query = None
        """The previous request, if that was a query."""
        self.shortest_sleep_s = 1.0
        self._now_s, self._requests = 0.0, 0

    def now_s(self):
        return self._now_s

    def wall_ms(self):
        return self._operation.started_ms + int(self._now_s * 1_000)

    def sleep(self, seconds):
        self._now_s += max(seconds, self.shortest_sleep_s)

    def record(self):
        return self._operation if self.is_blind else super().record()

    def call(self, query):
        return self._observed(super().call, query)

    def commit(self, progress, change=None):
        self._observed(super().commit, progress, change)

    def _observed(self, request, *arguments):
        self._requests += 1
        assert self._requests < REQUESTS_MAX, "the operation spins"
        self.at_point(self, True)
        self.last_query = arguments[0] if isinstance(arguments[0], Query) else None
        result = request(*arguments)
        self.at_point(self, False)
        return result


def lose_coordinator(world, driver):
    raise Interrupted


def cancel(world, driver):
    try:
        world.send(api.operation.cancel(driver._operation.number))
    except Failed as refused:
        assert refused.code in ("cannot-cancel", "operation-ended")  # noqa: PT017


def depose(world, driver):
    """Let another coordinator claim the operation, while this one goes on."""
    for operation in running(world.access.config().operations):
        ObservedDriver(world.access, operation).claim()
        driver.is_blind, claimed = True, world.access.config()
        observe = driver.at_point

        def assert_unchanged(driver, is_before, claimed=claimed, observe=observe):
            observe(driver, is_before)
            now = world.access.config()
            if (now.operations, now.changes, now.groups) != (claimed.operations, claimed.changes, claimed.groups):
                world.violation = "a deposed coordinator changed the configuration"

        driver.at_point = assert_unchanged


FAULTS = (lose_coordinator, cancel, depose)


def run_with_fault(scenario, fault=None, point=-1):
    """Run a scenario with the fault at that point, and check the end. Return the row and the number of points."""
    world = scenario()
    world.violation, points = "", itertools.count()

    def at_point(driver, is_before):
        if driver.last_query and world.only_reads(driver.last_query):
            return
        # The point after one request is also the point before the next one.
        if (is_before or driver._operation.ended) and next(points) == point:
            fault(world, driver)

    row = world.finish(world.send(world.start())["number"], at_point)

    assert not world.violation
    assert row["status"] in (("succeeded", "cancelled") if fault is cancel else ("succeeded",)), row
    assert not row["left_behind"]
    (operation,) = [each for each in world.access.config().operations if each.number == row["number"]]
    assert (operation.packed_arguments, operation.progress.state) == (b"", "{}")
    assert not running(world.access.config().operations)
    world.check(row)
    return row, next(points)
