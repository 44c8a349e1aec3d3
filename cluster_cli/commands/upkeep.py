"""``/hold``, ``/rotatekeys``, ``/backup``, ``/update`` and ``/outcome``."""

from __future__ import annotations

import base64
import re
from pathlib import Path
from typing import Final

from clussvc.linux.files import write_whole
from clussvc.model.holds import NOT_HELD
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import Invocation

UNIT_S: Final = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}
_SPAN: Final = r"([0-9]{1,6}) ?(s(?:ec|econds?)?|m(?:in|inutes?)?|h(?:ours?)?|d(?:ays?)?) ?"
NOT_FOUND: Final = 1168


def hold(invocation: Invocation, session: Session) -> Screen:
    """Of the object of the command."""
    text = (invocation.argument("hold") or "1h").casefold()
    if not re.fullmatch(f"off|0|(?:{_SPAN})+", text):
        raise Failed(87, f"/hold:{text} is no time such as 30m, 4h or 2d, nor 'off'.", "bad-argument")
    seconds = sum(int(count) * UNIT_S[unit[0]] for count, unit in re.findall(_SPAN, text))
    session.change("Upkeep", "hold", invocation.object, invocation.name or "", seconds)
    not_held = [note for note in session.client.notes if note.endswith(NOT_HELD.rpartition("}")[2])]
    session.client.notes.clear()
    session.call("Cluster", "version")  # Every answer says what is held.
    if not_held:
        return common.done(not_held[0])
    return common.done(
        "Nothing that runs there is restarted or moved by the cluster, not even when its node dies.\n"
        "Commands still act, a node without quorum still ends what it runs, and a silent one is still fenced."
        if seconds
        else "The hold is over. Resources that are unhealthy now count as failed."
    )


def rotate_keys(invocation: Invocation, session: Session) -> Screen:
    """With /whatif every node is asked, and none changes anything."""
    if invocation.argument("changepassword"):
        session.remark("The password is not used: nodes know each other by keys, which they make themselves.")
    said = session.call("Upkeep", "rotate_keys", session.whatif, session.reason)
    nodes = ", ".join(said["nodes"])
    lines = [
        *["An exchange was left unfinished; this is its rest."] * said["unfinished"],
        f"New keys can be given to {nodes}. Nothing was changed." if session.whatif else f"New keys are on {nodes}.",
        f"Certificates that stay valid ('cluster admincert /list'): {', '.join(said['kept']) or 'none'}.",
        "All others end, and so do tokens for joining. Make a new backup afterwards.",
    ]
    return common.done("\n".join(lines), said)


def backup(invocation: Invocation, session: Session) -> Screen:
    """Into a file that nobody else may read, whole or not at all."""
    path, content, size = Path(invocation.argument("backup") or "").expanduser(), b"", 1
    while len(content) < size:
        said = session.call("Upkeep", "backup", len(content))
        if not said["piece"]:
            raise Failed(1726, "The connection was lost during the backup; nothing was written.", "connection-lost")
        content, size = content + base64.b64decode(said["piece"]), said["size"]
    if path.exists() and not path.is_file():
        raise Failed(87, f"{path} is no file; write /backup:FOLDER/cluster.zip.", "bad-argument")
    write_whole(path, content, mode=0o600)
    return common.done(f"The backup is in {path}. It has all keys and passwords: guard it.", {"file": str(path)})


def recover(invocation: Invocation, session: Session) -> Screen:
    """On this machine."""
    named = [f"--cluster={invocation.cluster}"] if invocation.cluster else []
    said = common.service_program(["recover", invocation.argument("recover") or "", *named], quiet=True)
    return common.done("\n".join(said))


def update(invocation: Invocation, session: Session) -> Screen:
    """Changes nothing."""
    said = session.call("Upkeep", "update")
    rows = render.RELEASES.lines(
        (each["name"], each["runs"] or "?", each["installed"] or "?") for each in said["nodes"]
    )
    steps = ["Next:", *(f"  {each}" for each in said["steps"]), "Then ask again: cluster /update"]
    over = ["All nodes run the newest release that any has. An update begins with installing one on a node."]
    return Screen(text="\n".join([*rows, "", *(steps if said["steps"] else over)]), data=said)


def outcome(invocation: Invocation, session: Session) -> Screen:
    """Ends as the command would have whose answer was lost."""
    said = session.call("Upkeep", "outcome", invocation.argument("outcome"))
    if not said["known"]:
        raise Failed(NOT_FOUND, f"It is not among the last {said['among']} things that were decided.", "not-known")
    if refusal := said["refusal"]:
        raise Failed(refusal["status"], refusal["message"], refusal["code"])
    return common.done("The change was made.")
