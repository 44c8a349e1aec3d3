"""The boot number of a restarted NLB host increases, regardless of the clock."""

from __future__ import annotations

import time
from pathlib import Path

from clussvc.resources.types.nlb.host.boot_number import next_boot_number

HOUR_NS = 3_600_000_000_000


def test_boot_number_increases(tmp_path: Path, monkeypatch) -> None:
    """The test sets the clock back, damages the file, and uses a second resource."""
    now_ns = 1_800_000_000 * 1_000_000_000
    monkeypatch.setattr(time, "time_ns", lambda: now_ns)
    first = next_boot_number(tmp_path, "r1")
    now_ns -= HOUR_NS
    second = next_boot_number(tmp_path, "r1")
    now_ns += 3 * HOUR_NS
    third = next_boot_number(tmp_path, "r1")
    (tmp_path / "nlb-life-r1").write_text("rubbish")

    assert first < second < third == now_ns // 1_000_000
    assert next_boot_number(tmp_path, "r1") == next_boot_number(tmp_path, "r2") == third
