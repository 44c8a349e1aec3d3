"""Problems of members that hold no lease, or keep losing it (flapping)."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.observed import nodes_without_lease
from clussvc.diagnostics.rules.link_problems import link_obstacle
from clussvc.diagnostics.rules.subjects import of_cluster, of_node
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.groups.stability import unstable_nodes
from clussvc.model.facts.nodes.outages import Stalled
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.interruptions import (
    DEGRADED_MS,
    Interruption,
    InterruptionKind,
    avoided_series,
    degrading_series,
    describe_series,
)
from clussvc.model.problems import Health, Problem
from clussvc.model.security.secrets import masked_text
from clussvc.model.service_log.lines import format_duration, format_time
from clussvc.model.suggestions import advice


def missing_leases(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the nodes that count as up, and whose heartbeats say that they are not members."""
    config = snapshot.config
    for node in nodes_without_lease(config, snapshot.view):
        peer = snapshot.view.peers[node]
        if peer.problem or node in snapshot.view.disks.faults:
            continue  # Another rule reports the node with its fault.
        name = config.node_name(node)
        links, repair = link_obstacle(config, snapshot.view, node) or ("", "")
        state = "is still stopping its resources" if peer.cleaning_up else "has not rejoined"
        step = f"'cluster status' on {name} shows what it waits for. If its links work, restart its service there:"
        yield of_node(name)(
            code="node-without-lease",
            summary=f"{name} holds no lease and runs no groups",
            cause=links or f"it left the cluster and {state}",
            next_step=repair or f"{step} systemctl restart clussvc",
        )


def unstable_members(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the nodes with a series of interruptions. Between its losses, the series affects only placement."""
    avoided = unstable_nodes(snapshot.config)
    for node in snapshot.config.nodes.values():
        if not node.up:
            continue
        series = degrading_series(node.interruptions, snapshot.now_ms, shared=False)
        if series:
            yield _unstable(node, series, is_avoided=node.id in avoided)
        elif node.id in avoided:
            yield _avoided(node, avoided[node.id])


def _unstable(node: Node, series: list[Interruption], *, is_avoided: bool) -> Problem:
    effect = "; groups prefer other nodes" if is_avoided else ""
    return of_node(node.name)(
        code="node-unstable",
        summary=f"{node.name} is unstable",
        cause=f"it {describe_series(series)}, {_describe_last(series[-1])}{effect}",
        since_ms=series[0].began_ms,
        count=len(series),
        next_step=_next_step(node, series[-1], node.name),
    )


def _avoided(node: Node, reason: str) -> Problem:
    series = avoided_series(node.interruptions)
    return of_node(node.name)(
        code="node-avoided",
        health=Health.OK,
        summary=f"{node.name} ranks last in placement",
        cause=reason,
        since_ms=series[0].began_ms,
        count=len(series),
        next_step=advice(f"{_remedy(series[-1], node.name)} After a repair:", "node clear-failures", node=node.name),
    )


def unstable_quorum(snapshot: Snapshot) -> Iterator[Problem]:
    """Report a series of losses that all members have shared, unless an unstable node explains the last one."""
    nodes = snapshot.config.nodes
    shared = {key: degrading_series(node.interruptions, snapshot.now_ms, shared=True) for key, node in nodes.items()}
    if not any(shared.values()):
        return
    reporter = nodes[max(sorted(shared), key=lambda node: len(shared[node]))]
    series = shared[reporter.id]
    for node in nodes.values():
        own = degrading_series(node.interruptions, snapshot.now_ms, shared=False)
        if own and own[-1].ended_ms >= series[-1].began_ms:
            return
    yield of_cluster(snapshot.config)(
        code="quorum-unstable",
        summary="the cluster keeps losing quorum",
        cause=f"{reporter.name} {describe_series(series)} while no other node served, {_describe_last(series[-1])}",
        since_ms=series[0].began_ms,
        count=len(series),
        next_step=_next_step(reporter, series[-1], "the nodes"),
    )


def _describe_last(last: Interruption) -> str:
    # Level 4 stores a stall as a loss of quorum, which was only its effect.
    because = masked_text(last.because.with_fields() if isinstance(last.because, Stalled) else last.because)
    return f"last for {format_duration(last.duration_ms)} at {format_time(last.began_ms)}, when {because}"


def _next_step(node: Node, last: Interruption, suspect: str) -> str:
    expiry = f"This problem ends at {format_time(last.ended_ms + DEGRADED_MS)} unless it recurs."
    return advice(f"{_remedy(last, suspect)} {expiry} After a repair:", "node clear-failures", node=node.name)


def _remedy(last: Interruption, suspect: str) -> str:
    if last.is_pause:
        return f"Find out what stalls {suspect}, such as snapshots, migrations or swapping."
    if last.kind is InterruptionKind.CRASH:
        return f"Check the power supply and the system log of {suspect}."
    return f"Check the network, disk and hypervisor of {suspect}."
