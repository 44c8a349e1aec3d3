"""Validation of load-balanced clusters, and ``nlb diagnose``, which adds their present problems."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.rules.farms.load_balancing import problems_of_farm
from clussvc.diagnostics.snapshot import Answers, about_resource
from clussvc.diagnostics.status.farm_tolerance import farm_tolerance
from clussvc.diagnostics.status.nlb_health import RUNNING, silent_host
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Problem
from clussvc.model.suggestions import advice
from clussvc.nlb.balancers import team_members
from clussvc.state import farm_interfaces
from clussvc.state.farm_state import Farm, farm_of
from clussvc.state.instances import resource_instances

_AREA = "nlb"


def diagnose_farm(
    assessment: Assessment, config: Config, resource: Resource, invalid: Sequence[str], statuses: Answers
) -> list[Problem]:
    """Return all problems of one farm. ``config`` has the stored states, and ``invalid`` the wrong properties."""
    subject, farm = about_resource(config, resource, _AREA), farm_of(config, resource)
    problems = [subject.failure("nlb-property-invalid", text, "Correct the property.") for text in invalid]
    problems += farm_findings(config, resource, statuses)
    names = {member.name for member in (resource, *resource_instances(config, resource))}
    failures = [
        problem
        for problem in assessment.problems
        if problem.code == "no-quorum" or (problem.code == "resource-failed" and problem.object in names)
    ]
    problems += failures
    if farm is None:
        return problems
    failed_on = {problem.node for problem in failures}
    for problem in problems_of_farm(config, farm):
        if problem.code != "nlb-host-failed" or problem.node not in failed_on:
            problems.append(problem)
    here = config.node_name(assessment.view.node)
    if statuses.get(here) == {} and farm.properties.host(here) and all(problem.node != here for problem in problems):
        subject = about_resource(config, resource, _AREA, here)
        problems.append(subject.warning("nlb-host-offline", f"{resource.name!r} is not online on {here}", ""))
    return problems


def farm_findings(config: Config, resource: Resource, statuses: Answers) -> Iterator[Problem]:
    """Report mistakes in a farm's configuration, and what only its hosts know. A silent host has an empty status."""
    farm = farm_of(config, resource)
    if farm is not None:
        yield from _mismatches(config, farm)
        yield from _taken_interfaces(config, farm)
    yield from _one_sided_team(config, resource)
    hosts = {host.node.casefold(): host for host in farm.hosts} if farm is not None else {}
    reporters: dict[str, list[str]] = {}
    for node, status in statuses.items():
        host = hosts.get(node.casefold())
        if host is not None and host.condition in RUNNING and not status:
            yield silent_host(config, resource, node)
        # A lasting fault is also a warning of the host's resource, which status reports.
        raised = {problem.cause for problem in host.problems} if host is not None else ()
        troubles = filter(None, map(status.get, ("parameters_trouble", "trouble", "refused")))
        for text in (*status.get("findings", ()), *(text[0].upper() + text[1:] for text in troubles)):
            if text not in raised:
                reporters.setdefault(text, []).append(node)
    for text, nodes in reporters.items():
        names = ", ".join(nodes)
        yield about_resource(config, resource, _AREA, names).warning("nlb-host-fault", names, "", cause=text)


def quorum_findings(config: Config, resource: Resource) -> Iterator[Problem]:
    """Report a farm that would survive more failures if it needed no quorum."""
    farm = farm_of(config, resource)
    tolerance = farm_tolerance(config, farm) if farm is not None else None
    if tolerance is not None and tolerance.remedy:
        subject = about_resource(config, resource, _AREA)
        report = subject.passed if tolerance.failures else subject.warning
        yield report("nlb-needs-quorum", tolerance.statement, tolerance.remedy)


def _taken_interfaces(config: Config, farm: Farm) -> Iterator[Problem]:
    """Report the started farms whose interface this one needs."""
    subject = about_resource(config, farm.resource, _AREA)
    for first, second, place in farm_interfaces.conflicts(config):
        for own, other in ((first, second), (second, first)):
            if own.resource.id == farm.resource.id and other.wanted:
                text = farm_interfaces.describe(own, other, place)
                yield subject.warning("nlb-interface-taken", text, farm_interfaces.remedy(own, other))


def _one_sided_team(config: Config, resource: Resource) -> Iterator[Problem]:
    """Report a team whose members all hash the same way, so that a reply may reach another host than its request."""
    members = team_members(config, resource)
    directions = {member.private.get("ReverseHash") == 1 for member in members}
    if len(members) > 1 and len(directions) == 1:
        yield about_resource(config, resource, _AREA).warning(
            "nlb-team-one-sided",
            f"All members of the team of {resource.name!r} have the same ReverseHash, so replies reach other hosts",
            "Set ReverseHash=1 on the side of the servers, and 0 on the side of the clients.",
        )


def _mismatches(config: Config, farm: Farm) -> Iterator[Problem]:
    """Report mismatches between hosts and nodes, and problems with the resources that rules follow."""
    resource, properties = farm.resource, farm.properties
    subject, name, possible = about_resource(config, resource, _AREA), resource.name, resource.possible_owners
    for host in properties.hosts:
        node = config.node_named(host.node)
        if node is None:
            text = f"{host.node} is a host, but not a node of this cluster"
            remedy = advice("Remove it:", "nlb remove-host", farm=name, node=host.node)
            yield subject.warning("nlb-hosts-mismatch", text, remedy)
        elif possible is not None and node.id not in possible:
            text = f"{host.node} is a host, but not a possible owner of {name!r}"
            remedy = advice("Add it:", "resource add-owner", resource=name, node=host.node)
            yield subject.warning("nlb-hosts-mismatch", text, remedy)
    for node in config.nodes.values():
        if (possible is None or node.id in possible) and properties.host(node.name) is None:
            text = f"{node.name} is a possible owner of {name!r}, but is not in HostParameters"
            remedy = advice("Add it:", "nlb add-host", farm=name, node=node.name)
            yield subject.warning("nlb-hosts-mismatch", text, remedy)
    for node_name in properties.admin_states:
        if properties.host(node_name) is None:
            text = f"HostStates names {node_name!r}, which is not a host, so the entry has no effect"
            yield subject.warning("nlb-hosts-mismatch", text, "Remove the entry.")
    for rule in properties.cluster.rules:
        server = config.resource_named(rule.resource) if rule.resource else None
        if rule.resource and server is None:
            text = f"Port rule '{rule.title}' is bound to the resource {rule.resource!r}, which does not exist"
            remedy = "Create the resource, or change the rule."
            yield subject.warning("nlb-server-missing", f"{text}, so no host accepts its traffic", remedy)
        is_apart = server is not None and server.instance_of is None and server.group != resource.group
        if is_apart and resource.private.get("DrainSeconds"):
            text = f"Port rule '{rule.title}' follows {rule.resource!r}, which is in another group than {name!r}"
            text += ", so it may stop before DrainSeconds have passed"
            yield subject.warning("nlb-server-apart", text, "Put both into one group.")
