"""A PostgreSQL server that starts right after the previous one has stopped."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import ctypes
import threading
from pathlib import Path

from clussvc.resources.types.postgresql.server.data_directory import (
    await_shared_memory_release,
    is_shared_memory_attached,
)
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import Node, node  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import driver, needs_postgresql, new_data  # noqa: F401

pytestmark = needs_postgresql

IPC_PRIVATE, IPC_RMID = 0, 0


def test_a_replica_that_is_stopped_during_its_restart_as_a_standby_leaves_no_killed_server(node: Node) -> None:
    for _ in range(3):
        node.up()
        node.down()
        assert not (node.home.data / "postmaster.pid").exists()


def test_a_start_waits_until_the_shared_memory_of_the_previous_server_is_detached(tmp_path: Path) -> None:
    libc = ctypes.CDLL(None)
    libc.shmat.restype = ctypes.c_void_p
    identifier = libc.shmget(IPC_PRIVATE, 56, 0o600)
    address = ctypes.c_void_p(libc.shmat(identifier, None, 0))
    libc.shmctl(identifier, IPC_RMID, None)
    assert not is_shared_memory_attached(tmp_path)
    (tmp_path / "postmaster.pid").write_text(f"1\n/data\n0\n5432\n/tmp\n*\n{IPC_PRIVATE:9} {identifier:9}\nready\n")
    assert is_shared_memory_attached(tmp_path)

    threading.Timer(0.05, libc.shmdt, [address]).start()
    await_shared_memory_release(tmp_path)

    assert not is_shared_memory_attached(tmp_path)
