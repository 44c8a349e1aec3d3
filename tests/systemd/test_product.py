"""The cluster service as a unit of a real systemd, from ``packaging/clussvc.service``."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from laboratory.lab import REPOSITORY, eventually
from tests.systemd.machine import GREEDY, MEMORY, Machine, unless_gone

UNIT = "/etc/systemd/system/clussvc.service"
PROGRAMS = Path(sys.executable).parent


@pytest.fixture(scope="module")
def installed(machine: Machine) -> Machine:
    """A machine with the unit of the product, where the quickstart puts it."""
    machine.run("ln", "--symbolic", str(PROGRAMS.parent), "/opt/clussvc", check=True)
    machine.write(UNIT, (REPOSITORY / "packaging" / "clussvc.service").read_text())
    machine.run("systemctl", "daemon-reload", check=True)
    return machine


def test_the_unit_file_is_understood(installed: Machine) -> None:
    """But for what only newer versions of systemd know. What would hurt a cluster by default is not left to default."""
    said = installed.run("systemd-analyze", "verify", UNIT)
    newer = ("RestartSteps", "RestartMaxDelaySec")
    assert [] == [line for line in said.stderr.splitlines() if not any(f"'{key}'" in line for key in newer)]
    wanted = {"OOMPolicy": "continue", "TasksMax": "infinity", "Delegate": "yes", "KillMode": "process"}
    assert wanted == installed.show("clussvc", *wanted)


def test_a_passing_refusal_is_not_final(installed: Machine) -> None:
    """A full disk ends each start at once. systemd would give up after five; the sixth may be the one that succeeds."""
    starts, room = installed.folder / "starts", installed.folder / "room"
    program = f"sh -c 'echo >>{starts}; test -e {room} && exec sleep 1000'"
    installed.write(f"{UNIT}.d/refusal.conf", f"[Service]\nRestartSec=10ms\nExecStart=\nExecStart={program}\n")
    installed.run("systemctl", "daemon-reload", check=True)
    try:
        installed.run("systemctl", "start", "clussvc")
        eventually(lambda: starts.exists() and len(starts.read_text()) > 7, "systemd goes on trying")
        room.touch()
        eventually(lambda: installed.show("clussvc", "SubState")["SubState"] == "running", "it runs at last")
    finally:
        installed.run("systemctl", "stop", "clussvc")
        Path(f"/proc/{installed.pid}/root{UNIT}.d/refusal.conf").unlink()
        installed.run("systemctl", "daemon-reload", check=True)


@pytest.fixture
def node(installed: Machine) -> Machine:
    """A cluster of one, with a group: a unit, and an application that depends on it and needs a while to stop."""
    folder = installed.folder
    log = folder / "data" / "service.log"
    installed.install(
        {"db.service": f"[Service]\nExecStart=sleep 1000\nExecStopPost=sh -c 'echo the unit >>{folder}/diary'\n"}
    )
    installed.run(
        str(PROGRAMS / "clussvc"), "create", "--cluster=ONE", "--node=NODE1", "--address=127.0.0.1", "--quorum=local",
        f"--data={folder}/data", check=True,
    )  # fmt: skip
    installed.run("systemctl", "start", "clussvc", check=True)
    eventually(lambda: log.exists() and "node.admitted" in log.read_text(), "the node is a member", timeout_s=60)
    application = f"{sys.executable} {GREEDY} {folder}/greed {folder}/diary"
    for words in (
        ("group", "G", "/create"),
        ("res", "DB", "/create", "/group:G", "/type:Generic Service", "/priv", "ServiceName=db"),
        ("res", "FRONT", "/create", "/group:G", "/type:Generic Application", "/priv", f"CommandLine={application}"),
        ("res", "FRONT", "/adddep:DB"),
        ("group", "G", "/online", "/wait:60"),
    ):
        done = installed.run(str(PROGRAMS / "cluster"), *words)
        assert 0 == done.returncode, f"{words}: {done.stdout}{done.stderr}"
    return installed


def applications(machine: Machine) -> list[int]:
    """The processes of the application, by their numbers outside."""
    return [pid for pid in machine.processes("clussvc") if str(GREEDY) in unless_gone(Path(f"/proc/{pid}/cmdline"))]


def test_memory_and_shutdown(node: Machine) -> None:
    """What the kernel kills for lack of memory is started again, and nobody else is harmed. At a shutdown the cluster
    stops what it has, in its order, and not systemd beside it."""
    before = [node.show(unit, "MainPID") for unit in ("clussvc", "db")]
    (pid,) = applications(node)
    if MEMORY.is_dir():
        with node.little_memory(pid):
            (node.folder / "greed").touch()
            eventually(lambda: pid not in applications(node), "the kernel ends the application")
            (node.folder / "greed").unlink()
        eventually(lambda: applications(node), "the application is started again")
    assert before == [node.show(unit, "MainPID") for unit in ("clussvc", "db")]
    told = ("journalctl", "--identifier=ClusSvc", "EVENT_ID=1201", "EVENT_OBJECT=G")
    eventually(lambda: "Group G is online on NODE1" in node.run(*told).stdout, "the journal has its events")
    assert "clussvc create --cluster=ONE" in node.run("cat", "/var/log/clussvc-setup.log").stdout

    node.run("systemctl", "poweroff")
    eventually(node.ended, "the machine is off", timeout_s=60)
    assert ["the application", "the unit"] == (node.folder / "diary").read_text().splitlines()
    assert "service.stopped" in (node.folder / "data" / "service.log").read_text()
