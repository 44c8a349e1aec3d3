"""Maintenance mode: a resource is still monitored, but its failures are ignored."""

from __future__ import annotations

import os
import signal
from dataclasses import replace
from pathlib import Path

from clussvc.model.monitor_messages import OpenResource, ResourceLogged, WarningChanged
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import Driver, read_pid, spec


def test_failures_count_when_maintenance_is_over(driver: Driver, tmp_path: Path) -> None:
    """A program that exits during maintenance is logged, and the resource fails when maintenance ends."""
    app = spec("app", "Generic Application", CommandLine=f"sh -c 'echo $$ > {tmp_path}/pid; exec sleep 600'")
    worked_at = replace(app, maintenance=True)
    assert ResourceState.ONLINE is driver.online(worked_at).state

    os.kill(read_pid(tmp_path / "pid"), signal.SIGKILL)
    said = driver.wait(ResourceLogged, lambda report: "ignored in maintenance mode" in report.text)
    assert "killed" in said.text or "SIGKILL" in said.text or "signal" in said.text

    driver.send(OpenResource(spec=replace(app, is_alive_interval_ms=60_000, looks_alive_interval_ms=60_000)))
    assert ResourceState.FAILED is driver.wait_state(app, ResourceState.FAILED, ResourceState.OFFLINE).state
    assert [IGNORED_FAILURE] == [each.key for each in driver.reports if isinstance(each, WarningChanged)]
