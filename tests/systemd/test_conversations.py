"""The stand-in for ``systemctl`` answers as the real one does."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from laboratory.lab import eventually
from tests.systemd.conversations import CONVERSATIONS, MASKED, UNITS
from tests.systemd.machine import Machine
from tests.systemd.stand_in import StandIn

Systemctl = Callable[..., tuple[int | None, str]]


def hold(systemctl: Systemctl, name: str) -> None:
    """Say each line, and compare the answers."""
    for words, status, then in CONVERSATIONS[name]:
        answered, text = systemctl(*words.split())
        assert status == answered, f"{words}: {text}"
        expected = dict(pair.split("=", 1) for pair in then.split(" "))

        def as_expected(unit: str = words.split()[-1], expected: dict[str, str] = expected) -> bool:
            _, shown = systemctl("show", f"--property={','.join(expected)}", unit)
            known = dict(line.split("=", 1) for line in shown.splitlines() if line)
            # Wants has what every unit wants besides.
            return all(value in known[key].split() if key == "Wants" else value == known[key]
                       for key, value in expected.items())  # fmt: skip

        # systemd notes the end of a process a moment after it.
        eventually(as_expected, f"after {words!r}: {then}", timeout_s=5)


@pytest.mark.parametrize("name", CONVERSATIONS)
def test_the_stand_in_answers_as_written(name: str, tmp_path: Path) -> None:
    """Every conversation, without a machine."""
    systemd = StandIn(folder=tmp_path / "units")
    systemd.install(UNITS)
    systemd.masked.add(MASKED)

    def systemctl(*words: str) -> tuple[int | None, str]:
        try:
            return systemd.systemctl(*words)
        except ClusterError as error:
            return None, error.message

    hold(systemctl, name)


@pytest.fixture(scope="module")
def real(machine: Machine) -> Machine:
    """A machine with these units."""
    machine.install(UNITS)
    machine.run("systemctl", "mask", "--runtime", MASKED)
    return machine


@pytest.mark.parametrize("name", CONVERSATIONS)
def test_systemd_answers_as_written(name: str, real: Machine) -> None:
    """Every conversation, with a real systemd."""

    def systemctl(*words: str) -> tuple[int | None, str]:
        done = real.run("timeout", "1", "systemctl", *words)
        return None if done.returncode == 124 else done.returncode, done.stdout + done.stderr

    hold(systemctl, name)
