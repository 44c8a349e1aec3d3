"""One stanza of a repository: the directory ``mariadb/STANZA``, which leaves room for pgBackRest beside it.

It has ``stanza.info``, ``backup/LABEL/`` for each backup, and ``archive/TIMELINE/`` with the segments.
"""

from __future__ import annotations

import contextlib
import hashlib
import secrets
from collections.abc import Iterator
from typing import Final

from clussvc.model.resources.data.backup_options import PASSPHRASE
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.backup.files import (
    DamagedError,
    read_record,
    read_stream,
    require_stream,
    write_record,
)
from clussvc.resources.types.mariadb.backup.options import Options
from clussvc.resources.types.mariadb.backup.records import Backup, Restore, Segment, Stanza, Timeline
from clussvc.resources.types.mariadb.server.layout import sync_path

FORMAT: Final = 1
PARTIAL: Final = ".partial"
BACKUP_RECORD: Final = "backup.info"
BACKUP_STREAM: Final = "data.xbstream.z"
_DAMAGE_MARK: Final = "damaged"
_STANZA_RECORD: Final = "stanza.info"
_TIMELINE_RECORD: Final = "timeline.info"
_RESTORE_RECORD: Final = "abandoned.info"


def stanza_directory(options: Options) -> GuardedPath:
    """Return the directory of a stanza."""
    return GuardedPath(options.path) / "mariadb" / options.stanza


def stanza_exists(options: Options) -> bool:
    """Return whether this node sees the stanza."""
    return (stanza_directory(options) / _STANZA_RECORD).exists()


def create_stanza(options: Options) -> None:
    """Create a stanza, unless it exists. Only the setup does so, because an empty directory may be a missing mount."""
    directory = stanza_directory(options)
    if stanza_exists(options):
        return
    if any(directory.glob("backup/*")):
        problem = f"{directory} has backups, but no {_STANZA_RECORD}"
        raise ClusterError("backup-damaged", f"{problem}. Restore that file, or choose another --stanza")
    directory.mkdir(0o700, parents=True, exist_ok=True)
    salt = secrets.token_hex(16)
    stanza = Stanza(format=FORMAT, salt=salt, key_check=_check_of(_key(options, salt)))
    write_record(directory / _STANZA_RECORD, stanza)


def _key(options: Options, salt: str) -> bytes:
    if not options.passphrase:
        return b""
    return hashlib.scrypt(options.passphrase.encode(), salt=salt.encode(), n=1 << 14, r=8, p=5, dklen=32)


def _check_of(key: bytes) -> str:
    return hashlib.sha256(key).hexdigest() if key else ""


class Repository:
    """An existing stanza. Its methods raise ClusterError and OSError."""

    def __init__(self, options: Options) -> None:
        self.directory = stanza_directory(options)
        if not stanza_exists(options):
            remedy = "Mount the same storage there on every node, or run 'cluster mariadb setup-backups'"
            raise ClusterError("no-repository", f"{self.directory / _STANZA_RECORD} does not exist. {remedy}")
        stanza = read_record(self.directory / _STANZA_RECORD, Stanza)
        if stanza.format > FORMAT:
            raise ClusterError("not-supported", f"{self.directory} is from a later release. Upgrade this node")
        self.key = _key(options, stanza.salt)
        if self.key and not stanza.key_check:
            remedy = "Remove the passphrase, or choose another --stanza"
            raise ClusterError("wrong-passphrase", f"{self.directory} is not encrypted. {remedy}")
        if _check_of(self.key) != stanza.key_check:
            remedy = f"Give the right one with --secret-file {PASSPHRASE}=FILE"
            raise ClusterError("wrong-passphrase", f"the passphrase of {self.directory} is wrong or missing. {remedy}")

    def _names(self, part: str) -> list[str]:
        directory = self.directory / part
        paths = directory.iterdir() if directory.exists() else ()
        return sorted(path.name for path in paths if path.name[0].isdigit() and not path.suffix)

    # --- Backups --------------------------------------------------------------------------------------------------

    def backup_directory(self, label: str) -> GuardedPath:
        """Return the directory of a backup."""
        return self.directory / "backup" / label

    def labels(self) -> list[str]:
        """Return the labels of all finished backups, oldest first."""
        return self._names("backup")

    def backup(self, label: str) -> Backup:
        """Read the record of a backup."""
        return read_record(self.backup_directory(label) / BACKUP_RECORD, Backup)

    def chain(self, label: str) -> list[Backup]:
        """Return the backups that make up this one, the full one first. Checks that their files exist."""
        chain: list[Backup] = []
        while label:
            backup = self.backup(label)
            require_stream(self.backup_directory(label) / BACKUP_STREAM, backup.stream)
            chain.insert(0, backup)
            label = backup.parent
        return chain

    def backups(self) -> list[Backup]:
        """Return the backups that have all their files and no known damage, oldest first."""
        complete: dict[str, Backup] = {}
        for label in self.labels():
            if self.is_marked_damaged(label):
                continue
            with contextlib.suppress(DamagedError):
                backup = self.backup(label)
                require_stream(self.backup_directory(label) / BACKUP_STREAM, backup.stream)
                if not backup.parent or backup.parent in complete:
                    complete[label] = backup
        return list(complete.values())

    def is_marked_damaged(self, label: str) -> bool:
        """Return whether ``verify_newest`` has found a wrong checksum in a backup."""
        return (self.backup_directory(label) / _DAMAGE_MARK).exists()

    def verify_newest(self) -> None:
        """Read the chain of the newest backup. A damaged part is marked: it is then no base, and is not counted."""
        backups = self.backups()
        for backup in self.chain(backups[-1].label) if backups else ():
            directory = self.backup_directory(backup.label)
            try:
                for _ in read_stream(directory / BACKUP_STREAM, backup.stream, self.key):
                    pass
            except DamagedError:
                (directory / _DAMAGE_MARK).touch()
                sync_path(directory)
                return

    def expire(self, keep: int) -> None:
        """Delete the backups before the last ``keep`` full ones, and the segments that only they need."""
        counted = [backup for backup in self.backups() if backup.is_counted]
        if len(counted) < keep:
            return
        oldest = counted[-keep]
        for label in reversed(self.labels()):
            if label < oldest.label:
                directory = self.backup_directory(label)
                directory.rename(directory.with_suffix(PARTIAL)).remove_tree()
        timeline, segment = min((backup.timeline, backup.segment) for backup in self.backups())
        for number in self.timeline_numbers():
            if number < timeline:
                self._timeline_directory(number).remove_tree()
        for path in self._timeline_directory(timeline).glob("[0-9]*"):
            if _number_of(path) <= segment:
                path.unlink()

    # --- The archive ----------------------------------------------------------------------------------------------

    def _timeline_directory(self, number: int) -> GuardedPath:
        return self.directory / "archive" / f"{number:08}"

    def timeline_numbers(self) -> list[int]:
        """Return the numbers of all timelines, in ascending order."""
        return sorted(int(name) for name in self._names("archive") if name.isdigit())

    def timeline(self, number: int) -> Timeline:
        """Read the record of a timeline."""
        return read_record(self._timeline_directory(number) / _TIMELINE_RECORD, Timeline)

    def timelines(self) -> list[Timeline]:
        """Return the timelines whose records are intact."""
        timelines = []
        for number in self.timeline_numbers():
            with contextlib.suppress(DamagedError):
                timelines.append(self.timeline(number))
        return timelines

    def add_timeline(self, timeline: Timeline) -> None:
        """Create a timeline. The rename fails if another server has taken the number."""
        directory = self._timeline_directory(timeline.number)
        draft = directory.with_name(f"{timeline.server}{PARTIAL}")
        directory.parent.mkdir(exist_ok=True)
        draft.mkdir(exist_ok=True)
        try:
            write_record(draft / _TIMELINE_RECORD, timeline)
            draft.rename(directory)
        finally:
            draft.remove_tree(ignore_errors=True)
        sync_path(directory.parent)

    def update_timeline(self, timeline: Timeline) -> None:
        """Record the progress of the archiving."""
        write_record(self._timeline_directory(timeline.number) / _TIMELINE_RECORD, timeline)

    def segment_path(self, timeline: int, number: int, suffix: str = "binlog.z") -> GuardedPath:
        """Return the file of a segment."""
        return self._timeline_directory(timeline) / f"{number:010}.{suffix}"

    def add_segment(self, segment: Segment) -> None:
        """Record a segment whose stream is stored."""
        write_record(self.segment_path(segment.timeline, segment.number, "info"), segment)

    def segments_after(self, backup: Backup) -> Iterator[Segment]:
        """Yield the segments since a backup began, in order. One without an intact record leaves a gap."""
        for timeline in self.timeline_numbers():
            for path in sorted(self._timeline_directory(timeline).glob("[0-9]*.info")):
                if (timeline, _number_of(path)) > (backup.timeline, backup.segment):
                    with contextlib.suppress(DamagedError):
                        yield read_record(path, Segment)

    def abandon_timeline(self, now_s: int) -> None:
        """Record that the next timeline does not continue the newest one."""
        for number in self.timeline_numbers()[-1:]:
            path = self._timeline_directory(number) / _RESTORE_RECORD
            write_record(path, Restore(abandoned=number, at_s=now_s))

    def restores(self) -> list[Restore]:
        """Return the restores, oldest first."""
        return [read_record(path, Restore) for path in sorted(self.directory.glob(f"archive/*/{_RESTORE_RECORD}"))]


def _number_of(segment: GuardedPath) -> int:
    return int(segment.name.partition(".")[0])
