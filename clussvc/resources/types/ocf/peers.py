"""Exchange of roles and notifications between the instances of a clone.

Each instance publishes a Member in a transient node attribute. It sends a notification by publishing it, and waits
until every active instance has published its id as handled, or is gone. The Raft log orders this with the attributes
that agents write, so an action sees everything that its pre-notifications have written on any node.

An instance that disappears cannot notify anybody. The others derive ``post-demote`` and ``post-stop`` from its absence.
"""

from __future__ import annotations

import contextlib
import secrets
import threading
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

import msgspec

from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.resources.clone_state import (
    CloneState,
    DataPosition,
    Member,
    Notification,
    Role,
    member_attribute,
    promotion_attribute,
)
from clussvc.plugin.sdk.sockets.service_link import ServiceLink
from clussvc.plugin.types.base import Resource
from clussvc.system.host import pacemaker
from clussvc.system.syscalls import monotonic_ms

LISTEN_MS: Final = 5_000
RETRY_MS: Final = 200
"""The pause after an error, and the longest single wait of an entry point, which must notice when it is aborted."""

Deliver = Callable[[CloneState, int, Notification], None]
"""Runs the agent's notify action. The number is the id of the node that acts."""


class Peers:
    """One run of an instance among its peers. The methods raise ClusterError(``cannot-ask``) without quorum."""

    def __init__(self, resource: Resource, link: ServiceLink) -> None:
        self._resource, self._link = resource, link
        self._clone = resource.id.partition(INSTANCE_SIGN)[0]
        self._member = Member(run=_new_id(), number=resource.instance - 1)
        self._lock = threading.Lock()
        self._left = threading.Event()

    def state(self, known: CloneState | None = None, wait_ms: int = 0) -> CloneState:
        """Return the state of the clone, after waiting up to ``wait_ms`` for it to differ from ``known``."""
        reply = self._link.request(
            "clone", self._clone, msgspec.json.encode(known, enc_hook=encodable).decode(), str(wait_ms)
        )
        return msgspec.json.decode(reply or "", type=CloneState)

    def register(self, position: DataPosition | None = None) -> None:
        """Replace what an earlier run has left, and wait until the log shows this instance as starting."""
        self._publish(pacemaker_s=pacemaker.last_change_s(), position=position)
        self._resource.wait_until(lambda: (state := self.state()).node in state.members, every_ms=20)

    def activate(self, role: Role, deliver: Deliver | None) -> None:
        """Become active, and pass the notifications that are sent from now on to ``deliver``."""
        state = self.state()
        self._publish(role=role, handled=_current_ids(state))
        if deliver is not None:
            threading.Thread(target=self._listen, args=(state, deliver), name="ocf-notify", daemon=True).start()

    def set_role(self, role: Role) -> None:
        """Publish the instance's role."""
        self._publish(role=role)

    def leave(self) -> None:
        """Withdraw the instance. This does not wait for the service."""
        if not self._left.is_set():
            self._left.set()
            with contextlib.suppress(OSError):
                self._link.delete_later(member_attribute(self._clone))

    def record_promotion(self, number: int | None) -> None:
        """Set or remove this node's entry in ``CloneState.promotions``."""
        where = "", "forever", promotion_attribute(self._clone)
        self._link.request(*(("delete", *where) if number is None else ("set", *where, str(number), "")))

    def await_stops(self, limit_ms: int) -> CloneState:
        """Return the state once no other instance is stopping, or after the time limit."""
        state, deadline_ms = self.state(), monotonic_ms() + limit_ms
        while {*state.stopping} - {state.node} and monotonic_ms() < deadline_ms:
            state = self.state(state, RETRY_MS)
        return state

    def send(self, notification: Notification, limit_ms: int) -> None:
        """Notify the active instances, including this one, and wait until they have run their notify actions."""
        notification, deadline_ms = replace(notification, id=_new_id()), monotonic_ms() + limit_ms
        self._publish(sent=notification)
        state = self.state()
        while late := [node for node in state.having(*Role) if notification.id not in state.members[node].handled]:
            if self._left.is_set():
                raise ClusterError("not-permitted", "the instance was terminated, and can no longer notify the others")
            if monotonic_ms() >= deadline_ms:
                names, what = ", ".join(map(state.names.__getitem__, late)), notification.operation
                self._resource.log_warning(f"{names} did not confirm the {notification.when}-{what} notification")
                return
            state = self.state(state, RETRY_MS)

    def _publish(self, **changes: Any) -> None:
        with self._lock:
            member = replace(self._member, **changes)
            if not self._left.is_set():
                text = msgspec.json.encode(member, enc_hook=encodable).decode()
                self._link.request("set", "", "reboot", member_attribute(self._clone), text, "")
            self._member = member

    def _listen(self, before: CloneState, deliver: Deliver) -> None:
        # The attribute of a stopped run is deleted in the background, so it can reappear when the next run starts.
        stopped_runs: dict[int, str] = {}
        published = before
        while not self._left.is_set():
            try:
                latest = self.state(published, LISTEN_MS)
                members = {node: each for node, each in latest.members.items() if each.run != stopped_runs.get(node)}
                state = replace(latest, members=members)
                for node, each in before.members.items():
                    if node not in members and each.sent is not None and each.sent.operation == "stop":
                        stopped_runs[node] = each.run
                sent = [(state, node, each.sent) for node, each in state.members.items() if each.sent is not None]
                for seen, node, notification in (*_losses(before, state), *sent):
                    if notification.id not in _current_ids(before) and not self._left.is_set():
                        deliver(seen, node, notification)
                if (handled := _current_ids(state)) != self._member.handled:
                    self._publish(handled=handled)
                before, published = state, latest
            except ClusterError:
                self._left.wait(RETRY_MS / 1000)


def announcement(state: CloneState, operation: str) -> Notification:
    """Return the pre-notification of an action.

    Pacemaker demotes the old primary and promotes the new one in one transition, and agents recognize a switchover by
    that. Here they are separate steps, so a promotion names the previous primary if that is still active. A
    restarted primary names itself, as in Pacemaker's recovery. So does the instance of pgsqlms that is chosen in a cold
    start, because the agent's election compares received WAL, which a restart resets.
    """
    last, recovering = state.last_promoted, state.having(Role.RECOVERING)
    if state.is_cold and any(each.position for each in state.members.values()):
        last, recovering = state.node, (state.node,)
    former = (*state.having(Role.DEMOTED), *(each for each in recovering if each == state.node))
    demoted = tuple(each for each in former if each == last and operation == "promote")
    promoted = (*state.having(Role.PROMOTED), *demoted)
    return Notification(
        id="", when="pre", operation=operation, active=state.having(*Role), promoted=promoted, demoted=demoted
    )


def _losses(before: CloneState, state: CloneState) -> list[tuple[CloneState, int, Notification]]:
    """Return the notifications about the other instances that were active and have disappeared."""
    runs = {each.run for each in state.members.values()}
    return [
        (before, node, replace(announcement(before, operation), when="post"))
        for operation, nodes in (("demote", before.having(Role.PROMOTED)), ("stop", before.having(*Role)))
        for node in nodes
        if node != state.node and before.members[node].run not in runs
    ]


def _current_ids(state: CloneState) -> tuple[str, ...]:
    return tuple(each.sent.id for each in state.members.values() if each.sent is not None)


def _new_id() -> str:
    return secrets.token_urlsafe(4)
