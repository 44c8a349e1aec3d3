"""A PostgreSQL replica and its primary resource on one node. The test plays the replicated log."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import (
    BringOnline,
    OpenResource,
    PropertyChanged,
    ProviderSpec,
    ResourceLogged,
    ResourceReported,
    ResourceSpec,
    SyncSetAnswered,
    SyncSetRequested,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.resources.replicas import WalHistory
from clussvc.model.states import ResourceState
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import installed_types
from clussvc.resources.types.postgresql.replication.sync import priorities_in, standby_names
from clussvc.resources.types.postgresql.replication.upstream import ReplayProgress
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from tests.adapters.resources.conftest import Driver, spec, wait_until
from tests.adapters.resources.types.postgresql.test_shared_disk import (  # noqa: F401
    driver,
    free_port,
    needs_postgresql,
    new_data,
)

pytestmark = needs_postgresql

COPY, LEADER = (installed_types().find(name) for name in ("PostgreSQL Copy", "PostgreSQL Leader"))


@pytest.fixture
def home() -> Iterator[ReplicaLayout]:
    made = Path(tempfile.mkdtemp(prefix="clussvc-pg-"))
    try:
        shutil.chown(made, "postgres", "postgres")
        yield ReplicaLayout(directory=made / "sql", port=free_port(), user="postgres")
    finally:
        shutil.rmtree(made)


class Pair:
    """A replica resource, a primary resource, and the synchronous set of the simulated log."""

    def __init__(self, driver: Driver, home: ReplicaLayout) -> None:
        self.driver = driver
        self.home = home
        self.in_sync: tuple[str, ...] = ()
        self.term = 0
        self.refusal = ""
        self.history = WalHistory()
        private = complete_private(
            COPY.info,
            {
                "Folder": str(home.directory),
                "Port": home.port,
                "LeaderAddress": "127.0.0.1",
                "Password": "a:'\\ secret",
            },
        )
        self.copy = replace(
            spec("copy", "PostgreSQL Copy", group="copies", pending_timeout_ms=60_000),
            private=private,
            node_name="NODE1",
        )
        shown = {name: value for name, value in private.items() if name != "Password"}
        led = ProviderSpec(name="copy", type="PostgreSQL Copy", private=shown)
        self.leader = replace(
            spec("leader", "PostgreSQL Leader", group="lead", pending_timeout_ms=60_000),
            private=complete_private(LEADER.info, {"Of": "copy", "Initialize": 1}),
            node_name="NODE1",
            providers=(led,),
        )

    def start(self, resource: ResourceSpec, epoch: int = 1) -> None:
        self.driver.send(OpenResource(spec=resource))
        self.driver.send(BringOnline(resource=resource.resource, epoch=epoch))

    def answer_until(self, resource: ResourceSpec, *states: ResourceState) -> ResourceReported:
        """Answer for the replicated log until the resource is in one of these states."""
        while True:
            report = self.driver.wait(
                SyncSetRequested | ResourceReported,
                lambda each: (
                    isinstance(each, SyncSetRequested) or (each.resource == resource.resource and each.state in states)
                ),
            )
            if isinstance(report, ResourceReported):
                return report
            self.answer(report)

    def answer(self, report: SyncSetRequested) -> None:
        refusal = self.refusal
        if report.nodes is None:
            self.term += 1
        elif report.term != self.term:
            refusal = "the term is over"
        elif not refusal:
            self.in_sync = report.nodes
        if report.timeline:
            self.history = replace(self.history, allotted=report.timeline)
        self.driver.send(
            SyncSetAnswered(
                resource=report.resource,
                ticket=report.ticket,
                refusal=refusal,
                nodes=self.in_sync,
                term=self.term,
                history=self.history,
            )
        )

    def query(self, query: str) -> str:
        with self.home.connect() as talk:
            talk.query("set search_path = public")
            return "".join(talk.query(query)[0]) if query.startswith("select") else str(talk.query(query))

    def log_text(self) -> str:
        return "\n".join(each.text for each in self.driver.reports if isinstance(each, ResourceLogged))


@pytest.fixture
def pair(home: ReplicaLayout, driver: Driver, new_data: Path) -> Pair:
    """Provide an online primary of a database that an administrator has created."""
    fill(home, new_data)
    return start_primary(home, driver)


def fill(home: ReplicaLayout, data: Path) -> None:
    home.directory.mkdir()
    subprocess.run(["cp", "-a", data, home.data], check=True)


def start_primary(home: ReplicaLayout, driver: Driver) -> Pair:
    made = Pair(driver, home)
    made.start(made.copy)
    made.start(made.leader)
    report = made.answer_until(made.leader, ResourceState.ONLINE, ResourceState.FAILED)
    assert ResourceState.ONLINE is report.state, (report, made.log_text())
    return made


def test_the_first_primary_may_start_before_its_replica(home: ReplicaLayout, driver: Driver) -> None:
    pair = Pair(driver, home)
    pair.start(pair.leader)
    pair.answer(driver.wait(SyncSetRequested))
    wait_until(lambda: home.has_data, "the database is created")
    assert "postgres" == home.directory.owner()

    pair.start(pair.copy)

    states = ResourceState.ONLINE, ResourceState.FAILED
    assert "" == pair.answer_until(pair.leader, *states).detail
    assert "1" == pair.query("select 1")


def test_the_first_primary_creates_the_database(home: ReplicaLayout, driver: Driver) -> None:
    """Only its node is in sync. After an offline the server is a standby again, and the next term continues."""
    pair = start_primary(home, driver)
    assert ("NODE1",) == pair.in_sync
    changed = {each.name: each.value for each in pair.driver.reports if isinstance(each, PropertyChanged)}
    assert {"Initialize": 0} == changed
    pair.query("create table t as select 7 as seven")
    pair.driver.send(TakeOffline(resource=pair.leader.resource, epoch=1))
    assert "" == pair.driver.wait_state(pair.leader, ResourceState.OFFLINE, ResourceState.FAILED).detail

    wait_until(lambda: is_standby(pair), "it is a copy")
    assert "7" == pair.query("select seven from t")
    pair.start(pair.leader, epoch=2)
    assert ResourceState.ONLINE is pair.answer_until(pair.leader, ResourceState.ONLINE, ResourceState.FAILED).state
    assert "00000003" == pair.query("select pg_walfile_name(pg_current_wal_lsn())")[:8], "each term has its timeline"
    assert "7" == pair.query("select seven from t")


def test_a_killed_server_fails_both_resources(pair: Pair) -> None:
    os.kill(pair.home.postmaster_pid(), signal.SIGKILL)
    failed: set[str] = set()
    while len(failed) < 2:
        failed.add(pair.driver.wait(ResourceReported, lambda each: each.state is ResourceState.FAILED).resource)


def test_a_terminated_primary_accepts_no_more_writes(pair: Pair) -> None:
    """Even an open session cannot write, and the replica resource does not fail."""
    with pair.home.connect() as session:
        session.query("create table public.t(n int)")
        pair.driver.send(TerminateResource(resource=pair.leader.resource, epoch=1))
        pair.driver.wait_state(pair.leader, ResourceState.OFFLINE)
        with pytest.raises(ClusterError, match="does not answer"):
            session.query("insert into public.t values (1)")
    wait_until(lambda: is_standby(pair), "it is a copy")
    assert not [one for one in pair.driver.reports if getattr(one, "state", None) is ResourceState.FAILED]


def test_commits_wait_for_no_standby_on_a_lone_primary(pair: Pair) -> None:
    """A manual change of synchronous_standby_names is reverted."""
    pair.query("alter system set synchronous_standby_names = 'other'")
    pair.query("select pg_reload_conf()")
    wait_until(lambda: pair.query("show synchronous_standby_names") == "[('',)]", "it is put right")
    pair.query("set synchronous_commit = on; create table t(n int)")


def test_a_manually_promoted_replica_acknowledges_no_commit(
    home: ReplicaLayout, driver: Driver, new_data: Path
) -> None:
    """The cluster restarts it as a standby before promoting it."""
    fill(home, new_data)
    pair = Pair(driver, home)
    pair.start(pair.copy)
    driver.wait_state(pair.copy, ResourceState.ONLINE)
    pair.query("select pg_promote()")
    with pytest.raises(ClusterError, match="does not answer"), home.connect(limit_s=0.5) as session:
        session.query("set synchronous_commit = on; create table public.t(n int)")
    pair.in_sync = ("NODE1",)
    pair.start(pair.leader)
    assert ResourceState.ONLINE is pair.answer_until(pair.leader, ResourceState.ONLINE, ResourceState.FAILED).state
    assert "promoted" in pair.log_text()


def test_temporary_files_of_an_interrupted_start_are_removed(home: ReplicaLayout, new_data: Path) -> None:
    """The server could not read them, so every base backup would fail."""
    fill(home, new_data)
    left, kept = home.data / "postgresql.auto.conf.77-140234567890123", home.data / "postgresql.auto.conf.2026-01-01"
    left.touch()
    kept.touch()
    home.prepare("secret", (), readable=False)
    home.configure_standby("host=127.0.0.1")
    assert kept.exists() and not left.exists()


def is_standby(pair: Pair) -> bool:
    try:
        return pair.query("select pg_is_in_recovery()") == "t"
    except Exception:  # noqa: BLE001 -- it is being started
        return False


def test_each_change_gives_every_remaining_name_a_new_priority() -> None:
    """A WAL sender that has not loaded the new setting can then be recognised by its priority."""
    setting = ""
    for copies in (["b"], ["b", "c"], ["c"], ['c"d', "c"], ["a", "b", "c"], ["b", "c"], ["b", "c"]):
        before, setting = priorities_in(setting), standby_names(copies, setting)
        assert set(copies) == priorities_in(setting).keys()
        assert not before.items() & priorities_in(setting).items()
        assert setting.startswith(f"FIRST {len(copies)} (")
    assert "" == standby_names([], setting)


@pytest.mark.parametrize(
    ("looks", "leader_at", "in_vain"),
    [
        ([("0/1", True), ("0/1", False), ("0/1", True)], 2, True),
        ([("0/1", True), ("0/1", False), ("0/1", True)], 1, False),
        ([("0/1", True), ("0/1", False), ("0/2", True)], None, False),
        ([("0/1", True), ("0/1", True)], None, False),
    ],
    ids=["has what the leader never had", "idle after an interruption", "catches up", "idle"],
)
def test_a_diverged_replica_is_detected_although_it_streams(looks, leader_at, in_vain):
    headway, answers = ReplayProgress(), [] if leader_at is None else [leader_at]
    for replayed, sent in looks:
        headway.update(replayed, sent=sent)

    assert [headway.is_diverged("1", answers.pop) for _ in range(3)] == [in_vain] * 3
    headway.update("0/3", sent=True)
    assert not headway.is_diverged("1", answers.pop)
