"""The PgBouncer recipe, with the configuration file from its page, the real PgBouncer and pgbench."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import tempfile
import textwrap
from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, Lab
from tests.docs.pages import text_at
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import ADDRESS, Database
from tests.waiting import wait_until

pytestmark = pytest.mark.skipif(shutil.which("pgbouncer") is None, reason="needs the package pgbouncer")

POOLER = f"{NETWORK}.80"
PASSWORD = "it's a \\secret"
SHOP = f"host={POOLER} port=6432 dbname=shop user=postgres password=x"
CONSOLE = f"host={POOLER} port=6432 dbname=pgbouncer user=clussvc password='it\\'s a \\\\secret'"


@contextmanager
def running(lab, *words):
    with subprocess.Popen(lab.enter_client(*words), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as one:
        try:
            yield one
        finally:
            one.kill()


def write_files(files):
    page = text_at("postgresql/clients.md#switchovers-without-client-errors-with-pgbouncer")
    text = textwrap.dedent(re.search(r"```ini\n(.*?) *```", page, re.DOTALL)[1])
    text = text.replace("10.77.0.50", f"{ADDRESS} dbname=postgres").replace("/etc/pgbouncer", str(files))
    text += f"unix_socket_dir =\nlogfile = {files}/log\nclient_tls_sslmode = allow\n"
    (files / "ini").write_text(f"{text}client_tls_key_file = {files}/own.key\nclient_tls_cert_file = {files}/own.pem\n")
    (files / "userlist.txt").write_text(f'"clussvc" "{PASSWORD}"\n"postgres" "x"\n')
    (files / "password").write_text(PASSWORD)
    for name in ("own", "other"):
        request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={POOLER} -keyout {name}.key"
        subprocess.run(["openssl", *request.split(), "-out", f"{name}.pem"], cwd=files, check=True, capture_output=True)
    for path in (files, *files.iterdir()):
        shutil.chown(path, "postgres")


@pytest.fixture(scope="module")
def files():
    with tempfile.TemporaryDirectory(prefix="pgbouncer-") as name:
        write_files(Path(name))
        yield Path(name)


@pytest.fixture(scope="module")
def pooled(directory, files):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        database.create()
        lab.client_ip(f"address add {POOLER}/24 dev eth0")
        with running(lab, "pgbouncer", "-q", "-u", "postgres", f"{files}/ini"):
            wait_until(lambda: psql(database, SHOP, "select 1") == "1", "PgBouncer serves clients")
            values = (
                f"Poolers={POOLER}",
                "Databases=shop",
                "Account=clussvc",
                f"--secret-file=Password={files}/password",
            )
            cluster(database, "resource", "create", "SQL Pooler", "--group=SQL", "--type=PgBouncer Control", *values)
            cluster(database, "resource", "add-dependency", "SQL Pooler", "SQL Primary")
            cluster(database, "resource", "start", "SQL Pooler")
            yield database


@pytest.fixture
def database(pooled):
    pooled.settle()
    return pooled


def cluster(database, *words):
    done = database.lab[1].cluster(*words)
    assert not done.returncode, done.stdout + done.stderr


def psql(database, target, query):
    argv = database.lab.enter_client(f"{PROGRAMS}/psql", "-XAtc", query, target)
    return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False).stdout.strip()


def is_paused(database):
    (row,) = (each for each in psql(database, CONSOLE, "show databases").splitlines() if each.startswith("shop|"))
    return row.split("|")[-2] == "1"


def configure(database, *values):
    database.command("res", "SQL Pooler", "/priv", *values)


def bench_during(database, *steps):
    """Run the steps under pgbench, which never retries, and return its exit code and output."""

    def commits():
        return int(database.query(database.primary, "select count(*) from pgbench_history"))

    with running(database.lab, f"{PROGRAMS}/pgbench", "-n", "-c4", "-R300", "-T600", SHOP) as bench:
        for step in (lambda: None, *steps):
            step()
            goal = commits() + 20
            wait_until(lambda goal=goal: bench.poll() is not None or commits() > goal, "the clients commit")
        bench.send_signal(signal.SIGALRM)  # This ends the run as its time limit does.
        output = bench.communicate(timeout=60)[0]
        return bench.returncode, output


def test_clients_see_no_error_during_a_move_and_a_drain(database, files):
    def resume():
        cluster(database, "node", "resume", "NODE2")
        wait_until(lambda: database.primary is database.lab[2], "the group returns")

    code, output = bench_during(
        database,
        lambda: cluster(database, "group", "move", "SQL", "NODE2", "--wait"),
        database.settle,
        lambda: cluster(database, "node", "drain", "NODE2", "--wait"),
        lambda: database.wait_in_sync(*database.lab.nodes),
        resume,
    )
    assert code == 0 and "number of failed transactions: 0 " in output, output
    assert (files / "log").read_text().count("PAUSE 'shop'") == 3


def test_without_the_resource_clients_do_see_errors(database):
    database.command("res", "SQL Pooler", "/offline", "/wait:60")
    assert not is_paused(database)
    code, output = bench_during(database, lambda: database.move(database.primary))
    database.command("res", "SQL Pooler", "/online", "/wait:60")
    assert code != 0 and "aborted" in output


def test_a_pooler_that_cannot_be_controlled_only_causes_a_warning(database, files):
    for wrong, right, cause in (
        ("Databases=shpo", "Databases=shop", "no such database"),
        ("Account=postgres", "Account=clussvc", "FATAL"),
        (f"CaFile={files}/other.pem", f"CaFile={files}/own.pem", "certificate verify failed"),
        (f"Poolers={POOLER},{POOLER}:6433", f"Poolers={POOLER}", "refused"),
    ):
        configure(database, wrong)
        wait_until(lambda cause=cause: cause in database.command("/health"), f"the health shows {cause!r}")
        configure(database, right)
        wait_until(lambda: "cannot be controlled" not in database.command("/health"), "the warning is withdrawn")


@contextmanager
def long_transaction(database):
    with running(database.lab, f"{PROGRAMS}/psql", "-Xc", "select pg_sleep(600)", SHOP):
        query = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'"
        wait_until(lambda: database.query(database.primary, query) == "1", "the transaction runs")
        yield


def test_a_move_that_never_finishes_does_not_leave_the_pool_paused(database):
    configure(database, "DrainTimeout=3000", "PauseTimeout=2000")
    former = database.primary
    with long_transaction(database):
        database.cluster.query("group", "SQL", "/moveto", "/wait:0", on=former)
        wait_until(lambda: is_paused(database), "the pool is paused")
        database.command("group", "SQL", "/offline", "/wait:60")
        wait_until(lambda: not is_paused(database), "the former owner resumes the pool")
    assert "were still open after 3 s" in database.command("events")
    database.command("group", "SQL", "/online", "/wait:60")
    assert psql(database, CONSOLE, "pause shop") == "PAUSE"
    wait_until(lambda: not is_paused(database), "a forgotten pause ends too")


def test_a_crash_during_the_pause_does_not_leave_the_pool_paused(database):
    configure(database, "DrainTimeout=60000", "PauseTimeout=600000")
    former = database.primary
    with long_transaction(database):
        database.cluster.query("group", "SQL", "/moveto", "/wait:0", on=former)
        wait_until(lambda: is_paused(database), "the pool is paused")
        former.crash()
        assert psql(database, SHOP, "select pg_is_in_recovery()") == "f"
