"""Scripts and the types of packages run in workers: whatever happens there harms only their own resource."""

from __future__ import annotations

import os
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.facts.resources.causes import CallTimedOut, WorkerEnded
from clussvc.model.monitor_messages import (
    BringOnline,
    DeadmanFired,
    EverythingTerminated,
    MonitorDied,
    OpenResource,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.states import ResourceState
from clussvc.monitor.logs.store import store_directory
from clussvc.system.process.procfs import stat_fields
from tests.adapters.monitor.isolation.test_script_mistakes import Node, defining, monitor, node, script  # noqa: F401
from tests.adapters.resources.conftest import COMMAND, alive, read_pid, spec
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.waiting import wait_until

ONLINE, OFFLINE, FAILED = ResourceState.ONLINE, ResourceState.OFFLINE, ResourceState.FAILED
TRACING = """
import ctypes, io, re, signal, subprocess, time
state = "fresh"
def note(resource, word):
    with io.open(resource.Folder + "/trace", "a") as trace:
        trace.write(f"{word} {state} {os.getpid()}\\n")
def is_due(resource):
    return os.path.exists(resource.Folder + "/due")
def terminate(resource):
    note(resource, "terminate")
def online(resource):
    global state
    state = "started"
    note(resource, "online")
"""
HANGS = [
    "time.sleep(600)",
    "re.match('(a*)*b', 'a' * 99)",
    "ctypes.PyDLL(None).sleep(600)",
    "signal.raise_signal(signal.SIGSTOP)",
]


def trace(folder: Path) -> list[tuple[str, str, int]]:
    lines = (folder / "trace").read_text().splitlines() if (folder / "trace").exists() else []
    return [(word, state, int(pid)) for word, state, pid in map(str.split, lines)]


def logged(folder: Path) -> bytes:
    return b"".join(path.read_bytes() for path in store_directory(folder).rglob("*") if path.is_file())


def checking(statement: str) -> str:
    """Return a script whose health check runs the statement once the file ``due`` exists."""
    return TRACING + (
        "def looks_alive(resource):\n"
        "    if is_due(resource):\n"
        "        os.unlink(resource.Folder + '/due')\n"
        "        note(resource, 'check')\n"
        f"        {statement}\n"
        "    return True\n"
    )


def begin_start(driver, resource):
    driver.send(OpenResource(spec=resource))
    driver.send(BringOnline(resource=resource.resource, epoch=1))


@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("ctypes.string_at(0)", WorkerEnded(signal="SIGSEGV")),
        ("os._exit(7)", WorkerEnded(status=7)),
        ("os.killpg(0, 9)", WorkerEnded(signal="SIGKILL")),
        ("threading.Timer(0, os.abort).start()", WorkerEnded(signal="SIGABRT")),
        ("globals()['leak'] = b'x' * (1100 << 20)", WorkerEnded(signal="SIGKILL", memory_limit_mib=1024)),
    ],
)
def test_a_crash_or_a_leak_fails_only_its_resource_which_is_terminated_and_restarts(node, tmp_path, statement, cause):  # noqa: F811
    faulty = node.script(checking(statement), Folder=str(tmp_path))
    assert ONLINE is node.online(faulty).state

    (tmp_path / "due").touch()

    assert cause == WorkerEnded.within(node.wait_state(faulty, FAILED).detail)
    assert ONLINE is node.online(faulty).state
    steps = [(word, state) for word, state, _ in trace(tmp_path)]
    assert [("check", "started"), ("terminate", "fresh")] == steps[steps.index(("check", "started")) :][:2]
    node.stop_resource(faulty)


@pytest.mark.parametrize("statement", HANGS)
def test_a_hung_check_is_killed_and_the_resource_restarts_at_once(node, tmp_path, statement):  # noqa: F811
    faulty = node.script(checking(statement), Folder=str(tmp_path), pending_timeout_ms=3_000)
    assert ONLINE is node.online(faulty).state
    worker = trace(tmp_path)[-1][2]

    (tmp_path / "due").touch()

    assert CallTimedOut.occurs_in(node.wait_state(faulty, FAILED).detail)
    node.send(TerminateResource(resource=faulty.resource, epoch=1))
    node.wait_state(faulty, OFFLINE)
    assert not alive(worker)
    assert ONLINE is node.online(faulty).state
    node.stop_resource(faulty)


def test_the_log_shows_where_a_call_has_hung(driver, tmp_path):
    hung = script(tmp_path, checking(HANGS[1]), Folder=str(tmp_path), pending_timeout_ms=3_000)
    driver.online(hung)
    (tmp_path / "due").touch()
    driver.wait_state(hung, FAILED)

    wait_until(lambda: b"in looks_alive" in logged(tmp_path), "the stack is in the log")


SERVICE = """
import pathlib, time
def online(resource): pathlib.Path(resource.Service).touch()
def is_alive(resource): return os.path.exists(resource.Service)
looks_alive = is_alive
"""


@pytest.mark.safety
def test_the_successor_of_a_dead_monitor_runs_terminate(driver, tmp_path):
    service = tmp_path / "service"
    resource = script(tmp_path, SERVICE + defining("terminate", "os.unlink(resource.Service)"), Service=str(service))
    assert ONLINE is driver.online(resource).state
    os.kill(driver.host.pid, signal.SIGKILL)
    driver.wait(MonitorDied)
    driver.host.start()
    driver.send(TerminateEverything(ticket=7, why="a new monitor", piecemeal=True))
    driver.wait(EverythingTerminated, lambda reply: reply.ticket == 7)
    assert service.exists(), "a slow script would delay all other resources"

    driver.send(OpenResource(spec=resource))
    driver.send(TerminateResource(resource=resource.resource, epoch=1))

    driver.wait_state(resource, OFFLINE)
    assert not service.exists()


@pytest.mark.safety
def test_a_terminate_that_hangs_is_a_stop_failure_while_the_service_runs(driver, tmp_path):
    service = tmp_path / "service"
    text = SERVICE + defining("terminate", "time.sleep(600 * os.path.exists(resource.Service))")
    resource = script(tmp_path, text, Service=str(service))
    assert ONLINE is driver.online(resource).state

    driver.send(TerminateResource(resource=resource.resource, epoch=1))

    assert FAILED is driver.wait_state(resource, OFFLINE, FAILED).state
    service.unlink()


@pytest.mark.safety
def test_a_successor_that_is_told_of_no_resource_runs_terminate_with_the_latest_properties(driver, tmp_path):
    """That is all that ``clussvc release`` asks of it, after the service has died too."""
    text = SERVICE + defining("online", "resource.Service += '.chosen'; pathlib.Path(resource.Service).touch()")
    text += defining("terminate", "os.unlink(resource.Service)")
    resource = script(tmp_path, text, Service=str(tmp_path / "service"))
    assert ONLINE is driver.online(resource).state
    os.kill(driver.host.pid, signal.SIGKILL)
    driver.wait(MonitorDied)
    assert (tmp_path / "service.chosen").exists()

    driver.host.start()
    driver.send(TerminateEverything(ticket=7, why="its service has ended"))

    assert () == driver.wait(EverythingTerminated, lambda reply: reply.ticket == 7).left
    assert not (tmp_path / "service.chosen").exists()


@pytest.mark.safety
@pytest.mark.parametrize("statement", ["raise OSError('refused')", "os._exit(1)", "time.sleep(600)"])
def test_a_terminate_that_fails_when_everything_must_stop_leaves_its_resource(driver, tmp_path, statement):
    service = tmp_path / "service"
    text = SERVICE + defining("terminate", f"if is_alive(resource): {statement}")
    resource = script(tmp_path, text, Service=str(service))
    assert ONLINE is driver.online(resource).state

    driver.send(TerminateEverything(ticket=7, why="the lease expired"))

    assert (resource.resource,) == driver.wait(EverythingTerminated, lambda reply: reply.ticket == 7).left
    service.unlink()


def test_a_script_can_use_multiprocessing(node):  # noqa: F811
    text = """
        import multiprocessing, signal, time
        def square(number):
            return number * number
        def online(resource):
            with multiprocessing.Pool(2) as pool:
                assert pool.map(square, [2, 3]) == [4, 9]
            child = multiprocessing.Process(target=time.sleep, args=(600,))
            child.start()
            child.terminate()
            child.join()
            assert child.exitcode == -signal.SIGTERM
        """

    assert ONLINE is node.online(node.script(text)).state


@pytest.mark.safety
@pytest.mark.parametrize("statement", HANGS)
def test_a_lost_lease_kills_a_hung_start_with_its_children_and_spares_the_monitor(driver, tmp_path, statement):
    text = f"""
def online(resource):
    child = subprocess.Popen(["setsid", "env", "-i", "sleep", "600"])
    note(resource, "online")
    io.open(resource.Folder + "/child", "w").write(str(child.pid))
    {statement}
"""
    begin_start(driver, script(tmp_path, TRACING + text, Folder=str(tmp_path)))
    child = read_pid(tmp_path / "child")
    worker = trace(tmp_path)[-1][2]

    driver.expire_lease(budget_ms=BUDGET_MS)

    assert () == driver.wait(DeadmanFired).left
    assert not alive(worker) and not alive(child)
    assert "terminate" == trace(tmp_path)[-1][0]
    assert [] == driver.received(MonitorDied)


@pytest.mark.safety
@pytest.mark.parametrize("statement", HANGS)
def test_a_lost_lease_runs_terminate_although_a_health_check_hangs(driver, tmp_path, statement):
    driver.online(script(tmp_path, checking(statement), Folder=str(tmp_path), pending_timeout_ms=100_000))
    (tmp_path / "due").touch()
    wait_until(lambda: "check" == trace(tmp_path)[-1][0], "the check hangs")

    driver.expire_lease(budget_ms=BUDGET_MS)

    assert () == driver.wait(DeadmanFired).left
    assert "terminate" == trace(tmp_path)[-1][0]


@pytest.mark.safety
def test_a_lost_lease_runs_terminate_although_the_worker_has_hung_between_calls(driver, tmp_path):
    idle = script(tmp_path, TRACING, Folder=str(tmp_path))
    driver.online(replace(idle, looks_alive_interval_ms=600_000, is_alive_interval_ms=600_000))
    os.kill(trace(tmp_path)[-1][2], signal.SIGSTOP)

    driver.expire_lease(budget_ms=BUDGET_MS)

    assert () == driver.wait(DeadmanFired).left
    assert "terminate" == trace(tmp_path)[-1][0]


def test_a_start_that_waits_in_the_handle_keeps_its_globals_for_terminate(driver, tmp_path):
    text = TRACING + "    resource.wait_until(bool, every_ms=600_000, limit_ms=900_000)\n"
    waiting = script(tmp_path, text, Folder=str(tmp_path))
    begin_start(driver, waiting)
    wait_until(lambda: "online" in [word for word, _, _ in trace(tmp_path)], "it waits")

    driver.send(TerminateResource(resource=waiting.resource, epoch=1))
    driver.wait_state(waiting, OFFLINE)

    assert ("terminate", "started") == trace(tmp_path)[-1][:2]


def test_a_new_worker_stops_the_service_although_the_file_is_broken_by_then(driver, tmp_path):
    crashing = script(tmp_path, checking("os.abort()"), Folder=str(tmp_path))
    driver.online(crashing)
    Path(crashing.private["ScriptFilepath"]).write_text("def (")
    (tmp_path / "due").touch()
    driver.wait_state(crashing, FAILED)

    driver.send(TerminateResource(resource=crashing.resource, epoch=1))
    driver.wait_state(crashing, OFFLINE)

    assert ("terminate", "fresh") == trace(tmp_path)[-1][:2]


def test_a_script_is_compiled_again_only_when_it_has_changed(driver, tmp_path):
    """The compiler's warning about ``is`` shows each compilation."""
    text = TRACING + "assert state is not 'other'\n"
    resource = script(tmp_path, text, Folder=str(tmp_path))
    path = Path(resource.private["ScriptFilepath"])
    for change in ("", "", "state = 'edited'\ndef online(resource): note(resource, 'online')\n"):
        path.write_text(path.read_text() + change)
        driver.online(resource)
        driver.send(TakeOffline(resource=resource.resource, epoch=1))
        driver.wait_state(resource, OFFLINE)
    driver.stop()

    assert ["started", "started", "edited"] == [state for word, state, _ in trace(tmp_path) if word == "online"]
    assert 2 == logged(tmp_path).count(b"SyntaxWarning")


def test_changes_to_the_process_stay_in_the_worker(node):  # noqa: F811
    changing = node.script(defining("online", "os.chdir('/proc'); os.environ['LEAKED'] = '1'; os.umask(0o777)"))
    other = node.script(defining("online", "return os.getcwd() != '/proc' and 'LEAKED' not in os.environ"))

    assert [ONLINE, ONLINE] == [node.online(resource).state for resource in (changing, other)]


def test_a_forked_child_that_returns_does_not_answer_for_its_parent(node):  # noqa: F811
    text = "def online(resource):\n    if child := os.fork():\n        return os.waitpid(child, 0)[1]\n    return 5\n"

    assert ONLINE is node.online(node.script(text)).state


def test_a_stopped_resource_has_no_worker_and_no_threads(driver, tmp_path):
    resource = script(tmp_path, TRACING + defining("close", "note(resource, 'close')"), Folder=str(tmp_path))
    driver.online(resource)
    worker = trace(tmp_path)[-1][2]

    driver.send(TakeOffline(resource=resource.resource, epoch=1))

    wait_until(lambda: not alive(worker), "the worker has ended")
    assert ("close", "started", worker) == trace(tmp_path)[-1]


def test_a_killed_fork_server_is_replaced(driver, tmp_path):
    resource = script(tmp_path, TRACING, Folder=str(tmp_path))
    driver.online(resource)

    os.kill(int(stat_fields(str(trace(tmp_path)[-1][2]))[1]), signal.SIGKILL)

    assert WorkerEnded.occurs_in(driver.wait_state(resource, FAILED).detail)
    assert ONLINE is driver.online(resource).state


@pytest.mark.safety
def test_a_worker_that_keeps_the_gil_dies_with_its_monitor(driver, tmp_path):
    begin_start(driver, script(tmp_path, TRACING + "    ctypes.PyDLL(None).sleep(600)\n", Folder=str(tmp_path)))
    wait_until(lambda: "online" in [word for word, _, _ in trace(tmp_path)], "it hangs")

    os.kill(driver.host.pid, signal.SIGKILL)

    wait_until(lambda: not alive(trace(tmp_path)[-1][2]), "the worker has ended")
    driver.wait(MonitorDied)
    driver.start()


@needs_freezer
@pytest.mark.safety
@pytest.mark.parametrize("resumes", [True, False])
def test_a_check_in_flight_is_held_during_a_suspension(driver, tmp_path, resumes):
    statement = "[time.sleep(0.01) for _ in iter(lambda: is_due(resource), True)]; note(resource, 'late')"
    text = "SUSPENDABLE = True\n" + checking(statement) + defining("resume", "note(resource, 'resume')")
    resource = suspendable(script(tmp_path, text, Folder=str(tmp_path)))
    driver.online(resource)
    (tmp_path / "due").touch()
    wait_until(lambda: trace(tmp_path)[-1][0] == "check", "the check runs")
    worker = trace(tmp_path)[-1][2]

    assert (resource.resource,) == driver.suspend(resource, budget_ms=BUDGET_MS).suspended
    wait_until(lambda: stat_fields(str(worker))[0] == b"T", "the worker is stopped")
    (tmp_path / "due").touch()

    if resumes:
        assert ONLINE is driver.resume(resource).state
        assert ("resume", "started", worker) in trace(tmp_path)
    else:
        driver.send(TerminateResource(resource=resource.resource, epoch=2))
        driver.wait_state(resource, OFFLINE)
        steps = [word for word, _, pid in trace(tmp_path) if pid == worker]
        assert "check" == steps[-1] and not alive(worker)


PACKAGE = """
import ctypes, os
from clussvc.plugin.types import PropertyInfo, ResourceType, ResourceTypeInfo

class Verdict:
    def __bool__(self):
        return True

class Marker(ResourceType):
    info = ResourceTypeInfo(name="Marker", description="Test.", private=(PropertyInfo(name="Path", kind="S"),))

    def online(self):
        path = self.resource.properties["Path"]
        self.resource.remember({"path": path})
        with open(path, "w") as marker:
            marker.write(str(os.getpid()))

    def is_alive(self):
        if os.path.exists(self.resource.properties["Path"] + ".crash"):
            ctypes.string_at(0)
        return Verdict()

    looks_alive = is_alive

    @classmethod
    def clean(cls, record):
        os.unlink(record["path"])

with open(os.path.join(os.path.dirname(__file__), "importers"), "a") as importers:
    importers.write(f"{os.getpid()}\\n")
"""


@pytest.fixture
def with_package(tmp_path):
    metadata = tmp_path / "site" / "marker-1.0.dist-info"
    metadata.mkdir(parents=True)
    (metadata.parent / "marker.py").write_text(PACKAGE)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: marker\nVersion: 1.0\n")
    (metadata / "entry_points.txt").write_text("[clussvc.resource_types]\nMarker = marker:Marker\n")
    made = Node(tmp_path / "run", command=("env", f"PYTHONPATH={metadata.parent}", *COMMAND)).start()
    yield made
    made.finish()


def test_the_crash_of_a_packages_type_spares_its_siblings_and_its_changes_are_undone(with_package, tmp_path):
    crashing = spec("crashing", "Marker", Path=str(tmp_path / "crashing"))
    sibling = replace(spec("sibling", "Marker", Path=str(tmp_path / "sibling")), group="other")
    assert [ONLINE, ONLINE] == [with_package.online(resource).state for resource in (crashing, sibling)]

    (tmp_path / "crashing.crash").touch()

    assert WorkerEnded(signal="SIGSEGV") == WorkerEnded.within(with_package.wait_state(crashing, FAILED).detail)
    with_package.stop_resource(crashing)
    assert not (tmp_path / "crashing").exists()
    assert alive(int((tmp_path / "sibling").read_text()))
    assert str(with_package.host.pid) not in (tmp_path / "site" / "importers").read_text().split()
