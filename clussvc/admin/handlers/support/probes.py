"""Collects the probes of a snapshot: the queries to all nodes on which validation is based."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from dataclasses import replace

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.network.subnets import dependency_remedies
from clussvc.admin.checks.probes import NodeWarnings, pacemaker_nodes, probe_resources
from clussvc.admin.checks.quorum import quorum_checks
from clussvc.admin.checks.targets import with_answers
from clussvc.admin.claims import declared_claims
from clussvc.diagnostics.snapshot import Answers, Probes
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import GroupId
from clussvc.model.objects.resources import Resource
from clussvc.nlb.config.properties import NlbProperties
from clussvc.state.farm_state import farms
from clussvc.state.hooks.calls import call_for_each
from clussvc.state.instances import with_replica_groups


def probe_groups(access: ClusterAccess, config: Config, groups: Sequence[GroupId]) -> Probes:
    """Ask the types and the nodes about these groups, or about all if none is named."""
    return _with_owners(access, config, _ask_types(access, config, groups))


def _originals(config: Config, groups: Sequence[GroupId]) -> list[Resource]:
    chosen = (resource for resource in config.resources.values() if not groups or resource.group in groups)
    return [resource for resource in chosen if resource.instance_of is None]


def _with_owners(access: ClusterAccess, config: Config, probes: Probes) -> Probes:
    """Add the checks that each node runs for each resource that it may own."""
    ready = access.inquire({"topic": "ready", "groups": with_replica_groups(config, probes.groups)})
    warnings: NodeWarnings = {}
    conflicts, unprobed = probe_resources(access, config, _originals(config, probes.groups), warnings)
    suspension = access.inquire({"topic": "suspension", "groups": probes.groups})
    return replace(
        probes, ready=ready, conflicts=conflicts, unprobed=unprobed, host_warnings=warnings, suspension=suspension
    )


def _ask_types(access: ClusterAccess, config: Config, groups: Sequence[GroupId]) -> Probes:
    """Return what the types report about the stored values, and the status of the farms."""
    originals = _originals(config, groups)
    probes = Probes(
        groups=groups,
        verdicts={one.id: answer for one, answer in call_for_each(access.call_hook, config, "check_change", originals)},
        violations={
            one.id: answer for one, answer in call_for_each(access.call_hook, config, "find_violations", originals)
        },
        subnet_remedies=dependency_remedies(config),
        farms={
            farm.resource.id: host_statuses(access, farm.resource, farm.properties) if farm.wanted else {}
            for farm in farms(config)
            if not groups or farm.resource.group in groups
        },
    )
    try:
        return replace(probes, claims=declared_claims(access, config, config.resources.values()))
    except ClusterError as error:
        return replace(probes, claims_error=error.message)


def probe_cluster(access: ClusterAccess, config: Config, *, with_devices: bool, with_owners: bool) -> Probes:
    """Ask the types about all groups, and the nodes about their machines.

    ``with_devices`` also tests disks, fencing and witness. ``with_owners`` checks every resource on every possible
    owner; otherwise the nodes' stored reports count.
    """
    probes = probe_groups(access, config, []) if with_owners else _ask_types(access, config, [])
    stored = access.config()
    quorum_access, witness_trials = quorum_checks.probe_device(access, may_write=with_devices)
    return replace(
        probes,
        pacemaker=pacemaker_nodes(access),
        machines=access.inquire({"topic": "machine", "devices": with_devices}),
        certificates=access.certificate_ends(),
        quorum_access=quorum_access,
        witness_trials=witness_trials,
        stored=stored,
        checked=with_answers(access, stored, stored.groups, probes.ready).config,
    )


def with_hosts(access: ClusterAccess, probes: Probes, *, with_paths: bool) -> Probes:
    """Add the slow probes: the host checks, and optionally the measurement of all network paths."""
    if with_paths:
        word = secrets.token_hex(16)
        listening = access.inquire({"topic": "listen", "word": word})
        replies = access.inquire({"topic": "ways", "word": word, "listening": listening})
        probes = replace(probes, paths=[path for reply in replies.values() for path in reply.get("ways", ())])
    return replace(probes, hosts=access.inquire({"topic": "host"}))


def with_firewalls(access: ClusterAccess, config: Config, probes: Probes) -> Probes:
    """Add the one host check that concerns the probed groups."""
    answers = access.inquire({"topic": "firewall", "groups": with_replica_groups(config, probes.groups)})
    # The query "ready" reports unreachable nodes.
    return replace(probes, hosts={name: answer for name, answer in answers.items() if "silent" not in answer})


def host_statuses(access: ClusterAccess, resource: Resource, properties: NlbProperties | None) -> Answers:
    """Query a farm's host on this node and on the others that are up. The status is empty if a host gives none."""
    config, question = access.config(), {"ask": "status"}
    here = config.node_name(access.node_id())
    try:
        statuses = {here: access.ask_balancer(resource.id, question)}
    except ClusterError:
        statuses = {here: {}}
    heard = access.view().heard if config.groups[resource.group].autonomous else frozenset()
    up = [node.name for node in config.nodes.values() if (node.up or node.id in heard) and node.name != here]
    if others := [name for name in up if properties is not None and properties.host(name)]:
        answers = access.inquire({"topic": "nlb", "resource": resource.id, "question": question}, others)
        for name, answer in answers.items():
            statuses[name] = answer.get("status", {})
    return statuses
