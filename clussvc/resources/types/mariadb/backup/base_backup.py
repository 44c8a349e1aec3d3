"""Takes a full, differential or incremental backup of the local primary with mariadb-backup."""

from __future__ import annotations

import os
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Final

from clussvc.plugin import masking
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.backup.archive import Archiver, logged_history
from clussvc.resources.types.mariadb.backup.files import CHUNK_BYTES, Stream, write_record, write_stream
from clussvc.resources.types.mariadb.backup.records import Backup, Timeline
from clussvc.resources.types.mariadb.backup.repository import BACKUP_RECORD, BACKUP_STREAM, PARTIAL, Repository
from clussvc.resources.types.mariadb.integrity import lineage
from clussvc.resources.types.mariadb.server import programs, settings
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.layout import Layout, sync_path
from clussvc.resources.types.mariadb.server.session import Session, SqlError
from clussvc.system import cancellation

LOG: Final = "mariadb-backup.log"
WATCH_INTERVAL_S: Final = 0.2
STALL_S: Final = 3.0
"""How long a hanging repository may hold up statements that wait for the backup's locks."""
_BLOCKED: Final = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'Waiting for backup lock'"


class BaseBackup:
    """One backup. The caller holds the node's backup lock."""

    def __init__(
        self, repository: Repository, layout: Layout, session: Session, progress: Callable[[str], None]
    ) -> None:
        self._repository = repository
        self._layout = layout
        self._session = session
        self._progress = progress
        self._notes = layout.run / "backup-notes"
        self._writing_since_s: float | None = None
        self._abort_reason = ""

    def take(self, kind: str) -> Backup:
        """Take the backup. It appears in the repository only when it is complete."""
        repository = self._repository
        archiver = Archiver(repository, self._layout, self._session)
        timeline = archiver.run()
        parent = self._parent(kind, timeline)
        actual_kind = kind if parent else "full"
        start_s = self._unused_second()
        label = _stamp(start_s) + actual_kind[0].upper()
        before = logged_history(self._session)
        draft = repository.backup_directory(label + PARTIAL)
        for leftover in draft.parent.glob(f"*{PARTIAL}"):
            leftover.remove_tree(ignore_errors=True)
        draft.parent.mkdir(exist_ok=True)
        draft.mkdir()
        try:
            stream = self._store(draft / BACKUP_STREAM, parent)
            position = self._position()
            backup = Backup(
                label=label,
                type=actual_kind,
                parent=parent.label if parent else "",
                is_substitute=actual_kind != kind and bool(repository.labels()),
                start_s=start_s,
                stop_s=int(time.time()),
                history=str(before.until(position) | logged_history(self._session).until(position)),
                server=timeline.server,
                lsn=int(self._note("*_checkpoints", r"to_lsn = (\d+)")[1]),
                timeline=timeline.number,
                segment=timeline.segments,
                lineage=lineage.read(self._layout.data),
                version=self._session.value("SELECT @@version"),
                settings=settings.fixed_at_creation(self._layout),
                size_bytes=max(self._data_bytes(), stream.size_bytes),
                stream=stream,
            )
            if archiver.run().server != timeline.server:
                raise ClusterError("backup-failed", "the server restarted during the backup. Take another one")
            write_record(draft / BACKUP_RECORD, backup)
            draft.rename(repository.backup_directory(label))
            sync_path(draft.parent)
        finally:
            draft.remove_tree(ignore_errors=True)
        return backup

    def _parent(self, kind: str, timeline: Timeline) -> Backup | None:
        """Return the base of the backup. Page LSNs are only known to be comparable within one run of a server."""
        backups = [backup for backup in self._repository.backups() if kind == "incr" or backup.type == "full"]
        if kind == "full" or not backups:
            return None
        newest = backups[-1]
        return newest if newest.server == timeline.server and newest.is_current(timeline) else None

    def _unused_second(self) -> int:
        """Return the time for the label, which must sort last even if a clock was wrong."""
        return max([int(time.time()), *(backup.start_s + 1 for backup in self._repository.backups())])

    def _data_bytes(self) -> int:
        files = self._layout.data.descendants()
        return sum(status.st_size for path, status in files if not path.name.startswith(("binlog.", "relaylog.")))

    def _store(self, path: GuardedPath, parent: Backup | None) -> Stream:
        layout = self._layout
        programs.require(layout, programs.BACKUPS)
        self._notes.remove_tree()
        self._notes.mkdir()
        words = [layout.program("mariadb-backup"), f"--defaults-file={layout.folder / 'backup.cnf'}", "--backup"]
        words += [
            "--stream=xbstream",
            *(f"--{name}={self._notes}" for name in ("target-dir", "tmpdir", "extra-lsndir")),
        ]
        if parent:
            words.append(f"--incremental-lsn={parent.lsn}")
        log_path = layout.run / LOG
        cancellation.raise_if_aborted()
        with log_path.open("w+b") as log, subprocess.Popen(words, stdout=subprocess.PIPE, stderr=log) as process:
            threading.Thread(target=self._watch, args=(process,), daemon=True).start()
            try:
                stream = write_stream(path, self._chunks(process), self._repository.key)
                status = process.wait()
            finally:
                process.kill()
            if status:
                log.seek(max(0, os.fstat(log.fileno()).st_size - CHUNK_BYTES))
                reason = self._abort_reason or errors_in(log.read().decode(errors="replace"))
                raise ClusterError("backup-failed", f"mariadb-backup failed: {reason}. See {log_path}")
        return stream

    def _chunks(self, process: subprocess.Popen[bytes]) -> Iterator[bytes]:
        output = process.stdout
        assert output is not None
        copied = 0
        for chunk in iter(lambda: output.read(CHUNK_BYTES), b""):
            self._writing_since_s = time.monotonic()
            yield chunk
            self._writing_since_s = None
            copied += len(chunk)
            self._progress(f"taking the backup, {copied >> 20} MiB copied")

    def _watch(self, process: subprocess.Popen[bytes]) -> None:
        """Kill the backup before its locks delay a demotion, or make the primary seem to hang."""
        while process.poll() is None:
            self._abort_reason = self._reason_to_abort()
            if self._abort_reason:
                process.kill()
                return
            cancellation.sleep(WATCH_INTERVAL_S)

    def _reason_to_abort(self) -> str:
        since_s = self._writing_since_s
        try:
            if self._session.value("SELECT @@global.tx_read_only"):
                return "the server is no longer the primary"
            if since_s is not None and time.monotonic() - since_s > STALL_S and self._session.value(_BLOCKED):
                return "the repository did not respond while clients waited for the backup's lock"
        except SqlError as error:
            return error.message
        return ""

    def _position(self) -> History:
        """Return the backup's position. The GTID that mariadb-backup notes is wrong after a change of the server id."""
        place = self._note("*_info", r"filename '([^']+)', position '(\d+)'")
        position = self._session.value("SELECT BINLOG_GTID_POS(%s, %s)", place[1], int(place[2]))
        if not position:
            raise ClusterError("backup-failed", f"{place[1]} was purged during the backup. Take another one")
        return History.parse(position)

    def _note(self, files: str, pattern: str) -> re.Match[str]:
        match = re.search(pattern, "".join(path.read_text(errors="replace") for path in self._notes.glob(files)))
        if match is None:
            raise ClusterError("backup-failed", f"mariadb-backup noted no position. See {self._layout.run / LOG}")
        return match


def errors_in(output: str) -> str:
    """Return the lines of a MariaDB program's output that explain its failure."""
    lines = output.strip().splitlines()
    errors = [line for line in lines if re.search("error|fail|corrupt", line, re.IGNORECASE)]
    return masking.tail("; ".join((errors or lines)[-3:]), 400)


def _stamp(unix_s: int) -> str:
    return time.strftime("%Y%m%d-%H%M%S", time.gmtime(unix_s))
