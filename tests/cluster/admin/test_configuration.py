"""Configuration export, apply and restore on real nodes."""

from __future__ import annotations

from cluster_cli.lab.cluster import GROUP
from tests.lab.cluster import Cluster

NOTHING_CHANGED = 3


def test_deleted_groups_are_restored_from_an_export(cluster: Cluster) -> None:
    """The web group is deleted with all its resources. After /apply it runs as before."""
    first, second, _ = cluster.lab.nodes
    file = cluster.lab.directory / "all.yaml"
    cluster.command(f"/export:{file}", on=first)
    before = cluster.command("/export", on=first)
    assert second.cluster(f"/apply:{file}", "/yes").returncode == NOTHING_CHANGED

    cluster.command("group", GROUP, "/offline", "/wait:60", on=first)
    left = {each["name"]: each for each in cluster.query("res", on=first)}
    while left:
        needed = {one["name"] for name in left for one in cluster.query("res", name, "/listdep", on=first)}
        for name in left.keys() - needed:
            cluster.command("res", name, "/delete", on=first)
            del left[name]
    cluster.command("group", GROUP, "/delete", on=first)
    assert cluster.group(on=first) is None
    cluster.wait_caught_up()

    cluster.command(f"/apply:{file}", "/yes", "/reason:CHG-17", on=second)
    cluster.owner(on=first)
    assert cluster.command("/export", on=first) == before
    events = cluster.query("events", "/kind:group.created", "/limit:1", on=first)["events"]
    assert [(each["object"], each["reason"], each["place"]) for each in events] == [(GROUP, "CHG-17", second.name)]

    # A mistake can be undone from the event history alone.
    cursor = cluster.query("events", "/limit:1", on=first)["cursor"]
    cluster.command("group", GROUP, "/prop", "FailoverThreshold=0", on=first)
    cluster.command("group", GROUP, "/ren:OOPS", on=first)
    cluster.command(f"/restore:{cursor}", "/yes")
    assert cluster.command("/export", on=first) == before


def test_undo_last_reverts_both_steps_of_the_deletion_of_a_parallel_group(cluster: Cluster) -> None:
    application = ("/type:Generic Application", "/priv", "CommandLine=/bin/sleep 600")
    cluster.command("group", "POOL", "/create", "/prop", "GroupType=parallel")
    cluster.command("res", "Sleeper", "/create", "/group:POOL", *application)
    cluster.command("group", "POOL", "/online", "/wait:60")

    cluster.command("group", "POOL", "/delete", "/withresources", "/yes")
    assert "POOL" not in cluster.command("group")
    cluster.command("/undo:last", "/yes")

    assert "POOL" in cluster.command("res", "Sleeper")
    cluster.command("group", "POOL", "/delete", "/withresources", "/yes")
