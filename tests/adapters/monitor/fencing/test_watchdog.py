"""Tests of the watchdog's real system calls against a fake device (``stand_in.c``) preloaded into a subprocess."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.fencing.watchdog import Watchdog

SOURCE = Path(__file__).with_name("stand_in.c")
RESET = 99
"""The exit status of a program that the fake watchdog has reset."""

PROGRAM = """
import sys, time, pathlib
from clussvc.monitor.fencing.watchdog import Watchdog, WatchdogFeeder
class Clock:
    def now_ms(self):
        return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000
clock = Clock()
watchdog = Watchdog(pathlib.Path(sys.argv[1]), timeout_s=int(sys.argv[2]))
print(watchdog.identity, watchdog.timeout_s, watchdog.supports_magic_close, flush=True)
feeder = WatchdogFeeder(watchdog, clock)
feeder.start()
"""


SERVICE = """
import sys
from clussvc.model.settings import PROFILES
from clussvc.service.self_fencing.file_methods import FileMethods
class Clock:
    def now_ms(self):
        return 0
methods = (f"watchdog:{sys.argv[1]}:{sys.argv[2]}",)
fences = FileMethods(methods, Clock())
print(*fences.open(PROFILES["wan"]), sep="\\n", flush=True)
"""


@pytest.fixture(scope="module")
def stand_in(tmp_path_factory: pytest.TempPathFactory) -> Path:
    compiler = shutil.which("cc")
    assert compiler, "a C compiler is needed; script/setup-system installs one"
    library = tmp_path_factory.mktemp("watchdog") / "stand_in.so"
    words = [
        compiler,
        "-shared",
        "-fPIC",
        "-O1",
        "-Wall",
        "-Werror",
        "-o",
        str(library),
        str(SOURCE),
        "-ldl",
        "-pthread",
    ]
    subprocess.run(words, check=True, timeout=120)
    return library


class Machine:
    """A program with a watchdog."""

    def __init__(
        self,
        stand_in: Path,
        folder: Path,
        ending: str,
        *,
        timeout_s: int = 1,
        nowayout: bool = False,
        program: str = PROGRAM,
    ) -> None:
        self.device, self.log = folder / "watchdog", folder / "log"
        self.device.touch()
        environment = {
            **os.environ,
            "LD_PRELOAD": str(stand_in),
            "WATCHDOG_FILE": str(self.device),
            "WATCHDOG_LOG": str(self.log),
        } | ({"WATCHDOG_NOWAYOUT": "1"} if nowayout else {})
        self.process = subprocess.Popen(
            [sys.executable, "-c", program + ending, str(self.device), str(timeout_s)],
            env=environment,
            stdout=subprocess.PIPE,
            text=True,
        )

    def end(self) -> tuple[int, str, list[str]]:
        """Wait for the program, and return its exit status, its output and the watchdog's log."""
        output, _ = self.process.communicate(timeout=60)
        return self.process.returncode, output.strip(), self.log.read_text().split("\n")[:-1]


def test_a_live_core_keeps_the_watchdog_fed(stand_in: Path, tmp_path: Path) -> None:
    """It runs for three timeouts, then stops cleanly and disarms the watchdog."""
    ending = (
        "for _ in range(60):\n    feeder.feed_until(clock.now_ms() + 500)\n    time.sleep(0.05)\n"
        "feeder.stop(disarm=True)\ntime.sleep(2)"
    )
    status, said, log = Machine(stand_in, tmp_path, ending).end()
    assert status == 0
    assert said == "stand-in 1 True"
    assert log.count("fed") >= 6
    assert log[-1] == "disarmed"


def test_a_stuck_core_causes_a_reset(stand_in: Path, tmp_path: Path) -> None:
    """The process and its feeder thread are alive, but the core is not."""
    ending = "feeder.feed_until(clock.now_ms() + 200)\ntime.sleep(60)"
    status, _, log = Machine(stand_in, tmp_path, ending).end()
    assert status == RESET
    assert log[-1] == "reset"


def test_expire_resets_the_machine_soon(stand_in: Path, tmp_path: Path) -> None:
    """The reset happens although the core is still alive."""
    ending = "feeder.feed_until(clock.now_ms() + 600_000)\nfeeder.expire()\ntime.sleep(60)"
    began_s = time.monotonic()
    status, _, log = Machine(stand_in, tmp_path, ending, timeout_s=30).end()
    assert status == RESET
    assert "time-out 1" in log
    assert time.monotonic() - began_s < 25


def test_expire_uses_the_shortest_timeout_that_the_driver_accepts(stand_in: Path, tmp_path: Path) -> None:
    ending = "import os\nos.environ['WATCHDOG_COARSE'] = '1'\nos._exit(feeder.expire())"
    status, _, _ = Machine(stand_in, tmp_path, ending, timeout_s=30).end()
    assert status == 3


def test_a_stop_with_leftover_resources_does_not_disarm_the_watchdog(stand_in: Path, tmp_path: Path) -> None:
    ending = "feeder.feed_until(clock.now_ms() + 600_000)\nfeeder.stop(disarm=False)\ntime.sleep(60)"
    status, _, log = Machine(stand_in, tmp_path, ending).end()
    assert status == RESET
    assert "disarmed" not in log


def test_a_nowayout_watchdog_gets_the_longest_accepted_timeout(stand_in: Path, tmp_path: Path) -> None:
    """Otherwise a clean stop would be followed by a reset one second later."""
    ending = "print(watchdog.can_be_stopped, feeder.stop(disarm=True), flush=True)\ntime.sleep(2)"
    status, said, log = Machine(stand_in, tmp_path, ending, nowayout=True).end()
    assert status == 0
    assert said.splitlines()[1] == "False 60"
    assert log[-1] == "time-out 60"
    assert "disarmed" not in log


def test_the_service_warns_about_a_nowayout_watchdog(stand_in: Path, tmp_path: Path) -> None:
    """It warns at start-up, with the remedy, and again when it stops."""
    machine = Machine(stand_in, tmp_path, "fences.stop(disarm=True)", nowayout=True, program=SERVICE)
    status, said, _ = machine.end()
    assert status == 0
    assert "load the driver without nowayout" in said
    assert "it resets this machine in 60 s" in said


def test_a_nowayout_watchdog_is_fed_even_if_it_refuses_the_timeout(stand_in: Path, tmp_path: Path) -> None:
    """It is already armed, and that cannot be undone."""
    status, said, log = Machine(stand_in, tmp_path, "", timeout_s=1_000, nowayout=True).end()
    assert (status, said) == (0, "stand-in 60 True")
    assert log == ["fed"]


def test_a_path_that_is_not_a_watchdog_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="cannot be opened") as caught:
        Watchdog(tmp_path / "nothing")
    assert caught.value.code == "watchdog-unusable"
    ordinary = tmp_path / "file"
    ordinary.touch()
    with pytest.raises(ClusterError, match="does not accept a watchdog timeout"):
        Watchdog(ordinary)


def test_a_timeout_that_the_driver_refuses_is_an_error(stand_in: Path, tmp_path: Path) -> None:
    """The watchdog is disarmed again, because opening it has armed it."""
    machine = Machine(stand_in, tmp_path, "", timeout_s=1_000)
    status, _, log = machine.end()
    assert status == 1
    assert log == ["disarmed"]
