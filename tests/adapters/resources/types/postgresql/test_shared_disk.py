"""Real PostgreSQL servers on a shared disk: as the type PostgreSQL, and as a script that uses the whole script API."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    LogLevel,
    OpenResource,
    PropertyChanged,
    ProviderSpec,
    ReloadFailed,
    ResourceLogged,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
    WarningChanged,
)
from clussvc.model.states import ResourceState
from clussvc.plugin.sdk.validation import call_check, call_ready
from clussvc.plugin.types.config_check import ConfigCheck, run_check
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import installed_types
from clussvc.resources.types.postgresql.server.data_directory import space_shortage
from clussvc.resources.types.postgresql.server.logs.server_log import FILE_BYTES_MAX
from clussvc.resources.types.postgresql.server.programs import SHARED_DISK
from clussvc.system.guarded import GuardedPath
from tests.adapters.resources.conftest import COMMAND, Driver, spec, wait_until
from tests.ports import free_port

PROGRAMS = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)

needs_postgresql = pytest.mark.skipif(
    PROGRAMS is None or os.geteuid() != 0,
    reason="needs root and the package postgresql, whose programs refuse root",
)
pytestmark = [pytest.mark.suite("adapters"), needs_postgresql]

SCRIPT = """
import contextlib, os, signal
from clussvc.plugin.types.needs import missing

def ready(values):
    return missing(programs=[values["Programs"] + "/postgres"], users=["postgres"], ports=[values["Port"]])

def ask(resource, question):
    command = [f"{resource.Programs}/psql", "-h", resource.Folder, "-p", resource.Port, "-Atc", question]
    done = resource.run(command, user="postgres")
    if done.status:
        raise RuntimeError(done.output)
    return done.output

def settings(resource):
    with open(f"{resource.Folder}/data/postgresql.auto.conf", "w") as file:
        file.write(f"work_mem = {resource.WorkMemory}\\n")

def online(resource):
    # The disk is here, so nobody else runs it, whoever has the number that stands there now.
    with contextlib.suppress(FileNotFoundError):
        os.unlink(f"{resource.Folder}/data/postmaster.pid")
    settings(resource)
    global server
    server = resource.start_process(
        [f"{resource.Programs}/postgres", "-D", f"{resource.Folder}/data", "-p", resource.Port, "-k", resource.Folder,
         "-h", resource.provider("IP Address").Address],
        user="postgres", limits={"core": 0},
    )
    resource.wait_until(lambda: ask(resource, "select 1"))

def reload(resource, changed):
    if list(changed) != ["WorkMemory"]:
        return False
    settings(resource)
    os.kill(server.pid, signal.SIGHUP)
    resource.wait_until(lambda: ask(resource, "show work_mem") == f"{resource.WorkMemory}kB")

def prepare_offline(resource):
    ask(resource, "checkpoint")
    resource.log_information("checkpoint written")

def offline(resource):
    os.kill(server.pid, signal.SIGINT)
    server.wait(resource.pending_timeout_ms)

def looks_alive(resource):
    return ask(resource, "select 1") == "1"

is_alive = looks_alive
"""


ADDRESS = ProviderSpec(name="IP", type="IP Address", private={"Address": "127.0.0.1"})


OWN_MEMORY = ("unshare", "--ipc", "--mount", "sh", "-c", 'mount -t tmpfs shm /dev/shm && exec "$@"', "sh")


@pytest.fixture
def driver(tmp_path: Path) -> Iterator[Driver]:
    """Provide a monitor with private shared memory, because a killed server leaves its segments behind."""
    made = Driver(tmp_path / "run", command=(*OWN_MEMORY, *COMMAND)).start()
    yield made
    made.finish()


@pytest.fixture(scope="module")
def new_data() -> Iterator[Path]:
    """Provide a new database outside tmp_path, which the user postgres cannot enter."""
    made = Path(tempfile.mkdtemp(prefix="clussvc-pg-"))
    try:
        shutil.chown(made, "postgres", "postgres")
        words = [f"{PROGRAMS}/initdb", "--no-sync", "--auth=trust", "-D", f"{made}/data"]
        subprocess.run(words, user="postgres", group="postgres", cwd="/", check=True, capture_output=True, env={})
        yield made / "data"
    finally:
        shutil.rmtree(made)


@pytest.fixture
def folder(new_data: Path) -> Iterator[Path]:
    """Provide a directory that stands in for a mounted disk with a database."""
    made = Path(tempfile.mkdtemp(prefix="clussvc-pg-"))
    try:
        shutil.chown(made, "postgres", "postgres")
        subprocess.run(["cp", "-a", new_data, made], check=True)
        yield made
    finally:
        shutil.rmtree(made)


def test_a_script_can_run_a_database(driver: Driver, tmp_path: Path, folder: Path) -> None:
    """The server runs as its own user at its dependency's address, reloads a setting online, and stops cleanly."""
    path = tmp_path / "database.py"
    path.write_text(SCRIPT)
    port = free_port()
    values = {"Programs": str(PROGRAMS), "Folder": str(folder), "Port": port, "WorkMemory": 4096}
    database = spec(
        "db",
        "Generic Script",
        ScriptFilepath=str(path),
        looks_alive_interval_ms=2_000,
        pending_timeout_ms=60_000,
        **values,
    )
    script = installed_types().find("Generic Script")
    assert () == call_ready(script, database.private).problems

    report = driver.online(replace(database, providers=(ADDRESS,)))
    assert ResourceState.ONLINE is report.state, report
    (problem,) = call_ready(script, database.private).problems
    assert problem.startswith(f"port {port} is taken by postgres (pid ")

    changed = {**database.private, "WorkMemory": 5000}
    driver.send(OpenResource(spec=replace(database, private=changed, providers=(ADDRESS,))))
    taken = driver.wait(ResourceLogged, lambda each: "WorkMemory" in each.text)
    assert "reloaded without going offline: WorkMemory" == taken.text

    driver.send(TakeOffline(resource=database.resource, epoch=1))
    assert "" == driver.wait_state(database, ResourceState.OFFLINE).detail
    told = [each for each in driver.reports if isinstance(each, ResourceLogged)]
    assert "checkpoint written" == told[-1].text
    assert not [each for each in told if each.level is not LogLevel.INFORMATION]
    assert not (folder / "data" / "postmaster.pid").exists(), "it was not ended in order"


TYPE = installed_types().find("PostgreSQL")


def database(folder: Path, **changes: object) -> ResourceSpec:
    """Return a resource on ``folder/data``, with a disk mounted at ``folder`` and the address 127.0.0.1."""
    wanted = {"DataFolder": "data", "Port": free_port(), "pending_timeout_ms": 60_000, **changes}
    made = spec("db", "PostgreSQL", is_alive_interval_ms=500, **wanted)
    disk = ProviderSpec(name="Disk", type="Physical Disk", private={"MountPoint": str(folder)})
    return replace(made, private=complete_private(TYPE.info, made.private), providers=(ADDRESS, disk))


def ask(folder: Path, port: object, question: str) -> str:
    """Run a query and return its output."""
    words = [f"{PROGRAMS}/psql", "-h", f"{folder}/data", "-p", str(port), "-XAtc", question]
    return subprocess.run(words, user="postgres", cwd="/", check=True, capture_output=True, text=True).stdout.strip()


def stop(driver: Driver, wanted: ResourceSpec, epoch: int = 1) -> None:
    """Take the resource offline, and check that it has not failed."""
    driver.send(TakeOffline(resource=wanted.resource, epoch=epoch))
    report = driver.wait_state(wanted, ResourceState.OFFLINE, ResourceState.FAILED)
    assert (ResourceState.OFFLINE, "") == (report.state, report.detail), log_text(driver)


def log_text(driver: Driver) -> str:
    """Return everything that the resource has logged so far."""
    return "\n".join(each.text for each in driver.reports if isinstance(each, ResourceLogged))


def test_a_killed_server_restarts_with_all_commits(driver: Driver, folder: Path) -> None:
    """The database is created once. A kill fails it at once, and a stale lock file with a reused pid is harmless."""
    shutil.rmtree(folder / "data")
    wanted = database(folder, Initialize=1)
    assert () == call_ready(TYPE, wanted.private).problems

    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)
    changed = {each.name: each.value for each in driver.reports if isinstance(each, PropertyChanged)}
    assert {"Initialize": 0, "Version": PROGRAMS.parent.name} == changed
    port = wanted.private["Port"]
    ask(folder, port, "create table t as select 7 as seven")
    lock = folder / "data" / "postmaster.pid"
    server = int(lock.read_text().split()[0])
    os.kill(server, signal.SIGKILL)
    assert "was ended by SIGKILL" in driver.wait_state(wanted, ResourceState.FAILED).detail

    with subprocess.Popen(["sleep", "60"], user="postgres") as other:
        try:
            lock.write_text(f"{other.pid}\n{folder}/data\n")
            wanted = replace(wanted, private={**wanted.private, "Initialize": 0})
            assert ResourceState.ONLINE is driver.online(wanted, epoch=2).state, log_text(driver)
        finally:
            other.kill()
    assert "7" == ask(folder, port, "select seven from t")
    stop(driver, wanted, epoch=2)


@pytest.mark.parametrize("mode", ["fast", "smart", "immediate"])
def test_stop_modes(driver: Driver, folder: Path, mode: str) -> None:
    """A client that stays is disconnected; only the immediate stop leaves something to recover."""
    wanted = database(folder, StopMode=mode)
    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)
    if mode == "smart":
        driver.send(OpenResource(spec=replace(wanted, pending_timeout_ms=8_000)))
    words = [
        f"{PROGRAMS}/psql",
        "-h",
        f"{folder}/data",
        "-p",
        str(wanted.private["Port"]),
        "-Xc",
        "select pg_sleep(60)",
    ]
    with subprocess.Popen(words, user="postgres", cwd="/", stderr=subprocess.DEVNULL):
        wait_until(
            lambda: (
                ask(folder, wanted.private["Port"], "select count(*) from pg_stat_activity where query ~ 'sleep.60'")
                == "2"
            ),
            "the client is there",
        )
        stop(driver, wanted)
    state = subprocess.run([f"{PROGRAMS}/pg_controldata", f"{folder}/data"], capture_output=True, text=True).stdout
    assert ("in production" if mode == "immediate" else "shut down") in state
    assert ("clients are still connected" in log_text(driver)) == (mode == "smart")


def _other_version(folder: Path) -> None:
    (folder / "data" / "PG_VERSION").write_text("9.6\n")


def _second_server(folder: Path) -> None:
    words = [f"{PROGRAMS}/pg_ctl", "-D", f"{folder}/data", "-o", f"-k {folder} -h ''", "-w", "start"]
    subprocess.run(words, user="postgres", cwd="/", check=True, stdout=subprocess.DEVNULL)


BAD = [
    (lambda folder: shutil.rmtree(folder / "data"), "is its disk mounted?"),
    (lambda folder: (folder / "data" / "PG_VERSION").unlink(), "name the directory that has PG_VERSION"),
    (_other_version, "install postgresql-9.6 here"),
    (lambda folder: (folder / "data" / "postgresql.conf").unlink(), "/etc/postgresql"),
    (lambda folder: os.chown(folder / "data", 1, 1), "chown -R postgres"),
    (lambda folder: (folder / "data").chmod(0o755), "chmod 0700"),
    (lambda folder: (folder / "data" / "postgresql.conf").write_text("nonsense = 1"), "nonsense"),
    (_second_server, "kill -INT"),
]


@pytest.mark.parametrize(("spoil", "words"), BAD, ids=[words for _, words in BAD])
def test_an_unusable_data_directory_fails_with_the_cause_and_remedy(
    driver: Driver, folder: Path, spoil: Callable[[Path], object], words: str
) -> None:
    spoil(folder)
    try:
        report = driver.online(database(folder))
        assert ResourceState.FAILED is report.state
        assert words in report.detail
    finally:
        if spoil is _second_server:
            words_ = [f"{PROGRAMS}/pg_ctl", "-D", f"{folder}/data", "-m", "immediate", "stop"]
            subprocess.run(words_, user="postgres", cwd="/", check=True, stdout=subprocess.DEVNULL)


def test_a_mount_point_that_cannot_hold_a_socket_is_refused(driver: Driver, folder: Path) -> None:
    (folder / "a,b").mkdir()
    (folder / "data").rename(folder / "a,b" / "data")

    report = driver.online(database(folder / "a,b"))

    assert ResourceState.FAILED is report.state and "mount the disk elsewhere" in report.detail


def test_a_directory_with_other_files_is_never_initialised(driver: Driver, folder: Path) -> None:
    shutil.rmtree(folder / "data")
    (folder / "data").mkdir()
    (folder / "data" / "letter").write_text("dear")

    report = driver.online(database(folder, Initialize=1))

    assert ResourceState.FAILED is report.state and "holds no database" in report.detail
    assert ["letter"] == os.listdir(folder / "data")


def test_a_full_disk_is_reported_with_the_remedy(request: pytest.FixtureRequest, folder: Path) -> None:
    """The server starts normally once there is free space."""
    data, disk = folder / "data", folder / "disk"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=80m,mode=0755", "tmpfs", disk], check=True)
    try:
        driver = request.getfixturevalue("driver")  # The monitor sees only mounts from before its start.
        subprocess.run(["cp", "-a", data, disk], check=True)
        subprocess.run(["dd", "if=/dev/zero", f"of={disk}/filling", "bs=4k"], check=False, capture_output=True)
        wanted = replace(database(disk, DataFolder=f"{disk}/data"), providers=(ADDRESS,))
        report = driver.online(wanted)
        assert ResourceState.FAILED is report.state
        assert "free some space" in report.detail

        assert "has only 0 MiB left" in space_shortage(GuardedPath(disk, "data"))

        os.truncate(disk / "filling", (disk / "filling").stat().st_size - (10 << 20))
        assert ResourceState.ONLINE is driver.online(wanted, epoch=2).state, log_text(driver)
        driver.wait(WarningChanged, lambda each: each.key == "disk-space" and "% full" in each.text)
        (disk / "filling").unlink()
        driver.wait(WarningChanged, lambda each: each.key == "disk-space" and not each.text)
        assert not space_shortage(GuardedPath(disk, "data"))
        stop(driver, wanted, epoch=2)
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


def test_a_port_in_use_is_reported(driver: Driver, folder: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        report = driver.online(database(folder, Port=taken.getsockname()[1]))
    assert ResourceState.FAILED is report.state
    assert "is taken by" in report.detail


def test_a_server_that_refuses_the_health_check_stays_online(driver: Driver, folder: Path) -> None:
    """Access rules that lock out the cluster do not affect the clients."""
    (folder / "data" / "pg_hba.conf").write_text("local all all reject\nhost all all all trust\n")

    wanted = database(folder)
    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)
    stop(driver, wanted)
    assert "'local all postgres peer' first in its pg_hba.conf" in log_text(driver)


def test_a_failing_health_query_fails_the_resource(driver: Driver, folder: Path) -> None:
    wanted = database(folder, HealthQuery="select count(*) from orders")
    report = driver.online(wanted)
    assert ResourceState.FAILED is report.state
    assert 'relation "orders" does not exist' in report.detail
    driver.send(TerminateResource(resource=wanted.resource, epoch=1))
    wait_until(lambda: not (folder / "data" / "postmaster.pid").exists(), "it ends in order")


def test_configuration_errors_are_found_before_a_restart(driver: Driver, folder: Path) -> None:
    wanted = database(folder)
    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)

    def check(**changes: str) -> str:
        values = {**wanted.private, **changes}
        asked = ConfigCheck(
            type="PostgreSQL", name="db", values=values, providers=wanted.providers, online=True, changed=tuple(changes)
        )
        return "; ".join(run_check(TYPE, asked, limit_s=60))

    assert "" == check() == check(HealthQuery="create table written ()")
    assert "syntax error" in check(HealthQuery="selct 1")
    assert "does not exist" in check(HealthDatabase="shop")
    assert "" == check(DataFolder=str(folder / "data"))
    for name, line in (
        ("pg_hba.conf", "host all all all scram-sha256"),
        ("postgresql.conf", "shared_preload_libraries = nope"),
    ):
        with (folder / "data" / name).open("a") as file:
            file.write(f"{line}\n")
    said = check()
    assert "of pg_hba.conf is invalid" in said and "nope, which is not installed" in said

    driver.send(OpenResource(spec=replace(wanted, private={**wanted.private, "HealthQuery": "selct 1"})))
    assert "syntax error" in driver.wait(ReloadFailed).text
    stop(driver, wanted)


def test_crash_recovery_after_a_backend_crash_is_not_a_failure(driver: Driver, folder: Path) -> None:
    """When one of its processes dies, the server disconnects all clients and recovers."""
    wanted = database(folder)
    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)
    port = wanted.private["Port"]
    words = [f"{PROGRAMS}/psql", "-h", f"{folder}/data", "-p", str(port), "-XAtc"]
    subprocess.run([*words, "select pg_sleep(0); copy (select 1) to program 'kill -9 $PPID'"], user="postgres", cwd="/")

    def answers() -> bool:
        return not subprocess.run([*words, "select 1"], user="postgres", cwd="/", capture_output=True).returncode

    wait_until(answers, "it recovers")
    stop(driver, wanted)


VALUES = [
    ({"DataFolder": "/srv/sql/data"}, ""),
    ({"DataFolder": "../data"}, "give a dedicated directory"),
    ({"DataFolder": "/"}, "give a dedicated directory"),
    ({"DataFolder": "/" + "x" * 100}, "cannot hold a socket"),
    ({"StopMode": "slow"}, "fast, smart, immediate"),
    ({"User": "root"}, "ordinary user"),
    ({"ProgramFolder": "bin"}, "absolute path"),
]


@pytest.mark.parametrize(("values", "words"), VALUES)
def test_properties_are_validated(values: dict[str, str], words: str) -> None:
    said = "; ".join(call_check(TYPE, complete_private(TYPE.info, {"DataFolder": "data", **values})))
    assert words in said and bool(words) == bool(said), said


def test_ready_reports_missing_prerequisites() -> None:
    values = complete_private(TYPE.info, {"DataFolder": "data", "User": "nobody-here", "ProgramFolder": "/usr/no"})
    with socket.create_server(("", 0)) as taken:
        port = taken.getsockname()[1]
        said = call_ready(TYPE, {**values, "Port": port}).problems
    assert (
        *(f"there is no program /usr/no/{name}" for name in SHARED_DISK),
        "there is no user nobody-here",
        f"port {port} is taken",
    ) == tuple(each.partition(" by ")[0].partition("; install the package ")[0] for each in said)


def test_ready_reports_a_missing_major_version() -> None:
    values = complete_private(TYPE.info, {"DataFolder": "data", "Version": "9.6"})
    (said,) = call_ready(TYPE, values).problems
    assert "install postgresql-9.6 here" in said


def configure(folder: Path, **settings: object) -> None:
    """Append settings to postgresql.conf."""
    with (folder / "data/postgresql.conf").open("a") as file:
        file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())


def test_a_copied_database_uses_the_rules_that_came_with_it(driver: Driver, folder: Path, new_data: Path) -> None:
    """An established resource keeps the files of its node if they exist. A new one switches permanently."""
    local, copies = new_data / "pg_hba.conf", [f"{folder}/data/pg_hba.conf", f"{folder}/data/pg_ident.conf"]
    configure(folder, data_directory=new_data, hba_file=local, ident_file=new_data / "missing")
    version = PROGRAMS.parent.name
    for epoch, (known, expected) in enumerate([(version, [str(local), copies[1]]), ("", copies), (version, copies)], 1):
        wanted = database(folder, Version=known)
        assert ResourceState.ONLINE is driver.online(wanted, epoch=epoch).state, log_text(driver)
        assert expected == ask(folder, wanted.private["Port"], "show hba_file; show ident_file").split()
        stop(driver, wanted, epoch=epoch)
    assert "hba_file and ident_file do not move with the group" in str(driver.reports)


def test_wal_and_tablespaces_outside_the_disks_are_reported(driver: Driver, folder: Path, tmp_path: Path) -> None:
    shutil.rmtree(folder / "data/pg_wal")
    (folder / "data/pg_wal").symlink_to(tmp_path / "wal")
    (folder / "data/pg_tblspc/20000").symlink_to(tmp_path / "local")
    (folder / "data/pg_tblspc/20001").symlink_to(folder / "shared")
    wanted = database(folder)

    problems = run_check(
        TYPE, ConfigCheck(type="PostgreSQL", name="db", values=wanted.private, providers=wanted.providers)
    )

    expected = [f"the tablespace {tmp_path}/local", f"the WAL directory {tmp_path}/wal"]
    assert expected == [each.partition(" is on no disk")[0] for each in problems]
    assert f"{tmp_path}/wal does not exist" in driver.online(wanted).detail


def test_a_stop_finishes_one_archive_file_and_leaves_the_backlog(driver: Driver, folder: Path) -> None:
    """The archive command writes in two steps and never overwrites, so an interrupted file would block it."""
    slow, file = folder / "slow", f"{folder}/%f"
    slow.touch()
    command = f"test ! -e {file} && touch {file} && (test ! -e {slow} || sleep 2) && echo whole > {file}"
    configure(folder, archive_mode="on", archive_command=command)
    wanted = database(folder, LogFile=f"{folder}/server.log")
    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)
    for number in range(8):
        ask(folder, wanted.private["Port"], f"create table t{number} (); select pg_switch_wal()")

    stop(driver, wanted)

    backlog = [each.stem for each in folder.glob("data/pg_wal/archive_status/*.ready")]
    assert backlog
    assert {"whole\n"} == {each.read_text() for each in folder.glob("0000*")}
    assert "database system is shut down" in (folder / "server.log").read_text()
    slow.unlink()
    assert ResourceState.ONLINE is driver.online(wanted, epoch=2).state, log_text(driver)
    wait_until(lambda: all((folder / name).exists() for name in backlog), "the backlog is archived")
    stop(driver, wanted, epoch=2)


@pytest.mark.parametrize("destination", ["stderr", "csvlog", "jsonlog"])
def test_failures_are_explained_with_the_logging_collector_on(driver: Driver, folder: Path, destination: str) -> None:
    settings = folder / "data/postgresql.auto.conf"
    settings.write_text(f"logging_collector = on\nlog_destination = {destination}\n")
    wanted = database(folder, DataFolder=f"{folder}/data")
    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)
    stop(driver, wanted)
    assert "ready to accept connections" in Path(TYPE.external_log(wanted.private).name).read_text()

    for segment in folder.glob("data/pg_wal/0*"):
        segment.unlink()
    assert "valid checkpoint" in driver.online(wanted, epoch=2).detail

    (folder / "data/current_logfiles").write_text(f"stderr {__file__}\n")
    assert TYPE.external_log(wanted.private) is None


def test_the_log_file_is_rotated_when_it_is_full(driver: Driver, folder: Path) -> None:
    log, old = folder / "server.log", folder / "server.log.old"
    wanted = database(folder, LogFile=str(log))
    assert ResourceState.ONLINE is driver.online(wanted).state, log_text(driver)

    for word in ("first", "second"):
        ask(folder, wanted.private["Port"], f"do $$ begin raise log '%{word}', repeat('x', {FILE_BYTES_MAX}); end $$")
        wait_until(lambda: log.stat().st_size < FILE_BYTES_MAX, "the log is rotated")
        assert f"x{word}".encode() in old.read_bytes()
        assert old.stat().st_size < 1.1 * FILE_BYTES_MAX

    stop(driver, wanted)
    assert "database system is shut down" in log.read_text()
    assert ["server.log", "server.log.old"] == sorted(path.name for path in folder.glob("server.log*"))
