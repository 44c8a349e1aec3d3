"""Validation of property values by the resource type's own code, before a change is proposed.

Every node checks a change against the type's declaration when it applies it. Checks that need the type's code cannot
run there, so they run here, on the node that receives the command, and again before the resource comes online. The
server's own configuration checker runs last, on a node that runs the resource or could run it.

Together with :mod:`.property_mistakes`, this is the config validation that runs on every property change.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.check_timeouts import timeout_refusal
from clussvc.admin.checks.duties import cluster_duty_refusal, resource_duty_refusal
from clussvc.admin.checks.network.listeners import listener_refusal
from clussvc.admin.checks.properties.change_effects import effect_notes, needs_restart
from clussvc.admin.checks.properties.property_mistakes import changed_clusters, mistake_refusal
from clussvc.admin.list_values import has_commas, how_to_quote
from clussvc.admin.many import DryRun
from clussvc.groups.config_checks import check_on, checking_node, interface_nodes
from clussvc.groups.networks import with_interface
from clussvc.groups.probing import ADOPT_RUNNING
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.messages import Listed, Message, joined, without_outcome
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, bad_property
from clussvc.model.resources.config_check import Remark, split_remarks
from clussvc.model.resources.references import names_in, references_of_type
from clussvc.model.resources.resource_type import STATE_PREFIX, TypeDeclaration, check_kinds, complete_private
from clussvc.model.resources.traits import Capability
from clussvc.model.security.redaction import without_quoted_values, without_secrets
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.win32 import Win32
from clussvc.state.hooks.calls import HookCall, NoAnswer
from clussvc.state.hooks.results import Verdict
from clussvc.state.object_values import secret_texts
from clussvc.state.replication.strictness import creation_notes
from clussvc.state.resources.known_types import check_private, find_type, has_capability, type_of
from clussvc.state.resources.probe_ports import probe_port_notes
from clussvc.state.result import with_resources
from clussvc.state.secret_values import marked_names, wholly_secret
from clussvc.state.updates import CreateResource, SetResourceProperties, Update, flattened

_STATUS_IN_USE: Final = Win32.IPADDR_IN_USE
"""ERROR_CLUSTER_IPADDR_IN_USE."""

Changes = Mapping[str, PropertyValue | None]


@dataclass(slots=True)
class _Outcome:
    """What the checks of one resource yield besides objections."""

    notes: list[str]
    timeout: str = ""
    """Why a check has not finished."""


def type_refusal(
    access: ClusterAccess, config: Config, update: Update, notes: list[str], risks: list[Risk]
) -> Report | None:
    """Return the first objection of a type to the update, or None.

    Checks that could not run, and when the change takes effect, are added to ``notes``, and what the types want
    accepted to ``risks``. A timeout refuses it. A restore is never refused for these reasons, because the cluster has
    accepted its values before.
    """
    refusal = mistake_refusal(config, update, notes)
    if isinstance(access, DryRun) and access.rolling_back:
        refusal = None  # The deployment names the mistakes in its notes.
    for desired in changed_clusters(config, update):
        refusal = refusal or cluster_duty_refusal(access, config, desired, notes)
        refusal = refusal or listener_refusal(access, config, desired, notes)
    for resource, names in changed_resources(config, update):
        outcome = _Outcome(notes)
        objection, remarks = (None, {}) if refusal else _objection(access, config, resource, names, outcome)
        verdicts = _verdicts(access, config, resource, names, remarks, outcome)
        refusals = (_as_report(config, resource, verdict) for verdict in verdicts if verdict.kind == "refusal")
        refusal = refusal or next(refusals, objection) or resource_duty_refusal(access, config, resource, notes)
        # An operation must be able to record its phase, which no checker judges.
        if outcome.timeout and not all(name.startswith(STATE_PREFIX) for name in names):
            refusal = refusal or timeout_refusal(config, resource, outcome.timeout)
        advice = (verdict for verdict in verdicts if verdict.kind in ("warning", "note"))
        notes += (f"{verdict.sentence(resource.name)} {verdict.remedy}".rstrip() for verdict in advice)
        risks += (_as_risk(resource, verdict) for verdict in verdicts if verdict.risk_kind)
        effects = [verdict.text for verdict in verdicts if verdict.kind == "effect"]
        notes += effect_notes(config, resource, remarks, effects)
        notes += creation_notes(config, resource)
        notes += probe_port_notes(config, config.resources.get(resource.id), resource)
    if refusal is not None and isinstance(access, DryRun) and access.restoring:
        notes.append(f"{without_outcome(refusal.message)} It is restored anyway.")
        return None
    return refusal


def with_changed_values(config: Config, update: Update) -> Config:
    """Return the configuration with the private properties that the update sets on existing resources."""
    changed = [each for each, _ in changed_resources(config, update) if each.id in config.resources]
    return with_resources(config, changed) if changed else config


def with_initial_values(access: ClusterAccess, config: Config, resource: Resource, given: Changes) -> Changes:
    """Return the private properties of a new resource, with those that its type wants to store from the start."""
    desired = replace(resource, private={name: value for name, value in given.items() if value is not None})
    (answer,) = access.call_hook(config, HookCall(hook="initial_values", resources=(desired,)))
    initial = {name: value for name, value in answer.values.items() if given.get(name) in (None, "")}
    if isinstance(access, DryRun) and access.restoring:  # The resource is not new, and has run with its settings.
        info = type_of(config, desired)
        present = complete_private(info, desired.private)
        initial = {name: value for name, value in initial.items() if info.state_of(name) and not present.get(name)}
    return {**given, **initial}


def initial_properties(access: ClusterAccess, config: Config, resource: Resource) -> set[str]:
    """Return the stored properties whose values the type would also give to a new resource."""
    (answer,) = access.call_hook(config, HookCall(hook="initial_values", resources=(resource,)))
    return {name for name, value in answer.values.items() if resource.private.get(name) == value}


def verdict_notes(access: ClusterAccess, before: Config, after: Config) -> Iterator[str]:
    """Yield what the types say about the changed properties of the resources in a configuration."""
    for resource in (resource for resource in after.resources.values() if resource.instance_of is None):
        stored = before.resources[resource.id].private if resource.id in before.resources else {}
        names = [name for name, value in resource.private.items() if stored.get(name) != value]
        call = HookCall(hook="check_change", resources=(resource,))
        for verdict in access.call_hook(after, call)[0].verdicts if names else ():
            if verdict.property in names:
                yield verdict.sentence(resource.name)


def _verdicts(
    access: ClusterAccess,
    config: Config,
    resource: Resource,
    names: tuple[str, ...],
    remarks: Mapping[Remark, str],
    outcome: _Outcome,
) -> Sequence[Verdict]:
    """Return the result of the type's ``check_change``."""
    given = {name: resource.private[name] for name in names if name in resource.private}
    if check_kinds(replace(type_of(config, resource), extensible=True), given):
        return ()  # ``apply`` will refuse them with a better message.
    restarts = needs_restart(config, resource, remarks)
    call = HookCall(hook="check_change", resources=(resource,), names=names, remarks=remarks, needs_restart=restarts)
    (answer,) = access.call_hook(config, call)
    if answer.error:
        _note_unchecked(outcome, resource, answer.error, timed_out=isinstance(answer, NoAnswer))
    return answer.verdicts


def _note_unchecked(outcome: _Outcome, resource: Resource, reason: str, *, timed_out: bool) -> None:
    if timed_out:
        outcome.timeout = reason
    note = f"The change of resource {resource.name!r} was not checked by its type: {reason}."
    if note not in outcome.notes:
        outcome.notes.append(note)


def _as_risk(resource: Resource, verdict: Verdict) -> Risk:
    return Risk.of(RiskKind(verdict.risk_kind), verdict.code, verdict.sentence(resource.name))


def _secret_values(config: Config, resource: Resource) -> list[PropertyValue]:
    return [resource.private[name] for name in wholly_secret(config, resource)]


def _as_report(config: Config, resource: Resource, refusal: Verdict) -> Report:
    text = without_quoted_values(refusal.text, _secret_values(config, resource))
    report = bad_property(f"resource {resource.name!r}", refusal.property, text)
    message = report.message if refusal.property else Message("{text}{unchanged}", text=text)
    status = _STATUS_IN_USE if refusal.code.endswith("-in-use") else report.status
    return Report(code=refusal.code, status=status, message=message)


def _objection(
    access: ClusterAccess, config: Config, resource: Resource, names: tuple[str, ...], outcome: _Outcome
) -> tuple[Report | None, Mapping[Remark, str]]:
    """Return the refusal of the type's ``check`` or ``check_config``, and the remarks of the latter."""
    info, owner = find_type(config, resource.type), f"resource {resource.name!r}"
    if info is None:
        return None, {}
    if check_private(info, resource.private):
        return _narrower_refusal(config, resource, names), {}  # The values are incomplete, or ``apply`` refuses them.
    values = with_interface(config, resource, resource.private, access.node_id())
    try:
        problems = access.value_problems(info.name, complete_private(info, values))
    except ClusterError as error:
        _note_unchecked(outcome, resource, error.message, timed_out=error.retryable)
        return None, {}
    problems, remarks = split_remarks(problems or _server_problems(access, config, resource, names, outcome))
    if not problems:
        return None, remarks
    wrong = tuple(_wrong_names(info, names, problems))
    named = ", ".join(wrong)[:255]
    reason = "; ".join(problem.removeprefix(f"{named}: ") for problem in problems)
    reason = without_quoted_values(reason, _secret_values(config, resource))
    if _has_unknown_network(config, resource, wrong):
        networks = Listed((network.name for network in config.all_networks), limit=12)
        reason = Message("{reason}; the cluster networks are: {known}", reason=reason, known=networks)
    stored = access.config().resources.get(resource.id)
    advice = _quoting_hint(info, resource, stored, wrong)
    if advice:
        reason = Message("{reason}{shell_advice}", reason=reason, shell_advice=advice)
    return bad_property(owner, named, reason), remarks


def _has_unknown_network(config: Config, resource: Resource, names: Sequence[str]) -> bool:
    """Return whether one of these properties can name a cluster network, and has another value."""
    for reference in references_of_type(type_of(config, resource)):
        if reference.refers_to == "network" and reference.name in names:
            networks = names_in(resource.private.get(reference.name), reference)
            if not all(map(config.network_named, networks)):
                return True
    return False


def _narrower_refusal(config: Config, resource: Resource, names: Sequence[str]) -> Report | None:
    """Refuse the values that break the declaration, if ``apply`` would name correct properties with them."""
    info = type_of(config, resource)
    given = {name: resource.private[name] for name in names if name in resource.private}
    wrong = {name: value for name, value in given.items() if check_kinds(info, {name: value})}
    if not 0 < len(wrong) < len(names):
        return None
    problems = check_kinds(info, wrong, marked_names(config, resource))
    return bad_property(f"resource {resource.name!r}", ", ".join(wrong)[:255], joined(problems))


def _wrong_names(info: TypeDeclaration, names: Sequence[str], problems: Sequence[str]) -> Sequence[str]:
    """Return the properties with which the problems begin, or all given ones if a problem begins otherwise."""
    subjects = {re.split("[ :]", each, maxsplit=1)[0].casefold() for each in problems}
    if subjects <= {*map(str.casefold, names)}:
        return [name for name in names if name.casefold() in subjects]
    added = {known.name for known in info.private if known.state == "learned"}  # The administrator gave none of them.
    return [name for name in names if name not in added] or names


def _quoting_hint(info: TypeDeclaration, resource: Resource, stored: Resource | None, names: tuple[str, ...]) -> str:
    """Return a hint on quoting commas, if a list with several new items was refused."""
    for known in filter(has_commas, filter(None, map(info.property_named, names))):
        items = resource.private.get(known.name)
        if not isinstance(items, tuple) or len(items) < 2:
            continue
        before = stored.private.get(known.name) if stored else None
        if isinstance(before, tuple) and len(set(items) - set(before)) < 2:
            continue
        # With spaces around "=", a fragment is a setting and not part of a value.
        if not (known.item_start and all(" = " in item for item in items)):
            return f". {how_to_quote(known.name)}"
    return ""


def _server_problems(
    access: ClusterAccess, config: Config, resource: Resource, names: tuple[str, ...], outcome: _Outcome
) -> Sequence[str]:
    """Return the errors that the server's own configuration checker finds, with secrets redacted."""
    if resource.group not in config.groups:
        return ()
    if names and all(name.startswith("State.") for name in names):
        return ()  # No server reads these records, and storing one must not depend on a checker.
    desired = with_resources(config, [resource])
    given = filter(None, map(type_of(config, resource).property_named, names))
    if has_capability(config, resource, Capability.CHECKED_PER_NODE) or any(known.per_node for known in given):
        return _problems_everywhere(access, desired, resource, names, outcome)
    node = checking_node(desired, resource, access.node_id())
    return () if node is None else _problems_on(access, desired, resource, node, names, outcome)


def _problems_everywhere(
    access: ClusterAccess, desired: Config, resource: Resource, names: tuple[str, ...], outcome: _Outcome
) -> Sequence[str]:
    """Require the check to pass on every node that runs the resource, or else on at least one possible owner."""
    nodes, running = interface_nodes(desired, resource)
    found: list[str] = []
    for node in nodes:
        earlier_timeout = outcome.timeout
        problems = _problems_on(access, desired, resource, node, names, outcome) if desired.nodes[node].up else ()
        if running and outcome.timeout and _is_lost_among(access, node, nodes):
            outcome.timeout = earlier_timeout  # Skip it as if it were down already. The other nodes check the change.
        if problems and running:
            return problems
        if not problems and not running:
            outcome.notes += [f"Resource {resource.name!r} cannot start on some nodes: {each}." for each in found]
            return ()
        found += problems
    return found


def _is_lost_among(access: ClusterAccess, node: NodeId, nodes: Sequence[NodeId]) -> bool:
    """Return whether the heartbeats of a node have stopped, but not those of all these nodes."""
    limit_ms = 2 * access.config().timing.heartbeat_interval_ms
    silent = {key for key, peer in access.view().peers.items() if peer.silent_ms is None or peer.silent_ms > limit_ms}
    return node in silent and not silent.issuperset(nodes)


def _problems_on(
    access: ClusterAccess, desired: Config, resource: Resource, node: NodeId, names: tuple[str, ...], outcome: _Outcome
) -> Sequence[str]:
    where = desired.node_name(node)
    try:
        problems = access.check_config(check_on(desired, resource, node, names), where)
    except ClusterError as error:
        reason = without_secrets(error.message, secret_texts(desired))
        if error.retryable:
            outcome.timeout = f"on {where}, {reason}"
        outcome.notes.append(
            f"The server's own checker could not check resource {resource.name!r} on {where}: {reason}."
        )
        return ()
    return [without_secrets(each, secret_texts(desired)).rstrip(".") for each in problems]


def changed_resources(config: Config, update: Update) -> Iterator[tuple[Resource, tuple[str, ...]]]:
    """Yield each resource whose private properties are set, with its new values, and the names of those properties."""
    for part in flattened(update):
        if isinstance(part, CreateResource):
            resource = Resource(id=part.resource, name=part.name, type=part.type, group=part.group)
        elif isinstance(part, SetResourceProperties) and part.private and part.resource in config.resources:
            if [name.casefold() for name in part.private] == [ADOPT_RUNNING.casefold()]:
                continue  # Only the resource monitor reads it, so there is nothing for the type to check or reload.
            resource = config.resources[part.resource]
        else:
            continue
        values = {name: value for name, value in {**resource.private, **part.private}.items() if value is not None}
        yield replace(resource, private=values), tuple(part.private)
