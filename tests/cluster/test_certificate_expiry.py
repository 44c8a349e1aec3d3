"""An expired certificate and a node without quorum, at the administration port of real nodes."""

from __future__ import annotations

import sys
from datetime import UTC, datetime

from clussvc.service.keys import read_authority
from laboratory.lab import eventually
from tests.adapters.admin.conftest import write_folder


def test_who_gets_keys_from_another_machine(cluster, tmp_path, monkeypatch):
    node = cluster.lab[3]

    def remotely(folder, *words):
        program = (sys.executable, "-m", "cluster_cli.main", f"{node.address}:3344")
        done = node.run("env", f"CLUSSVC_CERTS={folder}", *program, *words)
        return done.stdout + done.stderr

    authority = read_authority(node.data / "keys", cluster.ask("/status", on=node)["id"])
    monkeypatch.setattr("clussvc.comms.authority.today", lambda: datetime(2001, 1, 1, tzinfo=UTC))
    pair = authority.issue_administrator(name="old", role="administrator")
    cluster.command("admincert", "new", "/role:administrator", f"/folder:{tmp_path}/new")
    assert "expired on 2011-01-01" in remotely(
        write_folder(tmp_path / "old", pair.certificate, pair.key, authority), "node"
    )

    node.mute()
    eventually(lambda: not cluster.takes_part(node), "it loses quorum")
    for words in ((f"/backup:{tmp_path}/remote.zip",), ("admincert", "other", f"/folder:{tmp_path}/other")):
        assert "by a node that has quorum" in remotely(tmp_path / "new", *words)
    cluster.command(f"/backup:{tmp_path}/local.zip", on=node)
    assert "audit.backup" in node.log.read_text()
    node.heal()
    eventually(lambda: "UTC: A backup with all keys" in cluster.command("events", "/limit:30"), "the history gets it")
