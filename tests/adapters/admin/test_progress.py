"""The question how far an operation is, held open by the service until there is an answer that lasts."""

from __future__ import annotations

import threading
import time

import pytest

from clussvc.admin.client import CommandRefused, connect
from clussvc.groups.progress import FAILURE_STANDS_MS
from clussvc.model.errors import ClusterError
from tests.cli.earlier_release import earlier_release


@pytest.fixture
def group(local):
    """A group with one resource, offline."""
    local.change("Group", "create", "G")
    local.change("Resource", "create", "R", "Generic Application", "G", False, [], [text("CommandLine", "/bin/true")])
    return "G"


def text(name, value):
    return {"name": name, "text": value, "parts": [], "format": None}


def test_who_waits_is_told_at_once(place, local, group):
    """Not at the end of a pause between two questions."""
    place.access.hold = True
    local.change("Group", "online", group)
    assert local.wait_for("group online", group, limit_s=0)["progress"] == "pending"

    ended_s = []

    def settle():
        ended_s.append(time.monotonic())
        place.access.hold = False
        place.access.settle()

    timer = threading.Timer(0.3, settle)
    timer.start()
    answer = local.wait_for("group online", group)
    told_s = time.monotonic()
    timer.join()

    assert (answer["progress"], answer["final"], answer["open"]) == ("done", True, [])
    assert told_s >= ended_s[0]


def test_a_failure_counts_when_it_stands(place, local, group):
    """A restart may follow at once. Whoever does not wait for that is told how it looks."""
    place.access.failing = {"R"}
    local.change("Group", "online", group)
    looks = local.wait_for("group online", group, limit_s=0)
    begun_s = time.monotonic()
    stands = local.wait_for("group online", group)

    assert (looks["progress"], looks["final"]) == ("failed", False)
    assert (stands["progress"], stands["final"]) == ("failed", True)
    assert time.monotonic() - begun_s >= FAILURE_STANDS_MS / 1_000
    assert stands["why"] == "In group 'G' on NODE1 failed: R (it was told to fail)."


def test_several_groups_and_one_that_was_deleted(place, local, group):
    """It is left out; one that is asked for alone has to exist."""
    local.change("Group", "create", "H")
    local.change("Group", "delete", "H")

    answer = local.wait_for("group online", group, "H", limit_s=0)
    assert (answer["of"], answer["progress"]) == (1, "done")
    with pytest.raises(CommandRefused, match="no group 'H'"):
        local.wait_for("group online", "H", limit_s=0)


@pytest.mark.parametrize(
    ("operation", "names", "why"),
    [
        ("group dance", ["G"], "choose one of group online, "),
        ("group online", [], "Name what"),
        ("quorum change", ["G"], "Name what"),
    ],
)
def test_what_cannot_be_waited_for_is_named(local, operation, names, why):
    with pytest.raises(CommandRefused, match=why):
        local.wait_for(operation, *names, limit_s=0)


@pytest.mark.parametrize(
    ("operation", "change", "names"),
    [
        ("node pause", ("Node", "pause"), ["NODE2"]),
        ("quorum change", ("Cluster", "renew_log"), []),
        ("resource online", ("Resource", "online"), ["R"]),
    ],
)
def test_other_operations(local, group, operation, change, names):
    local.change(*change, *names)

    assert local.wait_for(operation, *names, limit_s=20)["progress"] == "done"


def test_an_evicted_node_is_gone(place, local):
    place.access.kill("NODE3")
    local.change("Node", "evict", "NODE3")

    assert local.wait_for("node evict", "NODE3", limit_s=20)["progress"] == "done"


def test_a_node_of_an_earlier_release_cannot_be_asked(place):
    with (
        earlier_release(),
        connect(socket_path=place.socket) as client,
        pytest.raises(ClusterError) as refused,
    ):
        client.wait_for("group online", "Cluster Group", limit_s=0)

    assert refused.value.code == "older-release"
