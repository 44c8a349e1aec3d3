"""The local NLB host's identity, configuration and bucket ownership, shared by the parts of the convergence machine."""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Collection
from ipaddress import IPv4Address

from clussvc.model.ids import HostId
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters
from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.mac import address_octets
from clussvc.nlb.protocol.agreement import HostStatement
from clussvc.nlb.protocol.former_map import FormerMap
from clussvc.nlb.protocol.handover import AdoptedMap, BucketHandover, Claims, KnownMaps, RuleSet
from clussvc.nlb.protocol.heartbeat import NO_ADDRESS, MembershipHeartbeat, TeamWord, map_word, slot_words
from clussvc.nlb.protocol.isolation import LOST_MAX
from clussvc.nlb.protocol.rule_states import RuleStates

DRIFT_PPM = 155_000
"""Largest assumed difference in rate between the clocks of two hosts, in parts per million. The packet filter has only
the kernel's slewed clock, and chrony may slow one host by a twelfth while it speeds another up by as much.
"""


class LocalHost:
    """This host's parameters, rule states and buckets, and the statement that it derives from them."""

    def __init__(self, cluster: ClusterParameters, parameters: HostParameters, host_code: int, boot: int) -> None:
        self.cluster = cluster
        self.parameters = parameters
        self.host_code = host_code
        self.boot = boot
        self.seq = 0
        """The sequence number of this boot's last heartbeat."""
        self.team = TeamWord()
        self.rule_states = RuleStates()
        self.known_maps = KnownMaps(cluster.bucket_count)
        self.handover = BucketHandover(parameters.host, host_code)
        self.former = FormerMap()
        self._derive()

    def configure(self, cluster: ClusterParameters, parameters: HostParameters) -> None:
        """Switch to new parameters. The adopted map stays in use unless the host id changes."""
        if cluster.bucket_count != self.cluster.bucket_count:
            self.known_maps = KnownMaps(cluster.bucket_count)
        if parameters.host != self.id:
            table, self.handover = self.handover.table, BucketHandover(parameters.host, self.host_code)
            self.handover.table = table
            self.former = FormerMap()
        self.cluster, self.parameters = cluster, parameters
        self._derive()

    def _derive(self) -> None:
        """Recompute everything that depends on the parameters."""
        self.octets = address_octets(self.cluster.address.address)
        rules, buckets = self.cluster.rules, self.cluster.bucket_count
        codes = (*(rule.code() for rule in rules), self.cluster.code())
        digest = hashlib.blake2b(struct.pack(f"<I{len(codes)}I", buckets, *codes), digest_size=4).digest()
        self.rule_set = RuleSet(
            rules=rules,
            codes=codes,
            code_words=slot_words(codes[:-1], codes[-1]),
            table_code=int.from_bytes(digest, "little") or 1,
            buckets=buckets,
        )
        self._cached: tuple[AdoptedMap | None, HostStatement] | None = None
        self._wanted: Claims = (0,) * len(codes)
        self.rule_states.configure(self.rule_set, self.parameters)
        dips = [dip.address for dip in self.parameters.dips if isinstance(dip.address, IPv4Address)]
        self.dip = dips[0] if dips else NO_ADDRESS

    @property
    def id(self) -> HostId:
        """The host id."""
        return self.parameters.host

    @property
    def rules(self) -> tuple[PortRule, ...]:
        """The configured rules, which may be newer than those of the adopted map."""
        return self.rule_set.rules

    @property
    def adopted(self) -> AdoptedMap | None:
        """The map by which this host takes traffic, if it has one."""
        return self.handover.adopted

    @property
    def detection_ms(self) -> int:
        """The time without a heartbeat after which a host counts as dead."""
        return self.cluster.detection_ms

    @property
    def deadman_ms(self) -> int:
        """How long after a heartbeat this host may take traffic.

        Until then, no host that received that heartbeat or one of the two before it can declare this one dead.
        """
        allowed_ms = (self.cluster.tolerance - LOST_MAX) * self.cluster.period_ms
        return allowed_ms - allowed_ms * DRIFT_PPM // 1_000_000 - 1

    def drop_map(self) -> None:
        """Give up the adopted map, and continue under a new boot number."""
        self.boot += 1
        self.seq = 0
        self._cached = None
        self._wanted = (0,) * len(self.rule_set.codes)
        self.former.remember(self.adopted)
        self.handover.forget()

    def claim_former_buckets(self, others: Collection[HostStatement]) -> None:
        """Determine the buckets that this host wants back from these hosts, if it has no map."""
        if self.adopted is None and self.former.members:
            self._wanted, self._cached = self.former.claims(self.statement(), others, self.rule_set), None

    def claims(self) -> Claims:
        """Return the buckets that this host announces: those that it owns, or without a map those that it wants."""
        return self._wanted if self.adopted is None else self.handover.claims(self.rule_set)

    def statement(self) -> HostStatement:
        """Return this host's input to the next maps."""
        adopted, weights = self.adopted, self.rule_states.weights()
        if self._cached is not None and self._cached[0] is adopted and self._cached[1].weights is weights:
            return self._cached[1]
        statement = HostStatement(
            host=self.id,
            host_code=self.host_code,
            boot=self.boot,
            generation=self.handover.generation,
            table_code=adopted.rule_set.table_code if adopted else 0,
            map_words=tuple(map_word(bits, self.rule_set.buckets) for bits in self.claims()),
            weights=weights,
        )
        self._cached = adopted, statement
        return statement

    def comparable_heartbeat(self) -> MembershipHeartbeat:
        """Return a heartbeat with only the fields that are compared to detect misconfigured peers."""
        mine = self.statement()
        return MembershipHeartbeat(
            host=self.id,
            cluster=self.octets,
            dip=self.dip,
            rules=len(self.rules),
            team=self.team,
            codes=self.rule_set.code_words,
            weights=slot_words(mine.weights[:-1], mine.weights[-1]),
            generation=mine.generation,
            buckets=self.rule_set.buckets,
        )
