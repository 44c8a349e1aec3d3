"""The nodes that may be unable to run a group: those whose readiness check fails, and those on which it has failed."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.failures import failed_operation, naming_node, root_cause


def unready_nodes(config: Config, resources: Iterable[Resource]) -> dict[NodeId, str]:
    """Return the nodes that are not ready for these resources, each with the reason.

    A report may be minutes old, so such a node is only the last choice and is not excluded.
    """
    reporting = [node for node in config.nodes.values() if node.unready]
    if not reporting:
        return {}
    needed = list(resources)
    found: dict[NodeId, str] = {}
    for node in reporting:
        for resource in needed:
            reason = node.unready.get(resource.id)
            if reason is not None:
                reason = naming_node(reason, node.name).rstrip(".")
                found[node.id] = f"{node.name} is not ready for {resource.name}: {reason}"
                break
    return found


def unresolved_failures(
    config: Config, resources: Iterable[Resource], now_ms: int, *, starts_only: bool = False
) -> dict[NodeId, str]:
    """Return the nodes on which one of the resources has failed and has not run since, each with the cause.

    Once the resource runs elsewhere, a failure counts for its RestartPeriod, as in status. Placement does not avoid
    these nodes.
    """
    return {
        failure.node: _describe_failure(each.name, config.node_name(failure.node), failure.detail)
        for each in resources
        for failure in each.failures
        if not failure.ran_again and failure.node in config.nodes
        if not failure.recovered or now_ms - failure.last_ms < each.restart_period_ms
        if not starts_only or failed_operation(failure.detail) == "start"
    }


def _describe_failure(resource: str, node: str, detail: str) -> str:
    return f"{resource} has failed on {node} ({naming_node(root_cause(detail), node)})"
