"""A member's answer to a machine that wants to join, whatever the clocks of the two and of the token's maker say."""

from __future__ import annotations

import json
from contextlib import nullcontext

import pytest

from clussvc.comms.authority import Authority, new_signing_request
from clussvc.comms.key_ring import HERITAGE, KeyRing
from clussvc.comms.token import secret_sha256
from clussvc.global_update.update import AddJoinToken
from clussvc.model.levels import LEVEL_MAX
from clussvc.setup.joining import Doorkeeper
from tests.cli.fake_access import FakeAccess

HOUR_MS = 3_600_000
MADE_MS = 1_800_000_000_000
"""By the clock of the node that made the token."""


class Clocks:
    def __init__(self, wall_ms: int) -> None:
        self.boot_ms, self.wall = 5_000, wall_ms

    def now_ms(self) -> int:
        return self.boot_ms

    def wall_ms(self) -> int:
        return self.wall


@pytest.mark.parametrize("wall_ms", [0, MADE_MS, MADE_MS + 70 * 365 * 24 * HOUR_MS])
@pytest.mark.parametrize(("after_ms", "admitted"), [(HOUR_MS - 1, True), (HOUR_MS, False)])
def test_a_token_lives_as_long_as_was_said(wall_ms: int, after_ms: int, admitted: bool) -> None:
    """The member that is asked counts on its own monotonic clock since it saw the token being made."""
    access, clocks = FakeAccess(), Clocks(wall_ms)
    authority = Authority.create(cluster_id=access.config().cluster, cluster_name="DEMO")
    files = {"ca.pem": authority.pair.certificate, "ca.key": authority.pair.key, "heartbeat.key": b"k" * 16}
    ring = KeyRing(authority.cluster_id, dict.fromkeys(HERITAGE, b"") | files)
    doorkeeper = Doorkeeper(access=access, keys=lambda: nullcontext(ring), clock=clocks)
    made = AddJoinToken(
        token="t1", secret_sha256=secret_sha256("s"), expires_ms=MADE_MS + HOUR_MS, node_name="", at_ms=MADE_MS
    )
    assert access.execute(made) is None
    doorkeeper.note(made)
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
