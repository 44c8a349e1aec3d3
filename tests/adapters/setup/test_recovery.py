"""The state with which a node starts after /recover."""

from __future__ import annotations

import socket
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.consensus.transport.authority import Authority
from clussvc.consensus.transport.key_ring import HISTORY_FILES
from clussvc.model.ids import ClusterId, NodeId
from clussvc.service.backups.backup import Backup
from clussvc.service.backups.recovery import recover
from clussvc.setup.bootstrap import next_boot, read_bootstrap
from clussvc.setup.forced_start import read_stored
from clussvc.state.apply.members import evict_node
from clussvc.state.result import Accepted
from clussvc.state.updates import EvictNode
from tests.unit.groups.samples import cluster, node

CLUSTER = "c" * 32
BACKUP_BOOT = 1_800_000_000


@pytest.mark.parametrize("clock_s", [BACKUP_BOOT - 86_400, 60, 2**32 + 1], ids=["a day behind", "1970", "2106"])
def test_the_node_is_admitted_whatever_its_clock_shows_and_the_lost_ones_can_be_evicted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clock_s: int
) -> None:
    monkeypatch.setattr(time, "time", lambda: clock_s)
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        where = {"addresses": ("127.0.0.1",), "port": unused.getsockname()[1]}
        nodes = [replace(node(number), boot=BACKUP_BOOT, **where) for number in (1, 2)]
        pair = Authority.create(cluster_id=CLUSTER, cluster_name="C").pair
        keys = {
            "ca.pem": pair.certificate,
            "ca.key": pair.key,
            "heartbeat.key": bytes(16),
            **dict.fromkeys(HISTORY_FILES, b""),
        }
        held = {"holds": {"cluster": 5}, "holds_left": {"cluster": 60_000}}
        backup = Backup(
            config=replace(cluster(*nodes), cluster=ClusterId(CLUSTER), **held), index=40, at_ms=0, keys=keys
        )
        assert all(each.up for each in backup.config.nodes.values())

        file = recover(tmp_path / "node.toml", backup, data=tmp_path / "data", socket=tmp_path / "sock", self_fence=())

    stored = read_stored(file, read_bootstrap(file)).config
    assert not stored.holds and not stored.holds_left, "half a hold would end the service at its start"
    assert next_boot(file, 0) > BACKUP_BOOT
    assert read_bootstrap(file).quorum.generation < 2**32
    assert isinstance(evict_node(stored, EvictNode(node=NodeId(2))), Accepted)
