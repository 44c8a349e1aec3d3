"""What the core learns about its leadership when the members of the Raft log change."""

# ruff: noqa: F811 -- fixtures are imported

import queue

import pytest

from clussvc.consensus.engines import RaftEngine
from clussvc.consensus.raft.values import OutcomeKind
from clussvc.core.actions import AddLogMember, RemoveLogMember
from tests.adapters.consensus.raft.test_thread import LIMIT_S, trio  # noqa: F401
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("loopback")


def test_a_leader_that_stalls_during_a_change_of_members_remains_the_coordinator(trio, monkeypatch):
    """Its lease expires in the stall, and waiting replies renew it in the step that also answers the request."""
    leader = trio.lead()
    thread = trio.threads[leader]
    engine = RaftEngine(thread, lambda: "")
    outcomes = queue.Queue()
    replies = []
    monkeypatch.setattr(thread, "receive", lambda *reply: replies.append(reply))
    wait_until(lambda: len(replies) >= 6, "both followers have answered three heartbeats")

    with thread._stepping:
        monkeypatch.undo()
        for reply in replies:
            thread.receive(*reply)
        engine.change_members(AddLogMember(node=leader % 3 + 1), outcomes.put)
        wait_until(lambda: not thread.is_leader_with_lease, "the lease has expired")
    outcomes.get(timeout=LIMIT_S)

    with thread._stepping:
        _, is_coordinator = trio.leaders[leader]
        assert is_coordinator or not thread.is_leader_with_lease


def test_new_members_are_reported_although_the_leader_is_the_same(trio, monkeypatch):
    leader = trio.lead()
    thread = trio.threads[leader]
    removed = leader % 3 + 1
    reported = []
    outcomes = queue.Queue()
    monkeypatch.setattr(thread, "_on_leader_changed", lambda *_: reported.append(thread.members))

    RaftEngine(thread, lambda: "").change_members(RemoveLogMember(node=removed), outcomes.put)

    assert OutcomeKind.COMMITTED is outcomes.get(timeout=LIMIT_S).kind
    wait_until(lambda: {1, 2, 3} - {removed} in reported, "the remaining members are reported")
