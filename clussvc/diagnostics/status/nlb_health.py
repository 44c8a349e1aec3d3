"""The reply of ``Nlb.health``: the health of a farm, combined with what each of its hosts reports right now."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from clussvc.diagnostics.rules.farms.autonomy_problems import held_failures, own_stopped_host
from clussvc.diagnostics.rules.farms.single_host import single_host_problem, single_host_sentence
from clussvc.diagnostics.snapshot import about_resource
from clussvc.diagnostics.status.farm_tolerance import farm_tolerance
from clussvc.diagnostics.validate.rows import declared_steps
from clussvc.groups.autonomy.observation import with_answering_hosts, with_host_states
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Health, Problem
from clussvc.model.suggestions import advice
from clussvc.model.view import LiveView
from clussvc.nlb.config.port_rule import PortRule
from clussvc.state.farm_state import Farm, FarmHealth, FarmHost, HostCondition, farm_of
from clussvc.state.instances import resource_instances
from clussvc.state.result import with_resources

if TYPE_CHECKING:
    from clussvc.api.results.nlb import FarmHostRow, FarmHostRule, FarmProblemRow, FarmRow

Status = Mapping[str, Any]
"""A host's answer to the query ``status``. It is empty if the host gave none."""

RUNNING: Final = (HostCondition.STARTED, HostCondition.DRAINING)
"""The conditions in which only the host itself knows its exact state."""


def farm_row(config: Config, farm: Farm, statuses: Mapping[str, Status]) -> FarmRow:
    """Return one farm. ``statuses`` has the answers by case-folded node name."""
    farm = _with_cut_off_hosts(config, farm, statuses)
    hosts = [_host_row(farm, host, statuses.get(host.node.casefold(), {})) for host in farm.hosts]
    silent = [silent_host(config, farm.resource, host["node"]) for host in hosts if host["state"] == "unknown"]
    problems = [*farm.problems, *silent]
    tolerance = farm_tolerance(config, farm)
    tolerance_text = tolerance.text
    single_host = single_host_problem(config, farm)
    if single_host is not None and single_host.health is Health.DEGRADED:
        problems.append(replace(single_host, cause=single_host_sentence(single_host)))
    elif single_host is not None:
        tolerance_text = f"{single_host_sentence(single_host)} {single_host.next_step}"
    health = FarmHealth.DEGRADED if problems and farm.health is FarmHealth.OK else farm.health
    return {
        "name": farm.resource.name,
        "group": config.groups[farm.resource.group].name,
        "cluster_ip": str(farm.properties.address),
        "health": health.value,
        "headline": farm.headline,
        "serving": len(farm.serving()),
        "survives": tolerance.failures,
        "tolerance": tolerance_text,
        "buckets": farm.properties.cluster.bucket_count,
        "hosts": hosts,
        "rules": [
            {
                "title": rule.title,
                "probe": rule.probe.text() if rule.probe is not None else "",
                "resource": rule.resource,
                "serving": farm.serving(rule),
            }
            for rule in farm.rules
        ],
        "problems": [_problem_row(problem) for problem in problems],
    }


def _problem_row(problem: Problem) -> FarmProblemRow:
    return {
        "code": problem.code,
        "health": "failed" if problem.code == "nlb-serves-nobody" else "degraded",
        "node": problem.node,
        "cause": f"{problem.cause.rstrip('.')}.",
        "next_step": problem.next_step,
        **declared_steps(problem),
    }


def _with_cut_off_hosts(config: Config, farm: Farm, statuses: Mapping[str, Status]) -> Farm:
    """Count the host of a down node as serving if the others still leave it buckets."""
    if not config.groups[farm.resource.group].autonomous:
        return farm
    rules = [rule for status in statuses.values() for rule in status.get("rules", ())]
    hosts = []
    for host in farm.hosts:
        serves = frozenset(rule["title"] for rule in rules if rule["buckets"].get(str(host.parameters.host)))
        if host.condition is not HostCondition.DOWN or not serves:
            hosts.append(host)
            continue
        name = farm.resource.name
        problem = about_resource(config, farm.resource, "nlb", host.node).warning(
            "nlb-host-unmanaged",
            f"The host {host.node} of {name} still serves, but its node is cut off and misses changes",
            advice("Repair its network, or stop the host:", "nlb stop", farm=name, node=host.node),
        )
        hosts.append(replace(host, serves=serves, serving=True, problems=(problem,)))
    return replace(farm, hosts=tuple(hosts))


def config_without_quorum(config: Config, view: LiveView, farm: Resource, statuses: Mapping[str, Status]) -> Config:
    """Return the configuration with what the hosts of an autonomous farm answer now, in place of the log's states."""
    of_peers = [line for status in statuses.values() for line in status.get("host_states", ())]
    config = with_host_states(config, {farm.id: of_peers})
    config = with_answering_hosts(config, view, [node for node, status in statuses.items() if "hosts" in status])
    hosts = []
    for host in resource_instances(config, farm):
        status = statuses.get(config.node_name(config.groups[host.group].owned), {})
        hosts.append(replace(host, warnings=status.get("warnings", {})))
    return with_resources(config, hosts)


def farm_row_without_quorum(
    config: Config, view: LiveView, resource: Resource, statuses: Mapping[str, Status]
) -> FarmRow:
    """Return an autonomous farm as seen by a node that is not a member. ``statuses`` are by node name."""
    here = config.node_name(view.node)
    config = config_without_quorum(config, view, resource, statuses)
    farm = farm_of(config, resource)
    assert farm is not None
    group = config.groups[resource.group].name
    failures = [
        _problem_row(replace(failure, cause=f"{failure.summary}: {failure.cause}"))
        for failure in held_failures(config, view)
        if failure.group == group
    ]
    if not farm.serving():
        row = unknown_farm_row(config, farm, here)  # The hosts that this node does not reach may be serving.
        known = farm_row(config, farm, {node.casefold(): status for node, status in statuses.items()})
        hosts = [
            answered if "hosts" in statuses.get(answered["node"], {}) else unknown
            for answered, unknown in zip(known["hosts"], row["hosts"], strict=True)
        ]
        stopped = [_problem_row(problem) for problem in own_stopped_host(farm.problems, here)]
        return {**row, "hosts": hosts, "problems": [*failures, *stopped, *row["problems"]]}
    row = farm_row(config, farm, {node.casefold(): status for node, status in statuses.items()})
    problem: FarmProblemRow = {
        "code": "nlb-without-quorum",
        "health": "degraded",
        "node": here,
        "cause": f"{here} has no quorum, so it controls only its own host, and counts only the hosts that it reaches.",
        "next_step": "See what is missing: cluster status",
    }
    return {**row, "health": FarmHealth.DEGRADED.value, "problems": [problem, *failures, *row["problems"]]}


def unknown_farm_row(config: Config, farm: Farm, node: str) -> FarmRow:
    """Return one farm as seen by a node that does not follow the log, and whose configuration may be out of date."""
    row = farm_row(config, farm, {})
    for host in row["hosts"]:
        host.update({"state": "unknown", "serving": False, "because": ""})
        host["rules"] = [{**rule, "serving": False} for rule in host["rules"]]
    problem: FarmProblemRow = {
        "code": "nlb-unknown",
        "health": "unknown",
        "node": node,
        "cause": f"{node} has no quorum, or is still joining the cluster.",
        "next_step": "Run 'cluster nlb status' on another node.",
    }
    return {
        **row,
        "health": "unknown",
        "headline": f"{node} does not know which hosts of {farm.resource.name} serve.",
        "serving": 0,
        "survives": 0,
        "tolerance": "",
        "rules": [{**rule, "serving": []} for rule in row["rules"]],
        "problems": [problem],
    }


def silent_host(config: Config, resource: Resource, node: str) -> Problem:
    """Return the problem of a host that should be running but did not answer."""
    text = f"The host {node} did not answer. It may be stalled"
    return about_resource(config, resource, "nlb", node).warning("nlb-host-silent", text, f"Run 'nlb query' on {node}.")


def _host_row(farm: Farm, host: FarmHost, status: Status) -> FarmHostRow:
    state = host.condition.value
    if host.condition in RUNNING:
        own = next((each for each in status.get("hosts", ()) if each["id"] == host.parameters.host), None)
        state = "unknown" if own is None else own["state"]
    return {
        "id": int(host.parameters.host),
        "node": host.node,
        "desired": farm.properties.desired_state_of(host.node).host.name.lower(),
        "state": state,
        "serving": host.serving,
        "connections": open_connections(status),
        "closing": status.get("statistics", {}).get("closing_connections", 0),
        "because": " ".join(each.cause for each in host.problems),
        "rules": [_rule_row(farm, host, rule, status) for rule in farm.rules],
    }


def open_connections(status: Status) -> int | None:
    """Return the number of connections that the client has not closed."""
    count: int | None = status.get("statistics", {}).get("open_connections")
    return count


def _rule_row(farm: Farm, host: FarmHost, rule: PortRule, status: Status) -> FarmHostRule:
    live = next((each for each in status.get("rules", ()) if each["title"] == rule.title), None)
    packets = status.get("packets", {}).get("by_rule", {}).get(rule.title, {})
    probe = None
    if rule.probe is not None and live is not None and "probe_failure" in live:
        probe = live["probe_failure"] or "ok"
    return {
        "title": rule.title,
        "state": live["state"] if live else farm.properties.desired_state_of(host.node).of(rule).name.lower(),
        "serving": rule.title in host.serves,
        "buckets": live["buckets"].get(str(host.parameters.host), 0) if live else None,
        "accepted": packets.get("accepted"),
        "dropped": packets.get("dropped"),
        "probe": probe,
        "because": live["because"] if live else "",
    }
