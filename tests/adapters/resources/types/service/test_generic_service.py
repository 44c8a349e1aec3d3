"""Generic Service with a real init script, whose daemon belongs to the resource after the script has exited."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import MonitorDied, ResourceSpec, TakeOffline, TerminateResource
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import Driver, alive, read_pid, spec

pytestmark = pytest.mark.skipif(
    Path("/run/systemd/system").is_dir(), reason="systemd runs this machine, so init scripts are not used"
)

INIT_SCRIPT = """#!/bin/sh
cd "$(dirname "$0")"
case "$1" in
    start) setsid sh -c 'echo $$ > pid; exec sleep 1000' > /dev/null 2>&1 & echo "$2" > arguments
           while [ ! -s pid ]; do sleep 0.01; done ;;
    stop) kill "$(cat pid)"; rm pid; echo stopped > stopped ;;
    # kill -0 would also succeed for a killed daemon that has not been reaped yet.
    status) grep -qs '^State:.[^ZX]' "/proc/$(cat pid 2> /dev/null)/status" || exit 3 ;;
esac
"""


@pytest.fixture
def service(tmp_path: Path) -> ResourceSpec:
    """An installed service."""
    script = tmp_path / "sleeper"
    script.write_text(INIT_SCRIPT)
    script.chmod(0o755)
    return spec(
        "svc",
        "Generic Service",
        ServiceName="sleeper",
        StartupParameters="--fast",
        InitScriptFolder=str(tmp_path),
    )


def test_start_and_stop(driver: Driver, service: ResourceSpec, tmp_path: Path) -> None:
    """The init script is called to start and to stop."""
    report = driver.online(service)
    assert ResourceState.ONLINE is report.state, report
    assert "--fast\n" == (tmp_path / "arguments").read_text()
    pid = read_pid(tmp_path / "pid")

    driver.send(TakeOffline(resource=service.resource, epoch=1))

    assert "" == driver.wait_state(service, ResourceState.OFFLINE).detail
    assert (tmp_path / "stopped").exists()
    assert not alive(pid)


def test_death_and_terminate(driver: Driver, service: ResourceSpec, tmp_path: Path) -> None:
    """A dead daemon is detected by ``status``, and terminate kills a daemon without the script."""
    driver.online(service)
    pid = read_pid(tmp_path / "pid")
    driver.send(TerminateResource(resource=service.resource, epoch=1))
    driver.wait_state(service, ResourceState.OFFLINE)
    assert not alive(pid) and not (tmp_path / "stopped").exists()

    (tmp_path / "pid").unlink()
    driver.online(service)
    (tmp_path / "pid").rename(tmp_path / "gone")
    driver.wait_state(service, ResourceState.FAILED)


def test_missing_service_is_named(driver: Driver, tmp_path: Path) -> None:
    """Without systemd and without an init script, the error gives the remedy."""
    failed = driver.online(spec("svc", "Generic Service", ServiceName="nothing", InitScriptFolder=str(tmp_path)))
    assert f"no init script {tmp_path}/nothing" in failed.detail


SOMEWHERE_ELSE = """#!/bin/sh
cd "$(dirname "$0")"
case "$1" in
    start) touch runs; echo start >> calls ;;
    stop) rm -f runs; echo stop >> calls ;;
    status) test -e runs || exit 3 ;;
esac
"""
"""A service whose processes do not belong to the resource, like a daemon that was started as another user."""


@pytest.fixture
def elsewhere(tmp_path: Path) -> ResourceSpec:
    """A service that cannot be killed."""
    script = tmp_path / "elsewhere"
    script.write_text(SOMEWHERE_ELSE)
    script.chmod(0o755)
    return spec("elsewhere", "Generic Service", ServiceName="elsewhere", InitScriptFolder=str(tmp_path))


def test_a_service_that_cannot_be_killed_is_stopped_by_its_script(
    driver: Driver, elsewhere: ResourceSpec, tmp_path: Path
) -> None:
    """Terminate checks the status after the kill, and so does the successor of a dead monitor."""
    assert ResourceState.ONLINE is driver.online(elsewhere).state
    driver.send(TerminateResource(resource=elsewhere.resource, epoch=1))
    assert "" == driver.wait_state(elsewhere, ResourceState.OFFLINE).detail
    assert not (tmp_path / "runs").exists()

    assert ResourceState.ONLINE is driver.online(elsewhere).state
    pid = driver.host.pid
    assert pid is not None
    os.kill(pid, signal.SIGKILL)
    driver.wait(MonitorDied)
    assert (tmp_path / "runs").exists()
    driver.start()
    assert not (tmp_path / "runs").exists()


def test_a_service_that_runs_already_is_stopped_first(driver: Driver, elsewhere: ResourceSpec, tmp_path: Path) -> None:
    """The service may have been started without its dependencies."""
    (tmp_path / "runs").touch()
    assert ResourceState.ONLINE is driver.online(elsewhere).state
    assert ["stop", "start"] == (tmp_path / "calls").read_text().split()
