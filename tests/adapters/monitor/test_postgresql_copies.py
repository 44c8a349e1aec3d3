"""A copy of a database and its leader on one node, with a log that is played by the test."""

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

from clussvc.model.copies import History
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import (
    BringOnline,
    CopiesAnswered,
    CopiesTold,
    OpenResource,
    PropertyChanged,
    ProviderSpec,
    ResourceLogged,
    ResourceReported,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.states import ResourceState
from clussvc.resources.type_info import complete_private
from clussvc.resources.types.catalogue import TypeCatalogue
from clussvc.resources.types.postgresql_home import Home
from clussvc.resources.types.postgresql_keeper import places_in, standby_names
from clussvc.resources.types.postgresql_source import Headway
from tests.adapters.monitor.conftest import Driver, spec, wait_until
from tests.adapters.monitor.test_postgresql import driver, free_port, new_data, pytestmark  # noqa: F401

COPY, LEADER = (TypeCatalogue().find(name) for name in ("PostgreSQL Copy", "PostgreSQL Leader"))


@pytest.fixture
def home() -> Iterator[Home]:
    made = Path(tempfile.mkdtemp(prefix="clussvc-pg-"))
    try:
        shutil.chown(made, "postgres", "postgres")
        yield Home(folder=made / "sql", port=free_port(), user="postgres")
    finally:
        shutil.rmtree(made)


class Pair:
    """Both resources, and what the log knows of who may lead."""

    def __init__(self, driver: Driver, home: Home) -> None:
        self.driver = driver
        self.home = home
        self.in_step: tuple[str, ...] = ()
        self.term = 0
        self.refusal = ""
        self.history: History | None = None
        """None plays functional level 1."""
        private = complete_private(
            COPY.info,
            {"Folder": str(home.folder), "Port": home.port, "LeaderAddress": "127.0.0.1", "Password": "a:'\\ secret"},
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
        """Be the log until the resource is in one of these states."""
        while True:
            report = self.driver.wait(
                CopiesTold | ResourceReported,
                lambda each: (
                    isinstance(each, CopiesTold) or (each.resource == resource.resource and each.state in states)
                ),
            )
            if isinstance(report, ResourceReported):
                return report
            self.answer(report)

    def answer(self, report: CopiesTold) -> None:
        refusal = self.refusal
        if report.nodes is None:
            self.term += 1
        elif report.term != self.term:
            refusal = "the term is over"
        elif not refusal:
            self.in_step = report.nodes
        if self.history is not None and report.timeline:
            self.history = replace(self.history, allotted=report.timeline)
        self.driver.send(
            CopiesAnswered(
                resource=report.resource,
                ticket=report.ticket,
                refusal=refusal,
                nodes=self.in_step,
                term=self.term,
                history=self.history,
            )
        )

    def ask(self, query: str) -> str:
        with self.home.talk() as talk:
            return "".join(talk.ask(query)[0]) if query.startswith("select") else str(talk.ask(query))

    def told(self) -> str:
        return "\n".join(each.text for each in self.driver.seen if isinstance(each, ResourceLogged))


@pytest.fixture
def pair(home: Home, driver: Driver, new_data: Path) -> Pair:
    """Online, and leading a database that an administrator has made."""
    fill(home, new_data)
    return leading(home, driver)


def fill(home: Home, data: Path) -> None:
    home.folder.mkdir()
    subprocess.run(["cp", "-a", data, home.data], check=True)


def leading(home: Home, driver: Driver) -> Pair:
    made = Pair(driver, home)
    made.start(made.copy)
    made.start(made.leader)
    report = made.answer_until(made.leader, ResourceState.ONLINE, ResourceState.FAILED)
    assert ResourceState.ONLINE is report.state, (report, made.told())
    return made


def test_the_first_leader_makes_the_data(home: Home, driver: Driver) -> None:
    """Nobody else may lead by then. When it is stopped, its server is a copy again, and the next term goes on."""
    pair = leading(home, driver)
    assert ("NODE1",) == pair.in_step
    changed = {each.name: each.value for each in pair.driver.seen if isinstance(each, PropertyChanged)}
    assert {"Initialize": 0} == changed
    pair.ask("create table t as select 7 as seven")
    pair.driver.send(TakeOffline(resource=pair.leader.resource, epoch=1))
    assert "" == pair.driver.wait_state(pair.leader, ResourceState.OFFLINE, ResourceState.FAILED).detail

    wait_until(lambda: is_copy(pair), "it is a copy")
    assert "7" == pair.ask("select seven from t")
    pair.start(pair.leader, epoch=2)
    assert ResourceState.ONLINE is pair.answer_until(pair.leader, ResourceState.ONLINE, ResourceState.FAILED).state
    assert "00000003" == pair.ask("select pg_walfile_name(pg_current_wal_lsn())")[:8], "each term has its timeline"
    assert "7" == pair.ask("select seven from t")


def test_a_killed_server_fails_both(pair: Pair) -> None:
    os.kill(pair.home.server(), signal.SIGKILL)
    failed: set[str] = set()
    while len(failed) < 2:
        failed.add(pair.driver.wait(ResourceReported, lambda each: each.state is ResourceState.FAILED).resource)


def test_terminated_it_writes_no_more(pair: Pair) -> None:
    """Not even in a session that was open; and the copy is no failure."""
    with pair.home.talk() as session:
        session.ask("create table t(n int)")
        pair.driver.send(TerminateResource(resource=pair.leader.resource, epoch=1))
        pair.driver.wait_state(pair.leader, ResourceState.OFFLINE)
        with pytest.raises(ClusterError, match="does not answer"):
            session.ask("insert into t values (1)")
    wait_until(lambda: is_copy(pair), "it is a copy")
    assert not [one for one in pair.driver.seen if getattr(one, "state", None) is ResourceState.FAILED]


def test_commits_wait_for_nobody_when_it_is_alone(pair: Pair) -> None:
    """And somebody who changes the setting by hand finds it put right."""
    pair.ask("alter system set synchronous_standby_names = 'other'")
    pair.ask("select pg_reload_conf()")
    wait_until(lambda: pair.ask("show synchronous_standby_names") == "[('',)]", "it is put right")
    pair.ask("set synchronous_commit = on; create table t(n int)")


def test_a_copy_that_was_promoted_by_hand_acknowledges_nothing(home: Home, driver: Driver, new_data: Path) -> None:
    """And the cluster makes a copy of it again before it leads."""
    fill(home, new_data)
    pair = Pair(driver, home)
    pair.start(pair.copy)
    driver.wait_state(pair.copy, ResourceState.ONLINE)
    pair.ask("select pg_promote()")
    with pytest.raises(ClusterError, match="does not answer"), home.talk(limit_s=0.5) as session:
        session.ask("set synchronous_commit = on; create table t(n int)")
    pair.in_step = ("NODE1",)
    pair.start(pair.leader)
    assert ResourceState.ONLINE is pair.answer_until(pair.leader, ResourceState.ONLINE, ResourceState.FAILED).state
    assert "promoted" in pair.told()


def test_what_an_interrupted_start_left_among_the_data_is_removed(home: Home, new_data: Path) -> None:
    """The server could not read it, and so nobody could copy from it."""
    fill(home, new_data)
    left, kept = home.data / "postgresql.auto.conf.77-140234567890123", home.data / "postgresql.auto.conf.2026-01-01"
    left.touch()
    kept.touch()
    home.prepare("secret", (), readable=False)
    home.make_copy("host=127.0.0.1")
    assert kept.exists() and not left.exists()


def is_copy(pair: Pair) -> bool:
    try:
        return pair.ask("select pg_is_in_recovery()") == "t"
    except Exception:  # noqa: BLE001 -- it is being started
        return False


def test_each_change_moves_every_name_that_stays() -> None:
    """So a sender that has not read the new setting can be told by the place that it shows."""
    setting = ""
    for copies in (["b"], ["b", "c"], ["c"], ['c"d', "c"], ["a", "b", "c"], ["b", "c"], ["b", "c"]):
        before, setting = places_in(setting), standby_names(copies, setting)
        assert set(copies) == places_in(setting).keys()
        assert not before.items() & places_in(setting).items()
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
def test_being_sent_a_timeline_is_not_following(looks, leader_at, in_vain):
    headway, answers = Headway(), [] if leader_at is None else [leader_at]
    for replayed, sent in looks:
        headway.see(replayed, sent=sent)

    assert [headway.in_vain("1", answers.pop) for _ in range(3)] == [in_vain] * 3
    headway.see("0/3", sent=True)
    assert not headway.in_vain("1", answers.pop)
