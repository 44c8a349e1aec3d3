"""Two nodes whose witness is ``clussvc witness`` on a third machine."""

import re
import shutil
import signal
from contextlib import closing

import pytest

from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.quorum.test_witness import wait_open
from tests.lab.cluster import Cluster
from tests.lab.witness_daemon import WitnessDaemon


@pytest.fixture(scope="module")
def lab(directory):
    with Lab(directory=directory, nodes=2) as made:
        yield made


@pytest.fixture(scope="module")
def daemon(lab):
    with closing(WitnessDaemon(lab)) as made:
        yield made


@pytest.fixture(scope="module")
def pair(lab, daemon):
    cluster = Cluster(lab)
    cluster.form("loopback")
    cluster.command("/quorum", *daemon.options("lab"))
    wait_open(cluster)
    cluster.create_web_group(failback=False)
    return cluster


def owner_and_standby(cluster):
    owner = cluster.lab.named(cluster.group("WEB", on=cluster.lab[1]).node)
    return owner, next(node for node in cluster.lab.nodes if node is not owner)


def bring_back(cluster, node):
    node.boot()
    node.start_service()
    cluster.wait_all_up()
    wait_open(cluster)


def wait_trouble(cluster, text):
    for node in cluster.lab.nodes:
        eventually(lambda node=node: text in (cluster.query("/quorum", on=node)["witness_trouble"] or ""), text)


def test_the_survivor_of_a_crash_takes_over(pair, daemon):
    owner, standby = owner_and_standby(pair)

    owner.crash()

    pair.wait_group(standby.name, on=standby)
    assert re.search(r"lab +1 +[1-9]", daemon.run("list"))
    bring_back(pair, owner)


def test_validation_compares_the_response_time_with_the_lease(pair):
    output = pair.lab[1].cluster("validate").stdout

    assert re.search(
        r"The witness takes \d+ ms for a decision of NODE\d, and the lease of 800 ms", " ".join(output.split())
    )


def test_a_credential_is_tested_before_it_replaces_the_old_one_and_is_never_shown(pair, daemon):
    owner, standby = owner_and_standby(pair)
    before = pair.query("/quorum", on=owner)["voters_version"]
    old = (pair.lab.directory / "witness-lab.credential").read_text()

    refused = owner.cluster("/quorum", f"/secretfile:credential={daemon.credential_file('other')}")
    assert refused.returncode and "was not replaced" in refused.stdout + refused.stderr

    new = daemon.credential_file("lab", "renew")
    assert owner.cluster("quorum", "set-witness-credential", str(new)).returncode == 0
    daemon.run("retire", "lab")
    assert before == pair.query("/quorum", on=owner)["voters_version"]
    owner.crash()
    pair.wait_group(standby.name, on=standby)
    bring_back(pair, owner)

    commands = (("/quorum",), ("--output", "json", "/quorum"), ("/export",), ("/priv",), ("events",), ("log",))
    shown = [owner.cluster(*words).stdout for words in commands] + [node.log.read_text() for node in pair.lab.nodes]
    assert not [text for text in shown for each in (old, new.read_text()) if each.split(":")[2] in text]


def test_a_node_that_starts_alone_has_the_credential_in_its_database(pair):
    owner, standby = owner_and_standby(pair)
    standby.crash()
    eventually(lambda: pair.query("/quorum", on=owner)["voters"] == [owner.name], "the standby loses its vote")
    owner.crash()

    owner.boot()
    owner.start_service()

    pair.wait_group(owner.name, on=owner)
    eventually(lambda: pair.query("/quorum", on=owner)["witness_trouble"] == "", "the node reaches the witness")
    bring_back(pair, standby)


def test_a_hanging_witness_is_reported_and_stops_nothing(pair, daemon):
    owner, _ = owner_and_standby(pair)
    worker = pair.process(owner, WORKER)

    daemon.process.send_signal(signal.SIGSTOP)
    wait_trouble(pair, "has not responded")
    daemon.process.send_signal(signal.SIGCONT)

    wait_open(pair)
    assert worker is not None and worker == pair.process(owner, WORKER)


def test_an_emptied_witness_decides_nothing_until_it_is_set_again(pair, daemon):
    owner, standby = owner_and_standby(pair)
    shutil.rmtree(daemon.data / "clusters/lab")
    wait_trouble(pair, "was emptied")

    standby.crash()
    eventually(lambda: not pair.group_footprint(owner), "the survivor stops the group")
    assert not pair.is_active_member(owner)

    standby.boot()
    standby.start_service()
    pair.wait_all_up()
    pair.command("/quorum", f"/witness:{daemon.url}")
    wait_open(pair)
