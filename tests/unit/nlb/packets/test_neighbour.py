"""ARP and neighbour discovery replies for the virtual addresses, including malformed requests."""

from __future__ import annotations

import struct
from ipaddress import IPv4Address, IPv6Address

from hypothesis import given
from hypothesis import strategies as st

from clussvc.nlb.packets.neighbour import announcement, build_reply, solicited_node_mac

VIP = IPv4Address("192.0.2.10")
VIP6 = IPv6Address("2001:db8::10")
VIPS = (VIP, VIP6)
CLUSTER = bytes.fromhex("02bfc000020a")
OWN = bytes.fromhex("525400000001")
ASKER = bytes.fromhex("525400000099")
BROADCAST = b"\xff" * 6


def arp(target: IPv4Address = VIP, sender: str = "192.0.2.99", *, operation: int = 1, source: bytes = ASKER) -> bytes:
    body = struct.pack(
        "!HHBBH6s4s6s4s", 1, 0x0800, 6, 4, operation, source, IPv4Address(sender).packed, bytes(6), target.packed
    )
    return BROADCAST + source + b"\x08\x06" + body


def summed(source: bytes, to: bytes, message: bytes) -> int:
    """Return the Internet checksum, computed naively."""
    data = source + to + len(message).to_bytes(4, "big") + (58).to_bytes(4, "big") + message
    total = sum(int.from_bytes(data[at : at + 2], "big") for at in range(0, len(data), 2))
    return 0xFFFF - (total % 0xFFFF or 0xFFFF)


def solicitation(target: IPv6Address = VIP6, sender: str = "2001:db8::99", *, hops: int = 255) -> bytes:
    source = IPv6Address(sender).packed
    to = b"\xff\x02" + bytes(9) + b"\x01\xff" + target.packed[13:]
    message = struct.pack("!BBHI16sBB6s", 135, 0, 0, 0, target.packed, 1, 1, ASKER)
    message = message[:2] + struct.pack("!H", summed(source, to, message)) + message[4:]
    header = struct.pack("!IHBB16s16s", 6 << 28, len(message), 58, hops, source, to)
    return solicited_node_mac(target) + ASKER + b"\x86\xdd" + header + message


def test_arp_reply_names_the_cluster_mac_and_is_sent_from_the_own_mac() -> None:
    """This keeps switches from learning the cluster's MAC address."""
    reply = build_reply(arp(), VIPS, CLUSTER, OWN)

    assert reply is not None
    assert (ASKER, OWN, b"\x08\x06") == (reply[:6], reply[6:12], reply[12:14])
    *_, operation, sender_mac, sender, target_mac, target = struct.unpack("!HHBBH6s4s6s4s", reply[14:])
    assert (2, CLUSTER, VIP.packed) == (operation, sender_mac, sender)
    assert (ASKER, IPv4Address("192.0.2.99").packed) == (target_mac, target)


def test_duplicate_address_probe_is_answered() -> None:
    assert build_reply(arp(sender="0.0.0.0"), VIPS, CLUSTER, OWN) is not None
    assert build_reply(solicitation(sender="::"), VIPS, CLUSTER, OWN) is not None


def test_other_frames_are_not_answered() -> None:
    """These are replies, other addresses, announcements, the host's own frames, and routed packets."""
    assert build_reply(arp(operation=2), VIPS, CLUSTER, OWN) is None
    assert build_reply(arp(IPv4Address("192.0.2.11")), VIPS, CLUSTER, OWN) is None
    assert build_reply(arp(sender=str(VIP)), VIPS, CLUSTER, OWN) is None
    assert build_reply(arp(source=OWN), VIPS, CLUSTER, OWN) is None
    assert build_reply(solicitation(IPv6Address("2001:db8::11")), VIPS, CLUSTER, OWN) is None
    assert build_reply(solicitation(hops=64), VIPS, CLUSTER, OWN) is None
    assert build_reply(b"", VIPS, CLUSTER, OWN) is None


def test_a_solicitation_is_answered() -> None:
    """The advertisement goes to the sender, is marked as solicited, and has the cluster's MAC and a valid checksum."""
    reply = build_reply(solicitation(), VIPS, CLUSTER, OWN)

    assert reply is not None
    assert (ASKER, OWN) == (reply[:6], reply[6:12])
    source, to, message = reply[22:38], reply[38:54], reply[54:]
    assert (VIP6.packed, IPv6Address("2001:db8::99").packed) == (source, to)
    assert (136, 0x60, VIP6.packed, b"\x02\x01" + CLUSTER) == (message[0], message[4], message[8:24], message[24:])
    without = message[:2] + b"\0\0" + message[4:]
    assert summed(source, to, without) == int.from_bytes(message[2:4], "big")


def test_a_wrong_checksum_is_not_answered() -> None:
    """A damaged solicitation might have been for another address."""
    damaged = bytearray(solicitation())
    damaged[-1] ^= 1

    assert build_reply(bytes(damaged), VIPS, CLUSTER, OWN) is None


def test_announcements_name_the_cluster_mac_and_are_not_answered() -> None:
    for vip in VIPS:
        frame = announcement(vip, CLUSTER, OWN)
        assert OWN == frame[6:12]
        assert CLUSTER in frame[14:]
        assert build_reply(frame, VIPS, CLUSTER, ASKER) is None


@given(st.binary(max_size=120), st.sampled_from([arp(), solicitation()]), st.integers(0, 90))
def test_truncated_and_random_frames_never_raise(noise: bytes, whole: bytes, cut: int) -> None:
    for frame in (noise, whole[:cut], whole[:cut] + noise, whole[:12] + noise):
        reply = build_reply(frame, VIPS, CLUSTER, OWN)
        assert reply is None or len(reply) in (42, 86)
