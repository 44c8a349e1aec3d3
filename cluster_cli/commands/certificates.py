"""``cluster admincert``."""

from __future__ import annotations

import contextlib
import getpass
import platform
from collections.abc import Mapping
from pathlib import Path

from clussvc.admin.client import CERTIFICATE_FILES, CommandRefused, certificate_end, certificate_folder
from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError
from clussvc.model.text import read_text
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Progress, Session
from cluster_cli.syntax import Invocation


def run(invocation: Invocation, session: Session) -> Screen:
    """Do what the command says."""
    name, given = invocation.name, invocation.argument("folder")
    if invocation.has("revoke"):
        session.change("Upkeep", "revoke", name, invocation.argument("revoke") or "")
        return common.done("It opens nothing any more.")
    if invocation.has("list"):
        found = [
            each
            for each in session.call("Upkeep", "certificates")
            if not name or each["name"].casefold() == name.casefold()
        ]
        rows = (
            (each["name"], each["key"] or "(all others)", each["role"], "Revoked" if each["revoked"] else "Valid")
            for each in found
        )
        return Screen(text="\n".join(render.CERTIFICATES.lines(rows)), data=found)
    if not name:
        raise Failed(87, "Whose certificate? cluster admincert NAME /role:ROLE [/folder:FOLDER].", "bad-argument")
    if invocation.has("wait"):
        session.wait(lambda: _takes_part(session), common.limit_of(invocation, None))
    made = session.call("Cluster", "make_admin_certificate", name, invocation.argument("role") or "read-only")
    if given == "-":
        return Screen(text=render.as_json(made), data=made)
    folder = keep(made, given)
    until = certificate_end(folder)
    data = {"folder": str(folder), "cluster": made["cluster"], "name": name, "until": until}
    text = f"The certificate of '{name}' for cluster '{made['cluster']}' is in {folder}."
    return Screen(text=f"{text} It is valid until {until}." if until else text, data=data)


def _takes_part(session: Session) -> Progress:
    with contextlib.suppress(ClusterError, CommandRefused):
        if session.call("Node", "local", fresh=True)["state"] in ("Up", "Paused"):
            return Progress.DONE
    return Progress.PENDING


def keep(made: Mapping[str, str], given: str | None) -> Path:
    """Write it into that folder, or into the usual one."""
    try:
        folder = Path(given).expanduser() if given else certificate_folder(made["cluster"])
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for key, file in CERTIFICATE_FILES.items():
            write_whole(folder / file, made[key].encode(), mode=0o600)
    except (OSError, RuntimeError, ClusterError) as problem:
        where = given or "its folder"
        raise Failed(5, f"The certificate could not be written into {where}: {problem}.", "cannot-write") from problem
    return folder


def note_addresses(session: Session) -> None:
    """Let the folder by which this cluster is reached know all its nodes."""
    path = certificate_folder(session.target or "") / CERTIFICATE_FILES["addresses"]
    if session.target and path.is_file():
        known = read_text(path.read_bytes()).splitlines()
        now = [
            f"{_host(each['addresses'][0])}:{each['admin_port']}"
            for each in session.call("Node", "status")
            if each["admin_port"]
        ]
        write_whole(path, "\n".join(dict.fromkeys(known + now)).encode(), mode=0o600)


def _host(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def account() -> str:
    """Who types this, as a name for a certificate."""
    return f"{getpass.getuser()}@{platform.node()}"[:64]
