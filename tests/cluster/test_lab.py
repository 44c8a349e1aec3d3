"""``script/lab`` and ``clussvc demo --keep``: the quickstart works there as written, and the host stays untouched."""

from __future__ import annotations

import itertools
import re
import shlex
import subprocess
import sys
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
            lab("down")
            assert demo.wait(60) == 0
        finally:
            demo.terminate()
    assert not Path(program).exists()
