"""``cluster mirror``: create, show and verify mirrored disks, and replace their disks."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.arguments import assigned
from clussvc.api.requests import Change
from clussvc.model.resources.mirrors import format_size
from cluster_cli.commands import common
from cluster_cli.commands.mirror import creation
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, WaitState

Mirror = Mapping[str, Any]
STATUS_INVALID_STATE: Final = 5023
STATUS_DATA_ERROR: Final = 23


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    session.require_level_2_release()
    name = invocation.name or ""
    match invocation.action.name:
        case "create":
            return _create(invocation, session, name)
        case "verify":
            return _verify(invocation, session, _one(session, name))
        case "replace":
            return _replace(invocation, session, _one(session, name))
    if invocation.has("wait"):
        return _wait(invocation, session, name, _is_in_sync)
    return _screen(session.call(api.mirror.status(invocation.name)))


def _one(session: Session, name: str) -> Mirror:
    found = session.call(api.mirror.status(name))
    if len(found) > 1:
        names = ", ".join(each["name"] for each in found)
        raise CommandFailed(87, f"Group '{name}' has several mirrored disks. Name one of: {names}.", "bad-argument")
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
            in_sync, status = "yes" if one["in_sync"] else "no", one["status"].removeprefix("is ")
            rows.append((one["node"], one["disk"], one["address"], one["role"] or "-", in_sync, status))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines += ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]
        if each["verifying"]:
            lines.append("A verification has been requested and has not finished.")
        elif (differing := each["differing_bytes"]) is not None:
            result = f"{format_size(differing)} that differed" if differing else "no difference"
            lines.append(f"The last verification found {result}.")
        blocks.append("\n".join(lines))
    return Screen(text="\n\n".join(blocks) or "There are no mirrored disks.", data=list(found))


def _wait(invocation: Invocation, session: Session, name: str, is_done: Callable[[Mirror], bool]) -> Screen:
    """With /wait, show the progress until ``is_done`` holds. Then show the mirror."""
    found = session.call(api.mirror.status(name))
    shown: dict[tuple[str, str], str] = {}

    def poll() -> WaitState:
        found[:] = session.call(api.mirror.status(name))
        for each in found:
            for one in each["nodes"]:
                if one["role"] != "owner" and shown.get((each["name"], one["node"])) != one["status"]:
                    shown[each["name"], one["node"]] = one["status"]
                    session.progress(f"The replica on {one['node']} {one['status']}.")
        return WaitState.DONE if all(map(is_done, found)) else WaitState.PENDING

    if not invocation.has("wait") or session.whatif:
        return _screen(found)
    progress = session.wait(poll, common.wait_timeout(invocation, None))
    return common.with_outcome(progress, "The mirror has not reached that state yet.", _screen(found))


def _create(invocation: Invocation, session: Session, group: str) -> Screen:
    disks = invocation.argument("disk")
    if not disks:
        raise CommandFailed(87, "/create needs /disk:DEVICE, such as /disk:/dev/sdb.", "bad-argument")
    request = creation.MirrorRequest(
        disks=disks,
        network=invocation.argument("network") or "",
        file_system=invocation.argument("filesystem") or "ext4",
        mirror_id=invocation.argument("id") or "",
    )
    exists = any(each["name"].casefold() == group.casefold() for each in session.call(api.group.status()))
    name, mount = creation.disk_name(session, group), invocation.argument("mount") or f"/srv/{group}"
    changes = creation.changes_for(session, request, group=group, name=name, mount=mount)
    session.change_many(changes if exists else [api.group.create(group, None), *changes])
    if session.whatif:
        return common.done("")
    session.advise(f"Bring it online with: cluster group {shlex.quote(group)} /online")
    return _screen(session.call(api.mirror.status(name)))


def _verify(invocation: Invocation, session: Session, mirror: Mirror) -> Screen:
    name, repair = mirror["name"], invocation.has("repair")
    if not _is_in_sync(mirror):
        message = f"'{name}' cannot be verified until it is online and in sync. See: cluster mirror list"
        raise CommandFailed(STATUS_INVALID_STATE, message, "not-in-sync")
    request = f"{'repair' if repair else 'verify'}-{time.time_ns() // 1_000_000}"
    session.change(api.resource.set_private(name, [assigned("Verify", request)], []))
    screen = _wait(invocation, session, name, lambda each: not each["verifying"] and _is_in_sync(each))
    if screen.status or repair or not screen.data[0]["differing_bytes"]:
        return screen
    remedy = f"To copy the owner's data: {shlex.join(['cluster', 'mirror', 'verify', name, '--repair'])}"
    raise CommandFailed(
        STATUS_DATA_ERROR,
        f"The disks of '{name}' differ in {format_size(screen.data[0]['differing_bytes'])}. {remedy}",
        "disks-differ",
    )


def _replace(invocation: Invocation, session: Session, mirror: Mirror) -> Screen:
    """Give a node another disk, or give the place of a lost node to another node."""
    named, disk = invocation.argument("node"), invocation.argument("disk")
    if not named or not disk:
        raise CommandFailed(87, "/replace needs /node:NODE and /disk:DEVICE.", "bad-argument")
    node = common.single(session.call(api.node.status(named)))["name"]
    old = _end_to_replace(mirror, node)
    (kept,) = (each for each in mirror["nodes"] if each is not old)
    is_same_node = old["node"] == node
    network = invocation.argument("network") or ""
    (found,) = creation.check_disks(
        session, {node: disk}, mirror_id=mirror["mirror_id"], needed_bytes=mirror["size_bytes"], network=network
    )
    # While the disk is not mounted, a blank disk would stay in the set, and the second one could be replaced too.
    may_have_data = old["in_sync"] or (mirror["size_bytes"] and not kept["in_sync"])
    if may_have_data and mirror["state"] != "Online" and not found["has_data"]:
        problem = f"'{mirror['name']}' is not online, so its data would not be copied to {disk}"
        raise CommandFailed(STATUS_INVALID_STATE, f"{problem}. Start the group first, on {kept['node']}.", "not-online")
    address = old["address"] if is_same_node and not network else found["address"]
    values = [
        assigned("Disks", [f"{kept['node']}={kept['disk']}", f"{node}={disk}"]),
        assigned("Addresses", [f"{kept['node']}={kept['address']}", f"{node}={address}"]),
    ]
    changes: list[Change] = [api.resource.set_private(mirror["replica"], values, [])]
    for resource in (mirror["replica"], mirror["name"]):
        owners = session.call(api.resource.owners(resource))
        changes += [api.resource.add_owner(resource, node)] if node not in owners else []
        changes += [api.resource.remove_owner(resource, each) for each in owners if each not in (node, kept["node"])]
    changes += [api.group.online(old["instance"], None)] if is_same_node and old["instance"] else []
    session.change_many(changes)
    if old["in_sync"] and invocation.has("wait") and not session.whatif:
        # The old disk counts as in sync until the node has let go of it.
        session.wait(lambda: WaitState.PENDING if _is_in_sync(_one(session, mirror["name"])) else WaitState.DONE, 60)
    return _wait(invocation, session, mirror["name"], _is_in_sync)


def _end_to_replace(mirror: Mirror, node: str) -> Mapping[str, Any]:
    """Return the end of the mirror that is given up. Raises CommandFailed if the other end lacks the data."""
    name, ends = mirror["name"], mirror["nodes"]
    own = [each for each in ends if each["node"] == node]
    candidates = own or [each for each in ends if not each["in_sync"]]
    if len(candidates) != 1:
        raise CommandFailed(
            STATUS_INVALID_STATE,
            f"{node} is not a node of '{name}', and can only take the place of one that is out of sync. Stop the node "
            "that it is to replace, and repeat the command.",
            "not-in-sync",
        )
    old: Mapping[str, Any] = candidates[0]
    if old["in_sync"] and not all(each["in_sync"] for each in ends):
        problem = f"The disk of {old['node']} is the only one with all data of '{name}'"
        raise CommandFailed(STATUS_INVALID_STATE, f"{problem}. Wait until the other one is in sync.", "not-in-sync")
    if old["role"] == "owner":
        move = shlex.join(["cluster", "group", mirror["group"], "/moveto"])
        raise CommandFailed(STATUS_INVALID_STATE, f"'{name}' is mounted on {node}. Move it first: {move}", "is-owner")
    return old
