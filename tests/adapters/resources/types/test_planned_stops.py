"""The contract of planned stops: each type and bundled script has the resource's own timeout, and reports a kill."""

import inspect
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    KILLED_KEY,
    BringOnline,
    EverythingTerminated,
    OpenResource,
    TakeOffline,
    TerminateEverything,
    WarningChanged,
)
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.catalogue import BUILT_IN, installed_types
from tests.adapters.resources.conftest import Driver, marked, spec, wait_until
from tests.adapters.resources.types import stand_in_monitor
from tests.adapters.resources.types.ocf.test_ocf_agent import agent, driven, metadata  # noqa: F401

pytestmark = pytest.mark.suite("adapters")

SCRIPTS = {path.name: path for path in (Path(__file__).parents[4] / "resource_scripts").glob("[!_]*.py")}
OWN_TIMEOUT = {
    "Container": "StopTimeout",
    "Notify Command": "_timeout_ms",
    "OCF Agent": "run_long_action",
}
DELEGATES = {
    "PostgreSQL Copy": "shut_down",
    "PostgreSQL Leader": "_shut_down",
    "Leadership": "demote",
    "MariaDB Primary": "demote",
}
NO_SERVER = {
    *("BGP Route", "Health Check", "IP Address", "IPv6 Address", "Kernel NFS Share", "Mirrored Disk", "Network Name"),
    *("Application Backup", "MariaDB Database", "MariaDB Reader", "PostgreSQL Database"),
    *("Node Address", "PgBouncer Control", "Physical Disk", "PostgreSQL Reader", "synced_folder.py", "template.py"),
}
"""They have no process whose exit they would have to wait for."""

SERVER = """
import signal, sys, time
def stop(*_):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    time.sleep(float(sys.argv[2]))
    open(sys.argv[1] + "/clean", "w")
    sys.exit()
for number in signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGUSR1:
    signal.signal(number, stop)
open(sys.argv[1] + "/ready", "w")
time.sleep(1000)
"""
SCRIPT = """
import os, runpy
bundled = runpy.run_path({path!r}) if {path!r} else {{}}
def online(resource):
    for name, value in {{**bundled.get("DEFAULTS", {{}}), "Folder": {directory!r}}}.items():
        resource.add_property(name, value)
    bundled.get("masters", []).append(resource.start_process({argv!r}))
    resource.wait_until(lambda: os.path.exists({loaded!r}))
def offline(resource):
    bundled.get("offline", bool)(resource)
def is_alive(resource): return True
looks_alive = is_alive
"""
BLOCKED_ONCE = """
import pathlib, time
tried = pathlib.Path(__file__).with_name("tried")
def online(resource):
    resource.start_process(["sleep", "999"])
    if not tried.exists():
        tried.touch()
        {step}
looks_alive = is_alive = lambda resource: True
"""
SCRIPTED = ["Generic Script", *sorted(SCRIPTS.keys() - NO_SERVER)]
WITH_SERVER = [*stand_in_monitor.TYPES, *SCRIPTED]

online_or_starting = pytest.mark.parametrize("is_starting", [False, True], ids=["online", "starting"])


@pytest.fixture
def driver(tmp_path):
    made = Driver(tmp_path / "run", command=(sys.executable, "-P", stand_in_monitor.__file__)).start()
    yield made
    made.finish()


@pytest.mark.parametrize("name", sorted({*BUILT_IN} - NO_SERVER - {*WITH_SERVER}))
def test_offline_takes_its_limit_from_the_resource(name):
    """This reads the source of the types whose servers a stand-in cannot replace."""
    offline = installed_types().find(name).offline

    assert (OWN_TIMEOUT | DELEGATES).get(name, "stop_left_ms") in inspect.getsource(offline)


def start(driver, directory, name, *, needs_s, timeout_ms, is_starting):
    """Start a stand-in server. With ``is_starting``, it never becomes ready."""
    directory.mkdir()
    (directory / "server.py").write_text(SERVER)
    argv = [sys.executable, "-S", str(directory / "server.py"), str(directory), str(needs_s)]
    loaded = str(directory / ("never" if is_starting else "ready"))
    if name in SCRIPTED:
        script = directory / "script.py"
        script.write_text(
            SCRIPT.format(path=str(SCRIPTS.get(name, "")), argv=argv, directory=str(directory), loaded=loaded)
        )
        resource = spec(name, "Generic Script", ScriptFilepath=str(script))
    else:
        defaults = complete_private(installed_types().find(name).info, {})
        resource = spec(name, name, **{**defaults, "CommandLine": " ".join(argv), "Loaded": loaded})
    driver.renew_lease()
    driver.send(OpenResource(spec=replace(resource, pending_timeout_ms=100_000)))
    driver.send(BringOnline(resource=resource.resource, epoch=1))
    if not is_starting:
        report = driver.wait_state(resource, ResourceState.ONLINE, ResourceState.FAILED)
        assert report.state is ResourceState.ONLINE, report
    wait_until((directory / "ready").exists, f"the server of {name} handles signals")
    return replace(resource, pending_timeout_ms=timeout_ms)


def stop_all(driver, tmp_path, reason, names=WITH_SERVER, **options):
    """Stop a stand-in server with each ``offline``. Return the clean exits and the reported kills."""
    resources = [start(driver, tmp_path / str(number), name, **options) for number, name in enumerate(names)]
    for resource in resources:
        driver.send(OpenResource(spec=resource))
        driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=reason))
    running, killed = set(names), set()
    while running:
        report = driver.next(lambda _: True, limit_s=120)
        if isinstance(report, WarningChanged) and report.key == KILLED_KEY and report.resource in running:
            killed.add(report.resource)
        elif getattr(report, "state", None) is ResourceState.OFFLINE:
            running.discard(report.resource)
    return {name for number, name in enumerate(names) if (tmp_path / f"{number}/clean").exists()}, killed


@online_or_starting
def test_a_slow_server_stops_cleanly(driver, tmp_path, is_starting):
    outcome = stop_all(
        driver, tmp_path, StateChangeReason.MOVE, needs_s=12, timeout_ms=100_000, is_starting=is_starting
    )

    assert outcome == (set(WITH_SERVER), set())


@online_or_starting
def test_a_kill_is_reported_before_the_end_of_the_stop(driver, tmp_path, is_starting):
    outcome = stop_all(
        driver, tmp_path, StateChangeReason.SHUTDOWN, needs_s=999, timeout_ms=6_000, is_starting=is_starting
    )

    assert outcome == (set(), set(WITH_SERVER))


@pytest.mark.parametrize(("step", "needs_time"), [("1 / 0", False), ("os._exit(3)", False), ("time.sleep(999)", True)])
def test_more_time_is_advised_only_for_a_stop_that_ran_out_of_it(driver, tmp_path, step, needs_time):
    path = tmp_path / "stops.py"
    others = "".join(f"def {name}(resource): return True\n" for name in ("online", "looks_alive", "is_alive"))
    path.write_text(f"import os, time\n{others}def offline(resource): {step}\n")
    resource = spec("s", "Generic Script", ScriptFilepath=str(path), pending_timeout_ms=100_000)
    assert driver.online(resource).state is ResourceState.ONLINE
    driver.send(OpenResource(spec=replace(resource, pending_timeout_ms=2_000 if needs_time else 100_000)))

    driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=StateChangeReason.MOVE))

    kill = driver.wait(WarningChanged, lambda report: report.key == KILLED_KEY)
    assert ("raise PendingTimeout" in kill.text) == needs_time


def test_a_failover_waits_only_for_servers_that_save_data(driver, tmp_path):
    names = ["Generic Application", *SCRIPTED]
    outcome = stop_all(
        driver, tmp_path, StateChangeReason.FAILOVER, names, needs_s=16, timeout_ms=100_000, is_starting=False
    )

    assert outcome == ({"mariadb.py", "mosquitto.py", "redis.py"}, set())


def test_a_release_ends_the_stop_of_a_starting_resource_at_once(driver, tmp_path):
    resource = start(driver, tmp_path / "0", "Generic Script", needs_s=999, timeout_ms=100_000, is_starting=True)
    driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=StateChangeReason.MOVE))
    driver.wait_state(resource, ResourceState.OFFLINE_PENDING)
    driver.send(TerminateEverything(ticket=77, why="the lease has expired"))

    assert not driver.wait(EverythingTerminated, lambda report: report.ticket == 77).left
    others = [pid for pid in marked(driver.directory) if pid != driver.host.pid]
    assert all(b"fork_server_main" in Path(f"/proc/{pid}/cmdline").read_bytes() for pid in others)


@pytest.mark.parametrize(
    "step", ["time.sleep(4)", "resource.run(['sleep', '999'], limit_ms=999_000)", "time.sleep(0.5); 1 / 0"]
)
def test_a_restart_during_a_blocked_or_failing_start_reports_no_kill(driver, tmp_path, step):
    script = tmp_path / "script.py"
    script.write_text(BLOCKED_ONCE.format(step=step))
    resource = spec("a", "Generic Script", ScriptFilepath=str(script), pending_timeout_ms=100_000)
    driver.send(OpenResource(spec=resource))
    driver.send(BringOnline(resource=resource.resource, epoch=1, reason=StateChangeReason.RESTART))
    wait_until((tmp_path / "tried").exists)
    driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=StateChangeReason.ADMINISTRATOR))
    driver.wait_state(resource, ResourceState.OFFLINE)

    assert driver.online(resource).state is ResourceState.ONLINE
    assert KILLED_KEY not in [report.key for report in driver.received(WarningChanged)]


def test_an_agent_that_is_still_starting_gets_its_whole_stop_action(agent, driven, tmp_path):  # noqa: F811
    """The action takes longer than a termination would allow."""
    state = tmp_path / "state"
    values = agent(metadata("100s"), start=f"touch {state}; sleep 999", stop=f"sleep 6; mv {state} {tmp_path}/clean")
    resource = spec("a", "OCF Agent", pending_timeout_ms=100_000, **values)
    driven.send(OpenResource(spec=resource))
    driven.send(BringOnline(resource=resource.resource, epoch=1))
    wait_until(state.exists)
    driven.send(TakeOffline(resource=resource.resource, epoch=1, reason=StateChangeReason.MOVE))
    driven.next(lambda report: getattr(report, "state", None) is ResourceState.OFFLINE, limit_s=60)

    assert (tmp_path / "clean").exists()
    assert KILLED_KEY not in [report.key for report in driven.received(WarningChanged)]
