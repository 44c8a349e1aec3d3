"""Directories that other users need, when the service has the umask 077."""

import os

import pytest

from clussvc.admin.serving import unix_socket
from clussvc.system.guarded import GuardedPath


@pytest.fixture(autouse=True)
def strict_umask():
    former = os.umask(0o077)
    yield
    os.umask(former)


def modes(top, *names):
    return [(top / name).stat().st_mode & 0o777 for name in names]


def test_the_default_directory_of_the_socket_is_repaired(tmp_path, monkeypatch):
    monkeypatch.setattr(unix_socket, "DEFAULT_SOCKET", str(tmp_path / "run/s"))
    (tmp_path / "run").mkdir()
    (tmp_path / "own").mkdir()

    for name in ("run", "own", "a/b"):
        unix_socket.listen_unix(tmp_path / name / "s").close()

    assert [0o755, 0o700, 0o755, 0o755] == modes(tmp_path, "run", "own", "a", "a/b")


def test_only_new_parents_become_public(tmp_path):
    (tmp_path / "a").mkdir()

    GuardedPath(tmp_path, "a/b/c/data").mkdir(0o700, parents=True)

    assert [0o700, 0o755, 0o755, 0o700] == modes(tmp_path, "a", "a/b", "a/b/c", "a/b/c/data")
