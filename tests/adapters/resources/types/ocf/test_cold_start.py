"""Which replica is a candidate when the stored scores may predate Pacemaker's last actions."""

import os
from dataclasses import replace

import pytest

from clussvc.model.resources.clone_state import CloneState, DataPosition, Member, Role
from clussvc.plugin.sdk.sockets.service_link import connect
from clussvc.resources.types.ocf.cold_start import expire_score, newest_nodes
from clussvc.service.agents.server import AgentServer
from clussvc.state.updates import CreateResource
from clussvc.system.host import pacemaker
from tests.cli.fake_access import FakeAccess


def member(timeline, lsn, *, primary=False, promotion=0):
    position = DataPosition(timeline=timeline, lsn=lsn, is_primary=primary, promotion=promotion)
    return Member(run="", number=0, role=Role.UNPROMOTED, position=position, pacemaker_s=100)


def clone(*members):
    names = {1: "A", 2: "B"}
    return CloneState(
        node=1, names=names, addresses={}, members=dict(enumerate(members, 1)), stopping=(), promotions={}
    )


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ([member(1, 9, primary=True), member(2, 5, primary=True)], "[2]"),
        ([member(1, 9, primary=True), member(2, 5)], "[2]"),
        ([member(1, 5, primary=True), member(1, 9)], "[1]"),
        ([member(1, 5), member(1, 9)], "[2]"),
        ([member(1, 5), member(1, 5)], "[1, 2]"),
        ([member(1, 5, primary=True), member(1, 9, primary=True)], "A and B were primaries"),
        ([member(1, 5, primary=True)], "only 1 of 2"),
        ([member(1, 5), member(1, 9, promotion=7)], "on B is unknown"),
    ],
)
def test_the_data_decides(members, expected):
    assert expected in str(newest_nodes(clone(*members), 2))


def test_only_a_promotion_after_pacemakers_last_change_counts():
    states = [replace(clone(member(1, 1)), promotions=each) for each in ({}, {1: 99}, {1: 101})]
    assert [True, True, False] == [each.is_cold for each in states]


def test_a_score_expires_once_for_each_run_of_pacemaker(tmp_path, monkeypatch, request):
    monkeypatch.setattr(pacemaker, "CIB", tmp_path / "cib.xml")
    access = FakeAccess()
    server = AgentServer(access, tmp_path)
    server.start()
    request.addfinalizer(server.stop)
    link = connect(tmp_path / "default")
    access.execute(
        CreateResource(resource="DB", name="DB", type="Generic Application", group=min(access.config().groups))
    )

    def survives(changed_s, *, adopted=False):
        pacemaker.CIB.touch()
        os.utime(pacemaker.CIB, (changed_s, changed_s))
        link.request("set", "", "reboot", "master-db", "10", "")
        expire_score(link, "DB", "db", adopted=adopted)
        return "master-db" in access.config().nodes[1].transient_attributes

    assert [True, True, False, True] == [survives(1, adopted=True), survives(1), survives(2), survives(2)]
