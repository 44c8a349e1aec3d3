"""Three nodes with real systemd and the packaged unit: everyday administration never runs a service twice."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.systemd.machine import missing
from tests.systemd.packages.network import Host, three_machines

pytestmark = [pytest.mark.suite("cluster"), pytest.mark.safety]

SLEEP = "[Service]\nExecStart=sleep 1000\n"
UNITS = {
    **dict.fromkeys(("db.service", "job.service", "member.service", "packaged.service"), SLEEP),
    "report.service": "[Unit]\nWants=db.service\n[Service]\nType=oneshot\nExecStart=true\n",
    "job.timer": "[Timer]\nOnActiveSec=1ms\nAccuracySec=1ms\n",
    "stack.target": "[Unit]\nWants=member.service\n",
    "run-work.mount": "[Mount]\nWhat=work\nWhere=/run/work\nType=tmpfs\n",
    "late.service": "[Unit]\nAfter=multi-user.target\n" + SLEEP,
    "between.target": "[Unit]\nAfter=clussvc.service\n",
    "later.service": "[Unit]\nWants=between.target\nAfter=between.target\n" + SLEEP,
}


def wait(condition: Callable[[], object], what: str) -> None:
    eventually(condition, what, timeout_s=120)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Host]]:
    if why := missing():
        pytest.skip(why)
    directory = tmp_path_factory.mktemp("hosts")
    with three_machines(directory, Path("/"), directory) as network:
        hosts = list(network.hosts.values())
        for number, host in enumerate(hosts, 1):
            host.sh(f"mkdir /opt/clussvc; ln -s {sys.prefix} /opt/clussvc/current")
            host.sh("ln -sf /opt/clussvc/current/bin/clus* /usr/bin/")
            host.write("/etc/systemd/system/clussvc.service", (REPOSITORY / "packaging/clussvc.service").read_text())
            host.install(UNITS)
            if number == 1:
                host.sh("clussvc create --cluster=C --address=192.0.2.1 --quorum=majority --profile=vm")
            else:
                token = re.findall(r"clj1-\S+", hosts[0].sh(f"cluster /addnodes:node{number}"))[0]
                host.sh(f"clussvc join {token} --address=192.0.2.{number}")
            host.sh("systemctl enable --now clussvc")
            wait_up(hosts[0], number)
        yield hosts


def wait_up(host: Host, count: int = 3) -> None:
    wait(lambda: len(re.findall(r"\bUp\b", host.run("/usr/bin/cluster", "node").stdout)) == count, "the nodes are up")


def start(host: Host, group: str, unit: str) -> None:
    host.sh(f"cluster group create {group} --template systemd-unit unit={unit}")
    host.sh(f"cluster group start {group} --on $(hostname) --wait")


def guards(host: Host) -> str:
    return host.sh("find /etc/systemd/system -name 'zz-guard-*'")


def history(host: Host) -> str:
    return host.sh("cluster --output json events")


def test_a_unit_starts_on_a_non_owner_only_on_purpose_and_is_then_reported(nodes: list[Host]) -> None:
    owner, other, _ = nodes
    start(owner, "DB", "db")
    wait(lambda: "db.service" in guards(other), "the unit is guarded")
    assert "db.service is wanted by report.service" in owner.sh("cluster validate DB || true")
    other.sh("systemctl start report db")
    assert not other.processes("db")

    other.sh("install -D /dev/null /run/systemd/system/db.service.d/zz-clussvc-manual; systemctl start db")
    wait(lambda: "also runs on node2" in owner.sh("cluster status || true"), "the status names the copy")
    assert "resource.second_copy" in history(owner)
    other.sh("systemctl stop db; rm /run/systemd/system/db.service.d/zz-clussvc-manual")

    owner.sh("cluster group delete DB --force")
    wait(lambda: "db.service" not in guards(other), "the guard is removed")
    wait(lambda: other.sh("systemctl start db") is not None and other.processes("db"), "the unit can be started")


def test_a_package_upgrade_is_not_a_failure(nodes: list[Host]) -> None:
    owner = nodes[0]
    control = "Package: packaged\nVersion: 1\nArchitecture: all\nMaintainer: a <a@example.com>\nDescription: a\n"
    owner.write("/root/p/DEBIAN/control", control)
    owner.write("/root/p/DEBIAN/preinst", "#!/bin/sh\nsystemctl stop packaged\n", mode=0o755)
    start(owner, "PACKAGED", "packaged")
    owner.sh("dpkg-deb --build p p.deb; dpkg --unpack p.deb")
    wait(lambda: "package upgrade" in owner.sh("cluster status || true"), "the status names the upgrade")
    assert not owner.processes("packaged")
    owner.sh("dpkg --configure packaged")
    wait(lambda: "package upgrade" not in owner.sh("cluster status || true"), "the upgrade is over")
    assert owner.processes("packaged")
    owner.sh("dpkg --install p.deb")
    wait(lambda: owner.processes("packaged"), "it is started after an upgrade between two health checks")
    assert "resource.failed" not in history(owner)


def test_nothing_outlives_an_isolation_or_a_service_that_is_killed_as_a_whole(nodes: list[Host]) -> None:
    *others, owner = nodes
    start(owner, "JOB", "job.timer")
    wait(lambda: owner.processes("job"), "the job runs")
    owner.sh("ip link set eth0 down")
    wait(lambda: any(host.processes("job") for host in others), "the job runs elsewhere")
    assert not owner.processes("job")
    owner.sh("ip link set eth0 up")
    wait_up(owner)

    start(owner, "STACK", "stack.target address=192.0.2.60/24")
    start(owner, "MOUNT", "run-work.mount")
    owner.sh("systemd-run env --chdir=/run/work sleep 1000")
    owner.sh("cluster group move JOB node3 --wait")
    owner.sh("cluster res D /create /group:MOUNT /type:'OCF Agent' /priv Agent=ocf:heartbeat:Dummy state=/run/dummy")
    owner.sh("cluster res D /online /wait:60; test -e /run/dummy")
    owner.sh("for signal in STOP KILL; do systemctl kill -s $signal monitors-clussvc clussvc || true; done")
    owner.sh("systemctl stop clussvc")
    assert not owner.processes("member") and not owner.processes("job")
    owner.sh("test ! -e /run/dummy")
    assert not owner.processes("monitors-clussvc")
    journal = "\n".join(owner.journal("--unit=job.timer", "--unit=member"))
    assert journal.rindex("Stopped job.timer") < journal.index("on client request"), "the unit's commands came first"
    assert "192.0.2.60" not in owner.sh("ip address") and "/run/work" not in owner.sh("cat /proc/mounts")
    owner.sh("systemctl start clussvc")
    wait_up(owner)


def test_the_monitors_survive_a_kill_of_the_unit_and_release_before_the_failover(nodes: list[Host]) -> None:
    """``clussvc release`` may take longer than a failover, so it never finishes here."""
    *others, owner = nodes
    drop_in = "/run/systemd/system/clussvc.service.d/slow.conf"
    owner.write(drop_in, "[Service]\nExecStopPost=\nExecStopPost=sleep 1000\n")
    for host in nodes:
        host.install({"run-busy.mount": "[Mount]\nWhat=busy\nWhere=/run/busy\nType=tmpfs\n"})
    start(owner, "BUSY", "run-busy.mount address=192.0.2.61/24")
    owner.sh("systemd-run env --chdir=/run/busy sleep 1000")
    owner.sh("cluster res E /create /group:BUSY /type:'OCF Agent' /priv Agent=ocf:heartbeat:Dummy state=/run/agent")
    owner.sh("cluster res E /online /wait:60")
    held = "(ls /run/agent; ip address; cat /proc/mounts) 2>&- | grep -oE '/run/agent|192.0.2.61|/run/busy' || true"
    assert len(owner.sh(held).split()) == 3

    owner.sh("systemctl kill -s KILL clussvc || true; systemctl stop --no-block clussvc")
    wait(lambda: any(host.sh(held) for host in others), "the group starts elsewhere")
    assert not owner.sh(held)

    owner.sh(f"systemctl kill -s KILL clussvc || true; systemctl stop clussvc; rm {drop_in}")
    owner.sh("systemctl daemon-reload; systemctl start clussvc")
    wait_up(owner)
    assert len(owner.processes("monitors-clussvc")) > 1


def test_a_unit_that_never_finishes_its_start_is_stopped_cleanly(nodes: list[Host]) -> None:
    for host in nodes:
        host.write("/run/load", "trap 'sleep 3; touch /run/saved; exit' TERM; touch /run/loading; sleep 1000 & wait\n")
        host.install({"load.service": "[Service]\nType=notify\nKillMode=mixed\nExecStart=sh /run/load\n"})

    def having(path: str) -> list[Host]:
        return [host for host in nodes if not host.run("test", "-e", path).returncode]

    nodes[0].sh("cluster group create LOAD --template systemd-unit unit=load")
    nodes[0].sh("cluster group LOAD /online /wait:0 || true")
    for command in (
        "cluster group stop LOAD --force --wait && (cluster group LOAD /online /wait:0 || true)",
        "cluster group LOAD /move /wait:0 || true",
        "systemctl stop clussvc; systemctl start clussvc",
        "cluster group delete LOAD --force",
    ):
        wait(lambda: having("/run/loading"), "the unit is starting")
        (owner,) = having("/run/loading")
        owner.sh(f"rm /run/loading; {command}")
        wait(lambda: having("/run/saved"), f"it has saved its data after: {command}")
        owner.sh("rm /run/saved")
        wait_up(owner)
    assert "resource.killed" not in history(owner)


def test_a_shutdown_hands_over_units_of_any_order(nodes: list[Host]) -> None:
    *others, owner = nodes
    owner.sh("systemctl start multi-user.target")
    start(owner, "LATE", "late")
    start(owner, "LATER", "later")
    assert "clussvc.service" in owner.show("late", "Before")["Before"]
    assert "clussvc.service" not in owner.show("later", "Before")["Before"]
    report = " ".join(owner.sh("cluster validate LATER || true").split())
    assert "later.service is ordered after clussvc.service through between.target" in report

    owner.run("systemctl", "poweroff")
    wait(owner.ended, "the machine is off")
    wait(lambda: all(any(host.processes(unit) for host in others) for unit in ("late", "later")), "both have moved")
    assert "resource.failed" not in history(others[0])
    assert "handed its groups over" in history(others[0])


def test_two_groups_cannot_share_a_unit_through_a_target_or_a_later_alias(nodes: list[Host]) -> None:
    first, second, _ = nodes
    for host in (first, second):
        wants = "[Unit]\nWants=inner.service ghost.service\n"
        host.install({"inner.service": SLEEP, "real.service": SLEEP, "a.target": wants, "b.target": wants})
    start(first, "REAL", "real")
    start(first, "A", "a.target")
    wait(lambda: "runs without ghost.service" in first.sh("cluster status || true"), "the status names the member")
    wait(lambda: "inner.service" in guards(first) and "real.service" in guards(second), "the units are guarded")
    create = "cluster group create B --template systemd-unit unit="
    for unit in ("inner", "b.target"):
        assert "cannot use the unit inner.service" in first.sh(create + unit, fails=True)

    first.sh(f"{create}alias; cluster group start B --timeout 10 || true")
    before = first.processes("real")
    for host in (first, second):
        host.sh("ln -s real.service /run/systemd/system/alias.service; systemctl daemon-reload")
    first.sh("cluster group start B --on node2 --timeout 10", fails=True)
    assert (before, []) == (first.processes("real"), second.processes("real"))


def test_a_cleanup_and_an_uninstall_remove_the_guards(nodes: list[Host]) -> None:
    first, second, _ = nodes
    assert guards(first) and guards(second)
    second.sh("systemctl stop clussvc; clussvc forcecleanup")
    first.install({"clussvc-witness.service": SLEEP})
    first.sh(f"sh {REPOSITORY}/packaging/debian/prerm remove")
    assert not guards(first) and not guards(second)
