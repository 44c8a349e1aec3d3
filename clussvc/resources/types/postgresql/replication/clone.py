"""Builds the data of a replica from the primary (pg_basebackup) or from the newest backup (pgBackRest).

The new data are prepared beside the old ones, which are removed or kept only afterwards; see :mod:`..server.data_sets`.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import PurePath
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.replication.kept_data import new_label
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.postgresql import facts
from clussvc.resources.types.postgresql.backup import kept_data, pgbackrest
from clussvc.resources.types.postgresql.backup.archiver import ArchiveWorker
from clussvc.resources.types.postgresql.backup.catalog import History
from clussvc.resources.types.postgresql.backup.repository import Repository
from clussvc.resources.types.postgresql.config.inherited import adapt_inherited
from clussvc.resources.types.postgresql.config.node_files import save_node_files
from clussvc.resources.types.postgresql.config.sessions import tool_environment
from clussvc.resources.types.postgresql.replication import space
from clussvc.resources.types.postgresql.replication.stall import StallWatch, Step
from clussvc.resources.types.postgresql.replication.standby_cluster import is_standby_cluster, repository_values
from clussvc.resources.types.postgresql.replication.transfer import transfer
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.logs.program_output import parsing
from clussvc.resources.types.postgresql.server.origin import (
    Origin,
    inherited_origin,
    may_delete,
    may_set_aside,
    origin_of,
    record_origin,
)
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.guarded import GuardedPath

NEW: Final = "clussvc-new"
OLD: Final = "clussvc-old"
"""These sets are removed without a check, so their names must not be ones that an administrator would choose."""
CATCHING_UP: Final = "catching-up"
"""While this file exists, the replica reads the archive. Otherwise it does not, since that would slow a promotion."""
FROM_BACKUP: Final = "from-backup"
"""Data from a backup have not reached the primary yet. If they must be replaced, the primary is copied."""
BACKUP: Final = "the newest backup"
REPOSITORY_TIMEOUT_MS: Final = 300_000
CLONES_MAX: Final = 3
RETRY_S: Final = 1.0
RETRY_MAX_S: Final = 120.0
"""The pause after a failed base backup doubles up to this limit: each attempt costs the primary a WAL segment."""
TABLESPACES: Final = """
select json_build_array(current_setting('server_version_num')::int / 10000, array(
    select pg_tablespace_location(oid) from pg_tablespace where pg_tablespace_location(oid) like '/%'))
"""


class CloneWorker(Worker):
    """Clones the database for one replica."""

    properties = (
        PropertyInfo(
            name="CloneFrom",
            kind="S",
            doc="Where a new replica gets its data: primary (the default), or backup with the primary as fallback.",
        ),
        PropertyInfo(
            name="CloneRateMB",
            kind="D",
            maximum=1024,
            doc="MB per second at which a new replica is built. 0 means no limit.",
            unit="MiB",
        ),
        PropertyInfo(
            name="WalFolder",
            kind="S",
            doc="A directory for the WAL of new replicas, usually on a separate disk. By default it is pg_wal.",
        ),
    )
    interval_s = 5.0

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._layout, self._resource, self._upstream = server.layout, server.resource, server.upstream
        self._new = data_sets.directory_of(server.layout, NEW)
        self._staged: list[GuardedPath] = []
        self._clones = 0
        """How many clones were completed since the replica last streamed."""
        self._last_error = ""
        self._pause_s, self._retry_at_s = RETRY_S, 0.0
        self._watch = StallWatch()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Iterator[str]:
        """Check CloneFrom and WalFolder."""
        yield from check_absolute(values, "WalFolder")
        if values.get("CloneFrom", "primary") not in ("primary", "backup"):
            yield f"CloneFrom is {values['CloneFrom']!r}; it must be primary or backup"
        wal, data = PurePath(str(values.get("WalFolder") or "")), PurePath(str(values.get("Folder")), "data")
        if wal.is_absolute() and (wal.is_relative_to(data) or data.is_relative_to(wal)):
            yield f"WalFolder overlaps {data}. Give a directory of its own"

    def settings(self) -> dict[str, str]:
        """Let a replica that is catching up read the archive."""
        if pgbackrest.is_configured(self.server.values) and (self._layout.directory / CATCHING_UP).exists():
            return {"restore_command": pgbackrest.standby_restore_command(self.server.values)}
        return {}

    def before_start(self) -> None:
        """Keep the archive away from data that an administrator has put there."""
        if not origin_of(self._layout).is_own:
            self.caught_up()

    def poll(self) -> None:
        """Warn while a clone makes no progress."""
        if stall := self._watch.check():
            self._resource.raise_warning("clone-stalled", stall)
        else:
            self._resource.clear_warning("clone-stalled")

    def use_archive(self) -> None:
        """Fetch missing WAL from the archive until ``caught_up``."""
        self._layout.write(CATCHING_UP, "", durable=True)

    def caught_up(self) -> None:
        """Record that the server streams from the primary, or is the primary."""
        self._clones = 0
        for name in (CATCHING_UP, FROM_BACKUP):
            (self._layout.directory / name).unlink(missing_ok=True)
        self._resource.clear_warning("base-backup")

    @property
    def may_clone(self) -> bool:
        """Whether the pause after a failed attempt is over."""
        return time.monotonic() >= self._retry_at_s

    def is_futile(self) -> bool:
        """Return whether new data have repeatedly failed to catch up, and warn if so."""
        if self._clones >= CLONES_MAX:
            self._resource.raise_warning(
                "base-backup",
                facts.ClonesExhausted(clones=self._clones),
            )
        return self._clones >= CLONES_MAX

    def clone(self, *, discard: bool = False, diverged: bool = False) -> None:
        """Replace the data. A failure causes a warning. Raises ClusterError(``data-unusable``).

        ``discard`` means that an administrator has allowed the present data to be discarded (property Discard).
        ``diverged`` means that they may have acknowledged commits which the primary lacks, and must be kept.
        """
        self._watch.step = Step("preparing its directory and its replication slot")
        try:
            self._replace_data(discard, diverged)
        finally:
            self._watch.step = None

    def _replace_data(self, discard: bool, diverged: bool) -> None:
        layout = self._layout
        label = self._label_for_present(discard, diverged)
        replaced = not data_directory.is_empty(layout.data)
        linked = layout.data.resolve() if layout.data.is_symlink() else None
        self._remove_staged()
        data_sets.remove(layout, OLD)
        try:
            data_sets.require_movable(layout)
            self.server.worker(ArchiveWorker).protect_backlog()
            if label != OLD:
                self._require_room_for_both()
            source = self._stage()
            label = self._label_for_present(discard, diverged)  # Data may have been put there meanwhile.
            self._install(label, is_proven=source != BACKUP)
        except ClusterError as error:
            if error.code in ("not-permitted", "data-unusable"):
                raise
            self._remove_staged()
            is_replaceable = self._label_for_present(discard, diverged) == OLD
            self._failed(error, self._make_room(error.message) if is_replaceable else "")
            return
        data_sets.remove(layout, OLD)
        self._pause_s, self._last_error = RETRY_S, ""
        self._resource.clear_warning("base-backup")
        self._clones += 1
        if label != OLD:
            self._report_kept(label, source)
        elif replaced:
            self._resource.report_event(facts.DataReplaced(path=str(layout.data), source=source))
        if linked:
            self._resource.report_event(
                facts.LinkReplaced(path=str(layout.data), target=str(linked), directory=str(layout.directory)),
                error=True,
            )

    def _install(self, label: str, *, is_proven: bool) -> None:
        """Put the new data in place. A base backup is proven, because it comes with all the WAL that it needs."""
        layout = self._layout
        if label != OLD:
            origin = inherited_origin(layout) or origin_of(layout)
            record = {"origin": origin.value, "usable": layout.has_data, "in_sync": False, "primary": False}
            kept_data.write_record(layout, label, record)
        save_node_files(layout)
        record_origin(layout, Origin.MADE, self._new)
        data_sets.exchange(layout, use=NEW, keep_as=label)
        if not is_proven and not is_standby_cluster(self.server.values):
            data_sets.mark_unproven(layout)

    def _require_room_for_both(self) -> None:
        layout = self._layout
        needed = space.needed_bytes(self._upstream, layout.data, self._wal_location())
        try:
            kept_data.make_room(layout, needed[layout.directory])
        except ClusterError as error:
            remedy = "To delete the present data instead of keeping them, use 'cluster postgresql rebuild'"
            raise ClusterError(error.code, f"{error.message}. {remedy}") from error

    def _report_kept(self, label: str, source: str) -> None:
        is_diverged = label.startswith(kept_data.DIVERGED)
        self._resource.report_event(
            facts.DataSetAside(
                path=str(self._layout.data),
                source=source,
                kept_path=str(data_sets.directory_of(self._layout, label)),
                is_diverged=is_diverged,
            ),
            error=is_diverged,
        )

    def _stage(self) -> str:
        """Prepare the new data, and return a description of their source."""
        values = self.server.values
        if not is_standby_cluster(values):
            self._upstream.ensure_slot()
        source = BACKUP
        if is_standby_cluster(values) and not values.get("Source"):
            self._restore_backup()
        elif not self._try_backup():
            source = "a base backup of the primary"
            self._copy_primary()
        if is_standby_cluster(values):
            self._adapt()
        return source

    def _try_backup(self) -> bool:
        values, tried = self.server.values, self._layout.directory / FROM_BACKUP
        if values.get("CloneFrom") != "backup" or not pgbackrest.is_configured(repository_values(values)):
            return False
        if tried.exists():
            return False
        try:
            self._restore_backup()
        except ClusterError as error:
            if error.code in ("not-permitted", "leader-refuses"):
                raise
            self._resource.report_event(facts.BackupUnusable(error=str(error)))
            self._remove_staged()
            return False
        self._layout.write(FROM_BACKUP, "")
        self.use_archive()
        return True

    def _restore_backup(self) -> None:
        self._watch.step = Step("asking the primary and the repository for a usable backup")
        layout, values = self._layout, repository_values(self.server.values)
        repository = Repository(values, partial(self._resource.run, user=layout.user, limit_ms=REPOSITORY_TIMEOUT_MS))
        if is_standby_cluster(values):
            catalog = repository.catalog()
            histories = {1: History(), **repository.histories(catalog.archives[-1])}
            usable = catalog.leading_to(max(histories), histories[max(histories)].ancestors)
        else:
            lineage = self._upstream.lineage()
            catalog = repository.catalog(system=lineage.end.system)
            usable = catalog.leading_to(lineage.end.timeline, lineage.ancestors)
        if not usable:
            raise ClusterError("not-copied", f"{repository.name} has no backup of the present data. Take one")
        label, version = usable[-1].label, catalog.archives[-1].version
        tablespaces, wal = repository.tablespaces(label), self._wal_location()
        for location in (*tablespaces.values(), *([wal] if wal else [])):
            self._stage_beside(location, version, is_wal=location == wal)
        arguments = pgbackrest.restore_arguments(layout, NEW, backup=label, tablespaces=tablespaces, wal=wal)
        self._resource.log_information(f"restoring the backup {label} into {layout.data}")
        argv = pgbackrest.command(values, "--log-level-console=detail", *arguments)
        transfer(self.server, self._watch, argv, {}, limit_mb=int(str(values.get("CloneRateMB") or 0)))

    def _copy_primary(self) -> None:
        self._watch.step = Step("asking the primary for its tablespaces")
        version, tablespaces = self._tablespaces()
        programs = self.server.programs()
        with contextlib.suppress(ClusterError):
            programs = data_directory.find_programs(str(self.server.values["ProgramFolder"]), version)
        argv = [str(programs / "pg_basebackup"), "-D", str(self._new), "-wP", "-c", "fast"]
        for location in tablespaces:
            pair = (str(each).replace("=", r"\=") for each in (location, self._stage_beside(location, version)))
            argv += ["-T", "=".join(pair)]
        if wal := self._wal_location():
            argv += ["--waldir", str(self._stage_beside(wal, version, is_wal=True))]
        if rate := self.server.values.get("CloneRateMB"):
            argv += ["--max-rate", f"{rate}M"]
        self._resource.log_information(f"taking a base backup of the primary into {self._layout.data}")
        argv += ["-d", self._upstream.client_conninfo()]
        transfer(self.server, self._watch, argv, tool_environment(version))

    def _tablespaces(self) -> tuple[str, list[GuardedPath]]:
        """Return the primary's major version and the locations of its tablespaces."""
        try:
            output = self._upstream.query(TABLESPACES)
            with parsing("psql", output):
                version, locations = json.loads(output)
        except ClusterError as error:
            if error.code == "leader-refuses" and is_standby_cluster(self.server.values):
                # It may admit only replication connections. Unknown tablespaces then go directly to their own paths.
                links = data_sets.links_in(data := self._layout.data)
                return data_directory.version_of(data), [to for link, to in links.items() if link.name != "pg_wal"]
            raise
        return str(version), [*map(GuardedPath, locations)]

    def _wal_location(self) -> GuardedPath | None:
        given, data = self.server.values.get("WalFolder"), self._layout.data
        return (
            data_sets.make_wal_directory(self._layout, str(given))
            if given
            else data_sets.links_in(data).get(data / "pg_wal")
        )

    def _stage_beside(self, location: GuardedPath, version: str, *, is_wal: bool = False) -> GuardedPath:
        data_sets.require_free(self._layout, location, version, is_wal=is_wal)
        data_sets.require_location(self._layout, location)
        data_sets.beside(location, NEW).remove_tree(ignore_errors=True)
        staged = data_sets.make_location(self._layout, location, NEW)
        self._staged.append(staged)
        return staged

    def _adapt(self) -> None:
        version = data_directory.version_of(self._new)
        programs = data_directory.find_programs(str(self.server.values["ProgramFolder"]), version)
        argv = [str(programs / "pg_controldata"), str(self._new)]
        done = self._resource.run(argv, user=self._layout.user, environment={"LC_ALL": "C"})
        if lacking := adapt_inherited(self._layout, self._new, data_directory.parse_control(done.output)):
            self._resource.report_event(facts.SettingsNotCopied(files=tuple(lacking)))

    def _remove_staged(self) -> None:
        data_sets.remove(self._layout, NEW)
        for directory in self._staged:
            directory.remove_tree(ignore_errors=True)
        self._staged = []

    def _make_room(self, failure: str) -> str:
        """Remove replaceable data if the new ones do not fit beside them, but are known to fit in their place.

        Returns the warning if they would not fit even then.
        """
        if "No space left" not in failure or not self._layout.data.exists() or is_standby_cluster(self.server.values):
            return ""
        with contextlib.suppress(ClusterError, OSError):
            needed = space.needed_bytes(self._upstream, self._layout.data, self._wal_location())
            if shortage := space.shortage(self._layout.data, needed):
                return f"{shortage}, so the present data are kept. Free some space, or enlarge the disk"
            self._remove_old()
            self._resource.report_event(facts.DataRemoved(path=str(self._layout.data)))
        return ""

    def _remove_old(self) -> None:
        save_node_files(self._layout)
        data_sets.exchange(self._layout, use="", keep_as=OLD)
        data_sets.remove(self._layout, OLD)

    def _failed(self, error: ClusterError, shortage: str = "") -> None:
        """Report the cause, and set the time of the next attempt."""
        started = error.code != "leader-refuses"
        if started or error.message == self._last_error:  # A new primary refuses replicas for a moment.
            self._resource.raise_warning("base-backup", shortage or facts.CloneFailed(error=error.message))
        self._last_error = error.message
        self._retry_at_s = time.monotonic() + (self._pause_s if started else RETRY_S)
        if started:
            self._pause_s = min(2 * self._pause_s, RETRY_MAX_S)

    def _label_for_present(self, discard: bool, diverged: bool) -> str:
        """Return the label under which the present data are kept, or OLD if they may be deleted."""
        layout = self._layout
        if discard or (may_delete(layout) and not diverged):
            return OLD
        if not may_set_aside(layout):
            raise self._upstream.unusable_error("were not created by the cluster and cannot replicate from the primary")
        return new_label(layout.data, kept_data.DIVERGED if diverged else kept_data.REPLACED)
