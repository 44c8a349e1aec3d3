"""What the primary reports about its replicas."""

from types import SimpleNamespace

import pytest

from clussvc.plugin.replication import CommitRule
from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.replication.source import ReplicationSource
from clussvc.resources.types.mariadb.server.gtid import History


def test_a_primary_with_a_full_disk_does_not_report_its_successor_as_stalled(tmp_path):
    (tmp_path / "binlog.index").touch()
    layout = SimpleNamespace(data=tmp_path, is_full=True)
    source = ReplicationSource(None, SimpleNamespace(control=None, layout=layout, logged=lambda _: History()))
    source.rule = CommitRule(replicas=frozenset({"NODE2"}), count=1)

    with pytest.raises(ClusterError, match="disk is full"):
        source.observe()
