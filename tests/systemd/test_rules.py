"""What the cluster does with a unit, each rule by itself; the stand-in answers as systemd does."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.resources.types import systemctl, systemd_unit, unit_processes
from clussvc.resources.types.base import CANNOT_ASK, STILL_RUNNING, Finished
from clussvc.resources.types.systemctl import unit_name
from clussvc.resources.types.systemd_unit import SystemdUnit
from tests.systemd.conversations import MASKED, UNITS
from tests.systemd.stand_in import StandIn

LIMIT_MS = 5_000


@pytest.fixture
def systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StandIn:
    """The units of the conversations."""
    made = StandIn(folder=tmp_path / "units")
    made.folder.mkdir()
    made.install(UNITS)
    made.masked.add(MASKED)
    monkeypatch.setattr(systemctl, "SYSTEMD_FOLDER", made.folder)
    monkeypatch.setattr(unit_processes, "find_group", made.find_group)
    monkeypatch.setattr(systemd_unit, "FRESH_MS", 0)
    return made


@pytest.fixture
def warnings() -> list[str]:
    """What people were told."""
    return []


@pytest.fixture
def unit(systemd: StandIn, warnings: list[str]) -> Callable[[str], SystemdUnit]:
    """Makes a unit by its name."""
    return lambda name: SystemdUnit(name, systemd.run, warnings.append)


def refusal(call: Callable[[], object]) -> ClusterError:
    """The error that it raises."""
    with pytest.raises(ClusterError) as refused:
        call()
    return refused.value


@pytest.mark.parametrize("typed", ["ghost", "ghost.service", "masked", "once", "sleeper@", "sleeper@.service"])
def test_what_does_not_run_is_stopped(typed: str, unit: Callable[[str], SystemdUnit]) -> None:
    """A unit that nobody knows, that is masked or that cannot be started is no reason to end a machine."""
    made = unit(typed)
    assert not made.runs()
    made.stop(LIMIT_MS)
    made.end(LIMIT_MS)


@pytest.mark.parametrize(
    ("typed", "code", "text"),
    [
        ("ghost", "service-not-found", "systemd knows no unit ghost.service on this node"),
        ("masked", "service-masked", "systemctl unmask masked.service"),
        ("sleeper@", "no-instance", "such as sleeper@NAME"),
        ("fails", "service-failed", "fails.service is failed (failed): a process of it ended with an error"),
    ],
)
def test_what_cannot_be_started_says_why(typed: str, code: str, text: str, unit: Callable[[str], SystemdUnit]) -> None:
    """Each with the way out."""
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
def test_names_as_people_type_them(typed: str, name: str) -> None:
    """They mean what they mean to systemctl."""
    assert name == unit_name(typed)


@pytest.mark.parametrize("typed", ["once", "done"])
def test_an_action_stays_done(typed: str, systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """Type=oneshot, with and without RemainAfterExit."""
    made = unit(typed)
    made.start(LIMIT_MS)
    assert made.check() and made.runs()
    made.stop(LIMIT_MS)
    assert not made.runs() and 1 == systemd.units[f"{typed}.service"].starts


def test_silence_is_no_death(systemd: StandIn, warnings: list[str], unit: Callable[[str], SystemdUnit]) -> None:
    """Where systemd does not answer, the processes tell; and nobody says that anything is stopped."""
    made = unit("runs")
    made.start(LIMIT_MS)
    systemd.silent = 1_000
    assert made.check() and made.looks_alive()
    assert 1 == len(warnings) and "systemd does not say how runs.service is" in warnings[0]
    for call in (made.runs, lambda: made.stop(LIMIT_MS), lambda: unit("runs").end(LIMIT_MS)):
        assert CANNOT_ASK == refusal(call).code

    systemd.die("runs.service")
    assert "the main process of runs has ended" in refusal(lambda: made.check()).message


def test_ending_at_once_needs_no_systemd(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """Where the processes are all that there is: by whoever started it, and by whoever comes after a dead monitor."""
    for ended_by in ("itself", "the next"):
        made = unit("whole")
        made.start(LIMIT_MS)
        systemd.silent = 1_000
        ending = made if ended_by == "itself" else SystemdUnit("whole", systemd.run, print, made.groups)
        ending.end(LIMIT_MS)
        assert not ending.runs() and "failed" == systemd.units["part.service"].active
        assert [] == list(systemd.folder.iterdir())
        systemd.silent = 0


def test_what_has_to_be_undone_needs_systemd(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """A unit without processes that has commands for its stop."""
    systemd.install({"mount.service": "[Service]\nType=oneshot\nExecStart=true\nExecStop=true\n"})
    made = unit("mount")
    made.start(LIMIT_MS)
    systemd.silent = 1
    assert CANNOT_ASK == refusal(lambda: made.end(LIMIT_MS)).code
    made.end(LIMIT_MS)
    assert "inactive" == systemd.units["mount.service"].active


def test_a_start_survives_a_systemd_that_executes_itself(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """The connection is lost after the start was accepted."""

    def run(words: Sequence[str], limit_ms: int) -> Finished:
        answer = systemd.run(words, limit_ms)
        if "start" in words:
            systemd.silent = 2 - len(silences)
            silences.append(systemd.silent)
        return answer

    silences: list[int] = []
    made = SystemdUnit("runs", run, print)
    made.start(LIMIT_MS)
    assert made.check() and 1 == systemd.units["runs.service"].starts


def test_the_cluster_alone_restarts(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """While it has the unit; afterwards all is as it was. systemd reads its units anew only where it must."""
    made = unit("runs")
    made.start(LIMIT_MS)
    (path,) = systemd.folder.rglob("*.conf")
    assert "runs.service.d" == path.parent.name
    text = path.read_text()
    assert {"Restart=no", "StartLimitIntervalSec=0", "Before=clussvc.service"} <= set(text.splitlines())
    assert 1 == systemd.reloads
    made.start(LIMIT_MS)
    assert 1 == systemd.reloads

    made.stop(LIMIT_MS)
    assert [] == list(systemd.folder.iterdir()) and () == systemd.units["runs.service"].drop_ins


def test_death_is_told_with_its_reason(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """What systemd knows of it."""
    made = unit("runs")
    made.start(LIMIT_MS)
    systemd.die("runs.service", "oom-kill")
    assert "lack of memory" in refusal(lambda: made.check()).message


def test_a_restart_by_hand_is_waited_for(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """An upgrade of its package is no failure of a service."""
    shown = 0

    def run(words: Sequence[str], limit_ms: int) -> Finished:
        nonlocal shown
        shown += "show" in words
        if running.job and shown == 3:
            running.active, running.sub, running.job, running.starts = "active", "running", 0, 2
        return systemd.run(words, limit_ms)

    running = systemd.units["runs.service"]
    made = SystemdUnit("runs", run, print)
    made.start(LIMIT_MS)
    running.active, running.sub, running.job, shown = "activating", "start", 7, 0
    assert not made.looks_alive()
    assert made.check() and 3 == shown
    assert made.looks_alive()


def test_a_stubborn_service(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """It is waited for as long as there is time; then somebody has to end it, which does not wait."""
    made = unit("stubborn")
    made.start(LIMIT_MS)
    refused = refusal(lambda: made.stop(100))
    assert STILL_RUNNING == refused.code and "stop-sigterm" in refused.message
    assert 0 == systemd.units["stubborn.service"].kills
    other = unit("stubborn")
    other.end(LIMIT_MS)
    assert not other.runs() and 1 == systemd.units["stubborn.service"].kills


def test_nothing_is_left_behind(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """A unit with KillMode=process counts as stopped for systemd while its children run."""
    made = unit("leaves")
    made.start(LIMIT_MS)
    made.stop(LIMIT_MS)
    assert 1 == systemd.units["leaves.service"].kills and not made.runs()


def test_a_unit_lives_and_dies_with_its_parts(systemd: StandIn, unit: Callable[[str], SystemdUnit]) -> None:
    """As postgresql.service of Debian, which does nothing itself."""
    made = unit("whole")
    made.start(LIMIT_MS)
    assert 2 == len(list(systemd.folder.rglob("*.conf")))
    systemd.die("part.service")
    assert "part.service is failed" in refusal(lambda: made.check()).message
    systemd.systemctl("start", "part")
    assert made.check()
    systemd.units["whole.service"].active = "inactive"
    assert made.runs()
    made.stop(LIMIT_MS)
    assert "inactive" == systemd.units["part.service"].active


def test_a_shutdown_does_not_wait_for_itself(
    systemd: StandIn, unit: Callable[[str], SystemdUnit], monkeypatch: pytest.MonkeyPatch
) -> None:
    """systemd has planned to stop the unit after the cluster service, which waits for the unit."""
    made = unit("runs")
    made.start(LIMIT_MS)
    running = systemd.units["runs.service"]
    running.held, running.job = True, 8
    made.stop(LIMIT_MS)
    assert "inactive" == running.active

    # The plan may also be made between the question and the stop.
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


def test_a_move_asks_little(
    systemd: StandIn, unit: Callable[[str], SystemdUnit], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Dozens of groups may move at once, and systemd answers one question after the other."""
    monkeypatch.setattr(systemd_unit, "FRESH_MS", 60_000)
    systemd.units["runs.service"].unloads = True
    made = unit("runs")
    assert not made.runs()
    made.start(LIMIT_MS)
    assert made.check()
    assert ["show", "start", "show"] == [words[0] for words in systemd.calls]
    systemd.calls.clear()
    made.stop(LIMIT_MS)
    assert not made.runs()
    assert ["show", "stop", "show"] == [words[0] for words in systemd.calls]
