"""The facts that the service pushes to its NLB hosts, over a real socket to a fake host process."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import pytest
from structlog.testing import capture_logs

from clussvc.admin.client import connect
from clussvc.admin.server import AdminServer
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.settings import PROFILES
from clussvc.model.states import ResourceState
from clussvc.nlb.config.properties import with_profile
from clussvc.resources.types.nlb.host import control_socket
from clussvc.resources.types.nlb.host.main import HostProcess
from clussvc.resources.types.nlb.host.manager import NlbHostManager, _HostConnection, facts_of, local_nlb_resources
from clussvc.state.updates import ReportStates, ResourceStatus
from tests.cli.fake_access import FakeAccess
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("loopback")

SECRET = b"s" * 32


class Host:
    """A fake host process that records its requests."""

    def __init__(self, directory: Path, resource: ResourceId) -> None:
        self.received: list[dict[str, Any]] = []
        self.refuses = ""
        self._listening = control_socket.listen(directory, control_socket.socket_name(resource))
        self._listening.setblocking(True)
        self._connections: list[socket.socket] = []
        self._threads: list[threading.Thread] = []
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def _accept(self) -> None:
        while True:
            try:
                connection, _ = self._listening.accept()
            except OSError:
                return
            self._connections.append(connection)
            self._threads.append(threading.Thread(target=self._serve, args=(connection,), daemon=True))
            self._threads[-1].start()

    def _serve(self, connection: socket.socket) -> None:
        # The connection may be closed in the middle of a reply.
        with contextlib.suppress(OSError), connection, connection.makefile("rwb") as lines:
            for line in lines:
                request = json.loads(line)
                if request.get("ask") not in ("notes", "outbox"):
                    self.received.append(request)
                answer = {"refused": self.refuses} if self.refuses else {"heard": len(self.received)}
                lines.write(json.dumps(answer).encode() + b"\n")
                lines.flush()

    def end(self) -> None:
        """Simulate that the process exits."""
        self._listening.shutdown(socket.SHUT_RDWR)
        # Join first, so that a connection that was just accepted is closed below too.
        self._thread.join(20)
        self._listening.close()
        for connection in self._connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        for thread in self._threads:
            thread.join(20)


@pytest.fixture
def access(tmp_path: Path) -> FakeAccess:
    """Return a cluster with an NLB resource online on all three nodes, and a server on NODE1."""
    access = FakeAccess()
    changes: list[list[Any]] = [
        ["Group", "create", "WEB"],
        ["Group", "set_properties", "WEB", [{"name": "GroupType", "text": "parallel"}], []],
        ["Group", "set_properties", "WEB", [{"name": "QuorumRequired", "text": "1"}], []],
        ["Group", "create", "OTHER"],
        ["Resource", "create", "NLB", "Network Load Balancing", "WEB", False, [], [
            {"name": "ClusterIPAddress", "text": "10.0.0.200"},
            {"name": "HostParameters", "text": "", "parts": ["NODE1 priority=1", "NODE2 priority=2"]},
        ]],
        ["Resource", "create", "Server", "Generic Application", "OTHER", False, [], [
            {"name": "CommandLine", "text": "/bin/true"}
        ]],
        ["Group", "online", "WEB"],
        ["Group", "online", "OTHER"],
    ]  # fmt: skip
    with AdminServer(access, tmp_path / "admin.sock"), connect(socket_path=str(tmp_path / "admin.sock")) as client:
        for change in changes:
            client.change_many([change])
    access.settle()
    return access


@pytest.fixture
def balancers(access: FakeAccess, tmp_path: Path) -> Iterator[NlbHostManager]:
    made = NlbHostManager(access, tmp_path, SECRET, SimpleNamespace(roster=lambda _: None))
    made.start()
    yield made
    made.stop()


def here(access: FakeAccess) -> ResourceId:
    (found,) = local_nlb_resources(access.config(), NodeId(1))
    return found.id


def test_heartbeats_follow_the_timing_profile_unless_their_period_was_set() -> None:
    assert with_profile({"TeamID": "x"}, "fast") == {"TeamID": "x", "AliveMsgPeriod": 25}
    assert with_profile({"AliveMsgPeriod": 60}, "fast") == {"AliveMsgPeriod": 60}
    assert with_profile({}, "lan") == {}


def test_the_facts_have_the_period_of_the_profile(access: FakeAccess) -> None:
    config = access.config()
    resource = config.resources[here(access)]
    for profile, period_ms in (("lan", 100), ("fast", 25)):
        timed = replace(config, timing=PROFILES[profile])
        assert facts_of(timed, resource, NodeId(1))["private"]["AliveMsgPeriod"] == period_ms


def test_facts_are_those_of_this_node(access: FakeAccess) -> None:
    """Facts hold the parallel group's properties, the nodes that are up, and local resources with their base names."""
    config = access.config()
    facts = facts_of(config, config.resources[here(access)], NodeId(1))

    assert "NODE1" == facts["node"]
    assert ["NODE1", "NODE2", "NODE3"] == facts["up"]
    assert "10.0.0.200" == facts["private"]["ClusterIPAddress"]
    assert 100 == facts["private"]["AliveMsgPeriod"]
    assert {"NLB", "NLB#1", "Server"} == set(facts["online"])
    assert ["NODE1", "NODE2", "NODE3"] == facts["sharing"]


def test_facts_list_the_nodes_where_the_resource_is_online(access: FakeAccess) -> None:
    """A host whose resource has failed is not listed, although its node is up."""
    config = access.config()
    ours = config.resources[here(access)]
    other = next(each for each in config.resources.values() if each.name == "NLB#2")
    failed = replace(config, resources={**config.resources, other.id: replace(other, state=ResourceState.FAILED)})
    facts = facts_of(failed, ours, NodeId(1))

    assert ["NODE1", "NODE2", "NODE3"] == facts["up"]
    assert ["NODE1", "NODE3"] == facts["sharing"]


def test_facts_are_pushed_at_once_and_after_each_change(
    access: FakeAccess, balancers: NlbHostManager, tmp_path: Path
) -> None:
    """A node failure is pushed exactly once, and a new process gets the facts again."""
    host = Host(tmp_path, here(access))
    wait_until(lambda: host.received, "the host has been told nothing")
    assert 64 == len(host.received[0]["key"])
    count = len(host.received)
    access.kill("NODE3")
    wait_until(lambda: host.received[-1]["up"] == ["NODE1", "NODE2"], "the death has not been told")
    assert len(host.received) == count + 1

    host.end()
    again = Host(tmp_path, here(access))
    access.kill("NODE2")
    wait_until(
        lambda: again.received and again.received[-1]["up"] == ["NODE1"], "the next process has been told nothing"
    )
    again.end()


def test_the_first_nlb_resource_wakes_the_thread(access: FakeAccess, tmp_path: Path) -> None:
    """Until then it sleeps, however many entries are applied."""
    config, host = access.config(), Host(tmp_path, here(access))
    manager = NlbHostManager(access, tmp_path, SECRET, SimpleNamespace(roster=lambda _: None))
    with (
        mock.patch.object(access, "config", return_value=replace(config, resources={})),
        mock.patch.object(manager._needed, "wait", wraps=manager._needed.wait) as wait,
    ):
        manager.start()
        wait_until(lambda: wait.called, "the thread does not sleep")
    try:
        manager.update_config(config)
        wait_until(lambda: host.received, "the host has been told nothing")
    finally:
        manager.stop()
        host.end()


def test_refused_facts_are_pushed_again_while_the_host_starts(
    access: FakeAccess, balancers: NlbHostManager, tmp_path: Path
) -> None:
    """The cause may be temporary, and nothing else would trigger another push."""
    resource = here(access)
    access.hold = True
    node = access.config().nodes[NodeId(1)]

    def report(state: ResourceState) -> None:
        line = ResourceStatus(resource=resource, state=state)
        refusal = access.execute(ReportStates(node=node.id, incarnation=node.incarnation, lines=(line,)))
        assert refusal is None

    report(ResourceState.ONLINE_PENDING)
    host = Host(tmp_path, resource)
    host.refuses = "the link is down"
    wait_until(lambda: len(host.received) >= 3, "it is told once only")
    host.refuses = ""
    count = len(host.received)
    wait_until(lambda: len(host.received) > count, "it is not told again")
    host.end()


def test_requests_are_forwarded_to_the_host(access: FakeAccess, balancers: NlbHostManager, tmp_path: Path) -> None:
    """Either the parallel group's resource or its instance may be named. Without a process the request fails."""
    base = access.config().resource_named("NLB")
    assert base is not None
    with pytest.raises(ClusterError) as problem:
        balancers.ask(base.id, {"ask": "status"})
    assert "balancer-not-here" == problem.value.code

    host = Host(tmp_path, here(access))
    assert "heard" in balancers.ask(base.id, {"ask": "status"})
    assert "heard" in balancers.ask(here(access), {"ask": "status"})
    host.end()


def test_malformed_or_overlong_reply_counts_as_no_host(access: FakeAccess, tmp_path: Path) -> None:
    for nonsense in (b"[1]\n", b"nonsense\n", b"x" * (control_socket.LINE_BYTES_MAX + 2)):
        name = control_socket.socket_name(ResourceId("r"))
        listening = control_socket.listen(tmp_path, name)
        listening.setblocking(True)

        def serve(nonsense: bytes = nonsense, listening: socket.socket = listening) -> None:
            connection, _ = listening.accept()
            connection.recv(1000)
            with connection:
                try:
                    connection.sendall(nonsense)
                except OSError:
                    return

        thread = threading.Thread(target=serve)
        thread.start()
        connection = control_socket.HostConnection(tmp_path, ResourceId("r"))
        with pytest.raises(ClusterError) as problem:
            connection.request({"ask": "status"})
        connection.close()
        thread.join()
        listening.close()
        assert "balancer-not-here" == problem.value.code


@pytest.fixture
def process(tmp_path: Path) -> Iterator[HostProcess]:
    made = HostProcess(ResourceId("nlb"), "lo", tmp_path)
    yield made
    for opened in (made._selector, made._listening, made._changes):
        opened.close()
    os.close(made._wake)
    os.close(made._woken)


def logged_by_new_service(request: Any, directory: Path) -> list[str]:
    manager = NlbHostManager(FakeAccess(), directory, SECRET, SimpleNamespace())
    manager._hosts[ResourceId("nlb")] = _HostConnection(SimpleNamespace(request=request), {}, 0, "")
    with capture_logs() as lines:
        manager._collect_events()
    return [line["message"] for line in lines]


def test_a_restart_in_place_neither_repeats_nor_loses_events(process: HostProcess, tmp_path: Path) -> None:
    for text in ("before the restart", "during the restart"):
        process._log_event(5, text)
        assert [text] == logged_by_new_service(process._reply_to, tmp_path)
