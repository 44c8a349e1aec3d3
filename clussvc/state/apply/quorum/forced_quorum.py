"""Forced quorum: the configuration with a new log generation and new voters (docs/decisions/change-of-quorum.md).

This is not an update in any log. It is applied when an administrator starts the service with forced quorum.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.state.apply.replicas.outdated_history import await_positions


def with_forced_quorum(config: Config, *, voters: frozenset[NodeId], generation: int) -> Config:
    """Return the configuration after a forced quorum, which may have lost the newest synchronous sets."""
    return with_new_log(await_positions(config), voters=voters, generation=generation)


def with_new_log(config: Config, *, voters: frozenset[NodeId], generation: int) -> Config:
    """Return the configuration with a majority node set of these voters. A single node's local quorum stays local.

    No node is declared down and no group is released here. The new log decides that in the usual way from missed
    heartbeats, and waits as long as a node that has not learned of the change may still act.
    """
    before = config.quorum
    assert voters
    assert voters <= config.nodes.keys()
    assert generation > before.generation
    local = before.kind is QuorumKind.LOCAL and len(config.nodes) == 1
    quorum = Quorum(
        kind=QuorumKind.LOCAL if local else QuorumKind.MAJORITY,
        generation=generation,
        former_hold_ms=before.longest_hold_ms(
            config.timing.profile, any_profile=bool(config.timing_version), longest_lease_ms=config.longest_lease_ms
        ),
        former_silence_ms=before.longest_silence_ms(config.longest_lease_ms),
    )
    timing = quorum.timing_of(config.timing.profile)
    version = config.voters_version + 1
    return replace(
        config,
        quorum=quorum,
        timing=timing,
        voters_version=version,
        # A node that has not confirmed this version may still use the slower timing of the previous quorum.
        timing_version=version,
        nodes={node.id: replace(node, voter=node.id in voters, unsettled=False) for node in config.nodes.values()},
    )
