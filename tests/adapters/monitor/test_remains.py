"""What a killed monitor left in the system: undone piece by piece, while the rest goes on."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from clussvc.model.monitoring import (
    BringOnline,
    CommandRefused,
    EverythingTerminated,
    MonitorDied,
    MonitorStarted,
    OpenResource,
    RemainsUndone,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from tests.adapters.monitor.conftest import Driver, spec

SLOW = """
import os, subprocess
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import ResourceType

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
    @classmethod
    def clean(cls, record):
        if os.path.exists(record["go"] + ".fails"):
            os.unlink(record["go"] + ".fails")
            raise RuntimeError("not today")
        subprocess.run(["sh", "-c", 'while [ ! -e "$0" ]; do sleep 0.01; done', record["go"]], check=True)
"""


@pytest.fixture
def slow_type(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A type whose ``clean`` waits, with the help of a process, until a file is there."""
    metadata = tmp_path / "site" / "slow-1.0.dist-info"
    metadata.mkdir(parents=True)
    (tmp_path / "site" / "slow_type.py").write_text(SLOW)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: slow\nVersion: 1.0\n")
    (metadata / "entry_points.txt").write_text("[clussvc.resource_types]\nSlow = slow_type:Slow\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"))


@pytest.mark.usefixtures("slow_type")
def test_one_slow_service_delays_nobody_else(tmp_path: Path) -> None:
    """The answer names it and does not wait for it; others start; a failed attempt is told and followed by another."""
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
        driver.feed()
        assert ResourceState.ONLINE is driver.online(app, epoch=2).state
        driver.send(OpenResource(spec=slow))
        driver.send(BringOnline(resource=slow.resource, epoch=2))
        assert "still being undone" in driver.wait(CommandRefused).why

        # Who needs all of it gone is not satisfied by that, and does not disturb what is on its way.
        driver.send(TerminateEverything(ticket=8, why="all of it"))
        go.touch()
        assert EverythingTerminated(ticket=8) == driver.wait(EverythingTerminated)
        told = [report.trouble for report in driver.seen if isinstance(report, RemainsUndone)]
        assert ["RuntimeError: not today", ""] == told
        assert ResourceState.ONLINE is driver.online(slow, epoch=2).state
    finally:
        driver.finish()
