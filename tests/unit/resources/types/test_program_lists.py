"""The databases' lists of programs, compared with what their source runs."""

import ast
import re
from pathlib import Path

import pytest

from clussvc.resources import types
from clussvc.resources.types.mariadb.server import programs as mariadb
from clussvc.resources.types.postgresql.server import programs as postgresql

ROOT = Path(types.__file__).parent
BASE_SYSTEM = {"sh", "env", "cp", "sync", "tail", "test", "mkdir"}
"""Every machine has these."""
IF_PRESENT = {"pg_config", "restorecon", "mysqld"}
"""These are run only where they are found."""
RUN_BY_OTHERS = {"pg_dump", "pg_dumpall", "pg_restore", "mariadb-check"}
FEATURES = {
    r"postgresql/shared_disk": postgresql.SHARED_DISK,
    r"postgresql/backup/restore_test": postgresql.REPLICA + postgresql.RESTORE_TESTS,
    r"postgresql/backup/recovery_server": postgresql.REPLICA + postgresql.RESTORES,
    r"postgresql/(backup/|jobs/backup|jobs/restore)": postgresql.REPLICA + postgresql.BACKUPS,
    r"postgresql/jobs/standby": postgresql.REPLICA + postgresql.STANDBY_CLUSTER,
    r"postgresql/(jobs/upgrade|migration/pg_upgrade)": postgresql.MIGRATION + postgresql.UPGRADE + postgresql.BACKUPS,
    r"postgresql/(migration/|jobs/adoption)": postgresql.MIGRATION,
    r"postgresql/(config/(checks|effects)|server/)": tuple(set(postgresql.REPLICA) & set(postgresql.SHARED_DISK)),
    r"postgresql/pgbouncer/": (),
    r"postgresql/": postgresql.REPLICA,
    r"mariadb/backup/preparation": tuple(set(mariadb.CLONES) & set(mariadb.BACKUPS)),
    r"mariadb/backup/": mariadb.SERVER + mariadb.BACKUPS,
    r"mariadb/replication/clone\.": mariadb.CLONES,
    r"mariadb/server/upgrade": mariadb.UPGRADES,
    r"mariadb/server/process": mariadb.SERVER + mariadb.FIRST_START,
    r"mariadb/commands/client": ("mariadb",),  # It runs where the command does, and reports a missing client itself.
    r"mariadb/jobs/__init__": mariadb.SERVER + mariadb.ADOPTION,
    r"mariadb/": mariadb.SERVER,
}
"""What was checked before the modules that match a pattern run. The first match counts."""
RUNNERS = {"run", "_run", "_call", "start_process", "Popen", "_run_without_timeout", "program", "which", "output_of"}


def programs_in(source):
    """Return the names that are joined to a directory of programs, or that begin a command line."""
    names = set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.BinOp(op=ast.Div(), left=left, right=ast.Constant(str(name))) if "programs" in ast.unparse(left):
                names.add(name)
            case ast.Call(func=ast.Name(callee) | ast.Attribute(attr=callee), args=args) if callee in RUNNERS:
                names.update(first_word(args[1:] if callee == "output_of" else args))
            case ast.Assign(targets=[ast.Name("argv" | "words")], value=value):
                names.update(first_word([value]))
    return {name.rpartition("/")[2] for name in names}


def first_word(arguments):
    match arguments:
        case [ast.Constant(str(word)), *_] if re.fullmatch(r"[a-z/][\w/-]*", word):
            return [word]
        case [ast.List(elts=words) | ast.Tuple(elts=words), *_]:
            return first_word(words)
    return []


def programs_by_module():
    paths = sorted(path for name in ("postgresql", "mariadb") for path in (ROOT / name).rglob("*.py"))
    return {str(path.relative_to(ROOT)): programs_in(path.read_text()) for path in paths}


@pytest.mark.parametrize(
    "line",
    [
        'context.run([context.programs / "new", data])',
        'output_of(context, "new", "--flag")',
        'words = [layout.program("new")]',
        'argv = ["new", "--flag"]',
        'subprocess.Popen(("/usr/bin/new",))',
    ],
)
def test_the_search_finds_each_way_to_run_a_program(line):
    assert {"new"} == programs_in(line)


def test_the_lists_have_exactly_the_programs_that_their_features_run():
    unlisted, used = {}, set()
    for module, names in programs_by_module().items():
        listed = next(listed for pattern, listed in FEATURES.items() if re.match(pattern, module))
        used |= names
        if rest := names - {*listed, *BASE_SYSTEM, *IF_PRESENT}:
            unlisted[module] = rest

    assert {} == unlisted
    assert RUN_BY_OTHERS == {name for listed in FEATURES.values() for name in listed} - used


def test_each_program_of_mariadb_has_a_package():
    listed = {name for pattern, names in FEATURES.items() if pattern.startswith("mariadb") for name in names}

    assert listed == mariadb.PACKAGES.keys()
