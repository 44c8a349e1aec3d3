"""``cluster mirror``: create, show and verify mirrored disks, and replace their disks."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned
from clussvc.model.facts.replicas.mirrors import format_size
from clussvc.model.suggestions import advice
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.actions import Action, console_actions
from clussvc.plugin.commands.declaration import IGNORED, argument, change, flag, option, query
from clussvc.plugin.commands.kinds import (
    GROUP,
    NODE,
    SECONDS,
    Word,
)
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session, WaitState
from clussvc.resources.types.mirror import requests
from clussvc.resources.types.mirror.commands.creation import request_of
from clussvc.resources.types.mirror.operations import creation
from clussvc.resources.types.mirror.values import volume_device

Mirror = Mapping[str, Any]
STATUS_DATA_ERROR: Final = 23


_GROUP: Final = argument("group", GROUP)
_DISK: Final = argument("disk", Word("disk"))
_NETWORK: Final = option("--network", Word("subnet"), "The network of the replication link, such as 10.0.1.0/24.")


@query("mirror list")
@flag("--all", "List all, which is the default.", IGNORED)
def list_(session: Session) -> Screen:
    """List mirrored disks."""
    return show(session, None)


@query("mirror show")
@_GROUP
def show(session: Session, group: str | None) -> Screen:
    """Show both disks of a mirror, and the progress of a resynchronisation or verification."""
    return _wait(session, group, _is_in_sync)


@query("mirror wait")
@_GROUP
@option("--timeout", SECONDS, "Wait at most this long.", "timeout_s")
def wait(session: Session, group: str, timeout_s: int | None) -> Screen:
    """Show the progress of a mirror until it is online and both disks are in sync."""
    session.require_terminal()
    session.waits = True
    session.timeout_s = timeout_s
    return show(session, group)


def _one(session: Session, name: str) -> Mirror:
    found = session.call(requests.status(name))
    if len(found) > 1:
        names = ", ".join(each["name"] for each in found)
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"Group '{name}' has several mirrored disks. Name one of: {names}.", "bad-argument"
        )
    return found[0]


def _is_in_sync(mirror: Mirror) -> bool:
    return mirror["state"] == "Online" and all(each["in_sync"] and each["role"] for each in mirror["nodes"])


def _screen(found: Sequence[Mirror]) -> Screen:
    blocks = []
    for each in found:
        size = f", {format_size(each['size_bytes'])}" if each["size_bytes"] else ""
        lines = [f"{each['name']} in group {each['group']}: {each['state']}{size}, id {each['mirror_id']}"]
        rows = [("NODE", "DISK", "ADDRESS", "ROLE", "IN SYNC", "STATUS")]
        for one in each["nodes"]:
            in_sync = "yes" if one["in_sync"] else "no"
            rows.append((one["node"], one["disk"], one["address"], one["role"] or "-", in_sync, one["status"]))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines += ["  ".join(map(str.ljust, row, widths, strict=True)).rstrip() for row in rows]
        if each["verifying"]:
            lines.append("A verification has been requested and has not finished.")
        elif (differing := each["differing_bytes"]) is not None:
            result = f"{format_size(differing)} that differed" if differing else "no difference"
            lines.append(f"The last verification found {result}.")
        blocks.append("\n".join(lines))
    return Screen(text="\n\n".join(blocks) or "There are no mirrored disks.", data=list(found))


def _wait(session: Session, name: str | None, is_done: Callable[[Mirror], bool]) -> Screen:
    """If the user waits, show the progress until ``is_done`` holds. Then show the mirror."""
    found = session.call(requests.status(name))
    shown: dict[tuple[str, str], str] = {}

    def poll() -> WaitState:
        found[:] = session.call(requests.status(name))
        for each in found:
            for one in each["nodes"]:
                if one["role"] != "owner" and shown.get((each["name"], one["node"])) != one["status"]:
                    shown[each["name"], one["node"]] = one["status"]
                    session.progress(f"The replica on {one['node']} {one['status']}.")
        return WaitState.DONE if all(map(is_done, found)) else WaitState.PENDING

    if not session.waits or session.whatif:
        return _screen(found)
    progress = session.wait(poll, session.limit_s())
    return outcomes.with_outcome(progress, "The mirror has not reached that state yet.", _screen(found))


@change("mirror create")
@_GROUP
@_DISK
@_NETWORK
@option("--mount", Word("directory"), "The mount point. The default is /srv/GROUP.")
@option("--file-system", Word("kind"), "ext4 (the default) or xfs.")
@option("--id", Word("id"), "Use the data on the disks of the former mirror with this id.", "id_")
def create(
    session: Session,
    group: str,
    disk: str,
    network: str | None,
    mount: str | None,
    file_system: str | None,
    id_: str | None,
) -> Screen:
    """Add a mirrored disk to a group, which is created if it is missing.

    DISK is a blank device of both nodes, such as /dev/sdb, or NODE1=/dev/sdb,NODE2=/dev/sdc.
    """
    request = request_of(session, disk, network=network or "", file_system=file_system or "ext4", mirror_id=id_ or "")
    name, changes = creation.add_to_group(session.cluster, request, group, mount or "")
    session.change_many(changes)
    if session.whatif:
        return outcomes.done("")
    session.advise(advice("Bring it online with:", "group start", group=group))
    return _screen(session.call(requests.status(name)))


@change("mirror verify")
@_GROUP
@flag("--repair", "Copy the blocks that differ from the owner to the other node.")
def verify(session: Session, group: str, repair: bool) -> Screen:
    """Compare the two disks block by block while the service runs."""
    mirror = _one(session, group)
    name = mirror["name"]
    if not _is_in_sync(mirror):
        message = f"'{name}' cannot be verified until it is online and in sync. See: cluster mirror list"
        raise CommandFailed(Win32.INVALID_STATE, message, "not-in-sync")
    request = f"{'repair' if repair else 'verify'}-{time.time_ns() // 1_000_000}"
    session.change(api.resource.set_private(name, [assigned("Verify", request)], []))
    screen = _wait(session, name, lambda each: not each["verifying"] and _is_in_sync(each))
    if screen.status or repair or not screen.data[0]["differing_bytes"]:
        return screen
    remedy = f"To copy the owner's data: {shlex.join(['cluster', 'mirror', 'verify', name, '--repair'])}"
    raise CommandFailed(
        STATUS_DATA_ERROR,
        f"The disks of '{name}' differ in {format_size(screen.data[0]['differing_bytes'])}. {remedy}",
        "disks-differ",
    )


@change("mirror replace")
@_GROUP
@argument("node", NODE)
@_DISK
@_NETWORK
def replace_disk(session: Session, group: str, node: str, disk: str, network: str | None) -> Screen:
    """Give a node a new disk, and copy the data to it.

    A node that is not part of the mirror takes the place of the one that is out of sync.
    """
    mirror, node = _one(session, group), outcomes.single(session.call(api.node.status(node)))["name"]
    if mirror["nodes"][0]["disk"] == volume_device(mirror["mirror_id"]):
        rebuild = shlex.join(["cluster", "volume", "rebuild", mirror["group"], "--to", node])
        message = f"{mirror['name']!r} is a volume, whose storage the cluster creates. Use: {rebuild}"
        raise CommandFailed(Win32.INVALID_PARAMETER, message, "bad-argument")
    old = _end_to_replace(mirror, node)
    (kept,) = (each for each in mirror["nodes"] if each is not old)
    is_same_node = old["node"] == node
    (found,) = creation.check_disks(
        session.cluster,
        {node: disk},
        mirror_id=mirror["mirror_id"],
        needed_bytes=mirror["size_bytes"],
        network=network or "",
    )
    # While the disk is not mounted, a blank disk would stay in the set, and the second one could be replaced too.
    may_have_data = old["in_sync"] or (mirror["size_bytes"] and not kept["in_sync"])
    if may_have_data and mirror["state"] != "Online" and not found["has_data"]:
        problem = f"'{mirror['name']}' is not online, so its data would not be copied to {disk}"
        raise CommandFailed(Win32.INVALID_STATE, f"{problem}. Start the group first, on {kept['node']}.", "not-online")
    address = old["address"] if is_same_node and not network else found["address"]
    values = [
        assigned("Disks", [f"{kept['node']}={kept['disk']}", f"{node}={disk}"]),
        assigned("Addresses", [f"{kept['node']}={kept['address']}", f"{node}={address}"]),
    ]
    changes: list[Change] = [api.resource.set_private(mirror["replica"], values, [])]
    changes += creation.owner_changes(session.cluster, (mirror["replica"], mirror["name"]), (node, kept["node"]))
    changes += [api.group.online(old["instance"], None)] if is_same_node and old["instance"] else []
    session.change_many(changes)
    if old["in_sync"] and session.waits and not session.whatif:
        # The old disk counts as in sync until the node has let go of it.
        session.wait(lambda: WaitState.PENDING if _is_in_sync(_one(session, mirror["name"])) else WaitState.DONE, 60)
    return _wait(session, mirror["name"], _is_in_sync)


def _end_to_replace(mirror: Mirror, node: str) -> Mapping[str, Any]:
    """Return the end of the mirror that is given up. Raises CommandFailed if the other end lacks the data."""
    name, ends = mirror["name"], mirror["nodes"]
    own = [each for each in ends if each["node"] == node]
    candidates = own or [each for each in ends if not each["in_sync"]]
    if len(candidates) != 1:
        raise CommandFailed(
            Win32.INVALID_STATE,
            f"{node} is not a node of '{name}', and can only take the place of one that is out of sync. Stop the node "
            "that it is to replace, and repeat the command.",
            "not-in-sync",
        )
    old: Mapping[str, Any] = candidates[0]
    if old["in_sync"] and not all(each["in_sync"] for each in ends):
        problem = f"The disk of {old['node']} is the only one with all data of '{name}'"
        raise CommandFailed(Win32.INVALID_STATE, f"{problem}. Wait until the other one is in sync.", "not-in-sync")
    if old["role"] == "owner":
        move = shlex.join(["cluster", "group", "move", mirror["group"]])
        raise CommandFailed(Win32.INVALID_STATE, f"'{name}' is mounted on {node}. Move it first: {move}", "is-owner")
    return old


console_actions(
    "Mirror",
    Action("Show the disks", "mirror show"),
    Action("Verify the mirror", "mirror verify"),
    Action("Add a mirrored disk", "mirror create", rare=True),
    Action("Replace a disk", "mirror replace", destructive=True),
)
