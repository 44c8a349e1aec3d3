"""Clusters of three machines that are installed from the .deb."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster_cli.lab.lab import eventually
from tests.systemd.packages.conftest import minimal_root
from tests.systemd.packages.network import CREATE_GROUP, PROFILE, enable_ssh, three_machines


@pytest.mark.parametrize("release", ["bookworm", "trixie"])
def test_four_commands_lead_to_a_service_that_fails_over(release, dist, deb, tmp_path):
    with three_machines(tmp_path, minimal_root(release), dist) as network:
        enable_ssh(network, tmp_path / "key")
        first = network.hosts["node1"]
        first.sh(f"for each in cc gcc python3; do ! command -v $each || exit 1; done; cp /srv/dist/{deb.name} .")

        first.sh(
            "for node in node1 node2 node3; do scp clussvc_*.deb $node:node.deb &&"
            " ssh $node apt-get install -y ./node.deb; done"
        )
        first.sh(f"cluster DEMO /create /nodes:root@node1,root@node2,root@node3 {PROFILE}")
        first.sh(CREATE_GROUP)
        first.sh("cluster group start WEB --wait")

        eventually(lambda: network.serving() != "failed", "the service replies")
        owner = network.serving()
        (network.hosts[owner].cgroup / "cgroup.kill").write_text("1")
        eventually(lambda: network.serving() not in ("failed", owner), "another node replies", timeout_s=90)


def test_a_creation_that_fails_names_the_next_step(dist, tmp_path):
    with three_machines(tmp_path, minimal_root("trixie"), dist) as network:
        enable_ssh(network, tmp_path / "key")
        first, second, third = network.hosts.values()
        create = f"cluster DEMO /create /nodes:node1,node2,node3 {PROFILE}"
        for machine in (first, second):
            machine.sh("dpkg -i /srv/dist/*.deb; systemctl mask clussvc")
        assert "node3: clussvc is not installed" in first.sh(create, fails=True)
        third.sh("dpkg -i /srv/dist/*.deb")

        command = create
        for count, machine in enumerate((first, second), 1):
            advice = first.sh(command, fails=True)
            repair, command = re.search(r"and run '(.*)' there\. Then .*?: (.*)", advice).groups()
            machine.sh(f"systemctl unmask clussvc; {repair}")
            _wait_until_up(first, count)
        first.sh(command)

        _wait_until_up(first, 3)


def test_upgrade_under_load_restarts_resources_only_in_planned_moves(dist, deb, previous_deb, tmp_path):
    with three_machines(tmp_path, Path("/"), dist) as network:
        first = network.hosts["node1"]
        _everywhere(network, f"dpkg -i /srv/dist/previous/{previous_deb.name}")
        _form_cluster(network)
        first.sh(f"{CREATE_GROUP}; cluster group WEB /online:node1 /wait:60")
        script = first.sh("echo /usr/lib/clussvc/0*/lib/python3*/site-packages/resource_scripts/web_server.py").strip()
        first.sh(
            f"cluster res Script /create /group:WEB /type:'Generic Script' /priv ScriptFilepath={script};"
            "cluster res Script /adddep:'WEB IP'; cluster res Script /online /wait:60"
        )
        eventually(lambda: network.serving() == "node1", "the service replies")

        before = len(network.replies())
        assert all("still runs the old" in each for each in _everywhere(network, f"dpkg -i /srv/dist/{deb.name}"))
        assert 1 == len(set(network.replies()[before - 1 :])), "one process answered every request"

        moves = sum(_restart_service(network, name) for name in network.hosts)
        assert "upgrade finish" in first.sh("cluster /update")
        before = len(network.replies())
        first.sh("cluster /upgrade /yes")
        assert "All nodes run the newest" in first.sh("cluster /update")
        assert 1 == len(set(network.replies()[before - 1 :]))
        starts = _everywhere(network, "touch /var/tmp/starts; cat /var/tmp/starts")
        assert 1 + moves == len("".join(starts).split())

        # The next installation deletes the unused previous release, but the script's stored path must keep working.
        owner = network.hosts[network.serving()]
        owner.sh("cluster res Script /offline /wait:60")
        owner.sh("/var/lib/dpkg/info/clussvc.postinst configure; test ! -e /usr/lib/clussvc/0.5.0*/bin")
        assert "Online" in owner.sh("cluster res Script /online /wait:60")


def _everywhere(network, line):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(lambda machine: machine.sh(line), network.hosts.values()))


def _wait_until_up(machine, count):
    eventually(lambda: count == machine.run("cluster", "node").stdout.count(" Up"), "the nodes are up", timeout_s=120)


def _form_cluster(network):
    first = network.hosts["node1"]
    first.sh(f"cluster DEMO /create /ipaddr:192.0.2.1 /quorum:majority {PROFILE}; systemctl enable --now clussvc")
    _wait_until_up(first, 1)
    for token, name in re.findall(r"(clj1-\S+) /node:(\w+)", first.sh("cluster /addnodes:node2,node3")):
        join = f"cluster /join:{token} /node:{name} /ipaddr:192.0.2.{name[-1]}"
        network.hosts[name].sh(f"{join}; systemctl enable --now clussvc")
    _wait_until_up(first, 3)
    eventually(lambda: "node1, node2, node3" in first.sh("cluster /quorum"), "all nodes vote", timeout_s=120)


def _restart_service(network, name):
    """Drain a node, restart its service and resume it. Return the number of planned moves: away and back, or none."""
    machine, owner = network.hosts[name], network.serving()
    machine.sh(f"cluster node {name} /pause /drain /wait:90")
    eventually(lambda: network.serving() not in ("failed", name), "another node replies")
    before = len(network.replies())
    machine.sh("systemctl restart clussvc")
    eventually(lambda: "Paused" in machine.run("cluster", "node", name).stdout, "the node rejoins", timeout_s=120)
    assert 1 == len(set(network.replies()[before - 1 :])), "one process answered every request"
    eventually(lambda: not machine.run("cluster", "node", name, "/resume").returncode, "it resumes", timeout_s=120)
    _wait_until_up(machine, 3)
    eventually(lambda: network.serving() == owner, "the group is on its first owner", timeout_s=120)
    return 2 if owner == name else 0
