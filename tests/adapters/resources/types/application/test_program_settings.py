"""Generic Application on a real monitor: user, environment, signals, limits, checks and configuration files."""

import os
import pwd
import shlex
import signal
import socket
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    KILLED_KEY,
    RESTART_PENDING_KEY,
    BringOnline,
    EventReported,
    OpenResource,
    ProviderSpec,
    ResourceReported,
    TakeOffline,
    WarningChanged,
)
from clussvc.model.resources.conditions import NOT_READY
from clussvc.model.settings import FILES_BYTES_MAX
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.model.user_input.config_files import ConfigFile
from clussvc.plugin.monitor_link.standalone_monitor import COMMAND
from clussvc.plugin.sdk.output_tail import with_output
from clussvc.plugin.sdk.sockets.check_socket import check_now
from clussvc.system.process.limits import CPU, MEMORY, limit_problem
from tests.adapters.resources.conftest import Driver, alive, read_pid, spec, wait_until

ONLINE, FAILED = ResourceState.ONLINE, ResourceState.FAILED
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
QUICK = {"CheckInterval": 100, "CheckTimeout": 500, "CheckFailures": 2}
SERVER = """
import http.server, os, pathlib, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        is_proxied = (self.headers.get_all("Host"), self.headers["X-Forwarded-Proto"]) == (["shop.test"], "https")
        self.send_response(204 if is_proxied else int(pathlib.Path("status").read_text()))
        self.end_headers()
pathlib.Path("pid").write_text(str(os.getpid()))
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""


def shell(directory, script, **values):
    line = shlex.join(["sh", "-c", script])
    return spec("app", "Generic Application", CommandLine=line, CurrentDirectory=str(directory), **values)


def warning(driver, key):
    return next((notice.text for notice in reversed(driver.received(WarningChanged)) if notice.key == key), "")


def change(driver, app, **values):
    changed = replace(app, private={**app.private, **values})
    driver.send(OpenResource(spec=changed))
    return changed


def stop(driver, app):
    driver.send(TakeOffline(resource=app.resource, epoch=1, reason=StateChangeReason.ADMINISTRATOR))
    driver.wait_state(app, ResourceState.OFFLINE)


def failure_of(driver, app):
    report = driver.online(app)
    return (report if report.state is FAILED else driver.wait_state(app, FAILED)).detail


def file(path, content, **options):
    return ConfigFile(path=str(path), content=content, **options).item


@as_root
@pytest.mark.parametrize(("user", "name", "uid"), [("nobody", "nobody", 65534), ("54321", "54321", 54321)])
def test_the_program_and_its_check_run_as_the_user_with_the_environment(driver, user, name, uid):
    expected = f'[ "$USER $LOGNAME $(id -u) $(id -g) $A $LD_X $(ulimit -n)" = "{name} {name} {uid} 77 b, c x 99" ]'
    script = f"{expected} && exec sleep 1000"
    values = {"Environment": ("A=a", "LD_X=x"), "SecretEnvironment": ("A=b, c",), "OpenFilesLimit": 99}
    check = shlex.join(["sh", "-c", f"{expected} && pgrep -u {uid} -x sleep"])
    app = shell("/", script, User=user, Group="77", ReadinessCheck=check, StartTimeout=10, **values)

    report = driver.online(app)

    assert (ONLINE, "") == (report.state, report.detail)


@as_root
@pytest.mark.parametrize("ports", [0, 1])
def test_the_program_of_another_user_dies_with_its_monitor(driver, ports):
    app = spec("app", "Generic Application", CommandLine="setpriv --dump", User="nobody", PrivilegedPorts=ports)
    assert "Parent death signal: KILL" in failure_of(driver, app)


@pytest.fixture
def isolated_driver(tmp_path):
    """A monitor in a network namespace of its own, where ports below 1024 are privileged and free."""
    made = Driver(tmp_path / "isolated", command=("unshare", "--net", *COMMAND)).start()
    yield made
    made.finish()


@as_root
@pytest.mark.parametrize(
    ("allowed", "output"), [(0, "[Errno 13] Permission denied"), (1, "bound: CapPrm: 400 CapEff: 400 CapAmb: 400")]
)
def test_a_child_of_a_users_program_binds_a_low_port_only_if_allowed(isolated_driver, allowed, output):
    bind = "/usr/bin/python3 -c \"import socket; socket.socket().bind(('', 80))\""
    capabilities = r"sed -nE 's/^(Cap(Prm|Eff|Amb):)\s0*/\1 /p' /proc/self/status"
    app = shell("/", f"{bind} && echo bound: $({capabilities}); exit 1", User="nobody", PrivilegedPorts=allowed)
    assert failure_of(isolated_driver, app).endswith(output)


def test_files_at_the_limit_reach_the_program_and_are_recognised_as_its_own(driver, tmp_path):
    app = shell(tmp_path, "exec sleep 1000", ConfigFiles=(file("big", "a" * FILES_BYTES_MAX),), ReloadSignal="CONT")
    assert ONLINE is driver.online(app).state
    change(driver, app, ConfigFiles=(file("big", "b" * FILES_BYTES_MAX),), ReloadRequest=1)
    wait_until(lambda: "b" * FILES_BYTES_MAX == (tmp_path / "big").read_text(), "it has reloaded")
    assert not list(tmp_path.glob(".big*kept"))


@pytest.mark.parametrize("line", ["./app", "app"])
def test_a_relative_program_is_in_the_working_directory(driver, tmp_path, line):
    (tmp_path / "app").write_text("#!/bin/sh\nexec sleep 1000\n")
    (tmp_path / "app").chmod(0o755)
    app = spec("app", "Generic Application", CommandLine=line, CurrentDirectory=str(tmp_path))
    assert ONLINE is driver.online(app).state


def test_a_failure_has_the_last_output_without_escapes_and_secrets(driver, tmp_path):
    script = r"printf '%0900d\n\033[31mlogin\033[0m \033]0;title\007with %s refused\n' 0 $PIN; kill -SEGV $$"
    detail = failure_of(driver, shell(tmp_path, script, SecretEnvironment=("PIN=4711",)))
    assert detail.endswith("SIGSEGV. Output: ...login with *** refused")


def test_a_failed_check_does_not_quote_the_output_of_an_earlier_run(driver, tmp_path):
    old = shell(tmp_path, "echo old release; touch printed; sleep 99", ReadinessCheck="test -e printed")
    assert ONLINE is driver.online(old).state
    stop(driver, old)

    detail = failure_of(driver, shell(tmp_path, "sleep 99", ReadinessCheck="false", StartTimeout=1))
    assert "did not pass" in detail and "old release" not in detail


def test_a_failure_shows_no_part_of_a_long_marked_secret(driver, tmp_path):
    signed = "".join(f"{number}x" for number in range(110))
    app = shell(tmp_path, "echo rejected $SIGNED; exit 3", Environment=(f"SIGNED={signed}",))
    detail = failure_of(driver, replace(app, secret_names=("environment",)))
    assert detail.endswith("status 3. Output: rejected ***")


@pytest.mark.parametrize(
    ("output", "excerpt"),
    [
        ("a b\n\nc\n", "a b | c"),
        ("first line\nsecond\nthird\n", "...second | third"),
        ("a" * 30 + " last words", "...last words"),
    ],
)
def test_the_output_is_cut_between_words(output, excerpt):
    assert excerpt == with_output("x", output, length_max=34).output


def test_a_program_that_daemonizes_is_told_to_stay_in_the_foreground(driver, tmp_path):
    assert "status 0, but it must stay in the foreground" in failure_of(driver, shell(tmp_path, "sleep 1000 &"))


def test_the_stop_signal_reaches_only_the_main_process(driver, tmp_path):
    script = "sleep 1000 & trap 'sleep 0.3; kill -0 $! && echo >clean; exit' USR1; echo $! >child; wait"
    app = shell(tmp_path, script, StopSignal="usr1", StopTimeout=30)
    driver.online(app)
    child = read_pid(tmp_path / "child")
    stop(driver, app)
    assert (tmp_path / "clean").exists() and not alive(child) and not warning(driver, KILLED_KEY)


@pytest.mark.parametrize("values", [{}, {"StopSignal": "SIGTERM"}])
def test_a_kill_after_the_stop_timeout_is_reported(driver, tmp_path, values):
    script = "trap '' TERM; echo $$ >pid; exec sleep 1000"
    app = shell(tmp_path, script, StopTimeout=1, pending_timeout_ms=600_000, **values)
    driver.online(app)
    read_pid(tmp_path / "pid")
    stop(driver, app)
    assert warning(driver, KILLED_KEY).endswith("raise StopTimeout")


@pytest.fixture
def server(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    (tmp_path / "server.py").write_text(SERVER)
    (tmp_path / "status").write_text("200")

    def make(check, **values):
        url = {check: f"http://127.0.0.1:{port}/", "Environment": ("http_proxy=http://127.0.0.1:1",)}
        return shell(tmp_path, f"sleep 0.7; exec {sys.executable} server.py {port}", **url, **QUICK, **values)

    return make


def test_readiness_delays_online_and_later_only_warns(driver, tmp_path, server):
    app = server("ReadinessCheck")
    assert ONLINE is driver.online(app).state and (tmp_path / "pid").exists()
    assert any(
        "waiting for its ReadinessCheck (127.0.0.1" in report.detail for report in driver.received(ResourceReported)
    )

    change(driver, app, ReadinessCheck="tcp://127.0.0.1:1")
    wait_until(lambda: "ReadinessCheck" in warning(driver, RESTART_PENDING_KEY), "the change waits")
    (tmp_path / "status").write_text("503")
    wait_until(lambda: "HTTP status 503" in warning(driver, NOT_READY), "the old check fails")
    (tmp_path / "status").write_text("200")
    wait_until(lambda: not warning(driver, NOT_READY), "it is ready again")
    assert FAILED not in [report.state for report in driver.received(ResourceReported)]


def test_a_check_that_passes_by_a_redirect_warns_until_it_reaches_the_program(driver, tmp_path, server):
    (tmp_path / "status").write_text("301")
    assert ONLINE is driver.online(server("ReadinessCheck")).state
    assert "only by a redirect (HTTP 301)" in warning(driver, "redirect ReadinessCheck")
    (tmp_path / "status").write_text("200")
    wait_until(lambda: not warning(driver, "redirect ReadinessCheck"), "the warning ends")
    (tmp_path / "status").write_text("400")
    wait_until(lambda: "a Host in CheckHeaders" in warning(driver, NOT_READY), "the check fails")


def test_only_the_expected_status_passes_even_if_it_is_a_redirect(driver, tmp_path, server):
    (tmp_path / "status").write_text("302")
    assert ONLINE is driver.online(server("ReadinessCheck", CheckStatus="302")).state
    (tmp_path / "status").write_text("200")
    wait_until(lambda: "HTTP status 200" in warning(driver, NOT_READY), "the check fails")
    assert not [notice for notice in driver.received(WarningChanged) if "redirect" in notice.key]


def test_a_check_sends_its_headers(driver, server):
    app = server("LivenessCheck", CheckHeaders=("host: shop.test", "X-Forwarded-Proto:https"), CheckStatus="204")
    assert ONLINE is driver.online(app).state


def test_liveness_spares_a_slow_start_and_a_busy_program_but_not_a_hung_one(driver, tmp_path, server):
    app = server("LivenessCheck")
    assert ONLINE is driver.online(app).state
    (tmp_path / "status").write_text("429")
    wait_until(lambda: "429" in warning(driver, "liveness-refused"), "it is busy")

    os.kill(read_pid(tmp_path / "pid"), signal.SIGSTOP)

    detail = driver.wait_state(app, FAILED).detail
    assert "LivenessCheck failed 2 times" in detail and "did not respond" in detail


@pytest.mark.suite("adapters")
def test_a_planned_stop_does_not_wait_the_whole_pending_timeout_for_a_hung_program(driver, tmp_path):
    check = "sh -c 'test ! -e hung || exec sleep 1000'"
    app = shell(tmp_path, "trap '' TERM; exec sleep 1000", ReadinessCheck=check, pending_timeout_ms=600_000, **QUICK)
    assert ONLINE is driver.online(app).state
    (tmp_path / "hung").touch()
    wait_until(lambda: warning(driver, NOT_READY), "its check times out")

    stop(driver, app)

    assert "had not exited" in warning(driver, KILLED_KEY)


def test_a_separate_check_of_an_instance_waits_for_its_program(driver, tmp_path):
    command = f"sh -c 'echo >>{tmp_path}/attempts; test $(wc -l <{tmp_path}/attempts) -gt 3'"
    check = spec("check", "Health Check", Kind="command", Target=command, Interval=100)
    program = ProviderSpec(name="app", type="Generic Application", private={})
    assert ONLINE is driver.online(replace(check, instance=2, providers=(program,))).state


def test_a_program_that_never_becomes_ready_fails_with_the_reason(driver, tmp_path):
    app = shell(tmp_path, "echo no database; exec sleep 1000", ReadinessCheck="false", StartTimeout=1)
    assert failure_of(driver, app).endswith("within 1 s (false exited with status 1). Output: no database")


def test_a_stop_does_not_wait_for_a_check_that_hangs(driver, tmp_path):
    script = "trap 'echo >clean; exit' USR1; sleep 1000 & wait"
    app = shell(tmp_path, script, ReadinessCheck="sleep 999", CheckTimeout=900_000, StopSignal="USR1")
    driver.send(OpenResource(spec=app))
    driver.send(BringOnline(resource=app.resource, epoch=1))
    wait_until(lambda: any("waiting" in report.detail for report in driver.received(ResourceReported)), "it waits")
    stop(driver, app)
    assert (tmp_path / "clean").exists()


@pytest.mark.skipif(bool(limit_problem(MEMORY)), reason="needs the memory controller")
def test_a_kill_for_lack_of_memory_is_named(driver, tmp_path):
    hog = f"{sys.executable} -c 'b\"x\" * (200 << 20)'"
    app = shell(tmp_path, f"cat /proc/self/cgroup >groups; {hog}; read go <fifo; exec {hog}", MemoryLimit=40)
    os.mkfifo(tmp_path / "fifo")
    driver.online(app)
    wait_until(lambda: any("out of memory" in event.text for event in driver.received(EventReported)), "a child died")
    (tmp_path / "fifo").write_text("\n")
    assert "SIGKILL, out of memory (MemoryLimit)" in driver.wait_state(app, FAILED).detail


@pytest.mark.skipif(bool(limit_problem(CPU)), reason="needs the cpu controller")
def test_the_cpu_limit_throttles_and_its_cgroup_is_removed(driver, tmp_path):
    app = shell(tmp_path, "echo $$ >pid; while :; do :; done", CpuLimit="5%")
    driver.online(app)
    lines = Path(f"/proc/{read_pid(tmp_path / 'pid')}/cgroup").read_text().splitlines()
    paths = [line.split(":", 2)[2] for line in lines if line.endswith("r-app")]
    groups = [Path(f"/sys/fs/cgroup{below}{path}") for path in paths for below in ("", "/cpu")]
    (statistics,) = (group / "cpu.stat" for group in groups if (group / "cpu.stat").exists())
    wait_until(lambda: "nr_throttled 0" not in statistics.read_text(), "it is throttled")
    stop(driver, app)
    assert not statistics.exists()


@pytest.mark.skipif(bool(limit_problem(MEMORY)), reason="needs the memory controller")
def test_a_kill_for_lack_of_memory_is_named_if_a_parent_passes_it_on_later(driver, tmp_path):
    hog = f"{sys.executable} -c 'b\"x\" * (200 << 20)'"
    app = shell(tmp_path, f"{hog}; status=$?; read go <fifo; exit $status", MemoryLimit=40)
    os.mkfifo(tmp_path / "fifo")
    driver.online(app)
    wait_until(lambda: driver.received(EventReported), "a child died")
    (tmp_path / "fifo").write_text("\n")
    assert "status 137, out of memory (MemoryLimit)" in driver.wait_state(app, FAILED).detail


def test_a_program_does_not_inherit_the_signals_that_nohup_ignores(tmp_path):
    """A shell script cannot trap a signal that was ignored at its start, so it would miss every reload."""
    ignoring = ("sh", "-c", 'trap "" HUP QUIT; exec "$@"', "sh", *COMMAND)
    driver = Driver(tmp_path / "run", command=ignoring).start()
    try:
        driver.online(shell(tmp_path, "echo $$ >pid; exec sleep 1000"))
        status = Path(f"/proc/{read_pid(tmp_path / 'pid')}/status").read_text()
    finally:
        driver.finish()

    ignored = int(status.partition("SigIgn:")[2].split()[0], 16)
    assert not [number for number in (signal.SIGHUP, signal.SIGQUIT) if ignored >> (number - 1) & 1]


def test_files_change_only_with_a_reload_or_a_restart(driver, tmp_path):
    conf, extra = tmp_path / "etc/app.conf", tmp_path / "extra"
    script = "trap 'cat etc/app.conf >seen' HUP; echo $$ >pid; while :; do sleep 1000 & wait; done"
    files = {"ConfigFiles": (file("etc/app.conf", "é\r\n\n", mode="0640"),), "SecretConfigFiles": (file(extra, ""),)}
    app = shell(tmp_path, script, ReloadSignal="HUP", **files)
    driver.online(app)
    read_pid(tmp_path / "pid")
    assert ("é\r\n\n".encode(), 0o640, 0o600) == (conf.read_bytes(), *(p.stat().st_mode & 0o777 for p in (conf, extra)))

    app = change(driver, app, ConfigFiles=(file(conf, "two"),), SecretConfigFiles=(), StopTimeout=5)
    wait_until(lambda: "ConfigFiles" in warning(driver, RESTART_PENDING_KEY), "the change waits")
    assert b"two" != conf.read_bytes()

    change(driver, app, ReloadRequest=1)
    wait_until(lambda: (tmp_path / "seen").exists() and "two" == (tmp_path / "seen").read_text(), "it has reloaded")
    wait_until(lambda: warning(driver, RESTART_PENDING_KEY).endswith("apply StopTimeout"), "the rest still waits")
    assert "ConfigFiles" not in warning(driver, RESTART_PENDING_KEY)
    assert not extra.exists() and ["app.conf"] == os.listdir(conf.parent)


@as_root
def test_foreign_files_are_kept_and_a_users_links_are_not_followed(driver, tmp_path):
    nobody, victim = pwd.getpwnam("nobody").pw_uid, tmp_path / "victim"
    victim.mkdir()
    for path in (victim / "file", tmp_path / "old"):
        path.write_text("mine")
    for name, target in (("link", victim / "file"), ("planted", victim), ("trusted", victim)):
        (tmp_path / name).symlink_to(target)
        os.lchown(tmp_path / name, 0 if name == "trusted" else nobody, 0)
    files = [file(name, "new", owner="nobody") for name in ("old", "link", "trusted/other", "planted/file")]

    detail = failure_of(driver, shell(tmp_path, "exec sleep 1000", ConfigFiles=tuple(files)))

    assert "planted is a symbolic link of the user nobody" in detail
    assert ["mine", "mine"] == [path.read_text() for path in (victim / "file", *tmp_path.glob(".old.*/*"))]
    written = (tmp_path / "old", tmp_path / "link", victim / "other")
    assert {("new", nobody)} == {(path.read_text(), path.lstat().st_uid) for path in written}


@pytest.mark.parametrize("name", ["ReadinessCheck", "LivenessCheck", "Health Check"])
def test_a_request_gets_the_result_of_a_new_attempt_long_before_the_interval(driver, tmp_path, name):
    def result(ticket):
        wait_until(lambda: not check_now(run, [app.resource], ticket)["pending"])
        return check_now(run, [app.resource], ticket)["problems"].get(app.resource, "")

    run = driver.directory.parent
    line = f"sh -c 'cd {tmp_path}; echo >>attempts; test ! -e broken'"
    app = shell(tmp_path, "exec sleep 1000", CheckInterval=600_000, **{name: line})
    if name == "Health Check":
        app = spec("app", name, Kind="command", Target=line, Interval=600_000)
    assert ONLINE is driver.online(app).state

    assert "" == result("first")
    (tmp_path / "broken").touch()
    assert "status 1" in result("second")
    assert "status 1" in result("third")
    assert 3 == len((tmp_path / "attempts").read_text())  # A failing check keeps its interval.
    stop(driver, app)
    assert "its checks are not running" == result("fourth")


def test_what_a_python_program_prints_is_not_held_in_its_buffer(driver):
    line = shlex.join(["/usr/bin/python3", "-c", "import os; print('step', 1); os._exit(3)"])
    user = {"User": "nobody"} if os.geteuid() == 0 else {}
    assert failure_of(driver, spec("app", "Generic Application", CommandLine=line, **user)).endswith("step 1")
