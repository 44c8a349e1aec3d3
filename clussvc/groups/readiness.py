"""The nodes that may be unable to run a group: those whose readiness check fails, and those on which it has failed."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.config import Config
from clussvc.model.facts.resources.failures import FailedOnNode, FailedOperation, cause_of, failure_in
from clussvc.model.facts.resources.readiness import NodeNotReady
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource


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
                found[node.id] = NodeNotReady(node=node.name, resource=resource.name, problem=reason)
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
        if not starts_only or failure_in(failure.detail).operation is FailedOperation.START
    }


def _describe_failure(resource: str, node: str, detail: str) -> str:
    return FailedOnNode(resource=resource, node=node, cause=cause_of(detail))
