"""RecoveryTime in status, simulations and metrics, and the measured wait for groups from before an upgrade."""

import json

from clussvc.admin.server import AdminServer
from clussvc.admin.views.health import assess
from clussvc.metrics.status import health_families
from clussvc.model.resources.starts import MEASURED_DELAY
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import APPLICATION, Cluster, cluster

__all__ = ["cluster"]


def missed(cluster):
    families = health_families(assess(cluster.access.config(), cluster.access.view()))
    (family,) = [family for family in families if family.name == "clussvc_group_recovery_time_missed"]
    return [sample.value for sample in family.samples]


def test_a_missed_recovery_time_is_reported_with_a_remedy_that_works(cluster):
    cluster("group WEB /online")
    linux_style(cluster, "group set WEB RecoveryTime=10s FailoverDelay=20s")

    (outage,) = json.loads(linux_style(cluster, "simulate node NODE1 down -o json"))["outages"]
    assert (outage["group"], outage["wait_ms"], outage["misses_recovery_time"]) == ("WEB", 20_000, True)
    status = " ".join(linux_style(cluster, "status").split())
    assert "WEB would miss its RecoveryTime of 10 s" in status
    assert "cluster group set WEB FailoverDelay=measured" in status
    assert missed(cluster) == [1]

    linux_style(cluster, "group set WEB FailoverDelay=measured")
    assert missed(cluster) == [0]


def test_an_upgrade_changes_no_group_and_no_file_until_the_defaults_are_adopted(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("tests.cli.fake_access.LEVEL_MAX", 3)
    old = Cluster(tmp_path, capsys)
    with AdminServer(old.access, old.socket):
        old("group WEB /create", f"res APP /create /group:WEB {APPLICATION}", f"/export:{tmp_path}/full.yaml")
        assert "level 4" in old("group WEB /prop FailoverDelay=measured", status=26)
        assert "level 4" in old("/adoptdefaults", status=26)
        short = old.file("omitted values: default\ngroups: {WEB: {}}")

        old("/upgrade")
        old(f"/apply:{tmp_path}/full.yaml /yes", f"/apply:{short} /yes", status=3)
        assert "FailoverDelay: 0 -> measured" in old("/adoptdefaults /whatif")
        old("/adoptdefaults")

        assert old.group("WEB").failover_delay_s == MEASURED_DELAY
        old(f"/apply:{short} /yes", status=3)
        old("/undo:last /yes")
        assert old.group("WEB").failover_delay_s == 0
