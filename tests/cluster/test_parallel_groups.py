"""Parallel groups on real nodes: two instances on three nodes, with the spare node taking over."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

FARM: Final = "FARM"
SECONDS: Final = "98765"
"""The application's sleep argument, by which its process is found."""


def farm(cluster: Cluster, *, on: Node) -> dict[str, tuple[str, str]]:
    """Return the node and state of each instance as seen from ``on``."""
    (group,) = cluster.query("group", FARM, on=on) or ({"instances": []},)
    return {each["name"]: (each["node"], each["state"]) for each in group["instances"]}


def application(cluster: Cluster, node: Node) -> int | None:
    return cluster.process(node, Path(SECONDS))


def test_two_of_three_nodes_and_a_spare(cluster: Cluster, tmp_path: Path) -> None:
    """When one owner loses power, the spare takes its instance and the other is undisturbed. The returning machine
    becomes the spare. Then one instance is moved by command, and the other is taken offline.
    """
    first, second, third = cluster.lab.nodes
    started = tmp_path / "told"
    line = f"sh -c 'echo $CLUSSVC_NODE $CLUSSVC_INSTANCE >> {started}; exec sleep {SECONDS}'"
    for args in (
        ("group", FARM, "/create"),
        ("group", FARM, f"/setowners:{first.name},{second.name}"),
        ("res", "ROW", "/create", f"/group:{FARM}", "/type:Generic Application", "/separate"),
        ("res", "ROW", "/priv", f"CommandLine={line}"),
        ("group", FARM, "/prop", "GroupType=parallel", "MaxInstances=2"),
        ("group", FARM, "/online", "/wait:60"),
    ):
        cluster.command(*args)
    both = {"FARM#1": (first.name, "Online"), "FARM#2": (second.name, "Online")}
    eventually(lambda: farm(cluster, on=third) == both, "both instances are online")
    # An instance is online once its shell has started, which may be before the shell has run its commands.
    eventually(lambda: application(cluster, first) and application(cluster, second), "both applications run")
    undisturbed = application(cluster, second)
    assert application(cluster, third) is None
    assert {f"{first.name} 1", f"{second.name} 2"} == set(started.read_text().splitlines())

    first.crash()
    taken = {"FARM#1": (third.name, "Online"), "FARM#2": (second.name, "Online")}
    eventually(lambda: farm(cluster, on=second) == taken, "the spare has the instance")
    eventually(lambda: application(cluster, third), "the application runs on the spare")
    assert undisturbed == application(cluster, second)
    assert f"{third.name} 1" == started.read_text().splitlines()[-1]
    because = cluster.command("explain", "FARM#1", on=second)
    assert f"{first.name} went down" in because and f"{second.name} already has an instance of FARM" in because

    first.boot()
    first.start_service()
    cluster.wait_all_up()
    assert taken == farm(cluster, on=first)
    assert application(cluster, first) is None
    cluster.command("group", FARM, f"/moveto:{first.name}", f"/from:{third.name}", "/wait:60")
    cluster.command("group", FARM, "/offline", f"/node:{second.name}", "/wait:60")
    ended = {"FARM#1": (first.name, "Online"), "FARM#2": (second.name, "Offline")}
    eventually(lambda: farm(cluster, on=third) == ended, "one runs, one does not")
    eventually(lambda: application(cluster, first), "the moved application runs")
    assert [None, None] == [application(cluster, second), application(cluster, third)]

    cluster.command("group", FARM, "/offline", "/wait:60")
    cluster.command("res", "ROW", "/delete")
    cluster.delete_group(FARM)
