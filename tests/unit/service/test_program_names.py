"""Modules that a running older release starts by name while the next release is installed over it."""

from __future__ import annotations

import subprocess
import sys

import pytest


@pytest.mark.parametrize(
    "program",
    [
        "clussvc.service.main",
        "clussvc.service.monitor_main",
        "clussvc.service.quorum_type_main",
        "clussvc.service.balancer",
    ],
)
def test_programs_keep_their_names(program: str) -> None:
    done = subprocess.run([sys.executable, "-m", program, "--help"], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert "usage" in done.stdout.casefold()
