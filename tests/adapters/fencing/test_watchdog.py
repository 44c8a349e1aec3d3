"""The watchdog through its real calls, on a stand-in that is preloaded into a process of its own (``stand_in.c``)."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from clussvc.fencing.watchdog import Watchdog
from clussvc.model.errors import ClusterError

SOURCE = Path(__file__).with_name("stand_in.c")
RESET = 99
"""The exit status of a program that the stand-in has reset."""

PROGRAM = """
import sys, time, pathlib
from clussvc.fencing.watchdog import Watchdog, WatchdogFeeder
class Clock:
    def now_ms(self):
        return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000
clock = Clock()
watchdog = Watchdog(pathlib.Path(sys.argv[1]), timeout_s=int(sys.argv[2]))
print(watchdog.identity, watchdog.timeout_s, watchdog.outlives_its_feeder, flush=True)
feeder = WatchdogFeeder(watchdog, clock)
feeder.start()
"""


SERVICE = """
import sys
from clussvc.model.settings import PROFILES
from clussvc.service.fences import Fences
class Clock:
    def now_ms(self):
        return 0
fences = Fences((f"watchdog:{sys.argv[1]}:{sys.argv[2]}",), Clock(), print, print, holds_quorum=bool, record=print)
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
        """Its exit status, what it said, and what happened to its watchdog."""
        output, _ = self.process.communicate(timeout=60)
        return self.process.returncode, output.strip(), self.log.read_text().split("\n")[:-1]


def test_a_core_that_vouches_keeps_the_machine_alive(stand_in: Path, tmp_path: Path) -> None:
    """For three times its time-out; then everything is over in order, and it is disarmed."""
    ending = (
        "for _ in range(60):\n    feeder.vouch(clock.now_ms() + 500)\n    time.sleep(0.05)\n"
        "feeder.stop(disarm=True)\ntime.sleep(2)"
    )
    status, said, log = Machine(stand_in, tmp_path, ending).end()
    assert status == 0
    assert said == "stand-in 1 True"
    assert log.count("fed") >= 6
    assert log[-1] == "disarmed"


def test_a_core_that_stands_still_is_reset(stand_in: Path, tmp_path: Path) -> None:
    """The process lives, and its feeding thread with it; what it feeds for does not."""
    ending = "feeder.vouch(clock.now_ms() + 200)\ntime.sleep(60)"
    status, _, log = Machine(stand_in, tmp_path, ending).end()
    assert status == RESET
    assert log[-1] == "reset"


def test_a_machine_that_is_to_end_is_reset_soon(stand_in: Path, tmp_path: Path) -> None:
    """Although the core goes on to vouch."""
    ending = "feeder.vouch(clock.now_ms() + 600_000)\nfeeder.expire()\ntime.sleep(60)"
    began_s = time.monotonic()
    status, _, log = Machine(stand_in, tmp_path, ending, timeout_s=30).end()
    assert status == RESET
    assert "time-out 1" in log
    assert time.monotonic() - began_s < 25


def test_a_service_that_leaves_something_does_not_disarm_it(stand_in: Path, tmp_path: Path) -> None:
    ending = "feeder.vouch(clock.now_ms() + 600_000)\nfeeder.stop(disarm=False)\ntime.sleep(60)"
    status, _, log = Machine(stand_in, tmp_path, ending).end()
    assert status == RESET
    assert "disarmed" not in log


def test_one_that_cannot_be_stopped_gets_as_much_time_as_it_takes(stand_in: Path, tmp_path: Path) -> None:
    """Its driver was loaded with nowayout: a stop in order would be followed by a reset, a second later."""
    ending = "print(watchdog.can_be_stopped, feeder.stop(disarm=True), flush=True)\ntime.sleep(2)"
    status, said, log = Machine(stand_in, tmp_path, ending, nowayout=True).end()
    assert status == 0
    assert said.splitlines()[1] == "False 60"
    assert log[-1] == "time-out 60"
    assert "disarmed" not in log


def test_a_service_says_that_its_watchdog_cannot_be_stopped(stand_in: Path, tmp_path: Path) -> None:
    """At its start, with the way out, and again when it stops."""
    machine = Machine(stand_in, tmp_path, "fences.stop(disarm=True)", nowayout=True, program=SERVICE)
    status, said, _ = machine.end()
    assert status == 0
    assert "load the driver without nowayout" in said
    assert "it resets this machine in 60 s" in said


def test_one_that_cannot_be_stopped_is_fed_whatever_time_out_it_refuses(stand_in: Path, tmp_path: Path) -> None:
    """It is armed already, and nobody could take that back."""
    status, said, log = Machine(stand_in, tmp_path, "", timeout_s=1_000, nowayout=True).end()
    assert (status, said) == (0, "stand-in 60 True")
    assert log == ["fed"]


def test_a_device_that_is_none(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="cannot be opened") as caught:
        Watchdog(tmp_path / "nothing")
    assert caught.value.code == "watchdog-unusable"
    ordinary = tmp_path / "file"
    ordinary.touch()
    with pytest.raises(ClusterError, match="like a watchdog"):
        Watchdog(ordinary)


def test_a_time_out_that_the_driver_refuses(stand_in: Path, tmp_path: Path) -> None:
    """And it is disarmed again: opening it has armed it."""
    machine = Machine(stand_in, tmp_path, "", timeout_s=1_000)
    status, _, log = machine.end()
    assert status == 1
    assert log == ["disarmed"]
