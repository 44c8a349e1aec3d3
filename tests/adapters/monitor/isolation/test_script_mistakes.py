"""Whatever a script passes, returns or raises, another resource in the same monitor is unharmed."""

from __future__ import annotations

import contextlib
import inspect
import json
import os
import signal
import socketserver
import textwrap
import threading
from dataclasses import replace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import (
    BringOnline,
    CloseResource,
    MonitorDied,
    OpenResource,
    PropertyChanged,
    ResourceLogged,
    ResourceReported,
    SyncSetAnswered,
    SyncSetRequested,
    TakeOffline,
    TerminateResource,
    WarningChanged,
)
from clussvc.model.resources.probes import ResourceProbe
from clussvc.model.resources.replicas import Primary
from clussvc.model.states import ResourceState
from clussvc.monitor.isolation.rate_limit import BURST, INTERVAL_MS
from clussvc.monitor.notices import EVENTS_PER_PERIOD
from clussvc.plugin.sdk.signatures import OPTIONAL_FUNCTIONS
from clussvc.plugin.sdk.sockets.service_client import SOCKET_NAME
from clussvc.plugin.types.base import Process, Properties, Resource
from clussvc.plugin.types.config_check import ConfigCheck
from clussvc.resources.types.script.generic_script import ScriptResource
from clussvc.resources.types.script.loader import BASIC_ENTRY_POINTS
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.system.syscalls import monotonic_ms
from tests.adapters.monitor.isolation import mistakes
from tests.adapters.resources.conftest import Driver, alive, spec
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable

SEED = int(os.environ.get("CLUSSVC_SEED", "1"))
HEADER = f"""
import os, sys, threading
sys.path.append({os.path.dirname(mistakes.__file__)!r})
import mistakes
def is_alive(resource):
    return True
looks_alive = is_alive
"""
OUTCOMES = [
    *(f"return mistakes.SCALARS[{number}]" for number in range(len(mistakes.SCALARS))),
    *(f"raise mistakes.ERRORS[{number}]" for number in range(len(mistakes.ERRORS))),
]
PARAMETERS = {**dict.fromkeys((*BASIC_ENTRY_POINTS, "suspend", "resume"), ("resource",)), **OPTIONAL_FUNCTIONS}
VIEWS = {
    "has_position": {"final_position": "7"},
    "replication_problem": {},
    "connection_problem": {},
    "replay_backlog": {},
    "stop_following": {"starts": {"B": "NEW"}},
}
PRIMARY_CALLS = {
    "promote": "promote()",
    "demote": "demote()",
    "hasten_replay": "hasten_replay()",
    "promotion_obstacle": "promotion_obstacle()",
    "observe_replicas": "instance.observe_replicas()",
    "set_commit_rule": "instance.set_commit_rule(None)",
    "set_acknowledging": "instance.set_acknowledging(True)",
    "primary_remarks": "instance.primary_remarks()",
}
"""How another resource of the monitor calls these functions of a replica."""
IN_JOBS = ("data_directory",)
"""These run in a job's own process, and never in a monitor."""
INSPECTED = ("check", "ready", "check_config", "find_running", "claims")


def script(directory, text, **private):
    name = f"script{len([*directory.glob('*.py')])}"
    path = directory / f"{name}.py"
    path.write_text(HEADER + textwrap.dedent(text))
    return spec(name, "Generic Script", group=name, ScriptFilepath=str(path), **private)


def defining(entry_point, statement):
    return f"def {entry_point}({', '.join(PARAMETERS[entry_point])}):\n    {statement}\n"


class Node(Driver):
    """A monitor whose requests are answered, and whose death fails the test at once."""

    def next(self, wanted, limit_s=None):
        def examine(report):
            assert not isinstance(report, MonitorDied), (self.directory / "monitor.log").read_text()[-3000:]
            if isinstance(report, SyncSetRequested):
                self.send(SyncSetAnswered(resource=report.resource, ticket=report.ticket, refusal="no primary"))
            return wanted(report)

        return super().next(examine, limit_s)

    def script(self, text, **private):
        return script(self.directory.parent, text, **private)

    def stop_resource(self, resource):
        """Terminate and close a resource. A failure to stop would get the whole node fenced."""
        self.send(TerminateResource(resource=resource.resource, epoch=9))
        report = self.wait(ResourceReported, lambda report: (report.resource, report.epoch) == (resource.resource, 9))
        assert ResourceState.OFFLINE is report.state, report.detail
        self.send(CloseResource(resource=resource.resource))

    def start_neighbour(self):
        text = defining("online", "resource.add_property('Pid', resource.start_process(['sleep', '999']).pid)")
        neighbour = self.script(text)
        assert ResourceState.ONLINE is self.online(neighbour).state
        return neighbour, [r.value for r in self.reports if isinstance(r, PropertyChanged) and r.name == "Pid"][-1]


@pytest.fixture(scope="module")
def monitor(tmp_path_factory):
    made = Node(tmp_path_factory.mktemp("isolation") / "run").start()
    yield made
    made.finish()


@pytest.fixture
def node(monitor):
    """The monitor with a neighbour, whose program must survive the test, still be watched, and start again."""
    neighbour, pid = monitor.start_neighbour()
    monitor.reports.clear()
    yield monitor
    assert alive(pid)
    assert [] == [report for report in monitor.received(ResourceReported) if report.resource == neighbour.resource]
    os.kill(pid, signal.SIGTERM)
    assert "SIGTERM" in monitor.wait_state(neighbour, ResourceState.FAILED).detail
    assert ResourceState.ONLINE is monitor.online(neighbour).state
    monitor.stop_resource(neighbour)


def test_every_method_and_argument_of_the_api_is_covered():
    declared = {
        prefix + name: set(inspect.signature(member).parameters) - {"self"}
        for prefix, interface in (
            ("", ScriptResource),
            ("", Resource),
            ("properties.", Properties),
            ("process.", Process),
        )
        for name, member in vars(interface).items()
        if inspect.isfunction(member) and name not in ("__init__", "__dir__", "__subclasshook__", "__annotate_func__")
    }

    assert declared == {method: set(arguments) for method, arguments in mistakes.CALLS.items()}


@pytest.mark.parametrize("method", mistakes.CALLS)
def test_wrong_arguments(node, tmp_path, method):
    """The calls come from a thread after the start, because a failure of the resource would abort an entry point."""
    os.mkfifo(tmp_path / "go")
    faulty = node.script(
        f"""
        def work(resource):
            open({str(tmp_path / "go")!r}).close()
            mistakes.misuse(resource, {method!r}, {SEED})
            resource.add_property("Done", 1)
        def online(resource):
            threading.Thread(target=work, args=(resource,)).start()
        """,
        Port=80,
    )
    done = PropertyChanged(resource=faulty.resource, name="Done", value=1)

    node.online(faulty)
    (tmp_path / "go").write_text("")
    node.next(lambda report: report == done)
    node.stop_resource(faulty)


def reach(node, faulty, entry_point):
    """Have the monitor call an entry point of a resource that is online."""
    match entry_point:
        case "offline" | "prepare_offline":
            node.send(TakeOffline(resource=faulty.resource, epoch=1))
            node.wait_state(faulty, ResourceState.OFFLINE)
        case "reload":
            node.send(OpenResource(spec=replace(faulty, private={**faulty.private, "Port": 1})))
        case name if name in PRIMARY_CALLS:
            primary = node.script(defining("online", f"resource.local_copy({faulty.name!r}).{PRIMARY_CALLS[name]}"))
            node.online(primary)
            node.stop_resource(primary)
        case "terminate" | "close":
            node.stop_resource(faulty)


@pytest.fixture
def switchover_view(node, entry_point):
    """Stand in for the service, with a view of the replicas that makes the monitor call the entry point."""
    if entry_point not in VIEWS:
        yield
        return
    view = json.dumps({"attribute": "report", "term": 1, "recorded": None, **VIEWS[entry_point]})

    class Answer(socketserver.StreamRequestHandler):
        def handle(self):
            self.rfile.read()
            self.wfile.write(b"\0" + view.replace("NEW", os.urandom(3).hex()).encode())

    with contextlib.chdir(node.directory.parent):  # The whole path may be too long for a socket address.
        server = socketserver.UnixStreamServer(SOCKET_NAME, Answer)
    with server:
        threading.Thread(target=server.serve_forever).start()
        yield
        (node.directory.parent / SOCKET_NAME).unlink()
        server.shutdown()


@pytest.mark.suite("adapters")
@pytest.mark.usefixtures("switchover_view")
@pytest.mark.parametrize(
    "entry_point", [name for name in PARAMETERS if name not in (*INSPECTED, *IN_JOBS, "suspend", "resume")]
)
def test_wrong_results_and_exceptions(node, entry_point):
    others = defining("promote", "pass") + defining("demote", "pass")
    if entry_point == "client_endpoint":
        others += defining("is_alive", "raise TimeoutError")
    for outcome in OUTCOMES:
        text = others + defining(entry_point, f"resource.add_property('Called', 1); {outcome}")
        faulty = node.script(text, looks_alive_interval_ms=2 if entry_point == "looks_alive" else 0)
        faulty = replace(faulty, base_name=faulty.name, copies=2, leader=Primary(node="B", address="", term=1))
        called = PropertyChanged(resource=faulty.resource, name="Called", value=1)

        report = node.online(faulty)
        reach(node, faulty, entry_point)
        if called not in node.reports:
            node.next(lambda report, called=called: report == called)

        if outcome.startswith("raise") and entry_point in ("open", "online", "is_alive"):
            assert f"{entry_point} of the script failed" in report.detail, outcome
        if entry_point not in ("terminate", "close"):
            node.stop_resource(faulty)


@pytest.mark.suite("adapters")
@needs_freezer
def test_wrong_results_and_exceptions_in_a_suspension(driver, tmp_path):
    def started(text):
        resource = suspendable(script(tmp_path, "SUSPENDABLE = True\n" + text))
        assert ResourceState.ONLINE is driver.online(resource).state
        return resource

    neighbour = started(defining("online", "resource.start_process(['sleep', '999'])"))
    suspending = [started(defining("suspend", outcome)) for outcome in OUTCOMES]
    resuming = {outcome: started(defining("resume", outcome)) for outcome in OUTCOMES}

    assert () == driver.suspend(neighbour, *suspending, *resuming.values(), budget_ms=BUDGET_MS).left
    for outcome, resource in resuming.items():
        assert "resume of the script failed" in driver.resume(resource).detail or outcome.startswith("return")
    assert ResourceState.ONLINE is driver.resume(neighbour).state


def test_an_event_handler_that_keeps_failing_is_abandoned(node):
    faulty = node.script(defining("online", "resource.watch_fd(os.eventfd(1), lambda: 1 / 0)"))
    node.send(OpenResource(spec=faulty))
    node.send(BringOnline(resource=faulty.resource, epoch=1))

    node.wait(WarningChanged, lambda report: "no longer called" in report.text)
    node.stop_resource(faulty)


def test_exceptions_in_event_handlers_and_threads(node):
    for number in range(len(mistakes.ERRORS)):
        faulty = node.script(f"""
            def online(resource):
                def handler():
                    resource.unwatch_fd(event)
                    os.close(event)
                    threading.Thread(target=fail).start()
                    fail()
                event = os.eventfd(1)
                resource.watch_fd(event, handler)
            def fail():
                raise mistakes.ERRORS[{number}]
            """)
        node.send(OpenResource(spec=faulty))
        node.send(BringOnline(resource=faulty.resource, epoch=1))
        node.wait(ResourceLogged, lambda report: "an event handler failed" in report.text)
        node.stop_resource(faulty)


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("resource.start_process(['true'], environment={'PORT': 8100})", "'PORT' must be a string, not 8100"),
        ("resource.run(['true'], folder=None)", "folder must be a string, not None"),
        ("resource.run(['true'], limits=['nofile'])", "limits must be a dict, not this list"),
        ("resource.run(['echo', 'a\\0'])", "without NUL characters"),
        ("resource.wait_until(False)", "question must be a function"),
        ("resource.wait_until(bool, limit_ms=float('nan'))", "limit_ms must be a number of milliseconds, not nan"),
        ("resource.tell_copies([1])", "nodes is not valid"),
        ("[resource.add_property(f'P{n}', 'x' * 65000) for n in range(30)]", "property P19 does not fit"),
    ],
)
def test_the_failure_names_the_mistake_and_its_line(node, statement, message):
    faulty = node.script(defining("online", statement))

    report = node.online(faulty)

    assert ResourceState.FAILED is report.state
    assert message in report.detail
    assert f"{faulty.name}.py, line 9" in report.detail


def test_paths_bytes_numbers_and_file_objects_are_accepted(node):
    tolerant = node.script("""
        import pathlib, socket
        def online(resource):
            root = pathlib.Path("/")
            words = ["sh", "-c", "echo $A $B $0", 5]
            done = resource.run(words, folder=root, environment={"A": root, b"B": b"b"}, limit_ms=2e4, host_name=None)
            ours, theirs = socket.socketpair()
            seen = []
            resource.watch_fd(ours, lambda: seen.append(resource.unwatch_fd(ours)))
            theirs.close()
            resource.wait_until(lambda: seen, limit_ms=float("inf"), every_ms=0.5)
            return done.output == "/ b 5"
        """)

    assert ResourceState.ONLINE is node.online(tolerant).state


def test_a_wrong_descriptor_does_not_end_the_watch_of_another_resource(node):
    watcher = node.script(defining("online", "mistakes.watch_all_descriptors(resource)"))
    assert ResourceState.ONLINE is node.online(watcher).state


@pytest.mark.parametrize("method", ["log_error", "report_progress", "report_event"])
def test_a_flood_of_reports_is_limited_to_the_allowed_rate(node, method):
    """Each call is a round trip from the script's worker, so the load of the machine decides how long they take."""
    flooding = node.script(defining("online", f"for n in range({2 * BURST}): resource.{method}(n)"))
    other_reports_max = 3 * EVENTS_PER_PERIOD
    started_ms = monotonic_ms()

    node.send(OpenResource(spec=flooding))
    node.send(BringOnline(resource=flooding.resource, epoch=1))
    state = None
    while state not in (ResourceState.ONLINE, ResourceState.FAILED):
        report = node.next(lambda report: True)  # The timeout applies to each report, and not to the whole flood.
        state = report.state if isinstance(report, ResourceReported) else None

    assert ResourceState.ONLINE is state
    allowed = BURST + (monotonic_ms() - started_ms) // INTERVAL_MS
    assert BURST <= len(node.reports) <= allowed + other_reports_max


def test_properties_that_do_not_fit_into_a_message_fail_only_the_next_start(node):
    small = node.script("")
    large = replace(small, private={**small.private, **{f"P{number}": "x" * 65_000 for number in range(30)}})
    node.online(small)

    assert ResourceState.ONLINE is node.online(large).state
    node.send(TakeOffline(resource=small.resource, epoch=1))
    node.wait_state(small, ResourceState.OFFLINE)
    assert "shorten its private properties" in node.online(large).detail
    assert ResourceState.ONLINE is node.online(small).state


def test_the_death_of_a_thread_of_a_script_is_a_warning_about_its_resource(node):
    faulty = node.script("""
        def online(resource):
            threading.Thread(target=threading.Thread(target=lambda: 1 / 0, name="helper").start).start()
        """)
    node.send(OpenResource(spec=faulty))
    node.send(BringOnline(resource=faulty.resource, epoch=1))

    warning = node.wait(WarningChanged, lambda report: report.resource == faulty.resource)

    assert "its thread 'helper' ended with ZeroDivisionError" in warning.text


def test_a_monitor_that_loses_a_shared_thread_stops_its_resources_and_exits(driver_without_workers, tmp_path):
    """The injected exception stands for a bug. Without this thread, no health check would run any more."""
    text = """
        import ctypes
        def online(resource):
            resource.add_property("Pid", resource.start_process(["sleep", "999"]).pid)
            ident = next(t.ident for t in threading.enumerate() if t.name == "scheduler")
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(ident), ctypes.py_object(SystemExit))
        """
    driver = driver_without_workers
    resource = script(tmp_path, text)
    driver.send(OpenResource(spec=resource))
    driver.send(BringOnline(resource=resource.resource, epoch=1))
    pid = driver.wait(PropertyChanged).value

    driver.wait(MonitorDied)

    assert not alive(pid)
    assert "the shared thread 'scheduler' ended" in (driver.directory / "monitor.log").read_text()


@pytest.fixture(scope="module")
def inspector():
    made = TypeInspector()
    yield made
    made.close()


@pytest.mark.suite("adapters")
def test_mistakes_in_checks_leave_other_scripts_ready(inspector, tmp_path):
    """These entry points run in the inspector process, and their results go into the Raft log."""
    innocent = ("Generic Script", script(tmp_path, "").private)
    for outcome in (*OUTCOMES, "return input()"):
        values = script(tmp_path, "".join(defining(name, outcome) for name in INSPECTED)).private
        probe = ResourceProbe(resource="r", name="r", group_name="g", type="Generic Script", values=values)

        own, others = inspector.ready([("Generic Script", values), innocent])
        texts = [*own, *inspector.problems("Generic Script", values)]
        texts += inspector.claims([("Generic Script", values)])[0]
        texts += [activity.text for activity in inspector.probe([probe], "NODE1").values()]
        try:
            texts += inspector.check_config(ConfigCheck(name="r", type="Generic Script", values=values))
        except ClusterError as error:
            if error.code != "cannot-check":
                raise
            texts.append(error.message)

        assert [] == others, outcome
        assert b"did not answer" not in " ".join(texts).encode(), outcome


@pytest.mark.suite("adapters")
def test_a_script_that_hangs_in_ready_leaves_other_scripts_ready(inspector, tmp_path):
    scripts = [script(tmp_path, defining("ready", "threading.Event().wait()")), script(tmp_path, "")]

    problems = inspector.ready([("Generic Script", resource.private) for resource in scripts])

    assert [["ready did not answer within 2 s"], []] == problems
