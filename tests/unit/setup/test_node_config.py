"""The node configuration file: round trip, and errors that name the key."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.setup.node_config import NodeConfig, read_node_config, write_node_config

GOOD = NodeConfig(
    cluster='PAY "ROLL"',
    cluster_id="c3f0",
    node="NODE1",
    node_id=1,
    addresses=("10.0.0.1", "fd00::1"),
    port=3343,
    admin_port=0,
    data=Path("/var/lib/clussvc"),
    socket=Path("/run/clussvc/admin.sock"),
)


def test_the_file_round_trips(tmp_path: Path) -> None:
    """Names may contain quotes, and only the owner can read the file."""
    path = tmp_path / "deep" / "node.toml"
    write_node_config(path, GOOD)

    assert read_node_config(path) == GOOD
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("node_id = 1", "node_id = 0", "node_id"),
        ("node_id = 1", 'node_id = "1"', "node_id"),
        ("node_id = 1", "node_id = true", "node_id"),
        ("port = 3343", "port = 70000", "port"),
        ("parallel_starts = 16", "parallel_starts = 0", "parallel_starts"),
        ("port = 3343", "port = 3343\nprot = 1", "prot"),
        ('"10.0.0.1"', '"10.0.0.256"', "addresses"),
        ('["10.0.0.1", "fd00::1"]', "[]", "addresses"),
        ('node = "NODE1"', "", "node"),
        ('cluster_id = "c3f0"', "cluster_id = c3f0", "TOML"),
    ],
)
def test_mistakes_are_named(tmp_path: Path, old: str, new: str, named: str) -> None:
    """Covers wrong types and ranges, unknown and missing keys, and invalid TOML."""
    path = tmp_path / "node.toml"
    write_node_config(path, GOOD)
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new, 1))
    with pytest.raises(ClusterError, match=named) as caught:
        read_node_config(path)

    assert caught.value.code == "node-file-bad"


def test_a_missing_file_is_reported_with_the_remedy(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="cluster create") as caught:
        read_node_config(tmp_path / "node.toml")

    assert caught.value.code == "node-file-missing"


def test_a_file_that_cannot_be_written_leaves_the_old_one(tmp_path: Path) -> None:
    """The parent directory is a regular file."""
    (tmp_path / "folder").write_text("x")
    with pytest.raises((ClusterError, FileExistsError, NotADirectoryError)):
        write_node_config(tmp_path / "folder" / "node.toml", replace(GOOD, port=1))

    assert (tmp_path / "folder").read_text() == "x"
