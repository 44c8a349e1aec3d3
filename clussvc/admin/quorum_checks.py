"""Checks of the quorum disk, the witness and the timing that need an answer from every node."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from clussvc.codec import to_plain
from clussvc.insight.findings import FAIL, PASS, WARNING, Finding
from clussvc.membership.timing_advice import ruled_out
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.quorum import Quorum
from clussvc.model.reports import Report
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.model.witness import Witness
from clussvc.ports import ClusterAccess

Troubles = dict[str, str | None]
"""By node name: why it cannot use the disk or witness; empty if it can; None if that is not known."""


def _ask(access: ClusterAccess, question: Mapping[str, Any], *nodes: str) -> Troubles:
    return {node: said.get("trouble") for node, said in access.inquire(question, nodes).items()}


def seen_by(access: ClusterAccess) -> Troubles:
    """Whether each node can use the quorum disk or the witness. From functional level 2 on the log has the answer."""
    config, view = access.config(), access.view()
    if not config.quorum_device_in_words:
        return {}
    if config.level < 2 or not view.holds_quorum:
        return _ask(access, {"topic": "quorum-access"})
    found: Troubles = {node.name: node.quorum_trouble if node.up else None for node in config.nodes.values()}
    return found | {config.node_name(view.node): view.disk_trouble if config.quorum.on_disk else view.witness_trouble}


def config_with_access(access: ClusterAccess) -> Config:
    """The configuration for simulations, with what the nodes report about the disk or witness at any level."""
    config = access.config()
    if config.level >= 2 or not config.quorum_device_in_words:
        return config
    troubles = seen_by(access)
    nodes = {key: replace(node, quorum_trouble=troubles.get(node.name) or "") for key, node in config.nodes.items()}
    return replace(config, nodes=nodes)


def findings_of(access: ClusterAccess, *, may_write: bool) -> Iterator[Finding]:
    """The part of validation about the disk or witness. ``may_write``: a marker file may be put on the witness."""
    config = access.config()
    device = config.quorum_device_in_words
    if not device:
        return
    troubles = _ask(access, {"topic": "quorum-access"})
    if may_write and not config.quorum.on_disk:
        shared = _share_marker(access, config.witness)
        troubles = {node: trouble or shared.get(node) or trouble for node, trouble in troubles.items()}
    remedy = "Make the same storage available under that name on every node, or choose another with 'cluster /quorum'."
    for node, trouble in troubles.items():
        if trouble:
            yield Finding(FAIL, "quorum", f"{node} cannot use {device}: {trouble}.", remedy)
        elif trouble is not None:
            yield Finding(PASS, "quorum", f"{node} can use {device}.")
    if unknown := [node for node, trouble in troubles.items() if trouble is None]:
        # Only the owner can open a quorum of a third-party type.
        level = PASS if "://" in config.quorum.device and not config.quorum.device.startswith("iscsi:") else WARNING
        remedy = "Validate again when every node is up and runs this release." if level == WARNING else ""
        yield Finding(level, "quorum", f"Access to {device} was not checked on {', '.join(unknown)}.", remedy)


def _share_marker(access: ClusterAccess, witness: Witness) -> Troubles:
    """Have every node look for a file that this one has just written. A copy of the directory does not show it."""
    me = access.config().node_name(access.node_id())
    question = {"topic": "witness-marker", "path": witness.path, "token": witness.token, "marker": secrets.randbits(48)}
    written = _ask(access, {**question, "step": "write"}, me)
    if written.get(me):
        return written
    try:
        return _ask(access, {**question, "step": "find"})
    finally:
        _ask(access, {**question, "step": "remove"}, me)


def warnings_of_disk(access: ClusterAccess, quorum: Quorum) -> list[str]:
    """A warning for each node that cannot use a disk which has just been prepared."""
    return [
        f"{node} cannot use the new quorum disk, so it cannot take over when the owner fails: {trouble}."
        for node, trouble in _ask(access, {"topic": "quorum-disk", "quorum": to_plain(quorum)}).items()
        if trouble
    ]


def warnings_of_witness(access: ClusterAccess, witness: Witness) -> list[str]:
    """A warning for each node that cannot use a witness which has just been prepared."""
    return [
        f"{node} cannot use the new witness, so it cannot break a tie: {trouble}."
        for node, trouble in _share_marker(access, witness).items()
        if trouble
    ]


def refusal_without_quorum(access: ClusterAccess) -> Report | None:
    """The refusal that a change would meet on this node, for commands that write to storage before they propose."""
    view = access.view()
    if view.holds_quorum and view.phase in (NodePhase.MEMBER, NodePhase.STOPPING):
        return None
    return reports.no_quorum(access.config().node_name(view.node), view.note)


def unheard_node(access: ClusterAccess) -> str:
    """The name of a node that is up according to the log but has been silent for a lease; empty if there is none."""
    config = access.config()
    for node, peer in access.view().peers.items():
        silent = peer.silent_ms is None or peer.silent_ms > config.timing.lease_ms
        if silent and node in config.nodes and config.nodes[node].up:
            return config.node_name(node)
    return ""


def refusal_of_timing(access: ClusterAccess, wanted: Timing) -> Report | None:
    """Refuse shorter leases that the round trip between any two nodes rules out."""
    config = access.config()
    if not wanted.quicker_than(config.timing) or not (why := ruled_out(wanted, access.round_trips_ms())):
        return None
    return reports.bad_property(
        f"cluster {config.name!r}",
        "TimingProfile",
        f"with {wanted.profile} the nodes would lose their leases, because {why}; 'cluster validate-timing' shows"
        " which profiles fit",
    )
