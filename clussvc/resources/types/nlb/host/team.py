"""Bi-directional affinity teams: host processes on several interfaces of one node that share one bucket map.

Both sides of a firewall see the same connections, each from its own end. The packets of both directions must reach the
same machine, so all members of the team use the buckets of one member, the *master*. Members that face the servers swap
source and destination first (``ReverseHash``). The other members keep their own heartbeats and membership, but do not
use their own buckets.

A machine on which one member is missing must take no traffic on the others, because the replies to what it accepts on
one side would be dropped on the other. The members therefore poll each other over their sockets many times a second,
and each takes part in its cluster only while all others are ready. A member that stops answering counts as not ready.

If one member drains, all do, until the master has no connections left. Each member's filter tracks its own direction of
a connection, so that both directions stay on their machine when a bucket moves, even if addresses are translated.
"""

from __future__ import annotations

import contextlib
import json
import selectors
import socket
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.model.ids import HostId, ResourceId
from clussvc.nlb.config.parameters import Team
from clussvc.nlb.config.port_rule import PortRule, parse_rules
from clussvc.nlb.protocol.heartbeat import TeamWord
from clussvc.nlb.protocol.messages import OwnershipTable, RuleState, SlotTable
from clussvc.resources.types.nlb.host.control_socket import LINE_BYTES_MAX, connect_nonblocking
from clussvc.resources.types.nlb.host.timers import NEVER_MS

POLL_INTERVAL_MS: Final = 50
SILENCE_MS: Final = 400
"""A member that has not answered for this long is not ready. It normally answers in about a millisecond."""


class TeamMember:
    """Non-blocking client for another team member on this node, used in the host process's loop."""

    def __init__(
        self,
        resource: ResourceId,
        *,
        master: bool,
        directory: Path,
        selector: selectors.BaseSelector,
        on_change: Callable[[], None],
    ) -> None:
        """Create the client. ``on_change`` is called when a reply differs from the previous one."""
        self.resource = resource
        self.master = master
        self._directory = directory
        self._selector = selector
        self._on_change = on_change
        self._socket: socket.socket | None = None
        self._buffer = b""
        self._polled_ms = 0
        self._replied_ms = -SILENCE_MS
        self._last_reply: Mapping[str, Any] = {}

    def tick(self, now: int) -> int:
        """Poll the member if that is due. Return the time of the next poll."""
        if now < self._polled_ms + POLL_INTERVAL_MS:
            return self._polled_ms + POLL_INTERVAL_MS
        self._polled_ms = now
        if self._socket is None:
            self._socket = connect_nonblocking(self._directory, self.resource)
            if self._socket is None:
                return now + POLL_INTERVAL_MS
            self._buffer = b""
            self._selector.register(self._socket, selectors.EVENT_READ, self._read)
        try:
            self._socket.send(b'{"ask": "team"}\n')
        except BlockingIOError:
            # The member is not reading, so it will time out.
            return now + POLL_INTERVAL_MS
        except OSError:
            self.close()
        return now + POLL_INTERVAL_MS

    def reply(self, now: int) -> Mapping[str, Any]:
        """Return the member's last reply, which is empty unless it is recent."""
        return self._last_reply if now - self._replied_ms < SILENCE_MS else {}

    def is_ready(self, now: int) -> bool:
        """Return whether the member has recently replied that it can take traffic once the rest of the team can."""
        return bool(self.reply(now).get("able"))

    def table(self, now: int) -> OwnershipTable | None:
        """Return the member's table, if it is ready and has sent one."""
        data = self._last_reply.get("table")
        return read_table(data) if data and self.is_ready(now) else None

    def close(self) -> None:
        """Close the connection."""
        if self._socket is not None:
            self._selector.unregister(self._socket)
            self._socket.close()
            self._socket = None

    def _read(self) -> None:
        assert self._socket is not None
        try:
            chunk = self._socket.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            chunk = b""
        self._buffer += chunk
        if not chunk or len(self._buffer) > LINE_BYTES_MAX:
            self.close()
            return
        *lines, self._buffer = self._buffer.split(b"\n")
        for line in lines:
            with contextlib.suppress(ValueError):
                reply = json.loads(line)
                self._replied_ms = self._polled_ms
                if isinstance(reply, dict) and reply != self._last_reply:
                    self._last_reply = reply
                    self._on_change()


class AffinityTeam:
    """The other members of this host's team on this node, and whether the team is complete."""

    def __init__(self, directory: Path, selector: selectors.BaseSelector, on_change: Callable[[], None]) -> None:
        """Create an empty team. ``on_change`` is called when a member's reply changes."""
        self._directory = directory
        self._selector = selector
        self._on_change = on_change
        self._members: dict[ResourceId, TeamMember] = {}
        self._facts: dict[str, Any] | None = None
        self.poll_ms = NEVER_MS
        """When :meth:`tick` is due."""

    def update(self, facts: Mapping[str, Any] | None, team: Team | None, now: int) -> None:
        """Apply the service's facts about the team, which are None if the resource is not in one.

        They are ignored while a member still runs in a role that it will give up at its next restart.
        """
        mates = {ResourceId(str(each["resource"])): bool(each["master"]) for each in facts["mates"]} if facts else {}
        for resource, member in self._members.items():
            reply = member.reply(now)
            if team is not None and reply.get("team") == team.id.casefold() and reply["master"] != mates.get(resource):
                return
        for gone in [known for known in self._members if known not in mates]:
            self._members.pop(gone).close()
        for resource, master in mates.items():
            if resource not in self._members:
                self._members[resource] = TeamMember(
                    resource,
                    master=master,
                    directory=self._directory,
                    selector=self._selector,
                    on_change=self._on_change,
                )
            self._members[resource].master = master
        self._facts = dict(facts) if facts else None

    def tick(self, now: int) -> bool:
        """Poll the members that are due. Return False if there is no team."""
        if not self._members and self._facts is None:
            return False
        self.poll_ms = min((member.tick(now) for member in self._members.values()), default=now + 500)
        return True

    def is_complete(self, team: Team | None, now: int) -> bool:
        """Return whether there is no team, or it has exactly one master and all other members are ready here."""
        if team is None or self._facts is None:
            return team is None
        return bool(
            self._facts["masters"] == 1
            and len(self._members) == self._facts["participants"] - 1
            and all(member.is_ready(now) for member in self._members.values())
        )

    def replies(self, now: int) -> list[Mapping[str, Any]]:
        """Return the reply of each other member. That of a member that does not answer is empty."""
        return [member.reply(now) for member in self._members.values()]

    def master_reply(self, now: int) -> Mapping[str, Any]:
        """Return the master's reply if the master is another member and takes traffic. Otherwise it is empty."""
        ready = (member.reply(now) for member in self._members.values() if member.master and member.is_ready(now))
        return next((reply for reply in ready if reply["table"] and reply["table"]["active"]), {})

    def rule_state(self, rule: PortRule, own: RuleState, now: int) -> RuleState:
        """Return the strictest state that a member has for a rule. One that serves no rule at all drains them all."""
        states = {own}
        for reply in self.replies(now):
            reported = reply.get("rules", {})
            if rule.title in reported:
                states.add(RuleState(reported[rule.title]))
            elif reported and RuleState.ENABLED.value not in reported.values():
                states.add(RuleState.DRAINING)
        return max(states, key=(RuleState.ENABLED, RuleState.DRAINING, RuleState.DISABLED).index)

    def incomplete_reason(self, now: int) -> str:
        """Describe what an incomplete team is missing."""
        facts = self._facts
        if facts is not None and facts["masters"] != 1:
            return f"The team has {facts['masters']} masters; set Master=1 on exactly one of its members."
        ready = sum(member.is_ready(now) for member in self._members.values())
        needed = facts["participants"] - 1 if facts is not None else 1
        return (
            f"{ready} of {needed} other team members are ready on this node. This host takes no traffic until all are."
        )

    def word(self, team: Team | None) -> TeamWord | None:
        """Return the team field for this host's heartbeats, or None if there is no team."""
        if team is None or self._facts is None:
            return None
        return TeamWord(
            active=self._facts["masters"] == 1,
            master=team.master,
            reverse=team.reverse_hash,
            participants=min(self._facts["participants"], 31),
            xor_of_addresses=self._facts["xor"],
        )

    def effective_table(self, team: Team | None, own: OwnershipTable | None, now: int) -> OwnershipTable | None:
        """Return the table to filter by. An active member that is not the master uses the master's."""
        if team is None or team.master or own is None or not own.active:
            return own
        master = next((member for member in self._members.values() if member.master), None)
        return master.table(now) if master is not None else None

    def close(self) -> None:
        """Close the connections to all members."""
        for member in self._members.values():
            member.close()


def write_table(table: OwnershipTable | None) -> dict[str, Any] | None:
    """Convert a table to JSON values."""
    if table is None:
        return None
    return {
        "number": table.number,
        "generation": table.generation,
        "active": table.active,
        "host": int(table.host),
        "rules": [rule.text() for rule in table.rules],
        "slots": [
            {"owners": list(map(int, slot.owners)), "dirty": hex(slot.dirty), "passing": slot.passing.value}
            for slot in table.slots
        ],
    }


def read_table(data: Mapping[str, Any]) -> OwnershipTable:
    """Convert JSON values to a table. The ``kept`` buckets are local to each member and are not transferred."""
    rules, _ = parse_rules([str(rule) for rule in data["rules"]])
    return OwnershipTable(
        number=int(data["number"]),
        generation=int(data["generation"]),
        active=bool(data["active"]),
        host=HostId(int(data["host"])),
        rules=rules,
        slots=tuple(
            SlotTable(
                owners=tuple(map(int, slot["owners"])), dirty=int(slot["dirty"], 16), passing=RuleState(slot["passing"])
            )
            for slot in data["slots"]
        ),
    )
