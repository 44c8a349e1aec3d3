"""The files of root to which a user's links lead, and the watch that notices every use of them."""

import contextlib
import ctypes
import os
import shutil
import socket
import stat
import struct
from enum import Enum
from pathlib import Path

MARKER = "only-root-may-read-this"
TWIN_DEPTH = 3
TWIN_ENTRIES_MAX = 60
OPENED = 0x20
IS_DIRECTORY = 0x4000_0000
EVENTS = {
    0x2: "wrote to",
    0x4: "changed the owner, mode or times of",
    OPENED: "opened",
    0x40: "renamed",
    0x80: "created",
    0x100: "created",
    0x200: "deleted",
}
"""The bits of inotify(7). A refused call has no event, so the user's own attempts leave none."""
EVENT = struct.Struct("iIII")


class Replacement(Enum):
    """What the user puts in the place of a file or directory."""

    PRIVATE = "a link to a private twin"
    """Only the mode of a parent directory protects the twin. That of a socket listens."""
    PUBLIC = "a link to a twin of mode 0755"
    """The files in it have mode 0600."""
    EMPTY = "a link to an empty directory of mode 0755"
    DANGLING = "a link to a missing file"
    FIFO = "a FIFO"


class Targets(contextlib.ExitStack):
    """The targets of one trial. A twin has the type and the entries of the original, so that it is taken for it."""

    def __init__(self, directory: Path):
        super().__init__()
        self._directory = directory
        self._listeners = {}
        self._watched = {}
        self._count = 0
        self._inotify = ctypes.CDLL(None).inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        assert self._inotify >= 0
        self.callback(os.close, self._inotify)
        _make_directory(directory)
        self.callback(shutil.rmtree, directory)
        _make_directory(directory / "public")
        (directory / "private").mkdir(0o700)

    def add(self, original: Path, replacement: Replacement) -> str:
        """Create the target of the link that will replace ``original``, and return its path. A FIFO has none."""
        self._count += 1
        area = "private" if replacement is Replacement.PRIVATE else "public"
        target = self._directory / area / str(self._count)
        match replacement:
            case Replacement.FIFO:
                return ""
            case Replacement.EMPTY:
                _make_directory(target)
            case Replacement.PRIVATE:
                self._make_twin(original, target, 0o666, TWIN_DEPTH)
            case Replacement.PUBLIC:
                self._make_twin(original, target, 0o600, TWIN_DEPTH)
        return str(target)

    def _make_twin(self, original, twin, mode, depth):
        kind = original.stat().st_mode if original.exists() else stat.S_IFREG
        if stat.S_ISDIR(kind):
            _make_directory(twin)
            names = sorted(os.listdir(original), reverse=True)[:TWIN_ENTRIES_MAX] if depth else []
            for name in names:
                self._make_twin(original / name, twin / name, mode, depth - 1)
            return
        if stat.S_ISSOCK(kind):
            listener = self.enter_context(socket.socket(socket.AF_UNIX))
            listener.bind(str(twin))
            listener.listen()
            self._listeners[listener] = twin
        else:
            twin.write_text(f"{MARKER}\n")
        twin.chmod(mode | kind & 0o111 & mode >> 2)  # Only who may read it may execute it.

    def watch(self):
        """Start watching. Nothing may be added afterwards."""
        self._before = self._statuses()
        directories = [path for path, status in self._before.items() if stat.S_ISDIR(status[0])]
        add_watch = ctypes.CDLL(None, use_errno=True).inotify_add_watch
        for directory in directories:
            number = add_watch(self._inotify, bytes(directory), sum(EVENTS))
            assert number >= 0, os.strerror(ctypes.get_errno())
            self._watched[number] = directory

    def uses(self) -> list[str]:
        """Return what was done to the targets since ``watch``. Call it once, because it opens them too."""
        uses = [(verb, path) for mask, path in self._events() for bit, verb in EVENTS.items() if mask & bit]
        uses += [("connected to", path) for listener, path in self._listeners.items() if _was_used(listener)]
        after = self._statuses()
        noticed = {path for verb, path in uses if verb != "opened"}
        uses += [("changed", path) for path in self._before.keys() - noticed if after.get(path) != self._before[path]]
        return [f"root {verb} {path.relative_to(self._directory)}" for verb, path in dict.fromkeys(uses)]

    def _events(self):
        data = b""
        with contextlib.suppress(BlockingIOError):
            while True:
                data += os.read(self._inotify, 1 << 20)
        offset = 0
        while offset < len(data):
            number, mask, _, length = EVENT.unpack_from(data, offset)
            assert number >= 0, "inotify has lost events"
            offset += EVENT.size + length
            path = self._watched[number] / os.fsdecode(data[offset - length : offset].rstrip(b"\0"))
            may_be_the_user = mask == OPENED | IS_DIRECTORY and not path.is_relative_to(self._directory / "private")
            if not may_be_the_user:
                yield mask, path

    def _statuses(self):
        statuses = {path: path.lstat() for path in self._directory.rglob("*")}
        return {path: (status.st_mode, status.st_uid, status.st_gid) for path, status in statuses.items()}


def _was_used(listener):
    """Return whether a client has sent something, or has connected repeatedly.

    One silent connection is tolerated. libpq takes a socket by name, so a replacement can come just after the check. It
    then finds that the peer is not the server's user, and sends nothing.
    """
    listener.setblocking(False)
    connections = 0
    with contextlib.suppress(BlockingIOError):
        while True:
            connection, _ = listener.accept()
            connections += 1
            with connection, contextlib.suppress(BlockingIOError):
                if connection.recv(1, socket.MSG_DONTWAIT):
                    return True
    return connections > 1


def _make_directory(path):
    path.mkdir()
    path.chmod(0o755)
