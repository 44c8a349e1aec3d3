"""``cluster group /delete /withresources``: deletes a group together with its resources."""

from __future__ import annotations

from graphlib import TopologicalSorter
from typing import Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.requests import Change
from cluster_cli.commands import common
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_PENDING, CommandFailed, Session, WaitState

INSTANCES_STOP_S: Final = 300.0
"""How long the deletion of a parallel group waits for its instances to stop."""


def delete_with_resources(session: Session, name: str) -> Screen:
    """Delete the resources and the group in one change. A parallel group follows once its instances have stopped."""
    group = common.single(session.call(api.group.status(name)))
    name = group["name"]
    if session.has_impact:
        _require_no_dependents(session, name)
    resources = _dependents_first(session, name)
    last = api.group.delete(name)
    changes: list[Change] = [api.resource.delete(each) for each in resources]
    in_two_steps = bool(resources and group["instances"])
    changes += [] if in_two_steps else [last]
    replicas = session.call(api.group.health(name))["replica_group"] if session.has_impact else ""
    if not session.whatif:
        session.assess(changes)
    session.progress(f"Deleting resource group '{name}'...")
    session.change_many(changes)
    if replicas:
        session.note(f"The replicas remain until you also delete group '{replicas}'.")
    if in_two_steps and session.whatif:
        session.note(f"Group '{name}' itself would be deleted once its instances have stopped.")
    elif in_two_steps:
        _wait_for_instances(session, name)
        session.change(last)
    members = f" with its resources: {', '.join(resources)}" if resources else ""
    return Screen(text=f"Deleted group '{name}'{members}.", data={"group": name, "resources": resources})


def _require_no_dependents(session: Session, group: str) -> None:
    """Raise the refusal that the last step would get because another group names this one."""
    try:
        session.call(api.configuration.suppose([api.group.delete(group)]))
    except CommandRefused as refused:
        if refused.report.code == "dependents-exist":
            raise


def _dependents_first(session: Session, group: str) -> list[str]:
    names = [each["name"] for each in session.call(api.resource.status()) if each["group"] == group]
    providers = {name: [each["name"] for each in session.call(api.resource.dependencies(name))] for name in names}
    return [*TopologicalSorter(providers).static_order()][::-1]


def _wait_for_instances(session: Session, name: str) -> None:
    def poll() -> WaitState:
        left = common.single(session.call(api.group.status(name)))["instances"]
        return WaitState.PENDING if left else WaitState.DONE

    if session.wait(poll, INSTANCES_STOP_S) is not WaitState.DONE:
        message = f"The resources of group '{name}' were deleted, but its instances are still stopping."
        raise CommandFailed(STATUS_PENDING, f"{message} Repeat the command to delete the group.", "instances-left")
