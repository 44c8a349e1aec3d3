"""The fake systemd responds to every transcript as the real one does."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from cluster_cli.lab.lab import eventually
from tests.systemd.fake_systemd import FakeSystemd
from tests.systemd.machine import Machine
from tests.systemd.transcripts import MASKED, TRANSCRIPTS, UNITS

Systemctl = Callable[..., tuple[int | None, str]]


def replay(systemctl: Systemctl, name: str) -> None:
    """Run each command of a transcript, and check the result."""
    for args, status, then in TRANSCRIPTS[name]:
        answered, text = systemctl(*args.split())
        assert status == answered, f"{args}: {text}"
        expected = dict(pair.split("=", 1) for pair in then.split(" "))

        def as_expected(unit: str = args.split()[-1], expected: dict[str, str] = expected) -> bool:
            _, shown = systemctl("show", f"--property={','.join(expected)}", unit)
            known = dict(line.split("=", 1) for line in shown.splitlines() if line)
            # Wants also lists the default dependencies of every unit.
            return all(value in known[key].split() if key == "Wants" else value == known[key]
                       for key, value in expected.items())  # fmt: skip

        # systemd notices the exit of a process with a short delay.
        eventually(as_expected, f"after {args!r}: {then}")


@pytest.mark.parametrize("name", TRANSCRIPTS)
def test_the_fake_matches_the_transcript(name: str, tmp_path: Path) -> None:
    systemd = FakeSystemd(directory=tmp_path / "units")
    systemd.install(UNITS)
    systemd.masked.add(MASKED)

    def systemctl(*args: str) -> tuple[int | None, str]:
        try:
            return systemd.systemctl(*args)
        except ClusterError as error:
            return None, error.message

    replay(systemctl, name)


@pytest.fixture(scope="module")
def real(machine: Machine) -> Machine:
    """A machine with the units of the transcripts."""
    machine.install(UNITS)
    machine.run("systemctl", "mask", "--runtime", MASKED)
    return machine


@pytest.mark.parametrize("name", TRANSCRIPTS)
def test_real_systemd_matches_the_transcript(name: str, real: Machine) -> None:
    endless = [line.words for line in TRANSCRIPTS[name] if line.status is None]

    def systemctl(*args: str) -> tuple[int | None, str]:
        if " ".join(args) in endless:
            # Queue the job first, because the timeout may end the command before it has done so.
            real.run("systemctl", "--no-block", *args, check=True)
            completed = real.run("timeout", "1", "systemctl", *args)
        else:
            completed = real.run("systemctl", *args)
        if args in (("start", "stubborn"), ("start", "leaves")):
            # The start returns before the shell has set its trap or forked.
            eventually(lambda: len(real.processes(args[1])) > 1, "the shell has a child")
        return None if completed.returncode == 124 else completed.returncode, completed.stdout + completed.stderr

    replay(systemctl, name)
