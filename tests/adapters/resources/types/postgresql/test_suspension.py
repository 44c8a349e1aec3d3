"""A suspended PostgreSQL primary with its replica resource. The test plays the replicated log."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import ResourceReported, SyncSetAnswered, SyncSetRequested, TerminateResource
from clussvc.model.states import ResourceState
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from tests.adapters.resources.conftest import WAIT_S, Driver, wait_until
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.adapters.resources.types.postgresql import test_shared_disk
from tests.adapters.resources.types.postgresql.test_replication import Pair, fill, home, is_standby  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import driver, new_data  # noqa: F401

pytestmark = [test_shared_disk.needs_postgresql, needs_freezer, pytest.mark.safety]
ONLINE, FAILED, OFFLINE = ResourceState.ONLINE, ResourceState.FAILED, ResourceState.OFFLINE


@pytest.fixture
def pair(home: ReplicaLayout, driver: Driver, new_data: Path) -> Pair:
    fill(home, new_data)
    made = Pair(driver, home)
    made.copy, made.leader = suspendable(made.copy), suspendable(made.leader)
    assert ONLINE is (report := driver.online(made.copy)).state, report
    return made


def promote(pair: Pair) -> None:
    """Promote the server, and wait until its replica resource has noticed.

    Here the standby itself listens at the primary's address. If the promotion is slow, the replica therefore begins a
    repair, during which it refuses a suspension.
    """
    pair.start(pair.leader)
    assert ONLINE is (report := pair.answer_until(pair.leader, ONLINE, FAILED)).state, report
    promoted = pair.query("select now()")
    polls = f"select count(*) from pg_stat_activity where query = 'execute follows' and query_start > '{promoted}'"
    wait_until(lambda: pair.query(polls) != "0", "the replica resource has polled the primary")


def suspend(pair: Pair) -> None:
    done = pair.driver.suspend(pair.copy, pair.leader, budget_ms=BUDGET_MS)
    assert {"copy", "leader"} == set(done.suspended), done


def resume(pair: Pair, epoch: int) -> None:
    for resource in (pair.copy, pair.leader):
        assert ONLINE is (report := pair.driver.resume(resource, epoch)).state, report


def test_a_primary_continues_its_term_or_never_commits_again(pair: Pair) -> None:
    """An open session survives a resume. A commit that arrives during a suspension is never made if that is
    discarded.
    """
    promote(pair)
    with pair.home.connect(WAIT_S) as session, ThreadPoolExecutor(1) as client:
        session.query("create table public.t(n int)")
        suspend(pair)
        first = client.submit(session.query, "insert into public.t values (1)")
        with pytest.raises(TimeoutError):
            first.result(0.2)
        resume(pair, 2)
        first.result()
        assert 1 == pair.term

        suspend(pair)
        second = client.submit(session.query, "insert into public.t values (2)")
        pair.driver.renew_lease()
        pair.driver.send(TerminateResource(resource=pair.leader.resource, epoch=2))
        pair.driver.wait_state(pair.leader, OFFLINE)
        # Even a replica that is resumed without its primary resource must not act as the primary.
        assert ONLINE is pair.driver.resume(pair.copy, 3).state
        with pytest.raises(ClusterError, match="does not answer"):
            second.result()
    wait_until(lambda: is_standby(pair), "the server has restarted as a standby")
    assert "1" == pair.query("select string_agg(n::text, ',') from t")

    # NODE2 is in sync and never connects, so the primary asks to remove it.
    pair.in_sync = ("NODE1", "NODE2")
    pair.start(pair.leader, epoch=3)
    pair.answer(pair.driver.wait(SyncSetRequested))  # The new term.
    pair.answer(pair.driver.wait(SyncSetRequested))  # The new timeline.
    assert ONLINE is pair.driver.wait_state(pair.leader, ONLINE, FAILED).state

    def removal(epoch: int, nodes=("NODE1",)) -> SyncSetRequested:
        """Return the request under this epoch, which may have arrived before the report of the resource's state."""

        def requests() -> list[SyncSetRequested]:
            received = [request for request in pair.driver.received(SyncSetRequested) if not request.timeline]
            return [request for request in received if (request.epoch, request.nodes) == (epoch, nodes)]

        wait_until(requests, f"the primary asks under epoch {epoch}")
        return requests()[-1]

    pair.answer(removal(3, ("NODE1", "NODE2")))  # It first makes sure that it receives the log's answers.
    removal(3)
    suspend(pair)
    resume(pair, 4)
    refused = removal(4)
    suspend(pair)
    pair.driver.send(SyncSetAnswered(resource=refused.resource, ticket=refused.ticket, refusal="the epoch is over"))
    resume(pair, 5)
    pair.answer(removal(5))
    wait_until(lambda: pair.query("show synchronous_standby_names") == "[('',)]", "commits no longer wait")
    assert FAILED not in [each.state for each in pair.driver.received(ResourceReported)]
