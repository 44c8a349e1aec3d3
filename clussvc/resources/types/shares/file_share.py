"""File Share resource type: an SMB share of a directory, optionally with its subdirectories or as a DFS root.

If the share depends on a File Server, it adds its sections to that server's configuration and reloads it. Files that
clients have open in other shares stay open. Otherwise it uses an :mod:`.implicit_server`.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import with_remedy
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.states import StateChangeReason
from clussvc.plugin.sdk.paths import addresses, on_disk
from clussvc.plugin.sdk.server_checks import missing_directory
from clussvc.plugin.types.base import Resource, ResourceType, text_property, update_warning, values_of
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo, complete_private
from clussvc.resources.types.shares import smb_conf
from clussvc.resources.types.shares.domain import accounts
from clussvc.resources.types.shares.domain.member import require_visible
from clussvc.resources.types.shares.domain.tools import Tools
from clussvc.resources.types.shares.durability import directory_risk
from clussvc.resources.types.shares.file_server import STOP_GRACE_MS, FileServer
from clussvc.resources.types.shares.implicit_server import ServerUser
from clussvc.resources.types.shares.overlaps import cache_conflicts, exposed_secrets
from clussvc.resources.types.shares.smb_options import checks, lines
from clussvc.resources.types.shares.smb_options.changes import (
    local_account_verdicts,
    open_to_guests,
    samba_needs,
    samba_verdicts,
)
from clussvc.resources.types.shares.smb_options.properties import SHARE_PROPERTIES, WRITE_THROUGH, share_problems
from clussvc.resources.types.shares.smb_options.server import RELOAD_TIMEOUT_MS
from clussvc.resources.types.shares.smb_server import (
    PORT,
    STATE_DIRECTORY,
    SmbServer,
    run_control_standalone,
    running_server,
    server_at,
    settle_state,
)
from clussvc.resources.types.shares.state import conflicts
from clussvc.state.hooks.results import HostNeeds, Verdict, Violation
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.storage.mounts import Mount, mount_over

CONTROL_TIMEOUT_MS: Final = 3_000
NAME_TAKEN: Final = "another share has that name"
WARNINGS_MAX: Final = 6
WARNING_LENGTH_MAX: Final = 500
"""Subdirectories that are not shared are listed in several warnings, because the length of one is limited."""
NOT_SHARED: Final = frozenset(("lost+found",))
"""Subdirectories that are never shared, in addition to those whose names begin with a dot."""
GROUP_LEAVES: Final = frozenset(
    (StateChangeReason.MOVE, StateChangeReason.FAILOVER, StateChangeReason.SHUTDOWN, StateChangeReason.RUNDOWN)
)
"""Reasons for which the whole group leaves the node. Shares are then not closed one by one, which would delay it."""
_WINDOWS_GROUPS: Final = ("administrators", "authenticated users", "backup operators", "guests", "power users", "users")


class FileShare(ResourceType):
    """An SMB share. Private properties: those of MSCS, StateFolder, the features of Samba, and Settings."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="File Share",
        description="A directory that is shared over SMB.",
        private=(
            PropertyInfo(
                name="ShareName",
                kind="S",
                required=True,
                doc="The name of the share. A trailing $ hides it.",
                reloadable=False,
            ),
            PropertyInfo(
                name="Path",
                kind="S",
                syntax="path",
                required=True,
                doc="The directory: absolute, or relative to the mount point of the disk on which the share depends.",
                reloadable=False,
            ),
            PropertyInfo(name="Remark", kind="S", default="", doc="A comment that clients show beside the name."),
            PropertyInfo(name="MaxUsers", kind="D", default=0, doc="The maximum number of connections; 0: unlimited."),
            PropertyInfo(
                name="Security",
                kind="M",
                default=(),
                doc="A list of WHO,grant,RIGHT or WHO,deny,F. WHO is a user, a group such as @staff, or "
                "Everyone; RIGHT is F or C to read and write, R to read. If empty, every user can read and "
                "write.",
            ),
            PropertyInfo(
                name="ShareSubDirs",
                kind="D",
                default=0,
                maximum=1,
                doc="1: each subdirectory is also shared under its own name, including those created later.",
            ),
            PropertyInfo(
                name="HideSubDirShares",
                kind="D",
                default=0,
                maximum=1,
                doc="1: the shares of subdirectories get a trailing $, which hides them.",
            ),
            PropertyInfo(
                name="IsDfsRoot",
                kind="D",
                default=0,
                maximum=1,
                doc="1: a DFS root, whose links lead to other servers.",
            ),
            PropertyInfo(
                name="CSCCache",
                kind="D",
                default=0,
                maximum=0x30,
                doc="Offline caching by clients: manual (0), documents (16), programs (32) or none (48).",
                words=(("manual", 0), ("documents", 16), ("programs", 32), ("none", 48)),
            ),
            STATE_DIRECTORY,
            *SHARE_PROPERTIES,
        ),
        version=3,
        fixed_port=445,
        reloadable=True,
    )
    processes_only: ClassVar[bool] = True
    forks_directly: ClassVar[bool] = False
    ready_ignores: ClassVar[frozenset[str]] = frozenset(("ShareName", "Path", "Remark", "MaxUsers"))
    checker_ignores: ClassVar[frozenset[str]] = ready_ignores | {"Security"}

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._path: GuardedPath | None = None
        self._redirection = ""
        """Why the share is closed to clients: a user has replaced its directory by a link to something else."""
        self._given: dict[str, PropertyValue] | None = None
        self._complete: dict[str, PropertyValue] = {}
        self._server: SmbServer | None = None
        self._user: ServerUser | None = None
        """Its use of an implicit server, if it depends on no File Server."""
        self._domain_access: accounts.DomainAccess | None = None
        self._shared_subdirectories: tuple[str, ...] = ()
        """The subdirectories that are shared."""
        self._refused: list[str] = []
        """The reasons why some subdirectories cannot be shared."""
        self._has_unshared = False
        self._logged: frozenset[str] = frozenset()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that every value can be written into smb.conf without changing its meaning."""
        return (*smb_conf.problems(values), *share_problems(values), *FileServer.check(_of_own_server(values)))

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Judge the settings, the addresses, and the accounts in Security."""
        yield from samba_verdicts(change)
        yield from conflicts.address_warnings(change)
        if "Security" in change.changed:
            yield from local_account_verdicts(change)

    @classmethod
    def initial_values(cls, resource: ResourceView) -> Mapping[str, PropertyValue]:
        """Store WriteThrough, so that a new share does not start without the module that it needs for that.

        Pruning also keeps the StateFolder that a start has stored.
        """
        return {"WriteThrough": 1, **conflicts.followed_folder(resource, str(STATE_DIRECTORY.default))}

    @classmethod
    def find_violations(cls, resource: ResourceView) -> Iterator[Violation]:
        """Find guests who can write without a list, overlaps with NFS or secrets, and conflicts at the address."""
        yield from open_to_guests(resource)
        yield from cache_conflicts(resource)
        yield from exposed_secrets(resource)
        yield from conflicts.second_servers(resource)
        yield from conflicts.state_conflicts(resource, str(STATE_DIRECTORY.default))

    @classmethod
    def node_warnings(cls, values: Mapping[str, PropertyValue]) -> Sequence[tuple[str, str]]:
        """Report a share that would start on this node without the module for writing through."""
        caveat = checks.write_through_caveat(values, checks.is_installed)
        return [(f"{caveat}.", f"Set WriteThrough=1, and {checks.modules_remedy()}.")] if caveat else []

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Return Samba's needs."""
        return samba_needs(resource)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that Samba and its modules are installed, and that the users and groups of the access list exist."""
        unknown = _unknown_accounts(values, in_domain=None)
        return (*FileServer.ready(_of_own_server(values)), *checks.missing_modules(values), *unknown)

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Run ``testparm``. For a running share also check its directory, its users and that its name is unique."""
        name, path = str(values.get("ShareName") or ""), str(values.get("Path") or "")
        directory = trial.path_on_disk(path)
        if reason := smb_conf.problem_with_path(str(directory or "")):
            return [f"Path is {str(directory)!r}: {reason}"]
        server = next((each.properties for each in trial.providers("File Server")), {})
        state = trial.path_on_disk(str(server.get("StateFolder") or STATE_DIRECTORY.default)) if server else None
        if problems := checks.conflicts_with_server(values, server) or accounts.check_change(values, trial, state):
            return problems
        has_new_list = server.get("Domain") and "security" in map(str.casefold, trial.changed)
        if has_new_list and (unknown := accounts.invisible_accounts(values)):
            return [f"Security: {each}" for each in unknown]
        if directory is not None and trial.online and (reason := GuardedPath(directory).redirection()):
            return [f"Path: {reason}"]
        if WRITE_THROUGH.name in trial.changed and (caveat := checks.write_through_caveat(values, checks.is_installed)):
            return [f"WriteThrough: {caveat}; {checks.modules_remedy()}"]
        if trial.online:
            problems = [
                *checks.obstacles(lines.with_server(values, server), directory),
                *missing_directory(trial, "Path", path),
                *(f"Security: {each}" for each in _unknown_accounts(values, in_domain=bool(server.get("Domain")))),
            ]
            if problems := problems or _name_conflict(trial, name, directory):
                return problems
        checks.remark_on_modules(values, trial)
        settings = smb_conf.global_section("check", ["127.0.0.1"], PORT, str(trial.folder), str(trial.folder))
        further = lines.share_lines(values, server, checks.is_installed)
        return checks.run_testparm(trial, settings + smb_conf.section(name, str(directory or "/"), values, further))

    def online(self) -> None:
        """Add the share to its server. Without a File Server, the first share at an address starts one."""
        self.stop_during_start = "offline"
        self._directory()  # A missing disk is reported before a missing address.
        server = server_at(self.resource)
        settle_state(self.resource)
        with server.shares.starting(self.resource.id):
            self._start(server)
        self._reload_server(server)
        self._warn_of_redirection()

    def _start(self, server: SmbServer) -> None:
        directory, unknown = self._directory(), _unknown_accounts(self._values(), in_domain=self._in_domain())
        self._check_redirection()
        if not self._has_directory() and not self._was_served():
            raise ClusterError("folder-not-found", f"there is no directory {directory}: create it, or correct Path")
        if reason := smb_conf.problem_with_path(str(directory)):  # The path now includes the mount point.
            raise ClusterError("bad-property", f"Path is {str(directory)!r}: {reason}")
        if unknown:
            raise ClusterError("user-not-found", f"Security: {'; '.join(unknown)}")
        has_file_server = bool(self.resource.providers("File Server"))
        if has_file_server and not server.exists:
            raise ClusterError("no-file-server", "its File Server does not run on this node", retryable=True)
        self._check_features(server)
        if self._in_domain():
            require_visible(Tools(server.directory), directory)
            self._domain_access = accounts.DomainAccess(self.resource, Tools(server.directory), server.shares.state)
        # If this monitor dies, its File Servers are cleaned up with all their shares.
        if not (has_file_server and server.shares.is_run_here):
            self._remember(server)
        self._server = server
        if not has_file_server:
            self._user = ServerUser(self.resource, server)
            self._user.join()
        self._publish()
        with contextlib.suppress(OSError):  # The disk may be full.
            if (marker := self._marker()) is not None and not marker.exists():
                marker.touch()

    def _check_redirection(self) -> bool:
        """Check the links in Path, and return whether the result has changed. Raises ClusterError.

        Like the loss of a directory that was shared, a client's link must not make the group fail over.
        """
        before, self._redirection = self._redirection, self._directory().redirection()
        if self._redirection and not self._was_served():
            raise ClusterError("unsafe-path", f"Path: {self._redirection}")
        return self._redirection != before

    def _warn_of_redirection(self) -> None:
        update_warning(self.resource, "link", self._redirection and f"the share is closed: {self._redirection}")

    def _has_directory(self) -> bool:
        with contextlib.suppress(UnsafePathError):  # The next check reports a link that has just been made.
            return not self._redirection and self._directory().is_dir()
        return False

    def _remember(self, server: SmbServer) -> None:
        self.resource.remember({"folder": str(server.directory), "resource": self.resource.id})

    def _in_domain(self) -> bool:
        return any(each.properties.get("Domain") for each in self.resource.providers("File Server")[:1])

    def _check_features(self, server: SmbServer) -> None:
        is_installed = functools.partial(_is_installed, server)
        values = lines.with_server(self._values(), server.shares.options())
        if obstacles := checks.obstacles(values, self._directory(), is_installed):
            raise ClusterError("not-ready", "; ".join(obstacles))
        if caveat := checks.write_through_caveat(values, is_installed):
            self.resource.log_warning(f"{caveat}: {checks.modules_remedy()}")
        mount = _mount_of(server, self._directory()) if lines.writes_through(values) else None
        update_warning(self.resource, "durability", directory_risk(mount, is_cluster_disk=self._is_on_disk()))

    def _is_on_disk(self) -> bool:
        directory = self._directory()
        return any(directory.is_relative_to(point) for point in self.resource.mount_points)

    def _was_served(self) -> bool:
        marker = self._marker()
        return marker is not None and marker.exists()

    def _marker(self) -> Path | None:
        """Return the marker file that records that the directory has been shared; None if it is not on the group's
        disk.

        A user of a parent share can rename or delete such a directory. It would be missing on every other node too, so
        its loss must not make the group fail over, now or at the next start.
        """
        directory, servers = self._directory(), self.resource.providers("File Server")
        if not self._is_on_disk():
            return None
        state = (servers[0] if servers else self.resource).properties.get("StateFolder") or STATE_DIRECTORY.default
        return on_disk(self.resource, str(state)) / f"served-{hashlib.sha256(bytes(directory)).hexdigest()[:16]}"

    def offline(self) -> None:
        """Remove the share. Clients of other shares are not affected."""
        self._stop(self.resource.stop_left_ms(STOP_GRACE_MS))

    def terminate(self) -> None:
        """Remove the share without a grace period."""
        self._stop(0)

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply all changes online, except those of the name and the paths."""
        if FileShare.info.needing_restart(changed):
            return False
        # The same change may have given the server its Domain, which a running share does not see yet.
        if unknown := _unknown_accounts(self._values(), in_domain=self._in_domain() or None):
            raise ClusterError("user-not-found", f"Security: {'; '.join(unknown)}")
        if (server := self._server) is None:
            raise ClusterError("not-permitted", "it is being stopped")
        self._check_features(server)
        self._publish()
        self._reload_server(server)
        return True

    def looks_alive(self) -> bool:
        """Check that the share and its directory exist, and share new subdirectories."""
        server = self._server
        if server is None or not server.shares.has(self.resource.id):
            return False
        links_changed = self._check_redirection()
        if self._redirection or self._has_directory():
            self.resource.clear_warning("folder")
        elif self._was_served():
            self.resource.raise_warning(
                "folder", f"the directory {self._directory()} is gone; restore it, or change Path"
            )
        else:
            self.resource.log_error(f"the directory {self._directory()} is gone")
            return False
        accounts_changed = self._resolve_accounts(thorough=False)
        if links_changed or accounts_changed or self._subdirectories() != self._shared_subdirectories:
            self._publish()
        self._reload_server(server)
        self._warn_of_redirection()
        self._warn_of_unshared(server)
        self._warn_of_other_resources(server)
        return True

    def _resolve_accounts(self, *, thorough: bool) -> bool:
        return self._domain_access is not None and self._domain_access.refresh(self._values(), thorough=thorough)

    def _warn_of_other_resources(self, server: SmbServer) -> None:
        values = self._values()
        found = [
            *checks.conflicts_with_server(values, server.shares.options()),
            *checks.mixed_mac_shares(server.shares.without("fruit") if values.get("MacClients") else ()),
        ]
        update_warning(self.resource, "features", "; ".join(found))

    def _warn_of_unshared(self, server: SmbServer) -> None:
        displaced = server.shares.displaced(self.resource.id) if self._shared_subdirectories else {}
        clashes = [
            f"the directory for {name!r} is not shared: {NAME_TAKEN} ({holder}), so rename one of the two"
            for name, holder in displaced.items()
        ]
        had_unshared, self._has_unshared = self._has_unshared, bool(clashes or self._refused)
        if not (had_unshared or self._has_unshared):
            return
        logged, self._logged = self._logged, frozenset()
        for key, problems in (("refused-subfolders", self._refused), ("displaced-subfolders", clashes)):
            texts, rest = _as_warnings(problems)
            self._logged |= frozenset(rest)
            for problem in rest:
                if problem not in logged:
                    self.resource.log_warning(problem)
            for index in range(WARNINGS_MAX):
                update_warning(self.resource, f"{key}-{index + 1}", texts[index] if index < len(texts) else "")

    def client_endpoint(self) -> tuple[str, int]:
        """Return where clients connect."""
        return addresses(self.resource)[0], PORT

    def is_alive(self) -> bool:
        """Check that the directory is readable and that the share's own server replies. A File Server checks itself."""
        with contextlib.suppress(FileNotFoundError, NotADirectoryError, UnsafePathError):  # looks_alive handles these.
            self._directory().iterdir()
        if self._resolve_accounts(thorough=True):
            self._publish()
        return self.looks_alive() and (self._user is None or self._user.check_server())

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Remove the share from a server that still runs, or remove the run directory of one that does not."""
        server = SmbServer(GuardedPath(record["folder"]))
        server.remove()
        server.remove_shares(record["resource"], run_control_standalone)

    def _stop(self, grace_ms: int) -> None:
        server, self._server = self._server, None
        if self._user is not None and (unused := self._user.leave(is_terminating=not grace_ms)) is not None:
            unused.stop(self.resource, grace_ms)
        elif server is not None and not self.resource.suspended and self.resource.reason not in GROUP_LEAVES:
            with contextlib.suppress(OSError):
                self._remember(server)  # ``clean`` repeats a removal that fails.
            server.remove_shares(self.resource.id, self._run_control)
        self.resource.forget()

    def _publish(self) -> None:
        server = self._server
        if server is None:
            raise ClusterError("not-permitted", "it is being stopped")
        values, directory = self._values(), self._directory()
        names = self._subdirectories()
        sections = {str(values["ShareName"]): directory}
        own, self._refused = str(values["ShareName"]).casefold(), []
        for name in names:
            shown = f"{name}$" if values.get("HideSubDirShares") else name
            reason = smb_conf.problem_with_name(shown) or smb_conf.problem_with_path(str(directory / name))
            if reason or shown.casefold() == own:
                # A warning's text collapses repeated spaces, and would then name another directory.
                quoted = repr(name).replace("  ", r"\x20\x20")
                self._refused.append(f"the directory {quoted} is not shared: {reason or NAME_TAKEN}")
            else:
                sections[shown] = directory / name
        further = lines.share_lines(values, server.shares.options(), functools.partial(_is_installed, server))
        if self._redirection:
            further = [*further, "available = no"]
        access = values if self._domain_access is None else self._domain_access.translate(values)
        written = {name: smb_conf.section(name, str(path), access, further) for name, path in sections.items()}
        try:
            server.shares.publish(self.resource.id, written)
            self._shared_subdirectories = names
        finally:
            if self._server is None:
                # The resource was terminated meanwhile, perhaps before the share was added.
                server.remove_shares(self.resource.id, run_control_standalone)

    def _reload_server(self, server: SmbServer) -> None:
        run_control = functools.partial(self.resource.run, limit_ms=RELOAD_TIMEOUT_MS)
        server.shares.reload_if_due(lambda: server.reload(run_control))

    def _subdirectories(self) -> tuple[str, ...]:
        if not (self.resource.properties.get("ShareSubDirs") and self._has_directory()):
            return ()
        snapshots = lines.snapshot_directory(self._values(), self._server.shares.options() if self._server else {})
        return tuple(sorted(name for name in _directories_in(self._directory()) if name != snapshots))

    def _directory(self) -> GuardedPath:
        self._path = self._path or on_disk(self.resource, text_property(self.resource, "Path"))
        return self._path

    def _values(self) -> dict[str, PropertyValue]:
        given = values_of(self.resource)
        if given != self._given:
            self._complete = complete_private(self.info, given)
            self._given = given
        return self._complete

    def _run_control(self, argv: Sequence[str]) -> object:
        return self.resource.run(argv, limit_ms=CONTROL_TIMEOUT_MS)


def _is_installed(server: SmbServer, module: str) -> bool:
    return server.shares.once(("module", module), lambda: checks.is_installed(module))


def _mount_of(server: SmbServer, directory: Path) -> Mount | None:
    try:
        return server.shares.once(("mount", directory.stat().st_dev), lambda: mount_over(str(directory)))
    except OSError:
        return mount_over(str(directory))


def _as_warnings(problems: Sequence[str]) -> tuple[list[str], Sequence[str]]:
    """Pack the problems into warning texts without splitting any. Return the texts and the problems that did
    not fit.
    """
    texts: list[str] = []
    for index, problem in enumerate(problems):
        if texts and len(texts[-1]) + len(problem) < WARNING_LENGTH_MAX:
            texts[-1] += f"; {problem}"
        elif len(texts) < WARNINGS_MAX - 1:
            texts.append(problem)
        else:
            rest = problems[index:]
            return [*texts, f"{len(rest)} more directories are not shared; the service log names them"], rest
    return texts, ()


def _of_own_server(values: Mapping[str, PropertyValue]) -> dict[str, PropertyValue]:
    """Return the properties of the server that a share runs when it depends on no File Server."""
    return {name: value for name, value in values.items() if name == STATE_DIRECTORY.name}


def _name_conflict(trial: Trial, name: str, directory: Path | None) -> list[str]:
    """Report a running share that is renamed to the name of another. It would fail at its next start."""
    for provider in trial.providers("File Server")[:1] if "ShareName" in trial.changed else ():
        server = running_server(trial, provider.properties.get("StateFolder"))
        found = server.shares.configured().get(name.casefold()) if server is not None else None
        # A section with the same directory is this share's own.
        if found is not None and f" path = {directory}\n" not in found:
            return [f"ShareName: the server already has a share {name!r}; choose another name"]
    return []


def _directories_in(directory: GuardedPath) -> Iterator[str]:
    with directory.pinned() as pinned, os.scandir(pinned) as found:  # unguarded: a pinned directory
        for each in found:
            # A symbolic link, which users can make, could lead anywhere on the node.
            if each.is_dir(follow_symlinks=False) and not each.name.startswith(".") and each.name not in NOT_SHARED:
                yield each.name


def _unknown_accounts(values: Mapping[str, PropertyValue], *, in_domain: bool | None) -> tuple[str, ...]:
    """Report the accounts that the node lacks. It does not know those of a server's domain.

    ``in_domain`` is None if the share's server is not known.
    """
    access = smb_conf.access_of(values)
    users, groups = (
        [who for who in those if not (in_domain is not False and accounts.is_domain_account(who))]
        for those in (access.users, access.groups)
    )
    if in_domain and (invisible := tuple(accounts.invisible_accounts(values))):
        return invisible
    problems = []
    for user in users:
        for problem in missing(users=[user]):
            problems.append(_with_group_hint(problem, user))
    return (*problems, *missing(groups=groups))


def _with_group_hint(problem: str, user: str) -> str:
    if not missing(groups=[user]):
        return with_remedy(problem, f": for the group of that name, write @{user}")
    if user.casefold() in _WINDOWS_GROUPS:
        return with_remedy(problem, ": the built-in groups of Windows do not exist here, so name a group as @GROUP")
    return problem
