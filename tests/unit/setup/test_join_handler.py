"""The join handler: token expiry does not depend on the clocks of the nodes involved."""

from __future__ import annotations

import json
from contextlib import nullcontext
from dataclasses import replace

import pytest

from clussvc.consensus.transport.authority import Authority, new_signing_request
from clussvc.consensus.transport.join_token import secret_sha256
from clussvc.consensus.transport.key_ring import HISTORY_FILES, KeyRing
from clussvc.model.ids import NODE_ID_MAX
from clussvc.model.levels import LEVEL_MAX
from clussvc.setup.join_handler import JoinHandler
from clussvc.state.updates import AddJoinToken
from tests.cli.fake_access import FakeAccess

HOUR_MS = 3_600_000
MADE_MS = 1_800_000_000_000
"""Creation time by the clock of the node that made the token."""


class Clocks:
    def __init__(self, wall_ms: int) -> None:
        self.boot_ms, self.wall = 5_000, wall_ms

    def now_ms(self) -> int:
        return self.boot_ms

    def wall_ms(self) -> int:
        return self.wall


@pytest.mark.parametrize("wall_ms", [0, MADE_MS, MADE_MS + 70 * 365 * 24 * HOUR_MS])
@pytest.mark.parametrize(("after_ms", "admitted"), [(HOUR_MS - 1, True), (HOUR_MS, False)])
def test_a_token_is_valid_for_exactly_its_duration(wall_ms: int, after_ms: int, admitted: bool) -> None:
    """The member counts on its own monotonic clock from the moment it saw the token being created."""
    access, clocks = FakeAccess(), Clocks(wall_ms)
    authority = Authority.create(cluster_id=access.config().cluster, cluster_name="DEMO")
    files = {"ca.pem": authority.pair.certificate, "ca.key": authority.pair.key, "heartbeat.key": b"k" * 16}
    ring = KeyRing(authority.cluster_id, dict.fromkeys(HISTORY_FILES, b"") | files)
    doorkeeper = JoinHandler(access=access, keys=lambda: nullcontext(ring), clock=clocks)
    made = AddJoinToken(
        token="t1", secret_sha256=secret_sha256("s"), expires_ms=MADE_MS + HOUR_MS, node_name="", at_ms=MADE_MS
    )
    assert access.execute(made) is None
    doorkeeper.track_token(made)
    clocks.boot_ms += after_ms
    _, request = new_signing_request("NEW")
    question = {
        "token": "t1",
        "secret": "s",
        "node": "NEW",
        "addresses": ["192.0.2.77"],
        "port": 3343,
        "admin_port": 0,
        "level": LEVEL_MAX,
    }
    reply = json.loads(doorkeeper.answer(json.dumps({**question, "request": request.decode()}).encode()))

    assert ("certificate" in reply) == admitted, reply
    assert admitted or "expired" in reply["error"]


def test_no_node_gets_a_number_that_heartbeats_cannot_carry(monkeypatch: pytest.MonkeyPatch) -> None:
    access = FakeAccess()
    config = replace(access.config(), next_node_id=NODE_ID_MAX + 1)
    monkeypatch.setattr(access, "config", lambda: config)
    handler = JoinHandler(access=access, keys=lambda: nullcontext(KeyRing(config.cluster, {})), clock=Clocks(MADE_MS))
    node = {"node": "NEW", "addresses": ["192.0.2.77"], "port": 3343, "admin_port": 0, "level": LEVEL_MAX}
    reply = json.loads(handler.answer(json.dumps({"token": "t1", "secret": "s", **node}).encode()))

    assert reply["code"] == "limit-reached"
