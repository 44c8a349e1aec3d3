"""Node bootstrap: creating and joining a cluster, and the state that is read at every start."""

from __future__ import annotations

import json
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.consensus.transport.join_token import ParsedJoinToken, make_token
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MAX
from clussvc.service.main import main
from clussvc.setup.bootstrap import (
    create_cluster,
    join_cluster,
    new_cluster_id,
    next_boot,
    read_bootstrap,
    service_lock,
)
from clussvc.setup.node_config import NodeConfig, read_node_config


@pytest.fixture
def file(tmp_path: Path) -> NodeConfig:
    return NodeConfig(
        cluster="T",
        cluster_id=new_cluster_id(),
        node="NODE1",
        node_id=1,
        addresses=("127.0.0.1",),
        port=3343,
        admin_port=0,
        data=tmp_path / "data",
        socket=tmp_path / "admin.sock",
    )


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "node.toml"


def test_creating_leaves_everything_a_first_start_needs(path: Path, file: NodeConfig) -> None:
    """That is: keys readable only by their owner, a bootstrap record with the first update, and the
    configuration file.
    """
    create_cluster(path, file, profile="lan")
    birth = read_bootstrap(file)

    assert read_node_config(path) == file
    assert birth.found is not None
    assert (birth.found.name, birth.found.node_name, birth.joining, birth.log_made) == ("T", "NODE1", False, False)
    assert birth.found.level == LEVEL_MAX, "a new cluster begins at the newest functional level"
    assert {entry.name for entry in file.keys.iterdir()} == {
        "ca.pem",
        "ca.key",
        "node.pem",
        "node.key",
        "heartbeat.key",
    }
    assert all(entry.stat().st_mode & 0o777 == 0o600 for entry in file.keys.iterdir())


def test_a_second_cluster_on_the_same_machine_is_refused(path: Path, file: NodeConfig) -> None:
    """Both create and join are refused with the name of the first cluster, and nothing is changed."""
    create_cluster(path, file, profile="lan")
    before = path.read_bytes(), (file.keys / "ca.pem").read_bytes()
    token = make_token(
        ParsedJoinToken(
            cluster="OTHER",
            contacts=(("127.0.0.1", 1),),
            authority_sha256="",
            id="x",
            secret="y",
            expires_ms=time.time_ns() // 1_000_000 + 60_000,
        )
    )
    for attempt in (
        lambda: create_cluster(path, replace(file, cluster_id=new_cluster_id()), profile="lan"),
        lambda: join_cluster(path, token, file),
    ):
        with pytest.raises(ClusterError, match="'T'") as caught:
            attempt()
        assert caught.value.code == "already-a-node"

    assert (path.read_bytes(), (file.keys / "ca.pem").read_bytes()) == before


def test_a_token_is_not_used_with_an_address_that_the_machine_does_not_have(
    path: Path, file: NodeConfig, capsys: pytest.CaptureFixture[str]
) -> None:
    """The cluster is not contacted at all; otherwise the error would be that it is unreachable."""
    expires_ms = time.time_ns() // 1_000_000 + 60_000
    contacts = (("127.0.0.1", 1),)
    parts = {"cluster": "T", "contacts": contacts, "authority_sha256": "", "id": "x", "secret": "y"}
    token = make_token(ParsedJoinToken(**parts, expires_ms=expires_ms))

    status = main(["join", token, "--address", "192.0.2.9", "--config", str(path), "--data", str(file.data)])

    said = capsys.readouterr().err
    assert (1, True) == (status, "192.0.2.9 is not an address of this machine" in said), said
    assert not path.exists()


def test_a_damaged_token_is_refused_before_anything_is_sent(path: Path, file: NodeConfig) -> None:
    """Expiry is for the cluster to decide, since the clock of a new machine may be wrong."""
    expired = make_token(
        ParsedJoinToken(
            cluster="O", contacts=(("127.0.0.1", 1),), authority_sha256="", id="x", secret="y", expires_ms=1
        )
    )
    with pytest.raises(ClusterError) as caught:
        join_cluster(path, expired, file)
    assert caught.value.code == "join-unreachable"
    with pytest.raises(ClusterError, match="copy the whole token again"):
        join_cluster(path, expired[:-7], file)

    assert not path.exists()
    assert not file.data.exists()


def test_an_unknown_profile_creates_nothing(path: Path, file: NodeConfig) -> None:
    """The error lists the existing profiles."""
    with pytest.raises(ClusterError, match="loopback"):
        create_cluster(path, file, profile="moon")

    assert not file.data.exists()


def test_the_boot_counter_never_goes_back(path: Path, file: NodeConfig, monkeypatch: pytest.MonkeyPatch) -> None:
    """This holds if the clock is set back, the counter is lost, or the data directory is reverted."""
    create_cluster(path, file, profile="lan")
    monkeypatch.setattr(time, "time", lambda: 2_000.9)
    assert [next_boot(file, 0), next_boot(file, 0), next_boot(file, 4_000)] == [2_000, 2_001, 4_001]
    (file.data / "boot").write_text("rubbish")
    assert next_boot(file, 5_000) == 5_001

    copy = (file.data / "boot").read_text()
    monkeypatch.setattr(time, "time", lambda: 7_000.0)
    before = next_boot(file, 0)
    (file.data / "boot").write_text(copy)
    monkeypatch.setattr(time, "time", lambda: 7_001.0)
    assert next_boot(file, 0) > before

    monkeypatch.setattr(time, "time", lambda: 1e12)
    assert next_boot(file, 0) == 7_002


@pytest.mark.parametrize("content", ["", "{}", "[]", '{"profile": 1', json.dumps({"profile": "lan", "members": 3})])
def test_a_damaged_bootstrap_record_is_named(path: Path, file: NodeConfig, content: str) -> None:
    create_cluster(path, file, profile="lan")
    (file.data / "birth.json").write_text(content)
    with pytest.raises(ClusterError, match="birth") as caught:
        read_bootstrap(file)

    assert caught.value.code == "birth-damaged"


def test_only_one_service_at_a_time(path: Path, file: NodeConfig) -> None:
    """The second service is refused until the first has stopped."""
    create_cluster(path, file, profile="lan")
    with service_lock(file.data):
        with pytest.raises(ClusterError) as caught, service_lock(file.data):
            pass
        assert caught.value.code == "already-running"
    with service_lock(file.data):
        pass
