"""What only the tc hook sees: headers outside the linear buffer, merged segments, and VLAN tags already removed."""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from clussvc.nlb.packets.filter_table import Reason
from clussvc.system.packet_filter import hook
from clussvc.system.packet_filter.hook import Hook
from tests.adapters.resources.types.nlb.cable import open_tap
from tests.adapters.resources.types.nlb.conftest import Wire, ip, loaded_filter
from tests.packets import reference_filter
from tests.packets.frames import ESP, UDP, Packet, ike, quoting
from tests.packets.tables import table

pytestmark = pytest.mark.skipif(not Path("/dev/net/tun").exists(), reason="these tests need /dev/net/tun")

IFF_VNET_HDR = 0x4000
TABLE = table("All 80 TCP Multiple None", "All 500-4500 UDP Multiple Single", hosts=1, filter_icmp=True)
IPV4 = Packet()
IPV6 = Packet(source="2001:db8::7", target="2001:db8::10")
REPLY = Packet(source="192.0.2.10", source_port=80, target="198.51.100.7", target_port=40_000)

Receive = Callable[[bytes, int], list[Reason]]
"""Receives a frame of which so many bytes are contiguous, and returns the reasons that the filter has counted."""


@pytest.fixture
def receive(wire: Wire) -> Iterator[Receive]:
    del wire  # Needed only for its namespace.
    with loaded_filter(Hook.TC) as kernel_filter, open(open_tap(IFF_VNET_HDR), "wb", buffering=0) as tap:
        ip("link", "set", "eth0", "up")
        kernel_filter.load(TABLE)
        kernel_filter.attach("eth0")

        def receive_frame(frame: bytes, linear_bytes: int) -> list[Reason]:
            before = kernel_filter.counters()
            os.write(tap.fileno(), struct.pack("=BBHHHH", 0, 0, linear_bytes, 0, 0, 0) + frame)
            return [reason for reason, count in kernel_filter.counters().items() if count > before[reason]]

        yield receive_frame


@pytest.mark.parametrize(
    "packet",
    [
        IPV4,
        IPV4.but(options=10),
        IPV4.but(protocol=UDP, target_port=4500, body=bytes(4) + ike(opens=True)),
        IPV4.but(protocol=ESP, body=bytes(8)),
        quoting(REPLY.but(options=1)),
        IPV6,
        IPV6.but(headers=(0, 60, 43, 60, 60, 60)),
    ],
)
def test_headers_are_found_wherever_the_linear_buffer_ends(receive: Receive, packet: Packet) -> None:
    frame = packet.frame() + bytes(8000)  # The driver splits only frames that are larger than a page.
    flows = reference_filter.Flows()

    for linear_bytes in range(14, 140):
        assert [reference_filter.decide(TABLE, flows, frame, 0).reason] == receive(frame, linear_bytes), linear_bytes


@pytest.mark.parametrize("packet", [IPV4, IPV6])
def test_truncated_frames_are_malformed(receive: Receive, packet: Packet) -> None:
    frame = packet.frame()

    for length in range(14, len(frame)):
        assert [Reason.MALFORMED] == receive(frame[:length], 0), length


@pytest.mark.parametrize(("packet", "length_at"), [(IPV4, 16), (IPV6, 18)])
def test_only_merged_segments_above_64_kib_may_have_no_length(receive: Receive, packet: Packet, length_at: int) -> None:
    frame = bytearray(packet.frame())
    frame[length_at : length_at + 2] = bytes(2)

    assert [Reason.BUCKET_OWNER] == receive(bytes(frame) + bytes(70_000), 128)
    assert [Reason.MALFORMED] == receive(bytes(frame) + bytes(60_000), 128)


@pytest.mark.parametrize(("tag", "reasons"), [(0x0005, []), (0xA000, [Reason.BUCKET_OWNER])])
def test_frames_of_a_vlan_pass_unfiltered_unlike_those_with_only_a_priority(
    receive: Receive, tag: int, reasons: list[Reason]
) -> None:
    frame = IPV4.frame()

    assert reasons == receive(frame[:12] + struct.pack("!HH", 0x8100, tag) + frame[12:], 0)


def test_a_kernel_without_tcx_gets_generic_xdp(wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    class OldKernel:
        @staticmethod
        def tc_programs(_index: int) -> list[int]:
            raise OSError(errno.EINVAL, "Invalid argument")

    monkeypatch.setattr(hook, "NlbProgram", OldKernel)
    index = socket.if_nametoindex(wire.inside)

    assert Hook.GENERIC_XDP is hook.best_hook(index)
    assert [] == hook.attached_programs(index)
