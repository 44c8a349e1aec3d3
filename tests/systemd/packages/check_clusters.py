"""Clusters of three machines that are installed from the .deb or with pip."""

import json
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.docs.pages import code_blocks
from tests.guides.markup import split_commands
from tests.releases.released import PREVIOUS, released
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
        _everywhere(network, f"dpkg -i /srv/dist/previous/{previous_deb.name}")
        _start_workload(network, "/usr/lib/clussvc/0*")

        before = len(network.replies())
        assert all("still runs the old" in each for each in _everywhere(network, f"dpkg -i /srv/dist/{deb.name}"))
        assert "kept running" in network.hosts["node1"].sh("cluster node /restart")
        assert 1 == len(set(network.replies()[before - 1 :])), "one process answered every request"

        _restart_services_and_finish(network)

        # The next installation deletes the unused previous release, but the script's stored path must keep working.
        owner = network.hosts[network.serving()]
        owner.sh("cluster res Script /offline /wait:60")
        owner.sh("/var/lib/dpkg/info/clussvc.postinst configure; test ! -e /usr/lib/clussvc/0.5.0*/bin")
        assert "Online" in owner.sh("cluster res Script /online /wait:60")


@pytest.fixture(scope="module")
def wheels(tmp_path_factory):
    """A directory with the wheels of the previous release and of this commit, and their dependencies in ``index``."""
    directory = tmp_path_factory.mktemp("wheels")
    for name, commit in (("previous", PREVIOUS.commit), ("present", "HEAD")):
        source = tmp_path_factory.mktemp(name)
        archive = subprocess.check_output(["git", "archive", commit], cwd=REPOSITORY)
        subprocess.run(["tar", "-x"], cwd=source, input=archive, check=True)
        subprocess.run([sys.executable, "-m", "pip", "wheel", "-q", "-w", directory / "index", source], check=True)
        (wheel,) = directory.glob("index/clussvc-*.whl")
        (directory / name).mkdir()
        wheel.rename(directory / name / wheel.name)
    return directory


@pytest.mark.covers("installed-files-changed")
def test_pip_upgrade_under_load_and_the_next_one_in_place(wheels, tmp_path):
    with three_machines(tmp_path, Path("/"), wheels) as network:
        _everywhere(network, _pip_installation(released(PREVIOUS.commit), "previous"))
        _start_workload(network, "/opt/clussvc")

        before = len(network.replies())
        _everywhere(network, _pip_installation(REPOSITORY, "present"))
        assert 1 == len(set(network.replies()[before - 1 :])), "one process answered every request"

        _restart_services_and_finish(network)

        # The changelog's last step deletes the previous environment, but the script's stored path must keep working.
        name = network.serving()
        owner = network.hosts[name]
        owner.sh("cluster res Script /offline /wait:60")
        _everywhere(network, "cd /opt/clussvc; rm -r bin include lib lib64 pyvenv.cfg share")
        assert "Online" in owner.sh("cluster res Script /online /wait:60")

        own = owner.sh("readlink /opt/clussvc/current").strip()
        service = owner.show("clussvc", "MainPID")["MainPID"]
        before = len(network.replies())
        owner.sh(_pip_installation(REPOSITORY, "present").replace(own, "/opt/clussvc/99"))
        assert not _files_have_changed(owner)
        assert "kept running" in owner.sh("cluster node /restart")
        assert owner.sh(f"cat /proc/{service}/cmdline").startswith("/opt/clussvc/99/bin/python")
        assert owner.sh("pgrep -af '[m]onitor_main'").split()[1].startswith(f"{own}/bin/python")
        assert 1 == len(set(network.replies()[before - 1 :])), "one process answered every request"

        owner.sh("/opt/clussvc/99/bin/pip install -q --force-reinstall --no-deps --no-compile /srv/dist/present/*.whl")
        eventually(lambda: _files_have_changed(owner), "the status reports the change")
        assert "was replaced or deleted" in owner.sh("cluster node /restart", fails=True)
        _restart_service(network, name)
        assert not _files_have_changed(owner)


def _pip_installation(source, wheel_directory):
    """Return the commands with which the manual in a source tree installs a wheel."""
    blocks = [text for _, text in code_blocks(source / "docs/getting-started/installation.md")]
    commands = [
        re.sub(r"^python[\d.]+ ", f"{Path(sys.executable).resolve()} ", command)
        for block in blocks
        if any(piece in block for piece in ("-m venv", ".whl", "ln -sf "))
        for command in split_commands(block)
        if not command.startswith("apt-get ")
    ]
    # The machine's shell does not search /usr/local/bin.
    script = shlex.quote("\n".join([*commands, "ln -sf /usr/local/bin/cluster /usr/bin/"]))
    options = "PIP_NO_INDEX=1 PIP_FIND_LINKS=/srv/dist/index PIP_COMPILE=0"
    return f"cd /srv/dist/{wheel_directory}; {options} bash -ec {script}"


def _files_have_changed(machine):
    health = json.loads(machine.run("cluster", "--output", "json", "/health").stdout)
    return any(problem["code"] == "installed-files-changed" for problem in health["problems"])


def _start_workload(network, environment):
    """Form a cluster whose group WEB serves the client, and has a bundled script from this Python environment."""
    first = network.hosts["node1"]
    _form_cluster(network)
    first.sh(f"{CREATE_GROUP}; cluster group WEB /online:node1 /wait:60")
    script = first.sh(f"echo {environment}/lib/python3*/site-packages/resource_scripts/web_server.py").strip()
    first.sh(
        f"cluster res Script /create /group:WEB /type:'Generic Script' /priv ScriptFilepath={script};"
        "cluster res Script /adddep:'WEB IP'; cluster res Script /online /wait:60"
    )
    eventually(lambda: network.serving() == "node1", "the service replies")


def _restart_services_and_finish(network):
    """Switch one node after the other to the installed release, and raise the level. Only planned moves interrupt."""
    first = network.hosts["node1"]
    moves = sum(_restart_service(network, name) for name in network.hosts)
    assert "upgrade finish" in first.sh("cluster /update")
    before = len(network.replies())
    first.sh("cluster /upgrade /yes")
    assert "All nodes run the newest" in first.sh("cluster /update")
    assert 1 == len(set(network.replies()[before - 1 :]))
    starts = _everywhere(network, "touch /var/tmp/starts; cat /var/tmp/starts")
    assert 1 + moves == len("".join(starts).split())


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
