"""Checks of the configuration of PostgreSQL resources, made with the server's own programs before it is used."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.types.config_check import CANNOT_CHECK, Trial
from clussvc.resources.types.postgresql.config.hba import INVALID_RULES, with_absolute_paths
from clussvc.resources.types.postgresql.config.sessions import as_options, no_timeouts
from clussvc.resources.types.postgresql.config.unsafe import unsafe_settings
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, TRUE_WORDS, conf_text, read_settings
from clussvc.resources.types.postgresql.server.connection import literal
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.guarded import GuardedPath

PRELOADS: Final = ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries")
LIBRARY_DIRECTORIES: Final = ("lib", "lib/postgresql", "lib64", "lib64/pgsql", "lib64/postgresql", "lib/pgsql")
"""Where distributions keep the server's modules, relative to the parent of its programs."""
NEEDS_RESTART: Final = frozenset({"datafolder", "port", "user", "programfolder"})
CONNECTIONS_MIN: Final = 10
"""Minimum max_connections. It leaves room for the cluster's sessions for health checks, replica management
and rewinds.
"""


def check_properties(values: Mapping[str, PropertyValue], trial: Trial) -> list[str]:
    """Return the problems with Settings and Access of a PostgreSQL Replica. A change is checked only for what
    it sets.
    """
    layout, changed = ReplicaLayout.of(values), {name.casefold() for name in trial.changed}
    checks = [
        (check, lines)
        for name, check in (("Settings", check_settings), ("Access", check_access))
        if (lines := listed(values, name)) and (not changed or name.casefold() in changed)
    ]
    problems: list[str] = []
    for check, lines in checks:
        try:
            programs = data_directory.find_programs(
                str(values["ProgramFolder"]), data_directory.version_of(layout.data)
            )
            problems += check(lines, layout, programs, trial)
        except ClusterError as error:
            if not problems:
                raise ClusterError(CANNOT_CHECK, error.message) from error
    return problems


def check_programs(values: Mapping[str, PropertyValue], trial: Trial) -> list[str]:
    """Return the problem if ProgramFolder does not have the major version of a replica's data."""
    wanted = data_directory.version_of(ReplicaLayout.of(values).data)
    server = data_directory.find_programs(str(values["ProgramFolder"]), wanted) / "postgres"
    found = re.search(r"\) (\d+)", trial.run([str(server), "--version"], user=str(values["User"])).output)
    if not wanted or not found or found[1] == wanted:
        return []
    problem = f"ProgramFolder has PostgreSQL {found[1]}, but the data on {trial.node} are from version {wanted}"
    return [f"{problem}. Correct it, or use 'cluster postgresql upgrade'"]


def check_settings(settings: Sequence[str], layout: ReplicaLayout, programs: Path, trial: Trial) -> list[str]:
    """Return the problems that ``postgres -C`` and :func:`harmful_settings` find in the property Settings."""
    given = [each.partition("=")[0].strip().lower() for each in settings]
    problems = [
        f"Settings has {name}, which the cluster sets itself. Remove it"
        for name in given
        if name == "allow_alter_system" or name.startswith("recovery_target")
    ]
    own = layout.data / "postgresql.conf"
    path = trial.write("postgresql.conf", conf_text(own if own.exists() else None, settings))
    trial.give_to(layout.user)
    argv = [str(programs / "postgres"), "-C", "port", "-D", str(trial.folder), f"--data-directory={trial.folder}"]
    done = trial.run(argv, user=layout.user, environment={"LC_ALL": "C"})
    if done.status:
        problems.append(f"PostgreSQL rejects the settings: {reasons_in(done.output).replace(str(path), 'Settings')}")
    merged = read_settings(path, user=layout.user)
    unsafe = unsafe_settings([(name, merged.get(name, ""), "") for name in given], is_replicated=True)
    if unsafe and (trial.changed or not trial.online):  # A running replica reports them itself.
        trial.warn(*unsafe.values())
    return [*problems, *_too_few_connections(merged), *harmful_settings(merged, layout.data, programs)]


def _too_few_connections(settings: Mapping[str, str]) -> Iterator[str]:
    """Check that max_connections exceeds the reserved connections. The server checks that at start, but not with
    ``-C``.
    """
    defaults = {"max_connections": "100", "superuser_reserved_connections": "3", "reserved_connections": "0"}
    values = [settings.get(name, default) for name, default in defaults.items()]
    if all(value.isdecimal() for value in values):
        allowed, *reserved = map(int, values)
        if allowed < (least := max(CONNECTIONS_MIN, sum(reserved) + 1)):
            yield (
                f"max_connections is {allowed}, too few for the {sum(reserved)} reserved connections and the cluster's"
                f" own. Use at least {least}"
            )


def reasons_in(output: str) -> str:
    """Return why ``postgres -C`` failed."""
    reasons = re.findall(r"LOG: +(?! |skipping missing configuration file)(.*)", output)
    return "; ".join(reasons or [data_directory.failure_reason(output)])


def harmful_settings(settings: Mapping[str, str], data: GuardedPath, programs: Path) -> Iterator[str]:
    """Yield the values that ``postgres -C`` accepts although they stop a server from starting or replicating."""
    if settings.get("wal_level", "").lower() == "minimal":
        yield "wal_level is minimal, which rules out replicas. Use replica or logical"
    for name in ("max_wal_senders", "max_replication_slots"):
        if settings.get(name) == "0":
            yield f"{name} is 0, which rules out replicas. Allow at least two for each node"
    if settings.get("ssl", "").lower() in TRUE_WORDS and data_directory.version_of(data):
        for name, default in (("ssl_cert_file", "server.crt"), ("ssl_key_file", "server.key")):
            if not (path := data / settings.get(name, default)).exists():
                yield f"ssl is on, but {path} does not exist. Install it on every node, or set {name}"
    yield from _missing_libraries(settings, data, programs)


def _missing_libraries(settings: Mapping[str, str], data: GuardedPath, programs: Path) -> Iterator[str]:
    candidates = (programs.resolve().parent / each for each in LIBRARY_DIRECTORIES)
    libdir = next((each for each in candidates if (each / "plpgsql.so").exists()), None)
    if libdir is None:
        return
    for setting in PRELOADS:
        search = "$libdir/plugins" if setting.startswith("local") else settings.get("dynamic_library_path", "$libdir")
        for name in filter(None, (each.strip().strip('"') for each in settings.get(setting, "").split(","))):
            places = [name] if "/" in name else [f"{directory}/{name}" for directory in search.split(":")]
            paths = [
                data / (candidate.replace("$libdir", str(libdir)) + end) for candidate in places for end in ("", ".so")
            ]
            if not any(path.is_file() for path in paths):
                yield f"{setting} names {name}, which is not installed in {libdir}. Correct it, or install it first"


def check_access(rules: Sequence[str], layout: ReplicaLayout, programs: Path, trial: Trial) -> list[str]:
    """Return the problems that ``pg_hba_file_rules`` finds in the property Access, using a temporary database."""
    text, _ = with_absolute_paths("".join(f"{rule}\n" for rule in rules), layout.directory)
    path, data, result = trial.write("pg_hba.conf", text), trial.folder / "data", trial.folder / "result"
    query = trial.write("query", f"copy ({' '.join(INVALID_RULES.split())}) to {literal(str(result))}\n")
    trial.give_to(layout.user)
    initdb = [str(programs / "initdb"), "--no-sync", "--locale=C", "--auth=trust", "--wal-segsize=1", str(data)]
    single = [str(programs / "postgres"), "--single", "-F", "-D", str(data), f"--hba-file={path}", "postgres"]
    for argv in (initdb, ["sh", "-c", 'exec "$@" < "$0"', str(query), *single]):
        done = trial.run(argv, user=layout.user, environment={"LC_ALL": "C"})
        if done.status:
            raise ClusterError(CANNOT_CHECK, f"Access was not checked: {data_directory.failure_reason(done.output)}")
    errors = (line.split("\t") for line in result.read_text().splitlines())
    return [f"rule {number} of Access is invalid: {error}. Write it as in pg_hba.conf" for number, error, _ in errors]


def check_running_server(values: Mapping[str, PropertyValue], trial: Trial) -> list[str]:
    """Return the problems of a server on a shared disk, which only the node that runs it can find."""
    data, changed = trial.path_on_disk(str(values["DataFolder"])), {name.casefold() for name in trial.changed}
    if data is None or not trial.online or not (data / "postmaster.pid").exists() or changed & NEEDS_RESTART:
        return []
    programs = data_directory.find_programs(str(values["ProgramFolder"]), data_directory.version_of(data))

    def run(program: str, *argv: str) -> FinishedCommand:
        settings = no_timeouts(data_directory.version_of(data)) | {"default_transaction_read_only": "on"}
        environment = {"LC_ALL": "C", "PGOPTIONS": as_options(settings)}
        return trial.run([str(programs / program), *argv], user=str(values["User"]), environment=environment)

    def query(database: str, text: str) -> FinishedCommand:
        return run(
            "psql", "-h", str(data), "-p", str(values["Port"]), "-d", database, "-vVERBOSITY=verbose", "-XwAtc", text
        )

    problems = []
    if not changed or changed & {"healthquery", "healthdatabase"}:
        done = query(str(values["HealthDatabase"]), str(values["HealthQuery"]))
        # The check must not write, so error 25006 only means that the query would. Status 2 is a failed connection.
        if (done.status == 1 and "25006" not in done.output) or (done.status == 2 and "does not exist" in done.output):
            reason = done.output.partition("\n")[0] or "psql printed nothing"
            problems.append(f"HealthQuery fails: {reason}. Correct it or HealthDatabase")
    if not changed:
        done = run("postgres", "-C", "port", "-D", str(data))
        problems += [f"the next start would fail: {reasons_in(done.output)}"] if done.status else []
        configured = read_settings(data / "postgresql.conf", data / AUTO_CONF, user=str(values["User"]))
        problems += _missing_libraries(configured, data, programs)
        done = query("postgres", INVALID_RULES)
        if done.output and not done.status:
            line, _, error = done.output.rpartition("|")[0].partition("|")
            problems.append(f"line {line} of pg_hba.conf is invalid, so the next start would fail: {error}")
    return problems
