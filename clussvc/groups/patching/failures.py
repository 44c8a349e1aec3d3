"""The failures that stop a patch run, and the failbacks for which it waits."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from clussvc.groups.planning.failover_policy import better_owners, failback
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.resources.check_policy import is_check
from clussvc.model.config import Config
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.state.constraints.dependencies import is_wanted


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupFailure:
    """The latest failure of one resource on one node. Field names are JSON keys."""

    group: str
    node: str
    at_ms: int
    cause: str
    is_check: bool
    """It is a health check without dependencies, which also fails while its server is starting."""


def latest_failure_ms(config: Config) -> int:
    """Return the time of the latest failure. It separates old failures from new ones without reading a clock."""
    return max((failure.last_ms for resource in config.resources.values() for failure in resource.failures), default=0)


def failures_since(config: Config, since_ms: int) -> Iterator[GroupFailure]:
    """Yield the later failures of resources that should be online, except for checks that pass again."""
    for resource in config.resources.values():
        if not resource.persistent_state or not resource.failures:
            continue
        is_independent = is_check(config, resource) and not resource.depends_on
        for failure in resource.failures:
            if failure.last_ms > since_ms and not (is_independent and failure.ran_again):
                yield GroupFailure(
                    group=config.groups[resource.group].name,
                    node=config.node_name(failure.node),
                    at_ms=failure.last_ms,
                    cause=f"{resource.name}: {cause_of(failure.detail)}",
                    is_check=is_independent,
                )


def may_fail_back(config: Config, node: Node) -> list[Group]:
    """Return the running groups that have failback enabled, and prefer the node to their owner."""
    enabled = (group for group in config.groups.values() if group.auto_failback and group.instance_of is None)
    running = (group for group in enabled if group.owned is not None and is_wanted(config, group))
    return [group for group in running if node.id in better_owners(config, group)]


def failing_back(config: Config, node: Node, now_ms: int, wait_ms: int) -> Iterator[Group]:
    """Yield the groups whose failback to the node is due within that time."""
    groups = may_fail_back(config, node)
    if not groups:
        return
    hosting = Hosting.of(config)
    for group in groups:
        due = failback(config, group, resources=config.resources_of(group.id), hosting=hosting, now_ms=now_ms)
        is_due = due is not None and due.node == node.id and (due.opens_ms or now_ms) <= now_ms + wait_ms
        if is_due:
            yield group
