"""Two nodes that ask each other, without the network between: clocks that differ, long logs, holes in a history."""

import time
from types import SimpleNamespace

import pytest

from clussvc.admin.objects import make_servants
from clussvc.admin.roles import Caller, Role
from clussvc.model.log_lines import lines_of, stamp
from clussvc.model.records import GAP, HistoryEntry, Record
from clussvc.service import inquiries
from tests.cli.fake_access import FakeAccess

HOUR_MS = 3_600_000


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    """The clock of the second is an hour ahead."""
    here, there, file = FakeAccess(), FakeAccess(), SimpleNamespace(data=tmp_path, keys=None)
    clock = [time.time_ns() // 1_000_000]

    def ask_member(*words):
        question = words[-1]()
        with monkeypatch.context() as far:
            far.setattr(inquiries, "_wall_ms", lambda: clock[0] + HOUR_MS)
            return inquiries.Inquiries(there, file, None, {}).answer(question)

    monkeypatch.setattr(inquiries, "_wall_ms", lambda: clock[0])
    monkeypatch.setattr(inquiries, "ask_member", ask_member)
    monkeypatch.setattr(inquiries, "tls_of", lambda keys: (None, None))
    here.inquire = lambda question, nodes=(): inquiries.Inquiries(here, file, None, {}).inquire(question, ["NODE2"])
    return here, there, make_servants(here, Caller(who="ann", role=Role.OPERATOR))


def test_a_log_comes_in_parts_and_by_the_clock_of_who_asks(nodes, tmp_path, monkeypatch):
    monkeypatch.setattr(inquiries, "LOG_CHARS_MAX", 100)
    lines = [f"{stamp(HOUR_MS + 1_000 * second)}000Z info     a.b x=1\n" for second in range(9)]
    (tmp_path / "service.log.1").write_text("".join(lines[:4]))
    (tmp_path / "service.log").write_text("\0\0torn\n" + "".join(lines[4:]))
    parts = [nodes[2]["Insight"].log("NODE2", 3_000, 5_000, skip)["ok"] for skip in (0, 2)]
    assert [each["more"] for each in parts] == [True, False]
    assert [line.at_ms for each in parts for line in lines_of("NODE2", each)] == [3_000, 4_000, 5_000]


def test_a_cursor_loses_nothing_that_another_node_has(nodes):
    here, there, servants = nodes
    whole = [each.cursor for each in there._history]
    gap = HistoryEntry(cursor=whole[4] + 999, at_ms=0, record=Record(name=GAP, message="", kind="cluster", object=""))
    here._history[2:5] = [gap]

    def read():
        cursor, seen, lost = 0, [], False
        while cursor < whole[-1]:
            said = servants["EventStream"].poll(cursor, 2, 0)["ok"]
            cursor, seen, lost = (
                said["cursor"],
                seen + [each["cursor"] for each in said["events"]],
                lost or said["lost"],
            )
        return seen, lost

    assert read() == (whole, False)
    there._history[2:5] = [gap]
    assert read() == (whole[:2] + whole[5:], True)


def test_an_unknown_question_harms_nobody(nodes):
    assert "cannot answer" in nodes[0].inquire({"topic": "weather"})["NODE2"]["silent"]
