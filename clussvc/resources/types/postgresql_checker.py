"""Checks of the configuration of PostgreSQL resources, made with the server's own programs before it is used."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.types import postgresql_data
from clussvc.resources.types.postgresql_access import INVALID_RULES, with_absolute_paths
from clussvc.resources.types.postgresql_conf import AUTO_CONF, conf_text, listed, read_settings
from clussvc.resources.types.postgresql_home import Home
from clussvc.resources.types.postgresql_talk import literal
from clussvc.resources.types.trial import CANNOT_CHECK, Finished, Trial

PRELOADS: Final = ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries")
LIBRARY_DIRECTORIES: Final = ("lib", "lib/postgresql", "lib64", "lib64/pgsql", "lib64/postgresql", "lib/pgsql")
"""Where distributions keep the server's modules, relative to the parent of its programs."""
NEEDS_RESTART: Final = frozenset({"datafolder", "port", "user", "programfolder"})
CONNECTIONS_MIN: Final = 10
"""Leaves room for the cluster's own sessions, which check the server, manage the replicas and rewind them."""
_TRUE: Final = ("on", "true", "yes", "1")


def check_properties(values: Mapping[str, PropertyValue], trial: Trial) -> list[str]:
    """The problems with Settings and Access of a PostgreSQL Copy. A command is checked only for what it sets."""
    home, changed = Home.of(values), {name.casefold() for name in trial.changed}
    checks = [
        (check, lines)
        for name, check in (("Settings", check_settings), ("Access", check_access))
        if (lines := listed(values.get(name))) and (not changed or name.casefold() in changed)
    ]
    problems: list[str] = []
    for check, lines in checks:
        try:
            programs = postgresql_data.find_programs(
                str(values["ProgramFolder"]), postgresql_data.version_of(home.data)
            )
            problems += check(lines, home, programs, trial)
        except ClusterError as error:
            if not problems:
                raise ClusterError(CANNOT_CHECK, error.message) from error
    return problems


def check_settings(settings: Sequence[str], home: Home, programs: Path, trial: Trial) -> list[str]:
    """What ``postgres -C`` and :func:`harmful_settings` find in the property Settings."""
    given = [each.partition("=")[0].strip().lower() for each in settings]
    problems = [
        f"Settings has {name}, which the cluster sets itself. Remove it"
        for name in given
        if name == "allow_alter_system" or name.startswith("recovery_target")
    ]
    own = home.data / "postgresql.conf"
    path = trial.write("postgresql.conf", conf_text(own if own.exists() else None, settings))
    trial.give_to(home.user)
    words = [str(programs / "postgres"), "-C", "port", "-D", str(trial.folder), f"--data-directory={trial.folder}"]
    done = trial.run(words, user=home.user, environment={"LC_ALL": "C"})
    if done.status:
        problems.append(f"PostgreSQL rejects the settings: {reasons_in(done.output).replace(str(path), 'Settings')}")
    merged = read_settings(path)
    return [*problems, *_too_few_connections(merged), *harmful_settings(merged, home.data, programs)]


def _too_few_connections(settings: Mapping[str, str]) -> Iterator[str]:
    """``postgres -C`` does not compare max_connections with the reserved connections; only a start does."""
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
    """Why ``postgres -C`` failed."""
    return "; ".join(re.findall(r"LOG: +(.*)", output) or [postgresql_data.last_words(output)])


def harmful_settings(settings: Mapping[str, str], data: Path, programs: Path) -> Iterator[str]:
    """Values that ``postgres -C`` accepts although they stop a server from starting or replicating."""
    if settings.get("wal_level", "").lower() == "minimal":
        yield "wal_level is minimal, which rules out replicas. Use replica or logical"
    for name in ("max_wal_senders", "max_replication_slots"):
        if settings.get(name) == "0":
            yield f"{name} is 0, which rules out replicas. Allow at least two for each node"
    if settings.get("ssl", "").lower() in _TRUE and postgresql_data.version_of(data):
        for name, default in (("ssl_cert_file", "server.crt"), ("ssl_key_file", "server.key")):
            if not (path := data / settings.get(name, default)).exists():
                yield f"ssl is on, but {path} does not exist. Install it on every node, or set {name}"
    yield from _missing_libraries(settings, data, programs)


def _missing_libraries(settings: Mapping[str, str], data: Path, programs: Path) -> Iterator[str]:
    candidates = (programs.resolve().parent / each for each in LIBRARY_DIRECTORIES)
    libdir = next((each for each in candidates if (each / "plpgsql.so").exists()), None)
    if libdir is None:
        return
    for setting in PRELOADS:
        search = "$libdir/plugins" if setting.startswith("local") else settings.get("dynamic_library_path", "$libdir")
        for name in filter(None, (each.strip().strip('"') for each in settings.get(setting, "").split(","))):
            places = [name] if "/" in name else [f"{directory}/{name}" for directory in search.split(":")]
            paths = [data / (place.replace("$libdir", str(libdir)) + end) for place in places for end in ("", ".so")]
            if not any(path.is_file() for path in paths):
                yield f"{setting} names {name}, which is not installed in {libdir}. Correct it, or install it first"


def check_access(rules: Sequence[str], home: Home, programs: Path, trial: Trial) -> list[str]:
    """What ``pg_hba_file_rules`` finds in the property Access. It is queried in a temporary database."""
    text, _ = with_absolute_paths("".join(f"{rule}\n" for rule in rules), home.folder)
    path, data, result = trial.write("pg_hba.conf", text), trial.folder / "data", trial.folder / "result"
    query = trial.write("query", f"copy ({' '.join(INVALID_RULES.split())}) to {literal(str(result))}\n")
    trial.give_to(home.user)
    initdb = [str(programs / "initdb"), "--no-sync", "--locale=C", "--auth=trust", "--wal-segsize=1", str(data)]
    single = [str(programs / "postgres"), "--single", "-F", "-D", str(data), f"--hba-file={path}", "postgres"]
    for words in (initdb, ["sh", "-c", 'exec "$@" < "$0"', str(query), *single]):
        done = trial.run(words, user=home.user, environment={"LC_ALL": "C"})
        if done.status:
            raise ClusterError(CANNOT_CHECK, f"Access was not checked: {postgresql_data.last_words(done.output)}")
    errors = (line.split("\t") for line in result.read_text().splitlines())
    return [f"rule {number} of Access is invalid: {error}. Write it as in pg_hba.conf" for number, error, _ in errors]


def check_running_server(values: Mapping[str, PropertyValue], trial: Trial) -> list[str]:
    """The problems of a server on a shared disk, which only the node that runs it can find."""
    data, changed = trial.path_on_disk(str(values["DataFolder"])), {name.casefold() for name in trial.changed}
    if data is None or not trial.online or not (data / "postmaster.pid").exists() or changed & NEEDS_RESTART:
        return []
    programs = postgresql_data.find_programs(str(values["ProgramFolder"]), postgresql_data.version_of(data))

    def run(program: str, *words: str) -> Finished:
        environment = {"LC_ALL": "C", "PGOPTIONS": "-c default_transaction_read_only=on"}
        return trial.run([str(programs / program), *words], user=str(values["User"]), environment=environment)

    def query(database: str, text: str) -> Finished:
        return run(
            "psql", "-h", str(data), "-p", str(values["Port"]), "-d", database, "-vVERBOSITY=verbose", "-XwAtc", text
        )

    problems = []
    if not changed or changed & {"healthquery", "healthdatabase"}:
        done = query(str(values["HealthDatabase"]), str(values["HealthQuery"]))
        # The check must not write, so error 25006 only means that the query would. Status 2 is a failed connection.
        if (done.status == 1 and "25006" not in done.output) or (done.status == 2 and "does not exist" in done.output):
            problems.append(f"HealthQuery fails: {done.output.splitlines()[0]}. Correct it or HealthDatabase")
    if not changed:
        done = run("postgres", "-C", "port", "-D", str(data))
        problems += [f"the next start would fail: {reasons_in(done.output)}"] if done.status else []
        problems += _missing_libraries(read_settings(data / "postgresql.conf", data / AUTO_CONF), data, programs)
        done = query("postgres", INVALID_RULES)
        if done.output and not done.status:
            line, _, error = done.output.rpartition("|")[0].partition("|")
            problems.append(f"line {line} of pg_hba.conf is invalid, so the next start would fail: {error}")
    return problems
