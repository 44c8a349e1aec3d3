"""Restores a backup into the data set ``restore``, and recovers it to its target. The present data are not touched.

The result has all the WAL that it needs in pg_wal, so its promotion does not depend on the repository.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.backup import kept_data, pgbackrest
from clussvc.resources.types.postgresql.backup.catalog import Backup
from clussvc.resources.types.postgresql.backup.kept_data import STAGED
from clussvc.resources.types.postgresql.backup.recovery_plan import RecoveryPlan
from clussvc.resources.types.postgresql.backup.recovery_server import (
    NOT_REACHED,
    RESERVE_BYTES,
    Examine,
    RecoveryServer,
    require_reserve,
    stop_leftover_server,
)
from clussvc.resources.types.postgresql.backup.repository import FAILED, Repository
from clussvc.resources.types.postgresql.config.inherited import adapt_inherited
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.operations.paused_work import pausing_settings
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, read_settings
from clussvc.resources.types.postgresql.server.data_directory import parse_control
from clussvc.resources.types.postgresql.server.programs import RESTORES, describe_absent
from clussvc.resources.types.postgresql.server.timelines import history_name, segment_start, segment_suffix
from clussvc.system.guarded import GuardedPath


class Staging:
    """One restore on this node. ``is_copy`` means that the backup is not from the group's own repository."""

    def __init__(
        self, context: Job, repository: Repository, plan: RecoveryPlan, *, is_copy: bool, examine: Examine | None = None
    ) -> None:
        self._examine = examine
        self._context, self._repository, self._plan, self._is_copy = context, repository, plan, is_copy
        self._layout = context.layout
        self._data = data_sets.directory_of(self._layout, STAGED)
        self._programs = data_directory.find_programs(str(context.values["ProgramFolder"]), plan.archive.version)
        self._request = {"target": asdict(plan.target), "system": plan.archive.system, "from": repository.name}

    def run(self) -> dict[str, Any]:
        """Return where the recovery has ended. After an error, the set is kept only if a repetition can continue."""
        data_sets.make_directory(self._layout, self._layout.directory)
        data_sets.finish_exchange(self._layout)
        stop_leftover_server(self._data, self._layout.user)
        resumed = self._resumable()
        attempts = [each for each in self._plan.backups if each.label != resumed]
        while True:
            try:
                return self._recover(resumed or self._restore(attempts.pop(0)))
            except (ClusterError, OSError) as error:
                code, resumed = getattr(error, "code", ""), ""
                if code != FAILED or not self._resumable():
                    kept_data.discard(self._layout, STAGED)
                if code != NOT_REACHED or not attempts:
                    raise

    def _resumable(self) -> str:
        """Return the backup that an earlier attempt at this target has restored completely."""
        earlier = kept_data.read_record(self._layout, STAGED)
        if earlier.get("request") != self._request or not (self._data / "standby.signal").exists():
            return ""
        same_branch = earlier["timeline"] == self._plan.timeline or self._plan.history.continues(earlier["timeline"])
        return str(earlier["backup"]) if same_branch else ""

    def _restore(self, backup: Backup) -> str:
        layout, shown = self._layout, -1
        kept_data.discard(layout, STAGED)
        tablespaces = self._repository.tablespaces(backup.label)
        if self._is_copy and tablespaces:
            parent = data_sets.make_directory(layout, layout.directory / "tablespaces")
            tablespaces = {oid: parent / oid for oid in tablespaces}
        configured = str(self._context.values.get("WalFolder") or "")
        wal = data_sets.links_in(layout.data).get(layout.data / "pg_wal")
        if configured and wal in (None, GuardedPath(configured)):
            wal = data_sets.make_wal_directory(layout, configured)
        for home in filter(None, (*tablespaces.values(), wal)):
            data_sets.require_free(layout, home, self._plan.archive.version, is_wal=home == wal)
        self._require_space(backup, tablespaces)

        def on_line(line: str) -> None:
            nonlocal shown
            if (percent := pgbackrest.percent_in(line) or 0) > shown:
                shown = percent
                self._context.progress(f"restoring the backup {backup.label}, {percent}%")
            require_reserve(self._data)

        arguments = pgbackrest.restore_arguments(layout, STAGED, backup=backup.label, tablespaces=tablespaces, wal=wal)
        argv = pgbackrest.command(self._repository.values, *arguments, "--log-level-console=detail")
        done = self._context.run(argv, on_line=on_line)
        if done.status:
            problem = f"the backup {backup.label} of {self._repository.name} cannot be restored"
            remedy = "Check the repository; if the backup is damaged, take a full one"
            raise ClusterError(FAILED, f"{problem}: {pgbackrest.failure_reason(done.output)}. {remedy}")
        self._adapt_settings()
        return backup.label

    def _require_space(self, backup: Backup, tablespaces: Mapping[str, GuardedPath]) -> None:
        places = [self._layout.directory, *tablespaces.values()]
        existing = (next(filter(GuardedPath.exists, (each, *each.parents))) for each in places)
        free = sum({each.stat().st_dev: each.free_bytes() for each in existing}.values())
        if free < (needed := backup.size_bytes + RESERVE_BYTES):
            problem = f"the restore needs {needed >> 20} MiB beside the present data, but {free >> 20} MiB are free"
            raise ClusterError("disk-full", f"{problem}. Free some space, or use another --node")

    def _adapt_settings(self) -> None:
        layout, data = self._layout, self._data
        if self._is_copy or not (data / "postgresql.conf").exists():
            control = parse_control(self._context.run([self._programs / "pg_controldata", data]).output)
            adapt_inherited(layout, data, control)
        if self._is_copy:
            inherited = read_settings(data / "postgresql.conf", user=layout.user)
            text = (data / "postgresql.conf").read_text() + pausing_settings(inherited)
            layout.write(f"{data.name}/postgresql.conf", text, durable=True)
        elif (layout.data / AUTO_CONF).exists():
            layout.write(f"{data.name}/{AUTO_CONF}", (layout.data / AUTO_CONF).read_text(), durable=True)

    def _recover(self, backup: str) -> dict[str, Any]:
        layout, plan = self._layout, self._plan
        kept_data.write_record(layout, STAGED, {"request": self._request, "backup": backup, "timeline": plan.timeline})
        kept_data.set_recovery(layout, self._data, {})
        self._context.progress("starting the recovery")
        last = self.last_segment() if plan.target.kind == "latest" else ""
        own = layout.data / "postgresql.conf"
        server = RecoveryServer(self._context, self._repository, self._data, self._programs, self._examine)
        server.run(
            own if own.exists() and not self._is_copy else self._data / own.name,
            plan.target.settings() | {"recovery_target_timeline": str(plan.timeline)},
        )
        self._require_target(server, last)
        if server.examination_error is not None:
            raise server.examination_error
        timeline = plan.timeline_at(server.offset)
        self._keep_only(timeline)
        self._remove_dropped_tablespaces()
        kept_data.set_recovery(layout, self._data, plan.target.settings() | {"recovery_target_timeline": str(timeline)})
        return {"backup": backup, "timeline": timeline, "lsn": server.lsn, "last_commit": server.last_commit}

    def last_segment(self) -> str:
        """Return the newest archived segment on the way to the plan's timeline, or an empty string."""
        timelines = self._plan.timeline, *sorted(self._plan.history.ancestors, reverse=True)
        return next(
            filter(None, (self._repository.last_segment(self._plan.archive, each)[0] for each in timelines)), ""
        )

    def _require_target(self, server: RecoveryServer, last: str) -> None:
        plan, size = self._plan, server.segment_bytes
        end = server.lsn + (server.last_commit and f", after the commit of {server.last_commit}")
        if plan.target.kind != "latest" and not server.at_target:
            problem = f"the target was not reached: the archived WAL of timeline {plan.timeline} ends at {end}"
            remedy = "Choose an earlier target, another --timeline, or --latest"
            if plan.target.kind == "name":
                remedy = f"There is no restore point {plan.target.value!r} in it; check the name, or try --timeline"
            raise ClusterError(NOT_REACHED, f"{problem}. {remedy}")
        if server.half_dropped and plan.target.kind in ("time", "xid"):
            # A replay stops only at the next commit, and DROP DATABASE removes the files before its commit.
            lack = describe_absent(self._programs, RESTORES)
            lsn = "" if lack else server.after_last_commit()
            remedy = f"Use --lsn {lsn}, which has the same commits" if lsn else "Choose an earlier target"
            if lack:
                remedy += f". The exact position is unknown, because {lack}"
            problem = f"at this target, DROP DATABASE has already destroyed {', '.join(server.half_dropped)}"
            raise ClusterError("target-unusable", f"{problem}. {remedy}")
        if last:
            needed = segment_start(last, size) + 1
            if fork := plan.history.ancestors.get(int(last[:8], 16)):
                needed = min(needed, (fork // size - 1) * size + 1)  # The segment of the fork belongs to the child.
            if server.offset < needed:
                problem = f"the archive has a gap at {end}, and continues up to {last}"
                remedy = "Start the former primary so that it archives its WAL, or choose a target before the gap"
                raise ClusterError(NOT_REACHED, f"{problem}. {remedy}")
            ends_early = not fork and server.offset < segment_start(last, size) + size
            if self._examine is not None and server.invalid_record and ends_early:
                problem = f"the archived segment {last} is damaged: {server.invalid_record}"
                raise ClusterError(NOT_REACHED, f"{problem}. A restore can only reach a target before {server.lsn}")

    def _keep_only(self, timeline: int) -> None:
        """Leave the WAL of later timelines out, so that the promotion forks from the timeline of the target."""
        wal = self._data / "pg_wal"
        for path in sorted(wal.glob("[0-9A-F]" * 24)):
            if int(path.name[:8], 16) > timeline:
                # The segment of a fork is archived under the later timeline, and begins with the WAL of the earlier.
                # After a fork at its very start it has none, and a server that reads ahead would reject it forever.
                fork, size = self._plan.history.ancestors[timeline], path.stat().st_size
                if fork % size and path.name[8:] == segment_suffix(fork, size):
                    self._mark_archived(path.replace(wal / f"{timeline:08X}{path.name[8:]}").name)
                path.unlink(missing_ok=True)
                (wal / "archive_status" / f"{path.name}.done").unlink(missing_ok=True)
        # With all history files, even a new cluster chooses a timeline number that the archive does not have.
        for number, history in self._plan.histories.items():
            self._write_wal_file(history_name(number), history.text)
            self._mark_archived(history_name(number))

    def _mark_archived(self, name: str) -> None:
        self._write_wal_file(f"archive_status/{name}.done", "")

    def _write_wal_file(self, name: str, text: str) -> None:
        self._layout.write(f"{self._data.name}/pg_wal/{name}", text, durable=True)

    def _remove_dropped_tablespaces(self) -> None:
        """Remove the links that a replayed DROP TABLESPACE could not remove from the read-only pg_tblspc."""
        for link, location in data_sets.checked_links(self._layout, self._data).items():
            if not any(location.iterdir()):
                link.unlink()
                location.rmdir()
