"""The primary resource gives up on an advancing crash recovery only if another node can take over."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import Copies
from clussvc.resources.types.postgresql import primary
from clussvc.resources.types.postgresql.server import recovery

pytestmark = pytest.mark.suite("loopback")

TIMEOUTS = 5


@pytest.mark.parametrize(
    ("down", "answers", "advances", "succeeds"),
    [("B", False, True, True), ("", False, True, True), ("", True, True, False), ("B", False, False, False)],
    ids=["alone", "the other recovers too", "the other can take over", "stuck"],
)
def test_a_recovery_that_outlasts_several_timeouts(monkeypatch, tmp_path, down, answers, advances, succeeds):
    waits = []

    def wait_until(*_, **limits):
        waits.append(limits)
        if len(waits) <= TIMEOUTS:
            raise ClusterError("not-in-time", "the server is starting up")
        return "session"

    for module in (primary, recovery):
        monkeypatch.setattr(module, "recovery_state", lambda _: ("segment", len(waits) * advances))
    monkeypatch.setattr(primary, "Peer", lambda *_: SimpleNamespace(responds=lambda: answers))
    resource = SimpleNamespace(node_name="A", excluded_nodes={}, wait_until=wait_until, log_information=print)
    copies = Copies(nodes=frozenset("AB"), term=1, down=frozenset(down))

    with nullcontext() if succeeds else pytest.raises(ClusterError, match="starting up"):
        primary.PostgreSQLPrimary(resource)._await_standby(
            SimpleNamespace(data=tmp_path), None, copies, restoring=False
        )
