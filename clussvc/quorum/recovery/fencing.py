"""When a silent node is fenced. Fencing ends all its groups, so it respects their waits."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group, failover_delay_ms
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.states import MoveCause
from clussvc.quorum.ranking import wins_tie
from clussvc.quorum.recovery.waits import NEVER_MS, waits_in
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.nodes.fence_levels import fence_levels

TIE_GRACE_MS: Final = 1_000
"""The shortest wait after the lease from the peer has expired, whatever FencingDelay is."""


def breaks_tie(config: Config) -> bool:
    """Return whether the loss of a node would be a tie that fencing has to break."""
    return config.fencing_breaks_ties and config.witness_open


def failover_awaits_fence(config: Config, node: NodeId) -> bool:
    """Return whether the node's groups start elsewhere only after it was fenced."""
    return breaks_tie(config) or (config.fencing_required and bool(config.fence_devices_of(node)))


def fencing_delay_ms(config: Config, node: NodeId) -> int:
    """Return for how long after the detection time the groups of a silent node keep it from being fenced."""
    known_ms = waits_in(config).fencing_delays_ms
    if node not in known_ms:
        known_ms[node] = _fencing_delay_ms(config, node)
    return known_ms[node]


def _fencing_delay_ms(config: Config, node: NodeId) -> int:
    if failover_awaits_fence(config, node):
        return _common_wait_ms(config, node)
    waits = waits_in(config)
    owned_ms = [waits.of(group).duration_ms for group in _running_groups(config, node)]
    waiting = (group for group in config.groups.values() if group.awaits_owner and group.owner == node)
    waiting_ms = [failover_delay_ms(group) for group in waiting if is_wanted(config, group)]
    return max([0, *owned_ms, *waiting_ms])


def _common_wait_ms(config: Config, node: NodeId) -> int:
    """Return the one wait of groups that cannot fail over separately.

    It is the shortest FailoverDelay that was set, or else the longest measured wait that all recovery times allow.
    A move by an administrator ends it, except in a tie, where the nodes may not agree that there is one.
    """
    groups = _running_groups(config, node)
    is_moved = any(group.move is not None and group.move.cause is MoveCause.ADMIN for group in groups)
    if is_moved and not breaks_tie(config):
        return 0
    set_ms = [failover_delay_ms(group) for group in groups if group.failover_delay_s != MEASURED_DELAY]
    if set_ms:
        return min(set_ms)
    wanted_ms = max((waits_in(config).of(group).duration_ms for group in groups), default=0)
    # In a tie both nodes use the longer of their waits, so each must allow for the other's groups.
    affected = config.nodes if breaks_tie(config) else (node,)
    return max(0, min(wanted_ms, *(_affordable_wait_ms(config, member) for member in affected)))


def _affordable_wait_ms(config: Config, node: NodeId) -> int:
    measured = (group for group in _running_groups(config, node) if group.failover_delay_s == MEASURED_DELAY)
    deadline_ms = min(map(waits_in(config).deadline_ms, measured), default=NEVER_MS)
    return deadline_ms - config.timing.down_after_ms() - fence_duration_ms(config, node)


def _running_groups(config: Config, node: NodeId) -> list[Group]:
    return [group for group in config.groups_owned_by(node) if is_wanted(config, group)]


def patience_ms(config: Config, node: NodeId) -> int:
    """Return how long a node must be unreachable before the coordinator may fence it.

    That is FencingDelay, or longer if its lease or the wait of its groups lasts longer.
    """
    timing = config.timing
    lease_ms = timing.lease_ms + 1 + timing.lease_ms * timing.drift_ppm // 1_000_000
    delay_ms = fencing_delay_ms(config, node)
    return max(config.fencing_delay_s * 1_000, timing.down_after_ms() + delay_ms if delay_ms else lease_ms)


def tie_patience_ms(config: Config) -> int:
    """Return the patience in a tie. It is the same on both nodes, so that a wait does not change who goes first."""
    return max(TIE_GRACE_MS, *(patience_ms(config, node) for node in config.nodes))


def head_start_ms(config: Config, node: NodeId) -> int:
    """Return how much longer ``node`` waits if its peer is preferred: by default, the Timeout of its own devices."""
    if config.fencing_tie_delay_s:
        return config.fencing_tie_delay_s * 1_000
    return max((device.timeout_ms for level in fence_levels(config, node)[:1] for device in level), default=0)


def tie_turn_ms(config: Config, node: NodeId, *, turns_ahead: int) -> int:
    """Return how long ``node`` waits for its turn to fence a silent peer."""
    head_ms = head_start_ms(config, node)
    # Every failover after a crash waits for the first turn too, so it gets less than the device's whole Timeout.
    first_turn_ms = head_ms if config.fencing_tie_delay_s else head_ms // 4
    return first_turn_ms + turns_ahead * head_ms


def fence_duration_ms(config: Config, lost: NodeId) -> int:
    """Return what fencing a crashed node adds to the patience, as far as that is known."""
    device_ms = device_duration_ms(config, lost)
    if not breaks_tie(config):
        return device_ms
    survivor = next((node for node in config.nodes if node != lost), lost)
    is_preferred = wins_tie(config, {survivor}, lost)
    return config.timing.lease_ms + tie_turn_ms(config, survivor, turns_ahead=0 if is_preferred else 1) + device_ms


def device_duration_ms(config: Config, node: NodeId) -> int:
    """Return how long the node's devices last took, or else those of the slowest other node; 0 if unknown."""
    return config.nodes[node].fence_ms or max(member.fence_ms for member in config.nodes.values())
