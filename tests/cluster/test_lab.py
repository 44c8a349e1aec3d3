"""``script/lab`` and ``clussvc demo --keep``: the quickstart works there as written, and the host stays untouched."""

from __future__ import annotations

import itertools
import re
import shlex
import subprocess
import sys
import uuid
from pathlib import Path

import pytest

from cluster_cli.lab.lab import environment, eventually
from cluster_cli.routing import is_linux_style


def lab_in(*command):
    def lab(line, *, status=0):
        completed = subprocess.run(
            [*command, *shlex.split(line)], capture_output=True, text=True, timeout=180, check=False
        )
        assert status is None or completed.returncode == status, f"{line}: {completed.stdout}{completed.stderr}"
        return completed.stdout + completed.stderr

    return lab


@pytest.fixture
def lab(directory):
    lab = lab_in(sys.executable, "-m", "cluster_cli.lab.main", "--dir", str(directory / "lab"))
    lab("up --nodes 2")
    yield lab
    lab("down")
    assert not (directory / "lab").exists()


def test_machines_have_their_own_files_and_can_be_crashed_and_disconnected(lab):
    on_host = Path("/etc/clussvc").exists()
    lab("on 1 'cluster PAYROLL /create /ipaddr:10.77.0.11 /quorum:majority /profile:loopback'")
    lab("on 1 'systemctl enable --now clussvc'")
    eventually(lambda: " Up" in lab("on 1 'cluster node'", status=None), "NODE1 is up")
    token = re.findall(r"clj1-\S+", lab("on NODE1 cluster /addnodes:NODE2"))[0]
    lab(f"on 2 'cluster /join:{token} /node:NODE2 /ipaddr:10.77.0.12 && systemctl enable --now clussvc'")
    lab("on 2 'install -m 644 clussvc/resource_scripts/web_server.py /etc/clussvc/ && echo hello >/srv/shared/file'")
    eventually(lambda: lab("on 2 'cluster node'", status=None).count(" Up") == 2, "both nodes are up")

    assert lab("on 1 'cat /srv/shared/file; ls /etc/clussvc'").split()[:2] == ["hello", "node.toml"]
    lab("on 1 test -e /etc/clussvc/web_server.py", status=1)
    assert Path("/etc/clussvc").exists() == on_host

    lab("crash NODE2")
    assert "switched off" in lab("on 2 true", status=1)
    lab("boot NODE2")
    lab("on 2 test -e /etc/clussvc/web_server.py")
    assert lab("on 2 systemctl is-active clussvc") == "active\n"
    lab("cut 2")
    assert "NO-CARRIER" in lab("on 2 ip link show eth0")
    lab("heal all")
    assert "is not empty" in lab("up", status=1)


def assert_client_is_a_machine(lab):
    """It has its own processes, name and files, and shares only /srv/shared with the nodes."""
    name = f"lab-test-{uuid.uuid4().hex}"
    paths = [f"/{directory}/{name}" for directory in ("etc", "var", "srv", "mnt", "home", "usr/local", "run")]
    try:
        lab(f"on client touch {' '.join(paths)} /srv/shared/{name}")
        assert [] == [path for path in paths if Path(path).exists()]
    finally:
        for path in paths:
            Path(path).unlink(missing_ok=True)
    assert lab(f"on 1 'ls {' '.join(paths)} /srv/shared/{name} 2>/dev/null'", status=2) == f"/srv/shared/{name}\n"
    lab(f"on client ls {' '.join(paths)}")
    assert lab("on client 'hostname; cat /etc/hostname'").split() == ["client", "client"]
    assert "node_init.py\0client" in lab("on client cat /proc/1/cmdline")
    assert "NODE1" in lab("on client getent hosts NODE1")


def test_the_client_is_a_machine_like_the_others(lab):
    assert "drainstop" in lab("on client wlbs help")
    assert_client_is_a_machine(lab)

    lab("on client touch /home/kept /run/lost")
    lab("crash client")
    assert "client is switched off" in lab("on client true", status=1)
    lab("boot client")
    lab("on client 'test -e /home/kept && ! test -e /run/lost'")
    assert "refused" in lab("on client ': </dev/tcp/10.77.0.11/9'", status=1)


def states(lab):
    return [line.split("  ")[-1] for line in lab("status").splitlines() if line.startswith("NODE")]


def test_an_action_on_all_nodes_skips_those_to_which_it_does_not_apply(lab):
    lab("on 2 'cluster ONE /create /ipaddr:10.77.0.12 /quorum:majority /profile:loopback'")
    for action in ("stop", "kill"):
        lab("start 2")
        lab(f"{action} all")
        eventually(lambda: states(lab) == ["on, service stopped"] * 2, "no service runs")

    lab("crash 1")
    for action in ("stop all", "kill all", "freeze all", "thaw all", "pause all 0.1", "mute all", "cut all"):
        lab(action)
    assert "NO-CARRIER" in lab("on 2 ip link show eth0")
    lab("crash all")
    assert states(lab) == ["off", "off"]
    lab("boot 1")
    lab("boot all")
    assert states(lab) == ["on, service stopped"] * 2


def test_an_action_on_one_machine_fails_if_it_does_not_apply(lab):
    assert "NODE1 is already running" in lab("boot 1", status=1)
    assert "not running on NODE1" in lab("stop 1", status=1)
    lab("crash 1")
    for action in ("crash 1", "cut 1", "split 1"):
        assert "NODE1 is switched off" in lab(action, status=1)
    lab("split 2")


def test_a_lab_with_sites_has_the_same_client_and_skips_within_a_site(directory):
    lab = lab_in(sys.executable, "-m", "cluster_cli.lab.main", "--dir", str(directory / "sites"))
    lab("up --sites 2,1")
    try:
        assert_client_is_a_machine(lab)
        assert "refused" in lab("on client ': </dev/tcp/10.77.2.13/9'", status=1)
        lab("crash 1")
        lab("crash site1")
        assert states(lab) == ["off", "off", "on, service stopped"]
        lab("boot 1")
        lab("boot site1")
        assert states(lab) == ["on, service stopped"] * 3
    finally:
        lab("down")


def test_a_slow_disk_delays_the_syncs_of_one_machine_until_it_is_healed(lab):
    sync = "env -i timeout {} sync /etc/hostname"
    lab("slow-disk 2 60000")

    lab(f"on 2 {sync.format(1)}", status=124)
    lab(f"on 1 {sync.format(30)}")

    lab("crash 2")
    lab("heal all")
    lab("boot 2")
    lab(f"on 2 {sync.format(30)}")


def test_drop_takes_its_options_and_refuses_what_is_no_link(lab):
    connect = """on {} "timeout {} bash -c ': </dev/tcp/10.77.0.12/9'" """
    lab("drop all 2 --only tcp --both --network 1")

    lab(connect.format(1, 1), status=124)
    assert "refused" in lab(connect.format("client", 30), status=1)

    assert "two different machines" in lab("drop 1 NODE1", status=1)
    assert "must be a node" in lab("drop any client", status=1)
    assert "no network 2" in lab("drop 1 2 --network 2", status=1)
    assert "up to 100" in lab("drop 1 2 --percent 101", status=2)


def test_down_deletes_nothing_but_a_lab(tmp_path):
    (tmp_path / "mine").touch()

    assert "there is no lab" in lab_in(sys.executable, "-m", "cluster_cli.lab.main", f"--dir={tmp_path}")(
        "down", status=1
    )
    assert (tmp_path / "mine").exists()


def test_the_kept_demo_accepts_lab_commands():
    args = [sys.executable, "-m", "clussvc.service.main", "demo", "--keep", "--profile", "loopback"]
    with subprocess.Popen(args, stdout=subprocess.PIPE, text=True, env=environment(PYTHONUNBUFFERED="1")) as demo:
        try:
            transcript = "".join(itertools.takewhile(lambda line: "keeps running" not in line, demo.stdout))
            assert "Outage seen by the client" in transcript, transcript
            commands = re.findall(r"\$ cluster (.*)", transcript)
            assert commands and all(is_linux_style(shlex.split(command)) for command in commands), commands
            program = next(found[1] for line in demo.stdout if (found := re.search(r"alias lab=(\S+)", line)))
            lab = lab_in(program)
            assert lab("on 2 'hostname; ls /etc/clussvc'").split()[:2] == ["NODE2", "node.toml"]
            assert "WEB" in lab("on 3 cluster group")
            assert_client_is_a_machine(lab)
            lab("down")
            assert demo.wait(60) == 0
        finally:
            demo.terminate()
    assert not Path(program).exists()
