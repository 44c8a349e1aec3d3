"""Maintenance commands: ``/hold``, ``/rotatekeys``, ``/backup``, ``/recover``, ``/update``, ``/outcome`` and
``/testnotification``.
"""

from __future__ import annotations

import base64
from pathlib import Path
from typing import Final

from clussvc import api
from clussvc.linux.files import write_atomically
from clussvc.model.maintenance_mode import NOT_IN_MAINTENANCE
from clussvc.model.user_input import units
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, amount_of

NOT_FOUND: Final = 1168
NOT_DELIVERED: Final = 31
"""ERROR_GEN_FAILURE."""


def hold(invocation: Invocation, session: Session) -> Screen:
    """Start or end maintenance mode for the command's object."""
    text = (invocation.argument("hold") or "1h").casefold()
    if text not in ("off", "0") and not units.is_duration(text):
        raise CommandFailed(87, f"/hold:{text} must be a duration such as 30m, 4h or 2d, or 'off'.", "bad-argument")
    seconds = 0 if text == "off" else amount_of("hold", text, "s")
    session.change(api.upkeep.hold(invocation.object, invocation.name or "", seconds))
    not_held = [note for note in session.client.notes if note.endswith(NOT_IN_MAINTENANCE.rpartition("}")[2])]
    session.client.notes.clear()
    # Run any query, because its answer carries the notes on what is in maintenance mode.
    session.call(api.cluster.version())
    if not_held:
        return common.done(not_held[0])
    return common.done(
        "Maintenance mode is on: automatic restarts and failovers are off, even if a node fails.\nCommands still "
        "work, a node without quorum still stops its resources, and an unreachable node is still fenced."
        if seconds
        else "Maintenance mode has ended. Resources that are unhealthy now count as failed."
    )


def rotate_keys(invocation: Invocation, session: Session) -> Screen:
    """Rotate the keys. With /whatif, every node is queried but nothing changes."""
    if invocation.argument("changepassword"):
        session.note("The password is not used: nodes authenticate each other with keys that they generate.")
    reply = session.call(api.upkeep.rotate_keys(session.whatif, session.reason))
    nodes = ", ".join(reply["nodes"])
    lines = [
        *["An earlier key rotation was incomplete; this command completes it."] * reply["unfinished"],
        f"The keys can be rotated on {nodes}. Nothing was changed."
        if session.whatif
        else f"The keys were rotated on {nodes}.",
        f"Certificates that stay valid ('cluster admincert /list'): {', '.join(reply['kept']) or 'none'}.",
        "All other certificates and all join tokens become invalid. Make a new backup afterwards.",
    ]
    return common.done("\n".join(lines), reply)


def passphrase_of(invocation: Invocation) -> str | None:
    """Return the passphrase that ``/passphrasefile`` names, or None without that option."""
    from clussvc.setup.passphrase import read_passphrase

    source = invocation.argument("passphrasefile")
    return None if source is None else read_passphrase(source, confirm=invocation.has("backup"))


def backup(invocation: Invocation, session: Session) -> Screen:
    """Write a backup atomically to a file that only its owner can read. The passphrase never leaves this process."""
    passphrase = passphrase_of(invocation)
    path, content, size = Path(invocation.argument("backup") or "").expanduser(), b"", 1
    while len(content) < size:
        reply = session.call(api.upkeep.backup(len(content)))
        if not reply["piece"]:
            raise CommandFailed(
                1726, "The connection was lost during the backup; nothing was written.", "connection-lost"
            )
        content, size = content + base64.b64decode(reply["piece"]), reply["size"]
    if path.exists() and not path.is_file():
        raise CommandFailed(87, f"{path} is not a file; write /backup:DIRECTORY/cluster.zip.", "bad-argument")
    text = f"The backup is in {path}. It contains all keys and passwords, so keep it safe."
    if passphrase is not None:
        from clussvc.setup.backup import encrypt_backup

        _refuse_overwriting(path, invocation.argument("passphrasefile") or "")
        content = encrypt_backup(content, passphrase)
        text = f"The encrypted backup is in {path}. Keep the passphrase outside the cluster; a restore needs it."
    elif path.suffix == ".age":
        session.note(f"{path} is not encrypted, despite its name; add /passphrasefile:FILE to encrypt it.")
    write_atomically(path, content, mode=0o600)
    return common.done(text, {"file": str(path), "encrypted": passphrase is not None})


def _refuse_overwriting(path: Path, source: str) -> None:
    if source != "-" and path.resolve() == Path(source).expanduser().resolve():
        raise CommandFailed(87, f"{path} is the passphrase file; give the backup another name.", "bad-argument")


def recover(invocation: Invocation, session: Session) -> Screen:
    """Recreate a cluster from a backup on this machine (disaster recovery)."""
    named = [f"--cluster={invocation.cluster}"] if invocation.cluster else []
    if source := invocation.argument("passphrasefile"):
        named.append(f"--passphrase-file={source}")
    try:
        reply = common.service_program(["recover", invocation.argument("recover") or "", *named], quiet=True)
    except CommandFailed as failed:
        message = failed.report.message.replace("--passphrase-file FILE", "/passphrasefile:FILE")
        raise CommandFailed(failed.report.status, message, failed.report.code) from failed
    return common.done("\n".join(reply))


def update(invocation: Invocation, session: Session) -> Screen:
    """Show the nodes' releases and the next step of a rolling upgrade. Changes nothing."""
    reply = session.call(api.upkeep.update())
    rows = render.RELEASES.lines(
        (each["name"], each["runs"] or "?", each["installed"] or "?") for each in reply["nodes"]
    )
    steps = ["Next:", *(f"  {each}" for each in reply["steps"]), "Then run this again: cluster /update"]
    over = ["All nodes run the newest installed release. To start a rolling upgrade, install a newer one on a node."]
    return Screen(text="\n".join([*rows, "", *(steps if reply["steps"] else over)]), data=reply)


def testnotification(invocation: Invocation, session: Session) -> Screen:
    """Send a test message through every configured channel, and fail if one of them does."""
    if session.whatif:
        raise CommandFailed(87, "/testnotification does not support /whatif; nothing was sent.", "cannot-suppose")
    if not session.has_impact:
        message = "The answering node runs an earlier release, which cannot send a test notification; upgrade it first."
        raise CommandFailed(50, message, "not-supported")
    reply = session.call(api.upkeep.test_notification())
    lines = [f"Test notification from {reply['node']}:"]
    for each in reply["channels"]:
        lines.append(f"  {each['setting']:<14} {'delivered' if each['delivered'] else 'failed: ' + each['error']}")
    if failed := [each["setting"] for each in reply["channels"] if not each["delivered"]]:
        lines += ["", render.failure(NOT_DELIVERED, f"The test notification failed for {', '.join(failed)}.")]
    return Screen(text="\n".join(lines), data=reply, status=NOT_DELIVERED if failed else 0)


def outcome(invocation: Invocation, session: Session) -> Screen:
    """Look up a change whose answer was lost, and exit as its command would have."""
    reply = session.call(api.upkeep.outcome(invocation.argument("outcome") or ""))
    if not reply["known"]:
        raise CommandFailed(
            NOT_FOUND, f"The request is not among the last {reply['among']} that the cluster decided.", "not-known"
        )
    if refusal := reply["refusal"]:
        raise CommandFailed(refusal["status"], refusal["message"], refusal["code"])
    return common.done("The change was made.")
