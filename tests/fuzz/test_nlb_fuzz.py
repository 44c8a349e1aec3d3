"""Fuzz tests of the C packet filter under sanitizers. ``script/fuzz`` runs them for longer."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
CORE = ROOT / "clussvc/system/packet_filter/core"
INPUTS = 40_000
MIXTURES = 200


def test_the_filter_survives_any_frames(tmp_path: Path) -> None:
    """Random tables get valid, corrupted and truncated frames in exact-size buffers, and every reason occurs."""
    program = tmp_path / "fuzz"
    built = subprocess.run(
        [
            *("gcc", "-g1", "-O1", "-std=c11", "-fsanitize=address,undefined", "-fno-sanitize-recover=all"),
            *("-DSTANDALONE", f"-I{CORE}", f"-I{ROOT / 'clussvc/system/native'}", "-o", str(program)),
            *(str(ROOT / "tests/fuzz/nlb_fuzz.c"), str(CORE / "nlb_table.c")),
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
    reasons = dict(line.split() for line in done.stdout.splitlines())
    assert all(int(count) for count in reasons.values()), reasons


def test_concurrent_writes_to_one_set_create_no_false_flow(tmp_path: Path) -> None:
    """Two threads write to one set while a third looks up keys that only a mix of two flows could have.

    Such torn entries do occur, and none is accepted as a flow.
    """
    program = tmp_path / "race"
    subprocess.run(
        [
            # Do not use -O2: the compiler would then write both machine words of a key in one instruction.
            *("gcc", "-g", "-O1", "-std=c11", "-pthread", f"-I{CORE}", f"-I{ROOT / 'clussvc/system/native'}"),
            *("-o", str(program), str(ROOT / "tests/fuzz/nlb_sets_race.c"), str(CORE / "nlb_table.c")),
        ],
        check=True,
    )
    done = subprocess.run([program, str(MIXTURES)], capture_output=True, text=True, check=False, timeout=300)

    assert done.returncode == 0, done.stdout + done.stderr
    counted = dict(line.split() for line in done.stdout.splitlines())
    assert int(counted["mixtures"]) >= MIXTURES and counted["wrong"] == "0"
