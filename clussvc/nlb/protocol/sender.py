"""Builds the heartbeats of an NLB host, and sends them when they have changed or are due."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from clussvc.nlb.bucket_map import NOBODY
from clussvc.nlb.protocol.heartbeat import (
    DEFAULT_SLOT,
    MAP_BITS,
    ConvergenceState,
    MapPart,
    MembershipHeartbeat,
    all_groups,
    group_bits,
    map_word,
    slot_words,
)
from clussvc.nlb.protocol.history import EventRecorder
from clussvc.nlb.protocol.local_host import LocalHost
from clussvc.nlb.protocol.messages import SendHeartbeat, SendMaps
from clussvc.nlb.protocol.negotiation import Negotiation
from clussvc.nlb.protocol.send_rate import SendRate


class NlbHeartbeatSender:
    """Turns the host's state into ``SendHeartbeat`` and ``SendMaps`` actions."""

    def __init__(self, local: LocalHost, negotiation: Negotiation, recorder: EventRecorder) -> None:
        self._local = local
        self._negotiation = negotiation
        self._recorder = recorder
        self.rate = SendRate()
        self.packets = 0
        """The number of accepted packets that the filter last reported."""

    def send_if_due(self, now_ms: int, *, running: bool) -> None:
        """Send a heartbeat if its content has changed or the period has passed."""
        local, period_ms = self._local, self._local.cluster.period_ms
        if not running and self.rate.all_leaves_sent:
            self.rate.next_ms = None
            return
        heartbeat = self.heartbeat(running=running)
        if not self.rate.is_due((running, significant_fields(heartbeat)), now_ms, running=running, period_ms=period_ms):
            return
        local.seq += 1
        heartbeat = replace(heartbeat, seq=local.seq)
        self._recorder.emit(SendHeartbeat(heartbeat=heartbeat, valid_until_ms=now_ms + local.deadman_ms))
        settled = running and self._negotiation.converged
        if local.rule_set.buckets > MAP_BITS and (local.adopted is not None or any(local.claims())) and not settled:
            self._recorder.emit(SendMaps(part=self._map_part()))
        self.rate.sent(now_ms, running=running, settled=settled, period_ms=period_ms)

    def heartbeat(self, *, running: bool) -> MembershipHeartbeat:
        """Return this host's current heartbeat, with the sequence number of the last one sent."""
        local, proposal = self._local, self._negotiation.proposal
        mine, adopted, buckets = local.statement(), local.adopted, local.rule_set.buckets
        state = self._negotiation.state if running else ConvergenceState.LEAVING
        agreement = adopted.agreement if adopted and state is ConvergenceState.CONVERGED else proposal
        claims = local.claims()
        coming = proposal.shares[local.id] if proposal is not None else claims
        lost = [was & ~will for was, will in zip(claims, coming, strict=True)]
        # Announce no held buckets while this host still filters by its previous rules. Peers would ignore them.
        current_rules = adopted is not None and not local.handover.has_other_rules(local.rule_set)
        held = local.handover.held() if current_rules else (0,) * len(claims)
        full = all_groups(buckets)
        return MembershipHeartbeat(
            host=local.id,
            cluster=local.octets,
            dip=local.dip,
            default_host=adopted.agreement.maps[-1][0] if adopted else NOBODY,
            state=state,
            rules=len(local.rules),
            host_code=local.host_code,
            packets=self.packets,
            team=local.team,
            members=agreement.members if agreement else self._negotiation.admitted | {local.id},
            codes=local.rule_set.code_words,
            current=_row(mine.map_words),
            new=_row([map_word(bits, buckets) for bits in coming]),
            idle=_row([full & ~group_bits(bits, buckets) for bits in held]),
            ready=_row([full & ~group_bits(bits, buckets) for bits in lost]),
            weights=_row(mine.weights),
            generation=mine.generation,
            boot=local.boot,
            seq=local.seq,
            draining=local.rule_states.draining,
            agreement=agreement.value if agreement else 0,
            table_code=mine.table_code,
            buckets=buckets,
        )

    def _map_part(self) -> MapPart:
        local = self._local
        claims = local.claims()
        return MapPart(
            host=local.id,
            cluster=local.octets,
            dip=local.dip,
            boot=local.boot,
            seq=local.seq,
            buckets=local.rule_set.buckets,
            bits={(slot if slot < len(local.rules) else DEFAULT_SLOT): bits for slot, bits in enumerate(claims)},
        )


def _row(numbers: Sequence[int]) -> tuple[int, ...]:
    return slot_words(numbers[:-1], numbers[-1])


def significant_fields(heartbeat: MembershipHeartbeat) -> tuple[object, ...]:
    """Return the fields of a heartbeat that other hosts act on."""
    return (
        heartbeat.state, heartbeat.generation, heartbeat.agreement, heartbeat.boot, heartbeat.members,
        heartbeat.weights, heartbeat.current, heartbeat.codes, heartbeat.idle, heartbeat.table_code, heartbeat.rules,
        heartbeat.buckets, heartbeat.team, heartbeat.draining, heartbeat.dip,
    )  # fmt: skip
