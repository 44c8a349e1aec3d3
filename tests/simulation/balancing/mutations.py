"""Mutations (deliberate bugs) of load balancing. The invariant checker must detect each one.

``python -m tests.simulation.balancing --mutations`` prints the seed that detects each.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass

from clussvc.model.ids import HostId
from clussvc.nlb.protocol import heartbeat
from clussvc.nlb.protocol.arbitration import Arbiter
from clussvc.nlb.protocol.convergence import Convergence
from clussvc.nlb.protocol.former_map import FormerMap
from clussvc.nlb.protocol.handover import BucketHandover
from clussvc.nlb.protocol.isolation import IsolationDetector
from clussvc.nlb.protocol.local_host import LocalHost
from clussvc.nlb.protocol.messages import ClaimVerdict
from clussvc.nlb.protocol.negotiation import Negotiation
from clussvc.nlb.protocol.participation import Participation
from clussvc.nlb.protocol.peer_table import PeerTable
from clussvc.nlb.protocol.relay import HeartbeatRelay
from clussvc.nlb.protocol.standby import Standby
from tests.simulation.balancing.lasting import FIRST_LASTING_SEED
from tests.simulation.balancing.runners import run_scenario
from tests.simulation.balancing.scenario import FIRST_ARBITRATION_SEED, FIRST_STALL_SEED, RunResult, draw_scenario
from tests.simulation.mutations.base import broken_by


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutation:
    """A deliberate bug in the product."""

    name: str
    description: str
    """One sentence that describes the bug."""
    caught_as: frozenset[str]
    """The invariants whose violation counts as detection."""
    broken: Callable[[], AbstractContextManager[None]]
    seeds_max: int
    """The number of seeds within which the bug must be detected."""
    first_seed: int = 1


def _takes_at_once(self: BucketHandover) -> tuple[int, ...]:
    if self.adopted is None:
        return ()
    return tuple(own & ~left for own, left in zip(self.adopted.own, self._yielded, strict=True))


def _nothing_dirty(self: BucketHandover, peers: object, *, unheard: bool) -> tuple[int, ...]:
    return (0,) * len(self.adopted.own) if self.adopted else ()


def _keeps_request(self: HeartbeatRelay, request: heartbeat.RelayRequest, now_ms: int) -> None:
    self._requests[request.host] = request, now_ms


def _ignore_quorum(self: Convergence) -> str:
    return "" if self._participation.desired.value == "started" and self._participation.link_up else "it is stopped"


def _ignore_suspension(
    self: Participation, original: Callable[[Participation], str] = Participation.inactive_reason
) -> str:
    self.resource_suspended = False
    return original(self)


def _only_ends_standby(self: Arbiter, host: HostId) -> None:
    if self.standby_for == host:
        self.standby_for = None


MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="takes buckets at once",
        description="A host takes its new buckets before the former owner has announced their release.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((BucketHandover, "taking", _takes_at_once)),
        seeds_max=20,
    ),
    Mutation(
        name="no listening at startup",
        description="A starting host assigns buckets without listening for other hosts first.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((Negotiation, "_has_listened", lambda *_: True)),
        seeds_max=40,
    ),
    Mutation(
        name="no deadman",
        description="A host whose process is frozen keeps accepting clients.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((LocalHost, "deadman_ms", 1_000_000)),
        seeds_max=200,
    ),
    Mutation(
        name="deadman as long as detection",
        description="The deadman fires only after the full detection time, with no margin for lost heartbeats.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((LocalHost, "deadman_ms", LocalHost.detection_ms)),
        seeds_max=1_500,
    ),
    Mutation(
        name="map without agreement",
        description="The lowest host adopts a map without checking that the others have the same view.",
        caught_as=frozenset({"one host per client", "one map", "connections stay"}),
        broken=broken_by((Negotiation, "_disagreeing", lambda *_: []), (Negotiation, "_not_stable", lambda *_: [])),
        seeds_max=100,
    ),
    Mutation(
        name="no yielding after a cut",
        description="After a partition heals, hosts of both sides keep the buckets that both own.",
        caught_as=frozenset({"one host per client", "connections stay"}),
        broken=broken_by((BucketHandover, "yield_to", lambda *_: None)),
        seeds_max=1_500,
    ),
    Mutation(
        name="no dirty buckets",
        description="The new owner of a bucket responds to packets of another host's connections.",
        caught_as=frozenset({"connections stay"}),
        broken=broken_by((BucketHandover, "dirty", _nothing_dirty)),
        seeds_max=100,
    ),
    Mutation(
        name="connections not tracked",
        description="The former owner of a bucket forgets its connections in it.",
        caught_as=frozenset({"connections stay"}),
        broken=broken_by((BucketHandover, "track_connections", lambda *_: None)),
        seeds_max=60,
    ),
    Mutation(
        name="replays accepted",
        description="A replayed heartbeat is accepted.",
        caught_as=frozenset({"one host per client", "one map", "connections stay", "service continues"}),
        broken=broken_by((PeerTable, "is_replay", lambda *_: False)),
        seeds_max=1_500,
    ),
    Mutation(
        name="no authentication",
        description="Heartbeats are not authenticated.",
        caught_as=frozenset({"one host per client", "one map", "connections stay", "service continues"}),
        broken=broken_by((heartbeat, "_is_signed", lambda *_: True)),
        seeds_max=1_500,
    ),
    Mutation(
        name="quorum ignored",
        description="A host keeps serving when its node has no quorum.",
        caught_as=frozenset({"no quorum, no traffic"}),
        broken=broken_by((Convergence, "_exclusion_reason", _ignore_quorum)),
        seeds_max=60,
    ),
    Mutation(
        name="new rules at once",
        description="A host takes buckets under new rules while another host still uses the old rules.",
        caught_as=frozenset({"one host per client", "connections stay"}),
        broken=broken_by((BucketHandover, "_uses_same_rules", lambda *_: True)),
        seeds_max=60,
    ),
    Mutation(
        name="silent member has no map",
        description="A member that agreed to adopt the map and then became unreachable counts as having no map.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((BucketHandover, "may_take", lambda self, peer: peer.heartbeat.generation > 0)),
        seeds_max=4_000,
    ),
    Mutation(
        name="takeover without a claim",
        description="A host takes an unreachable host's clients without sending a claim over the cluster network.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((Arbiter, "undecided", lambda *_: [])),
        seeds_max=20,
        first_seed=FIRST_ARBITRATION_SEED,
    ),
    Mutation(
        name="grant never expires",
        description="A host relies on a grant although it has received a heartbeat from the granting host since.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((Arbiter, "record_heartbeat", _only_ends_standby)),
        seeds_max=200,
        first_seed=FIRST_ARBITRATION_SEED,
    ),
    Mutation(
        name="grants and keeps serving",
        description="A host grants every claim and keeps its map.",
        caught_as=frozenset({"one host per client"}),
        broken=broken_by((Convergence, "_judge", lambda *_: ClaimVerdict.GRANTED)),
        seeds_max=20,
        first_seed=FIRST_ARBITRATION_SEED,
    ),
    Mutation(
        name="former map forgotten",
        description="A host that rejoins does not ask for its former buckets.",
        caught_as=frozenset({"stall keeps the map"}),
        broken=broken_by((FormerMap, "claims", lambda self, mine, *_: (0,) * len(mine.weights))),
        seeds_max=10,
        first_seed=FIRST_STALL_SEED,
    ),
    Mutation(
        name="late hosts not awaited",
        description="The first host that returns from a stall responds to the connections of the others.",
        caught_as=frozenset({"stall keeps connections"}),
        broken=broken_by((FormerMap, "awaits_members", False)),
        seeds_max=100,
        first_seed=FIRST_STALL_SEED,
    ),
    Mutation(
        name="no grace after a stall",
        description="A host takes all clients as soon as it receives a frame after a stall.",
        caught_as=frozenset({"stall keeps connections", "stall keeps the map"}),
        broken=broken_by((IsolationDetector, "awaited_after_stall", lambda *_: [])),
        seeds_max=500,
        first_seed=FIRST_STALL_SEED,
    ),
    Mutation(
        name="no beacons",
        description="Hosts that have all left during a stall wait for a client.",
        caught_as=frozenset({"stall ends"}),
        broken=broken_by((Standby, "beacon_ms", None)),
        seeds_max=20,
        first_seed=FIRST_STALL_SEED,
    ),
    Mutation(
        name="suspension ignored",
        description="A suspended host keeps serving.",
        caught_as=frozenset({"no quorum, no traffic"}),
        broken=broken_by((Participation, "inactive_reason", _ignore_suspension)),
        seeds_max=20,
        first_seed=FIRST_STALL_SEED,
    ),
    Mutation(
        name="no relay",
        description="No host repeats the heartbeats that another one misses.",
        caught_as=frozenset({"served during a fault"}),
        broken=broken_by((HeartbeatRelay, "relay_heartbeat", lambda *_: None)),
        seeds_max=10,
        first_seed=FIRST_LASTING_SEED + 8,
    ),
    Mutation(
        name="maps not relayed",
        description="Heartbeats are relayed without the bitmaps behind their digests.",
        caught_as=frozenset({"served during a fault"}),
        broken=broken_by((HeartbeatRelay, "relay_maps", lambda *_: None)),
        seeds_max=200,
        first_seed=FIRST_LASTING_SEED + 8,
    ),
    Mutation(
        name="requests not passed on",
        description="A relay request reaches only the hosts that receive its sender.",
        caught_as=frozenset({"served during a fault"}),
        broken=broken_by((HeartbeatRelay, "receive_request", _keeps_request)),
        seeds_max=100,
        first_seed=FIRST_LASTING_SEED + 8,
    ),
    Mutation(
        name="no challenge",
        description="A host that cannot join never claims the clients of one that cannot serve them.",
        caught_as=frozenset({"served during a fault"}),
        broken=broken_by((Standby, "challenge", lambda *_: None)),
        seeds_max=100,
        first_seed=FIRST_LASTING_SEED,
    ),
    Mutation(
        name="relay not reported",
        description="A host does not report that it depends on a relay.",
        caught_as=frozenset({"fault reported"}),
        broken=broken_by((HeartbeatRelay, "indirect_hosts", lambda *_: set())),
        seeds_max=10,
        first_seed=FIRST_LASTING_SEED + 8,
    ),
)


def mutation_named(name: str) -> Mutation:
    """Return the mutation with this name."""
    return next(mutation for mutation in MUTATIONS if mutation.name == name)


def detect(mutation: Mutation) -> RunResult | None:
    """Return the result of the first run that detects the mutation, or None."""
    for seed in range(mutation.first_seed, mutation.first_seed + mutation.seeds_max):
        with mutation.broken():
            result = run_scenario(draw_scenario(seed))
        if result.rule in mutation.caught_as:
            return result
    return None
