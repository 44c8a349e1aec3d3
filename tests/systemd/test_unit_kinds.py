"""Contract of every kind of unit under a real systemd: no work outlives its resource, or starts without it."""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass

import pytest

from clussvc.model.monitor_messages import (
    KILLED_KEY,
    BringOnline,
    OpenResource,
    TakeOffline,
    TerminateResource,
    WarningChanged,
)
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.types.service import systemctl
from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.adapters.resources.conftest import Driver
from tests.adapters.resources.suspending import BUDGET_MS, suspendable
from tests.systemd.machine import Machine, read_if_exists
from tests.systemd.test_generic_service import driver, service  # noqa: F401

# ruff: noqa: F811
pytestmark = [pytest.mark.suite("cluster"), pytest.mark.safety]

WORK = "[Service]\nExecStart=sleep 7777\n"
FORKS = "[Service]\nExecStart=sh -c 'sleep 7777 & exec sleep 1000'\n"
TIMER = "[Timer]\nOnActiveSec=1ms\nAccuracySec=1ms\n"
CONNECT = "perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new(shift)' "


@dataclass(frozen=True)
class Kind:
    """Unit files, of which the first is the resource, and the command that makes it begin its work."""

    units: dict[str, str]
    trigger: str = "true"

    @property
    def name(self) -> str:
        return next(iter(self.units)).replace("@", "@a\\x2db")


KINDS = [
    Kind({"plain.service": WORK + "Restart=always\n"}),
    Kind({"instance@.service": WORK}),
    Kind({"process.service": FORKS + "KillMode=process\n"}),
    Kind({"none.service": FORKS + "KillMode=none\n"}),
    Kind({"wants.service": "[Unit]\nWants=helper.service\n[Service]\nExecStart=sleep 1000\n", "helper.service": WORK}),
    Kind({"job.timer": TIMER, "job.service": WORK + "Type=oneshot\n"}),
    Kind({"spool.path": "[Path]\nPathExists=/run\n", "spool.service": WORK}),
    Kind({"one.socket": "[Socket]\nListenStream=/run/one\n", "one.service": WORK}, CONNECT + "/run/one"),
    Kind({"per.socket": "[Socket]\nListenStream=/run/per\nAccept=yes\n", "per@.service": WORK}, CONNECT + "/run/per"),
    Kind({"stack.target": "[Unit]\nWants=member.service host.service network.target\n", "member.service": WORK}),
    Kind(
        {
            "outer.target": "[Unit]\nRequires=inner.target\n",
            "inner.target": "[Unit]\nWants=deep.timer\n",
            "deep.timer": TIMER,
            "deep.service": WORK,
        }
    ),
    Kind({"run-work.mount": "[Mount]\nWhat=work7777\nWhere=/run/work\nType=tmpfs\n"}),
    Kind(
        {
            "needs.service": "[Unit]\nRequiresMountsFor=/run/needed\n" + WORK,
            "run-needed.mount": "[Unit]\nStartLimitBurst=99\n[Mount]\nWhat=work7777\nWhere=/run/needed\nType=tmpfs\n",
        }
    ),
    Kind({"part.slice": "[Slice]\n"}, "systemd-run --slice=part env sleep 7777"),
]
NOT_IN_A_CONTAINER = {".automount", ".swap", ".device"}
every_kind = pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)


def call_type(machine: Machine, call: str) -> str:
    imports = "from pathlib import Path; from clussvc.resources.types.service.generic_service import GenericService"
    result = machine.run(sys.executable, "-c", f"{imports}; print(GenericService.{call})")
    assert 0 == result.returncode, result.stderr
    return result.stdout


@pytest.fixture(scope="module", autouse=True)
def guarded(machine: Machine) -> None:
    """Install and guard all kinds, beside a service that belongs to the machine."""
    host = {"host.service": "[Service]\nExecStart=sleep 1000\n", "boot.target": "[Unit]\nWants=host.service\n"}
    machine.install(host | {name: text for kind in KINDS for name, text in kind.units.items()})
    machine.run("systemctl", "start", "boot.target", check=True)
    call_type(machine, f"guard_starts(Path('/node'), {[{'ServiceName': kind.name} for kind in KINDS]}, [])")


def works(machine: Machine) -> bool:
    """Return whether a worker process or the mount exists, without asking systemd."""
    return 0 == machine.run("sh", "-c", "pgrep -fx 'sleep 7777' || grep work7777 /proc/mounts").returncode


def test_every_kind_of_unit_is_covered() -> None:
    """A scope cannot be started by name."""
    covered = {f".{kind.name.rpartition('.')[2]}" for kind in KINDS}
    assert set(systemctl._SUFFIXES) == covered | NOT_IN_A_CONTAINER | {".scope"}


@every_kind
def test_no_work_outlives_the_resource(machine: Machine, driver: Driver, kind: Kind) -> None:
    resource = suspendable(service(kind.name, looks_alive_interval_ms=0, is_alive_interval_ms=0))
    for epoch, ending in enumerate(("stop", "terminate", "suspend", "clean"), 1):
        driver.renew_lease()
        report = driver.online(resource, epoch)
        assert ResourceState.ONLINE is report.state, report
        machine.run("sh", "-c", kind.trigger, check=True)
        eventually(lambda: works(machine), "the work begins")
        if ending == "suspend" and driver.suspend(resource, budget_ms=BUDGET_MS).suspended:
            for pid in machine.run("pgrep", "-fx", "sleep 7777", check=True).stdout.split():
                group = machine.run("cat", f"/proc/{pid}/cgroup").stdout.partition("0::/")[2].strip()
                assert "frozen 1" in read_if_exists(machine.cgroup / "payload" / group / "cgroup.events")
        if ending == "clean":
            (record,) = machine.directory.glob("run-*/state/*.json")
            call_type(machine, f"clean(__import__('json').loads({record.read_text()!r})['made'])")
        else:
            driver.send(
                (TakeOffline if ending == "stop" else TerminateResource)(resource=resource.resource, epoch=epoch)
            )
            assert "" == driver.wait_state(resource, ResourceState.OFFLINE).detail
        assert not works(machine), ending
        assert machine.processes("host")

        machine.run("systemctl", "start", kind.name, *kind.units.keys() & {"job.service", "member.service"}, check=True)
        assert "active" != machine.show(kind.name, "ActiveState")["ActiveState"], ending
        machine.run("systemctl", "stop", "helper", "run-needed.mount")  # A helper has no guard.
        assert not works(machine), ending


@pytest.mark.parametrize(
    "kind",
    [
        Kind({"limited.socket": "[Socket]\nListenStream=/run/limited\n"}, CONNECT + "/run/limited"),
        Kind({"watched.path": "[Path]\nPathExists=/run\n"}),
    ],
    ids=lambda kind: kind.name,
)
def test_a_kill_does_not_use_up_the_start_limit(machine: Machine, driver: Driver, kind: Kind) -> None:
    """Until the trigger is stopped, systemd starts the killed service again."""
    activated = kind.name.partition(".")[0] + ".service"
    machine.install(kind.units | {activated: "[Unit]\nStartLimitIntervalSec=1h\nStartLimitBurst=1\n" + WORK})
    resource = service(kind.name, looks_alive_interval_ms=0, is_alive_interval_ms=0)
    for epoch in (1, 2):
        assert ResourceState.ONLINE is driver.online(resource, epoch).state
        machine.run("sh", "-c", kind.trigger, check=True)
        eventually(lambda: works(machine), "the work begins")
        driver.send(TerminateResource(resource=resource.resource, epoch=epoch))
        driver.wait_state(resource, ResourceState.OFFLINE)


@pytest.mark.parametrize("mode", ["control-group", "none"])
def test_a_kill_in_a_planned_stop_is_reported(machine: Machine, driver: Driver, mode: str) -> None:
    ignores = "[Service]\nExecStart=env --ignore-signal=TERM sleep 7777\n"
    machine.install({"deaf.service": f"{ignores}TimeoutStopSec=1\nKillMode={mode}\n"})
    deaf = service("deaf")
    assert ResourceState.ONLINE is driver.online(deaf).state
    eventually(lambda: works(machine), "it ignores SIGTERM")
    driver.send(TakeOffline(resource=deaf.resource, epoch=1, reason=StateChangeReason.MOVE))
    assert "TimeoutStopSec" in driver.wait(WarningChanged, lambda report: report.key == KILLED_KEY).text
    assert not works(machine)


def test_a_unit_that_is_still_starting_stops_cleanly(machine: Machine, driver: Driver) -> None:
    machine.write("/run/loading", "trap 'sleep 3; touch /run/saved; exit' TERM; sleep 7777 & wait\n")
    machine.install({"loading.service": "[Service]\nType=notify\nKillMode=mixed\nExecStart=sh /run/loading\n"})
    loading = service("loading")
    driver.send(OpenResource(spec=loading))
    driver.send(BringOnline(resource=loading.resource, epoch=1))
    eventually(lambda: works(machine), "it is loading")
    driver.send(TakeOffline(resource=loading.resource, epoch=1, reason=StateChangeReason.MOVE))
    driver.wait_state(loading, ResourceState.OFFLINE)
    machine.run("test", "-e", "/run/saved", check=True)
    assert not works(machine)
    assert KILLED_KEY not in [report.key for report in driver.received(WarningChanged)]


def test_a_job_that_two_resources_activate_runs_with_either(machine: Machine, driver: Driver) -> None:
    machine.install({"both.service": WORK, "both.timer": TIMER, "both.path": "[Path]\nPathExists=/run\n"})
    call_type(machine, "guard_starts(Path('/b'), [{'ServiceName': 'both.timer'}, {'ServiceName': 'both.path'}], [])")
    machine.run("systemctl", "start", "both", check=True)
    assert not machine.processes("both")
    assert ResourceState.ONLINE is driver.online(service("both.timer")).state
    eventually(lambda: works(machine), "the job runs")


def test_the_unit_file_alone_ends_every_kind_when_the_service_is_killed(machine: Machine, driver: Driver) -> None:
    """``clussvc release`` may take longer than a failover, so it never finishes here."""
    unit = (REPOSITORY / "packaging/clussvc.service").read_text()
    machine.install({"clussvc.service": re.sub(r"/opt/clussvc/current/bin/clussvc \w+", "sleep 1000", unit)})
    machine.run("systemctl", "start", "clussvc", check=True)
    for kind in KINDS:
        driver.renew_lease()
        unwatched = service(kind.name, looks_alive_interval_ms=0, is_alive_interval_ms=0)
        assert ResourceState.ONLINE is driver.online(unwatched).state
        machine.run("sh", "-c", kind.trigger, check=True)
    driver.renew_lease()
    machine.run("sh", "-c", "systemctl kill --signal=KILL clussvc; systemctl stop --no-block clussvc")
    names = [kind.name for kind in KINDS]
    eventually(lambda: machine.run("systemctl", "is-active", *names).returncode and not works(machine), "all has ended")
    assert machine.processes("host")
    machine.run("sh", "-c", "systemctl kill --signal=KILL clussvc; systemctl stop clussvc")


def test_a_later_alias_neither_starts_nor_stops_the_unit_of_another_resource(machine: Machine, driver: Driver) -> None:
    machine.run("sh", "-ec", "ln -s plain.service /run/systemd/system/alias.service; systemctl daemon-reload")
    alias = service("alias")
    assert "alias of plain.service" in driver.online(alias).detail
    assert ResourceState.ONLINE is driver.online(service("plain")).state
    driver.send(TerminateResource(resource=alias.resource, epoch=1))
    driver.wait_state(alias, ResourceState.OFFLINE)
    assert works(machine)


def test_a_target_claims_its_members_and_reports_absent_ones(machine: Machine, driver: Driver) -> None:
    machine.run("systemctl", "mask", "--runtime", "hidden", check=True)
    machine.install({"rival.target": "[Unit]\nWants=member.service plain.service host.service hidden.service\n"})
    claims = call_type(machine, "claims({'ServiceName': 'rival.target'})")
    assert ["rival.target", "member.service", "plain.service"] == re.findall(r"unit:([\w.]+)", claims)
    assert "member.service" in call_type(machine, "claims({'ServiceName': 'stack.target'})")
    machine.install({"hollow.target": "[Unit]\nWants=hidden.service\n"})
    assert "hidden.service is masked" in driver.online(service("hollow.target")).detail
    assert ResourceState.ONLINE is driver.online(service("rival.target")).state
    (warning,) = (report for report in driver.reports if isinstance(report, WarningChanged))
    assert "runs without hidden.service (masked), plain.service" in warning.text


def test_a_reverted_override_is_restored(machine: Machine, driver: Driver) -> None:
    machine.install({"web.service": WORK + "Restart=always\n"})
    assert ResourceState.ONLINE is driver.online(service("web", looks_alive_interval_ms=100)).state
    machine.run("systemctl", "revert", "web", check=True)
    eventually(lambda: machine.show("web", "Restart")["Restart"] == "no", "the override is loaded again")


def test_a_busy_mount_is_named_while_its_stop_waits(machine: Machine, driver: Driver) -> None:
    mount = service("run-work.mount")
    assert ResourceState.ONLINE is driver.online(mount).state
    with open(f"/proc/{machine.pid}/root/run/work/file", "w"):
        driver.send(TakeOffline(resource=mount.resource, epoch=1, reason=StateChangeReason.MOVE))
        assert "run-work.mount cannot be unmounted" in driver.wait(WarningChanged, lambda report: report.text).text
    assert "" == driver.wait_state(mount, ResourceState.OFFLINE).detail


@pytest.mark.parametrize("source", ["What=busy\nType=tmpfs", "What=/run/source\nType=none\nOptions=bind"])
def test_a_termination_kills_the_users_of_a_mount_and_no_others(machine: Machine, driver: Driver, source: str) -> None:
    machine.install({"run-busy.mount": f"[Mount]\nWhere=/run/busy\n{source}\n"})
    machine.run("mkdir", "-p", "/run/source", check=True)
    mount = service("run-busy.mount")
    assert ResourceState.ONLINE is driver.online(mount).state
    for name in ("busy", "source"):
        program = f"[Service]\nType=exec\nExecStart=env --chdir=/run/{name} sleep 1000\n"
        machine.install({f"in{name}.service": program})
        machine.run("systemctl", "start", f"in{name}", check=True)
    driver.send(TerminateResource(resource=mount.resource, epoch=1))
    assert "" == driver.wait_state(mount, ResourceState.OFFLINE).detail
    assert "/run/busy" not in machine.run("cat", "/proc/mounts").stdout
    assert machine.processes("insource") and not machine.processes("inbusy")
