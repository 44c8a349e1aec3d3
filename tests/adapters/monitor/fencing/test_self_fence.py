"""Tests of the self-fencing methods, with a file in place of the kernel's sysrq trigger."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.fencing.self_fence import SelfFenceMethod, fence_self, parse_methods, problem_of


def test_entries() -> None:
    found = parse_methods(["sysrq", "watchdog", "none", "", "/usr/sbin/off --now"])
    assert [means.kind for means in found] == ["sysrq", "watchdog", "command"]
    assert found[2].command == "/usr/sbin/off --now"
    assert parse_methods(["watchdog:/dev/watchdog1:4"])[0] == SelfFenceMethod(
        kind="watchdog", device=Path("/dev/watchdog1"), timeout_s=4
    )


@pytest.mark.parametrize("entry", ["watchdog:dev", "watchdog:/dev/w:0", "watchdog:/dev/w:ten", "watchdog:/dev/w:99999"])
def test_bad_entries_are_named(entry: str) -> None:
    with pytest.raises(ClusterError, match="self_fence") as caught:
        parse_methods([entry])
    assert caught.value.code == "self-fence-bad"


def test_two_watchdogs_are_refused() -> None:
    with pytest.raises(ClusterError, match="two watchdogs"):
        parse_methods(["watchdog", "watchdog:/dev/watchdog1"])


def test_an_unusable_method_is_detected_in_advance(tmp_path: Path) -> None:
    trigger = tmp_path / "trigger"
    (sysrq,) = parse_methods(["sysrq"])
    assert "is not writable" in problem_of(sysrq, sysrq=trigger)
    trigger.touch()
    assert problem_of(sysrq, sysrq=trigger) == ""
    assert "was not found" in problem_of(SelfFenceMethod(kind="command", command="a-program-that-nobody-has --now"))
    assert "not a valid shell command" in problem_of(SelfFenceMethod(kind="command", command='echo "'))
    assert problem_of(SelfFenceMethod(kind="command", command="/bin/true; exec /bin/false")) == ""


def test_all_methods_are_used_with_the_watchdog_first(tmp_path: Path) -> None:
    """A method that fails does not prevent the others."""
    trigger, mark = tmp_path / "trigger", tmp_path / "mark"
    trigger.touch()
    order: list[str] = []
    means = parse_methods(["sysrq", f"touch {mark}", "watchdog"])
    fence_self(
        means,
        expire_watchdog=lambda: order.append("expired"),
        report=lambda one, what: order.append(f"{one}: {what}"),
        sysrq=trigger,
        pause_s=0.01,
    )
    assert trigger.read_text() == "b"
    assert order[0] == "expired"
    assert order[2] == "sysrq: it was triggered"
    end_s = time.monotonic() + 30
    while not mark.exists():
        assert time.monotonic() < end_s
        time.sleep(0.01)

    order.clear()
    fence_self(
        parse_methods(["sysrq"]),
        expire_watchdog=lambda: None,
        report=lambda one, what: order.append(f"{one}: {what}"),
        sysrq=tmp_path / "nothing",
        pause_s=0.01,
    )
    assert order == ["sysrq: it failed: No such file or directory"]
