"""The last will that the last monitor of a dead service sends, with real processes, sockets and signals."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.monitor.failsafe.dirty_marker import dirty_monitors, mark_dirty
from clussvc.monitor.failsafe.last_will import ParentService, send_will, write_will
from cluster_cli.lab.cgroups import remove_groups
from tests.adapters.resources.conftest import alive, marked, read_pid, wait_until

WILL = b"nothing of incarnation 7 runs any more"
WAIT_S = 20.0

SERVICE = """
import sys, time
from pathlib import Path
from clussvc.monitor.failsafe.dirty_marker import mark_dirty
from tests.adapters.resources.conftest import Driver, spec
run = Path(sys.argv[1])
for name in ("", "own"):
    mark_dirty(run, name)
    driver = Driver(run / (name or "default")).start()
    line = f"sh -c 'echo $$ > {run}/pid-{name or 'default'}; exec sleep 1000'"
    driver.online(spec(f"app {name}", "Generic Application", CommandLine=line))
    print(driver.host.pid, flush=True)
time.sleep(1000)
"""


class Dying:
    """A service process with two monitors that each run an application, and a peer's listening socket."""

    def __init__(self, run: Path) -> None:
        self.run = run
        self.ear = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.ear.bind(("127.0.0.1", 0))
        self.ear.settimeout(WAIT_S)
        run.mkdir()
        write_will(run, WILL, (("127.0.0.1", self.ear.getsockname()[1]),))
        self.process = subprocess.Popen([sys.executable, "-c", SERVICE, str(run)], stdout=subprocess.PIPE, text=True)
        assert self.process.stdout is not None
        self.monitors = [int(self.process.stdout.readline()) for _ in range(2)]
        self.applications = [read_pid(run / f"pid-{name}") for name in ("default", "own")]

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def nothing_is_said(self) -> bool:
        """Return whether no datagram has arrived so far."""
        self.ear.setblocking(False)
        try:
            self.ear.recv(1_000)
        except BlockingIOError:
            return True
        finally:
            self.ear.settimeout(WAIT_S)
        return False

    def all_gone(self) -> bool:
        return not any(marked(self.run / name) for name in ("default", "own"))


@pytest.fixture
def dying(tmp_path: Path) -> Iterator[Dying]:
    made = Dying(tmp_path / "run")
    yield made
    for pid in made.monitors:
        if alive(pid):
            os.kill(pid, signal.SIGCONT)
    made.kill()
    assert made.process.stdout is not None
    made.process.stdout.close()
    wait_until(made.all_gone, "everything to end")
    remove_groups(made.run)
    made.ear.close()


def test_a_killed_service_has_its_will_sent_when_nothing_runs(dying: Dying) -> None:
    """The last monitor sends it, more than once, since datagrams may be lost."""
    dying.kill()
    assert dying.ear.recv(1_000) == WILL
    assert not any(alive(pid) for pid in dying.applications)
    assert dirty_monitors(dying.run) == ()
    assert dying.ear.recv(1_000) == WILL


def test_a_stopped_monitor_delays_the_will(dying: Dying) -> None:
    """Its resources keep running. The will is sent once it has continued and terminated them."""
    os.kill(dying.monitors[1], signal.SIGSTOP)
    dying.kill()
    wait_until(lambda: not alive(dying.monitors[0]), "the other monitor to end")
    assert alive(dying.applications[1])
    assert dirty_monitors(dying.run) == ("own",)
    assert dying.nothing_is_said()

    os.kill(dying.monitors[1], signal.SIGCONT)
    assert dying.ear.recv(1_000) == WILL
    assert not alive(dying.applications[1])


def test_a_monitor_that_was_killed_keeps_the_will_unsent(dying: Dying) -> None:
    """Its leftovers are unknown, so the other nodes must wait for the heartbeat timeout."""
    os.kill(dying.monitors[1], signal.SIGSTOP)
    dying.kill()
    os.kill(dying.monitors[1], signal.SIGKILL)
    wait_until(lambda: not any(alive(pid) for pid in dying.monitors), "both monitors to end")
    assert dirty_monitors(dying.run) == ("own",)
    assert dying.nothing_is_said()
    with contextlib.suppress(ProcessLookupError):  # It may have died with its monitor.
        os.kill(dying.applications[1], signal.SIGKILL)


def test_no_will_is_sent_while_the_service_is_alive(tmp_path: Path) -> None:
    ear = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with ear:
        ear.bind(("127.0.0.1", 0))
        write_will(tmp_path, WILL, (("127.0.0.1", ear.getsockname()[1]),))
        assert not ParentService().is_dead()
        assert not send_will(tmp_path, ParentService())


def test_the_will_is_readable_only_by_its_owner(tmp_path: Path) -> None:
    """It must not be used before it is true."""
    write_will(tmp_path, WILL, ())
    write_will(tmp_path, WILL, ())
    assert [(path.name, path.stat().st_mode & 0o777) for path in tmp_path.iterdir()] == [("will.json", 0o600)]


class Dead(ParentService):
    """A parent service that is known to be dead."""

    def is_dead(self) -> bool:
        return True


@pytest.mark.parametrize(
    "content",
    ["", "[]", '{"datagram": "zz", "targets": []}', '{"datagram": "00"}', '{"datagram": "00", "targets": [1]}'],
)
def test_a_missing_or_unreadable_will_is_not_sent(tmp_path: Path, content: str) -> None:
    assert not send_will(tmp_path, Dead())
    (tmp_path / "will.json").write_text(content)
    assert not send_will(tmp_path, Dead())


def test_a_dirty_monitor_keeps_the_will_unsent(tmp_path: Path) -> None:
    write_will(tmp_path, WILL, ())
    assert send_will(tmp_path, Dead())
    mark_dirty(tmp_path, "own")
    assert not send_will(tmp_path, Dead())


def test_no_will_is_sent_while_a_script_reports_its_service_running(tmp_path: Path) -> None:
    """The script's service is not a process that the monitor could have killed."""
    run, runs = tmp_path / "run", tmp_path / "runs"
    (tmp_path / "lasting.py").write_text(f"""
import os
def online(resource):
    open({str(runs)!r}, "w").close()
def looks_alive(resource):
    return os.path.exists({str(runs)!r})
is_alive = looks_alive
""")
    program = f"""
import time
from pathlib import Path
from clussvc.monitor.failsafe.dirty_marker import mark_dirty
from tests.adapters.resources.conftest import Driver, spec
mark_dirty(Path({str(run)!r}), "")
driver = Driver(Path({str(run)!r}) / "default").start()
driver.online(spec("s", "Generic Script", ScriptFilepath={str(tmp_path / "lasting.py")!r}))
print("up", flush=True)
time.sleep(1000)
"""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as ear:
        ear.bind(("127.0.0.1", 0))
        run.mkdir()
        write_will(run, WILL, (("127.0.0.1", ear.getsockname()[1]),))
        with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE) as service:
            assert service.stdout is not None
            assert service.stdout.readline() == b"up\n"
            service.kill()
        wait_until(lambda: not marked(run / "default"), "the monitor to end")
        ear.setblocking(False)
        with pytest.raises(BlockingIOError):
            ear.recv(1_000)
    assert dirty_monitors(run) == ("",)
