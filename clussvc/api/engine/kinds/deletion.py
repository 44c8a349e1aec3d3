"""The deletion of a group with its resources, and of an NLB cluster. A parallel group must wait for its instances."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Aborted, Cluster, Failed, Outcome, WaitState
from clussvc.api.engine.deletion_order import dependents_first, require_no_dependents
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.model.security.risks import Risk, RiskKind

INSTANCES_STOP_S: Final = 100.0
"""How long each of the three attempts waits for the instances to stop."""
_REMEDY: Final = "Delete what is left with 'cluster group delete'."


def plan_group(cluster: Planner, name: str) -> Plan:
    """Plan the deletion of a group."""
    group = cluster.call(api.group.status(name))[0]["name"]
    cluster.lock("group", group)
    require_no_dependents(cluster, group)
    resources = dependents_first(cluster, group)
    changes = [api.resource.delete(resource) for resource in resources]
    return Plan(
        description=f"deletion of group '{group}'",
        steps=[(delete_resources, resources), (delete_group, group)],
        risks=cluster.risks_of(changes),
        changes=changes,
    )


def plan_farm(cluster: Planner, name: str, whole_group: bool = False) -> Plan:
    """Plan the deletion of an NLB cluster."""
    doomed = cluster.call(api.nlb.deletion(name, whole_group))
    name, group = doomed["name"], doomed["group"]
    cluster.lock("group", group)
    steps: list[tuple[Action, Any]] = [(stop_farm, doomed["resources"]), (delete_farm, None)]
    if doomed["deletes_group"]:
        require_no_dependents(cluster, group)
        steps.append((delete_group, group))
    return Plan(
        description=f"deletion of NLB cluster '{name}'",
        steps=steps,
        state={"name": name, "group": group},
        risks=[Risk.of(RiskKind.STOPS_SERVICE, "deletes-running", text) for text in _interruptions(cluster, doomed)],
        changes=[api.nlb.delete(name, whole_group)],
    )


def _interruptions(cluster: Planner, doomed: Mapping[str, Any]) -> list[str]:
    """Return what the deletion of a farm would interrupt. A farm that has been drained loses nothing."""
    name = doomed["name"]
    running = [resource for resource in doomed["resources"] if resource != name and not _stopped(cluster, [resource])]
    texts = []
    if doomed["serving"]:
        drain = shlex.join(["nlb", "drainstop", name, "/wait"])
        texts.append(f"{name} is serving clients on {', '.join(doomed['serving'])}; '{drain}' lets them finish first.")
    texts += [f"These resources are running: {', '.join(running)}."] if running else []
    hosts = [] if texts else cluster.call(api.nlb.health(name))[0]["hosts"]
    if any(host["connections"] or host.get("closing") for host in hosts):
        return [f"{name} still has open connections."]
    return texts


def _stopped(cluster: Cluster, resources: Sequence[str]) -> bool:
    rows = [row for name in resources for row in cluster.call(api.resource.status(name))]
    states = {member["state"] for row in rows for member in row["instances"] or [row]}
    return states <= {"Offline", "Failed"}


def stop_farm(run: Run, resources: Sequence[str]) -> None:
    """Take the farm offline, which respects DrainSeconds."""

    def poll() -> Outcome:
        has_stopped = _stopped(run, resources)
        return Outcome(WaitState.DONE if has_stopped else WaitState.PENDING, "Some hosts are draining or stopping.")

    state = run.state
    if "were_started" not in state:
        stop = (
            api.group.offline(state["group"]) if run.arguments["whole_group"] else api.resource.offline(state["name"])
        )
        run.change(stop, were_started=_started(run, state["group"]))
    run.wait(poll)


def _started(run: Run, group: str) -> list[str]:
    """Return the group's resources that are meant to be online, or their instances if not all of them are."""
    names = []
    for row in run.call(api.resource.status()):
        if row["group"] == group:
            members = row["instances"] or [row]
            started = [member["name"] for member in members if member["persistent"]]
            names += [row["name"]] if len(started) == len(members) else started
    return names


def start_farm(run: Run, _: Sequence[str]) -> None:
    """Start again what was stopped."""
    run.change_once("restarted", [api.resource.online(name) for name in run.state.get("were_started", ())])


def delete_farm(run: Run, _: None) -> None:
    """Delete the NLB resource, or all resources of its group."""
    _delete(run, [api.nlb.delete(run.state["name"], run.arguments["whole_group"])])


def delete_resources(run: Run, resources: Sequence[str]) -> None:
    """Delete the resources, which then stop."""
    _delete(run, [api.resource.delete(name) for name in resources])


def _delete(run: Run, changes: Sequence[Change]) -> None:
    try:
        run.change_once("deleted", changes)
    except Failed as failed:
        if run.state.get("deleted"):
            raise
        raise Aborted(failed.status, failed.message, failed.code) from failed


def delete_group(run: Run, group: str) -> None:
    """Delete the empty group once its instances have stopped."""

    def poll() -> Outcome:
        state = WaitState.PENDING if run.call(api.group.status(group))[0]["instances"] else WaitState.DONE
        return Outcome(state, f"The resources of group '{group}' were deleted, but its instances are still stopping.")

    if not run.state.get("group_deleted"):
        waits.require(run.wait(poll, INSTANCES_STOP_S), "", "instances-left")
        run.change(api.group.delete(group), group_deleted=True)


_GROUP_STEPS: Final = (Step(delete_resources, point_of_no_return=_REMEDY), Step(delete_group))
_FARM_STEPS: Final = (Step(stop_farm, start_farm), Step(delete_farm, point_of_no_return=_REMEDY), Step(delete_group))
KINDS: Final = (
    Kind(api.group.delete_with_resources, plan_group, _GROUP_STEPS),
    Kind(api.nlb.stop_and_delete, plan_farm, _FARM_STEPS),
)
