"""The watchdog on a real driver of the kernel, that of a machine without hardware for it.

Only where a reset would harm nobody: ``script/test-kernels`` runs it in its emulated machine, with a driver that says
what it would do instead of doing it.
"""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.fencing.watchdog import Watchdog

DEVICE = Path("/dev/watchdog0")
STATE = Path("/sys/class/watchdog/watchdog0/state")

pytestmark = pytest.mark.skipif(
    "CLUSSVC_EMULATED" not in os.environ,
    reason="a watchdog may reset the machine; script/test-kernels has one to spare",
)


@pytest.fixture
def softdog() -> Iterator[None]:
    subprocess.run(["modprobe", "softdog", "soft_noboot=1"], check=True)
    yield
    # One that cannot be stopped stays until the machine ends.
    subprocess.run(["modprobe", "-r", "softdog"], check=False)


def test_a_stop_in_order_disarms_it(softdog: None) -> None:
    """And closing it without a word does not, as when the service dies."""
    watchdog = Watchdog(DEVICE, timeout_s=30)
    assert (watchdog.can_be_stopped, watchdog.outlives_its_feeder, watchdog.timeout_s) == (True, True, 30)
    assert STATE.read_text().strip() == "active"
    assert watchdog.disarm() == 0
    assert STATE.read_text().strip() == "inactive"

    dying = Watchdog(DEVICE, timeout_s=30)
    os.close(dying._file)
    assert STATE.read_text().strip() == "active"
    assert Watchdog(DEVICE).disarm() == 0


def test_one_that_cannot_be_stopped_gets_time(softdog: None) -> None:
    """With nowayout it runs on for as long as it can be told to; the next service feeds it as ever."""
    subprocess.run(["modprobe", "-r", "softdog"], check=True)
    subprocess.run(["modprobe", "softdog", "soft_noboot=1", "nowayout=1"], check=True)
    watchdog = Watchdog(DEVICE, timeout_s=5)
    assert (watchdog.can_be_stopped, watchdog.timeout_s) == (False, 5)
    assert watchdog.disarm() == 65_535
    assert STATE.read_text().strip() == "active"
    again = Watchdog(DEVICE, timeout_s=5)
    time.sleep(0.1)
    again.feed()
    again.disarm()
