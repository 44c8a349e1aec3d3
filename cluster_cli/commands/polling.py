"""Progress of an operation derived from status tables, for nodes of earlier releases that lack ``Cluster.progress``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from clussvc import api
from clussvc.model.user_input.phrases import abbreviated
from cluster_cli.session import Session, WaitState

Poll = Callable[[], tuple[WaitState, str]]


def make_poll(session: Session, operation: str, about: str | Sequence[str]) -> Poll:
    """Return a function that polls one or several objects, and explains why the operation is not done."""
    kind, wanted = operation.split()
    if not isinstance(about, str):
        return lambda: _groups(session, about, wanted)
    if operation == "node drain":
        return lambda: (WaitState.DONE, "")  # A release without ``Cluster.progress`` has no drains.
    if kind == "resource":
        return lambda: _resource(session, about, wanted.capitalize())
    return lambda: _node(session, about) if kind == "node" else _group(session, about, wanted)


def _node(session: Session, name: str) -> tuple[WaitState, str]:
    node = session.call(api.node.status(name))[0]
    return (WaitState.DONE if node["state"] == "Down" else WaitState.PENDING), f"Node '{name}' is {node['state']}."


def _resource(session: Session, name: str, wanted: str) -> tuple[WaitState, str]:
    resource = session.call(api.resource.status(name))[0]
    state, detail = resource["state"], f" ({resource['detail']})" if resource["detail"] else ""
    sentence = f"Resource '{resource['name']}' on {resource['node']} is {state}{detail}."
    if state == wanted:
        return WaitState.DONE, sentence
    if state == "Failed" and not resource["moving"]:
        return WaitState.FAILED, sentence
    return WaitState.PENDING, sentence


def _group(session: Session, name: str, wanted: str) -> tuple[WaitState, str]:
    group = session.call(api.group.status(name))[0]
    return _progress(group, wanted), _failures(session, group) if group["failed"] else _sentence(group, wanted)


def _groups(session: Session, names: Sequence[str], wanted: str) -> tuple[WaitState, str]:
    groups = [group for group in session.call(api.group.status()) if group["name"] in {*names}]
    found = [_progress(group, wanted) for group in groups]
    open_ = [group["name"] for group, one in zip(groups, found, strict=True) if one is not WaitState.DONE]
    progress = next((one for one in (WaitState.PENDING, WaitState.FAILED) if one in found), WaitState.DONE)
    return progress, describe_pending(wanted, open_, len(groups))


def describe_pending(wanted: str, open_: Sequence[str], count: int) -> str:
    """Describe which of several groups have not reached the requested state."""
    is_, has = ("is", "has") if len(open_) == 1 else ("are", "have")
    state = f"{has} not moved" if wanted == "move" else f"{is_} not {wanted}"
    return f"{len(open_)} of {count} groups {state} yet: {abbreviated(open_, 5)}."


def _progress(group: Mapping[str, Any], wanted: str) -> WaitState:
    """Return DONE once the group is offline, or has stopped moving with all its wanted resources online."""
    if wanted == "offline":
        return WaitState.DONE if group["state"] == "Offline" else WaitState.PENDING
    if group["moving"] or group["pending"]:
        return WaitState.PENDING
    if group["failed"]:
        return WaitState.FAILED
    if group["halted"] or group["online"] >= group["wanted"]:
        return WaitState.DONE
    return WaitState.PENDING


def _failures(session: Session, group: Mapping[str, Any]) -> str:
    """Describe which resources of the group failed, and why."""
    shown = session.call(api.resource.status())
    reason = {row["name"]: row["detail"] for one in shown for row in (one, *one["instances"])}
    failed = [f"{name} ({reason[name]})" if reason.get(name) else name for name in group["failed"]]
    return f"Group '{group['name']}' on {group['node']} has failed resources: {', '.join(failed)}."


def _sentence(group: Mapping[str, Any], wanted: str) -> str:
    if group["moving"]:
        target = f" to {group['moving_to']}" if group["moving_to"] else ""
        return f"Group '{group['name']}' is still moving{target} ({group['because'] or 'waiting for its owner'})."
    doing = "stopping" if wanted == "offline" else "starting"
    return f"Group '{group['name']}' on {group['node']} has not finished {doing}."
