"""Problems of groups that could run, or may have run, on two nodes at once."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.rules.subjects import of_group, of_resource
from clussvc.diagnostics.snapshot import Snapshot, listed_name
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.problems import Health, Problem
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import advice, command
from clussvc.state.instances import possible_nodes
from clussvc.state.nodes.fence_levels import fence_levels
from clussvc.state.resources.unprotected_disks import describe_fence_wait, describe_risk, needs_fence


def overlap_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each possible overlap until an administrator clears it."""
    config = snapshot.config
    for group in config.groups.values():
        if group.overlap:
            yield of_group(config, group)(
                code="possible-overlap",
                summary=f"{group.name} may have run on two nodes at once",
                cause=group.overlap,
                next_step=advice("Check its data, then run:", "group clear-failures", group=listed_name(config, group)),
            )


def unprotected_disk_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the running resources whose failover would wait for a fence that no device can perform."""
    config = snapshot.config
    unfenced = {node for node in config.nodes if not fence_levels(config, node)}
    for resource in config.resources.values() if unfenced else ():
        group = config.groups[resource.group]
        if resource.state is not ResourceState.ONLINE or group.owned not in unfenced:
            continue
        if needs_fence(config, resource) and len(possible_nodes(config, group.id)) > 1:
            owner = config.node_name(group.owned)
            accept = command("resource", "set", resource.name, "FencingRequired=0")
            restart = (
                ""
                if resource.disk_protection or resource.fencing_required == "1"
                else "Move it once, so that it reports. "
            )
            yield of_resource(config, resource)(
                code="disk-unprotected",
                summary=f"{group.name} would not fail over by itself",
                cause=f"{describe_risk(resource)}, and {owner} has no usable fence device",
                next_step=f"{restart}Create or enable a fence device for {owner}, or accept the risk: {accept}",
            )


def fence_wait_problem(config: Config, group: Group) -> Problem | None:
    """Return the problem of a group that waits until its former owner is fenced, or None."""
    cause = describe_fence_wait(config, group)
    if not cause:
        return None
    assert group.owner is not None
    owner = config.nodes[group.owner]
    obstacle = ""
    if owner.fence_failure:
        obstacle = f"; fencing has failed: {owner.fence_failure}"
    elif not owner.fence_pending:
        obstacle = f"; {owner.name} has no usable fence device"
    return of_group(config, group)(
        code="group-awaits-fence",
        health=Health.FAILED if obstacle else Health.UNKNOWN,
        summary=f"{group.name} cannot fail over yet",
        cause=cause + obstacle,
        since_ms=owner.down_ms,
        next_step=advice("Only if that machine is powered off:", "node confirm-down", {"force": True}, node=owner.name),
    )
