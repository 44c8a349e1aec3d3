"""The jobs behind ``cluster file-server``. Each runs in its own process, on the node that has the server's disk."""

from __future__ import annotations

import contextlib
import fcntl
import functools
import os
import re
import stat
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Self

from clussvc.model.errors import ClusterError
from clussvc.plugin.jobs import Job, job
from clussvc.plugin.sdk.paths import require_root_only
from clussvc.resources.types.shares.domain import joining, keytab, membership
from clussvc.resources.types.shares.domain.accounts import invisible_accounts
from clussvc.resources.types.shares.domain.controllers import find_controller, require_free_name
from clussvc.resources.types.shares.domain.membership import Membership
from clussvc.resources.types.shares.domain.supervisor import check_trust, rejected
from clussvc.resources.types.shares.domain.tools import Tools, last_line, missing_packages, temporary_tools
from clussvc.resources.types.shares.smb_conf import problem_with_path
from clussvc.resources.types.shares.smb_server import SOCKET_PATH_MAX, create_state
from clussvc.resources.types.shares.values import domains
from clussvc.system.files import locked_directory
from clussvc.system.guarded import GuardedPath

Result = dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class Candidate(Job):
    """A node that may have to run the File Server."""

    access_lists: Sequence[tuple[str, ...]]


@dataclass(frozen=True, kw_only=True)
class Server(Job):
    """The File Server on which a job works."""

    aliases: Sequence[str] = ()
    """The aliases of its Network Names."""

    @classmethod
    def of(cls, request: Mapping[str, Any], progress: Callable[[str], None]) -> Self:
        """Take the fields from a request, and enter the server's disk. Raises ClusterError."""
        server = super().of(request, progress)
        if not server.state.is_absolute():
            raise ClusterError("no-provider", "the server depends on no disk: add that dependency, or set StateFolder")
        if server.mount_point:
            # A process in the directory is killed when the disk is released, so no job outlasts the ownership.
            with GuardedPath(server.mount_point).pinned() as pinned:
                os.chdir(pinned)  # unguarded: a pinned directory
            if not os.path.ismount("."):  # unguarded: the same directory
                raise ClusterError(
                    "not-online", f"{server.mount_point} is not mounted: start the disk, and repeat this"
                )
        return server

    @property
    def state(self) -> GuardedPath:
        """The StateFolder."""
        return GuardedPath(os.path.normpath(os.path.join(self.mount_point, str(self.values["StateFolder"]))))

    @property
    def settings(self) -> domains.DomainSettings:
        """The properties that concern the domain."""
        return domains.settings_of(self.values)

    def member(self) -> Membership:
        """Return the membership. Raises ClusterError(``not-joined``)."""
        record = membership.load(self.state)
        if record is None or not record.joined:
            raise ClusterError("not-joined", "the server has not joined a domain: run 'cluster file-server join'")
        return record

    def running_tools(self) -> Tools:
        """Return the tools that use the server's winbindd. Raises ClusterError."""
        self.member()
        require_root_only("StateFolder", self.state)
        tools = Tools((self.state / "smb.conf").resolve().parent)
        if not tools.private.exists():
            remedy = "start it with 'cluster resource start', or restart it if it is online"
            raise ClusterError("not-online", f"the server is not running as a domain member: {remedy}")
        return tools


_on_owner = functools.partial(job, limit_s=0, context=Server)


@job(context=Candidate)
def check(node: Candidate) -> Result:
    """Return the ``problems`` that keep the node from running a domain member."""
    unknown = [account for listed in node.access_lists for account in invisible_accounts({"Security": listed})]
    return {"problems": [*missing_packages(), *(f"Security: {account}" for account in unknown)]}


@contextlib.contextmanager
def _exclusively(state: GuardedPath) -> Iterator[None]:
    require_root_only("StateFolder", state)
    with contextlib.ExitStack() as stack:
        (state / "jobs").mkdir(0o700, exist_ok=True)
        try:
            stack.enter_context(locked_directory(state / "jobs", fcntl.LOCK_EX | fcntl.LOCK_NB))
        except BlockingIOError:
            raise ClusterError("job-running", "another command is changing the membership: repeat this later") from None
        yield


@_on_owner(name="join")
def _join(
    server: Server,
    user: str,
    password: str,
    unit: str,
    reuse_account: bool,
    remap_ids: bool,
    addresses: Sequence[str] | None = None,
) -> Result:
    """Join the domain. ``addresses`` are those that the server will register in the DNS, if it does."""
    state, wanted = server.state, server.settings
    if problems := [*domains.problems(server.values), *missing_packages()]:
        raise ClusterError("bad-property", "; ".join(problems))
    if len(os.fsencode(f"{state}/state/winbindd_privileged/pipe")) > SOCKET_PATH_MAX or problem_with_path(str(state)):
        raise ClusterError(
            "bad-state-folder", f"Samba cannot create its sockets in {state}: choose a shorter, plain path"
        )
    create_state(state)
    with _exclusively(state):
        plan = joining.planned(state, wanted, remap_ids=remap_ids)
        with joining.connect(state, plan, wanted.controllers, writable=True) as connection:
            if problems := list(membership.overriding_settings(server.values, connection.member.workgroup)):
                raise ClusterError("bad-property", "; ".join(problems))
            by, before = joining.Administrator(user=user, password=password), membership.load(state)
            if addresses is not None and not connection.find_account(by):
                require_free_name(connection.controller, connection.member.host_name, addresses)
            connection.member.write_krb5_conf(state, wanted.controllers)
            is_kept, notes = joining.join(
                connection, state, by, unit=unit, reuse_account=reuse_account, aliases=server.aliases
            )
    notes += joining.id_conflicts(wanted.mapping)
    return {
        **_described(connection.member),
        "controller": connection.controller.name,
        "controller_address": connection.controller.address,
        "keytab": str(state / domains.KEYTAB),
        "unchanged": is_kept and before == connection.member,
        "notes": notes,
    }


@_on_owner(name="login")
def _check_login(server: Server, user: str, password: str) -> Result:
    with joining.connect(server.state, server.member(), server.settings.controllers, writable=True) as connection:
        return {"account": connection.find_account(joining.Administrator(user=user, password=password))}


@_on_owner(name="leave")
def _leave(server: Server, user: str, password: str) -> Result:
    record = membership.load(server.state)
    if record is None or not record.joined:
        return {"notes": []}
    note = f"The computer account {record.computer}$ stays in {record.domain}; delete it there."
    with _exclusively(server.state):
        if user:
            with joining.connect(server.state, record, server.settings.controllers, writable=True) as connection:
                note = joining.delete_account(connection, joining.Administrator(user=user, password=password))
        joining.forget(server.state, record)
    return {"notes": [note] if note else []}


def _described(member: Membership) -> Result:
    return {
        "domain": member.domain,
        "workgroup": member.workgroup,
        "computer_name": member.computer,
        "host_name": member.host_name,
        "id_mapping": member.mapping.backend,
        "id_range": member.mapping.ids,
        "other_id_range": member.mapping.other_ids,
    }


@_on_owner(name="record")
def _record(server: Server) -> Result:
    record = membership.load(server.state)
    return {**_described(record), "joined": record.joined} if record else {"joined": False}


@_on_owner(name="status")
def _status(server: Server) -> Result:
    member, controllers = server.member(), server.settings.controllers
    result = {**_described(member), "controller": "", "password_changed": "", "problem": "", "code": ""}
    try:
        with temporary_tools(server.state, member, controllers) as tools:
            result["password_changed"] = keytab.read_secrets(tools).changed_at
        with joining.connect(server.state, member, controllers, writable=False) as connection:
            result["controller"] = connection.controller.name
            if not connection.is_trusted():
                raise rejected(member, connection.controller)
    except ClusterError as error:
        result |= {"problem": error.message, "code": error.code}
    return result


@_on_owner(name="password")
def _change_password(server: Server) -> Result:
    tools, member = server.running_tools(), server.member()
    with _exclusively(server.state):
        controller = find_controller(tools, member.domain, server.settings.controllers, writable=True)
        check_trust(tools, member, controller)
        before = keytab.read_secrets(tools)
        done = tools.run("wbinfo", "--change-secret", timeout_s=joining.JOIN_TIMEOUT_S)
        after = keytab.refresh(tools, server.state, member, controller=controller.name)
    if done.status or after.changes == before.changes:
        raise ClusterError(
            "change-failed",
            f"the machine password was not changed ({last_line(done.output)}): check the domain's policy",
        )
    return {"password_changed": after.changed_at}


def _name_of_id(tools: Tools, number: str) -> str:
    """Return the domain account that has a Unix ID. Raises ClusterError."""
    for kind in ("uid", "gid"):
        sid = tools.run("wbinfo", f"--{kind}-to-sid={number}").output
        done = tools.run("wbinfo", f"--sid-to-name={sid}") if sid.startswith("S-1-5-") else None
        if done is not None and not done.status:
            return done.output.rpartition(" ")[0]
    remedy = "check the number, and the domain with 'cluster file-server status'"
    raise ClusterError("user-not-found", f"no domain account with the Unix ID {number} was found: {remedy}")


@_on_owner(name="id")
def _identify(server: Server, account: str) -> Result:
    tools, member = server.running_tools(), server.member()
    name = _name_of_id(tools, account) if account.isdecimal() else account.removeprefix("@")
    name = name if "\\" in name else f"{member.workgroup}\\{name}"
    found = re.match(r"(S-1-[\d-]+) (\w+)", tools.run("wbinfo", f"--name-to-sid={name}").output)
    if found is None:
        check_trust(tools, member, find_controller(tools, member.domain, server.settings.controllers))
        raise ClusterError("user-not-found", f"the domain has no account {name}: write {member.workgroup}\\NAME")
    is_user = found[2] in ("SID_USER", "SID_COMPUTER")
    number = tools.run("wbinfo", f"--sid-to-{'uid' if is_user else 'gid'}={found[1]}").output
    if not number.isdecimal():
        attribute = f"give it a {'uidNumber' if is_user else 'gidNumber'} in that range"
        remedy = attribute if member.mapping.backend == "ad" else "raise the end of IdRange, and restart the server"
        raise ClusterError("no-unix-id", f"{name} has no Unix ID in the range {member.mapping.ids}: {remedy}")
    return {"account": name, "kind": "user" if is_user else "group", "sid": found[1], "id": int(number)}


def _lets_replace_entries(kind: str, mode: int | None) -> bool:
    """Return whether a user as the owner, or this mode, lets others replace what root has in a directory."""
    is_shared = mode is not None and mode & (stat.S_IWGRP | stat.S_IWOTH) and not mode & stat.S_ISVTX
    return kind == "user" or bool(is_shared)


@_on_owner(name="chown")
def _chown(server: Server, account: str, directory: str, mode: int | None, create: bool) -> Result:
    found, root = _identify(server, account), GuardedPath(server.mount_point or "/")
    path = GuardedPath(os.path.normpath(root / directory))
    if not server.mount_point or not path.is_relative_to(root):
        raise ClusterError("bad-argument", f"{path} is not on the server's disk: choose a directory there")
    if path.is_relative_to(server.state):
        raise ClusterError("bad-argument", f"{path} holds the server's passwords and keys: choose another directory")
    if server.state.is_relative_to(path) and _lets_replace_entries(found["kind"], mode):
        raise ClusterError(
            "bad-argument", f"{account} could replace {server.state} in {path}: choose a directory beside it"
        )
    with contextlib.ExitStack() as stack:
        # unguarded: a pinned directory
        handle = os.open(stack.enter_context(root.pinned()), os.O_RDONLY | os.O_DIRECTORY)
        stack.callback(os.close, handle)
        try:
            for name in path.relative_to(root).parts:
                if create:
                    with contextlib.suppress(FileExistsError):
                        os.mkdir(name, 0o755, dir_fd=handle)  # unguarded: one name, by descriptor
                # unguarded: no link is followed, because a user's could lead anywhere on the node
                handle = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=handle)
                stack.callback(os.close, handle)
        except FileNotFoundError:
            raise ClusterError("folder-not-found", f"there is no directory {path}: add --create") from None
        except NotADirectoryError:
            raise ClusterError("bad-argument", f"{path} leads through a file or a link: give a directory") from None
        os.fchown(handle, *((found["id"], -1) if found["kind"] == "user" else (-1, found["id"])))
        if mode is not None:
            os.fchmod(handle, mode)
        os.fsync(handle)
    return {**found, "directory": str(path)}
