"""Dirty markers: what a new service learns about the previous one on the same machine."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.monitor.failsafe import dirty_marker
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors, mark_clean, mark_dirty


def test_a_first_start_finds_nothing(tmp_path: Path) -> None:
    assert dirty_monitors(tmp_path / "run") == ()


def test_only_monitors_that_did_not_stop_cleanly_are_dirty(tmp_path: Path) -> None:
    for name in ("", "own", "other"):
        mark_dirty(tmp_path, name)
    mark_clean(tmp_path, "other")
    (tmp_path / "a-file").touch()

    assert dirty_monitors(tmp_path) == ("", "own")


def test_markers_from_before_a_reboot_are_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    mark_dirty(tmp_path, "own")
    monkeypatch.setattr(dirty_marker, "boot_id", lambda: "another boot")

    assert dirty_monitors(tmp_path) == ()


def test_an_unreadable_marker_counts_as_dirty(tmp_path: Path) -> None:
    mark_dirty(tmp_path, "own")
    (tmp_path / "own" / "occupied").write_bytes(b"\xff\xfe")

    assert dirty_monitors(tmp_path) == ("own",)
