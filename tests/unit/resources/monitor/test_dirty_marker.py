"""What a new service believes of an earlier one on the same machine."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.resources.monitor.failsafe import dirty_marker
from clussvc.resources.monitor.failsafe.dirty_marker import dirty_monitors, mark_clean, mark_dirty


def test_a_first_start_finds_nothing(tmp_path: Path) -> None:
    """There is not even a folder."""
    assert dirty_monitors(tmp_path / "run") == ()


def test_monitors_that_did_not_end_in_order_are_named(tmp_path: Path) -> None:
    """Those that did are not."""
    for name in ("", "own", "other"):
        mark_dirty(tmp_path, name)
    mark_clean(tmp_path, "other")
    (tmp_path / "a-file").touch()

    assert dirty_monitors(tmp_path) == ("", "own")


def test_a_reboot_leaves_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The kernel has another boot then."""
    mark_dirty(tmp_path, "own")
    another = tmp_path / "boot_id"
    another.write_text("another boot\n")
    monkeypatch.setattr(dirty_marker, "_BOOT_ID", another)

    assert dirty_monitors(tmp_path) == ()


def test_what_cannot_be_read_counts(tmp_path: Path) -> None:
    """In doubt there is something."""
    mark_dirty(tmp_path, "own")
    (tmp_path / "own" / "occupied").write_bytes(b"\xff\xfe")

    assert dirty_monitors(tmp_path) == ("own",)
