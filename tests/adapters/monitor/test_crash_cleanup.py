"""Crash cleanup: the leftovers of a killed monitor are undone one by one while other resources run."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    BringOnline,
    CrashCleanupFinished,
    EverythingTerminated,
    MonitorCommandRefused,
    MonitorDied,
    MonitorStarted,
    OpenResource,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import Driver, spec
from tests.waiting import wait_until

SLOW = """
import os, subprocess
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.plugin.types.base import ResourceType

class Slow(ResourceType):
    info = ResourceTypeInfo(
        name="Slow",
        description="Takes its time to be undone.",
        private=(PropertyInfo(name="Go", kind="S", required=True),),
    )
    def online(self):
        self.resource.remember({"go": str(self.resource.properties["Go"])})
    def offline(self):
        self.resource.forget()
    def looks_alive(self):
        return True
    is_alive = looks_alive
    def terminate(self):
        open(self.resource.properties["Go"] + ".terminated", "w").close()
    @classmethod
    def clean(cls, record):
        with open(record["go"] + ".attempts", "a") as attempts:
            attempts.write("x")
        if os.path.exists(record["go"] + ".fails"):
            os.unlink(record["go"] + ".fails")
            raise RuntimeError("not today")
        subprocess.run(["sh", "-c", 'while [ ! -e "$0" ]; do sleep 0.01; done', record["go"]], check=True)
"""


@pytest.fixture
def slow_type(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Install a type whose ``clean`` runs a process that waits for a file."""
    metadata = tmp_path / "site" / "slow-1.0.dist-info"
    metadata.mkdir(parents=True)
    (tmp_path / "site" / "slow_type.py").write_text(SLOW)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: slow\nVersion: 1.0\n")
    (metadata / "entry_points.txt").write_text("[clussvc.resource_types]\nSlow = slow_type:Slow\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"))


@pytest.mark.usefixtures("slow_type")
def test_a_slow_cleanup_does_not_delay_other_resources(tmp_path: Path) -> None:
    """The reply names the slow resource without waiting for it. A failed attempt is reported and retried."""
    driver = Driver(tmp_path / "run").start()
    try:
        go = tmp_path / "go"
        slow, app = spec("slow", "Slow", Go=str(go)), spec("app", "Generic Application", CommandLine="sleep 1000")
        assert ResourceState.ONLINE is driver.online(slow).state
        assert ResourceState.ONLINE is driver.online(app).state
        Path(f"{go}.fails").touch()
        assert driver.host.pid is not None
        os.kill(driver.host.pid, signal.SIGKILL)
        driver.wait(MonitorDied)

        driver.host.start()
        driver.wait(MonitorStarted)
        driver.send(TerminateEverything(ticket=7, why="piece by piece", piecemeal=True))
        assert ("slow",) == driver.wait(EverythingTerminated).undoing
        driver.renew_lease()
        assert ResourceState.ONLINE is driver.online(app, epoch=2).state
        driver.send(OpenResource(spec=slow))
        driver.send(BringOnline(resource=slow.resource, epoch=2))
        assert "still being cleaned up" in driver.wait(MonitorCommandRefused).why

        # A complete termination waits for the cleanup in progress and does not disturb it.
        attempts = Path(f"{go}.attempts")
        wait_until(lambda: attempts.exists() and attempts.read_text() == "xx", "the second attempt has begun")
        driver.send(TerminateEverything(ticket=8, why="all of it"))
        wait_until(Path(f"{go}.terminated").exists, "the inherited resource is terminated")
        go.touch()
        assert EverythingTerminated(ticket=8) == driver.wait(EverythingTerminated)
        told = [report.trouble for report in driver.reports if isinstance(report, CrashCleanupFinished)]
        assert ["RuntimeError: not today", ""] == told
        assert "xx" == attempts.read_text()
        assert ResourceState.ONLINE is driver.online(slow, epoch=2).state
    finally:
        driver.finish()
