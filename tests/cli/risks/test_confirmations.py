"""Risky commands ask at a terminal, warn a script, and are refused in the new command forms without ``--force``."""

from __future__ import annotations

import io
import shlex
import sys

import pytest

from clussvc.admin.client import connect
from cluster_cli import streams
from cluster_cli.cluster_exe.execution import run_command
from cluster_cli.cluster_exe.syntax import parse
from cluster_cli.commands.services import moving
from cluster_cli.session import ProgramSession
from tests.cli.configuration.test_restore import cluster

pytestmark = pytest.mark.suite("loopback")

__all__ = ["cluster"]

CANCELLED = 1223 & 0xFF
FAILED = 5038 & 0xFF
PORT_TAKEN = {"problems": {"APP": ["port 80 is taken"]}}


@pytest.fixture
def running(cluster):
    cluster("group WEB /online")
    return cluster


@pytest.fixture
def answer(monkeypatch):
    """Return a function that puts the commands at a terminal, on which the administrator types that text."""

    def typed(text):
        monkeypatch.setattr(streams, "at_terminal", lambda: True)
        monkeypatch.setattr(sys, "stdin", io.StringIO(text))

    return typed


def run(cluster, line):
    session = ProgramSession(socket_path=cluster.socket, json=True, accepted={"all"}, whatif="/whatif" in line)
    try:
        return run_command(parse(shlex.split(line)), session).data
    finally:
        session.close()


def test_a_terminal_is_asked_once_and_only_about_risks(running, answer):
    answer("")
    assert "?" not in running("group WEB /moveto:NODE2", "node NODE3 /stop")
    assert "Continue? [y/N]" in running("res APP /delete", status=CANCELLED)
    # NODE3 is still up, but has been told to stop.
    assert "Quorum would be lost" in running("node NODE2 /stop", status=CANCELLED)
    assert running.resource("APP")
    assert not running.access.config().node_named("NODE2").stopping

    assert "Continue?" not in running("node NODE2 /stop /yes")
    answer("y\n")
    running("res APP /delete")
    assert not running.resource("APP")


def test_a_restore_shows_the_running_group_before_its_question(running, answer):
    answer("n\n")
    output = running(f"/restore:{running.access.history(after=0, limit=1)[0].cursor}", status=CANCELLED)
    assert output.count("[y/N]") == 1
    assert output.index("Group WEB is running and would be stopped and deleted.") < output.index("[y/N]")


def test_a_silent_node_does_not_count_for_quorum(running):
    running.access._off.add(3)
    assert run(running, "node NODE2 /stop /whatif")["impact"]["quorum_lost"]


def test_dynamic_quorum_survives_a_second_stop(running):
    running("/prop DynamicVotes=1", "node NODE3 /stop")
    found = run(running, "node NODE2 /stop /whatif")["impact"]
    assert not found["quorum_lost"]
    assert not found["risky"]


def test_a_stop_is_risky_if_no_other_node_may_run_a_group(running):
    running("res APP /removeowner:NODE2", "res APP /removeowner:NODE3")
    found = run(running, "node NODE1 /stop /whatif")["impact"]
    assert [{"group": "WEB", "node": "NODE1", "resources": ["APP"], "instance": 0}] == found["stops"]
    assert ["cannot-move"] == [each["code"] for each in found["warnings"] if each["risky"]]


@pytest.mark.parametrize(("unready", "ready"), [("NODE2", 3), ("NODE3", 2)])
@pytest.mark.parametrize("line", ["node NODE1 /pause /drain /wait", "node NODE1 /stop", "group WEB /moveto /wait"])
def test_a_ready_node_is_preferred(running, line, unready, ready):
    running.access.replies[unready] = PORT_TAKEN
    assert "Warning" not in running(line)
    assert ready == running.group("WEB").owned


def test_a_drain_mentions_the_built_in_group_only_if_it_has_resources(running):
    assert "Cluster Group" not in running("node NODE1 /pause /drain /whatif") + running("node NODE1 /stop /whatif")
    assert "Cluster Group: NODE1 -> NODE2" in running('group "Cluster Group" /moveto:NODE2 /whatif')

    running("node NODE2 /pause", "node NODE3 /pause")
    stuck = running("node NODE1 /pause /drain /whatif") + running("node NODE1 /pause /drain")
    assert "WEB would stay" in stuck and "'WEB' stays" in stuck and "Cluster Group" not in stuck

    running("node NODE2 /resume", 'res IP /create /group:"Cluster Group" /type:"Generic Application"')
    assert "Cluster Group: NODE1 -> NODE2" in running("node NODE1 /stop /whatif")


def test_explain_asks_the_other_nodes_before_it_allows_a_shutdown(running):
    assert "NODE1 can be shut down safely" in running("explain NODE1")
    running.access.replies = {"NODE2": PORT_TAKEN, "NODE3": PORT_TAKEN}
    output = running("explain NODE1")
    assert "NODE1 cannot be shut down safely" in output
    assert "port 80 is taken" in output


@pytest.mark.parametrize(
    ("line", "back"),
    [
        ("group WEB /moveto:NODE2 /wait", ("Group", "move", "WEB", "NODE1")),
        ("node NODE1 /pause /drain /wait", ("Node", "resume", "NODE1")),
    ],
)
def test_a_wait_fails_if_the_group_ends_on_its_old_node(running, monkeypatch, line, back):
    wait = moving.wait_until_online

    def move_back_and_wait(*arguments):
        with connect(socket_path=running.socket) as client:
            client.change(*back)
        return wait(*arguments)

    monkeypatch.setattr(moving, "wait_until_online", move_back_and_wait)
    assert "Group 'WEB' is on NODE1" in running(line, status=FAILED)


def test_the_hold_of_a_primary_covers_its_replicas_without_shortening_theirs(running):
    running("group SQL /create /template:postgresql-ha address=10.0.0.60/24")
    replicas = f"group/{running.group('SQL Replicas').id}"

    running("group SQL /hold:1h")
    assert replicas in running.access.config().holds
    running("group SQL /hold:off")
    assert not running.access.config().holds

    running('group "SQL Replicas" /hold:4h', "group SQL /hold:1h", "group SQL /hold:off")
    assert [replicas] == [*running.access.config().holds]


def test_a_resource_move_lists_everything_that_moved(running):
    running("group SHOP /create /node:NODE1", 'res DISK /create /group:WEB /type:"Generic Application"')
    running("res DISK /adddep:APP")
    assert ["APP", "DISK"] == [each["name"] for each in run(running, "res APP /moveto:SHOP")]


def test_previews_say_when_and_why_a_group_fails_back(running):
    running("res APP /removeowner:NODE1", "res APP /removeowner:NODE2", "res APP /addowner:*")
    assert running.group("WEB").owned == 3
    assert "no effect until it has preferred owners" in running("group WEB /prop AutoFailbackType=1 /whatif")
    running("group WEB /setowners:NODE2,NODE1")
    assert "It will fail back after NODE2 or NODE1 next joins" in running("group WEB /prop AutoFailbackType=1 /whatif")
    running("group WEB /prop AutoFailbackType=1 FailbackDelay=0", "node NODE1 /pause")

    preview = running("node NODE1 /resume /whatif")

    reason = "a node that it prefers to NODE3 has become available; NODE2 is the best one that can take it"
    assert f"Group WEB would fail back to NODE2: {reason}." in preview
