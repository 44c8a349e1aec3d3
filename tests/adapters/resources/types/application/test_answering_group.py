"""A local check fails if a process of another group answers it."""

import os
import socket
import sys
from dataclasses import replace

import pytest

from clussvc.model.facts.resources.causes import AnsweredByOtherGroup
from clussvc.model.monitor_messages import ProviderSpec
from clussvc.model.states import ResourceState
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.health.health_check import HealthCheck
from clussvc.system.net import listeners
from tests.adapters.resources.conftest import Driver, spec

ONLINE = ResourceState.ONLINE
PROGRAM = ProviderSpec(name="app", type="Generic Application", private={})


@pytest.fixture
def port():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return free.getsockname()[1]


def serve(driver, port):
    """Start a server of the group GIT, which is a child of its program."""
    line = f"sh -c '{sys.executable} -m http.server --bind 127.0.0.1 {port} --directory /proc/sys/kernel; true'"
    git = spec("git", "Generic Application", group="GIT", CommandLine=line, ReadinessCheck=f"tcp://127.0.0.1:{port}")
    assert ONLINE is driver.online(git).state


def sleeper(name, check, group="DASH", **values):
    values = {"CommandLine": "sleep 999", "ReadinessCheck": check, "StartTimeout": 1, **values}
    return spec(name, "Generic Application", group=group, **values)


def health_check(name, port, *providers, **values):
    values = complete_private(HealthCheck.info, {"Kind": "tcp", "Target": str(port), "StartPeriod": 0, **values})
    return replace(spec(name, "Health Check", group="DASH", **{**values, "Fall": 1}), providers=providers)


def test_the_server_of_another_group_passes_only_the_checks_that_expect_it(driver, port):
    serve(driver, port)
    url = f"http://127.0.0.1:{port}/"

    for mistaken in (sleeper("a", url), health_check("b", port, PROGRAM)):
        assert AnsweredByOtherGroup.occurs_in(driver.online(mistaken).detail)
    for meant in (
        sleeper("same group", url, group="GIT"),
        sleeper("behind a proxy", url, SharedPort=1),
        replace(sleeper("level 4", url), level=4),
        health_check("of the node", port),
        health_check("of a proxy", port, PROGRAM, SharedPort=1),
    ):
        assert ONLINE is driver.online(meant).state


def test_a_group_in_another_monitor_is_recognised_but_not_one_of_another_node(driver, tmp_path, port):
    serve(driver, port)
    check = f"tcp://localhost:{port}"
    separate = Driver(tmp_path / "separate").start()
    try:
        assert AnsweredByOtherGroup.occurs_in(separate.online(sleeper("a", check)).detail)
        assert ONLINE is separate.online(sleeper("b", check, group="GIT")).state
    finally:
        separate.finish()
    (tmp_path / "node2").mkdir()
    other_node = Driver(tmp_path / "node2/default").start()
    try:
        assert ONLINE is other_node.online(sleeper("a", check)).state
    finally:
        other_node.finish()


def test_a_listener_outside_the_cluster_passes(driver):
    """So do systemd with socket activation, and the proxy of a published port."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert ONLINE is driver.online(sleeper("a", f"tcp://127.0.0.1:{server.getsockname()[1]}")).state


@pytest.mark.parametrize(("bound", "target"), [("127.0.0.1",) * 2, ("::1",) * 2, ("::", "127.0.0.1")])
def test_processes_are_searched_once_for_a_listener(monkeypatch, bound, target):
    searches = []
    monkeypatch.setattr(listeners, "all_processes", lambda: searches.append(1) or [1, os.getpid()])
    family = socket.AF_INET6 if ":" in bound else socket.AF_INET
    with socket.create_server((bound, 0), family=family, dualstack_ipv6=bound == "::") as server:
        for _ in range(3):
            with socket.create_connection((target, server.getsockname()[1])) as connection:
                assert os.getpid() == listeners.answering_process(connection)
    assert 1 == len(searches)
