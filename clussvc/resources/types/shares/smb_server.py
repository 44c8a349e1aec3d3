"""Samba server (smbd) of one virtual name on this node, shared by a File Server and its File Shares.

One resource starts and stops the server, and others add and remove their shares. They may run in different monitors, so
they share a directory on the node that is named after the address::

    smb-192.0.2.10/global       the settings with which the server was started
    smb-192.0.2.10/options      the File Server's features and Settings that are in effect
    smb-192.0.2.10/shares/ID    the shares of one resource
    smb-192.0.2.10/holders      the directory that has each share name
    smb-192.0.2.10/implicit     only without a File Server: what shares must agree on; empty unless smbd is ready
    smb-192.0.2.10/domain/      the private files of a domain member (:mod:`.domain.tools`)
    smb-192.0.2.10/smb.conf     the settings and the shares, replaced atomically

Data that must move with the group (passwords, the server's identity, its log) are in the *state directory* on the disk.
It also has a link to ``smb.conf`` for administrators: ``smbpasswd -c /srv/data/.samba/smb.conf``.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import secrets
import signal
import struct
import subprocess
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.plugin.sdk.paths import addresses, create_root_only, link_from_disk, node_run_directory, on_disk
from clussvc.plugin.sdk.sockets.listening import require_free
from clussvc.plugin.sdk.sockets.tcp_check import first_reply
from clussvc.plugin.types.base import Process, Resource, text_property
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.shares import preload
from clussvc.resources.types.shares.domain.member import Member, member_of
from clussvc.resources.types.shares.domain.tools import linked_run_directory
from clussvc.resources.types.shares.smb_conf import global_section, problem_with_path
from clussvc.resources.types.shares.smb_options import lock_directory
from clussvc.resources.types.shares.smb_options.identity import keep_sid, last_name
from clussvc.resources.types.shares.smb_options.properties import Values
from clussvc.resources.types.shares.smb_shares import setting, table_of
from clussvc.resources.types.shares.state.choice import samba_accounts, settle_state_folder
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.files import read_or_empty
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import detect
from clussvc.system.process.tree import started_at

PORT: Final = 445
PROGRAMS: Final = ("smbd", "smbcontrol")
STATE_DIRECTORY: Final = PropertyInfo(
    name="StateFolder",
    kind="S",
    syntax="path",
    default=".samba",
    doc="The directory for passwords and the server's identity. It must move with the group, so keep it on the "
    "group's disk.",
    reloadable=False,
)
IMPLICIT: Final = "implicit"
SOCKET_PATH_MAX: Final = 107
POLL_INTERVAL_MS: Final = 20
REMEDY: Final = (
    f"install the package {detect().package_hint('samba')}, and stop any other SMB server at that address; for the "
    f"node's own, run 'systemctl disable --now {detect().unit('smbd')}'"
)
REPLY_TIMEOUT_S: Final = 2.0
CONTROL_TIMEOUT_S: Final = 3.0

RunControl = Callable[[Sequence[str]], object]
"""A function that runs a command to completion."""


class SmbServer:
    """A Samba server, identified by its run directory."""

    def __init__(self, directory: Path) -> None:
        # unguarded: the run directory is root's own, and hundreds of shares use it at each failover
        self.directory = Path(directory)
        self.settings = self.directory / "smb.conf"
        self.shares = table_of(self.directory)
        self._claim = -1
        """Descriptor that locks the directory. The resource that runs the server holds it until it stops or its monitor
        dies.
        """
        self._process: Process | None = None
        self.member: Member | None = None
        """For the resource that runs a joined server: its membership."""

    @property
    def exists(self) -> bool:
        """Whether the server was started and has not been stopped."""
        return self.settings.exists()

    @property
    def runs(self) -> bool:
        """Whether the main process is alive."""
        try:
            return started_at(int((self.directory / "smbd.pid").read_text())) is not None
        except FileNotFoundError, ValueError:
            return False

    # --- for the resource that runs it --------------------------------------------------------------------------------

    def claim(self) -> bool:
        """Reserve the run directory. Return False if another resource has it."""
        with contextlib.suppress(FileExistsError):
            self.directory.mkdir(mode=0o755)
        return self._is_claimed()

    def start(self, resource: Resource, options: Values | None = None) -> None:
        """Start the server for a resource, and wait until it replies. Only a File Server has ``options``."""
        where = addresses(resource)
        if not self.claim():
            raise ClusterError(
                "port-taken",
                f"another resource runs the server at {where[0]}: make all shares there depend on one File Server",
            )
        taken = missing(programs=PROGRAMS, ports=(PORT,), address=where[0])
        if taken:
            raise ClusterError("not-ready", f"{'; '.join(taken)} ({where[0]}): {REMEDY}")
        require_free(PORT, where[1:], REMEDY)
        state = state_of(resource)
        if options is not None:
            (self.directory / IMPLICIT).unlink(missing_ok=True)
        self._make_directories(state)
        names = resource.providers("Network Name")
        self.member = member = None if options is None else member_of(resource, state, self.directory)
        # Any of its shares may be the one that starts an implicit server.
        own_name = last_name(state) or resource.name if options is None else resource.name
        name = member.record.computer if member else str(names[0].Name) if names else own_name
        role, locks = member.smb_lines if member else (), lock_directory.create(self.directory)
        head = global_section(name, where, PORT, str(state), str(self.directory), role, locks=str(locks))
        (self.directory / "global").write_text(head)
        self.shares.is_run_here = True
        self.shares.set_options(options or {})
        link_from_disk(resource, state / "smb.conf", self.settings)
        keep_sid(resource, self.settings, state, setting(self.settings.read_text(), "netbios name"))
        # A share on a file system without dirsync may be added at any time, so every server gets the library.
        libraries = [preload.SYNCOPS_DIRECTORY]
        problems = preload.missing_libraries(libraries)
        environment = {} if problems else preload.environment(libraries, self.directory)
        try:
            # smbd kills its whole process group when it exits. That is safe, because it gets a session of its own.
            argv = ["smbd", "--foreground", "--no-process-group", "-s", str(self.settings)]
            self._process = (member.start_smbd if member else resource.start_process)(argv, environment=environment)
            resource.wait_until(lambda: smb_responds(where[0]), every_ms=POLL_INTERVAL_MS)
        except ClusterError:
            resource.log_error(f"the end of Samba's log, {state}/log.smbd: {_last_line(state / 'log.smbd')}")
            raise
        if not problems and preload.ineffective(libraries, self.directory, self._process.pid):
            remedy = "allow LD_PRELOAD for it; under AppArmor, add the rules that 'cluster validate' prints"
            problems = [f"smbd has not loaded {preload.SYNCOPS_DIRECTORY}: {remedy}"]
        for problem in problems:
            resource.log_warning(
                f"only dirsync flushes the subdirectories of shares, and nothing ACLs, because {problem}"
            )
        if member is not None:
            member.start_winbindd()

    def stop(self, resource: Resource, grace_ms: int) -> None:
        """Stop the server, or kill it if ``grace_ms`` is 0."""
        if self.member is not None:
            self.member.kill_winbindd()  # smbd may be waiting for it.
        if self._process is not None and grace_ms:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._process.pid, signal.SIGTERM)
            # The main process stops its children faster than we could find them.
            self._process.wait(grace_ms)
        resource.stop_processes(grace_ms and resource.stop_left_ms(grace_ms))
        self.remove()

    def remove(self) -> None:
        """Remove the run directory after the processes are gone, unless another resource owns it by now."""
        if not self._is_claimed():
            return
        self.shares.is_run_here = False
        # Rename it atomically, because shares may be removing themselves.
        aside = self.directory.with_name(f".{self.directory.name}-{secrets.token_hex(4)}")
        locks = lock_directory.set_aside(self.directory)
        try:
            with contextlib.suppress(FileNotFoundError):
                self.directory.rename(aside)
        finally:
            claim, self._claim = self._claim, -1
            os.close(claim)
        # Deleting is slow on some disks, and a group may be waiting.
        for each in (aside, locks):
            threading.Thread(target=_remove_tree, args=(each,), daemon=True).start()

    def _is_claimed(self) -> bool:
        """Try to lock the directory. Return False if it is missing or locked by another resource, as happens when all
        shares of a dead monitor are cleaned up at once.
        """
        if self._claim >= 0:
            return True
        with contextlib.suppress(BlockingIOError, FileNotFoundError), contextlib.ExitStack() as unless_ours:
            opened = os.open(self.directory, os.O_RDONLY | os.O_DIRECTORY)  # unguarded: root's run directory
            unless_ours.callback(os.close, opened)
            fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
            # The previous holder may have renamed it meanwhile.
            if os.path.samestat(os.fstat(opened), self.directory.stat()):
                unless_ours.pop_all()
                self._claim = opened
        return self._claim >= 0

    def _make_directories(self, state: GuardedPath) -> None:
        reason = problem_with_path(str(state))
        if not state.parent.is_dir():
            reason = f"the directory {state.parent} does not exist"
        if len(os.fsencode(f"{state}/private/msg.sock/{1 << 22}")) > SOCKET_PATH_MAX:
            reason = "the path is too long for the sockets that Samba creates there"
        if reason:
            raise ClusterError("bad-state-folder", f"StateFolder is {str(state)!r}: {reason}")
        create_state(state)
        # A killed monitor may have left renamed directories.
        for left in self.directory.parent.glob(f".{self.directory.name}-*"):
            _remove_tree(left)
        self.settings.unlink(missing_ok=True)
        (self.directory / "holders").unlink(missing_ok=True)
        _remove_tree(self.directory / "domain")
        _remove_tree(self.directory / "shares")
        (self.directory / "shares").mkdir(mode=0o755)

    # --- for the shares -----------------------------------------------------------------------------------------------

    def remove_shares(self, resource: ResourceId, run_control: RunControl) -> None:
        """Remove and close the shares of that resource. Files that are open in other shares stay open."""
        try:
            names = self.shares.withdraw(resource)
        except FileNotFoundError:
            return  # The server is stopping too.
        if not self.runs:
            return
        self.reload(run_control)
        for name in names:
            run_control(self._control("close-share", name))

    def reload(self, run_control: RunControl) -> None:
        """Reload the configuration for connected clients. New connections read it anyway."""
        run_control(self._control("reload-config"))

    def _control(self, *message: str) -> list[str]:
        return ["smbcontrol", "-s", str(self.settings), "smbd", *message]


def create_state(state: GuardedPath) -> None:
    """Create a state directory if it is missing. Raises ClusterError if another user could change it."""
    for directory in (state, state / "private", state / "state"):
        create_root_only("StateFolder", directory)


def settle_state(resource: Resource) -> None:
    """Make StateFolder name the directory that has the accounts of the resource's server. Raises ClusterError."""
    settle_state_folder(resource, str(STATE_DIRECTORY.default), samba_accounts)


def state_of(resource: Resource) -> GuardedPath:
    """Return the state directory of the server that a resource would start."""
    return on_disk(resource, text_property(resource, "StateFolder") or str(STATE_DIRECTORY.default))


def server_at(resource: Resource) -> SmbServer:
    """Return the server for the resource's addresses: the first one that runs, or else that of the first address."""
    all_of_them = [SmbServer(node_run_directory(resource) / f"smb-{address}") for address in addresses(resource)]
    if len(all_of_them) == 1:
        return all_of_them[0]
    return next((server for server in all_of_them if server.exists), all_of_them[0])


def running_server(trial: Trial, state_folder: object) -> SmbServer | None:
    """Return the server with this StateFolder if it runs on the node that checks a change."""
    state = trial.path_on_disk(str(state_folder or STATE_DIRECTORY.default))
    directory = linked_run_directory(state) if state is not None else None
    server = SmbServer(directory) if directory is not None else None
    return server if server is not None and server.exists else None


def smb_responds(address: str) -> bool:
    """Return whether an SMB server at the address replies to a NEGOTIATE request. Raises OSError."""
    dialects = (0x0202, 0x0210)
    head = struct.pack("<4sHHIHHIIQIIQ16x", b"\xfeSMB", 64, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0)
    request = head + struct.pack("<HHHHI16xQ2H", 36, len(dialects), 1, 0, 0, 0, *dialects)
    reply = first_reply(address, PORT, struct.pack(">I", len(request)) + request, REPLY_TIMEOUT_S)[:8]
    # With ``hosts allow``, a healthy server may turn this node away with a negative session response.
    return reply[4:] == b"\xfeSMB" or reply[:1] == b"\x83"


def run_control_standalone(argv: Sequence[str]) -> None:
    """Run smbcontrol without a resource, for ``clean``. Errors are ignored: an unresponsive server has no clients."""
    raise_if_aborted()
    with contextlib.suppress(OSError, subprocess.SubprocessError):
        subprocess.run(argv, timeout=CONTROL_TIMEOUT_S, check=False, capture_output=True, stdin=subprocess.DEVNULL)


def _remove_tree(directory: Path) -> None:
    GuardedPath(directory).remove_tree(ignore_errors=True)


def _last_line(log: Path) -> str:
    return read_or_empty(log).rpartition("\n")[2].strip() or "nothing"
