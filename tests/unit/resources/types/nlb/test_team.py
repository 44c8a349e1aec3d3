"""Polling between the members of a bi-directional affinity team: readiness, and the master's table."""

from __future__ import annotations

import json
import selectors
import socket
from pathlib import Path
from typing import Any

from clussvc.model.ids import HostId, ResourceId
from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.protocol.messages import OwnershipTable, RuleState, SlotTable
from clussvc.resources.types.nlb.host import control_socket
from clussvc.resources.types.nlb.host.team import POLL_INTERVAL_MS, SILENCE_MS, TeamMember, read_table, write_table

TABLE = OwnershipTable(
    number=7,
    generation=3,
    active=True,
    host=HostId(2),
    rules=(PortRule(start_port=80, end_port=80),),
    slots=(
        SlotTable(owners=(1, 2) * 30, dirty=0b1010, passing=RuleState.DRAINING),
        SlotTable(owners=(1,) * 60),
    ),
)


class FakeMember:
    """A fake team member, and the real client that polls it."""

    def __init__(self, directory: Path) -> None:
        self.now = 10_000
        self.news = 0
        self.selector = selectors.DefaultSelector()
        self._listening: socket.socket | None = None
        self._connection: socket.socket | None = None
        self._directory = directory
        self.partner = TeamMember(
            ResourceId("mate"), master=True, directory=directory, selector=self.selector, on_change=self._changed
        )

    def _changed(self) -> None:
        self.news += 1

    def begin(self) -> None:
        """Start listening."""
        self._listening = control_socket.listen(self._directory, control_socket.socket_name(ResourceId("mate")))

    def turn(self, answer: bytes | None) -> None:
        """Advance by one poll interval, and send this reply, if any."""
        self.now += POLL_INTERVAL_MS
        self.partner.tick(self.now)
        if self._listening is not None and self._connection is None:
            self._connection, _ = self._listening.accept()
        if self._connection is not None and answer is not None:
            assert json.loads(self._connection.recv(1000)) == {"ask": "team"}
            self._connection.sendall(answer)
            for key, _ in self.selector.select(5):
                key.data()

    def end(self) -> None:
        """Close both ends."""
        self.partner.close()
        for each in (self._connection, self._listening):
            if each is not None:
                each.close()
        self.selector.close()


def reply(able: bool, table: OwnershipTable | None = None) -> bytes:
    answer: dict[str, Any] = {"able": able, "table": write_table(table)}
    return json.dumps(answer).encode() + b"\n"


def test_table_round_trips_through_json() -> None:
    written = write_table(TABLE)

    assert written is not None
    assert TABLE == read_table(json.loads(json.dumps(written)))


def test_member_is_ready_only_while_it_reports_ready(tmp_path: Path) -> None:
    """It is not ready before it listens or after it stops answering. Only changed replies trigger the callback."""
    member = FakeMember(tmp_path)
    member.turn(None)
    assert not member.partner.is_ready(member.now)
    member.begin()
    member.turn(reply(True, TABLE))
    member.turn(reply(True, TABLE))
    assert member.partner.is_ready(member.now)
    assert TABLE == member.partner.table(member.now)
    assert 1 == member.news
    member.turn(reply(False))
    assert not member.partner.is_ready(member.now)
    member.turn(reply(True))
    assert member.partner.is_ready(member.now)
    for _ in range(SILENCE_MS // POLL_INTERVAL_MS + 1):
        member.turn(None)
    assert not member.partner.is_ready(member.now)
    assert None is member.partner.table(member.now)
    member.end()


def test_malformed_reply_is_ignored(tmp_path: Path) -> None:
    member = FakeMember(tmp_path)
    member.begin()
    member.turn(b"nonsense\n[1]\n")
    assert not member.partner.is_ready(member.now)
    member.turn(reply(True))
    assert member.partner.is_ready(member.now)
    member.end()
