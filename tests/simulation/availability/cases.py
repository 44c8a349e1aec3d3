"""Lasting faults: every link pattern of small clusters up to symmetry, and samples of everything else.

Node 1 stands for the coordinator, and every node owns a group. Two patterns are therefore the same case if renumbering
the other nodes turns one into the other.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from functools import cache
from itertools import combinations, permutations

Directions = tuple[tuple[int, int], ...]

QUORUMS = ("majority", "dynamic", "witness", "disk-leases")
SMALL_QUORUMS = (*QUORUMS, "disk-reservations", "witness-dynamic")
"""These add variants that use the network in the same way, so they are enumerated only up to three nodes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """A cluster and the faults that it must endure."""

    nodes: int
    quorum: str = "majority"
    profile: str = "auto"
    seed: int = 1
    cut: Directions = ()
    """The directions in which nothing passes."""
    no_udp: Directions = ()
    no_tcp: Directions = ()
    no_large: Directions = ()
    """The directions in which only large packets are lost."""
    crashed: tuple[int, ...] = ()
    slow_disks: tuple[int, ...] = ()
    full_disks: tuple[int, ...] = ()
    paused: tuple[int, ...] = ()
    """The machines that are paused with a stopped clock, and resume after the failover."""
    staying: tuple[int, ...] = ()
    """Nodes that must remain members, although the guarantee does not demand it."""
    far: tuple[int, ...] = ()
    """The nodes of a second site."""

    def __str__(self) -> str:
        values = ((each, getattr(self, each.name)) for each in fields(self))
        return f"Case({', '.join(f'{each.name}={value!r}' for each, value in values if value != each.default)})"


def both_ways(*pairs: tuple[int, int]) -> Directions:
    """Return both directions of these links."""
    return tuple(direction for pair in pairs for direction in (pair, pair[::-1]))


@cache
def patterns(nodes: int, *, two_way: bool) -> list[Directions]:
    """Return one pattern of cut directions for each class of symmetric ones."""
    numbers = range(1, nodes + 1)
    links = list((combinations if two_way else permutations)(numbers, 2))
    renumberings = [(0, 1, *rest) for rest in permutations(numbers[1:])]
    classes = set()
    for count in range(1, len(links) + 1):
        for chosen in combinations(links, count):
            cut = both_ways(*chosen) if two_way else chosen
            classes.add(min(tuple(sorted((new[a], new[b]) for a, b in cut)) for new in renumberings))
    return sorted(classes, key=lambda cut: (len(cut), cut))


def enumerated(nodes: int) -> Iterator[Case]:
    """Yield all one-way patterns of up to four nodes, or all two-way patterns of five, with each kind of quorum."""
    for quorum in {2: (*SMALL_QUORUMS, "fencing"), 3: SMALL_QUORUMS}.get(nodes, QUORUMS):
        for number, cut in enumerate(patterns(nodes, two_way=nodes == 5)):
            yield Case(nodes=nodes, quorum=quorum, cut=cut, seed=number)


def sampled(seed: int) -> Case:
    """Return a case in which a random majority works, and the other nodes have one or two kinds of fault."""
    rng = random.Random(f"lasting faults of {seed}")
    nodes = rng.choice([2, 3, 3, 3, 3, 4, 4, 5, 5, 5, 6, 7, 9])
    numbers = range(1, nodes + 1)
    faulty = rng.sample(numbers, max(1, (nodes - 1) // 2))
    case = Case(
        nodes=nodes,
        quorum=rng.choice(QUORUMS[1:] if nodes == 2 else ("majority", "majority", *QUORUMS)),
        profile=rng.choice(["auto", "auto", "lan", "vm"]),
        seed=seed,
        far=tuple(rng.sample(numbers, nodes // 2)) if rng.random() < 0.2 else (),
    )
    links = [pair for pair in permutations(numbers, 2) if not set(pair).isdisjoint(faulty)]
    kinds = ["cut", "no_udp", "no_tcp", "no_large", "crashed", "slow_disks", "full_disks", "paused"]
    for kind in rng.sample(kinds, rng.choice([1, 2])):
        among = links if kind in kinds[:4] else numbers if kind == "slow_disks" else faulty
        case = replace(case, **{kind: tuple(sorted(rng.sample(among, rng.randint(1, len(among)))))})
    return case
