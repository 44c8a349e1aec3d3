"""Parsing of ``nlb explain`` queries, and the frames built from them."""

from __future__ import annotations

from ipaddress import ip_address

import pytest

from clussvc.nlb.packets.synthetic_frames import PROTOCOLS, PacketQuery, parse_query

MAC = bytes.fromhex("02bfc000020a")


def test_tcp_frame_has_addresses_ports_and_flags() -> None:
    query = parse_query("TCP", "198.51.100.7:40001", "192.0.2.10:80", "SYN")

    assert isinstance(query, PacketQuery)
    frame = query.frame(MAC)
    assert (MAC, b"\x08\x00", 6) == (frame[:6], frame[12:14], frame[23])
    assert (ip_address("198.51.100.7").packed, ip_address("192.0.2.10").packed) == (frame[26:30], frame[30:34])
    assert (40001, 80, 2) == (int.from_bytes(frame[34:36], "big"), int.from_bytes(frame[36:38], "big"), frame[47])


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_header_length_matches_for_every_protocol_and_family(protocol: str) -> None:
    for client, server in (("198.51.100.7:1", "192.0.2.10:2"), ("[2001:db8::7]:1", "[2001:db8::10]:2")):
        query = parse_query(protocol, client, server, "")
        assert isinstance(query, PacketQuery)
        frame = query.frame(MAC)
        if query.server.version == 4:
            assert len(frame) == 14 + int.from_bytes(frame[16:18], "big")
        else:
            assert len(frame) == 14 + 40 + int.from_bytes(frame[18:20], "big")


def test_protocols_without_ports_need_none() -> None:
    assert isinstance(parse_query("icmp", "2001:db8::7", "2001:db8::10", ""), PacketQuery)


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (("sctp", "192.0.2.1:1", "192.0.2.10:1", ""), "'sctp' is not a protocol"),
        (("tcp", "192.0.2.1", "192.0.2.10:1", ""), "'192.0.2.1' needs a port"),
        (("tcp", "192.0.2.1:99999", "192.0.2.10:1", ""), "needs a port"),
        (("tcp", "nonsense:1", "192.0.2.10:1", ""), "'nonsense:1' is not an address"),
        (("tcp", "192.0.2.1:1", "[2001:db8::10]:1", ""), "different families"),
        (("udp", "192.0.2.1:1", "192.0.2.10:1", "syn"), "'syn' is not a flag of udp"),
    ],
)
def test_invalid_query_is_reported(words: tuple[str, str, str, str], says: str) -> None:
    problem = parse_query(*words)

    assert isinstance(problem, str)
    assert says in problem
