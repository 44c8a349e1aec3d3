"""A restore resets or names every difference from its backup, for every kind of object and of property."""

import pytest

from clussvc.admin.document import with_secrets
from clussvc.model.properties.common import PROPERTIES
from tests.cli.configuration import test_restore
from tests.cli.configuration.test_restore import APPLICATION

cluster = test_restore.cluster
FENCE = "fence F /create /agent:fence_apc /priv ip=192.0.2.8 username=u password=hunter2 /node:"


def test_later_values_of_every_kind_are_reset(cluster):
    cluster(f"{FENCE}NODE1", *(f"res {name} /create /group:WEB {APPLICATION}" for name in "AB"))
    cluster("res APP /adddep:A", "res APP /adddep:B")
    saved, backup = with_secrets(cluster.access.config()), cluster.backup()
    objects = {
        "cluster": "",
        "node": "node NODE1",
        "group": "group WEB",
        "resource": "res APP",
        "fence": "fence F",
        "network": f"network '{next(iter(saved['networks']))}'",
        "resourcetype": "restype 'Generic Application'",
    }
    assert objects.keys() == PROPERTIES.keys()
    for kind, command in objects.items():
        value = "plug=1" if kind == "fence" else "CurrentDirectory=/srv"
        cluster(f"{command} /prop Description=later", f"{command} /priv {value}")
    cluster("res APP /addcheckpoints:/etc/app", "res APP /addcryptocheckpoints:/etc/key", "res APP /removeowner:NODE3")
    cluster("res APP '/setdependency:[A] or [B]'", "res A /adddep:B", "group WEB /setowners:NODE2", "group NEW /create")
    cluster(f"/apply:{cluster.file('nodes: {NODE1: {Attributes: {rack: a}}}')} /yes")

    assert "group NEW" in cluster(f"/restore:{backup} /yes")
    cluster("group NEW /delete")
    assert saved == with_secrets(cluster.access.config())
    assert "Note" not in cluster(f"/restore:{backup} /yes", status=3)


@pytest.mark.parametrize("option", ["", "/prune"])
def test_every_difference_that_stays_is_named(cluster, option):
    cluster(f"{FENCE}NODE1", "res D /create /group:WEB '/type:Physical Disk'", "group WEB /priv Code=1234")
    backup = cluster.backup()
    cluster("fence F /delete")
    changes = {
        f"{FENCE}NODE2": "is now fence_apc for NODE2",
        "res D /priv Passphrase=only-copy": "the secret Passphrase of resource D",
        "res D /priv Signature=abcd": "Signature of resource D",
        "group WEB /secret:Code": "SecretProperties of group WEB",
        "node NODE3 /pause": "paused nodes: it is NODE3",
        "/rename:OTHER": "name: it is OTHER",
        "group WEB /hold": "maintenance mode",
    }
    cluster(*changes)
    output = cluster(f"/restore:{backup} /yes {option}", status=3)

    assert not [text for text in changes.values() if text not in output] and "only-copy" not in output


def test_a_host_that_was_stopped_after_the_backup_is_named(cluster):
    cluster("group F /create", "group F /prop GroupType=parallel")
    cluster("res F /create /group:F '/type:Network Load Balancing'")
    backup = cluster.backup()
    cluster("res F /priv 'HostStates=NODE3 stop'")

    assert "HostStates of resource F: it is NODE3 stop" in cluster(f"/restore:{backup} /yes", status=3)
