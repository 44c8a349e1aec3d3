"""Property tests of bucket maps over random histories of hosts and weights, with a naive reference implementation."""

from __future__ import annotations

from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.model.ids import HostId
from clussvc.nlb.bucket_map import (
    BUCKET_COUNTS,
    BUCKETS_COMPATIBLE,
    BUCKETS_LARGE,
    NOBODY,
    BucketMap,
    bucket_counts,
    empty_map,
    next_map,
    own_bits,
    single_owner,
)
from clussvc.nlb.protocol.agreement import merge_claims

HOSTS = st.integers(1, 32).map(HostId)
WEIGHTS = st.dictionaries(HOSTS, st.integers(0, 100), max_size=8)
HISTORIES = st.lists(WEIGHTS, max_size=4)


def after(history: list[dict[HostId, int]], buckets: int = BUCKETS_COMPATIBLE) -> BucketMap:
    """Return the map that results from a series of changes."""
    owners = empty_map(buckets)
    for weights in history:
        owners = next_map(owners, weights)
    return owners


def moved_count(before: BucketMap, after: BucketMap) -> int:
    """Return the number of buckets whose owner changed."""
    return sum(old != new for old, new in zip(before, after, strict=True))


def reference_next_map(former: BucketMap, weights: dict[HostId, int]) -> BucketMap:
    """Run the same auction naively, with exact fractions and without heaps."""
    owners = [owner if weights.get(HostId(owner), 0) else NOBODY for owner in former]
    takers = sorted(host for host, weight in weights.items() if weight)

    def bid(host: int) -> Fraction:
        return Fraction(2 * weights[HostId(host)], 2 * owners.count(host) + 1)

    def value(host: int) -> Fraction:
        return Fraction(2 * weights[HostId(host)], 2 * owners.count(host) - 1)

    for bucket, owner in enumerate(owners):
        if owner == NOBODY and takers:
            owners[bucket] = max(takers, key=lambda host: (bid(host), -host))
    while takers:
        buyer = max(takers, key=lambda host: (bid(host), -host))
        seller = min((host for host in takers if host in owners), key=lambda host: (value(host), -host))
        if bid(buyer) <= value(seller):
            break
        sold = [bucket for bucket, owner in enumerate(owners) if owner == seller]
        # A host first sells what it gained in this round, and otherwise its highest bucket.
        fresh = [bucket for bucket in sold if former[bucket] != seller]
        owners[(fresh or sold)[-1]] = buyer
    return tuple(owners)


@given(history=HISTORIES, weights=WEIGHTS)
def test_counts_and_moves_match_the_reference(history: list[dict[HostId, int]], weights: dict[HostId, int]) -> None:
    former = after(history)
    mine, theirs = next_map(former, weights), reference_next_map(former, weights)

    assert bucket_counts(theirs) == bucket_counts(mine)
    assert moved_count(former, theirs) == moved_count(former, mine)


@given(history=HISTORIES, weights=WEIGHTS, buckets=st.sampled_from(BUCKET_COUNTS))
def test_every_bucket_has_a_live_owner_if_any_host_has_a_weight(
    history: list[dict[HostId, int]], weights: dict[HostId, int], buckets: int
) -> None:
    owners = next_map(after(history, buckets), weights)
    takers = {host for host, weight in weights.items() if weight}

    assert len(owners) == buckets
    assert set(owners) <= takers or (not takers and set(owners) == {NOBODY})


@given(history=HISTORIES, weights=WEIGHTS, leaver=HOSTS)
def test_leave_moves_only_the_leaving_hosts_buckets(
    history: list[dict[HostId, int]], weights: dict[HostId, int], leaver: HostId
) -> None:
    before = next_map(after(history), weights)
    later = next_map(before, {host: weight for host, weight in weights.items() if host != leaver})

    assert all(old in (new, leaver) for old, new in zip(before, later, strict=True))


@given(history=HISTORIES, weights=WEIGHTS, joiner=HOSTS, weight=st.integers(0, 100))
def test_join_moves_buckets_only_to_the_joining_host(
    history: list[dict[HostId, int]], weights: dict[HostId, int], joiner: HostId, weight: int
) -> None:
    others = {host: each for host, each in weights.items() if host != joiner}
    before = next_map(after(history), others)
    later = next_map(before, {**others, joiner: weight})

    assert all(new in (old, joiner) for old, new in zip(before, later, strict=True))


@given(history=HISTORIES, weights=WEIGHTS)
def test_unchanged_weights_move_no_bucket(history: list[dict[HostId, int]], weights: dict[HostId, int]) -> None:
    owners = next_map(after(history), weights)

    assert owners == next_map(owners, weights)


@given(history=HISTORIES, weights=WEIGHTS, buckets=st.sampled_from(BUCKET_COUNTS))
@settings(max_examples=50)
def test_no_transfer_brings_two_hosts_nearer_to_their_shares(
    history: list[dict[HostId, int]], weights: dict[HostId, int], buckets: int
) -> None:
    owned = bucket_counts(next_map(after(history, buckets), weights))
    total = sum(weights.values())
    takers = [host for host, weight in weights.items() if weight]
    for giver in takers:
        for taker in takers:
            if giver == taker or not owned.get(giver, 0):
                continue
            over = owned[giver] - Fraction(weights[giver] * buckets, total)
            under = Fraction(weights[taker] * buckets, total) - owned.get(taker, 0)
            assert not (abs(over - 1) < abs(over) and abs(under - 1) < abs(under))


@pytest.mark.parametrize(
    ("buckets", "limit"), [(BUCKETS_COMPATIBLE, Fraction(145, 100)), (BUCKETS_LARGE, Fraction(103, 100))]
)
def test_busiest_of_equal_hosts_stays_within_the_documented_bound(buckets: int, limit: Fraction) -> None:
    owners = empty_map(buckets)
    for hosts in [*range(1, 33), *range(31, 0, -1)]:
        owners = next_map(owners, {HostId(number): 50 for number in range(1, hosts + 1)})
        assert Fraction(max(bucket_counts(owners).values()) * hosts, buckets) <= limit


def test_shares_of_equal_hosts_differ_by_at_most_one_bucket() -> None:
    owners = empty_map(BUCKETS_LARGE)
    for hosts in [*range(1, 33), *range(31, 0, -1)]:
        owners = next_map(owners, {HostId(number): 7 for number in range(1, hosts + 1)})
        owned = bucket_counts(owners).values()
        assert max(owned) - min(owned) <= 1


@pytest.mark.parametrize("buckets", BUCKET_COUNTS)
def test_shares_are_proportional_to_weights(buckets: int) -> None:
    owned = bucket_counts(next_map(empty_map(buckets), {HostId(1): 20, HostId(2): 30, HostId(3): 50, HostId(4): 0}))

    assert owned == {HostId(1): buckets * 20 // 100, HostId(2): buckets * 30 // 100, HostId(3): buckets * 50 // 100}


@given(history=HISTORIES, weights=WEIGHTS, buckets=st.sampled_from(BUCKET_COUNTS))
def test_bitmaps_reproduce_the_map(history: list[dict[HostId, int]], weights: dict[HostId, int], buckets: int) -> None:
    owners = next_map(after(history, buckets), weights)
    bits = {HostId(host): own_bits(owners, HostId(host)) for host in range(1, 33)}

    assert owners == merge_claims(list(bits.items()), buckets)
    assert sum(each.bit_count() for each in bits.values()) == sum(owner != NOBODY for owner in owners)


def test_single_rule_goes_to_the_lowest_priority_then_the_lowest_host() -> None:
    assert single_owner({HostId(1): 9, HostId(2): 3, HostId(5): 4}) == 2
    assert single_owner({HostId(7): 3, HostId(2): 3}) == 2
    assert single_owner({}) == NOBODY
