"""What ``/ipaddr`` of /create and /join means."""

from __future__ import annotations

import pytest

from cluster_cli.commands.cluster import _place
from cluster_cli.syntax import parse


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("192.0.2.1", ["192.0.2.1"]),
        ("192.0.2.1,255.255.255.0,Public", ["192.0.2.1"]),
        ("192.0.2.1,198.51.100.1", ["192.0.2.1", "198.51.100.1"]),
        ("192.0.2.1, 2001:db8::1", ["192.0.2.1", "2001:db8::1"]),
        ("192.0.2.1,198.51.100.999", ["192.0.2.1", "198.51.100.999"]),
        ("NODE1", ["NODE1"]),
    ],
)
def test_addresses_are_told_from_masks_and_connections(typed: str, meant: list[str]) -> None:
    """cluster.exe gives one address with these; whatever looks like a further one is passed on, to be checked."""
    words = _place(parse(["DEMO", "/create", f"/ipaddr:{typed}"]))

    assert [word for one in meant for word in ("--address", one)] == words
