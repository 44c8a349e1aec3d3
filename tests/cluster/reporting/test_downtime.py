"""A group counts as down, in status and in availability, while its resources run but its clients are not served."""

from __future__ import annotations

import shutil
import signal
import time

import pytest

from clussvc.admin.client import connect
from cluster_cli.lab import hiccups
from cluster_cli.lab.lab import Lab, eventually, signal_all
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.downtime import WEB, create_web_group, recorded_outages
from tests.lab.replicated_database import GROUP, Database
from tests.lab.witness_daemon import WitnessDaemon

pytestmark = pytest.mark.suite("services")

STOP_S = 2.0
SLACK_S = 0.3
"""How long the lab may take to inject or undo a fault."""


@pytest.fixture(scope="module")
def pair(directory):
    """Two nodes with a witness daemon, and the web program on NODE1."""
    with Lab(directory=directory, nodes=2) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        witness = WitnessDaemon(lab)
        try:
            cluster.command("/quorum", *witness.options("lab"))
            create_web_group(cluster, directory / "broken", stop_s=STOP_S)
            yield cluster
        finally:
            witness.close()


def failing_codes(cluster, group):
    with connect(socket_path=str(cluster.lab[1].socket)) as client:
        problems = client.call("Insight", "health")["problems"]
    return [problem["code"] for problem in problems if (problem["group"], problem["health"]) == (group, "failed")]


def ended_outage(cluster, group, began_s):
    """Wait for the end of the outage that began at about that time, and check its bounds."""

    def outages():
        _, recorded = recorded_outages(cluster.lab[1], group, began_s)
        return [outage for outage in recorded if began_s + SLACK_S < outage.ended_s < float("inf")]

    eventually(outages, f"an outage of {group} has ended")
    outage = outages()[0]
    assert outage.earliest_s - SLACK_S <= began_s <= outage.latest_s + SLACK_S
    eventually(lambda: not failing_codes(cluster, group), f"status agrees that {group} serves")
    return outage


def test_a_program_that_is_not_ready(pair, directory):
    began_s = time.monotonic()
    (directory / "broken").touch()
    try:
        eventually(lambda: failing_codes(pair, WEB) == ["server-not-ready"], "status reports the program")
    finally:
        ended_s = time.monotonic()
        (directory / "broken").unlink()

    outage = ended_outage(pair, WEB, began_s)

    assert "resource-not-serving" == outage.code
    assert outage.ended_s >= ended_s


def test_a_pause_within_the_lease(pair):
    with hiccups.paused(pair.lab, [pair.lab[1]]):
        began_s = time.monotonic()
        time.sleep(1.2)
        ended_s = time.monotonic()

    outage = ended_outage(pair, WEB, began_s)

    assert "owner-paused" == outage.code
    assert outage.ended_s >= ended_s


def test_a_slow_planned_stop(pair):
    began_s = time.monotonic()
    pair.command("group", WEB, "/moveto:NODE2", "/wait:60")

    downtime_s, _ = recorded_outages(pair.lab[1], WEB, began_s)

    assert STOP_S <= downtime_s <= time.monotonic() - began_s
    pair.command("group", WEB, "/moveto:NODE1", "/wait:60")


@pytest.mark.skipif(not shutil.which("psql"), reason="PostgreSQL is not installed")
def test_commits_that_wait_for_a_replica(pair):
    database = Database(pair.lab, cluster=pair)
    database.create()
    database.settle()
    client = database.client()
    try:
        client.wait_for(10, since_s=0)
        receivers = [process for process in pair.lab[2].processes() if "walreceiver" in process.argv[0]]
        began_s = time.monotonic()
        signal_all(receivers, signal.SIGSTOP)
        client.wait_for(10, since_s=began_s + SLACK_S)
    finally:
        client.stop()
        pair.lab[2].thaw()

    outage = ended_outage(pair, GROUP, began_s)

    assert "resource-not-serving" == outage.code
    assert client.outage_s(since_s=began_s) <= outage.ended_s - outage.earliest_s + SLACK_S


def test_a_sole_voter_that_reaches_neither_its_peer_nor_its_witness(pair):
    survivor = pair.lab[1]
    eventually(lambda: pair.query("/quorum", on=survivor)["witness_open"], "the witness can break a tie")
    pair.lab[2].crash()
    eventually(lambda: pair.query("/quorum", on=survivor)["voters"] == ["NODE1"], "NODE1 is the only voter")
    eventually(lambda: pair.group(WEB, on=survivor).state == "Online", "the group runs")
    time.sleep(1)  # The witness must have answered a ping.
    processes = [process.pid for process in survivor.processes() if "web_program" in " ".join(process.argv)]

    survivor.mute()
    began_s = time.monotonic()
    eventually(lambda: failing_codes(pair, WEB) == ["not-serving"], "status reports the group")
    survivor.heal()

    assert "owner-cut-off" == ended_outage(pair, WEB, began_s).code
    assert set(processes) <= {process.pid for process in survivor.processes()}
