"""Checks on every possible owner that the optional duties which a change sets up have their programs and time zones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.nodes import UnmetDuty
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, bad_property
from clussvc.model.resources.duties import DUTIES_TOPIC, Duty, cluster_duties
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.user_input.time_zones import find_zone, unknown_zone
from clussvc.state.hooks.calls import HookCall
from clussvc.state.instances import possible_nodes
from clussvc.state.resources.known_types import find_type
from clussvc.system import codec


def cluster_duty_refusal(access: ClusterAccess, before: Config, after: Config, notes: list[str]) -> Report | None:
    """Refuse a new time zone of the cluster that a node lacks."""
    known = cluster_duties(before)
    added = [duty for duty in cluster_duties(after) if duty not in known]
    return _refusal(access, before, f"cluster {after.name!r}", added, list(before.nodes), notes)


def resource_duty_refusal(access: ClusterAccess, config: Config, desired: Resource, notes: list[str]) -> Report | None:
    """Refuse a new duty for which a possible owner lacks something. One that is set up already refuses nothing."""
    info = find_type(config, desired.type)
    if info is None or info.package:
        return None
    stored = config.resources.get(desired.id)
    resources = (desired,) if stored is None else (desired, stored)
    new, *old = access.call_hook(config, HookCall(hook="optional_duties", resources=resources))
    added = [duty for duty in new.duties if not any(duty in answer.duties for answer in old)]
    if not added:
        return None
    values = complete_private(info, desired.private) if any(duty.programs for duty in added) else {}
    owners = possible_nodes(config, desired.group)
    return _refusal(access, config, f"resource {desired.name!r}", added, owners, notes, info.name, values)


def _refusal(
    access: ClusterAccess,
    config: Config,
    owner: str,
    duties: Sequence[Duty],
    nodes: Sequence[NodeId],
    notes: list[str],
    type_name: str = "",
    values: Mapping[str, PropertyValue] | None = None,
) -> Report | None:
    if not duties:
        return None
    answers = _ask(
        access, [config.node_name(node) for node in nodes if config.nodes[node].up], duties, type_name, values
    )
    if not answers:
        return _mistyped_zone(owner, duties)
    lacking: dict[UnmetDuty, list[str]] = {}
    for node, unmet in answers.items():
        for lack in unmet:
            lacking.setdefault(lack, []).append(node)
    properties = {duty.name: duty.property for duty in duties}
    reasons: dict[str, list[str]] = {}
    for lack, names in lacking.items():
        problem = f"on {', '.join(names)}, there is no {lack.what} for the {lack.duty}"
        if name := properties.get(lack.duty):
            reasons.setdefault(name, []).append(f"{problem}; {lack.remedy}")
        else:
            notes.append(f"For {owner} {problem}, so {lack.consequence}; {lack.remedy}.")
    if reasons:
        return bad_property(owner, ", ".join(reasons), "; ".join(text for texts in reasons.values() for text in texts))
    if unchecked := [name for name in map(config.node_name, nodes) if name not in answers]:
        notes.append(f"The programs and time zones for {owner} were not checked on {', '.join(unchecked)}.")
    return None


def _ask(
    access: ClusterAccess,
    nodes: Sequence[str],
    duties: Sequence[Duty],
    type_name: str,
    values: Mapping[str, PropertyValue] | None,
) -> dict[str, list[UnmetDuty]]:
    """Return what each node that answers lacks."""
    question = {
        "topic": DUTIES_TOPIC,
        "type": type_name,
        "duties": codec.to_plain(list(duties)),
        "values": codec.to_plain(dict(values or {})),
    }
    try:
        replies = access.inquire(question, nodes) if nodes else {}
    except ClusterError:  # This caller may not query the nodes.
        return {}
    answered = {node: reply["unmet"] for node, reply in replies.items() if "unmet" in reply}
    return {node: codec.from_plain(list[UnmetDuty], unmet) for node, unmet in answered.items()}


def _mistyped_zone(owner: str, duties: Sequence[Duty]) -> Report | None:
    """Judge the time zones by this node, because no possible owner has answered."""
    for duty in duties:
        if duty.time_zone and find_zone(duty.time_zone) is None:
            return bad_property(owner, duty.property, unknown_zone(duty.time_zone))
    return None
