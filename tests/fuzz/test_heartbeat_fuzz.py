"""Fuzz test of the C heartbeat core under sanitizers. ``script/fuzz`` runs it for longer."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
INPUTS = 20_000


def test_the_core_survives_any_datagrams(tmp_path: Path) -> None:
    """The datagrams are corrupted, forged, signed but invalid, or replayed, and every outcome occurs."""
    program = tmp_path / "fuzz"
    built = subprocess.run(
        [
            *("gcc", "-g", "-O2", "-std=c11", "-fsanitize=address,undefined", "-fno-sanitize-recover=all"),
            *("-DSTANDALONE", f"-I{ROOT / 'clussvc/system/native'}", "-o", str(program)),
            *(str(ROOT / "tests/fuzz/heartbeat_fuzz.c"), str(ROOT / "clussvc/system/native/heartbeat_core.c")),
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    if "cannot find" in built.stderr and "asan" in built.stderr:
        pytest.skip("this compiler has no sanitizers")
    assert built.returncode == 0, built.stderr
    done = subprocess.run([program, str(INPUTS), "5"], capture_output=True, text=True, check=False, timeout=300)

    assert done.returncode == 0, done.stderr
    outcomes = dict(line.split() for line in done.stdout.splitlines())
    assert all(int(count) for count in outcomes.values()), outcomes
