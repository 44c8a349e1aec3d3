"""Tests of the watchdog with the kernel's softdog driver.

They run only where a reset is harmless: in the emulated machine of ``script/test-kernels``, with a driver that logs
instead of resetting.
"""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.monitor.fencing.watchdog import Watchdog

DEVICE = Path("/dev/watchdog0")
STATE = Path("/sys/class/watchdog/watchdog0/state")

pytestmark = [
    pytest.mark.suite("adapters"),
    pytest.mark.skipif(
        "CLUSSVC_EMULATED" not in os.environ,
        reason="a watchdog may reset the machine; script/test-kernels has one to spare",
    ),
]


@pytest.fixture
def softdog() -> Iterator[None]:
    subprocess.run(["modprobe", "softdog", "soft_noboot=1"], check=True)
    yield
    # A driver with nowayout stays loaded until the machine shuts down.
    subprocess.run(["modprobe", "-r", "softdog"], check=False)


def test_a_clean_stop_disarms_the_watchdog(softdog: None) -> None:
    """Closing it without the magic character, as in a crash, does not."""
    watchdog = Watchdog(DEVICE, timeout_s=30)
    assert (watchdog.can_be_stopped, watchdog.supports_magic_close, watchdog.timeout_s) == (True, True, 30)
    assert STATE.read_text().strip() == "active"
    assert watchdog.disarm() == 0
    assert STATE.read_text().strip() == "inactive"

    dying = Watchdog(DEVICE, timeout_s=30)
    os.close(dying._file)
    assert STATE.read_text().strip() == "active"
    assert Watchdog(DEVICE).disarm() == 0


def test_a_nowayout_watchdog_gets_the_longest_timeout(softdog: None) -> None:
    """The next service can feed it as usual."""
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
