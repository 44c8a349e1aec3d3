"""The shares of a running Samba server, from which its ``smb.conf`` is written. :mod:`.smb_server` lists the files.

A group may start hundreds of shares at once. They use one table in their monitor, which writes all waiting changes
together, and reads the files again only after another monitor has changed them. The last share to start reloads Samba.
"""

from __future__ import annotations

import contextlib
import fcntl
import functools
import json
import os
import re
import threading
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, cast
from urllib.parse import quote, unquote

from clussvc.model.errors import ClusterError
from clussvc.resources.types.shares import preload, smb_names
from clussvc.resources.types.shares.smb_options.lines import server_text
from clussvc.resources.types.shares.smb_options.properties import Values
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath
from clussvc.system.syscalls import monotonic_ms
from clussvc.system.wakeup import Wakeup

RELOAD_DELAY_MS: Final = 1_000
"""After this time, a reload no longer waits for shares that are still starting."""
GATHER_S: Final = 0.05
"""How long a change waits for those of the other shares that are starting."""
TABLES_MAX: Final = 256

Sections = Mapping[str, str]
"""The text of each section by its name. A resource's own comes first, then those of its subdirectories."""


@dataclass(slots=True, eq=False)
class _Change:
    resource: str
    sections: Sections
    is_done: bool = False
    is_refused: bool = False
    wakeup: Wakeup = field(default_factory=Wakeup)


class ShareTable:
    """The shares of the server with a run directory. Methods raise FileNotFoundError if it has stopped."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._settings, self._files = directory / "smb.conf", directory / "shares"
        self.is_run_here = False
        """Whether a resource of this monitor runs the server."""
        self._lock = threading.Lock()
        self._waiting: list[_Change] = []
        self._version: tuple[int, ...] | None = None
        """Identifies the smb.conf to which the next three fields belong."""
        self._sections: dict[str, Sections] = {}
        self._served: Sections = {}
        self._holders: dict[str, str] = {}
        self._starting: set[str] = set()
        self._facts: dict[Hashable, Any] = {}
        self._reload_by_ms: int | None = None

    @contextlib.contextmanager
    def starting(self, resource: str) -> Iterator[None]:
        """Mark a share as starting."""
        try:
            self._starting.add(resource)
            yield
        finally:
            self._starting.discard(resource)
            if not self._starting:
                self._facts = {}
            elif self._is_gathered():
                for change in self._unwritten()[:1]:
                    change.wakeup.set()

    def once[T](self, key: Hashable, look_up: Callable[[], T]) -> T:
        """Look up a fact about the node only once for all shares that start together."""
        facts = self._facts if self._starting else {}
        try:
            return cast(T, facts[key])
        except KeyError:
            fact = facts[key] = look_up()
            return fact

    def reload_if_due(self, reload: Callable[[], None]) -> None:
        """Reload the server if shares have changed, unless more are about to."""
        due_ms = self._reload_by_ms
        if due_ms is None or (self._starting and monotonic_ms() < due_ms):
            return
        try:
            self._reload_by_ms = None
            reload()
        except BaseException:
            self._reload_by_ms = due_ms  # The health check of another share repeats it.
            raise

    @property
    def state(self) -> GuardedPath:
        """The server's state directory."""
        return GuardedPath(setting((self._directory / "global").read_text(), "state directory")).parent

    def options(self) -> Values:
        """Return the features and Settings of the File Server that are in effect."""
        return self.once("options", self._read_options)

    def set_options(self, options: Values) -> None:
        """Write the features and Settings of a File Server into the configuration."""
        with self._lock, self._files_locked():
            replace_file(self._directory / "options", json.dumps(options).encode(), mode=0o600)
            self._facts = {}
            self._write_smb_conf()

    def publish(self, resource: str, sections: Sections) -> None:
        """Set the sections of a resource, and wait until they are in smb.conf. Raises ClusterError."""
        change = _Change(resource, sections)
        try:
            self._waiting.append(change)
            if not self._is_gathered():
                change.wakeup.wait(GATHER_S)
            if not change.is_done:
                with self._lock:
                    if change in (changes := self._unwritten()):
                        with self._files_locked():
                            self._write_changes(changes)
        finally:
            self._waiting.remove(change)
        if change.is_refused:
            raise ClusterError(
                "share-exists",
                f"another File Share already has the name {next(iter(sections))!r} on this server: give this one "
                "another ShareName, or a File Server with its own address",
            )

    def _is_gathered(self) -> bool:
        return self._starting.copy() <= {change.resource for change in self._unwritten()}

    def _unwritten(self) -> list[_Change]:
        return [change for change in self._waiting.copy() if not change.is_done]

    def withdraw(self, resource: str) -> list[str]:
        """Remove the sections of a resource, and return the names that were served."""
        with self._lock, self._files_locked():
            os.unlink(self._file(resource))  # unguarded: root's run directory
            names = [name for name, text in self._sections.pop(resource, {}).items() if self._served.get(name) == text]
            self._write_smb_conf()
        return names

    def has(self, resource: str) -> bool:
        """Return whether the server has the shares of that resource."""
        return os.path.exists(self._file(resource))  # unguarded: root's run directory

    def configured(self) -> dict[str, str]:
        """Return the section of each ShareName, by that name in folded case."""
        firsts = (first for sections in self._read_sections().values() for first in list(sections.items())[:1])
        return {name.casefold(): text for name, text in firsts}

    def without(self, module: str) -> list[str]:
        """Return the names of the served shares that do not use a VFS module."""
        served = self._served if self._version == self._current_version() else _parse(self._settings)
        return [name for name, text in served.items() if module not in setting(text, "vfs objects").split()]

    def displaced(self, resource: str) -> dict[str, str]:
        """Return the resource's subdirectory shares that are not served, each with the directory that has its name.

        The names of offline shares whose directories are gone are reassigned first.
        """
        with self._lock, self._files_locked():
            own = self._sections.get(resource, {}).items()
            if not own <= self._served.items() and self._choose_holders():
                self._write_smb_conf()
            return {
                name: self._holders.get(name.casefold(), "") for name, text in own if self._served.get(name) != text
            }

    @contextlib.contextmanager
    def _files_locked(self) -> Iterator[None]:
        """Lock out other monitors, and read their changes. After an error, the next caller reads the files again."""
        with (self._directory / "global").open("rb", buffering=0) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            known, self._version = self._version, None
            if known is None or known != self._current_version():
                holders = self._directory / "holders"
                self._holders = json.loads(holders.read_bytes()) if holders.exists() else {}
                self._served = _parse(self._settings) if self._settings.exists() else {}
                self._sections = self._read_sections()
            yield
            self._version = self._current_version()

    def _current_version(self) -> tuple[int, ...]:
        try:
            status = self._settings.stat()
        except FileNotFoundError:
            return ()
        return status.st_ino, status.st_ctime_ns, status.st_size

    def _file(self, resource: str) -> str:
        return f"{self._files}/{quote(resource, safe='')}"

    def _read_sections(self) -> dict[str, Sections]:
        return {unquote(file.name): _parse(file) for file in self._files.iterdir()}

    def _read_options(self) -> Values:
        try:
            stored = json.loads((self._directory / "options").read_bytes())
        except FileNotFoundError:
            return {}
        return {name: tuple(value) if isinstance(value, list) else value for name, value in stored.items()}

    def _write_changes(self, changes: Sequence[_Change]) -> None:
        owners = {next(iter(sections), "").casefold(): resource for resource, sections in self._sections.items()}
        private = functools.partial(os.open, mode=0o600)  # Settings may hold passwords.
        for change in changes:
            owner = owners.setdefault(next(iter(change.sections)).casefold(), change.resource)
            change.is_refused = owner != change.resource
            if not change.is_refused:
                with open(self._file(change.resource), "wb", opener=private) as file:  # unguarded: root's run directory
                    file.write("".join(change.sections.values()).encode())
                self._sections[change.resource] = change.sections
        if self._holders or not all(map(self._is_on_record, changes)):
            self._choose_holders()
        self._write_smb_conf()
        self._reload_by_ms = self._reload_by_ms or monotonic_ms() + RELOAD_DELAY_MS
        for change in changes:
            change.is_done = True
            change.wakeup.set()

    def _is_on_record(self, change: _Change) -> bool:
        """Return whether a share has no subdirectory shares, and the name and directory that it had before."""
        recorded = self.once("names", lambda: smb_names.configured(self.state))
        return [(name, setting(text, "path")) for name, text in change.sections.items()] == [
            recorded.get(change.resource)
        ]

    def _choose_holders(self) -> bool:
        """Decide which directory has each name, and return whether that changed. This uses the shared disk."""
        online = {
            resource: [(name, setting(text, "path")) for name, text in sections.items()]
            for resource, sections in sorted(self._sections.items())
        }
        self._facts.pop("names", None)
        before, self._holders = self._holders, smb_names.choose(self.state, online, self._holders)
        if self._holders != before:
            replace_file(self._directory / "holders", json.dumps(self._holders).encode())
        return self._holders != before

    def _write_smb_conf(self) -> None:
        """Write smb.conf. Users choose the names of subdirectories, so skip any whose name belongs to another
        directory.
        """
        files = [list(sections.items()) for _, sections in sorted(self._sections.items())]
        chosen = {name.casefold(): (name, text) for sections in files for name, text in sections[:1]}
        for name, text in (section for sections in files for section in sections[1:]):
            if self._holders.get(name.casefold()) in (None, setting(text, "path")):
                chosen.setdefault(name.casefold(), (name, text))
        served = dict(chosen.values())
        head = (self._directory / "global").read_text() + server_text(self._read_options(), served.values())
        self._write_unflushed(served)
        replace_file(self._settings, "".join([head, *served.values()]).encode(), mode=0o600)
        self._served = served

    def _write_unflushed(self, served: Sections) -> None:
        """List the directories that only shares without WriteThrough serve, for the preloaded library."""
        paths = {setting(text, "path") for text in served.values()}
        paths -= {setting(text, "path") for text in served.values() if setting(text, "sync always") != "no"}
        file = self._directory / preload.UNFLUSHED_FILE
        if paths:
            replace_file(file, "".join(f"{path}\n" for path in sorted(paths)).encode(), mode=0o600)
        else:
            file.unlink(missing_ok=True)


table_of: Final = functools.lru_cache(TABLES_MAX)(ShareTable)
"""Returns this process's table for a run directory."""


def setting(section: str, name: str) -> str:
    """Return the value of a parameter in a section that this package has written."""
    return section.partition(f"\n    {name} = ")[2].partition("\n")[0]


def _parse(file: Path) -> Sections:
    sections = re.finditer(r"^\[(.*)\]\n(?: .*\n)*", file.read_text(), re.MULTILINE)
    return {section[1]: section[0] for section in sections if section[1] != "global"}
