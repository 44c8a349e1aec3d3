"""The cluster service under a real systemd, with the unit file ``packaging/clussvc.service``."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.cluster.timing import LONG_LEASE
from tests.systemd.machine import MEMORY, MEMORY_HOG, Machine, read_if_exists

UNIT = "/etc/systemd/system/clussvc.service"
PROGRAMS = Path(sys.executable).parent


@pytest.fixture(scope="module")
def installed(machine: Machine) -> Machine:
    """A machine with the product's unit installed as in the quickstart."""
    machine.run("mkdir", "/opt/clussvc", check=True)
    machine.run("ln", "--symbolic", str(PROGRAMS.parent), "/opt/clussvc/current", check=True)
    machine.write(UNIT, (REPOSITORY / "packaging" / "clussvc.service").read_text())
    machine.run("systemctl", "daemon-reload", check=True)
    return machine


def test_systemd_accepts_the_unit_file(installed: Machine) -> None:
    """Only keys of newer systemd versions may be unknown. Defaults that would harm a cluster are overridden."""
    output = installed.run("systemd-analyze", "verify", UNIT)
    newer = ("RestartSteps", "RestartMaxDelaySec")
    assert [] == [line for line in output.stderr.splitlines() if not any(f"'{key}'" in line for key in newer)]
    wanted = {"OOMPolicy": "continue", "TasksMax": "infinity", "Delegate": "yes", "KillMode": "process"}
    assert wanted == installed.show("clussvc", *wanted)
    stop = installed.show("clussvc", "After", "TimeoutStopUSec")
    assert {"blk-availability.service", "multipathd.service", "dbus.service"} <= set(stop["After"].split())
    assert "infinity" == stop["TimeoutStopUSec"]


def test_systemd_keeps_restarting_after_repeated_start_failures(installed: Machine) -> None:
    """A full disk fails each start immediately. By default systemd gives up after five, but a later start may
    succeed.
    """
    starts, room = installed.directory / "starts", installed.directory / "room"
    program = f"sh -c 'echo >>{starts}; test -e {room} && exec sleep 1000'"
    delay = "RestartSec=10ms\nRestartMaxDelaySec=20ms"
    installed.write(f"{UNIT}.d/refusal.conf", f"[Service]\n{delay}\nExecStart=\nExecStart={program}\n")
    installed.run("systemctl", "daemon-reload", check=True)
    try:
        installed.run("systemctl", "start", "clussvc")
        eventually(lambda: starts.exists() and len(starts.read_text()) > 7, "systemd keeps retrying")
        room.touch()
        eventually(lambda: installed.show("clussvc", "SubState")["SubState"] == "running", "the service runs")
    finally:
        installed.run("systemctl", "stop", "clussvc")
        Path(f"/proc/{installed.pid}/root{UNIT}.d/refusal.conf").unlink()
        installed.run("systemctl", "daemon-reload", check=True)


@pytest.fixture
def node(installed: Machine) -> Machine:
    """A one-node cluster with a group: a unit, and a slow-stopping application that depends on it."""
    directory = installed.directory
    log = directory / "data" / "service.log"
    stopped = f"echo the unit >>{directory}/diary; findmnt -rno TARGET -S test-share >{directory}/mounts"
    installed.install({"db.service": f"[Service]\nExecStart=sleep 1000\nExecStopPost=sh -c '{stopped}'\n"})
    installed.run("systemctl", "start", "remote-fs.target", check=True)
    for path, options in (("/run/local", "rw"), ("/run/remote", "_netdev")):
        installed.run("systemd-mount", "--type=tmpfs", f"--options={options}", "test-share", path, check=True)
    installed.run(
        str(PROGRAMS / "clussvc"), "create", "--cluster=ONE", "--node=NODE1", "--address=127.0.0.1", "--quorum=local",
        f"--data={directory}/data", check=True,
    )  # fmt: skip
    installed.run("systemctl", "start", "clussvc", check=True)
    eventually(lambda: log.exists() and "node.admitted" in log.read_text(), "the node is a member", timeout_s=60)
    application = f"{sys.executable} {MEMORY_HOG} {directory}/greed {directory}/diary"
    for args in (
        ("/prop", f"TimingProfile={LONG_LEASE}"),
        ("group", "G", "/create"),
        ("res", "DB", "/create", "/group:G", "/type:Generic Service", "/priv", "ServiceName=db"),
        ("res", "FRONT", "/create", "/group:G", "/type:Generic Application", "/priv", f"CommandLine={application}"),
        ("res", "FRONT", "/adddep:DB"),
        ("group", "G", "/online", "/wait:60"),
    ):
        completed = installed.run(str(PROGRAMS / "cluster"), *args)
        assert 0 == completed.returncode, f"{args}: {completed.stdout}{completed.stderr}"
    return installed


def applications(machine: Machine) -> list[int]:
    """Return the host process ids of the application."""
    return [
        pid for pid in machine.processes("clussvc") if str(MEMORY_HOG) in read_if_exists(Path(f"/proc/{pid}/cmdline"))
    ]


def test_an_oom_kill_is_contained_and_shutdown_follows_dependencies(node: Machine) -> None:
    """A resource killed for lack of memory is restarted, and nothing else is affected. At shutdown the cluster, not
    systemd, stops the resources in dependency order, while local and network file systems are still mounted.
    """
    before = [node.show(unit, "MainPID") for unit in ("clussvc", "db")]
    eventually(lambda: applications(node), "the application has moved from its monitor's unit to the service's")
    (pid,) = applications(node)
    if MEMORY.is_dir():
        with node.limit_memory(pid):
            (node.directory / "greed").touch()
            eventually(lambda: pid not in applications(node), "the kernel kills the application")
            (node.directory / "greed").unlink()
        eventually(lambda: applications(node), "the application is started again")
    assert before == [node.show(unit, "MainPID") for unit in ("clussvc", "db")]
    query = ("journalctl", "--identifier=ClusSvc", "EVENT_ID=1201", "EVENT_OBJECT=G")
    eventually(lambda: "Group G is online on NODE1" in node.run(*query).stdout, "the journal has its events")
    assert "clussvc create --cluster=ONE" in node.run("cat", "/var/log/clussvc-setup.log").stdout

    node.run("systemctl", "poweroff")
    eventually(node.ended, "the machine is off", timeout_s=60)
    assert ["the application", "the unit"] == (node.directory / "diary").read_text().splitlines()
    assert ["/run/local", "/run/remote"] == (node.directory / "mounts").read_text().split()
    assert "service.stopped" in (node.directory / "data" / "service.log").read_text()
