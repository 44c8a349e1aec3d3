"""``cluster certificate``, ``cluster console`` and ``cluster session``: who may administer the cluster."""

from __future__ import annotations

import getpass
import platform
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CERTIFICATE_FILES, certificate_end, certificate_folder
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.user_input.text import read_text
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import FILE, TEXT, Choice, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session
from clussvc.system.files import write_atomically
from cluster_cli.commands import common
from cluster_cli.output import render

_NAME: Final = argument("name", TEXT)


@change("certificate create", local=True)
@_NAME
@option("--role", Choice("read-only", "operator", "administrator"), "What it allows; read-only by default.")
@option("--directory", FILE, "Where to write it; ~/.config/clussvc/CLUSTER by default, - for standard output.", "given")
def create_certificate(session: Session, name: str, role: str | None, given: str | None) -> Screen:
    """Issue a certificate, and write it to a directory.

    On a terminal or with --wait, the command first waits until the node is a member.
    """
    common.wait_for_membership(session)
    issued = session.call(api.cluster.make_admin_certificate(name, role or "read-only"))
    if given == "-":
        return Screen(text=render.as_json(issued), data=issued)
    directory = save_certificate(issued, given)
    until = certificate_end(directory)
    data = {"folder": str(directory), "cluster": issued["cluster"], "name": name, "until": until}
    text = f"The certificate of '{name}' for cluster '{issued['cluster']}' is in {directory}."
    return Screen(text=f"{text} It is valid until {until}." if until else text, data=data)


@query("certificate list")
@argument("name", TEXT, required=False)
def list_certificates(session: Session, name: str | None) -> Screen:
    """List the issued certificates, or those with one name."""
    issued = session.call(api.upkeep.certificates())
    shown = [one for one in issued if not name or one["name"].casefold() == name.casefold()]
    rows = []
    for certificate in shown:
        row = [certificate["name"], certificate["key"] or "(all others)", certificate["role"], _status(certificate)]
        if session.linux:
            expires_ms = certificate.get("expires_ms")
            row.append(render.utc(expires_ms) if expires_ms else "-")
        rows.append(row)
    table = render.DATED_CERTIFICATES if session.linux else render.CERTIFICATES
    return Screen(text="\n".join(table.lines(rows)), data=shown)


@change("certificate revoke")
@_NAME
@argument("key", TEXT, required=False)
def revoke_certificate(session: Session, name: str, key: str | None) -> Screen:
    """Revoke all certificates with a name, or the one with that key."""
    session.change(api.upkeep.revoke(name, key or ""))
    return outcomes.done("The revocation is in effect.")


@change("certificate rotate-keys")
def rotate_keys(session: Session) -> Screen:
    """Replace the certificate authority and the keys of all nodes, without downtime."""
    reply = session.call(api.upkeep.rotate_keys(session.whatif, session.reason))
    nodes = ", ".join(reply["nodes"])
    lines = [
        *["An earlier key rotation was incomplete; this command completes it."] * reply["unfinished"],
        f"The keys can be rotated on {nodes}. Nothing was changed."
        if session.whatif
        else f"The keys were rotated on {nodes}.",
        f"Certificates that stay valid ('cluster certificate list'): {', '.join(reply['kept']) or 'none'}.",
        "All other certificates and all join tokens become invalid. Make a new backup afterwards.",
    ]
    return outcomes.done("\n".join(lines), reply)


@query("console")
def console_link(session: Session) -> Screen:
    """Print a one-time sign-in link for this node's web console."""
    created = session.call(api.insight.console_link())
    if session.client.cluster_address:
        _, _, port_and_ticket = created["link"].rpartition(":")
        created["link"] = f"https://{_host(session.client.cluster_address)}:{port_and_ticket}"
    session.note(
        f"The link works once, within five minutes. The certificate's SHA-256 fingerprint is {created['fingerprint']}"
    )
    return Screen(text=created["link"], data=created)


@query("session list")
def list_sessions(session: Session) -> Screen:
    """Show who is signed in to the web console, on all nodes."""
    return _sessions(session, "Listing the console sessions:", session.call(api.upkeep.sessions()))


@change("session end", local=True)
@argument("which", Word("id|name"))
def end_session(session: Session, which: str) -> Screen:
    """End a console session, or all sessions and links of a user."""
    ended = session.call(api.upkeep.end_sessions(which, session.reason))
    screen = _sessions(session, "These console sessions were ended:", ended)
    if not ended["sessions"]:
        message = f"There is no console session of {which!r}; 'cluster session list' lists them."
        raise CommandFailed(Win32.NOT_FOUND, message, "not-found")
    return screen


def _sessions(session: Session, title: str, answer: Mapping[str, Any]) -> Screen:
    for node in answer["unreachable"]:
        session.note(f"{node} is unreachable; its sessions are not included.")
    rows = (
        (*(one[key] for key in ("id", "who", "role", "node", "address", "method")), render.utc(one["began_ms"]))
        for one in answer["sessions"]
    )
    return Screen(text=render.titled(title, render.SESSIONS.lines(rows)), data=answer)


def _status(certificate: Mapping[str, object]) -> str:
    """Return the status of a recorded certificate."""
    return "Revoked" if certificate["revoked"] else "Expired" if certificate["expired"] else "Valid"


def save_certificate(issued: Mapping[str, Any], given: str | None) -> Path:
    """Write an issued certificate to the given directory, or to the default one."""
    try:
        directory = Path(given).expanduser() if given else certificate_folder(issued["cluster"])
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        for key, file in CERTIFICATE_FILES.items():
            write_atomically(directory / file, issued[key].encode(), mode=0o600)
    except (OSError, RuntimeError, ClusterError) as problem:
        where = given or "its directory"
        raise CommandFailed(
            Win32.ACCESS_DENIED,
            f"The certificate could not be written to {where}: {error_text(problem)}.",
            "cannot-write",
        ) from problem
    return directory


def update_addresses(session: Session) -> None:
    """Add the addresses of all nodes to the cluster's certificate directory."""
    path = certificate_folder(session.target or "") / CERTIFICATE_FILES["addresses"]
    if session.target and path.is_file():
        known = read_text(path.read_bytes(), path).splitlines()
        now = [
            f"{_host(each['addresses'][0])}:{each['admin_port']}"
            for each in session.call(api.node.status())
            if each["admin_port"]
        ]
        write_atomically(path, "\n".join(dict.fromkeys(known + now)).encode(), mode=0o600)


def _host(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def account() -> str:
    """Return ``user@host`` of the current user, as a name for a certificate."""
    return f"{getpass.getuser()}@{platform.node()}"[:64]
