"""Networks, groups and resources are renamed while they run, and everything fails over afterwards."""

from __future__ import annotations

import json

import pytest

from cluster_cli.lab.lab import VIP, Lab
from tests.cluster.resources.test_replication_contract import Journal
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("cluster")

RENAMES = (
    ("network", "Cluster Network 1", "Public LAN"),
    ("resource", "Replica", "The Replica"),
    ("resource", "Primary", "The Primary"),
    ("resource", "IP", "The IP"),
    ("group", "REPLICAS", "The Replicas"),
    ("group", "JOURNAL", "LEDGER"),
    ("group", "FRONT", "The Front"),
)


def test_renamed_objects_keep_running_and_fail_over(directory):
    with Lab(directory=directory) as lab:
        journal = Journal(lab)
        run, cluster = journal.run, journal.cluster
        address = (f"Address={VIP}", "SubnetMask=24", "Network=Cluster Network 1")
        run("group", "create", "FRONT")
        run("resource", "create", "IP", "--group", "FRONT", "--type", "IP Address", *address)
        run("group", "set", "FRONT", "FirmLocalDependencies=JOURNAL")
        run("group", "start", "FRONT", "--wait")
        owner, *_ = journal.settle()

        def state_changes():
            return json.loads(run("events", "/kind:resource.state", "/limit:1000", "--output", "json"))["events"]

        changes = state_changes()
        for kind, old, new in RENAMES:
            run(kind, "rename", old, new)
        # A monitor gets its specifications in order, so it has seen the renames when it reports this change.
        run("resource", "set", "The Primary", "CopyTimeout=5")

        def pending():
            rows = json.loads(run("resource", "list", "--output", "json"))
            return {row["name"]: row["restart_pending"] for row in rows if row.get("restart_pending")}

        wait_until(pending, "the primary reports its changed timeout")
        assert ["The Primary"] == list(pending())
        assert "Of" not in pending()["The Primary"]
        assert changes == state_changes()

        run("resource", "restart", "The Primary", "--force", "--wait")

        def has_acknowledger():
            rows = json.loads(run("replica", "status", "LEDGER", "--output", "json"))["nodes"]
            return any(row["in_sync"] and row["role"] != "primary" for row in rows)

        wait_until(has_acknowledger, "a replica is in sync again", limit_s=40)
        survivor = next(node for node in lab.nodes if node is not owner)
        owner.crash()

        def new_owner():
            groups = [cluster.group(name, on=survivor) for name in ("LEDGER", "The Front")]
            is_served = all(group and group.state == "Online" and group.node != owner.name for group in groups)
            return is_served and lab.named(groups[0].node)

        wait_until(new_owner, "both groups have failed over", limit_s=60)
        assert VIP in str(new_owner().addresses())
        assert journal.written == journal.ask(new_owner(), "read")
