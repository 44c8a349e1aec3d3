"""How far an operation is, worked out from what status tables show: for nodes of an earlier release, which cannot be
asked for it (``Cluster.progress``)."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from cluster_cli.session import Progress, Session

Look = Callable[[], tuple[Progress, str]]


def looking(session: Session, operation: str, about: str | Sequence[str]) -> Look:
    """Looks how far it is with one object or several, with a sentence for the case that it is not done."""
    kind, wanted = operation.split()
    if not isinstance(about, str):
        return lambda: _groups(session, about, wanted)
    if operation == "node drain":
        return lambda: (Progress.DONE, "")  # Who cannot say how far it is has begun none.
    if kind == "resource":
        return lambda: _resource(session, about, wanted.capitalize())
    return lambda: _node(session, about) if kind == "node" else _group(session, about, wanted)


def _node(session: Session, name: str) -> tuple[Progress, str]:
    node = session.call("Node", "status", name)[0]
    return (Progress.DONE if node["state"] == "Down" else Progress.PENDING), f"Node '{name}' is {node['state']}."


def _resource(session: Session, name: str, wanted: str) -> tuple[Progress, str]:
    resource = session.call("Resource", "status", name)[0]
    state, detail = resource["state"], f" ({resource['detail']})" if resource["detail"] else ""
    sentence = f"Resource '{resource['name']}' on {resource['node']} is {state}{detail}."
    if state == wanted:
        return Progress.DONE, sentence
    if state == "Failed" and not resource["moving"]:
        return Progress.FAILED, sentence
    return Progress.PENDING, sentence


def _group(session: Session, name: str, wanted: str) -> tuple[Progress, str]:
    group = session.call("Group", "status", name)[0]
    return _progress(group, wanted), _failures(session, group) if group["failed"] else _sentence(group)


def _groups(session: Session, names: Sequence[str], wanted: str) -> tuple[Progress, str]:
    groups = [group for group in session.call("Group", "status") if group["name"] in {*names}]
    found = [_progress(group, wanted) for group in groups]
    open_ = [group["name"] for group, one in zip(groups, found, strict=True) if one is not Progress.DONE]
    progress = next((one for one in (Progress.PENDING, Progress.FAILED) if one in found), Progress.DONE)
    return progress, several(wanted, open_, len(groups))


def several(wanted: str, open_: Sequence[str], count: int) -> str:
    """That some of several groups are not as they are wanted."""
    return f"{len(open_)} of {count} groups are not {wanted} yet, {', '.join(open_[:5])} among them."


def _progress(group: Mapping[str, Any], wanted: str) -> Progress:
    """Whether everything that is wanted online is, on the node where the group is to be; or everything is offline."""
    if wanted == "offline":
        return Progress.DONE if group["state"] == "Offline" else Progress.PENDING
    if group["moving"] or group["pending"]:
        return Progress.PENDING
    if group["failed"]:
        return Progress.FAILED
    if group["halted"] or group["online"] >= group["wanted"]:
        return Progress.DONE
    return Progress.PENDING


def _failures(session: Session, group: Mapping[str, Any]) -> str:
    """What failed in the group, and why."""
    shown = session.call("Resource", "status")
    why = {row["name"]: row["detail"] for one in shown for row in (one, *one["instances"])}
    failed = [f"{name} ({why[name]})" if why.get(name) else name for name in group["failed"]]
    return f"In group '{group['name']}' on {group['node']} failed: {', '.join(failed)}."


def _sentence(group: Mapping[str, Any]) -> str:
    if group["moving"]:
        target = f" to {group['moving_to']}" if group["moving_to"] else ""
        return f"Group '{group['name']}' is still moving{target} ({group['because'] or 'waiting for its owner'})."
    return f"Group '{group['name']}' on {group['node']} is still {group['state']}."
