"""Joins a server to a domain, and makes it leave. The administrator's password exists only in memory."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.jobs import DomainLoginRefused
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.resources.types.shares.domain import dns_tombstone, keytab, membership
from clussvc.resources.types.shares.domain import tools as samba
from clussvc.resources.types.shares.domain.accounts import SIDS
from clussvc.resources.types.shares.domain.controllers import Controller, find_controller, require_same_time
from clussvc.resources.types.shares.domain.membership import Membership
from clussvc.resources.types.shares.values.domains import KEYTAB, DomainSettings, IdMapping, parse_range
from clussvc.system.files import sync_directory

SYSTEM_PYTHON: Final = "/usr/bin/python3"
JOIN_TIMEOUT_S: Final = 120.0
PASSWORD_BYTES_MAX: Final = 127
"""What Samba reads from a password file."""
NOBODY: Final = 65534
_WRONG_PASSWORD: Final = ("preauthentication failed", "not found in kerberos", "logon_failure", "invalid credentials")
_BLOCKED: Final = ("revoked", "expired", "locked")
_SECRETS: Final = ("MACHINE_DOMAIN_INFO", "MACHINE_PASSWORD", "MACHINE_PASSWORD.PREV", "MACHINE_LAST_CHANGE_TIME")


@dataclass(frozen=True, slots=True, kw_only=True)
class Administrator:
    """An account that may add computers to the domain."""

    user: str
    password: str = field(repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """A server's tools, and the writable controller that they use."""

    tools: samba.Tools
    member: Membership
    controller: Controller

    def net(self, *words: str, by: Administrator | None = None) -> FinishedCommand:
        """Run ``net ads`` as the administrator, or else as the computer."""
        login = f"--user={by.user}" if by else "--machine-pass"
        words = ("ads", *words, login, f"--server={self.controller.name}")
        return self.tools.net(*words, password=by.password if by else "", timeout_s=JOIN_TIMEOUT_S)

    def is_trusted(self) -> bool:
        """Return whether the domain accepts the stored machine password."""
        return not self.net("testjoin").status

    def find_account(self, by: Administrator) -> str:
        """Return the distinguished name of the account with the server's name, or "". Raises ClusterError."""
        if len(by.password.encode()) > PASSWORD_BYTES_MAX or not by.password.isprintable():
            problem = (
                f"Samba takes one line of at most {PASSWORD_BYTES_MAX} bytes; check the file, or use another account"
            )
            raise ClusterError("wrong-password", f"the password of {by.user} cannot be used: {problem}")
        done = self.net("search", f"(sAMAccountName={self.member.computer}$)", "distinguishedName", by=by)
        if not done.status:
            return samba.field(done.output, "distinguishedName")
        text = done.output.lower()
        is_blocked = any(word in text for word in _BLOCKED)
        if is_blocked or any(phrase in text for phrase in _WRONG_PASSWORD):
            refusal = DomainLoginRefused(controller=self.controller.name, user=by.user, is_blocked=is_blocked)
            raise ClusterError("wrong-password", refusal)
        raise ClusterError(
            "controller-down",
            f"the login at {self.controller.name} failed ({samba.last_line(done.output)}): check that this node "
            "resolves that name, and reaches its ports 88 and 389",
        )


@contextlib.contextmanager
def connect(state: Path, member: Membership, controllers: Sequence[str], *, writable: bool) -> Iterator[Connection]:
    """Find a controller, which also tells the short name of the domain, and compare clocks. Raises ClusterError."""
    with samba.temporary_tools(state, member, controllers) as tools:
        controller = find_controller(tools, member.domain, controllers, writable=writable)
        require_same_time(tools, controller)
    if controller.name == member.host_name:
        raise _is_a_controller(member)
    member = replace(member, workgroup=controller.workgroup)
    with samba.temporary_tools(state, member, controllers) as tools:
        yield Connection(tools=tools, member=member, controller=controller)


def _is_a_controller(member: Membership) -> ClusterError:
    return ClusterError("name-taken", f"{member.computer} is a domain controller: choose another name with --name")


def planned(state: Path, wanted: DomainSettings, *, remap_ids: bool) -> Membership:
    """Return the membership that a join would create. Raises ClusterError if the disk has one that conflicts."""
    former = membership.load(state)
    if former is not None and former.joined and (former.domain, former.computer) != (wanted.domain, wanted.computer):
        raise ClusterError(
            "already-joined", f"the server is joined as {former.host_name}: run 'cluster file-server leave' first"
        )
    if former is not None and not remap_ids:
        if not wanted.mapping.keeps_ids_of(former.mapping):
            raise ClusterError("id-mapping-changed", membership.mapping_conflict(former.mapping, wanted.mapping))
        if former.domain != wanted.domain:
            raise ClusterError(
                "id-mapping-changed",
                f"the accounts of {wanted.domain} would get the Unix IDs, and so the files, of those of "
                f"{former.domain}: add --remap-ids, and choose an IdRange other than {former.mapping.ids}",
            )
    guess = wanted.domain.partition(".")[0].upper()[:15]
    return Membership(domain=wanted.domain, workgroup=guess, computer=wanted.computer, mapping=wanted.mapping)


def join(
    connection: Connection, state: Path, by: Administrator, *, unit: str, reuse_account: bool, aliases: Sequence[str]
) -> tuple[bool, list[str]]:
    """Create the account unless the server already has a working one, and write the record.

    Return whether the account was kept, and notes.
    """
    member, notes = connection.member, []
    existing = connection.find_account(by)
    is_kept = bool(existing) and connection.is_trusted()
    if is_kept:
        notes.append(f"The server already has the computer account {existing}, and keeps it.")
    else:
        _create_account(connection, by, existing=existing, unit=unit, reuse_account=reuse_account)
        (state / keytab.VERSION_OFFSET).unlink(missing_ok=True)
        (state / SIDS).unlink(missing_ok=True)
        _free_dns_names(connection, by, aliases)
    names = connection.net("search", f"(sAMAccountName={member.computer}$)", "servicePrincipalName", by=by).output
    if (nfs := f"nfs/{member.host_name}") not in names.lower() and connection.net("setspn", "add", nfs, by=by).status:
        notes.append(f"{by.user} may not register {nfs}. Only NFS with Kerberos needs it; add it with setspn.")
    keytab.refresh(connection.tools, state, member, controller=connection.controller.name)
    with (state / "private/secrets.tdb").open("rb") as secrets:
        os.fsync(secrets.fileno())
    sync_directory(state / "private")
    member.save(state)
    return is_kept, notes


def id_conflicts(mapping: IdMapping, etc: Path = samba.ETC) -> Iterator[str]:
    """Yield a note for each range that contains the IDs of this node's local users or groups."""
    lines = [line for file in ("passwd", "group") for line in (etc / file).read_text(errors="replace").splitlines()]
    rows = [row for line in lines if len(row := line.split(":")) > 2 and row[2].isdecimal() and int(row[2]) != NOBODY]
    for ids in filter(None, (mapping.ids, mapping.other_ids)):
        if names := list(dict.fromkeys(row[0] for row in rows if int(row[2]) in parse_range(ids))):
            yield (
                f"The range {ids} contains the IDs of local accounts, such as {', '.join(names[:3])}. A domain account "
                "with the same ID has their rights. Unless you intend that, join again with another range and "
                "--remap-ids before users store files."
            )


def _create_account(
    connection: Connection, by: Administrator, *, existing: str, unit: str, reuse_account: bool
) -> None:
    member = connection.member
    if ",ou=domain controllers," in existing.lower():
        raise _is_a_controller(member)
    if existing and not reuse_account:
        raise ClusterError(
            "name-taken",
            f"the computer account {existing} exists: choose another name with --name. If the account was created "
            "for this server, add --reuse-account; a machine that still uses it is then locked out of the domain",
        )
    place = [f"createcomputer={unit}"] if unit else []
    done = connection.net("join", "--no-dns-updates", f"dnshostname={member.host_name}", *place, by=by)
    if not done.status:
        return
    reason = samba.last_line(done.output).removeprefix("Failed to join domain: ")
    if unit and any(each in reason.lower() for each in ("no such object", "invalid dn")):
        remedy = (
            "give an existing organizational unit, as in --ou Servers/Files or --ou OU=Files,DC=ad,DC=example,DC=com"
        )
    elif any(each in reason.lower() for each in ("access", "privilege", "quota")):
        remedy = "use an account that may add computers, or have the account created and add --reuse-account"
    else:
        remedy = f"check that this node reaches the ports 88, 389, 445 and 464 of {connection.controller.name}"
    raise ClusterError(
        "join-failed", f"{by.user} cannot join {member.computer} to {member.domain} ({reason}): {remedy}"
    )


def _free_dns_names(connection: Connection, by: Administrator, aliases: Sequence[str]) -> None:
    """Try to delete the tombstones that an earlier account has left. If one stays, the Network Name reports it."""
    tools, member = connection.tools, connection.member
    relative = (each.lower().removesuffix(".").removesuffix(f".{member.domain}") for each in aliases)
    names = [member.computer, *(each for each in relative if re.fullmatch(r"[a-z0-9_.-]+", each))]
    words = (str(tools.settings), connection.controller.name, by.user, member.domain, *names)
    tools.run(SYSTEM_PYTHON, "-I", dns_tombstone.__file__, *words, password=by.password)


def delete_account(connection: Connection, by: Administrator) -> str:
    """Delete the computer account if it is still this server's. Return a note if it stays."""
    existing = connection.find_account(by)
    if existing and not connection.is_trusted():
        return f"The computer account {existing} stays, because it no longer has this server's password."
    if existing and (done := connection.net("leave", by=by)).status:
        raise ClusterError(
            "leave-failed",
            f"{by.user} cannot delete {existing} ({samba.last_line(done.output)}): use an account that may, or "
            "leave with --keep-account",
        )
    stays = existing and connection.find_account(by)
    return f"{by.user} may not delete the computer account {existing}, so it was disabled." if stays else ""


def forget(state: Path, member: Membership) -> None:
    """Record that the server has left, and remove its keys."""
    replace(member, joined=False).save(state)
    for name in (KEYTAB, membership.KRB5_CONF, keytab.VERSION_OFFSET, SIDS):
        (state / name).unlink(missing_ok=True)
    if shutil.which("tdbtool"):
        with samba.temporary_tools(state, member, ()) as tools:
            for key in _SECRETS:
                tools.run("tdbtool", str(state / "private/secrets.tdb"), "delete", f"SECRETS/{key}/{member.workgroup}")
