"""How ``clussvc`` exits after an operating system error."""

from __future__ import annotations

import errno
import sqlite3
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.service import main as program
from clussvc.setup.bootstrap import service_lock


def refusal(cause: BaseException | None) -> ClusterError:
    error = ClusterError("write-failed", "cannot write")
    error.__cause__ = cause
    return error


def test_transient_errors_are_distinguished_from_permanent_ones() -> None:
    """The errno decides, however deep it is in the chain of causes."""
    full = sqlite3.OperationalError("database or disk is full")
    full.sqlite_errorcode = sqlite3.SQLITE_FULL
    for cause in (OSError(errno.ENOSPC, ""), OSError(errno.EADDRNOTAVAIL, ""), refusal(OSError(errno.EROFS, "")), full):
        assert program.is_transient(refusal(cause))
    for cause in (None, OSError(errno.EACCES, ""), OSError(errno.EADDRINUSE, ""), sqlite3.OperationalError("locked")):
        assert not program.is_transient(refusal(cause))


@pytest.mark.parametrize(("reason", "pauses"), [(errno.ENOSPC, [program.TRANSIENT_PAUSE_S]), (errno.EACCES, [])])
def test_only_a_transient_error_delays_the_exit(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], reason: int, pauses: list[float]
) -> None:
    """The exit code is 1, as for every reported error."""
    slept: list[float] = []
    monkeypatch.setattr(program.time, "sleep", slept.append)

    def refuse(path: Path) -> None:
        raise refusal(OSError(reason, ""))

    monkeypatch.setattr("clussvc.service.commands.run.read_node_config", refuse)
    assert program.main(["run"]) == 1
    assert slept == pauses
    assert "write-failed" in capsys.readouterr().err


def test_an_unwritable_data_directory_is_named(tmp_path: Path) -> None:
    """Root can write anywhere, so the test uses a file in place of the directory."""
    (tmp_path / "data").write_text("")
    with pytest.raises(ClusterError, match="data/lock"), service_lock(tmp_path / "data"):
        pass
