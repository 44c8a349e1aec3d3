"""Bucket maps: a deterministic, weighted assignment of hash buckets to hosts that moves as few buckets as possible.

A client is hashed into a *bucket*, and a *bucket map* names the one owner of every bucket. When hosts join, leave or
change their weights, the next map depends only on the previous map and the weights, so all hosts compute the same one.
As with consistent hashing:

* the buckets of a host that leaves go to the remaining hosts, and no other bucket moves;
* a host that joins gets its share, and no bucket moves between the other hosts.

The shares follow the weights as closely as whole buckets allow, by the Webster (Sainte-Lague) apportionment method. No
other method has both of these properties: a host that leaves never costs a third host a bucket, and no transfer of one
bucket between two hosts would bring both closer to their exact shares.

The algorithm is an auction. A host of weight w that owns s buckets bids ``w / (s + 1/2)`` for one more, and values its
last one at ``w / (s - 1/2)``. An unowned bucket goes to the highest bid. An owned bucket moves only if a bid exceeds
its owner's valuation. A tie changes nothing, or goes to the lowest host id.

The heartbeat of Microsoft NLB can carry 60 buckets (its maps are 64-bit words), which divide evenly among 1 to 6, 10,
12, 15, 20 and 30 hosts. The larger count is 960 = 16 x 60. It also divides evenly among 8, 16, 24 and 32 hosts, follows
weights to a tenth of a percent, and gives the busiest of up to 32 equal hosts at most 1.03 times the mean (with 60
buckets, up to 1.45).

This is the only load balancing algorithm. Every host must reach the same decision for a packet on its own, which rules
out round robin and least connections. Rebalancing means computing the next map.
"""

from __future__ import annotations

import heapq
from collections.abc import Mapping
from functools import lru_cache

from clussvc.model.ids import HostId

BucketMap = tuple[int, ...]
"""The owner of each bucket: a host id in 1..32, or :data:`NOBODY`."""

NOBODY = 0
"""Marks a bucket without an owner, which occurs when no live host has a weight."""

BUCKETS_COMPATIBLE = 60
"""The default bucket count. With it, every bucket map fits into the words of the published heartbeat format."""
BUCKETS_LARGE = 960
"""The larger bucket count, which spreads clients more evenly; see the module docstring."""
BUCKET_COUNTS = (BUCKETS_COMPATIBLE, BUCKETS_LARGE)

WEIGHT_MAX = 100


def empty_map(buckets: int) -> BucketMap:
    """Return a map in which no bucket has an owner."""
    return (NOBODY,) * buckets


def next_map(former: BucketMap, weights: Mapping[HostId, int]) -> BucketMap:
    """Return the map that follows ``former`` when exactly the hosts in ``weights`` are alive.

    A weight is in 0..100. Hosts with weight 0, and owners missing from ``weights``, lose their buckets. If no host has
    a weight, no bucket has an owner.
    """
    return _next_map(former, tuple(sorted((host, weight) for host, weight in weights.items() if weight > 0)))


@lru_cache(maxsize=64)
def _next_map(former: BucketMap, weights: tuple[tuple[HostId, int], ...]) -> BucketMap:
    """Run the auction. The result is cached, because the rules of one cluster usually have the same weights."""
    if not weights:
        return empty_map(len(former))
    weight_of = dict(weights)
    owned: dict[int, list[int]] = {host: [] for host in weight_of}
    free: list[int] = []
    for bucket, owner in enumerate(former):
        owned.get(owner, free).append(bucket)
    # Every host is in both heaps with its current count. Entries with an outdated count are skipped.
    bids = [(-_bid(weight, len(owned[host])), int(host)) for host, weight in weights]
    giving = [(_value(weight, len(owned[host])), -int(host)) for host, weight in weights]
    heapq.heapify(bids)
    heapq.heapify(giving)

    def changed(host: HostId) -> None:
        heapq.heappush(bids, (-_bid(weight_of[host], len(owned[host])), int(host)))
        heapq.heappush(giving, (_value(weight_of[host], len(owned[host])), -int(host)))

    def buyer() -> HostId:
        while True:
            bid, number = bids[0]
            host = HostId(number)
            if -bid == _bid(weight_of[host], len(owned[host])):
                return host
            heapq.heappop(bids)

    def seller() -> HostId:
        while True:
            value, number = giving[0]
            host = HostId(-number)
            if value == _value(weight_of[host], len(owned[host])):
                return host
            heapq.heappop(giving)

    for bucket in free:
        taker = buyer()
        owned[taker].append(bucket)
        changed(taker)
    while True:
        taker, giver = buyer(), seller()
        if _bid(weight_of[taker], len(owned[taker])) <= _value(weight_of[giver], len(owned[giver])):
            break
        owned[taker].append(owned[giver].pop())
        changed(taker)
        changed(giver)
    result = [NOBODY] * len(former)
    for host, buckets in owned.items():
        for bucket in buckets:
            result[bucket] = host
    return tuple(result)


_SCALE_BITS = 40
"""Bids are compared as fixed-point integers. Two different bids differ by at least 1/(2 x 1000 buckets)^2 > 2^-24, so
rounding down at 2^-40 preserves both order and equality.
"""


def _bid(weight: int, count: int) -> int:
    return (weight << _SCALE_BITS) // (2 * count + 1)


def _value(weight: int, count: int) -> int:
    """Return an owner's valuation of the last of its ``count`` buckets. A host without buckets never sells."""
    return (weight << _SCALE_BITS) // (2 * count - 1) if count else WEIGHT_MAX << (_SCALE_BITS + 1)


def own_bits(owners: BucketMap, host: HostId) -> int:
    """Return the buckets of one host as a bitmap. Bit 0 is bucket 0."""
    if host not in owners:
        return 0
    # Building a binary string, highest bit first, takes half as long as adding powers of two.
    return int("".join(["1" if owner == host else "0" for owner in reversed(owners)]), 2)


def bucket_counts(owners: BucketMap) -> Mapping[HostId, int]:
    """Return the number of buckets of each owner. Hosts without buckets are left out."""
    found: dict[HostId, int] = {}
    for owner in owners:
        if owner != NOBODY:
            found[HostId(owner)] = found.get(HostId(owner), 0) + 1
    return found


def single_owner(priorities: Mapping[HostId, int]) -> int:
    """Return the host that takes all traffic of a Single rule, or :data:`NOBODY` if no live host handles it.

    The lowest handling priority wins. A tie, which is a misconfiguration, goes to the lower host id.
    """
    return min(priorities, key=lambda host: (priorities[host], host), default=NOBODY)
