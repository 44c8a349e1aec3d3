"""``cluster admincert``: issue, list and revoke client certificates."""

from __future__ import annotations

import contextlib
import getpass
import platform
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from clussvc import api
from clussvc.admin.client import CERTIFICATE_FILES, CommandRefused, certificate_end, certificate_folder
from clussvc.linux.files import write_atomically
from clussvc.model.errors import ClusterError
from clussvc.model.user_input.text import read_text
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, WaitState


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    name, given = invocation.name, invocation.argument("folder")
    if invocation.has("revoke"):
        session.change(api.upkeep.revoke(name or "", invocation.argument("revoke") or ""))
        return common.done("The revocation is in effect.")
    if invocation.has("list"):
        found = [
            each
            for each in session.call(api.upkeep.certificates())
            if not name or each["name"].casefold() == name.casefold()
        ]
        rows = ((each["name"], each["key"] or "(all others)", each["role"], _status(each)) for each in found)
        return Screen(text="\n".join(render.CERTIFICATES.lines(rows)), data=found)
    if not name:
        raise CommandFailed(87, "Give a name: cluster admincert NAME /role:ROLE [/folder:DIRECTORY].", "bad-argument")
    if invocation.has("wait"):
        session.wait(lambda: _is_member(session), common.wait_timeout(invocation, None))
    issued = session.call(api.cluster.make_admin_certificate(name, invocation.argument("role") or "read-only"))
    if given == "-":
        return Screen(text=render.as_json(issued), data=issued)
    directory = save_certificate(issued, given)
    until = certificate_end(directory)
    data = {"folder": str(directory), "cluster": issued["cluster"], "name": name, "until": until}
    text = f"The certificate of '{name}' for cluster '{issued['cluster']}' is in {directory}."
    return Screen(text=f"{text} It is valid until {until}." if until else text, data=data)


def _status(certificate: Mapping[str, object]) -> str:
    """Return the status of a recorded certificate. Nodes of earlier releases do not report ``expired``."""
    return "Revoked" if certificate["revoked"] else "Expired" if certificate.get("expired") else "Valid"


def _is_member(session: Session) -> WaitState:
    with contextlib.suppress(ClusterError, CommandRefused):
        if session.call(api.node.local(), fresh=True)["state"] in ("Up", "Paused"):
            return WaitState.DONE
    return WaitState.PENDING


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
            5, f"The certificate could not be written to {where}: {problem}.", "cannot-write"
        ) from problem
    return directory


def update_addresses(session: Session) -> None:
    """Add the addresses of all nodes to the cluster's certificate directory."""
    path = certificate_folder(session.target or "") / CERTIFICATE_FILES["addresses"]
    if session.target and path.is_file():
        known = read_text(path.read_bytes()).splitlines()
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
