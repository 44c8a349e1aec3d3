"""Optional duties, such as backups or schedules, for which a node lacks a program or a time zone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from clussvc.diagnostics.rules.subjects import of_node, of_resource
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.objects.nodes import Node, UnmetDuty
from clussvc.model.problems import Level, Problem


def duty_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report what each node lacks, with the package that has it."""
    config = snapshot.config
    for node in config.nodes.values():
        for lack in _unmet_on(snapshot, node) if node.up else ():
            resource = config.resources.get(lack.resource) if lack.resource else None
            if lack.resource and resource is None:
                continue
            problem = of_node(node.name) if resource is None else of_resource(config, resource)
            owner = "" if resource is None else f" of {resource.name}"
            yield problem(
                code="duty-unmet",
                level=Level.WARNING,
                area="groups",
                node=node.name,
                summary=f"{node.name} has no {lack.what} for the {lack.duty}{owner}",
                cause=lack.consequence,
                next_step=f"On {node.name}, {lack.remedy}.",
            )


def _unmet_on(snapshot: Snapshot, node: Node) -> Sequence[UnmetDuty]:
    answer = snapshot.probes.ready.get(node.name, {}).get("unmet")
    if answer is None:
        return node.unmet_duties
    return [UnmetDuty(**{**fields, "programs": tuple(fields["programs"])}) for fields in answer]
