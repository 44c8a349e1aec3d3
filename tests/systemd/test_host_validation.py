"""``cluster validate`` on a machine with a real systemd and systemd-networkd: each remedy removes its warning."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.systemd.machine import Machine, missing

PROGRAMS = Path(sys.executable).parent
UNIT = "[Service]\nExecStart=sleep 1000\n[Install]\nWantedBy=multi-user.target\n"
NETWORK = "[Match]\nName=lan0\n[Network]\nAddress=10.77.0.1/24\nConfigureWithoutCarrier=yes\n"
WARNINGS = ("clussvc.service is not enabled", "db.service starts at boot", "networkd removes floating addresses")


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    """A machine whose services may configure its network namespace."""
    if why := missing():
        pytest.skip(why)
    with Machine(tmp_path, options=["--capability=CAP_NET_ADMIN"]) as made:
        yield made


@pytest.mark.covers("boot-units", "network-manager")
def test_the_remedies_remove_the_warnings(machine: Machine) -> None:
    def sh(line: str) -> str:
        done = machine.run("sh", "-ec", f"PATH={PROGRAMS}:$PATH; {line}")
        assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
        return done.stdout

    def remedies() -> dict[str, str]:
        found = json.loads(sh("cluster --output=json validate"))
        return {text: each["remedy"] for text in WARNINGS for each in found if text in each["text"]}

    machine.write("/etc/systemd/system/clussvc.service", (REPOSITORY / "packaging/clussvc.service").read_text())
    machine.write("/etc/systemd/network/00-lan.network", NETWORK)
    machine.install({"db.service": UNIT})
    sh(f"mkdir /opt/clussvc; ln -s {PROGRAMS.parent} /opt/clussvc/current")
    sh("ip link add lan0 type veth peer name lan1")
    sh("ip link set lan1 up; systemctl unmask systemd-networkd; systemctl enable db; systemctl start systemd-networkd")
    eventually(lambda: "10.77.0.1" in sh("ip address"), "networkd has configured the interface")
    sh("clussvc create --cluster=ONE --node=NODE1 --address=10.77.0.1 --quorum=local; systemctl start clussvc")
    eventually(lambda: " Up" in machine.run(str(PROGRAMS / "cluster"), "node").stdout, "the node is up", timeout_s=60)
    sh("cluster group G /create; cluster res DB /create /group:G '/type:Generic Service' /priv ServiceName=db")
    sh("cluster res IP /create /group:G '/type:IP Address' /priv Address=10.77.0.9 SubnetMask=255.255.255.0")

    found = remedies()
    assert list(WARNINGS) == list(found)
    for remedy in found.values():
        sh(remedy.removeprefix("Run: "))
    assert remedies() == {}
