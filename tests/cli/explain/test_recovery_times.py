"""RecoveryTime in status, simulations and metrics, and the measured wait for groups from before an upgrade."""

import json
from dataclasses import replace

from clussvc.admin.metrics.status import health_families
from clussvc.admin.server import AdminServer
from clussvc.admin.views.health import assess
from clussvc.model.resources.starts import MEASURED_DELAY
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import APPLICATION, Cluster, cluster

__all__ = ["cluster"]


def missed(cluster):
    families = health_families(assess(cluster.access, cluster.access.config(), cluster.access.view()))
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


def test_an_upgrade_gives_the_measured_wait_to_groups_that_never_set_one(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("tests.cli.fake_access.LEVEL_MAX", 4)
    old = Cluster(tmp_path, capsys)
    with AdminServer(old.access, old.socket):
        old("group WEB /create", "group HURRIED /create", f"res APP /create /group:WEB {APPLICATION}")
        config = old.access.config()
        web = replace(old.group("WEB"), failover_delay_s=0)  # A group from before functional level 4.
        old.access._config = replace(config, groups={**config.groups, web.id: web})
        old("group HURRIED /prop FailoverDelay=0")
        assert old.group("WEB").failover_delay_s == 0

        assert "FailoverDelay: 0 -> measured" in old("/upgrade /whatif")
        old("/upgrade")

        assert old.group("WEB").failover_delay_s == MEASURED_DELAY
        assert old.group("HURRIED").failover_delay_s == 0
        old(f"/apply:{old.file('{omitted values: default, groups: {WEB: {}}}')} /yes", status=3)
