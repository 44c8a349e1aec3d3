"""The commands that rebuild a replica, and that list and delete kept data."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from clussvc import api
from clussvc.model.operations import Lock
from clussvc.model.user_input import units
from clussvc.plugin.commands import operations
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import GROUP, NODE, TEXT
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin import requests
from clussvc.plugin.replica_admin.commands.replicas import Replicas
from clussvc.plugin.replica_admin.operations.replica_set import failure

KeptSets = Sequence[Mapping[str, Any]]


@change("replica rebuild")
@argument("group", GROUP)
@argument("node", NODE)
def rebuild(session: Session, group: str, node: str) -> Screen:
    """Set the data of a replica aside, and copy them anew from the primary.

    This needs --force, and disk space for a second copy.
    """

    def outcome(row: Mapping[str, Any]) -> Screen:
        data = dict(row["result"])
        return Screen(text=printable(data.pop("summary")), data=data)

    return operations.perform(session, requests.rebuild(group, node), outcome)


@query("replica kept", needs=api.resource.start_job)
@argument("group", GROUP)
def kept(session: Session, group: str) -> Screen:
    """List the data that were set aside on each node."""
    replicas = Replicas(session, group)
    return list_kept(replicas, _sets(replicas))


@change("replica discard")
@argument("group", GROUP)
@argument("label", TEXT)
@option("--node", NODE, "Delete only the data on this node.")
def discard(session: Session, group: str, label: str, node: str | None) -> Screen:
    """Delete kept data permanently."""
    replicas = Replicas(session, group)
    refuse_during_operation(replicas)
    return discard_kept(
        replicas, _sets(replicas), label, node, lambda on: replicas.data_job(on, "discard", label=label)
    )


def _sets(replicas: Replicas) -> KeptSets:
    sets = ({**kept, "node": node} for node in replicas.names("up") for kept in replicas.data_job(node, "inspect_kept"))
    return sorted(sets, key=lambda kept: kept["label"])


def _note_nodes_that_are_down(replicas: Replicas) -> None:
    for node in replicas.nodes:
        if not node["up"]:
            replicas.session.note(f"{node['name']} is down, and may have kept data too.")


def list_kept(replicas: Replicas, sets: KeptSets) -> Screen:
    """Show kept data."""
    _note_nodes_that_are_down(replicas)
    rows = [
        [kept["label"], kept["node"], kept["version"] or "-", units.rounded(kept["size_bytes"], "B"), kept["path"]]
        for kept in sets
    ]
    table = "\n".join(layout.table(["LABEL", "NODE", "VERSION", "SIZE", "DIRECTORY"], rows, replicas.session.paint))
    return Screen(text=table if rows else printable(f"{replicas.group} has no kept data."), data=sets)


def discard_kept(
    replicas: Replicas,
    sets: KeptSets,
    label: str,
    node: str | None,
    delete_on: Callable[[str], object],
    *,
    may_be_last: bool = True,
) -> Screen:
    """Delete the data with this label. The last copy needs a running primary."""
    _note_nodes_that_are_down(replicas)
    holders = [kept["node"] for kept in sets if kept["label"] == label]
    nodes = [holder for holder in holders if not node or holder == replicas.node(node)["name"]]
    if not nodes:
        problem = f"{replicas.group} has no kept data {label!r}{f' on {node}' if node else ''}"
        raise failure(f"{problem}. 'cluster replica kept' lists the labels.", "bad-argument")
    if may_be_last and not replicas.primary_node and nodes == holders:
        problem = f"{replicas.group} has no primary, so {label} may be the last good copy of its data"
        raise failure(f"{problem}. Start the group first.", "last-copy")
    text = f"{label} would be deleted permanently on {', '.join(nodes)}."
    if not replicas.session.whatif:
        for holder in nodes:
            delete_on(holder)
        text = f"{label} was deleted on {', '.join(nodes)}."
    return Screen(text=printable(text), data={"label": label, "nodes": nodes})


def refuse_during_operation(replicas: Replicas) -> None:
    """Fail while an operation may need the kept data."""
    session, lock = replicas.session, str(Lock("group", replicas.group))
    for row in session.call(api.operation.list()):
        if not row["ended"] and lock in row["locks"]:
            problem = f"Operation {row['number']} ({row['description']}) may need the kept data of {replicas.group}"
            raise failure(f"{problem}. Wait for it or cancel it.", "operation-conflict")
