"""Probes the possible owners before a change starts resources, and during validation."""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc import codec
from clussvc.global_update import update as updates
from clussvc.global_update.apply import apply
from clussvc.global_update.object_values import secret_texts
from clussvc.groups import probing
from clussvc.groups.probing import Conflict
from clussvc.insight.findings import FAIL, PASS, WARNING, Finding
from clussvc.model.config import Config, Resource
from clussvc.model.ids import GroupId, NodeId, RequestId, ResourceId
from clussvc.model.probes import PROBE_TOPIC, Activity, Probe
from clussvc.model.redaction import Redactor
from clussvc.model.reports import Report
from clussvc.ports import ClusterAccess

QUESTION_BYTES_MAX: Final = 1 << 20
"""Larger sets of probes are split over several questions."""
LIMIT_S: Final = 20.0
"""No further question is sent after this time, so that the client gets its answer."""
SHOWN_MAX: Final = 5
_STATUS_ALREADY_RUNNING: Final = 1056
"""ERROR_SERVICE_ALREADY_RUNNING."""


def start_refusal(access: ClusterAccess, update: updates.Update, remarks: list[str]) -> Report | None:
    """Refuse an update that would start a service that is active outside the cluster. Warnings go to ``remarks``."""
    if not _may_start(update):
        return None
    before, at_ms = access.config(), time.time_ns() // 1_000_000
    proposal = updates.Proposal(request=RequestId("probe"), proposer=access.node_id(), at_ms=at_ms, update=update)
    # A batch below functional level 1 takes partial effect even when it is refused, so the result is what counts.
    after = apply(replace(before, recent={}), proposal).config
    found, unasked = _probe(access, after, probing.being_started(before, after))
    if blocking := [each for each in found if each.blocks]:
        shown = " ".join(each.text for each in blocking[:SHOWN_MAX])
        more = f" 'cluster validate' lists {len(blocking) - SHOWN_MAX} more." if len(blocking) > SHOWN_MAX else ""
        message = f"{shown}{more} Nothing was started. {blocking[0].remedy}"
        return Report(code="already-active", status=_STATUS_ALREADY_RUNNING, message=message)
    remarks += [f"{each.text} {each.remedy}" for each in (*found[:SHOWN_MAX], *unasked)]
    return None


def _may_start(update: updates.Update) -> bool:
    if isinstance(update, updates.Batch):
        return any(map(_may_start, update.updates))
    if isinstance(update, updates.CreateResource | updates.SetResourceProperties | updates.SetGroupProperties):
        return any(name.casefold() == "persistentstate" for name in update.common)
    return isinstance(update, updates.OnlineGroup | updates.OnlineResource)


def with_probes(access: ClusterAccess, groups: Collection[GroupId], others: Sequence[Finding]) -> list[Finding]:
    """Add the results of probing these groups, or all, to the other findings about groups."""
    config = access.config()
    chosen = [each for each in config.resources.values() if not groups or each.group in groups]
    found, unasked = _probe(access, config, [each for each in chosen if each.instance_of is None])
    # A node that is down has been reported already, and a node with a conflict has not passed.
    unasked = [each for each in unasked if not any(one.text.startswith(f"{each.node} was not") for one in others)]
    failed = tuple(f"{each.node} " for each in found if each.blocks)
    return [
        *(each for each in others if each.level != PASS or not each.text.startswith(failed)),
        *(Finding(FAIL if each.blocks else WARNING, "groups", each.text, each.remedy) for each in (*found, *unasked)),
    ]


def _probe(
    access: ClusterAccess, config: Config, resources: Sequence[Resource]
) -> tuple[list[Conflict], list[Conflict]]:
    """What the nodes have found, and a warning for each node that did not answer."""
    probes = [probe for each in resources if (probe := probing.probe_for(config, each, access.node_id()))]
    found: list[Conflict] = []
    silent: dict[str, str] = {}
    deadline_s = time.monotonic() + LIMIT_S
    for some in _portions(probes):
        asked = [config.resources[each.resource] for each in some]
        owners = {each.id: probing.probed_on(config, each) for each in asked}
        names = {config.node_name(node): node for nodes in owners.values() for node in nodes}
        if time.monotonic() > deadline_s:
            silent = {**dict.fromkeys(names, "there was no time for all resources"), **silent}
            break
        question = {"topic": PROBE_TOPIC, "probes": codec.to_plain(some), "owners": owners}
        answers: dict[NodeId, dict[ResourceId, Activity]] = {}
        for name, answer in access.inquire(question, list(names)).items() if names else ():
            if "silent" in answer:
                silent[name] = _why_silent(answer["silent"])
            else:
                answers[names[name]] = _activities(config, answer.get("active", {}))
        found += probing.conflicts(config, asked, answers)
    remedy = "Make sure that the services do not run there."
    unasked = [
        Conflict(node=name, text=f"{name} was not probed for running services: {why}.", remedy=remedy, blocks=False)
        for name, why in silent.items()
    ]
    return list(probing.with_alternatives(config, found)), unasked


def _activities(config: Config, plain: object) -> dict[ResourceId, Activity]:
    """One node's answer without secrets. Agents may quote their parameters, including those that are not stored yet."""
    found = codec.from_plain(dict[ResourceId, Activity], plain)
    redactor = Redactor(secret_texts(config) if found else ())
    return {resource: replace(each, text=redactor.redact(each.text)) for resource, each in found.items()}


def _why_silent(answer: str) -> str:
    """Release 0.2.0 fails with a KeyError on a topic that it does not know."""
    return "it runs an older release" if f"KeyError: {PROBE_TOPIC!r}" in answer else answer


def _portions(probes: Sequence[Probe]) -> Iterator[list[Probe]]:
    portion: list[Probe] = []
    size = 0
    for probe in probes:
        portion.append(probe)
        size += len(ascii(probe))
        if size > QUESTION_BYTES_MAX:
            yield portion
            portion, size = [], 0
    if portion:
        yield portion
