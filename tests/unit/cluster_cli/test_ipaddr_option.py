"""The ``/ipaddr`` option of /create and /join."""

from __future__ import annotations

import pytest

from cluster_cli.cluster_exe.objects.cluster import _addresses
from cluster_cli.cluster_exe.syntax import parse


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
def test_addresses_are_distinguished_from_masks_and_connection_names(typed: str, meant: list[str]) -> None:
    """cluster.exe takes one address with a mask and a connection. Anything like a second address is passed on."""
    addresses = _addresses(parse(["DEMO", "/create", f"/ipaddr:{typed}"]))

    assert meant == addresses
