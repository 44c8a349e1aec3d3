"""Keeps the commands of pages from acting on the machine, on which the console runs as root.

Python reports every use of a file, a program, a thread or a socket to an audit hook. The hook here refuses them while a
thread runs a command, so a command that is added later needs no entry in any list. It guards against our own commands,
and is no sandbox for hostile code.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple, TextIO

from clussvc.admin.packages import discovery
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import templates
from clussvc.plugin.commands.session import CommandFailed
from clussvc.resources.manifests import PACKAGES

_GUARDED: Final = ("open", "os.", "subprocess.", "sqlite3.", "ctypes.dlopen", "_thread.start", "socket.")
"""The beginnings of the names of the audit events that are refused, unless :func:`_is_allowed` makes an exception."""
_PACKAGE: Final = Path(__file__).parents[1]
_ON_ONE_FILE: Final = ("open", "os.listdir", "os.scandir", "os.mkdir", "os.remove", "os.chmod", "os.utime")


class _Reach(NamedTuple):
    socket_path: str
    directory: Path | None
    readable: tuple[Path, ...]


class _Thread(threading.local):
    reach: _Reach | None = None


_thread: Final = _Thread()


def only_in_a_terminal() -> CommandFailed:
    """Return the refusal of something that a page cannot do."""
    return CommandFailed(Win32.ACCESS_DENIED, "This command is only available in a terminal.", "needs-terminal")


def take_standard_streams() -> tuple[TextIO, TextIO]:
    """Return standard input and output, which connect the console to the service, and hide them from commands."""
    streams = sys.stdin, sys.stdout
    sys.stdin, sys.stdout = Path(os.devnull).open(encoding="utf-8"), sys.stderr  # noqa: SIM115
    return streams


@contextlib.contextmanager
def confined(socket_path: str, directory: Path | None) -> Iterator[None]:
    """Let this thread only connect to the service, use the files in ``directory``, and read our code and templates."""
    _install_hook()
    packages = [discovery.directory_of(one) for one in PACKAGES.manifests(fresh=True) if not one.problem]
    _thread.reach = _Reach(
        socket_path, directory, (_PACKAGE, templates.ADDED, *templates.Templates(PACKAGES).directories(), *packages)
    )
    try:
        yield
    finally:
        _thread.reach = None


@functools.cache
def _install_hook() -> None:
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    reach = _thread.reach
    if reach is None or not event.startswith(_GUARDED):
        return
    if not _is_allowed(reach, event, arguments) and not _is_importing():
        raise only_in_a_terminal()


def _is_allowed(reach: _Reach, event: str, arguments: tuple[Any, ...]) -> bool:
    if event in ("socket.__new__", "socket.gethostname"):
        return True
    if event == "socket.connect":
        return bool(arguments[1] == reach.socket_path)
    if event == "os.rename":
        return _is_in(arguments[0], reach.directory) and _is_in(arguments[1], reach.directory)
    if event not in _ON_ONE_FILE:
        return False
    file = arguments[0]
    if isinstance(file, int):  # The descriptor of a file that was checked when it was opened.
        return file > 2
    reads = event == "os.scandir" or (event == "open" and arguments[2] & os.O_ACCMODE == os.O_RDONLY)
    is_public = any(_is_in(file, directory) for directory in reach.readable)
    return _is_in(file, reach.directory) or (reads and is_public)


def _is_in(file: Any, directory: Path | None) -> bool:
    path = Path(os.fsdecode(file or "."))
    return directory is not None and ".." not in path.parts and path.is_relative_to(directory)


def _is_importing() -> bool:
    """Return whether a module is being loaded. What happens then does not depend on a page's values."""
    frame = inspect.currentframe()
    while frame is not None and not frame.f_code.co_filename.startswith("<frozen importlib."):
        frame = frame.f_back
    return frame is not None
