"""No command stops a group without naming it, no drain hangs, and simulations agree with the commands."""

import pytest

from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import APPLICATION, cluster
from tests.cli.risks.test_confirmations import FAILED

__all__ = ["cluster"]

DEPENDS = "group LOW /prop FirmDependencies=WEB"
COMPETES = ("node NODE2 /prop Limits=slots=1", "group LOW /prop Uses=slots=1", "group WEB /prop Uses=slots=1")
OUTRANKS = (*COMPETES, "group WEB /prop Priority=3000")
CONFINED = ("group WEB /offline", "res APP /removeowner:NODE1", "group WEB /moveto:NODE2")
COMMANDS = {
    "node NODE1 /pause /drain /wait": OUTRANKS,
    "group WEB /moveto:NODE2": OUTRANKS,
    "res APP /removeowner:NODE1": OUTRANKS,
    "group WEB /online": (*OUTRANKS, *CONFINED),
    "res APP /online": (*OUTRANKS, *CONFINED),
    "group WEB /offline": (DEPENDS,),
    "res APP /delete": (DEPENDS,),
    "node NODE2 /setattribute:ping=0 /yes": ("group LOW /prop NodeConditions=ping!=0",),
    "res JOB /removeowner:NODE2": (),
    "node NODE2 /stop": (),
}
"""Commands that stop the group LOW, each with its preparation."""


@pytest.fixture
def pair(cluster):
    """WEB runs on NODE1. LOW runs on NODE2, and its only other possible owner is paused."""
    cluster.access.planned = True
    cluster("group LOW /create /node:NODE2", f"res JOB /create /group:LOW {APPLICATION}", "res JOB /removeowner:NODE1")
    cluster("node NODE3 /pause", "group * /online")
    return cluster


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_names_the_group_that_it_stops(pair, command):
    for line in COMMANDS[command]:
        assert "This stops" not in pair(line)
    assert "This stops group LOW, because" in pair(command)


def test_a_drain_that_stops_a_group_needs_force_in_the_new_form(pair):
    pair(*OUTRANKS)
    assert "Group LOW would stop" in linux_style(pair, "node drain NODE1", status=7)
    assert not pair.access.config().node_named("NODE1").paused


def test_a_group_without_a_node_ends_every_wait_and_allows_the_resume(pair):
    pair("res JOB /removeowner:NODE2")
    pair("node NODE2 /pause /drain /wait:30", "node NODE2 /resume")
    assert "has no node to run on" in pair("group LOW /moveto /wait:30", status=FAILED)


def test_a_simulated_move_is_refused_like_the_real_one(pair):
    pair(*COMPETES)
    assert "cannot move to NODE2" in pair("simulate group WEB moveto NODE2")
