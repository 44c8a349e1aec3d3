"""MAC addresses, checked against the examples that Microsoft has published."""

from __future__ import annotations

from ipaddress import IPv4Address, ip_address

import pytest

from clussvc.nlb.mac import (
    BROADCAST_MAC,
    OperationMode,
    cluster_mac,
    heartbeat_mac,
    igmp_group,
    mac_text,
    parse_mac,
)


@pytest.mark.parametrize(
    ("address", "mode", "mac"),
    [
        ("192.0.2.10", OperationMode.UNICAST, "02-bf-c0-00-02-0a"),
        ("192.0.2.10", OperationMode.MULTICAST, "03-bf-c0-00-02-0a"),
        ("192.0.2.10", OperationMode.IGMP, "01-00-5e-7f-02-0a"),
        ("2001:4898:e8:3018:bd82:dde1:6615:7b0", OperationMode.UNICAST, "02-bf-fb-7e-a2-d1"),
    ],
)
def test_cluster_mac_is_derived_from_the_address(address: str, mode: OperationMode, mac: str) -> None:
    assert mac == mac_text(cluster_mac(mode, ip_address(address)))


def test_igmp_group_and_heartbeat_destination() -> None:
    address = IPv4Address("192.0.2.10")

    assert igmp_group(address) == IPv4Address("239.255.2.10")
    assert heartbeat_mac(OperationMode.UNICAST, address) == BROADCAST_MAC
    assert heartbeat_mac(OperationMode.IGMP, address) == cluster_mac(OperationMode.IGMP, address)


def test_the_group_maps_to_the_cluster_address() -> None:
    """RFC 1112: 01-00-5e followed by the low 23 bits of the group."""
    address = IPv4Address("198.51.100.7")
    low = int(igmp_group(address)) & 0x7FFFFF

    assert cluster_mac(OperationMode.IGMP, address) == bytes.fromhex("01005e") + low.to_bytes(3, "big")


@pytest.mark.parametrize(
    ("text", "mac"),
    [
        ("02-BF-c0-00-02-0a", "02bfc000020a"),
        (" 02:bf:c0:00:02:0a ", "02bfc000020a"),
        ("02-bf-c0-00-02", None),
        ("02-bf-c0-00-02-zz", None),
        ("2-bf-c0-00-02-0a0", None),
    ],
)
def test_mac_is_parsed_with_dashes_or_colons(text: str, mac: str | None) -> None:
    assert parse_mac(text) == (None if mac is None else bytes.fromhex(mac))
