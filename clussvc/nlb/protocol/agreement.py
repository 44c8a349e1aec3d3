"""Agreement: computes the next bucket maps from the statements of all NLB hosts.

Each host announces in its heartbeats the buckets that it owns (its *claims*), their generation, and its weights. Hosts
that have received the same statements compute the same next maps, and the same 64-bit value, which is equal only if the
statements and rules are. To agree, hosts therefore compare these values and need not exchange maps.

Claims can conflict: after a partition, both sides have assigned all buckets. The claim of the higher generation wins,
then that of the lower host id. The next maps start from these *base* owners and move no bucket unnecessarily.

A host without a map claims the buckets that it wants back (:mod:`.former_map`). These claims win over all others, so
that a host that returns gets its former clients.

These claims to buckets are not the claims of :mod:`.arbitration`.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from clussvc.model.ids import HostId
from clussvc.nlb.bucket_map import NOBODY, BucketMap, empty_map, next_map, own_bits, single_owner
from clussvc.nlb.config.port_rule import FilteringMode, PortRule


@dataclass(frozen=True, slots=True, kw_only=True)
class HostStatement:
    """One host's input to the next maps. The tuples have one slot per rule, and a last slot for the default rule."""

    host: HostId
    host_code: int
    boot: int
    generation: int
    """Generation of the host's adopted map. 0 means that it has none and serves nothing."""
    table_code: int
    """Digest of the rules that the host currently filters by."""
    map_words: tuple[int, ...]
    """The buckets that the host owns, as one 64-bit *map word* per slot: a bitmap or its digest (see
    :mod:`.heartbeat`).
    """
    weights: tuple[int, ...]

    @property
    def rank(self) -> tuple[int, int, int]:
        """Sort key for conflicting claims. The smallest wins."""
        return -self.generation, int(self.host), self.host_code


@dataclass(frozen=True, slots=True, kw_only=True)
class Agreement:
    """The next maps, computed from the statements of all members."""

    value: int
    """The 64-bit digest that the hosts compare. It is never 0."""
    generation: int
    """The generation under which the maps will be adopted. It is higher than that of any member."""
    statements: Mapping[HostId, HostStatement]
    claims: Mapping[HostId, tuple[int, ...]]
    """Each member's current buckets, as bitmaps."""
    maps: tuple[BucketMap, ...]
    """One map per rule, and one for the default rule."""
    shares: Mapping[HostId, tuple[int, ...]]
    """Each member's buckets in the new maps, as bitmaps."""

    @property
    def members(self) -> frozenset[HostId]:
        """The hosts that take part."""
        return frozenset(self.statements)


def agreement_value(statements: Iterable[HostStatement], codes: Sequence[int], buckets: int) -> int:
    """Return the digest by which hosts verify that they would adopt the same maps."""
    digest = hashlib.blake2b(struct.pack(f"<I{len(codes)}I", buckets, *codes), digest_size=8, person=b"nlb agreement")
    for statement in sorted(statements, key=lambda each: each.host):
        digest.update(
            struct.pack(
                f"<IIQII{len(statement.map_words)}Q{len(statement.weights)}B",
                statement.host,
                statement.host_code,
                statement.boot,
                statement.generation,
                statement.table_code,
                *statement.map_words,
                *statement.weights,
            )
        )
    return int.from_bytes(digest.digest(), "little") or 1


def agree(
    statements: Sequence[HostStatement],
    claims: Mapping[HostId, tuple[int, ...]],
    rules: Sequence[PortRule],
    codes: Sequence[int],
    buckets: int,
) -> Agreement:
    """Compute the agreement. ``claims`` holds each host's current buckets as full bitmaps, and ``codes`` the digest of
    each slot's rule.
    """
    ranked = sorted(statements, key=lambda each: (each.generation > 0, each.rank))
    maps = []
    for slot in range(len(rules) + 1):
        weights = {statement.host: statement.weights[slot] for statement in ranked if statement.weights[slot]}
        mode = rules[slot].mode if slot < len(rules) else FilteringMode.SINGLE
        match mode:
            case FilteringMode.MULTIPLE:
                base = merge_claims([(statement.host, claims[statement.host][slot]) for statement in ranked], buckets)
                maps.append(next_map(base, weights))
            case FilteringMode.SINGLE:
                maps.append((single_owner(weights),) * buckets)
            case FilteringMode.DISABLED:
                maps.append(empty_map(buckets))
    return Agreement(
        value=agreement_value(statements, codes, buckets),
        generation=1 + max(statement.generation for statement in statements),
        statements={statement.host: statement for statement in statements},
        claims=dict(claims),
        maps=tuple(maps),
        shares={statement.host: tuple(own_bits(owners, statement.host) for owners in maps) for statement in statements},
    )


def merge_claims(ranked: Sequence[tuple[HostId, int]], buckets: int) -> BucketMap:
    """Return the bucket owners according to the ranked claims. The first host that claims a bucket gets it."""
    owners = [NOBODY] * buckets
    taken = 0
    for host, claimed in ranked:
        rest = claimed & ~taken
        taken |= claimed
        while rest:
            lowest = rest & -rest
            owners[lowest.bit_length() - 1] = host
            rest ^= lowest
    return tuple(owners)
