"""``SystemdUnit`` against the fake systemd, one rule per test."""

from __future__ import annotations

import fcntl
import os
import struct
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import CANNOT_ASK, STILL_RUNNING, Finished
from clussvc.resources.types.service import package_manager, systemctl, systemd_unit, unit_guard, unit_processes
from clussvc.resources.types.service.generic_service import GenericService
from clussvc.resources.types.service.systemctl import unit_name
from clussvc.resources.types.service.systemd_unit import SystemdUnit
from tests.systemd.fake_systemd import FakeSystemd
from tests.systemd.transcripts import MASKED, UNITS

LIMIT_MS = 5_000


@pytest.fixture
def systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSystemd:
    """A fake systemd with the units of the transcripts."""
    made = FakeSystemd(directory=tmp_path / "units")
    made.directory.mkdir()
    made.install(UNITS)
    made.masked.add(MASKED)
    monkeypatch.setattr(systemctl, "SYSTEMD_DIRECTORY", made.directory)
    monkeypatch.setattr(unit_processes, "find_group", made.find_group)
    monkeypatch.setattr(systemd_unit, "CACHE_MS", 0)
    return made


@pytest.fixture
def warnings() -> list[str]:
    """The warnings that were logged."""
    return []


@pytest.fixture
def unit(systemd: FakeSystemd, warnings: list[str]) -> Callable[[str], SystemdUnit]:
    """Factory that creates a ``SystemdUnit`` from its name."""
    return lambda name: SystemdUnit(name, systemd.run, warnings.append)


def refusal(call: Callable[[], object]) -> ClusterError:
    """Return the error that the call raises."""
    with pytest.raises(ClusterError) as refused:
        call()
    return refused.value


@pytest.mark.parametrize("typed", ["ghost", "ghost.service", "masked", "once", "sleeper@", "sleeper@.service"])
def test_stopping_a_unit_that_is_not_running_succeeds(typed: str, unit: Callable[[str], SystemdUnit]) -> None:
    """An unknown, masked or unstartable unit must not cause a stop failure, which would self-fence the node."""
    made = unit(typed)
    assert not made.runs()
    made.stop(LIMIT_MS)
    made.kill(LIMIT_MS)


@pytest.mark.parametrize(
    ("typed", "code", "text"),
    [
        ("ghost", "service-not-found", "systemd knows no unit ghost.service"),
        ("masked", "service-masked", "systemctl unmask masked.service"),
        ("sleeper@", "no-instance", "such as sleeper@NAME"),
        ("fails", "service-failed", "fails.service is failed (failed): one of its processes exited with an error"),
    ],
)
def test_a_failed_start_reports_the_cause(typed: str, code: str, text: str, unit: Callable[[str], SystemdUnit]) -> None:
    """The message includes the remedy where there is one."""
    refused = refusal(lambda: unit(typed).start(LIMIT_MS))
    assert code == refused.code and text in refused.message


@pytest.mark.parametrize(
    ("typed", "name"),
    [
        ("postgresql", "postgresql.service"),
        ("postgresql.service", "postgresql.service"),
        ("postgresql@15-main", "postgresql@15-main.service"),
        ("my.app", "my.app.service"),
        ("backup.timer", "backup.timer"),
        ("app@v1.service", "app@v1.service"),
    ],
)
def test_unit_names_are_completed_as_systemctl_does(typed: str, name: str) -> None:
    assert name == unit_name(typed)


@pytest.mark.parametrize("typed", ["once", "done"])
def test_a_oneshot_unit_stays_online(typed: str, systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]) -> None:
    """Type=oneshot, with and without RemainAfterExit."""
    made = unit(typed)
    made.start(LIMIT_MS)
    assert made.check() and made.runs()
    made.stop(LIMIT_MS)
    assert not made.runs() and 1 == systemd.units[f"{typed}.service"].starts


def test_an_unresponsive_systemd_is_not_a_resource_failure(
    systemd: FakeSystemd, warnings: list[str], unit: Callable[[str], SystemdUnit]
) -> None:
    """While systemd does not respond, health is judged from the processes, and no unit is reported as stopped."""
    made = unit("runs")
    made.start(LIMIT_MS)
    systemd.failing_calls = 1_000
    assert made.check() and made.looks_alive()
    assert 1 == len(warnings) and "systemd did not report the state of runs.service" in warnings[0]
    for call in (made.runs, lambda: made.stop(LIMIT_MS), lambda: unit("runs").kill(LIMIT_MS)):
        assert CANNOT_ASK == refusal(call).code

    systemd.die("runs.service")
    assert "the main process of runs has ended" in refusal(lambda: made.check()).message


def test_killing_a_unit_does_not_need_systemd(systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]) -> None:
    """A unit that consists only of processes can be killed by the monitor that started it, or by its successor."""
    for ended_by in ("itself", "the next"):
        made = unit("whole")
        made.start(LIMIT_MS)
        systemd.failing_calls = 1_000
        ending = made if ended_by == "itself" else SystemdUnit("whole", systemd.run, print, made.record)
        ending.kill(LIMIT_MS)
        assert not ending.runs() and "failed" == systemd.units["part.service"].active
        assert [] == list(systemd.directory.iterdir())
        systemd.failing_calls = 0


def test_killing_a_unit_with_stop_commands_needs_systemd(
    systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]
) -> None:
    """The unit has no processes, so only its ExecStop can undo the start."""
    systemd.install({"mount.service": "[Service]\nType=oneshot\nExecStart=true\nExecStop=true\n"})
    made = unit("mount")
    made.start(LIMIT_MS)
    systemd.failing_calls = 1
    assert CANNOT_ASK == refusal(lambda: made.kill(LIMIT_MS)).code
    made.kill(LIMIT_MS)
    assert "inactive" == systemd.units["mount.service"].active


def test_a_start_survives_a_systemd_reexec(systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]) -> None:
    """The connection is lost after the start was accepted."""

    def run(args: Sequence[str], limit_ms: int) -> Finished:
        answer = systemd.run(args, limit_ms)
        if "start" in args:
            systemd.failing_calls = 2 - len(silences)
            silences.append(systemd.failing_calls)
        return answer

    silences: list[int] = []
    made = SystemdUnit("runs", run, print)
    made.start(LIMIT_MS)
    assert made.check() and 1 == systemd.units["runs.service"].starts


def test_only_the_cluster_restarts_an_online_unit(systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]) -> None:
    """A drop-in disables restarts while the unit is online, and is removed afterwards. systemd reloads only
    if needed.
    """
    made = unit("runs")
    made.start(LIMIT_MS)
    (path,) = systemd.directory.rglob("*.conf")
    assert "runs.service.d" == path.parent.name
    text = path.read_text()
    assert {"Restart=no", "StartLimitIntervalSec=0", "Before=clussvc.service"} <= set(text.splitlines())
    assert 1 == systemd.reloads
    made.start(LIMIT_MS)
    assert 1 == systemd.reloads

    made.stop(LIMIT_MS)
    assert [] == list(systemd.directory.iterdir()) and () == systemd.units["runs.service"].drop_ins


def test_a_failure_is_reported_with_the_result_from_systemd(
    systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]
) -> None:
    made = unit("runs")
    made.start(LIMIT_MS)
    systemd.die("runs.service", "oom-kill")
    assert "lack of memory" in refusal(lambda: made.check()).message


def test_a_manual_restart_is_waited_for(systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]) -> None:
    """A restart, such as by a package upgrade, is not a failure."""
    shown = 0

    def run(args: Sequence[str], limit_ms: int) -> Finished:
        nonlocal shown
        shown += "show" in args
        if running.job and shown == 3:
            running.active, running.sub, running.job, running.starts = "active", "running", 0, 2
        return systemd.run(args, limit_ms)

    running = systemd.units["runs.service"]
    made = SystemdUnit("runs", run, print)
    made.start(LIMIT_MS)
    running.active, running.sub, running.job, shown = "activating", "start", 7, 0
    assert not made.looks_alive()
    assert made.check() and 3 == shown
    assert made.looks_alive()


def test_a_unit_that_ignores_stop_times_out_and_is_killed(
    systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]
) -> None:
    """A stop waits until its timeout. A kill does not wait."""
    made = unit("stubborn")
    made.start(LIMIT_MS)
    refused = refusal(lambda: made.stop(100))
    assert STILL_RUNNING == refused.code and "stop-sigterm" in refused.message
    assert 0 == systemd.units["stubborn.service"].kills
    other = unit("stubborn")
    other.kill(LIMIT_MS)
    assert not other.runs() and 1 == systemd.units["stubborn.service"].kills


def test_stop_kills_leftover_processes(systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]) -> None:
    """With KillMode=process, systemd considers a unit stopped while its children still run."""
    made = unit("leaves")
    made.start(LIMIT_MS)
    made.stop(LIMIT_MS)
    assert 1 == systemd.units["leaves.service"].kills and not made.runs()


def test_a_unit_is_monitored_and_stopped_with_its_parts(
    systemd: FakeSystemd, unit: Callable[[str], SystemdUnit]
) -> None:
    """An example is Debian's postgresql.service, which runs nothing itself."""
    made = unit("whole")
    made.start(LIMIT_MS)
    assert 2 == len(list(systemd.directory.rglob("*.conf")))
    systemd.die("part.service")
    assert "part.service is failed" in refusal(lambda: made.check()).message
    systemd.systemctl("start", "part")
    assert made.check()
    systemd.units["whole.service"].active = "inactive"
    assert made.runs()
    made.stop(LIMIT_MS)
    assert "inactive" == systemd.units["part.service"].active


def test_stopping_a_unit_during_shutdown_does_not_deadlock(
    systemd: FakeSystemd, unit: Callable[[str], SystemdUnit], monkeypatch: pytest.MonkeyPatch
) -> None:
    """systemd has queued the unit's stop after that of the cluster service, which is waiting for the unit."""
    made = unit("runs")
    made.start(LIMIT_MS)
    running = systemd.units["runs.service"]
    running.held, running.job = True, 8
    made.stop(LIMIT_MS)
    assert "inactive" == running.active

    # The job may also be queued between the status query and the stop.
    made.start(LIMIT_MS)
    running.held = True
    monkeypatch.setattr(systemd_unit, "STOP_ROUND_MS", 10)
    systemd.calls.clear()
    seen = iter((0, 9, 9, 9))
    show = systemd._show

    def planned(name: str, known: object, wanted: object) -> str:
        running.job = next(seen, 9) if running.held else 0
        return show(name, known, wanted)  # type: ignore[arg-type]

    systemd._show = planned  # type: ignore[assignment, method-assign]
    made.stop(LIMIT_MS)
    assert "inactive" == running.active and 2 == sum(call[0] == "stop" for call in systemd.calls)


def test_a_move_needs_few_systemctl_calls(
    systemd: FakeSystemd, unit: Callable[[str], SystemdUnit], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Dozens of groups may move at once, and systemd handles requests sequentially."""
    monkeypatch.setattr(systemd_unit, "CACHE_MS", 60_000)
    systemd.units["runs.service"].unloads = True
    made = unit("runs")
    assert not made.runs()
    made.start(LIMIT_MS)
    assert made.check()
    assert ["show", "start", "show", "show"] == [args[0] for args in systemd.calls]
    systemd.calls.clear()
    made.stop(LIMIT_MS)
    assert not made.runs()
    assert ["show", "stop", "show"] == [args[0] for args in systemd.calls]


@pytest.mark.parametrize("ending", ["finishes", "hangs", "crashes"])
@pytest.mark.parametrize("lock", ["lock", ".rpm.lock"])
def test_only_a_clean_stop_waits_for_a_package_manager_and_not_forever(
    lock: str, ending: str, systemd: FakeSystemd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(package_manager, "DPKG", tmp_path)
    monkeypatch.setattr(package_manager, "RPM", (tmp_path,))
    made, running = SystemdUnit("runs", systemd.run, print), systemd.units["runs.service"]
    made.start(LIMIT_MS)
    with (tmp_path / lock).open("w") as held:
        fcntl.fcntl(held, fcntl.F_OFD_SETLK, struct.pack("@hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
        if ending == "crashes":
            systemd.die("runs.service")
            assert "killed by a signal" in refusal(made.check).message
            return
        systemd.systemctl("stop", "runs")
        assert made.check() and made.awaits_upgrade and 1 == running.starts
        if ending == "hangs":
            monkeypatch.setattr(systemd_unit, "monotonic_ms", lambda: 1 << 60)
            assert "did not finish in time" in refusal(made.check).message
            return
    assert made.check() and made.check() and not made.awaits_upgrade and 2 == running.starts
    systemd.systemctl("stop", "runs")
    assert "service-ended" == refusal(made.check).code


def test_a_guarded_unit_reports_an_unwritable_override(systemd, unit, tmp_path, monkeypatch):
    monkeypatch.setattr(unit_guard, "DIRECTORY", tmp_path)
    unit_guard.replace_all(tmp_path, {"runs.service": ["runs.service"]}, {})
    (systemd.directory / "runs.service.d").touch()

    assert "cannot be written: Not a directory" in refusal(lambda: unit("runs").start(LIMIT_MS)).message


def test_a_node_with_a_full_run_directory_is_not_ready(systemd, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((4096, 4096, 100, 0, 0, 100, 50, 50, 0, 255)))

    assert "No space left" in refusal(lambda: GenericService.ready({"ServiceName": "runs"})).message
