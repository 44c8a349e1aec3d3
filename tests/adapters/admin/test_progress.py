"""``Cluster.progress``: a long poll that returns when an operation has a final result."""

from __future__ import annotations

import threading
import time

import pytest

from clussvc.admin.client import CommandRefused
from clussvc.groups.progress import FAILURE_STANDS_MS


@pytest.fixture
def group(local):
    """A group with one resource, offline."""
    local.change("Group", "create", "G")
    local.change("Resource", "create", "R", "Generic Application", "G", False, [], [text("CommandLine", "/bin/true")])
    return "G"


def text(name, value):
    return {"name": name, "text": value, "parts": [], "format": None}


def test_a_wait_returns_when_the_operation_finishes(place, local, group):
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
    returned_s = time.monotonic()
    timer.join()

    assert (answer["progress"], answer["final"], answer["open"]) == ("done", True, [])
    assert returned_s >= ended_s[0]


def test_a_failure_is_final_only_after_it_persists(place, local, group):
    """A restart may follow at once. A client that does not wait gets the current state, marked as not final."""
    place.access.failing = {"R"}
    local.change("Group", "online", group)
    early = local.wait_for("group online", group, limit_s=0)
    begun_s = time.monotonic()
    final = local.wait_for("group online", group)

    assert (early["progress"], early["final"]) == ("failed", False)
    assert (final["progress"], final["final"]) == ("failed", True)
    assert time.monotonic() - begun_s >= FAILURE_STANDS_MS / 1_000
    assert final["facts"]["why"]["fields"]["error"]["text"] == "R failed on NODE1: it was told to fail"


def test_a_deleted_group_is_skipped_unless_it_is_the_only_one(place, local, group):
    local.change("Group", "create", "H")
    local.change("Group", "delete", "H")

    answer = local.wait_for("group online", group, "H", limit_s=0)
    assert (answer["of"], answer["progress"]) == (1, "done")
    with pytest.raises(CommandRefused, match="no group 'H'"):
        local.wait_for("group online", "H", limit_s=0)


@pytest.mark.parametrize(
    ("operation", "names", "why"),
    [
        ("group dance", ["G"], "use one of group online, "),
        ("group online", [], "Give the names"),
        ("quorum change", ["G"], "Give the names"),
    ],
)
def test_invalid_operations_are_refused(local, operation, names, why):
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
def test_node_quorum_and_resource_operations_finish(local, group, operation, change, names):
    local.change(*change, *names)

    assert local.wait_for(operation, *names, limit_s=20)["progress"] == "done"


def test_an_eviction_finishes_when_the_node_is_gone(place, local):
    place.access.kill("NODE3")
    local.change("Node", "evict", "NODE3")

    assert local.wait_for("node evict", "NODE3", limit_s=20)["progress"] == "done"
