"""Two real nodes whose tie-breaker is fencing. The guide for two machines covers failed fencing and forced quorum."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.quorum.test_fencing import AGENT, PowerStrip
from tests.lab.cluster import Cluster


@pytest.fixture(scope="module")
def pair(directory: Path) -> Iterator[tuple[Cluster, PowerStrip]]:
    with Lab(directory=directory, nodes=2) as lab:
        cluster = Cluster(lab)
        cluster.form("loopback")
        cluster.create_web_group(failback=False)
        strip = PowerStrip(cluster)
        try:
            for node in lab.nodes:
                cluster.command(
                    *("fence", f"STRIP {node.name}", "/create", f"/node:{node.name}", f"/agent:{strip.agent}"),
                    *("/priv", f"plug={strip.directory}", f"ip={node.name}"),
                )
            cluster.command("/prop", "FencingTieBreaker=1", "FencingTieDelay=5")
            yield cluster, strip
        finally:
            strip.close()


@pytest.fixture
def two(pair: tuple[Cluster, PowerStrip]) -> Iterator[tuple[Cluster, PowerStrip]]:
    """Both nodes up, with the tie-breaker open. The application must never have run twice."""
    cluster, strip = pair
    for node in cluster.lab.nodes:
        if not node.up:
            node.boot()
        node.heal()
        if node.service() is None:
            node.start_service()
    cluster.wait_all_up()
    for node in cluster.lab.nodes:
        eventually(
            lambda node=node: cluster.query("/quorum", on=node)["fencing_tie_breaker"] == "breaks a tie",
            "the tie-breaker is open",
        )
    strip.switched.clear()
    yield pair
    cluster.check_worker()


def test_the_active_node_wins_a_split_and_keeps_its_processes(two: tuple[Cluster, PowerStrip]) -> None:
    cluster, strip = two
    idle = cluster.lab.named(cluster.coordinator(cluster.lab[1]))
    (active,) = (each for each in cluster.lab.nodes if each is not idle)
    cluster.command("group", "WEB", f"/moveto:{active.name}", "/wait:60")
    cluster.wait_group(active.name, on=idle)
    incarnation = cluster.query("node", active.name, on=active)[0]["incarnation"]
    idle.mute()
    cluster.wait_nodes({active.name: "Up", idle.name: "Down"}, on=active)

    assert strip.switched == [idle.name]
    assert cluster.query("node", active.name, on=active)[0]["incarnation"] == incarnation
    assert cluster.owner(on=active) is active

    idle.boot()
    idle.mute()
    idle.start_service()
    eventually(lambda: cluster.node_states(idle).get(idle.name) == "No Quorum", "the fenced node has started")
    refused = idle.cluster("node", active.name, "/confirmdown", "/yes")
    assert refused.returncode
    assert "may not break the tie" in refused.stdout + refused.stderr
    assert strip.switched == [idle.name]


def test_the_idle_node_fences_a_frozen_owner_and_takes_over(two: tuple[Cluster, PowerStrip]) -> None:
    cluster, strip = two
    active = cluster.owner(on=cluster.lab[1])
    (idle,) = (each for each in cluster.lab.nodes if each is not active)
    active.freeze()
    cluster.wait_group(idle.name, on=idle)

    assert strip.switched == [active.name]
    eventually(lambda: f"switched off node {active.name}" in cluster.command("events", on=idle), "it is recorded")


@pytest.mark.parametrize("owner_is_deaf", [True, False])
def test_a_node_that_receives_nothing_loses(two: tuple[Cluster, PowerStrip], owner_is_deaf: bool) -> None:
    cluster, strip = two
    active = cluster.owner(on=cluster.lab[1])
    (idle,) = (each for each in cluster.lab.nodes if each is not active)
    deaf, other = (active, idle) if owner_is_deaf else (idle, active)
    cluster.lab.drop(("any", deaf))
    cluster.wait_nodes({other.name: "Up", deaf.name: "Down"}, on=other)
    cluster.wait_group(other.name, on=other)

    assert strip.switched == [deaf.name]


@pytest.mark.parametrize("how", ["stop_service", "kill_service"])
def test_a_service_that_ends_is_not_fenced(two: tuple[Cluster, PowerStrip], how: str) -> None:
    cluster, strip = two
    active = cluster.owner(on=cluster.lab[1])
    (idle,) = (each for each in cluster.lab.nodes if each is not active)
    getattr(active, how)()
    cluster.wait_group(idle.name, on=idle)
    eventually(lambda: cluster.query("/quorum", on=idle)["voters"] == [idle.name], "the survivor has the only vote")
    active.wait_service_exit()

    assert strip.switched == []


def test_a_device_that_does_not_cut_the_power_is_refused(two: tuple[Cluster, PowerStrip]) -> None:
    cluster, strip = two
    fabric = strip.directory / "fence_fabric"
    fabric.write_text(AGENT.replace('<action name="on" />', '<action name="on" automatic="1" />'))
    fabric.chmod(0o755)
    create = "fence", "SAN", "/create", "/node:NODE2", f"/agent:{fabric}", "/priv", "plug=1", "ip=1"
    assert "does not cut the power" in cluster.lab[1].cluster(*create).stderr

    cluster.command("/prop", "FencingTieBreaker=0")
    cluster.command(*create)
    assert "does not cut the power" in cluster.lab[1].cluster("/prop", "FencingTieBreaker=1").stderr
    cluster.command("fence", "SAN", "/delete")
    cluster.command("/prop", "FencingTieBreaker=1")
