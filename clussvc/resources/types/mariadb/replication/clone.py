"""Cloning: the primary's node streams the output of mariadb-backup through a channel, and the replica prepares it."""

from __future__ import annotations

import contextlib
import os
import pwd
import select
import signal
import stat
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from clussvc.plugin import masking
from clussvc.plugin.paths import GuardedPath, UnsafePathError
from clussvc.plugin.replication import make_room
from clussvc.plugin.types import ClusterError, Process, Resource
from clussvc.resources.types.mariadb import facts
from clussvc.resources.types.mariadb.backup.preparation import prepare_command
from clussvc.resources.types.mariadb.integrity import lineage
from clussvc.resources.types.mariadb.replication.channel import Channel
from clussvc.resources.types.mariadb.replication.unacknowledged import spare_connections
from clussvc.resources.types.mariadb.server import programs
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.layout import Layout, size_of
from clussvc.resources.types.mariadb.server.process import CLONED_HISTORY, NO_LIMIT_MS, Server

CHUNK_BYTES: Final = 1 << 20
_DATA, _END = b"D", b"E"
"""The first byte of a frame of the stream. An empty data frame shows that the donor is alive."""


class Donor:
    """Serves one clone at a time."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._lock = threading.Lock()
        self._process: Process | None = None

    def abort(self) -> None:
        """End a running backup, whose locks would delay a demotion."""
        if (process := self._process) is not None:
            process.send_signal(signal.SIGKILL)

    def serve(self, server: Server, channel: Channel, *, is_blocked: bool = False) -> None:
        """Answer a request for a clone. ``is_blocked`` is whether commits wait for a replica that is missing."""
        if server.layout.reset_mark.exists():
            channel.send({"error": "the primary's history was erased, and it is about to restart", "busy": True})
            return
        if problems := programs.describe_absent(server.layout, programs.CLONES):
            channel.send({"error": f"on the primary, {'; '.join(problems)}"})
            return
        if not self._lock.acquire(timeout=5):
            channel.send({"error": "the primary is being cloned by another node", "busy": True})
            return
        try:
            data = server.layout.data
            logs = [*data.glob("binlog.*"), *data.glob("relaylog.*")]
            channel.send({"bytes": size_of(data) - sum(path.lstat().st_size for path in logs)})
            channel.receive()
            with spare_connections(server) if is_blocked else contextlib.nullcontext():
                self._stream(server, channel)
        finally:
            self._lock.release()

    def _stream(self, server: Server, channel: Channel) -> None:
        layout = server.layout
        log = layout.run / "backup.log"
        words = [layout.program("mariadb-backup"), f"--defaults-file={layout.folder / 'backup.cnf'}", "--backup"]
        words += ["--stream=xbstream", f"--target-dir={layout.run}", f"--tmpdir={layout.run}"]
        with _pipe(layout, "backup.pipe") as (path, pipe):
            redirected = ["sh", "-c", 'out=$1 log=$2; shift 2; exec "$@" >"$out" 2>"$log"', "sh", str(path), str(log)]
            process = self._resource.start_process([*redirected, *words], user=layout.user, essential=False)
            self._process = process
            try:
                _copy_output(pipe, process, channel)
            finally:
                process.send_signal(signal.SIGKILL)
        channel.send_bytes(_END)
        if process.ended:
            last_lines = self._resource.run(["tail", "-n", "3", str(log)], user=layout.user).output
            channel.send({"error": f"mariadb-backup failed on the primary: {last_lines}"})
            return
        channel.send({})
        # The GTID that mariadb-backup records is gtid_current_pos, which is wrong after a change of the server id.
        place = channel.receive()
        position = server.probe.value("SELECT BINLOG_GTID_POS(%s, %s)", place["file"], place["offset"])
        if position:
            history = server.history(server.probe).until(History.parse(position))
            channel.send({"history": str(history), "lineage": lineage.read(layout.data)})
        else:
            channel.send({"error": "the binary log was purged during the backup; raise binlog_expire_logs_seconds"})


def _copy_output(pipe: int, process: Process, channel: Channel) -> None:
    while True:
        has_ended = process.ended is not None
        if _is_ready(pipe, select.POLLIN, 0 if has_ended else 100):
            channel.send_bytes(_DATA + os.read(pipe, CHUNK_BYTES))
        elif has_ended:
            return
        else:
            channel.send_bytes(_DATA)


def fetch(resource: Resource, layout: Layout, channel: Channel, on_progress: Callable[[str], None]) -> None:
    """Build a complete data directory in ``layout.incoming``. Raises ClusterError and OSError."""
    programs.require(layout, programs.CLONES)
    layout.incoming.remove_tree(ignore_errors=True)
    channel.send({"request": "clone"})
    needed = int(_answer(channel)["bytes"])
    report_deleted(resource, make_room(layout.data, needed))
    channel.send({})
    layout.make_directory(layout.incoming)
    try:
        _extract(resource, layout, channel, lambda done: on_progress(f"{min(done * 100 // needed, 99)} % copied"))
        _answer(channel)
        file, offset = _binlog_position(layout)
        channel.send({"file": file, "offset": offset})
        origin = _answer(channel)
        on_progress("preparing the copy")
        done = resource.run(prepare_command(layout, layout.incoming), user=layout.user, limit_ms=NO_LIMIT_MS)
        if done.status:
            raise ClusterError("clone-failed", f"mariadb-backup --prepare failed: {masking.tail(done.output, 300)}")
        layout.write(layout.incoming / CLONED_HISTORY, origin["history"])
        layout.write(layout.incoming / lineage.FILE, origin["lineage"])
        done = resource.run(["sync", "--file-system", str(layout.incoming)], user=layout.user, limit_ms=NO_LIMIT_MS)
        if done.status:
            raise ClusterError("clone-failed", f"the copy could not be flushed: {masking.tail(done.output, 300)}")
    except BaseException:
        layout.incoming.remove_tree(ignore_errors=True)
        raise


def report_deleted(resource: Resource, labels: Sequence[str]) -> None:
    """Record that ``make_room`` has deleted these kept data."""
    for label in labels:
        resource.report_event(facts.KeptDataDeleted(label=label))


def _binlog_position(layout: Layout) -> tuple[str, int]:
    """Return the file and offset in the primary's binary log at which the clone ends."""
    for record in layout.incoming.glob("*_binlog_info"):
        fields = record.read_text(encoding="utf-8", errors="replace").split()
        if len(fields) >= 2 and fields[1].isdecimal():
            return fields[0], int(fields[1])
    raise ClusterError(
        "clone-failed", "mariadb-backup recorded no binary log position; check its version on the primary"
    )


def _extract(resource: Resource, layout: Layout, channel: Channel, on_bytes: Callable[[int], None]) -> None:
    words = [layout.program("mbstream"), "-x", "-C", str(layout.incoming)]
    with _pipe(layout, "clone.pipe") as (path, pipe):
        redirected = ["sh", "-c", 'in=$1; shift; exec "$@" <"$in"', "sh", str(path)]
        process = resource.start_process([*redirected, *words], user=layout.user, essential=False)
        try:
            copied = 0
            while (frame := channel.receive_bytes()) != _END:
                _write_all(pipe, memoryview(frame)[1:], process)
                copied += len(frame) - 1
                on_bytes(copied)
            if not copied:
                process.send_signal(signal.SIGKILL)  # It may not have opened the pipe yet. The donor tells why.
                return
        except BaseException:
            process.send_signal(signal.SIGKILL)
            raise
    if process.wait(NO_LIMIT_MS):
        _answer(channel)
        raise ClusterError("clone-failed", f"mbstream failed: {resource.last_output(300)}")


def _write_all(pipe: int, content: memoryview, reader: Process) -> None:
    while content:
        if reader.ended is not None:
            raise ClusterError("clone-failed", f"mbstream {reader.describe_end()}; is the disk full?")
        if _is_ready(pipe, select.POLLOUT, 100):
            content = content[os.write(pipe, content) :]


def _is_ready(pipe: int, event: int, timeout_ms: int) -> bool:
    poller = select.poll()
    poller.register(pipe, event)
    return bool(poller.poll(timeout_ms))


@contextlib.contextmanager
def _pipe(layout: Layout, name: str) -> Iterator[tuple[GuardedPath, int]]:
    """Yield a named pipe for a child process, and a non-blocking descriptor for both of its ends."""
    path = layout.folder / name
    path.unlink(missing_ok=True)
    with layout.folder.pinned(os.W_OK) as folder:
        os.mkfifo(f"{folder}/{name}", 0o600)  # unguarded: the directory is pinned
        # unguarded: the directory is pinned, and no link in it is followed
        pipe = os.open(f"{folder}/{name}", os.O_RDWR | os.O_NONBLOCK | os.O_NOFOLLOW)
    try:
        status = os.fstat(pipe)
        if not stat.S_ISFIFO(status.st_mode) or status.st_nlink != 1:
            raise UnsafePathError(f"{path} was replaced by another file. Check who else writes to {layout.folder}")
        os.fchown(pipe, pwd.getpwnam(layout.user).pw_uid, -1)
        yield path, pipe
    finally:
        os.close(pipe)
        path.unlink(missing_ok=True)


def _answer(channel: Channel) -> dict[str, str]:
    answer = channel.receive()
    if "error" in answer:
        raise ClusterError("busy" if answer.get("busy") else "clone-failed", answer["error"])
    return answer
