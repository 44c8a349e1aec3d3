"""A live migration outlasts a tolerated pause of its destination, because a failure shuts the guest down."""

import socket
from unittest.mock import MagicMock

import pytest

from clussvc.model.settings import PROFILES
from clussvc.resources.types.vm import migration


@pytest.mark.parametrize("timing", PROFILES.values(), ids=PROFILES)
def test_every_wait_for_the_destination_outlasts_the_pause(timing, tmp_path, monkeypatch):
    resource, connect = MagicMock(waits=timing.waits), MagicMock()
    resource.wait_until.side_effect = [
        ("0" * migration.RANDOM_DIGITS, "192.0.2.2", "4444"),
        {"status": "completed", "total-time": 1, "downtime": 1},
    ]
    monkeypatch.setattr(migration, "private_run_directory", lambda _: tmp_path)
    monkeypatch.setattr(migration, "qmp_command", MagicMock())
    monkeypatch.setattr(migration.QemuMigration, "_set_up_tls", MagicMock())
    monkeypatch.setattr(socket, "create_connection", connect)

    migration.QemuMigration(resource).send(1, 120_000, "")

    options = {call.args[1]: call.args[2] for call in connect.return_value.__enter__.return_value.setsockopt.mock_calls}
    readiness_ms = resource.wait_until.mock_calls[0].kwargs["limit_ms"]
    connect_ms = 1000 * connect.call_args.args[1]
    assert min(readiness_ms, connect_ms, options[socket.TCP_USER_TIMEOUT]) > timing.waits.pause_ms
