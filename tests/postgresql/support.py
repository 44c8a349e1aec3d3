"""Small helpers of the long PostgreSQL tests."""

import shutil

from tests.lab.commit_client import PROGRAMS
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


def sql(node, *queries, directory=MOUNT_POINT, port=5432):
    words = [word for query in queries for word in ("-c", query)]
    done = node.run(f"{PROGRAMS}/psql", "-XAtq", "-h", directory, "-p", str(port), "-U", "postgres", *words)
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


def roles(database):
    primary = database.primary
    return primary, *(node for node in database.lab.nodes if node is not primary)
