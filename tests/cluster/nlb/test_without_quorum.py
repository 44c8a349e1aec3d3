"""A farm with default settings serves down to its last host."""

import os
import signal

import pytest

from cluster_cli.lab import hiccups
from cluster_cli.lab.lab import Lab, eventually
from tests.lab.cluster import Cluster
from tests.lab.nlb_farm import FARM, HOST_PROCESS, SERVER, open_farm

HOSTS = ("NODE1", "NODE2", "NODE3")


@pytest.fixture
def farm(tmp_path_factory):
    with Lab(directory=tmp_path_factory.mktemp("lab"), nodes=3) as lab:
        opened = open_farm(Cluster(lab), "vm", HOSTS, affinity="Single")
        opened.wait_converged(*HOSTS)
        yield opened


def server_of(node):
    return next((process.pid for process in node.processes() if str(SERVER) in process.argv), None)


def wait_served_by(farm, *names):
    eventually(lambda: set(farm.answers(60)) == set(names), f"only {names} answer", timeout_s=60)


def boot(farm, node):
    """Boot a crashed machine, and wait only until its service answers."""
    farm.restart(node)
    eventually(lambda: farm.states(node), f"{node.name} answers", timeout_s=60)


def test_the_last_host_serves_restarts_and_reboots(farm):
    last = farm.lab[1]
    wait_served_by(farm, *HOSTS)
    assert farm.health(last)["survives"] == 2
    host = farm.host_process(last)

    farm.lab[3].crash()
    farm.wait_converged("NODE1", "NODE2")
    farm.lab[2].crash()
    farm.wait_converged("NODE1")
    eventually(lambda: "has no quorum" in farm.nlb_output("health", on=last), "quorum is lost")

    assert farm.answers(60) == {"NODE1": 60}
    health = farm.health(last)
    assert (health["health"], health["serving"], health["survives"]) == ("degraded", 1, 0)
    os.kill(server_of(last), signal.SIGKILL)
    wait_served_by(farm, "NODE1")
    assert farm.host_process(last) == host

    last.crash()
    farm.restart(last)
    wait_served_by(farm, "NODE1")

    processes = farm.host_process(last), server_of(last)
    farm.restart(farm.lab[2])
    farm.restart(farm.lab[3])
    eventually(lambda: farm.health(last)["health"] == "ok", "the log knows that all serve", timeout_s=60)
    wait_served_by(farm, *HOSTS)
    assert (farm.host_process(last), server_of(last)) == processes


def test_the_last_host_takes_commands_and_the_log_catches_up(farm):
    last, second, third = farm.lab.nodes
    farm.nlb("drainstop", f"{FARM}:{last.address}", "/wait:60")
    second.crash()
    third.crash()
    eventually(lambda: "has no quorum" in farm.nlb_output("health", on=last), "quorum is lost")
    assert "is stopped" in farm.nlb("drainstop")

    farm.nlb("start")
    wait_served_by(farm, "NODE1")
    farm.nlb("stop")
    wait_served_by(farm, None)
    assert farm.states(last)["NODE1"] == "stopped"

    last.crash()
    boot(farm, last)
    assert farm.states(last)["NODE1"] == "stopped"
    farm.nlb("start")  # At once, as in a boot script.
    wait_served_by(farm, "NODE1")
    last.crash()
    farm.restart(last)
    wait_served_by(farm, "NODE1")
    host = farm.host_process(last)

    farm.restart(third)
    boot(farm, second)
    eventually(lambda: farm.health(second)["health"] == "ok", "the log knows that all serve", timeout_s=60)
    wait_served_by(farm, *HOSTS)
    assert farm.host_process(last) == host
    assert "given on NODE1 without quorum" in second.cluster("events").stdout
    assert "balancer.command-overruled" not in last.log.read_text()

    farm.nlb("stop", f"{FARM}:NODE3")
    third.crash()
    boot(farm, third)
    farm.nlb("start", FARM, on=third)  # It selects all hosts, so it has to wait for the admission.
    wait_served_by(farm, *HOSTS)


def test_a_host_that_was_evicted_while_down_learns_it_without_quorum(farm):
    evicted = farm.lab[3]
    evicted.crash()
    eventually(lambda: "Down" in farm.cluster.command("node", "NODE3"), "NODE3 is down")
    farm.cluster.command("node", "NODE3", "/evict")
    eventually(lambda: "NODE3" not in farm.cluster.command("node"), "the eviction is complete")
    farm.lab[2].crash()
    eventually(lambda: "has no quorum" in farm.nlb_output("health", on=farm.lab[1]), "quorum is lost")

    farm.restart(evicted)

    eventually(lambda: "permit.withdrawn" in evicted.log.read_text(), "NODE3 has asked NODE1", timeout_s=60)
    assert farm.answers(60) == {"NODE1": 60}
    assert not any(process.runs(HOST_PROCESS) for process in evicted.processes())
    assert server_of(evicted) is None


@pytest.mark.parametrize("command", [f"nlb stop {FARM} NODE3", "node replace NODE3 --force"])
def test_a_host_that_hears_only_the_farm_stays_out_when_quorum_is_lost(farm, command):
    first, second, cut_off = farm.lab.nodes
    farm.lab.drop((cut_off, first), (cut_off, second), both=True)
    eventually(lambda: "NODE3 of FARM still serves" in farm.nlb_output("health", on=first), "NODE3 is down")
    wait_served_by(farm, *HOSTS)

    assert first.cluster(*command.split()).returncode == 0
    eventually(lambda: not any(process.runs(HOST_PROCESS) for process in cut_off.processes()), "its host ends")
    second.crash()
    cut_off.crash()
    farm.restart(cut_off)

    eventually(lambda: server_of(cut_off), "the rest of its instance has started", timeout_s=60)
    assert farm.answers(60) == {"NODE1": 60}
    assert not any(process.runs(HOST_PROCESS) for process in cut_off.processes())


def test_a_stopped_host_stays_stopped_as_the_last_one(farm):
    last = farm.lab[1]
    farm.nlb("stop", f"{FARM}:NODE1")
    farm.wait_converged("NODE2", "NODE3")
    for node in farm.lab.nodes:
        node.crash()

    farm.restart(last)

    eventually(lambda: server_of(last), "the instance has started", timeout_s=60)
    assert farm.answers(20) == {None: 20}


def test_clients_keep_their_hosts_and_connections_through_a_stall_of_the_network(farm):
    wait_served_by(farm, *HOSTS)
    before = farm.clients("connect", 30)

    with farm.idle_connections(30) as answers:
        with hiccups.stalled_network(farm.lab):
            eventually(lambda: all("node.releasing" in node.log.read_text() for node in farm.lab.nodes), "leases end")
        farm.wait_converged(*HOSTS)

    assert answers == before
    assert farm.clients("connect", 30) == before


def test_a_start_after_a_finished_drain_cancels_nothing(farm):
    farm.nlb("drainstop", f"{FARM}:NODE2", "/wait:60")

    assert "cancelled" not in farm.nlb("start", f"{FARM}:NODE2")
