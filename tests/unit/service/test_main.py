"""How the program ends when the system refuses something."""

from __future__ import annotations

import errno
import sqlite3
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.service import main as program
from clussvc.setup.lifecycle import service_lock


def refusal(cause: BaseException | None) -> ClusterError:
    error = ClusterError("write-failed", "cannot write")
    error.__cause__ = cause
    return error


def test_a_passing_refusal_is_told_from_a_lasting_one() -> None:
    """By the reason of the system, however deep it lies."""
    full = sqlite3.OperationalError("database or disk is full")
    full.sqlite_errorcode = sqlite3.SQLITE_FULL
    for cause in (OSError(errno.ENOSPC, ""), OSError(errno.EADDRNOTAVAIL, ""), refusal(OSError(errno.EROFS, "")), full):
        assert program.may_pass(refusal(cause))
    for cause in (None, OSError(errno.EACCES, ""), OSError(errno.EADDRINUSE, ""), sqlite3.OperationalError("locked")):
        assert not program.may_pass(refusal(cause))


@pytest.mark.parametrize(("reason", "pauses"), [(errno.ENOSPC, [program.PASSING_PAUSE_S]), (errno.EACCES, [])])
def test_only_a_passing_refusal_keeps_the_next_start_waiting(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], reason: int, pauses: list[float]
) -> None:
    """The exit code is that of every error that was explained."""
    slept: list[float] = []
    monkeypatch.setattr(program.time, "sleep", slept.append)

    def refuse(path: Path) -> None:
        raise refusal(OSError(reason, ""))

    monkeypatch.setattr(program, "read_node_file", refuse)
    assert program.main(["run"]) == 1
    assert slept == pauses
    assert "write-failed" in capsys.readouterr().err


def test_a_folder_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    """No traceback; root may write anywhere, so the folder is not one."""
    (tmp_path / "data").write_text("")
    with pytest.raises(ClusterError, match="data/lock"), service_lock(tmp_path / "data"):
        pass
