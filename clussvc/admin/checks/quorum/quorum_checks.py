"""Checks of the quorum disk, the witness and the timing that need an answer from every node."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from typing import Any

from clussvc.admin.access import ClusterAccess
from clussvc.diagnostics.snapshot import Answers
from clussvc.model import reports
from clussvc.model.messages import Listed, Message, Suggestion
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.reports import Report
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.model.voting.witness import Witness
from clussvc.quorum.membership.timing_advice import ruled_out
from clussvc.quorum.repair_advice import read_only_refusal
from clussvc.system.codec import to_plain

Problems = dict[str, str | None]
"""By node name: why it cannot use the disk or witness; empty if it can; None if unknown."""


def _query_nodes(access: ClusterAccess, question: Mapping[str, Any], *nodes: str) -> Problems:
    return {node: reply.get("trouble") for node, reply in access.inquire(question, nodes).items()}


def device_access(access: ClusterAccess) -> Problems:
    """Return each node's problem with the quorum disk or witness.

    These are in the replicated configuration. Without quorum, the nodes are queried.
    """
    config, view = access.config(), access.view()
    if not config.quorum_device_description:
        return {}
    if not view.holds_quorum:
        return _query_nodes(access, {"topic": "quorum-access"})
    found: Problems = {node.name: node.quorum_trouble if node.up else None for node in config.nodes.values()}
    return found | {config.node_name(view.node): view.disk_problem if config.quorum.on_disk else view.witness_problem}


def probe_device(access: ClusterAccess, *, may_write: bool) -> tuple[Problems, Answers]:
    """Test the quorum disk or witness from every node. ``may_write`` allows a marker file and timed trial decisions."""
    config = access.config()
    if not config.quorum_device_description:
        return {}, {}
    problems = _query_nodes(access, {"topic": "quorum-access"})
    if not may_write or config.quorum.on_disk:
        return problems, {}
    shared = witness_problems(access, config.witness, config.witness_credential)
    problems = {node: problem or shared.get(node) or problem for node, problem in problems.items()}
    able = [node for node, problem in problems.items() if problem == ""]
    request = {"topic": "witness-time", **_witness_fields(config.witness, config.witness_credential)}
    return problems, access.inquire(request, able) if able else {}


def _witness_fields(witness: Witness, credential: str) -> dict[str, str]:
    return {"path": witness.path, "token": witness.token, "credential": credential}


def witness_problems(access: ClusterAccess, witness: Witness, credential: str) -> Problems:
    """Write a marker file and have every node look for it. A node that sees only a copy of the directory fails."""
    me = access.config().node_name(access.node_id())
    request = {"topic": "witness-marker", **_witness_fields(witness, credential), "marker": secrets.randbits(48)}
    written = _query_nodes(access, {**request, "step": "write"}, me)
    if written.get(me):
        return written
    try:
        return _query_nodes(access, {**request, "step": "find"})
    finally:
        _query_nodes(access, {**request, "step": "remove"}, me)


def disk_warnings(access: ClusterAccess, quorum: Quorum) -> list[str]:
    """Return a warning for each node that cannot use a newly prepared quorum disk."""
    return [
        f"{node} cannot use the new quorum disk, so it cannot take over when the owner fails: {problem}."
        for node, problem in _query_nodes(access, {"topic": "quorum-disk", "quorum": to_plain(quorum)}).items()
        if problem
    ]


def refusal_without_quorum(access: ClusterAccess) -> Report | None:
    """Return a refusal if this node has no quorum. For commands that write to storage before they propose."""
    view = access.view()
    if view.holds_quorum and view.phase in (NodePhase.MEMBER, NodePhase.STOPPING):
        return None
    if view.read_only_switch:
        return read_only_refusal(access.config().node_name(view.node), view.read_only_switch)
    return reports.no_quorum(access.config().node_name(view.node), view.note, view.witness_tie)


def local_quorum_refusal(access: ClusterAccess) -> Report | None:
    """Refuse a local quorum beside other nodes. Unlike ``apply``, this knows which node is meant to remain."""
    config = access.config()
    others = [node for node in config.nodes.values() if node.id != access.node_id()]
    if not others or config.witness.configured or config.fencing_breaks_ties:
        return None
    reason = Message(
        "a local quorum allows only one node; evict {others} first ({command})",
        others=Listed([node.name for node in others]),
        command=Suggestion("node evict", "NAME"),
    )
    if config.quorum.replicated and config.voters == {access.node_id()}:
        reason = Message(
            "it has other nodes. No change is needed, because {node} has the only vote and runs without {others}",
            node=config.node_name(access.node_id()),
            others=Listed([node.name for node in others]),
        )
    refusal = reports.quorum_cannot_become(config.quorum.kind.value, QuorumKind.LOCAL.value, reason)
    return refusal_without_quorum(access) or refusal


def unreachable_node(access: ClusterAccess) -> str:
    """Return the name of a node that is recorded as up but has sent no heartbeat for one lease period, or ""."""
    config = access.config()
    for node, peer in access.view().peers.items():
        silent = peer.silent_ms is None or peer.silent_ms > config.timing.lease_ms
        if silent and node in config.nodes and config.nodes[node].up:
            return config.node_name(node)
    return ""


def timing_refusal(access: ClusterAccess, wanted: Timing) -> Report | None:
    """Refuse shorter leases if the round-trip time between any two nodes is too long for them."""
    config = access.config()
    if not wanted.faster_than(config.timing) or not (reason := ruled_out(wanted, access.round_trips_ms())):
        return None
    return reports.bad_property(
        f"cluster {config.name!r}",
        "TimingProfile",
        f"with {wanted.setting} the nodes would lose their leases, because {reason}; 'cluster validate-timing' shows"
        " which profiles fit",
    )
