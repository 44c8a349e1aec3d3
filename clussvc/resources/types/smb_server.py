"""The Samba server of one virtual name on this node, as the resources around it see it.

One resource starts and ends it; others add their shares to its settings and take them out. They may live in several
monitors, so they meet in a folder of the node that is called after the address::

    smb-192.0.2.10/global       what the server was started with
    smb-192.0.2.10/shares/ID    the shares of one resource
    smb-192.0.2.10/holders      the directory that has each share name
    smb-192.0.2.10/smb.conf     the settings and the shares, whole at every moment

What must follow the group (passwords, the identity of the server, its log) is in the *state folder* on the disk, and
so is a link to ``smb.conf``, by which administrators reach the server: ``smbpasswd -c /srv/data/.samba/smb.conf``.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import secrets
import shutil
import signal
import socket
import struct
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.resources.type_info import PropertyInfo
from clussvc.resources.types import smb_names
from clussvc.resources.types.base import Process, Resource, text_property
from clussvc.resources.types.needs import missing
from clussvc.resources.types.places import addresses, link_from_disk, on_disk, run_folder_of_node
from clussvc.resources.types.smb_conf import global_section, problem_with_path

PORT: Final = 445
PROGRAMS: Final = ("smbd", "smbcontrol")
STATE_FOLDER: Final = PropertyInfo(
    name="StateFolder",
    kind="S",
    default=".samba",
    doc="Where passwords and the server's identity are kept; they must follow the group, so it lies on its disk.",
)
SOCKET_PATH_MAX: Final = 107
LOOK_EVERY_MS: Final = 20
WAY_OUT: Final = (
    "install the package samba, and end what serves SMB there; that of the node itself with"
    " 'systemctl disable --now smbd'"
)
ANSWER_LIMIT_S: Final = 2.0
CONTROL_LIMIT_S: Final = 3.0

Tell = Callable[[Sequence[str]], object]
"""Runs a command to its end."""


class SmbServer:
    """The server whose folder that is."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.settings = folder / "smb.conf"
        self._claim = -1
        """The opened folder, locked: whoever runs the server has it until it ends, or its monitor does."""
        self._process: Process | None = None

    @property
    def exists(self) -> bool:
        """Whether it was started and not yet ended."""
        return self.settings.exists()

    # --- for the resource that runs it --------------------------------------------------------------------------------

    def start(self, resource: Resource) -> None:
        """Start it for a resource, and return when it answers."""
        where = addresses(resource)
        self.folder.mkdir(mode=0o755, exist_ok=True)
        if not self._is_claimed():
            raise ClusterError(
                "port-taken",
                f"another resource runs the server at {where[0]}: let all shares there depend on one File Server",
            )
        taken = missing(programs=PROGRAMS, ports=(PORT,), address=where[0])
        if taken:
            raise ClusterError("not-ready", f"{'; '.join(taken)} ({where[0]}): {WAY_OUT}")
        state = on_disk(resource, text_property(resource, "StateFolder") or STATE_FOLDER.default)  # type: ignore[arg-type]
        self._make_folders(state)
        names = resource.providers("Network Name")
        name = str(names[0].Name) if names else resource.name
        (self.folder / "global").write_text(global_section(name, where, PORT, str(state), str(self.folder)))
        self._compose()
        link_from_disk(resource, state / "smb.conf", self.settings)
        try:
            # It ends its whole process group when it ends, and has one of its own here.
            self._process = resource.start_process(
                ["smbd", "--foreground", "--no-process-group", "-s", str(self.settings)]
            )
            resource.wait_until(lambda: answers(where[0]), every_ms=LOOK_EVERY_MS)
        except ClusterError:
            resource.log_error(f"the end of Samba's log, {state}/log.smbd: {_last_line(state / 'log.smbd')}")
            raise

    def stop(self, resource: Resource, grace_ms: int) -> None:
        """End it; without a grace at once."""
        if self._process is not None and grace_ms:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._process.pid, signal.SIGTERM)
            # The main process ends the others, sooner than they could be looked for.
            self._process.wait(grace_ms)
        resource.stop_processes(grace_ms)
        self.remove()

    def remove(self) -> None:
        """Forget it, when its processes are gone; unless it belongs to another resource by now."""
        if not self._is_claimed():
            return
        # In one step for the shares, which may be taking themselves out.
        aside = self.folder.with_name(f".{self.folder.name}-{secrets.token_hex(4)}")
        try:
            with contextlib.suppress(FileNotFoundError):
                self.folder.rename(aside)
        finally:
            claim, self._claim = self._claim, -1
            os.close(claim)
        # Some disks take long for it, and a group may be waiting.
        threading.Thread(target=shutil.rmtree, args=(aside, True), daemon=True).start()

    def _is_claimed(self) -> bool:
        """False: another has the folder, or there is none. All shares of a dead monitor come for it at once."""
        if self._claim >= 0:
            return True
        with contextlib.suppress(BlockingIOError, FileNotFoundError), contextlib.ExitStack() as unless_ours:
            opened = os.open(self.folder, os.O_RDONLY | os.O_DIRECTORY)
            unless_ours.callback(os.close, opened)
            fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
            # Who had it before may have put it aside meanwhile.
            if os.path.samestat(os.fstat(opened), self.folder.stat()):
                unless_ours.pop_all()
                self._claim = opened
        return self._claim >= 0

    def _make_folders(self, state: Path) -> None:
        why = problem_with_path(str(state))
        if not state.parent.is_dir():
            why = f"the folder {state.parent} is not there"
        if len(os.fsencode(f"{state}/private/msg.sock/{1 << 22}")) > SOCKET_PATH_MAX:
            why = "the path is too long for the sockets that Samba makes there"
        if why:
            raise ClusterError("bad-state-folder", f"StateFolder is {str(state)!r}: {why}")
        for folder in (state, state / "private", state / "state"):
            folder.mkdir(mode=0o700, exist_ok=True)
        # Of a monitor that was killed there may be something left.
        for left in self.folder.parent.glob(f".{self.folder.name}-*"):
            shutil.rmtree(left, ignore_errors=True)
        (self.folder / "holders").unlink(missing_ok=True)
        for name in ("shares", "lock", "cache", "ncalrpc"):
            shutil.rmtree(self.folder / name, ignore_errors=True)
            (self.folder / name).mkdir(mode=0o755)

    # --- for the shares -----------------------------------------------------------------------------------------------

    def put(self, resource: ResourceId, sections: Mapping[str, str]) -> None:
        """Let these be the shares of that resource, by their names: its own first, then those of subfolders.

        Raises ClusterError(``share-exists``), and FileNotFoundError when the server has ended meanwhile.
        """
        with self._locked():
            name = next(iter(sections))
            if self.configured().get(name.casefold(), (resource, ""))[0] != resource:
                raise ClusterError(
                    "share-exists",
                    f"the server has a share {name!r} already, of another File Share: give this one another"
                    " ShareName, or a File Server with an address of its own",
                )
            (self.folder / "shares" / _file_name(resource)).write_text("".join(sections.values()))
            self._choose_holders()
            self._compose()

    def configured(self) -> dict[str, tuple[str, str]]:
        """The resource id and the section of each ShareName, by that name in folded case."""
        files = (self.folder / "shares").iterdir()
        firsts = ((file, each) for file in files for each in list(_sections(file).items())[:1])
        return {name.casefold(): (unquote(file.name), text) for file, (name, text) in firsts}

    def displaced(self, resource: ResourceId) -> dict[str, str]:
        """The subfolder shares of that resource which are not served, each with the directory that has its name."""
        with self._locked():
            served, holders = _sections(self.settings), self._holders()
            own = _sections(self.folder / "shares" / _file_name(resource))
        return {name: holders.get(name.casefold(), "") for name, text in own.items() if served.get(name) != text}

    def reassign_names(self) -> None:
        """Pass on the names of offline shares whose directories are gone."""
        with self._locked():
            if self._choose_holders():
                self._compose()

    def has(self, resource: ResourceId) -> bool:
        """Whether the shares of that resource are there."""
        return (self.folder / "shares" / _file_name(resource)).exists()

    def take_out(self, resource: ResourceId, tell: Tell) -> None:
        """No share of that resource is served afterwards; files that are open in other shares stay open."""
        file = self.folder / "shares" / _file_name(resource)
        try:
            with self._locked():
                served = _sections(self.settings)
                names = [name for name, text in _sections(file).items() if served.get(name) == text]
                file.unlink()
                self._compose()
        except FileNotFoundError:
            return  # The server ends, too.
        self.reload(tell)
        for name in names:
            tell(self._control("close-share", name))

    def reload(self, tell: Tell) -> None:
        """Have clients that are connected see what has changed; new ones do anyway."""
        tell(self._control("reload-config"))

    def _control(self, *message: str) -> list[str]:
        return ["smbcontrol", "-s", str(self.settings), "smbd", *message]

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        with (self.folder / "global").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def _holders(self) -> dict[str, str]:
        file = self.folder / "holders"
        return dict(json.loads(file.read_text())) if file.exists() else {}

    def _choose_holders(self) -> bool:
        """Decide which directory has each name, and return whether that changed. This uses the shared disk."""
        state = Path(_setting((self.folder / "global").read_text(), "state directory")).parent
        online = {
            unquote(file.name): [(name, _setting(text, "path")) for name, text in _sections(file).items()]
            for file in sorted((self.folder / "shares").iterdir())
        }
        before = self._holders()
        holders = smb_names.choose(state, online, before)
        if holders != before:
            new = self.folder / "holders.new"
            new.write_text(json.dumps(holders))
            new.replace(self.folder / "holders")
        return holders != before

    def _compose(self) -> None:
        """Write smb.conf. Users name the subfolders, so one is served only if it holds its name."""
        files = [list(_sections(file).items()) for file in sorted((self.folder / "shares").iterdir())]
        holders = self._holders()
        chosen = {name.casefold(): text for sections in files for name, text in sections[:1]}
        for name, text in (each for sections in files for each in sections[1:]):
            if holders.get(name.casefold()) in (None, _setting(text, "path")):
                chosen.setdefault(name.casefold(), text)
        new = self.folder / "smb.conf.new"
        new.write_text("".join([(self.folder / "global").read_text(), *chosen.values()]))
        new.replace(self.settings)


def server_at(resource: Resource) -> SmbServer:
    """The server of the address on which the resource depends; of several, where one runs, or else of the first."""
    all_of_them = [SmbServer(run_folder_of_node(resource) / f"smb-{address}") for address in addresses(resource)]
    return next((server for server in all_of_them if server.exists), all_of_them[0])


def answers(address: str) -> bool:
    """Whether a server of SMB answers there: it is asked which form of the protocol it speaks. Raises OSError."""
    dialects = (0x0202, 0x0210)
    head = struct.pack("<4sHHIHHIIQIIQ16x", b"\xfeSMB", 64, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0)
    question = head + struct.pack("<HHHHI16xQ2H", 36, len(dialects), 1, 0, 0, 0, *dialects)
    with socket.create_connection((address, PORT), timeout=ANSWER_LIMIT_S) as connection:
        connection.sendall(struct.pack(">I", len(question)) + question)
        return connection.recv(8)[4:] == b"\xfeSMB"


def tell_without_resource(words: Sequence[str]) -> None:
    """For ``clean``. A server that does not listen has no clients either."""
    with contextlib.suppress(OSError, subprocess.SubprocessError):
        subprocess.run(words, timeout=CONTROL_LIMIT_S, check=False, capture_output=True, stdin=subprocess.DEVNULL)


def _sections(file: Path) -> dict[str, str]:
    """The text of each section by its name, in their order."""
    return {found[1]: found[0] for found in re.finditer(r"^\[(.*)\]\n(?: .*\n)*", file.read_text(), re.MULTILINE)}


def _setting(section: str, name: str) -> str:
    return section.partition(f"\n    {name} = ")[2].partition("\n")[0]


def _file_name(resource: ResourceId) -> str:
    return quote(resource, safe="")


def _last_line(log: Path) -> str:
    with contextlib.suppress(OSError):
        return (log.read_text(errors="replace").splitlines() or ["nothing"])[-1].strip()
    return "nothing"
