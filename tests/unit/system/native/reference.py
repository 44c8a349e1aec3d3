"""Reference implementation of the C heartbeat core in plain Python, against which the C code is tested."""

from __future__ import annotations

import struct
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from clussvc.system.native import siphash128

if TYPE_CHECKING:
    from clussvc.system.native import HeartbeatTuple

HEADER = struct.Struct("<4sBBHQQQ")
CONTENT = struct.Struct("<BBIQIB")
PEER_REPORT = struct.Struct("<HIIIB")
TAG_BYTES = 16
NODES_MAX = 255
DATAGRAM_BYTES_MAX = HEADER.size + CONTENT.size + NODES_MAX * PEER_REPORT.size + TAG_BYTES
SENT_MAX = 256
DAY_MS = 86_400_000
STOPPED = 5
NOTE = 0xFFFF


def signed(key: bytes, data: bytes) -> bytes:
    """Append the authentication tag."""
    return data + siphash128(key, data)


@dataclass
class Peer:
    """State of one peer."""

    known: bool = True
    ever_heard: bool = False
    boot: int = 0
    seq: int = 0
    reported: tuple[int, int] = (0, 0)
    quiet_from_ms: int = 0
    networks: int = 0


@dataclass
class ReferenceHeartbeats:
    """Equivalent of Heartbeats without its thread and without waking the core."""

    node: int
    boot: int
    key: bytes
    level: int = 0
    peers: dict[int, Peer] = field(default_factory=dict)
    seq: int = 0
    sent: dict[int, int] = field(default_factory=dict)
    vouched: tuple[int, int, int, int, int, int, int, int] | None = None
    """until_ms, grants_until_ms, phase, attempt, incarnation, index, voters_version, marks"""
    probe: bool = False
    notes: tuple[tuple[int, int, int], ...] = ()
    taken: list[HeartbeatTuple] = field(default_factory=list)

    def set_peers(self, nodes: tuple[int, ...], now_ms: int) -> None:
        for node, peer in self.peers.items():
            peer.known = peer.known and node in nodes
        for node in nodes:
            peer = self.peers.setdefault(node, Peer(known=False))
            if not peer.known:
                peer.known, peer.ever_heard, peer.quiet_from_ms, peer.networks = True, False, now_ms, 0
                peer.reported = 0, 0

    def compose(self, now_ms: int) -> bytes:
        if self.vouched is None or now_ms >= self.vouched[0]:
            return b""
        _, grants_until_ms, phase, attempt, incarnation, index, voters_version, marks = self.vouched
        flags = int(self.probe) | (2 if now_ms < grants_until_ms else 0) | marks << 2 | min(self.level, 3) << 6
        self.seq += 1
        while self.seq % 2**32 in (0, 2**32 - 1):
            self.seq += 1
        self.sent = {seq: at_ms for seq, at_ms in self.sent.items() if (self.seq - seq) % SENT_MAX}
        self.sent[self.seq] = now_ms
        known = {node: peer for node, peer in self.peers.items() if peer.known}
        data = HEADER.pack(b"CLHB", 2, 0, self.node, self.boot, incarnation, self.seq)
        count = len(known) + len(self.notes)
        excess = max(self.level - 3, 0)
        data += CONTENT.pack(phase | excess << 3, flags, attempt, index, voters_version, count)
        for node, peer in known.items():
            boot, seq = peer.reported if peer.ever_heard else (0, 0)
            silent_ms = min(max(now_ms - peer.quiet_from_ms, 0), 2**32 - 1)
            data += PEER_REPORT.pack(node, boot & 0xFFFFFFFF, seq & 0xFFFFFFFF, silent_ms, peer.networks)
        for node, note_flags, of_incarnation in self.notes:
            data += PEER_REPORT.pack(NOTE, node | note_flags << 16, of_incarnation, 0, 0)
        self.probe = False
        return signed(self.key, data)

    def compose_will(self, incarnation: int) -> bytes:
        data = HEADER.pack(b"CLHB", 2, 0, self.node, self.boot, incarnation, 2**64 - 1)
        return signed(self.key, data + CONTENT.pack(STOPPED, 0, 0, 0, 0, 0))

    def receive(self, data: bytes, now_ms: int, network: int, multicast: bool) -> tuple[str, bool]:
        """Return the outcome, and whether the sender wants an immediate reply."""
        if len(data) > DATAGRAM_BYTES_MAX:
            return "dropped.too_long", False
        if len(data) < HEADER.size + CONTENT.size + TAG_BYTES:
            return "dropped.too_short", False
        magic, version, key_number, sender, boot, incarnation, seq = HEADER.unpack_from(data)
        if magic != b"CLHB" or version != 2:
            return "dropped.foreign", False
        if key_number:
            return "dropped.wrong_key_number", False
        body = data[:-TAG_BYTES]
        if signed(self.key, body) != data:
            return "dropped.forged", False
        phase, flags, attempt, index, voters_version, count = CONTENT.unpack_from(body, HEADER.size)
        level, phase = (flags >> 6) + (phase >> 3), phase & 7
        rest = body[HEADER.size + CONTENT.size :]
        if phase > 5 or count > NODES_MAX or len(rest) != count * PEER_REPORT.size:
            return "dropped.malformed", False
        peer = self.peers.get(sender)
        if peer is None or not peer.known:
            return "dropped.stranger", False
        came_by = 1 << network if multicast else 0
        if (boot, seq) == (peer.boot, peer.seq):
            peer.networks |= came_by
            return "duplicate", False
        if (boot, seq) < (peer.boot, peer.seq):
            return "dropped.replayed", False
        hearings = list(PEER_REPORT.iter_unpack(rest))
        acknowledged_ms = -1
        for node, heard_boot, heard_seq, silent_ms, _ in hearings:
            if (node, heard_boot) == (self.node, self.boot & 0xFFFFFFFF) and heard_seq and silent_ms <= DAY_MS:
                acknowledged_ms = {seq % 2**32: at_ms for seq, at_ms in self.sent.items()}.get(heard_seq, -1)
                break
        peer.boot, peer.seq = boot, seq
        withheld = any(node == sender and note_flags & 1 for node, note_flags, _ in self.notes)
        peer.reported = peer.reported if withheld else (boot, seq)
        if phase != STOPPED:
            peer.ever_heard, peer.networks = True, came_by
            peer.quiet_from_ms = peer.quiet_from_ms if withheld else max(peer.quiet_from_ms, now_ms)
        heard = tuple(report[:4] for report in hearings if report[0] != NOTE)
        self.taken.append(
            (
                now_ms,
                acknowledged_ms,
                sender,
                boot,
                seq,
                incarnation,
                phase,
                attempt,
                index,
                voters_version,
                bool(flags & 2),
                level,
                heard,
                flags >> 2 & 15,
                tuple((note[1] & 0xFFFF, note[1] >> 16, note[2]) for note in hearings if note[0] == NOTE),
                withheld,
            )
        )
        return "withheld" if withheld else "received", bool(flags & 1)

    def take(self) -> list[HeartbeatTuple]:
        taken, self.taken = self.taken, []
        return taken
