"""Small helpers of the long PostgreSQL tests."""

import contextlib
import json
import shutil

from tests.lab.commit_client import PROGRAMS, as_postgres
from tests.lab.replicated_database import MOUNT_POINT
from tests.waiting import wait_until


def run(node, *words, status=0):
    """Run ``cluster`` on a node, check whether it succeeds, and return its whole output."""
    done = node.cluster(*words, timeout_s=180)
    assert bool(done.returncode) == bool(status), done.stdout + done.stderr + node.tail()
    return " ".join((done.stdout + done.stderr).split())


def shell(node, line):
    done = node.run("sh", "-ec", line)
    assert not done.returncode, done.stderr
    return done.stdout.strip()


def sql(node, *queries, directory=MOUNT_POINT, port=5432, database="postgres"):
    words = [word for query in queries for word in ("-c", query)]
    done = node.run(f"{PROGRAMS}/psql", "-XAtq", "-h", directory, "-p", str(port), "-U", "postgres", *words, database)
    return done.stdout.strip() or done.stderr.strip()


def await_result(node, query, expected, **where):
    wait_until(lambda: sql(node, query, **where) == expected, f"{node.name}: {query} gives {expected}", limit_s=90)


def shared_directory(lab, name):
    """Create a directory that the user postgres of every machine can write to."""
    lab.directory.chmod(0o755)
    path = lab.directory / name
    path.mkdir()
    shutil.chown(path, "postgres")
    return path


def fill_segments(node, count):
    """Complete this many WAL segments, and return their names."""
    step = ("select from pg_logical_emit_message(false, 'test', 'x')", "select pg_walfile_name(pg_switch_wal())")
    return sql(node, *step * count).split()


def diverge(database, *queries, before_start=lambda: None):
    """Crash the primary after a write that no replica has. Boot it when it has a successor, and return it."""
    primary = database.primary
    sql(primary, "checkpoint")
    shell(primary, "kill -STOP " + " ".join(sql(primary, "select pid from pg_stat_replication").split()))
    assert not sql(primary, "set synchronous_commit = local", *queries)
    primary.crash()
    assert database.primary is not primary
    primary.boot()
    database.mount(primary)
    before_start()
    database.start(primary)
    return primary


def kept(node):
    """Return the kept data on a node."""
    sets = json.loads(node.cluster("postgresql", "kept", "SQL", "--output", "json").stdout)
    return [data for data in sets if data["node"] == node.name]


@contextlib.contextmanager
def serving(node, data, options="-c restore_command="):
    """Run a server on kept data, as the manual describes, and provide the arguments for ``sql``."""
    files = f"-c data_directory={data} -c config_file={MOUNT_POINT}/settings.conf -c hba_file={MOUNT_POINT}/access.conf"
    options = f"{files} -k {data} -p 5440 -c listen_addresses= -c primary_conninfo= {options}"
    as_postgres(node, f"{PROGRAMS}/pg_ctl", "start", "-D", data, "-l", f"{data}/server.log", "-o", options)
    try:
        yield {"directory": data, "port": 5440}
    finally:
        as_postgres(node, f"{PROGRAMS}/pg_ctl", "stop", "-D", data)


def roles(database):
    primary = database.primary
    return primary, *(node for node in database.lab.nodes if node is not primary)
