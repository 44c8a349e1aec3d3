"""Special starts and the replacement of a node, on three nodes with real systemd. The tests run in order."""

from __future__ import annotations

import re

import pytest

from tests.systemd.packages.network import Host
from tests.systemd.test_hosts import nodes as nodes
from tests.systemd.test_hosts import start, wait, wait_up

pytestmark = pytest.mark.suite("cluster")


def logged(host: Host, event: str) -> int:
    return host.sh("cat /var/lib/clussvc/service.log").count(event)


def status(host: Host) -> str:
    return host.sh("cluster status || true")


def test_a_forced_quorum_runs_in_the_unit_and_is_not_repeated(nodes: list[Host]) -> None:
    first, second, third = nodes
    start(first, "DB", "db")
    for host in (third, second, first):
        host.sh("systemctl stop clussvc")
    assert "no node nobody" in first.sh("cluster node /start /forcequorum:node1,nobody /yes", fails=True)
    assert "0" == first.show("clussvc", "MainPID")["MainPID"]
    assert "start-request" not in first.sh("ls /var/lib/clussvc")

    assert "same list on node2" in first.sh("cluster node start node1 --force-quorum node1,node2 --force")
    second.sh("cluster node /start /fo:node1,node2 /yes /wait:100")
    process = first.show("clussvc", "MainPID")
    first.sh(f"kill -HUP {process['MainPID']}")
    third.sh("systemctl start clussvc")
    wait_up(first)
    wait(lambda: re.search(r"Votes held +3", first.sh("cluster quorum show")), "all nodes vote")
    assert process == first.show("clussvc", "MainPID")

    first.sh("systemctl restart clussvc")
    wait_up(first)
    assert 1 == logged(first, "quorum.forcing")


def test_a_repair_with_fixquorum_stays_in_the_unit(nodes: list[Host]) -> None:
    first, *others = nodes
    for host in reversed(nodes):
        host.sh("systemctl stop clussvc")
    # The terminal is lost while the request is open.
    requested = "timeout 60 sh -c 'until test -S /var/lib/clussvc/start-request; do sleep .01; done'"
    first.sh(f"setsid cluster node /start /fixquorum & {requested}; kill -HUP -$!")
    wait(lambda: "started with fixquorum" in status(first), "the node is read-only")
    process = first.show("clussvc", "MainPID")

    assert "has the only vote" in first.sh("cluster /quorum:local /yes")

    wait(lambda: first.processes("db"), "the group runs")
    assert process == first.show("clussvc", "MainPID")
    assert "No change is needed" in first.sh("cluster /quorum:local", fails=True)
    for host in others:
        host.sh("cluster node /start")
    wait(lambda: re.search(r"Votes held +3", first.sh("cluster quorum show")), "all nodes vote")


@pytest.mark.covers("service-outside-unit")
def test_a_service_outside_its_unit_is_reported(nodes: list[Host]) -> None:
    host = nodes[2]
    host.sh("systemctl stop clussvc; systemd-run --unit=by-hand /usr/bin/clussvc run")
    wait(lambda: "outside its systemd unit" in status(host), "the status reports it")

    host.sh(re.findall(r"cluster node stop .*? start clussvc", " ".join(status(host).split()))[0])

    wait_up(host)
    assert "outside" not in status(host)


def test_the_old_machine_of_a_replaced_node_returns_only_as_a_new_one(nodes: list[Host]) -> None:
    first, _, third = nodes
    first.sh("cluster group set-owners DB node1 node3 node2; cluster node set node3 Site=east")
    before = first.sh("cluster config export")
    third.sh("systemctl stop clussvc")

    token = re.findall(r"clj1-\S+", first.sh("cluster node replace node3"))[0]

    third.sh("systemctl start clussvc")
    wait(lambda: third.show("clussvc", "ActiveState")["ActiveState"] == "inactive", "the old machine gives up")
    assert logged(third, "node.was-evicted")
    third.sh(f"cluster join {token} --address 192.0.2.3; systemctl start clussvc")
    wait_up(first)
    assert before == first.sh("cluster config export")
