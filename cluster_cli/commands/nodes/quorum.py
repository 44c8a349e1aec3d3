"""``cluster quorum``: the kind of quorum, the quorum disk and the witness."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.resources.traits import DISK_KIND
from clussvc.model.user_input import units
from clussvc.model.voting.witness_url import is_store_url
from clussvc.plugin.commands import outcomes, secret_values
from clussvc.plugin.commands.declaration import argument, change, flag, option, query
from clussvc.plugin.commands.kinds import FILE, LOCATION, Amount, Choice, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed, Session, UsageError, WaitState, amount_of
from cluster_cli.commands import common
from cluster_cli.commands.nodes import recovery
from cluster_cli.commands.nodes.cluster import describe_timing
from cluster_cli.output import render, tables

CHANGE_S: Final = 120.0
"""How long a command waits by default for a new quorum to take effect."""
KINDS: Final = {
    **dict.fromkeys(("majority", "mns", "majority node set"), "majority node set"),
    **dict.fromkeys(("local", "local quorum"), "local quorum"),
    **dict.fromkeys(("disk", "quorum disk", DISK_KIND.casefold()), "quorum disk"),
}
"""Accepted names of quorum types. Any other word is the path or URL of a quorum disk."""


@query("quorum show")
def show(session: Session) -> Screen:
    """Show the kind of quorum, the votes and the timing."""
    screen = changed(session)
    if not session.linux or session.json:
        return screen
    timing = describe_timing(session.call(api.cluster.status()))
    return replace(screen, text=f"{screen.text}\n\nTiming: {timing}")


@change("quorum set")
@argument("kind", Choice("majority", "local", "disk"), required=False)
@option("--path", LOCATION, "The quorum disk: a device, a file on a share, or iscsi://HOST/TARGET/LUN.")
@option("--path-file", FILE, "Read the path from this file, because it contains a password.")
@flag("--erase", "Overwrite the data on that disk. The disk of a resource is always refused.")
@option("--max-log-size", Amount("size", "KiB"), "The maximum size of the Raft log on the quorum disk.")
@option("--disk-lease", Word("duration"), "The duration of the disk lease, or auto.")
def set_(
    session: Session,
    kind: str | None,
    path: str | None,
    path_file: str | None,
    max_log_size: int | None,
    disk_lease: str | None,
    erase: bool = False,
) -> Screen:
    """Change the kind of quorum or the quorum disk.

    After a start with --fix-quorum, this forces quorum, which needs --force.
    """
    if not (kind or path or path_file or max_log_size or disk_lease):
        raise UsageError("Give a kind of quorum, or an option to change.")
    if path and path_file:
        raise UsageError("Give either --path or --path-file.")
    path = secret_values.read_secret("path", path_file) if path_file else path
    hold_ms = lease_ms(session.option("disk-lease"), disk_lease or "0")
    choose(session, kind or "", path or "", max_log_size or 0, hold_ms, erase=erase)
    return changed(session, storage=bool(kind or path))


def lease_ms(option_name: str, text: str) -> int:
    """Convert the duration of the disk lease. 0 keeps it, and -1 is automatic."""
    return -1 if text.casefold() == "auto" else amount_of(option_name, text, "ms")


def choose(session: Session, wanted: str, path: str, size_kb: int, hold_ms: int, *, erase: bool) -> None:
    """Change the quorum. ``wanted`` is a kind, or the path of a disk."""
    kind = KINDS.get(wanted.casefold())
    if wanted and kind is None and path:
        raise UsageError(
            f"'{wanted}' is not majority, local or disk; give the disk itself with {session.option('path')}."
        )
    location = path or (wanted if kind is None else "")
    is_new = bool(kind or location) and not session.whatif
    before = session.call(api.cluster.quorum()) if is_new else None
    if before and before.get("read_only_switch") == "fixquorum":
        if kind not in (None, KINDS["disk"]) and (location or size_kb or hold_ms):
            raise UsageError(f"A {kind} has no path, log size or disk lease.")
        node = before["asked_node"]
        if location:
            session.call(api.cluster.check_quorum_disk(location, erase))
        recovery.force_for_repair(session, node)
        session.note(
            f"Quorum was forced, and {node} now runs normally. Keep it up until the other nodes have rejoined."
        )
        if kind == KINDS["local"] and len(session.call(api.node.status())) > 1:
            session.note(
                f"{node} has the only vote, as in a local quorum. The other nodes vote again when they rejoin."
            )
            return
    session.change(api.cluster.set_quorum(kind or "", size_kb, hold_ms, location, erase))
    if is_new:
        _await_change(session)


def _await_change(session: Session) -> None:
    """Wait until the new quorum is in effect, so that the next command finds it."""
    if session.whatif or session.timeout_s == 0:
        return
    notes = [*session.client.notes]
    progress, reason = common.wait_for_outcome(session, "quorum change", (), session.limit_s(CHANGE_S))
    session.client.notes[:] = notes
    if progress is WaitState.DONE:
        return
    message = f"{reason} The change continues; this command has stopped waiting."
    raise CommandFailed(STATUS_PENDING, message, "failed")


@change("quorum set-witness")
@argument("location", LOCATION)
@option("--credential-file", FILE, "Read the credential for a URL from this file; - is standard input.")
def set_witness(session: Session, location: str, credential_file: str | None) -> Screen:
    """Break ties with a witness daemon, object storage or a directory on a share.

    LOCATION is witness://HOST[:PORT], s3://BUCKET?region=REGION, azure://ACCOUNT/CONTAINER, or a directory.
    """
    use_witness(session, location, secret_values.read_secret("credential", credential_file) if credential_file else "")
    return changed(session, witness=True)


@change("quorum set-witness-credential")
@argument("file", FILE)
def set_witness_credential(session: Session, file: str) -> Screen:
    """Replace the witness's credential with the one in a file; - is standard input."""
    return set_witness(session, "", file)


@change("quorum unset-witness")
def unset_witness(session: Session) -> Screen:
    """Remove the witness."""
    return set_witness(session, "none", None)


def use_witness(session: Session, location: str, credential: str) -> None:
    """Set the witness. The location ``none`` removes it, and an empty one keeps it."""
    if credential:
        session.change(api.cluster.set_witness_store(location, credential, session.force))
        return
    try:
        session.change(api.cluster.set_witness("" if location.casefold() == "none" else location, session.force))
    except CommandRefused as refused:
        if refused.report.code != "no-credential":
            raise
        remedy = "--credential-file FILE" if session.linux else "/secretfile:credential=FILE"
        raise CommandFailed(refused.report.status, f"{refused} Add {remedy}.", refused.report.code) from None


@change("quorum renew-log")
def renew_log(session: Session) -> Screen:
    """Start a new Raft log, so that a node that has lost its log can rejoin."""
    session.change(api.cluster.renew_log())
    _await_change(session)
    return outcomes.done("") if session.whatif else changed(session)


def changed(session: Session, *, witness: bool = False, storage: bool = False) -> Screen:
    """Show the quorum, without the nodes' reports that a change of the witness or the storage has outdated."""
    data: dict[str, Any] = {**session.call(api.cluster.quorum())}
    changed_store = witness and is_store_url(data["witness"])
    if changed_store:
        data |= {"seen_by": {data["asked_node"]: None}, "witness_trouble": None}
    elif (witness or storage) and "seen_by" in data:
        # The change itself has already warned about nodes that cannot use the new storage.
        data["seen_by"] = {node: problem for node, problem in data["seen_by"].items() if node == data["asked_node"]}
    return _quorum_screen(session, data, witness_tested=changed_store and not session.force)


def _amount(session: Session, number: int, unit: str, cluster_exe_unit: str) -> str:
    return units.exact(number, unit) if session.linux else f"{number} {cluster_exe_unit}"


def _quorum_screen(session: Session, data: Any, *, witness_tested: bool) -> Screen:
    lines: list[tuple[str, object]] = [("Quorum Resource", data["type"])]
    if data["device"]:
        guard = "persistent reservations" if data["reservations"] else "the on-disk lease"
        if data["type"] != DISK_KIND:
            guard = f"the arbitration of {data['type']}"
        hold_source = "set" if data["hold_is_set"] else "by the timing profile"
        lines += [
            ("Device", data["device"]),
            ("Max Log Size", _amount(session, data["max_log_kb"], "KiB", "KB")),
            ("Guarded by", guard),
            ("Hold", f"{_amount(session, data['hold_ms'], 'ms', 'ms')} ({hold_source})"),
            ("Owner", data["coordinator"] or "(none known)"),
            *(_device_access(data) if data["type"] == DISK_KIND else []),
        ]
    else:
        lines += [
            ("Voting nodes", ", ".join(data["voters"])),
            ("Votes needed", data["votes_needed"]),
            ("Votes held", f"{data['votes_held']} (as seen by the node that you asked)"),
            ("Coordinator", data["coordinator"] or "(none known)"),
        ]
        lines += _tie_breakers(data)
        if witness_tested:
            lines.append(("Witness test", "passed on the running nodes"))
        elif data["witness"]:
            lines += _device_access(data)
    for warning in data.get("warnings", ()):
        session.note(f"{warning}.")
    return Screen(text=tables.titled(session, "Listing the quorum:", "\n".join(render.key_lines(lines))), data=data)


def _tie_breakers(data: Any) -> list[tuple[str, object]]:
    """Return the rows for non-voters, dynamic votes and the witness, if there are any."""
    lines: list[tuple[str, object]] = []
    if data["without_vote"]:
        lines.append(("Without a vote", ", ".join(data["without_vote"])))
    if data["dynamic_votes"]:
        lines.append(("Dynamic votes", "on"))
    if data.get("fencing_tie_breaker"):
        lines.append(("Fencing", data["fencing_tie_breaker"]))
    if data["witness"]:
        lines += [("Witness", data["witness"]), ("Witness state", _witness_state(data))]
    return lines


def _witness_state(data: Any) -> str:
    if data.get("witness_tie") == "lost":
        return f"has decided against {data['asked_node']}"
    if data.get("witness_tie") == "waiting":
        return f"is deciding: {data['asked_node']} waits for its answer"
    if len(data["voters"]) % 2:
        return "not needed with an odd number of votes"
    seen_by = data.get("seen_by", {})
    if failing := [node for node in data["voters"] if seen_by.get(node)]:
        if all(seen_by.get(node) != "" for node in data["voters"]):
            return "cannot break a tie: no voter is known to reach it"
        return f"at risk: {', '.join(failing)} cannot use it"
    return "breaks a tie" if data["witness_open"] else "waits for all voters to confirm the latest change"


def _device_access(data: Any) -> list[tuple[str, object]]:
    """Return whether each node reaches the disk or witness."""
    problems = data["seen_by"]
    return [
        (f"Seen by {node}", "not checked" if problem is None else problem or "reached")
        for node, problem in problems.items()
    ]
