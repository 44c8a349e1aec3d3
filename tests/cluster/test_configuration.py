"""What was destroyed comes back from a file, on real nodes."""

from __future__ import annotations

from laboratory.formation import GROUP, Cluster

NOTHING_CHANGED = 3


def test_groups_come_back_from_a_file(cluster: Cluster) -> None:
    """The group of the web server is deleted with all that is in it; after /apply it runs as before."""
    first, second, _ = cluster.lab.nodes
    file = cluster.lab.folder / "all.yaml"
    cluster.command(f"/export:{file}", on=first)
    before = cluster.command("/export", on=first)
    assert second.cluster(f"/apply:{file}", "/yes").returncode == NOTHING_CHANGED

    cluster.command("group", GROUP, "/offline", "/wait:60", on=first)
    left = {each["name"]: each for each in cluster.ask("res", on=first)}
    while left:
        needed = {one["name"] for name in left for one in cluster.ask("res", name, "/listdep", on=first)}
        for name in left.keys() - needed:
            cluster.command("res", name, "/delete", on=first)
            del left[name]
    cluster.command("group", GROUP, "/delete", on=first)
    assert cluster.group(on=first) is None

    cluster.command(f"/apply:{file}", "/yes", "/reason:CHG-17", on=second)
    cluster.owner(on=first)
    assert cluster.command("/export", on=first) == before
    events = cluster.ask("events", "/kind:group.created", "/limit:1", on=first)["events"]
    assert [(each["object"], each["reason"], each["place"]) for each in events] == [(GROUP, "CHG-17", second.name)]

    # A mistake, undone by the history alone.
    cursor = cluster.ask("events", "/limit:1", on=first)["cursor"]
    cluster.command("group", GROUP, "/prop", "FailoverThreshold=0", on=first)
    cluster.command("group", GROUP, "/ren:OOPS", on=first)
    cluster.command(f"/restore:{cursor}", "/yes")
    assert cluster.command("/export", on=first) == before
