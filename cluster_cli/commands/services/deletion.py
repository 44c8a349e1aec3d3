"""``cluster group delete``: deletes a group together with its resources."""

from __future__ import annotations

from clussvc import api
from clussvc.operations.deletion_order import dependents_first, require_no_dependents
from cluster_cli import commands
from cluster_cli.commands import common
from cluster_cli.output.render import Screen
from cluster_cli.session import Session


def delete_with_resources(session: Session, name: str) -> Screen:
    """Delete the resources and the group in one change. A parallel group needs an operation."""
    group = common.single(session.call(api.group.status(name)))
    name = group["name"]
    if session.has_impact:
        require_no_dependents(session.cluster, name)
    resources = dependents_first(session.cluster, name)
    in_two_steps = bool(resources and group["instances"])
    changes = [api.resource.delete(resource) for resource in resources]
    changes += [] if in_two_steps else [api.group.delete(name)]
    replicas = session.call(api.group.health(name))["replica_group"] if session.has_impact else ""
    if not session.whatif:
        session.assess(changes)
    session.progress(f"Deleting resource group '{name}'...")
    if in_two_steps and not session.whatif:
        commands.operation.complete(session, api.group.delete_with_resources(name))
    else:
        session.change_many(changes)
    if replicas:
        session.note(f"The replicas remain until you also delete group '{replicas}'.")
    if in_two_steps and session.whatif:
        session.note(f"Group '{name}' itself would be deleted once its instances have stopped.")
    members = f" with its resources: {', '.join(resources)}" if resources else ""
    return Screen(text=f"Deleted group '{name}'{members}.", data={"group": name, "resources": resources})
