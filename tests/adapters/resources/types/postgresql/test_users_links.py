"""A real server whose user replaces its files by links to those of root."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import os
import shutil
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import ResourceReported, TerminateResource, WarningChanged
from clussvc.resources.types.postgresql.server.data_directory import processes_in
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import (  # noqa: F401
    FAILED,
    OFFLINE,
    ONLINE,
    Node,
    as_postgres,
    node,
)
from tests.adapters.resources.types.postgresql.test_shared_disk import driver, needs_postgresql, new_data  # noqa: F401

pytestmark = needs_postgresql


@pytest.fixture
def roots() -> Iterator[Path]:
    directory = Path(tempfile.mkdtemp(prefix="clussvc-roots-"))
    directory.chmod(0o755)
    (directory / "key").touch(0o600)
    (directory / "key").write_text("MARK\n")
    yield directory
    shutil.rmtree(directory)


def terminate(node: Node, resource) -> None:
    node.driver.send(TerminateResource(resource=resource.resource, epoch=node.epoch))
    node.driver.wait(
        ResourceReported,
        lambda report: report.resource == resource.resource and (report.state is OFFLINE or report.terminated),
    )


def test_a_folder_that_is_replaced_by_a_link_is_stopped_and_not_started_again(node: Node, roots: Path) -> None:
    node.up()
    folder = node.home.directory
    moved = folder.with_name("moved")
    as_postgres("mv", folder, moved)
    as_postgres("ln", "-s", roots, folder)

    terminate(node, node.leader)
    assert not processes_in(moved / "data")
    terminate(node, node.copy)
    report = node.start_copy()

    assert report.state is FAILED and f"{folder} is a symbolic link of the user postgres" in repr(report)
    assert (roots.stat().st_uid, roots.stat().st_mode & 0o777, os.listdir(roots)) == (0, 0o755, ["key"])


def test_configuration_files_are_read_with_the_rights_of_the_user(node: Node, roots: Path) -> None:
    assert node.start_copy().state is ONLINE
    data = node.home.data

    as_postgres("ln", "-sf", roots / "key", data / "pg_hba.conf")
    node.driver.wait(WarningChanged, lambda warning: "pg_hba.conf is a symbolic link" in warning.text)
    as_postgres("ln", "-sf", roots / "key", data / "postgresql.auto.conf")
    os.kill(node.home.postmaster_pid(), signal.SIGQUIT)
    node.driver.wait_state(node.copy, FAILED)
    terminate(node, node.copy)
    report = node.start_copy()

    assert report.state is FAILED and "postgresql.auto.conf is a symbolic link" in repr(report)
    assert (data / "postgresql.auto.conf").is_symlink()
    assert "MARK" not in repr(node.driver.reports) + node.home.read("access.conf")


def test_a_fifo_as_the_configuration_is_named_at_once(node: Node) -> None:
    node.up()
    terminate(node, node.leader)
    terminate(node, node.copy)
    settings = node.home.data / "postgresql.conf"
    as_postgres("rm", settings)
    as_postgres("mkfifo", settings)

    report = node.start_copy()

    assert report.state is FAILED and f"{settings} is a FIFO" in repr(report)
