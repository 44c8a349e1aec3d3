"""Wire format of NLB heartbeats: Microsoft's published frames, extended in their reserved fields.

A frame of EtherType 0x886F carries a *membership heartbeat* of exactly 1496 bytes, or an *extended heartbeat* of any
length. Both start with a common header, and packet analysers decode both. Offsets are in bytes. All fields except
addresses are little-endian.

| offset | field | offset | field |
|---|---|---|---|
| 0 | signature | 32 | packets handled |
| 4 | version, 0x0204 | 36 | team |
| 8 | host id | 40 | *members, as bits: bit 0 is host 1* |
| 12 | cluster address | 44 | 33 codes of port rules |
| 16 | dedicated address | 176 | 33 current maps of 8 bytes |
| 20 | host id, 16 bits | 440 | 33 new maps |
| 22 | default host, 16 bits | 704 | 33 idle maps |
| 24 | convergence state, 16 bits | 968 | 33 ready maps |
| 26 | number of port rules, 16 bits | 1232 | 33 load weights |
| 28 | host code | 1364 | 33 *reserved words, see below* |

The fields in italics are our extensions. The reserved words hold a marker, the generation of the adopted map, the
sender's boot number (8 bytes) and sequence number, flags, the agreement (8 bytes), the code of the adopted rules, the
number of buckets and feature bits, followed by padding. Receivers refuse unknown flags and ignore unknown features. The
last four words are an **authentication code** over the whole payload (keyed BLAKE2b, 128 bits). A payload with a wrong
code is refused as forged before any of its values is used.

Where the published format is undocumented, we interpret it as follows. Both host ids count from 1, and 0 means none.
Slots 0..n-1 of the 33 are the port rules in canonical order. The last slot is the default rule, whose code covers the
cluster parameters. The states are those of :class:`ConvergenceState`.

**Compact heartbeats.** The published format does not fit an MTU below 1496, and a host cannot see the MTU of a switch
or tunnel. Every membership heartbeat is therefore also sent in a compact format of at most 797 bytes, under its own
signature. It has the same fixed fields, followed by the code, current map, idle map and weight of each slot in use. It
omits the new and ready maps, which no receiver acts on.

**Relaying.** A relayed heartbeat is a compact one with a feature bit. A relay request has its own signature.

**Rosters** have their own signature too. See :mod:`clussvc.nlb.roster`.

**Sequence numbers** have 48 bits. The upper 16 are the upper half of the feature bits. Extended heartbeats
have only the lower 32, which merely tell recent ones apart.

**Maps.** A map word holds a bucket bitmap if the cluster has at most 64 buckets, and otherwise a 64-bit digest of the
bitmap. The bitmaps are then sent in as many extended heartbeats as needed, in an item that analysers show as unknown. A
receiver caches them and looks them up by digest. The idle and ready words are always bitmaps, if necessary of 60 groups
of adjacent buckets.
"""

from __future__ import annotations

import hashlib
import hmac
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, IntEnum, unique
from functools import lru_cache
from ipaddress import IPv4Address
from typing import Any, Final

from clussvc.model.ids import HostId
from clussvc.nlb.config.port_rule import HOSTS_MAX, RULES_MAX
from clussvc.nlb.roster import Roster

ETHERTYPE: Final = 0x886F
MEMBERSHIP: Final = 0xC0DE01BF
EXTENDED: Final = 0xC0DE01C0
COMPACT: Final = 0xC0DE01C5
RELAY_REQUEST: Final = 0xC0DE01C6
ROSTER: Final = 0xC0DE01C7
VERSION: Final = 0x0204
SLOTS: Final = RULES_MAX + 1
"""One slot per port rule, and one for the default rule."""
DEFAULT_SLOT: Final = RULES_MAX
MEMBERSHIP_BYTES: Final = 1_496
PAYLOAD_BYTES_MAX: Final = 1_500
MTU_MIN: Final = 1_280
"""The smallest supported MTU. Every payload except the published membership heartbeat fits into it."""
MAP_BITS: Final = 64
GROUPS: Final = 60
"""Number of groups of adjacent buckets in an idle or ready word, if there are more than 64 buckets."""
KEY_BYTES_MIN: Final = 16
KEY_BYTES_MAX: Final = 64
HOST_NAME_LENGTH_MAX: Final = 255
SHORT_SEQ_MAX: Final = 2**32 - 1
"""The largest sequence number that fits into its own field."""

NO_ADDRESS: Final = IPv4Address(0)

_MARK: Final = 0x314E4C43
"""The bytes CLN1, which mark this format in the first reserved word."""
_ASSUMED_FEATURES: Final = 1 | 2 | 8
"""The bits for restoring buckets, relaying and long sequence numbers. Only release 0.5.0 still reads them."""
_RELAYED: Final = 4
_SEQ_SHIFT: Final = 16
"""The position of the sequence number's upper bits among the feature bits."""
_CODE_BYTES: Final = 16
_HEADER: Final = struct.Struct("<III4s4s")
_MEMBERSHIP: Final = struct.Struct("<III4s4sHHHHIIII33I33Q33Q33Q33Q33I" + "IIQIIQIII" + "72s16s")
_COMPACT: Final = struct.Struct("<III4s4sHHHHIIII" + "IIQIIQIII")
_COMPACT_SLOT: Final = struct.Struct("<IQQB")
_RELAY_REQUEST: Final = struct.Struct("<III4s4s" + "QQII16s")
"""The common header, then boot, sequence number, missing hosts, relays and the authentication code."""
_ROSTER: Final = struct.Struct("<III4s4s" + "QQ")
"""The common header, then generation and log index. Node ids of 4 bytes and the authentication code follow."""
_HEAD_FIELDS: Final = 13
"""Number of fields that precede the slots in the published format."""
_EXTENDED: Final = struct.Struct("<BBHI" + "QIHH")
"""Header of our own item: type, length and reserved fields, then boot, sequence number, bucket count and slot count."""
_ITEM_NAME: Final = 1
_ITEM_OURS: Final = 0x43
_NAME_ITEM: Final = struct.Struct("<BBHI")
_NAME_PADDING: Final = 6

assert _MEMBERSHIP.size == MEMBERSHIP_BYTES


class ConvergenceState(IntEnum):
    """The convergence state, with its numbers on the wire."""

    LEAVING = 0
    """The host has given up all buckets. It sends a few heartbeats in this state and then stops."""
    CONVERGING = 1
    STABLE = 2
    """All members announce the same agreement as this host."""
    CONVERGED = 3


@unique
class FrameRefusal(Enum):
    """The reason for refusing a payload. Each reason has a counter."""

    LENGTH = "wrong length"
    SIGNATURE = "unknown signature"
    FORGED = "authentication failed"
    FOREIGN = "another cluster"
    VALUES = "impossible values"


@dataclass(frozen=True, slots=True, kw_only=True)
class TeamWord:
    """The heartbeat field that describes a bi-directional affinity team."""

    active: bool = False
    master: bool = False
    reverse: bool = False
    participants: int = 0
    """The number of team members, 0..31."""
    xor_of_addresses: int = 0
    """The XOR of the low 16 bits of every participant's cluster address."""

    @property
    def word(self) -> int:
        """The encoded field."""
        bits = int(self.active) | int(self.master) << 1 | int(self.reverse) << 2
        return bits | self.participants << 3 | self.xor_of_addresses << 8

    @staticmethod
    def of(word: int) -> TeamWord:
        """Decode the field."""
        return TeamWord(
            active=bool(word & 1),
            master=bool(word & 2),
            reverse=bool(word & 4),
            participants=word >> 3 & 31,
            xor_of_addresses=word >> 8 & 0xFFFF,
        )


_ZEROS: Final = (0,) * SLOTS


@dataclass(frozen=True, slots=True, kw_only=True)
class MembershipHeartbeat:
    """The state that a host announces several times a second. The tuples have one number for each of the 33 slots."""

    host: HostId
    cluster: bytes
    """Four octets of the primary address; see :func:`~clussvc.nlb.mac.address_octets`."""
    dip: IPv4Address = NO_ADDRESS
    default_host: int = 0
    """The default host as the sender sees it, or 0 if there is none yet."""
    state: ConvergenceState = ConvergenceState.CONVERGING
    rules: int = 0
    """The number of port rules, 0..32."""
    host_code: int = 0
    """32 bits that identify the machine, to distinguish two machines with the same host id."""
    packets: int = 0
    """The number of packets accepted so far, modulo 2^32."""
    team: TeamWord = TeamWord()
    members: frozenset[HostId] = frozenset()
    """The hosts that the sender is converging or has converged with, including itself."""
    codes: tuple[int, ...] = _ZEROS
    current: tuple[int, ...] = _ZEROS
    """Map words of the buckets that the sender owns in its adopted map. Without a map, those that it wants back."""
    new: tuple[int, ...] = _ZEROS
    """Map words of the buckets that it will own when this convergence ends."""
    idle: tuple[int, ...] = _ZEROS
    """Bitmaps of the bucket groups in which the sender has no connections left in buckets that it does not own."""
    ready: tuple[int, ...] = _ZEROS
    """Bucket groups in which the sender serves no bucket that it has lost. The generation carries the same information,
    because a host gives up all lost buckets when it adopts a map.
    """
    weights: tuple[int, ...] = _ZEROS
    """The weight (0..100) for a Multiple rule, or the handling priority (1..32) for a Single rule. 0 means that the
    sender accepts no new connections.
    """
    generation: int = 0
    """The generation of the adopted map, which increases with each map. 0 means that the sender has none."""
    boot: int = 0
    """The boot number, which increases with each start of the sender."""
    seq: int = 0
    """The sequence number, which increases with each heartbeat within a boot."""
    draining: bool = False
    """Whether the sender will stop once its connections have closed."""
    agreement: int = 0
    """A 64-bit digest that is equal on hosts that would adopt the same next map. After convergence it is the digest of
    the adopted map.
    """
    table_code: int = 0
    """A 32-bit digest that is equal on hosts that currently filter by the same rules. 0 means that the sender has no
    map.
    """
    buckets: int = 60
    relayed: bool = False
    """Whether this copy was sent by another host than ``host``."""

    @property
    def features(self) -> int:
        """The encoded feature bits."""
        return _ASSUMED_FEATURES | _RELAYED * self.relayed | self.seq >> 32 << _SEQ_SHIFT


def encode(heartbeat: MembershipHeartbeat, key: bytes) -> bytes:
    """Return the 1496-byte payload of the published format."""
    members = _host_bits(heartbeat.members)
    body = _MEMBERSHIP.pack(
        MEMBERSHIP, VERSION, heartbeat.host, heartbeat.cluster, heartbeat.dip.packed,
        heartbeat.host, heartbeat.default_host, heartbeat.state, heartbeat.rules,
        heartbeat.host_code, heartbeat.packets & 0xFFFFFFFF, heartbeat.team.word, members,
        *heartbeat.codes, *heartbeat.current, *heartbeat.new, *heartbeat.idle, *heartbeat.ready, *heartbeat.weights,
        _MARK, heartbeat.generation, heartbeat.boot, heartbeat.seq & SHORT_SEQ_MAX, int(heartbeat.draining),
        heartbeat.agreement, heartbeat.table_code, heartbeat.buckets, heartbeat.features,
        b"", b"",
    )  # fmt: skip
    return _signed(body, key)


def encode_compact(heartbeat: MembershipHeartbeat, key: bytes) -> bytes:
    """Return the payload of the compact format."""
    members = _host_bits(heartbeat.members)
    head = _COMPACT.pack(
        COMPACT, VERSION, heartbeat.host, heartbeat.cluster, heartbeat.dip.packed,
        heartbeat.host, heartbeat.default_host, heartbeat.state, heartbeat.rules,
        heartbeat.host_code, heartbeat.packets & 0xFFFFFFFF, heartbeat.team.word, members,
        _MARK, heartbeat.generation, heartbeat.boot, heartbeat.seq & SHORT_SEQ_MAX, int(heartbeat.draining),
        heartbeat.agreement, heartbeat.table_code, heartbeat.buckets, heartbeat.features,
    )  # fmt: skip
    slots = (
        _COMPACT_SLOT.pack(
            heartbeat.codes[slot], heartbeat.current[slot], heartbeat.idle[slot], heartbeat.weights[slot]
        )
        for slot in (*range(heartbeat.rules), DEFAULT_SLOT)
    )
    return _signed(head + b"".join(slots) + bytes(_CODE_BYTES), key)


def decode_compact(payload: bytes, key: bytes, cluster: bytes) -> MembershipHeartbeat | FrameRefusal:
    """Return the heartbeat in a compact payload, or why it is refused. Never raises."""
    slots, rest = divmod(len(payload) - _COMPACT.size - _CODE_BYTES, _COMPACT_SLOT.size)
    if rest or not 1 <= slots <= SLOTS:
        return FrameRefusal.LENGTH
    if payload[:4] != COMPACT.to_bytes(4, "little"):
        return FrameRefusal.SIGNATURE
    if payload[12:16] != cluster:
        return FrameRefusal.FOREIGN
    if not _is_signed(payload, key):
        return FrameRefusal.FORGED
    fixed = _COMPACT.unpack_from(payload)
    columns = zip(*_COMPACT_SLOT.iter_unpack(payload[_COMPACT.size : -_CODE_BYTES]), strict=True)
    codes, current, idle, weights = (slot_words(column[:-1], column[-1]) for column in columns)
    rows = (*codes, *current, *_ZEROS, *idle, *_ZEROS, *weights)
    message = _heartbeat_of((*fixed[:_HEAD_FIELDS], *rows, *fixed[_HEAD_FIELDS:]))
    return message if isinstance(message, FrameRefusal) or message.rules == slots - 1 else FrameRefusal.VALUES


def decode_any(
    payload: bytes, key: bytes, cluster: bytes
) -> MembershipHeartbeat | HostName | MapPart | RelayRequest | Roster | FrameRefusal:
    """Decode a payload according to its signature. Never raises."""
    signature = int.from_bytes(payload[:4], "little")
    if signature == RELAY_REQUEST:
        return _decode_relay_request(payload, key, cluster)
    if signature == ROSTER:
        return _decode_roster(payload, key, cluster)
    if signature == EXTENDED:
        return decode_extended(payload, key, cluster)
    return (decode_compact if signature == COMPACT else decode)(payload, key, cluster)


def decode(payload: bytes, key: bytes, cluster: bytes) -> MembershipHeartbeat | FrameRefusal:
    """Return the membership heartbeat in a payload, or why it is refused. Never raises.

    Bytes after the first 1496 are padding and are ignored. The cluster address is checked first, so that another
    cluster's heartbeats do not count as forged. Authentication is checked next, and the values last.
    """
    if len(payload) < _HEADER.size:
        return FrameRefusal.LENGTH
    if payload[:4] != MEMBERSHIP.to_bytes(4, "little"):
        return FrameRefusal.SIGNATURE
    if not MEMBERSHIP_BYTES <= len(payload) <= PAYLOAD_BYTES_MAX:
        return FrameRefusal.LENGTH
    payload = payload[:MEMBERSHIP_BYTES]
    if payload[12:16] != cluster:
        return FrameRefusal.FOREIGN
    if not _is_signed(payload, key):
        return FrameRefusal.FORGED
    return _heartbeat_of(_MEMBERSHIP.unpack(payload)[:-2])


def _heartbeat_of(fields: Sequence[Any]) -> MembershipHeartbeat | FrameRefusal:
    """Validate the authenticated fields of a heartbeat, given in the order of the published format."""
    (
        _, version, host, address, dip, same_host, default_host, state, rules, host_code, packets, team, members,
        *words, mark, generation, boot, seq, flags, agreement, table_code, buckets, features,
    ) = fields  # fmt: skip
    seq |= features >> _SEQ_SHIFT << 32
    possible = (
        version >> 8 == VERSION >> 8 and mark == _MARK and 1 <= host <= HOSTS_MAX and same_host == host
        and default_host <= HOSTS_MAX and state <= max(ConvergenceState) and rules <= RULES_MAX and flags <= 1
        and 1 <= buckets <= 0xFFFF and boot > 0 and seq > 0
    )  # fmt: skip
    rows = [tuple(words[at : at + SLOTS]) for at in range(0, len(words), SLOTS)]
    codes, current, new, idle, ready, weights = rows
    if not possible or max(weights) > 100:
        return FrameRefusal.VALUES
    return MembershipHeartbeat(
        host=HostId(host),
        cluster=address,
        dip=IPv4Address(dip),
        default_host=default_host,
        state=ConvergenceState(state),
        rules=rules,
        host_code=host_code,
        packets=packets,
        team=TeamWord.of(team),
        members=_members(members),
        codes=codes,
        current=current,
        new=new,
        idle=idle,
        ready=ready,
        weights=weights,
        generation=generation,
        boot=boot,
        seq=seq,
        draining=bool(flags),
        agreement=agreement,
        table_code=table_code,
        buckets=buckets,
        relayed=bool(features & _RELAYED),
    )


def _host_bits(hosts: frozenset[HostId]) -> int:
    return sum(1 << (host - 1) for host in hosts)


@lru_cache(maxsize=64)
def _members(bits: int) -> frozenset[HostId]:
    return frozenset(HostId(number + 1) for number in range(HOSTS_MAX) if bits >> number & 1)


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayRequest:
    """A host's request to repeat the heartbeats that do not reach it directly (see :mod:`.relay`)."""

    host: HostId
    cluster: bytes
    boot: int
    seq: int
    missing: frozenset[HostId]
    relays: frozenset[HostId]
    """The hosts that it receives directly and that can relay."""


def encode_relay_request(request: RelayRequest, key: bytes) -> bytes:
    """Return the payload, which is long enough not to be padded by Ethernet."""
    body = _RELAY_REQUEST.pack(
        RELAY_REQUEST, VERSION, request.host, request.cluster, NO_ADDRESS.packed,
        request.boot, request.seq, _host_bits(request.missing), _host_bits(request.relays), b"",
    )  # fmt: skip
    return _signed(body, key)


def _decode_relay_request(payload: bytes, key: bytes, cluster: bytes) -> RelayRequest | FrameRefusal:
    if len(payload) != _RELAY_REQUEST.size:
        return FrameRefusal.LENGTH
    _, version, host, address, _, boot, seq, missing, relays, _ = _RELAY_REQUEST.unpack(payload)
    if address != cluster:
        return FrameRefusal.FOREIGN
    if not _is_signed(payload, key):
        return FrameRefusal.FORGED
    if version >> 8 != VERSION >> 8 or not 1 <= host <= HOSTS_MAX:
        return FrameRefusal.VALUES
    return RelayRequest(
        host=HostId(host), cluster=cluster, boot=boot, seq=seq, missing=_members(missing), relays=_members(relays)
    )


def encode_roster(roster: Roster, host: HostId, cluster: bytes, key: bytes) -> bytes:
    """Return the payload, which is long enough not to be padded by Ethernet."""
    head = _ROSTER.pack(ROSTER, VERSION, host, cluster, NO_ADDRESS.packed, roster.generation, roster.index)
    nodes = struct.pack(f"<{len(roster.nodes)}I", *roster.nodes)
    return _signed(head + nodes + bytes(_CODE_BYTES), key)


def _decode_roster(payload: bytes, key: bytes, cluster: bytes) -> Roster | FrameRefusal:
    count, rest = divmod(len(payload) - _ROSTER.size - _CODE_BYTES, 4)
    if rest or count < 0:
        return FrameRefusal.LENGTH
    _, version, _, address, _, generation, index = _ROSTER.unpack_from(payload)
    if address != cluster:
        return FrameRefusal.FOREIGN
    if not _is_signed(payload, key):
        return FrameRefusal.FORGED
    if version >> 8 != VERSION >> 8:
        return FrameRefusal.VALUES
    return Roster(generation=generation, index=index, nodes=struct.unpack_from(f"<{count}I", payload, _ROSTER.size))


# --- maps that do not fit into a word -------------------------------------------------------------------------------


def map_word(bits: int, buckets: int) -> int:
    """Return the map word for a bitmap: the bitmap itself if it fits, else its digest. Only an empty bitmap gives 0."""
    if buckets <= MAP_BITS or bits == 0:
        return bits
    return _digest(bits, buckets)


@lru_cache(maxsize=4_096)
def _digest(bits: int, buckets: int) -> int:
    data = bits.to_bytes((buckets + 7) // 8, "little")
    return int.from_bytes(hashlib.blake2b(data, digest_size=8, person=b"nlb map").digest(), "little") or 1


def group_bits(bits: int, buckets: int) -> int:
    """Return the groups that contain any bucket of the bitmap."""
    if buckets <= MAP_BITS:
        return bits
    size = -(-buckets // GROUPS)
    mask = (1 << size) - 1
    return sum(1 << group for group in range(GROUPS) if bits >> (group * size) & mask)


def bits_of_groups(groups: int, buckets: int) -> int:
    """Return the bitmap of all buckets in these groups."""
    if buckets <= MAP_BITS:
        return groups & (1 << buckets) - 1
    size = -(-buckets // GROUPS)
    mask = (1 << size) - 1
    bits = sum(mask << (group * size) for group in range(GROUPS) if groups >> group & 1)
    return bits & (1 << buckets) - 1


def all_groups(buckets: int) -> int:
    """Return the word in which every group is set."""
    return (1 << min(buckets, GROUPS if buckets > MAP_BITS else buckets)) - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class HostName:
    """An extended heartbeat with the name of a host, for tools that list hosts."""

    host: HostId
    cluster: bytes
    dip: IPv4Address
    name: str
    boot: int
    seq: int


@dataclass(frozen=True, slots=True, kw_only=True)
class MapPart:
    """An extended heartbeat with the full bucket bitmaps of some slots, whose map words are only digests."""

    host: HostId
    cluster: bytes
    dip: IPv4Address
    boot: int
    seq: int
    buckets: int
    bits: Mapping[int, int]
    """Bitmaps by slot."""


def _our_item(boot: int, seq: int, buckets: int, slots: int) -> bytes:
    return _EXTENDED.pack(_ITEM_OURS, 0, 0, 0, boot, seq & SHORT_SEQ_MAX, buckets, slots)


def encode_name(message: HostName, key: bytes) -> bytes:
    """Return the payload: the published name item, followed by our own item, which analysers show as unknown."""
    name = message.name[:HOST_NAME_LENGTH_MAX].encode("utf-16-le", errors="replace") + b"\0\0" + bytes(_NAME_PADDING)
    units = -(-(_NAME_ITEM.size + len(name)) // 8)
    return _signed(
        _HEADER.pack(EXTENDED, VERSION, message.host, message.cluster, message.dip.packed)
        + _NAME_ITEM.pack(_ITEM_NAME, units, 0, 0)
        + name
        + _our_item(message.boot, message.seq, 0, 0)
        + bytes(_CODE_BYTES),
        key,
    )


def encode_maps(message: MapPart, key: bytes) -> list[bytes]:
    """Return as many payloads as the bitmaps need. Each holds ten slots of 960 buckets."""
    size = (message.buckets + 7) // 8
    slots = sorted(message.bits)
    per_part = (MTU_MIN - _HEADER.size - _EXTENDED.size - _CODE_BYTES) // (size + 1)
    payloads = []
    for at in range(0, len(slots), per_part):
        some = slots[at : at + per_part]
        payloads.append(
            _signed(
                _HEADER.pack(EXTENDED, VERSION, message.host, message.cluster, message.dip.packed)
                + _our_item(message.boot, message.seq, message.buckets, len(some))
                + b"".join(bytes((slot,)) + message.bits[slot].to_bytes(size, "little") for slot in some)
                + bytes(_CODE_BYTES),
                key,
            )
        )
    return payloads


def decode_extended(payload: bytes, key: bytes, cluster: bytes) -> HostName | MapPart | FrameRefusal:
    """Return the extended heartbeat in a payload, or why it is refused. Never raises."""
    if not _HEADER.size + _EXTENDED.size + _CODE_BYTES <= len(payload) <= PAYLOAD_BYTES_MAX:
        return FrameRefusal.LENGTH
    if payload[:4] != EXTENDED.to_bytes(4, "little"):
        return FrameRefusal.SIGNATURE
    if payload[12:16] != cluster:
        return FrameRefusal.FOREIGN
    if not _is_signed(payload, key):
        return FrameRefusal.FORGED
    _, version, host, _, dip = _HEADER.unpack_from(payload)
    if version >> 8 != VERSION >> 8 or not 1 <= host <= HOSTS_MAX:
        return FrameRefusal.VALUES
    at, end = _HEADER.size, len(payload) - _CODE_BYTES
    name = None
    if payload[at] == _ITEM_NAME:
        at += _NAME_ITEM.size
        stop = next((here for here in range(at, end - 1, 2) if payload[here : here + 2] == b"\0\0"), None)
        if stop is None or (stop - at) // 2 > HOST_NAME_LENGTH_MAX:
            return FrameRefusal.VALUES
        name = payload[at:stop].decode("utf-16-le", errors="replace")
        at = stop + 2 + _NAME_PADDING
    if at + _EXTENDED.size > end or payload[at] != _ITEM_OURS:
        return FrameRefusal.VALUES
    _, _, _, _, boot, seq, buckets, slots = _EXTENDED.unpack_from(payload, at)
    at += _EXTENDED.size
    address = IPv4Address(dip)
    if name is not None:
        if at != end or not name.isprintable():
            return FrameRefusal.VALUES
        return HostName(host=HostId(host), cluster=cluster, dip=address, name=name, boot=boot, seq=seq)
    size = (buckets + 7) // 8
    if buckets == 0 or at + slots * (size + 1) != end:
        return FrameRefusal.VALUES
    bits: dict[int, int] = {}
    for _ in range(slots):
        bits[payload[at]] = int.from_bytes(payload[at + 1 : at + 1 + size], "little")
        at += size + 1
    if len(bits) != slots or any(slot >= SLOTS or each >> buckets for slot, each in bits.items()):
        return FrameRefusal.VALUES
    return MapPart(host=HostId(host), cluster=cluster, dip=address, boot=boot, seq=seq, buckets=buckets, bits=bits)


# --- frames and authentication --------------------------------------------------------------------------------------


def frame(destination: bytes, source: bytes, payload: bytes) -> bytes:
    """Return the Ethernet frame, without its frame check sequence."""
    return destination + source + ETHERTYPE.to_bytes(2, "big") + payload


def valid_key(key: bytes) -> bool:
    """Return whether a key has 16..64 bytes."""
    return KEY_BYTES_MIN <= len(key) <= KEY_BYTES_MAX


def _code(body: bytes, key: bytes) -> bytes:
    return hashlib.blake2b(body, digest_size=_CODE_BYTES, key=key, person=b"nlb heartbeat").digest()


def _signed(body: bytes, key: bytes) -> bytes:
    """Replace the last 16 bytes by the authentication code of all preceding bytes."""
    assert valid_key(key), f"a key of {len(key)} bytes"
    return body[:-_CODE_BYTES] + _code(body[:-_CODE_BYTES], key)


def _is_signed(payload: bytes, key: bytes) -> bool:
    return hmac.compare_digest(payload[-_CODE_BYTES:], _code(payload[:-_CODE_BYTES], key))


def slot_words(values: Sequence[int], default: int) -> tuple[int, ...]:
    """Lay out values in the 33 slots of a heartbeat: the port rules in order, zeros, and the default rule last."""
    return (*values, *(0,) * (DEFAULT_SLOT - len(values)), default)
