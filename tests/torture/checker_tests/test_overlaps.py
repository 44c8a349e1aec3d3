"""The overlap checker uses the order of lines, and excuses only lines written just after a machine resumes."""

from __future__ import annotations

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from cluster_cli.lab.lab import eventually
from tests.torture import recorder
from tests.torture.overlaps import RESUME_GRACE_NS, Line, Pause, check_overlaps, read_lines
from tests.torture.truth import Claim, check_history, check_status

STEP_NS = 25_000_000


def lines(text: str) -> list[Line]:
    """Build lines of one resource, 25 ms apart, from ``NODE/INSTANCE`` words. ``+N`` skips N steps."""
    made, at_ns = [], 0
    for word in text.split():
        if word.startswith("+"):
            at_ns += int(word[1:]) * STEP_NS
            continue
        node, _, instance = word.partition("/")
        at_ns += STEP_NS
        made.append(Line(name="W", node=node, instance=f"{node}-{instance}", word="alive", at_ns=at_ns))
    return made


@pytest.mark.parametrize(
    ("text", "instances"),
    [
        ("", 0),
        ("A/1 A/1 A/1", 1),
        ("A/1 A/1 B/1 B/1 A/2 A/2", 3),
        ("A/1 B/1 B/1 C/1", 3),
        ("A/1 +500 A/1 B/1", 2),
    ],
)
def test_consecutive_instances_do_not_overlap(text: str, instances: int) -> None:
    found = check_overlaps(lines(text))
    assert (instances, ()) == (found.instances, found.overlaps)


@pytest.mark.parametrize(
    ("text", "pairs"),
    [
        ("A/1 B/1 A/1", [("A-1", "B-1")]),
        ("A/1 A/1 B/1 B/1 A/1 B/1", [("A-1", "B-1")]),
        ("A/1 A/2 A/1", [("A-1", "A-2")]),
        ("A/1 B/1 B/1 C/1 A/1", [("A-1", "B-1"), ("A-1", "C-1")]),
        ("A/1 B/1 A/1 C/1 C/1 D/1 C/1", [("A-1", "B-1"), ("C-1", "D-1")]),
        ("A/1 +500 B/1 +500 A/1", [("A-1", "B-1")]),
    ],
)
def test_line_between_two_lines_of_another_instance_is_an_overlap(text: str, pairs: list[tuple[str, str]]) -> None:
    """This holds on the same machine or another, and however long the gap between the lines is."""
    found = check_overlaps(lines(text))
    assert pairs == [(overlap.first, overlap.second) for overlap in found.overlaps]


def test_resources_are_checked_separately() -> None:
    both = [Line(name=name, node="A", instance=f"A-{name}", word="alive", at_ns=at) for at in (1, 2) for name in "VW"]
    assert () == check_overlaps(both).overlaps


RESUMED = "A/1 A/1 +100 B/1 B/1 +10 A/1 B/1 B/1"
PAUSE = Pause(node="A", from_ns=2 * STEP_NS + 1, to_ns=114 * STEP_NS)


def test_line_right_after_a_machine_resumes_is_counted_separately() -> None:
    found = check_overlaps(lines(RESUMED), [PAUSE])
    assert (1, ()) == (found.after_resume, found.overlaps)


@pytest.mark.parametrize(
    "pause",
    [
        Pause(node="B", from_ns=PAUSE.from_ns, to_ns=PAUSE.to_ns),
        Pause(node="A", from_ns=PAUSE.from_ns, to_ns=PAUSE.to_ns - RESUME_GRACE_NS - STEP_NS),
        Pause(node="A", from_ns=0, to_ns=PAUSE.to_ns),
    ],
    ids=["of another machine", "too long ago", "before the instance began"],
)
def test_unrelated_pause_does_not_excuse_an_overlap(pause: Pause) -> None:
    found = check_overlaps(lines(RESUMED), [pause])
    assert [("A-1", "B-1")] == [(overlap.first, overlap.second) for overlap in found.overlaps]


def test_instance_that_outlives_the_grace_period_overlaps() -> None:
    steps = RESUME_GRACE_NS // STEP_NS
    found = check_overlaps(lines(RESUMED + f" +{steps} A/1 B/1"), [PAUSE])
    assert 1 == len(found.overlaps)


def test_a_broken_line_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "w").write_text("W A A-1 alive 5\nW A A-1 al\n")
    with pytest.raises(ValueError, match="line 2"):
        read_lines(tmp_path / "w")


def test_recorder_output_can_be_parsed(tmp_path: Path) -> None:
    """The recorder writes ``start`` and ``alive``, then ``end`` on SIGTERM and nothing on SIGKILL."""
    path = tmp_path / "w"
    for number in (signal.SIGTERM, signal.SIGKILL):
        process = subprocess.Popen([sys.executable, "-I", "-S", recorder.__file__, str(path), "W"])
        try:
            before = len(read_lines(path))
            eventually(lambda before=before: len(read_lines(path)) > before + 3, "the recorder writes")  # type: ignore[misc]
        finally:
            process.send_signal(number)
            process.wait(20)
    written = read_lines(path)
    assert 2 == len({line.instance for line in written})
    assert ["start", "end"] == [line.word for line in written if line.word != "alive"][:2]
    assert "alive" == written[-1].word
    assert () == check_overlaps(written).overlaps


# --- the status checker -----------------------------------------------------------------------------------------------

# The recorder runs on A for 20 s, nowhere for 20 s, and then on B.
MOVED = [
    Line(name="RECORDER1", node=node, instance=node, word="alive", at_ns=at_ms * 1_000_000)
    for node, from_ms in (("A", 0), ("B", 40_000))
    for at_ms in range(from_ms, from_ms + 20_000, 100)
]


def history_problems(began_ms, ended_ms):
    outage = {"began_ms": began_ms, "ended_ms": ended_ms, "planned": False, "at_least": False, "uncertainty_ms": 0}
    return check_history({"RECORDER1": [outage]}, MOVED, 0, 2_000).found


def test_an_outage_must_match_the_silence():
    assert not history_problems(20_500, 40_200)
    assert history_problems(39_000, 40_200) == ["RECORDER1 did not run from 19900 to 40000 ms"]
    assert history_problems(20_000, 50_000) == ["RECORDER1 ran during its outage from 20000 to 50000 ms"]


def test_a_status_may_be_behind_only_by_the_delay():
    claims = [Claim("C", "RECORDER1", "A", at_ms, at_ms) for at_ms in (10_000, 21_000, 30_000)]
    assert check_status(claims, MOVED, 2_000).found == ["C showed RECORDER1 on A at 30000 ms"]
