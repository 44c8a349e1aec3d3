"""``cluster volume``: create, enlarge and rebuild volumes, and list and discard the data of deleted ones."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.jobs import await_job
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.suggestions import advice
from clussvc.model.user_input import units
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.actions import Action, console_actions
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import GROUP, NODE, Amount, NodePath, Word
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import CommandFailed, Session, WaitState
from clussvc.resources.types.mirror.values import usable_bytes
from clussvc.resources.types.mirror.volume import requests
from clussvc.resources.types.mirror.volume.planning import ends_of, one_volume
from clussvc.resources.types.mirror.volume.template_value import size_mb_of

Row = Mapping[str, Any]
STOP_LIMIT_S: Final = 120.0


class _Size(Amount):
    """A size with a unit, which is converted to MiB."""

    def convert(self, text: str) -> int:
        return size_mb_of(text)


_GROUP: Final = argument("group", GROUP)
_SIZE: Final = argument("size", _Size("size", "MiB"))


@query("volume list")
@argument("group", GROUP, required=False)
def list_(session: Session, group: str | None) -> Screen:
    """List the volumes of one group or of all, with the state of both copies."""
    return _screen(session, session.call(requests.status(group)))


def _screen(session: Session, volumes: Sequence[Row]) -> Screen:
    rows = []
    for volume in volumes:
        size, storage = units.exact(volume["size_mb"], "MiB"), volume["volume_group"] or "file"
        copies = "; ".join(f"{end['node']} {end['status']}" for end in volume["nodes"])
        rows.append([volume["name"], volume["group"], volume["mount_point"], size, storage, volume["state"], copies])
    table = layout.table(["VOLUME", "GROUP", "PATH", "SIZE", "STORAGE", "STATE", "COPIES"], rows, session.paint)
    return Screen(text="\n".join(table) if rows else "There are no volumes.", data=list(volumes))


def _wait(session: Session, name: str, is_done: Callable[[Row], bool]) -> Screen:
    """If the user waits, wait until ``is_done`` holds and both copies are in sync. Then show the volumes."""
    if session.whatif:
        return outcomes.done("")
    volumes = session.call(requests.status(name))

    def poll() -> WaitState:
        volumes[:] = session.call(requests.status(name))
        in_sync = all(end["in_sync"] for volume in volumes for end in volume["nodes"])
        return WaitState.DONE if in_sync and all(map(is_done, volumes)) else WaitState.PENDING

    if not session.waits or any(volume["state"] != "Online" for volume in volumes):
        return _screen(session, volumes)
    progress = session.wait(poll, session.limit_s())
    return outcomes.with_outcome(progress, "The volume has not reached that state yet.", _screen(session, volumes))


@change("volume create")
@_GROUP
@argument("path", NodePath("directory"))
@_SIZE
@option("--volume-group", Word("name"), "The LVM volume group of both nodes. By default, the storage is a file.")
@option("--copy-from", Word("directory"), "Copy this directory into it, and keep it: DIRECTORY or NODE=DIRECTORY.")
@option("--owner", Word("user"), "The user who gets the directory. The default is that of the group's programs.")
@option("--nodes", Word("nodes"), "The nodes to choose from, such as NODE1,NODE3.")
@option("--network", Word("subnet"), "The network of the replication link, such as 10.0.1.0/24.")
@option("--id", Word("id"), "Use the kept data with this id.", "id_")
def create(
    session: Session,
    group: str,
    path: str,
    size: int,
    volume_group: str | None,
    copy_from: str | None,
    owner: str | None,
    nodes: str | None,
    network: str | None,
    id_: str | None,
) -> Screen:
    """Add a directory that is mirrored between two nodes to a group, which is created if it is missing."""
    names = [name.strip() for name in split_list(nodes)] if nodes else []
    session.change(
        requests.create(
            group, path, size, volume_group or "", copy_from or "", owner or "", names, network or "", id_ or ""
        )
    )
    if session.whatif:
        return outcomes.done("")
    session.advise(advice("Bring it online with:", "group start", group=group))
    return _screen(session, session.call(requests.status(group)))


@change("volume resize")
@_GROUP
@_SIZE
def resize(session: Session, group: str, size: int) -> Screen:
    """Enlarge a volume and its file system while the service runs.

    If the group has several volumes, name the resource.
    """
    volume = one_volume(session.cluster, group)
    session.change(requests.resize(volume["name"], size))
    if volume["state"] != "Online" or not all(end["in_sync"] for end in volume["nodes"]):
        session.note("It grows as soon as it is online and both copies are in sync.")
    return _wait(session, volume["name"], lambda row: row["size_bytes"] >= usable_bytes((size - 1) << 20))


@change("volume rebuild")
@_GROUP
@option("--from", NODE, "The node whose copy is given up. By default it is the one that is out of sync.", "old_node")
@option("--to", NODE, "The node that gets the new copy. By default the cluster chooses.", "new_node")
def rebuild(session: Session, group: str, old_node: str | None, new_node: str | None) -> Screen:
    """Copy the volumes of a group to another node, in place of one of their two.

    The old node keeps its data until you discard them. If --to names that same node, they are deleted and copied anew.
    """
    volumes = session.call(requests.status(group))
    old, _ = ends_of(volumes[0], old_node or "")
    if old["node"].casefold() == (new_node or "").casefold():
        _copy_anew(session, volumes, old["node"])
    else:
        session.change(requests.rebuild(group, old["node"], new_node or ""))
    return _wait(session, group, lambda _: True)


def _copy_anew(session: Session, volumes: Sequence[Row], node: str) -> None:
    """Stop the node's replicas, delete their storage, and start them. The command can be repeated at any point."""
    instances = [ends_of(volume, node)[0]["instance"] for volume in volumes]
    if stopped := [volume["name"] for volume in volumes if volume["state"] != "Online"]:
        problem = f"{stopped[0]!r} is not online, so its data would not be copied"
        raise CommandFailed(Win32.INVALID_STATE, f"{problem}. Start the group first.", "not-online")
    text = f"The copy on {node} would be deleted permanently."
    session.accept_risks([Risk.of(RiskKind.LOSES_DATA, "discards-data", text)])
    if session.whatif:
        session.note(text)
        return
    session.change_many([api.group.offline(instance) for instance in instances if instance])

    def poll() -> WaitState:
        ends = [ends_of(one_volume(session.cluster, volume["name"]), node)[0] for volume in volumes]
        return WaitState.PENDING if any(end["in_sync"] or end["role"] for end in ends) else WaitState.DONE

    session.wait(poll, STOP_LIMIT_S)
    for volume in volumes:
        _discard_on(session, volume["id"], node)
    session.change(requests.rebuild(volumes[0]["group"], node, node))
    for volume in volumes:
        replicas = session.call(api.resource.status(volume["replica"]))[0]["group"]
        session.change_many([api.group.clear_failures(replicas), api.group.online(replicas, None)])


def _kept(session: Session, node: str | None) -> list[Row]:
    copies: list[Row] = []
    for row in session.call(api.node.status(node)):
        if row["state"] in ("Up", "Paused"):
            copies += session.call(requests.kept(row["name"]))
        else:
            session.note(f"{row['name']} is down, and may have kept data too.")
    return sorted(copies, key=lambda copy: copy["id"])


@query("volume kept", needs=requests.kept)
def kept(session: Session) -> Screen:
    """List the data that deleted and rebuilt volumes have left on the nodes."""
    copies = _kept(session, None)
    rows = [
        [copy["id"], copy["node"], copy["name"] or "-", units.rounded(copy["size_bytes"], "B"), copy["location"]]
        for copy in copies
    ]
    table = "\n".join(layout.table(["ID", "NODE", "RESOURCE", "SIZE", "STORAGE"], rows, session.paint))
    return Screen(text=table if rows else "There are no kept data of volumes.", data=copies)


@change("volume discard")
@argument("label", Word("id"))
@option("--node", NODE, "Delete only the data on this node.")
def discard(session: Session, label: str, node: str | None) -> Screen:
    """Delete the kept data with this id permanently."""
    nodes = [copy["node"] for copy in _kept(session, node) if copy["id"] == label]
    if not nodes:
        problem = f"There are no kept data {label!r}{f' on {node}' if node else ''}"
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{problem}. 'cluster volume kept' lists them.", "bad-argument")
    text = f"{label} would be deleted permanently on {', '.join(nodes)}."
    if not session.whatif:
        session.accept_risks([Risk.of(RiskKind.LOSES_DATA, "discards-data", text)])
        for holder in nodes:
            _discard_on(session, label, holder)
        text = f"{label} was deleted on {', '.join(nodes)}."
    return Screen(text=printable(text), data={"id": label, "nodes": nodes})


def _discard_on(session: Session, volume_id: str, node: str) -> None:
    await_job(
        session.cluster,
        node,
        "discard",
        lambda job_id: (requests.start_discard(volume_id, node, job_id), api.resource.job(node, job_id)),
    )


console_actions(
    "Volume",
    Action("Show the volumes", "volume list"),
    Action("Enlarge a volume", "volume resize"),
    Action("Add a volume", "volume create", rare=True),
    Action("Rebuild a copy", "volume rebuild", destructive=True),
)
