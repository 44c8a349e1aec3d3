"""Runs pg_upgrade on a replica's data. It copies the files, so the old data stay usable whatever happens.

The result is the data set ``upgrade``. pg_upgrade puts its tablespaces into the locations of the old ones, in a
subdirectory for the new version. The file ``upgrading`` names that version while those subdirectories are temporary.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin import masking
from clussvc.resources.types.postgresql.config.sessions import session_options
from clussvc.resources.types.postgresql.config.settings import FILE
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.migration.config_import import DISABLED
from clussvc.resources.types.postgresql.migration.tools import control_of, output_of, scratch_directory, settings_text
from clussvc.resources.types.postgresql.server import data_directory, data_sets, unlogged_rows
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, read_settings
from clussvc.resources.types.postgresql.server.data_directory import version_of
from clussvc.resources.types.postgresql.server.layout import SLOT_PREFIX, ReplicaLayout
from clussvc.system.files import replace_file, sync_directory
from clussvc.system.guarded import GuardedPath

STAGED: Final = "upgrade"
UPGRADING: Final = "upgrading"
CONVERTED: Final = "upgrading.done"
"""Exists when the staged set is complete, and names the last checkpoint of the data that it was made from."""
LOGS: Final = "upgrade-logs"
CHECKSUMS_BY_DEFAULT_VERSION: Final = 18
JOBS_MAX: Final = 8
REPORT_LENGTH_MAX: Final = 1_500
_SERVER_FILES: Final = re.compile(
    r"base|global|pg_[a-z_]+|PG_VERSION|postmaster\..*|.*\.signal|backup_(label|manifest).*|tablespace_map.*"
    r"|current_logfiles|log|lost\+found|pg_upgrade_output\.d|autoprewarm\.blocks|core(\.\d+)?|\..*"
)
"""The entries of a data directory that are not carried over. All others are configuration."""


def settings_of(layout: ReplicaLayout) -> dict[str, str]:
    """Return the replica's settings from all sources, except those about its location and role."""
    found = read_settings(layout.directory / FILE, layout.data / AUTO_CONF, user=layout.user)
    return {name: value for name, value in found.items() if name not in DISABLED or name == "stats_temp_directory"}


def parallel_jobs() -> str:
    """Return the option that sets the number of parallel processes."""
    return f"--jobs={min(len(os.sched_getaffinity(0)), JOBS_MAX)}"


def tablespace_directories(layout: ReplicaLayout, version: str) -> Iterator[GuardedPath]:
    """Yield the subdirectories for a major version in the locations of the present tablespaces."""
    for link, target in data_sets.checked_links(layout, layout.data).items():
        if link.name != "pg_wal":
            yield from data_sets.contents(target, version, is_wal=False)


def remove_staged(layout: ReplicaLayout) -> None:
    """Remove what a conversion has left, unless it has become the data in use."""
    data_sets.finish_exchange(layout)
    marker = layout.directory / UPGRADING
    if not marker.exists():
        return
    (layout.directory / CONVERTED).unlink(missing_ok=True)
    sync_directory(layout.directory)
    if (staged := data_sets.directory_of(layout, STAGED)).exists():
        data_directory.refuse_second_server(staged)
    if (version := str(int(marker.read_text()))) != data_directory.version_of(layout.data):
        for path in tablespace_directories(layout, version):
            path.remove_tree()
    data_sets.remove(layout, STAGED)
    if wal := _wal_location(layout):
        data_sets.remove_location(layout, data_sets.beside(wal, STAGED))
    marker.unlink()
    sync_directory(layout.directory)


def stop_leftover_servers(context: Job) -> None:
    """Stop the servers of a pg_upgrade that was killed. They are recognised by their socket directory."""
    layout = context.layout
    for data in (layout.data, data_sets.directory_of(layout, STAGED)):
        lock = data / "postmaster.pid"
        if lock.exists() and str(layout.directory / LOGS) in lock.read_text() and data_directory.processes_in(data):
            output_of(context, context.programs / "pg_ctl", "stop", "--mode=fast", "--timeout=3600", "-D", data)


def is_converted(context: Job) -> bool:
    """Return whether the staged set is complete, and the present data have not been the primary's since."""
    checkpoint = context.layout.read(CONVERTED)
    staged = data_directory.version_of(data_sets.directory_of(context.layout, STAGED))
    return bool(staged and checkpoint) and checkpoint == _last_checkpoint(context)


def _last_checkpoint(context: Job) -> str:
    control = control_of(context, context.programs, context.layout.data)
    return f"{control['Database cluster state']} at {control['Latest checkpoint location']}"


def _wal_location(layout: ReplicaLayout) -> GuardedPath | None:
    return data_sets.links_in(layout.data).get(layout.data / "pg_wal")


class Conversion:
    """The conversion of this node's data to a major version."""

    def __init__(self, context: Job, programs: Path, version: str, template: Sequence[str]) -> None:
        """``template`` has the encoding, collation and character classification of template0."""
        self._context, self._layout = context, context.layout
        self._programs, self._version, self._template = programs, version, template

    def check(self, *, with_settings: bool) -> None:
        """Run ``pg_upgrade --check`` against the running server. Raises ClusterError with its findings."""
        settings = settings_of(self._layout) if with_settings else {"wal_level": "logical"}
        with scratch_directory(self._context) as work:
            self._initdb(work / "data", None)
            # The running server holds the memory that its settings ask for.
            self._run(work, work / "data", settings | {"shared_buffers": "32MB", "huge_pages": "off"}, "--check")

    def convert(self) -> None:
        """Create the staged set from the stopped data of the last primary."""
        context, layout = self._context, self._layout
        stop_leftover_servers(context)
        data_directory.refuse_second_server(layout.data)
        if is_converted(context):
            return
        remove_staged(layout)
        new, work = data_sets.directory_of(layout, STAGED), layout.directory / LOGS
        for path in filter(GuardedPath.exists, (new, *tablespace_directories(layout, self._version))):
            raise ClusterError("data-exists", f"{path} exists already. Move it away")
        layout.write(UPGRADING, self._version, durable=True)
        work.remove_tree(ignore_errors=True)
        data_sets.make_directory(layout, work)
        self._leave_recovery()
        self._initdb(new, _wal_location(layout))
        try:
            self._run(work, new, settings_of(layout), parallel_jobs(), "--retain")
        except ClusterError as error:
            raise ClusterError(error.code, f"{error.message}. The logs are in {work}") from error
        finally:
            if (logs := new / "pg_upgrade_output.d").exists():
                logs.rename(work / logs.name)
            # After the exchange, this script would delete the new data.
            (work / "delete_old_cluster.sh").unlink(missing_ok=True)
        logged = settings_of(layout).get("log_directory")
        own = [each for each in layout.data.iterdir() if not _SERVER_FILES.fullmatch(each.name) and each.name != logged]
        output_of(context, "cp", "-a", "--remove-destination", "-t", new, *own)
        output_of(context, "sync", "--file-system", new)
        layout.write(CONVERTED, _last_checkpoint(context), durable=True)

    def _leave_recovery(self) -> None:
        """Turn the standby that a stopped primary becomes into a cleanly stopped primary, on the same timeline."""
        layout = self._layout
        self._context.progress("Preparing the old data")
        layout.clear_standby_mark()
        (layout.data / "standby.signal").unlink(missing_ok=True)
        data_directory.await_shared_memory_release(layout.data)
        data_directory.remove_stale_locks(layout.data)
        for slot in layout.data.glob(f"pg_replslot/{SLOT_PREFIX}*"):
            slot.remove_tree()
        options = (f"--{name}={value}" for name, value in self._old_options().items())
        server = self._context.programs / "postgres"
        with unlogged_rows.ending_recovery(layout):
            output_of(self._context, server, "--single", "-D", layout.data, *options, "postgres")

    def _initdb(self, new: GuardedPath, wal: GuardedPath | None) -> None:
        context = self._context
        context.progress(f"Creating an empty PostgreSQL {self._version} database")
        control = control_of(context, context.programs, self._layout.data)
        encoding, collate, ctype = self._template
        options = [
            "--no-sync",
            "--auth=peer",
            f"--encoding={encoding}",
            f"--lc-collate={collate}",
            f"--lc-ctype={ctype}",
        ]
        options.append(f"--wal-segsize={int(control['Bytes per WAL segment']) >> 20}")
        if control["Data page checksum version"] != "0":
            options.append("--data-checksums")
        elif int(self._version) >= CHECKSUMS_BY_DEFAULT_VERSION:
            options.append("--no-data-checksums")
        if wal:
            options.append(f"--waldir={data_sets.make_location(self._layout, wal, STAGED)}")
        output_of(context, self._programs / "initdb", "-D", new, *options)

    def _options(self, data: GuardedPath, config: GuardedPath) -> dict[str, object]:
        return {
            "data_directory": data,
            "config_file": config,
            "hba_file": self._layout.directory / "access.conf",
            "synchronous_standby_names": "",
            "wal_log_hints": "on",
            "archive_mode": "off",
            "logging_collector": "off",
            "ssl": "off",
            "statement_timeout": 0,
            "default_transaction_read_only": "off",
        }

    def _old_options(self) -> dict[str, object]:
        """Return settings that also retain the WAL which replicas and the archive need if the upgrade is abandoned."""
        settings = settings_of(self._layout)
        return {
            **self._options(self._layout.data, self._layout.directory / FILE),
            "wal_keep_size": f"{self._context.values['KeepMB']}MB",
            "archive_mode": settings.get("archive_mode", "off"),
            **{name: "" for name in ("archive_command", "archive_library") if name in settings},
        }

    def _run(self, work: GuardedPath, new: GuardedPath, settings: Mapping[str, str], *more: str) -> None:
        context, layout = self._context, self._layout
        replace_file(work / "new.conf", settings_text(settings).encode())
        argv: list[str | Path] = [self._programs / "pg_upgrade", *more, "--socketdir", work]
        argv += ["-b", context.programs, "-d", layout.data, "-p", str(layout.port)]
        argv += ["-B", self._programs, "-D", new, "-P", str(layout.port % 65_535 + 1)]
        for flag, options in (("-o", self._old_options()), ("-O", self._options(new, work / "new.conf"))):
            argv += [flag, " ".join(f"-c {name}='{value}'" for name, value in options.items())]

        def show(line: str) -> None:
            if line.endswith(" ok"):
                context.progress(
                    f"pg_upgrade is running; its last completed step is: {line.removesuffix('ok').strip()}"
                )

        context.progress("Running pg_upgrade")
        environment = {"PGCTLTIMEOUT": "86400", "PGOPTIONS": session_options(version_of(layout.data))}
        done = context.run(argv, directory=work, environment=environment, on_line=show)
        if done.status:
            raise ClusterError("upgrade-failed", f"pg_upgrade failed: {_report(done.output, work, new)}")


def _report(output: str, work: GuardedPath, new: GuardedPath) -> str:
    """Return the failed step of pg_upgrade, with the lists and errors in the files to which it refers."""
    text = re.split(r" ok\n|-{5,}\n", output)[-1].replace("Failure, exiting", "")
    for path in (*work.glob("*.*"), *(new / "pg_upgrade_output.d").rglob("*.*")):
        if path.suffix in (".txt", ".log") and path.name in text and not path.is_symlink():
            lines = []
            with contextlib.suppress(OSError):  # The log of a large schema may exceed what is loaded.
                lines = path.read_text(errors="replace").splitlines()
            details = [line for line in lines if path.suffix == ".txt" or re.search("(ERROR|FATAL): ", line)]
            text = f"{text.replace(str(path), path.name)} ({'; '.join(details[:10])})"
    return masking.head(" ".join(text.split()), REPORT_LENGTH_MAX).rstrip(".") or "it was killed"
