"""``cluster config adopt``: bring offline groups online on the nodes where their services already run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.arguments import assigned
from clussvc.api.requests import Change
from clussvc.model.resources.probes import TAKEOVER_GUIDE
from cluster_cli.render import Screen
from cluster_cli.session import (
    STATUS_PENDING,
    STATUS_RESOURCE_FAILED,
    CommandFailed,
    Session,
)

WAIT_S: Final = 300.0
_STATUS_INVALID_STATE: Final = 5023
_PROPERTY: Final = "AdoptRunning"
_UNFENCED: Final = (
    "Warning: a failover does not wait for fencing, and clussvc cannot kill a daemon that it did not start. One that "
    "stops slowly can run on two nodes after a network failure. Give every node a fence device, and set "
    "FencingRequired=1."
)


def adopt(session: Session, names: Sequence[str]) -> Screen:
    """Probe all nodes, and take over the running services without restarting them."""
    limit_s = session.limit_s(WAIT_S)
    if limit_s == 0:
        raise CommandFailed(87, "Adoption has several steps and must wait for them; allow it time.", "bad-argument")
    if session.call(api.cluster.version()).get("level", 0) < 2:
        raise CommandFailed(50, "Adoption needs functional level 2; run 'cluster upgrade finish'.", "not-supported")
    found = session.call(api.insight.adoption([*names]))
    if found["problems"]:
        message = "\n".join([*found["problems"], "Nothing was changed."])
        raise CommandFailed(_STATUS_INVALID_STATE, message, "cannot-adopt")
    groups = found["groups"]
    lines = [f"{each['name']} runs on {', '.join(each['nodes'])}." for each in groups]
    lines += [f"{name} is not running, and stays offline." for name in found["stopped"]]
    if groups and not found["waits_for_fencing"]:
        lines.append(_UNFENCED)
    if found["pacemaker"]:
        message = (
            f"Pacemaker is running on {', '.join(found['pacemaker'])}. Before the adoption, put it into maintenance "
            f"mode and then stop it on every node, as described in {TAKEOVER_GUIDE}."
        )
        if not session.whatif:
            raise CommandFailed(_STATUS_INVALID_STATE, f"{message} Nothing was changed.", "cannot-adopt")
        lines.append(message)
    if not groups:
        lines.append("No offline group has running services. Nothing was changed.")
    elif session.whatif:
        _check(session, groups)
        condition = " once Pacemaker is stopped" if found["pacemaker"] else ""
        lines.append(f"These services can be adopted{condition}. Nothing was changed.")
    elif found["unprotected"]:
        message = (
            f"Group {found['unprotected'][0]!r} is not in maintenance mode, so it could move or restart during the "
            "adoption. Run 'cluster maintenance on' first. Nothing was changed."
        )
        raise CommandFailed(_STATUS_INVALID_STATE, message, "cannot-adopt")
    else:
        _take_over(session, groups, limit_s)
        lines.append("The running services were adopted. Check them, then run: cluster maintenance off")
    data = {"groups": {each["name"]: each["nodes"] for each in groups}, "stopped": found["stopped"]}
    data |= {name: found[name] for name in ("pacemaker", "waits_for_fencing")}
    return Screen(text="\n".join(lines), data=data | {"changed": bool(groups) and not session.whatif})


def _starts(groups: Sequence[Mapping[str, Any]]) -> list[Change]:
    adopting = [assigned(_PROPERTY, 1)]
    return [
        *(api.resource.set_private(name, adopting, []) for each in groups for name in each["resources"]),
        *(api.group.online(*start) for each in groups for start in each["starts"].items()),
    ]


def _check(session: Session, groups: Sequence[Mapping[str, Any]]) -> None:
    """Run the checks of the starts. They cannot be judged while an instance has yet to move."""
    if not any(each["moves"] for each in groups):
        session.change_many(_starts(groups))
        session.preview()


def _take_over(session: Session, groups: Sequence[Mapping[str, Any]], limit_s: float | None) -> None:
    if moves := {name: node for each in groups for name, node in each["moves"].items()}:
        session.change_many([api.group.move(*each) for each in moves.items()])
        _wait(session, "group move", [*moves], limit_s, "Nothing was started; repeat the command.")
    session.change_many(_starts(groups))
    session.clear_notes()
    # AdoptRunning must outlast every pending start, which would otherwise stop its service first.
    remedy = f"Stay in maintenance mode until the groups are Online, then set {_PROPERTY}=0 on their resources."
    _wait(session, "group online", [name for each in groups for name in each["starts"]], limit_s, remedy)
    resources = [name for each in groups for name in each["resources"]]
    session.change_many([api.resource.set_private(name, [], [_PROPERTY]) for name in resources])
    session.clear_notes()


def _wait(session: Session, operation: str, names: Sequence[str], limit_s: float | None, remedy: str) -> None:
    ended = session.client.wait_for(operation, *names, limit_s=limit_s)
    if ended["progress"] != "done":
        status = STATUS_RESOURCE_FAILED if ended["progress"] == "failed" else STATUS_PENDING
        raise CommandFailed(status, f"The adoption did not finish: {ended['why'].rstrip('.')}. {remedy}", "not-adopted")
