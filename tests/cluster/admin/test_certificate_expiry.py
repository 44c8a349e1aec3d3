"""Remote administration of real nodes with an expired certificate, and of a node without quorum."""

from __future__ import annotations

import sys
from datetime import UTC, datetime

from clussvc.service.pki.key_files import read_authority
from cluster_cli.lab.lab import eventually
from tests.adapters.admin.conftest import write_certificate_directory


def test_remote_access_to_keys_needs_a_valid_certificate_and_quorum(cluster, tmp_path, monkeypatch):
    node = cluster.lab[3]

    def remotely(directory, *args):
        program = (sys.executable, "-m", "cluster_cli.main", f"{node.address}:3344")
        completed = node.run("env", f"CLUSSVC_CERTS={directory}", *program, *args)
        return completed.stdout + completed.stderr

    authority = read_authority(node.data / "keys", cluster.query("/status", on=node)["id"])
    monkeypatch.setattr("clussvc.consensus.transport.authority.today", lambda: datetime(2001, 1, 1, tzinfo=UTC))
    pair = authority.issue_administrator(name="old", role="administrator")
    cluster.command("admincert", "new", "/role:administrator", f"/folder:{tmp_path}/new")
    assert "expired on 2011-01-01" in remotely(
        write_certificate_directory(tmp_path / "old", pair.certificate, pair.key, authority), "node"
    )

    node.mute()
    eventually(lambda: not cluster.is_active_member(node), "the node loses quorum")
    for args in (
        (f"/backup:{tmp_path}/remote.zip", "/unencrypted"),
        ("admincert", "other", f"/folder:{tmp_path}/other"),
    ):
        assert "by a node that has quorum" in remotely(tmp_path / "new", *args)
    cluster.command(f"/backup:{tmp_path}/local.zip", "/unencrypted", on=node)
    eventually(lambda: "audit.backup" in node.log.read_text(), "the service log records the backup")
    node.heal()
    eventually(
        lambda: "UTC: An unencrypted backup with all keys" in cluster.command("events", "/limit:30"),
        "the event history records the backup",
    )
