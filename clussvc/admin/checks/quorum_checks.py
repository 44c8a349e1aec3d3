"""Checks of the quorum disk, the witness and the timing that need an answer from every node."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from clussvc.codec import to_plain
from clussvc.diagnostics.validate.findings import FAIL, PASS, WARNING, Finding
from clussvc.membership.timing_advice import ruled_out
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.quorum import Quorum
from clussvc.model.reports import Report
from clussvc.model.settings import RELEASED_PROFILES, Timing, parse_profile
from clussvc.model.states import NodePhase
from clussvc.model.voting.witness import Witness
from clussvc.model.voting.witness_url import is_store_url
from clussvc.ports import ClusterAccess
from clussvc.quorum.witness import LEASE_SHARE, SILENT_HEARTBEATS

Problems = dict[str, str | None]
"""By node name: why it cannot use the disk or witness; empty if it can; None if unknown."""


def _query_nodes(access: ClusterAccess, question: Mapping[str, Any], *nodes: str) -> Problems:
    return {node: reply.get("trouble") for node, reply in access.inquire(question, nodes).items()}


def device_access(access: ClusterAccess) -> Problems:
    """Return each node's problem with the quorum disk or witness.

    From functional level 2 on, these are in the replicated configuration. Below it, or without quorum, the nodes are
    queried.
    """
    config, view = access.config(), access.view()
    if not config.quorum_device_description:
        return {}
    if config.level < 2 or not view.holds_quorum:
        return _query_nodes(access, {"topic": "quorum-access"})
    found: Problems = {node.name: node.quorum_trouble if node.up else None for node in config.nodes.values()}
    return found | {config.node_name(view.node): view.disk_problem if config.quorum.on_disk else view.witness_problem}


def config_with_access(access: ClusterAccess) -> Config:
    """Return the configuration for simulations, with each node's problem with the quorum disk or witness.

    Below functional level 2 the configuration does not store these problems, so the nodes are queried.
    """
    config = access.config()
    if config.level >= 2 or not config.quorum_device_description:
        return config
    problems = device_access(access)
    nodes = {key: replace(node, quorum_trouble=problems.get(node.name) or "") for key, node in config.nodes.items()}
    return replace(config, nodes=nodes)


def device_findings(access: ClusterAccess, *, may_write: bool) -> Iterator[Finding]:
    """Validate access to the quorum disk or witness. ``may_write`` allows writing a marker file to the witness."""
    config = access.config()
    device = config.quorum_device_description
    if not device:
        return
    problems = _query_nodes(access, {"topic": "quorum-access"})
    if may_write and not config.quorum.on_disk:
        shared = witness_problems(access, config.witness, config.witness_credential)
        problems = {node: problem or shared.get(node) or problem for node, problem in problems.items()}
    remedy = (
        "Make the same storage available under that name on every node, or choose another with 'cluster quorum set'."
    )
    if is_store_url(config.witness.path):
        remedy = (
            "Let every node reach the witness, replace its credential, or choose another with 'cluster quorum set'."
        )
    for node, problem in problems.items():
        if problem:
            yield Finding(FAIL, "quorum", f"{node} cannot use {device}: {problem}.", remedy)
        elif problem is not None:
            yield Finding(PASS, "quorum", f"{node} can use {device}.")
    if unknown := [node for node, problem in problems.items() if problem is None]:
        # Only the owner can open a quorum of a third-party type.
        level = PASS if "://" in config.quorum.device and not config.quorum.device.startswith("iscsi:") else WARNING
        remedy = "Validate again when every node is up and runs this release." if level == WARNING else ""
        yield Finding(level, "quorum", f"Access to {device} was not checked on {', '.join(unknown)}.", remedy)
    if may_write and not config.quorum.on_disk:
        yield from _response_findings(access, [node for node, problem in problems.items() if problem == ""])


def _response_findings(access: ClusterAccess, nodes: list[str]) -> Iterator[Finding]:
    """Time trial decisions on these nodes, and compare the slowest node with what the lease leaves for a decision."""
    config = access.config()
    request = {"topic": "witness-time", **_witness_fields(config.witness, config.witness_credential)}
    replies = access.inquire(request, nodes) if nodes else {}
    remedy = "Choose a closer witness, or a longer lease with 'cluster config set TimingProfile=PROFILE'."
    for node, reply in replies.items():
        if reply.get("trouble"):
            yield Finding(WARNING, "quorum", f"A trial decision failed on {node}: {reply['trouble']}.", remedy)
    times_ms = {node: reply["response_ms"] for node, reply in replies.items() if "response_ms" in reply}
    if not times_ms:
        return
    slowest, allowed_ms = max(times_ms, key=times_ms.__getitem__), decision_allowance_ms(config.timing)
    text = (
        f"The witness takes {times_ms[slowest]} ms for a decision of {slowest}, and the lease of "
        f"{config.timing.lease_ms} ms leaves {allowed_ms} ms"
    )
    if times_ms[slowest] <= allowed_ms:
        yield Finding(PASS, "quorum", f"{text}.")
    else:
        yield Finding(WARNING, "quorum", f"{text}, so the surviving node's groups would be interrupted.", remedy)


def decision_allowance_ms(timing: Timing) -> int:
    """Return how much of its lease is left when the preferred half of a tie queries the witness.

    The lease counts from this node's last acknowledged heartbeat, up to one interval before the silence begins.
    """
    used_ms = (SILENT_HEARTBEATS + 1) * timing.heartbeat_interval_ms
    return round(max(timing.lease_ms - used_ms, LEASE_SHARE * timing.lease_ms))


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
    return reports.no_quorum(access.config().node_name(view.node), view.note, view.witness_tie)


def unreachable_node(access: ClusterAccess) -> str:
    """Return the name of a node that is recorded as up but has sent no heartbeat for one lease period, or ""."""
    config = access.config()
    for node, peer in access.view().peers.items():
        silent = peer.silent_ms is None or peer.silent_ms > config.timing.lease_ms
        if silent and node in config.nodes and config.nodes[node].up:
            return config.node_name(node)
    return ""


def profile_level_refusal(config: Config, common: Mapping[str, object]) -> Report | None:
    """Refuse a timing profile that needs a higher functional level, which ``apply`` would only call unknown."""
    for name, value in common.items():
        timing = parse_profile(value) if name.casefold() == "timingprofile" and isinstance(value, str) else None
        if config.level < 2 and timing is not None and timing.profile not in RELEASED_PROFILES:
            return reports.needs_level(2, config.level)
    return None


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
