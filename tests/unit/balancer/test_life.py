"""A load-balancing host that was started anew is heard by the others, whatever became of the clock."""

from __future__ import annotations

import time
from pathlib import Path

from clussvc.balancer.life import next_life

HOUR_NS = 3_600_000_000_000


def test_lives_only_ever_grow(tmp_path: Path, monkeypatch) -> None:
    """With a clock that is set back, with a file that is damaged, and each resource for itself."""
    now_ns = 1_800_000_000 * 1_000_000_000
    monkeypatch.setattr(time, "time_ns", lambda: now_ns)
    first = next_life(tmp_path, "r1")
    now_ns -= HOUR_NS
    second = next_life(tmp_path, "r1")
    now_ns += 3 * HOUR_NS
    third = next_life(tmp_path, "r1")
    (tmp_path / "nlb-life-r1").write_text("rubbish")

    assert first < second < third == now_ns // 1_000_000
    assert next_life(tmp_path, "r1") == next_life(tmp_path, "r2") == third
