"""Regroup: computes the next membership change from silences and admission requests.

The coordinator calls these functions after every heartbeat and log entry. The resulting updates carry preconditions, so
the log refuses any that have become stale.

Regroup is MSCS's name for the membership protocol (view change) that handles a node failure or a node join.

The heartbeats of a restarted service interrupt the silence that R3 measures. If it never finished cleaning up, its old
incarnation would stay up for ever. A newer boot number proves only that the old process is gone. A starting service
therefore fences itself unless it finishes the cleanup within 10 s. After it has sent heartbeats for that time plus
lease plus budget, its old incarnation can be declared down. With ``self_fence`` set to ``none``, nothing stops what
could not be cleaned up. This rule does not catch a service that restarts more often than every 10 s.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import (
    AdmissionRequested,
    Excluded,
    HeartbeatTimeout,
    LastWill,
    RestartStuck,
    Withdrew,
)
from clussvc.model.facts.nodes.health import ReleaseTooOld
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.quorum import slowest_silence_ms
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.settings import SELF_FENCE_MS
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.departure import is_shutting_down
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.ranking import vote_rank
from clussvc.quorum.recovery.waits import waits_in
from clussvc.state.apply.members import down_voters_needed
from clussvc.state.nodes.non_voters import unwanted_voters
from clussvc.state.updates import ClearQuarantine, EndWaits, NodeDown, NodeSettled, NodeUp, RemoveNode, SetVoter

FORMATION_GRACE_MS = 3_000
"""How long a new coordinator process waits for a node's first heartbeat before counting its silence. When the whole
cluster starts, the machines come up one by one, and waiting avoids needless group moves.
"""


RESTART_GRACE_MS = 10_000
"""Time for a restarted service to clean up after the previous process. A node that takes longer self-fences. Its groups
move once this time, a lease and the release budget have passed.
"""

_HEALTHY_MEMBER = NodePhase.MEMBER, HealthFault.NONE


def declare_down(
    config: Config,
    table: HeartbeatTable,
    excluded: Mapping[NodeId, str] | None = None,
    *,
    node: NodeId,
    failure_quorum: FailureQuorum,
    now_ms: int,
) -> tuple[NodeDown, ...]:
    """Return a NodeDown for each node that is proven down.

    That is a node that has been silent at the failure quorum for long enough (rule R3), whose restarted service does
    not request admission, or whose last will or withdrawal has arrived. For one of the ``excluded`` nodes, its report
    that it runs nothing is enough too. Any other node gets time to rejoin and resume its groups.
    """
    found = []
    suspects = table.suspects(config.timing.lease_ms, now_ms)
    for member in config.nodes.values():
        if not member.up or member.id == node:
            continue
        heartbeat = table.last(member.id)
        usual = heartbeat is not None and (heartbeat.phase, heartbeat.fault) == _HEALTHY_MEMBER
        if usual and member.id not in suspects:
            # Every proof needs a silence of more than a lease, or a heartbeat that announces something else.
            continue
        because = _down_reason(config, table, member, failure_quorum, now_ms)
        if excluded and member.id in excluded and (because or has_released(table, member)):
            because = Excluded(cause=excluded[member.id], proof=because)
        if because:
            down = NodeDown(
                node=member.id, incarnation=member.incarnation, voters_version=config.voters_version, because=because
            )
            found.append(down if _is_gone(table, member) else _with_waits(config, down))
    return tuple(found)


def _with_waits(config: Config, down: NodeDown) -> NodeDown:
    """Let the groups of a silent node wait for it."""
    waits_ms = waits_in(config).measured_on(down.node)
    has_delay = any(group.failover_delay_s not in (0, MEASURED_DELAY) for group in config.groups_owned_by(down.node))
    return replace(down, silent=has_delay or bool(waits_ms), waits_ms=waits_ms)


def _is_gone(table: HeartbeatTable, member: Node) -> bool:
    """Return whether a node is known not to resume its groups."""
    heartbeat = table.last(member.id)
    has_restarted = heartbeat is not None and heartbeat.boot > member.boot
    return has_restarted or last_will_received(table, member) or withdrawal_received(table, member)


def end_waits(config: Config, table: HeartbeatTable) -> list[EndWaits]:
    """Return an EndWaits for each awaited node that has since turned out to be gone."""
    down = (member for member in config.nodes.values() if not member.up and not member.stopped)
    gone = [member for member in down if _is_gone(table, member)]
    if not gone:
        return []
    awaited = {group.owner for group in config.groups.values() if group.awaits_owner}
    return [EndWaits(node=member.id, incarnation=member.incarnation) for member in gone if member.id in awaited]


def _down_reason(
    config: Config, table: HeartbeatTable, member: Node, failure_quorum: FailureQuorum, now_ms: int
) -> str:
    """Return the proof that the node's incarnation has ended and runs nothing, or an empty string."""
    if last_will_received(table, member):
        return LastWill(node=member.name)
    if withdrawal_received(table, member):
        return Withdrew()
    needed_ms = silence_needed_ms(config, table, member) + SELF_FENCE_MS
    silence_ms = observed_silence_ms(config, table, member, failure_quorum, now_ms)
    released_ms = failure_quorum.not_before_ms(member.id, silence_ms=needed_ms, lease_ms=config.timing.lease_ms)
    certainly_down = silence_ms >= needed_ms and now_ms >= released_ms
    if certainly_down and not (config.fencing_required and config.fence_devices_of(member.id)):
        return HeartbeatTimeout(
            node=member.name,
            silent_ms=silence_ms,
            limit_ms=needed_ms,
            by_disk_owner=config.quorum.on_disk,
            may_have_begun_earlier=not was_serving(config, table, member, now_ms - silence_ms),
        )
    if stuck_ms := _stuck_ms(config, table, member, now_ms):
        return RestartStuck(node=member.name, silent_ms=stuck_ms)
    return ""


def was_serving(config: Config, table: HeartbeatTable, member: Node, until_ms: int) -> bool:
    """Return whether the node is known to have served until then. A change of quorum restarts the observed silence."""
    heartbeat, quiet_from_ms = table.last(member.id), table.quiet_from_ms(member.id)
    if heartbeat is None or quiet_from_ms is None or quiet_from_ms < until_ms - config.timing.heartbeat_interval_ms:
        return False
    return heartbeat.phase in (NodePhase.MEMBER, NodePhase.STOPPING)


def observed_silence_ms(
    config: Config, table: HeartbeatTable, member: Node, failure_quorum: FailureQuorum, now_ms: int
) -> int:
    """Return how long the node has been silent at the failure quorum.

    After a change from a majority to a quorum disk, an unsettled node (see ``Node.unsettled``) may run on either kind
    of lease. It must then be silent both at the owner and at so many former voters that the rest are not a majority.
    """
    silence_ms = failure_quorum.silence_ms(table, member.id, now_ms, newborn_grace_ms=FORMATION_GRACE_MS)
    if member.unsettled and silence_ms:
        by_voters_ms = table.common_silence_ms(
            member.id, config.voters, now_ms, newborn_grace_ms=FORMATION_GRACE_MS, blocking=True
        )
        return min(silence_ms, by_voters_ms)
    return silence_ms


def settled(config: Config, table: HeartbeatTable, *, node: NodeId, announced_version: int) -> tuple[NodeSettled, ...]:
    """Return a NodeSettled for each node that announces that it relies on the quorum disk alone.

    The announcement must come from the boot and incarnation in the configuration. ``announced_version`` is this node's
    own.
    """
    found = []
    for member in config.nodes.values():
        if not member.unsettled:
            continue
        if member.id == node:
            announced = announced_version
        else:
            heartbeat = table.last(member.id)
            if heartbeat is None or heartbeat.phase not in (NodePhase.MEMBER, NodePhase.STOPPING):
                continue
            if (heartbeat.boot, heartbeat.incarnation) != (member.boot, member.incarnation):
                continue
            announced = heartbeat.voters_version
        if announced >= config.settling_version:
            found.append(
                NodeSettled(node=member.id, incarnation=member.incarnation, settling_version=config.settling_version)
            )
    return tuple(found)


def level_blocker(config: Config, table: HeartbeatTable, level: int, *, node: NodeId, now_ms: int) -> str:
    """Return why the functional level cannot be raised to ``level`` now, or an empty string.

    Every node must be reachable and support the level. A node that cannot read a log entry cannot continue, and the
    level cannot be lowered again.
    """
    if level <= config.level:
        return f"it is already {config.level}"
    supported = {config.node_name(node): LEVEL_MAX}
    for member in config.nodes.values():
        if member.id == node:
            continue
        heartbeat, silent_ms = table.last(member.id), table.silent_ms(member.id, now_ms)
        if heartbeat is None or silent_ms is None or silent_ms > config.timing.lease_ms or not member.up:
            return f"{member.name} is not up, so its release is unknown; start it or evict it first"
        supported[member.name] = heartbeat.level
    oldest = min(supported, key=lambda name: supported[name])
    if supported[oldest] < level:
        return f"{oldest} runs a release that supports only level {supported[oldest]}; upgrade it first"
    return ""


def silence_needed_ms(config: Config, table: HeartbeatTable, member: Node) -> int:
    """Return the silence after which the node has stopped its resources or is self-fencing (rule R3).

    The current timing applies only if the node has announced that it uses it. A service announces that only after its
    longer leases have expired, so one such heartbeat is enough. It covers only that process: the next one may start
    from a configuration stored before the change (docs/decisions/timing-profiles.md).
    """
    heartbeat = table.last(member.id)
    announced = heartbeat.voters_version if heartbeat is not None and heartbeat.boot == member.boot else -1
    current_ms, former_ms = config.timing.silence_ms(), config.quorum.former_silence_ms
    if announced >= config.timing_version or not config.timing_version:
        return current_ms
    if former_ms and announced == config.timing_version - 1:
        # The node has not acknowledged the current quorum, but it has no lease longer than those of the previous one
        # (docs/decisions/change-of-quorum.md).
        return max(current_ms, former_ms)
    return slowest_silence_ms(config.quorum, config.longest_lease_ms)


def last_will_received(table: HeartbeatTable, member: Node) -> bool:
    """Return whether the last will of the node's current incarnation has arrived.

    It proves that the service has exited and every monitor has terminated all resources (docs/decisions/membership.md).
    """
    heartbeat = table.last(member.id)
    return (
        heartbeat is not None
        and heartbeat.phase is NodePhase.STOPPED
        and (heartbeat.boot, heartbeat.incarnation) == (member.boot, member.incarnation)
    )


def withdrawal_received(table: HeartbeatTable, member: Node) -> bool:
    """Return whether a node has released its groups because of a fault of its own."""
    heartbeat = table.last(member.id)
    faulty = heartbeat is not None and heartbeat.fault is not HealthFault.NONE and not heartbeat.attempt
    return faulty and has_released(table, member)


def has_released(table: HeartbeatTable, member: Node) -> bool:
    """Return whether a node reports that it has ended its current incarnation and runs nothing.

    The node reports this only for an incarnation in which it was active, and it can never resume that one. A new
    admission gives it another incarnation, after which the log refuses this NodeDown. It cannot report on an
    incarnation that it has not read from the log (docs/decisions/partial-faults.md).
    """
    heartbeat = table.last(member.id)
    return (
        heartbeat is not None
        and heartbeat.phase is NodePhase.ASKING
        and (heartbeat.boot, heartbeat.incarnation) == (member.boot, member.incarnation)
    )


def _stuck_ms(config: Config, table: HeartbeatTable, member: Node, now_ms: int) -> int:
    """Return how long a restarted service has run without requesting admission, or 0 if it is too early to judge.

    After the limit, the previous incarnation has provably ended and runs nothing (docs/decisions/membership.md).
    """
    received_ms = waiting_ms(table, member, now_ms)
    return received_ms if received_ms >= RESTART_GRACE_MS + config.timing.silence_ms() else 0


def waiting_ms(table: HeartbeatTable, member: Node, now_ms: int) -> int:
    """Return how long a restarted service has sent heartbeats without requesting admission, or 0."""
    heartbeat, received_ms = table.last(member.id), table.boot_received_ms(member.id, now_ms)
    if heartbeat is None or received_ms is None or heartbeat.boot <= member.boot:
        return 0
    waits = heartbeat.phase in (NodePhase.STARTING, NodePhase.ASKING) and heartbeat.attempt == 0
    return received_ms if waits else 0


def admit(
    config: Config, table: HeartbeatTable, *, node: NodeId, own: tuple[int, int] | None, now_ms: int, wall_ms: int
) -> tuple[NodeUp | ClearQuarantine, ...]:
    """Return the updates that admit every reachable node that requests it and is not in quarantine.

    ``own`` is this node's boot and attempt if it requests admission itself. A quarantine that ends further in the
    future than its duration was set by a wrong clock, and is cleared.
    """
    found: list[NodeUp | ClearQuarantine] = []
    for member in config.nodes.values():
        request = own if member.id == node else _admission_request(table, member.id, now_ms, config.timing.lease_ms)
        if request is None or request <= (member.boot, member.attempt):
            continue
        if config.quarantined(member, wall_ms):
            if member.quarantined_until_ms <= wall_ms + config.quarantine_duration_s * 1_000:
                continue
            found.append(ClearQuarantine(node=member.id))
        boot, attempt = request
        found.append(
            NodeUp(
                node=member.id,
                incarnation=member.incarnation,
                boot=boot,
                attempt=attempt,
                because=AdmissionRequested(node=member.name),
            )
        )
    return tuple(found)


def outdated_nodes(config: Config, table: HeartbeatTable, now_ms: int) -> dict[NodeId, str]:
    """Return the nodes that request admission although they could not read the log, each with the reason."""
    outdated: dict[NodeId, str] = {}
    for member in config.nodes.values():
        heartbeat = table.last(member.id)
        if heartbeat is None or heartbeat.may_support(config.level):
            continue
        if requests_readmission(config, table, member, now_ms):
            outdated[member.id] = ReleaseTooOld(level=config.level)
    return outdated


def requests_readmission(config: Config, table: HeartbeatTable, member: Node, now_ms: int) -> bool:
    """Return whether the node has an unanswered admission request.

    If so, it runs nothing and its recorded incarnation has ended: only a new admission lets it run resources again.
    """
    request = _admission_request(table, member.id, now_ms, config.timing.lease_ms)
    return request is not None and request > (member.boot, member.attempt)


def _admission_request(table: HeartbeatTable, node: NodeId, now_ms: int, fresh_ms: int) -> tuple[int, int] | None:
    heartbeat = table.last(node)
    silent_ms = table.silent_ms(node, now_ms)
    if heartbeat is None or silent_ms is None or silent_ms > fresh_ms:
        return None
    if heartbeat.phase is not NodePhase.ASKING or heartbeat.attempt == 0:
        return None
    return heartbeat.boot, heartbeat.attempt


def next_change(config: Config, table: HeartbeatTable, *, node: NodeId, now_ms: int) -> SetVoter | RemoveNode | None:
    """Return the next change of voters or members, once every node that is up uses the current voters.

    This precondition keeps any active node's voter set within one node of the log's, so their majorities overlap.
    """
    if any(member.unsettled for member in config.nodes.values()):
        return None
    if not all_use_current_voters(config, table, node=node, now_ms=now_ms):
        return None
    if eviction := next_eviction(config):
        return eviction
    candidates = _vote_candidates(config, table, node=node, now_ms=now_ms)
    if change := _weight_change(config, candidates):
        return change
    if config.dynamic_votes and not config.quorum.on_disk:
        return _dynamic_change(config, candidates, node)
    if not candidates:
        return None
    return SetVoter(node=candidates[0], voter=True, voters_version=config.voters_version)


def _weight_change(config: Config, candidates: list[NodeId]) -> SetVoter | None:
    """Return the next step if a node with NodeWeight 0 has a vote: first add the other nodes' votes, then remove it."""
    if all(node.weight or not node.voter for node in config.nodes.values()):
        return None
    steps = [(each, True) for each in candidates]
    steps += [(each.id, False) for each in unwanted_voters(config) if not down_voters_needed(config, each)]
    return SetVoter(node=steps[0][0], voter=steps[0][1], voters_version=config.voters_version) if steps else None


def all_use_current_voters(config: Config, table: HeartbeatTable, *, node: NodeId, now_ms: int) -> bool:
    """Return whether every node that is up has recently announced the current voters version."""
    for member in config.nodes.values():
        if not member.up or member.id == node:
            continue
        heartbeat = table.last(member.id)
        silent_ms = table.silent_ms(member.id, now_ms)
        if heartbeat is None or silent_ms is None or silent_ms > config.timing.lease_ms:
            return False
        if heartbeat.voters_version != config.voters_version or heartbeat.phase is NodePhase.RELEASING:
            return False
    return True


def _dynamic_change(config: Config, candidates: list[NodeId], coordinator: NodeId) -> SetVoter | None:
    """Return the next vote change under dynamic quorum.

    Nodes that are down or stopping lose their votes, and an even number of votes is made odd unless a witness breaks
    ties. A stopping node with the only vote first passes it on. In a shutdown of the cluster, all keep their votes, so
    that any majority of them can start the cluster again.

    The spare vote is taken from the node with the lowest rank (:mod:`clussvc.quorum.ranking`). If that node later
    outranks a voter, it gets its vote back, and the next step takes the other's.
    """
    if is_shutting_down(config):
        return None
    version, voters = config.voters_version, [config.nodes[each] for each in sorted(config.voters)]
    for voter in voters:
        if not voter.up and len(voters) > 1 and not down_voters_needed(config, voter):
            return SetVoter(node=voter.id, voter=False, voters_version=version)
    stopping = [voter for voter in voters if voter.stopping]
    if len(voters) == 1 and stopping and candidates:
        return SetVoter(node=candidates[0], voter=True, voters_version=version)
    for voter in stopping:
        if len(voters) > 1 and not down_voters_needed(config, voter):
            return SetVoter(node=voter.id, voter=False, voters_version=version)
    even_allowed = config.has_arbiter
    if candidates and (even_allowed or len(voters) % 2 == 0 or len(candidates) > 1):
        return SetVoter(node=candidates[0], voter=True, voters_version=version)
    if even_allowed or not all(voter.up for voter in voters):
        return None
    if len(voters) % 2 == 0:
        lowest = min(config.voters, key=lambda each: (vote_rank(config, each), each == coordinator, -each))
        return SetVoter(node=lowest, voter=False, voters_version=version)
    if candidates and any(vote_rank(config, candidates[0]) > vote_rank(config, each.id) for each in voters):
        return SetVoter(node=candidates[0], voter=True, voters_version=version)
    return None


def next_eviction(config: Config) -> SetVoter | RemoveNode | None:
    """Return the next step of a requested eviction: first remove the vote, then the node.

    If the nodes that are up would be no majority without the vote, it stays until more nodes are up.
    """
    for member in config.nodes.values():
        if member.evicting and not member.up:
            if member.voter and down_voters_needed(config, member):
                continue
            if member.voter:
                return SetVoter(node=member.id, voter=False, voters_version=config.voters_version)
            return RemoveNode(node=member.id)
    return None


def _vote_candidates(config: Config, table: HeartbeatTable, *, node: NodeId, now_ms: int) -> list[NodeId]:
    """Return the nodes that could be given a vote.

    A candidate and every node that is up must reach each other, or the change itself would cost some node its quorum.
    """
    up = [member.id for member in config.nodes.values() if member.up]
    return [
        candidate
        for candidate in up
        if not config.nodes[candidate].voter
        and config.nodes[candidate].weight
        and not config.nodes[candidate].stopping
        and all(
            receives_from(config, table, one, other, node=node, now_ms=now_ms)
            for peer in up
            if peer != candidate
            for one, other in ((peer, candidate), (candidate, peer))
        )
    ]


def receives_from(
    config: Config, table: HeartbeatTable, receiver: NodeId, sender: NodeId, *, node: NodeId, now_ms: int
) -> bool:
    """Return whether ``receiver`` has recently received a heartbeat from ``sender``, as far as this node knows."""
    fresh_ms = config.timing.lease_ms // 2
    if receiver == node:
        silent_ms = table.silent_ms(sender, now_ms)
        return silent_ms is not None and silent_ms <= fresh_ms
    heartbeat = table.last(receiver)
    return heartbeat is not None and heartbeat.receives(sender, fresh_ms)
