"""A replica and its Leadership in a real monitor. When the Leadership is offline, the replica is no longer primary."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
from contextlib import ExitStack
from dataclasses import replace

import pytest

from clussvc.model.monitor_messages import (
    BringOnline,
    OpenResource,
    ReplicaStatusReported,
    ResourceReported,
    SyncSetAnswered,
    SyncSetRequested,
    TakeOffline,
    TerminateResource,
    WarningChanged,
)
from clussvc.model.resources.replicas import Primary
from clussvc.model.states import ResourceState, StateChangeReason
from tests.adapters.resources.conftest import SLOWNESS, Driver, alive, read_pid, spec, wait_until

ONLINE, OFFLINE, FAILED = ResourceState.ONLINE, ResourceState.OFFLINE, ResourceState.FAILED
LEAD = spec("lead", "Leadership", group="lead", Of="Copy", CopyTimeout=1, pending_timeout_ms=30_000 * SLOWNESS)
SCRIPT = """
import time
from pathlib import Path
from clussvc.plugin.takeover import Backlog
here = Path(__file__).parent

def note(what):
    (here / "role").write_text(what)
    time.sleep(1.5 if what == "leads" and (here / "slow").exists() else 0)
    return not (here / "refuses").exists()

def online(resource):
    (here / "pid").write_text(str(resource.start_process(["sleep", "1000"]).pid))
    note("copy")

def promote(resource): return note("leads")
def demote(resource): return note("copy")
def follow(resource, leader): return note(f"follows {leader.node} at {leader.address}")
def replay_backlog(resource): return Backlog(size_bytes=7, activity="3 rows") if (here / "behind").exists() else None
def data_directory(values): return here / "data"
def fitness(resource): return 1 << 70
looks_alive = is_alive = lambda resource: True
"""


def as_copy(made):
    return replace(made, base_name="copy", instance=1, copies=2, node_name="NODE1")


@pytest.fixture
def copy(driver, tmp_path):
    (tmp_path / "copy.py").write_text(SCRIPT)
    made = as_copy(spec("copy#1", "Generic Script", ScriptFilepath=str(tmp_path / "copy.py")))
    assert driver.online(made).state is ONLINE
    return made


def lead(driver):
    driver.send(OpenResource(spec=LEAD))
    driver.send(BringOnline(resource=LEAD.resource, epoch=1))
    driver.send(SyncSetAnswered(resource=LEAD.resource, ticket=driver.wait(SyncSetRequested).ticket, term=1))
    report = driver.wait_state(LEAD, ONLINE, FAILED)
    assert report.state is ONLINE, report.detail


def end(driver, how):
    driver.send(how(resource=LEAD.resource, epoch=1))
    report = driver.wait_state(LEAD, OFFLINE)
    return report.detail


def test_a_replica_is_promoted_and_demoted_and_follows_a_new_primary(driver, copy, tmp_path):
    role = tmp_path / "role"
    assert [each.fitness for each in driver.wait(ReplicaStatusReported).standings] == [2**63 - 1]
    lead(driver)
    assert role.read_text() == "leads"
    assert end(driver, TakeOffline) == ""
    assert role.read_text() == "copy" and alive(read_pid(tmp_path / "pid"))

    driver.send(OpenResource(spec=replace(copy, leader=Primary(node="NODE2", address="192.0.2.2", term=2))))
    wait_until(lambda: role.read_text() == "follows NODE2 at 192.0.2.2")


def test_a_planned_stop_lets_a_promotion_finish_and_then_demotes(driver, copy, tmp_path):
    (tmp_path / "slow").touch()
    driver.send(OpenResource(spec=LEAD))
    driver.send(BringOnline(resource=LEAD.resource, epoch=1))
    driver.send(SyncSetAnswered(resource=LEAD.resource, ticket=driver.wait(SyncSetRequested).ticket, term=1))
    wait_until(lambda: (tmp_path / "role").read_text() == "leads")
    driver.send(TakeOffline(resource=LEAD.resource, epoch=1, reason=StateChangeReason.ADMINISTRATOR))
    driver.wait_state(LEAD, OFFLINE)
    assert (tmp_path / "role").read_text() == "copy" and alive(read_pid(tmp_path / "pid"))


@pytest.mark.parametrize("how", [TerminateResource, TakeOffline])
def test_the_wait_for_the_replay_is_shown_and_can_be_left_without_a_trace(driver, copy, tmp_path, how):
    (tmp_path / "behind").touch()
    driver.send(OpenResource(spec=LEAD))
    driver.send(BringOnline(resource=LEAD.resource, epoch=1))
    driver.wait(ResourceReported, lambda report: report.detail.endswith("to apply 7 bytes of its log (3 rows)"))
    driver.send(how(resource=LEAD.resource, epoch=1, reason=StateChangeReason.MOVE))
    driver.wait_state(LEAD, OFFLINE)

    assert [] == driver.received(SyncSetRequested)
    assert (tmp_path / "role").read_text() == "copy" and alive(read_pid(tmp_path / "pid"))
    (tmp_path / "behind").unlink()
    lead(driver)


def test_kept_data_that_accumulate_cause_a_warning(driver, copy, tmp_path):
    for label in "abc":
        (tmp_path / f"data.kept-{label}").mkdir()
    assert "3 sets of kept data" in driver.wait(WarningChanged, lambda warning: warning.key == "kept-data").text


def test_a_resource_does_not_start_without_its_required_mounts(driver, tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT)
    script = spec("script#1", "Generic Script", ScriptFilepath=str(tmp_path / "script.py"))
    driver.send(
        OpenResource(
            spec=replace(
                script,
                instance=1,
                required_mounts=(
                    "/proc",
                    str(tmp_path),
                ),
            )
        )
    )
    driver.send(BringOnline(resource=script.resource, epoch=1))
    driver.wait(ResourceReported, lambda report: f"because {tmp_path} is not mounted" in report.detail)
    assert not (tmp_path / "pid").exists()

    driver.send(OpenResource(spec=replace(script, instance=1, required_mounts=("/proc/",))))
    driver.wait_state(script, ONLINE)


@pytest.mark.parametrize("how", [TerminateResource, TakeOffline])
def test_a_replica_that_is_not_demoted_is_terminated(driver, copy, tmp_path, how):
    lead(driver)
    (tmp_path / "refuses").touch()
    end(driver, how)
    assert not alive(read_pid(tmp_path / "pid"))
    assert any(getattr(each, "state", None) is FAILED and each.resource == copy.resource for each in driver.reports)


def test_leadership_fails_with_its_replica_and_spares_the_restarted_one(driver, copy, tmp_path):
    lead(driver)
    os.kill(read_pid(tmp_path / "pid"), signal.SIGKILL)
    assert "has failed or was stopped" in driver.wait_state(LEAD, FAILED).detail
    assert driver.online(copy).state is ONLINE
    end(driver, TerminateResource)
    assert alive(read_pid(tmp_path / "pid"))


def test_a_missing_replica_or_leadership_is_reported(driver):
    assert "no replica of 'Copy' is online on this node" in driver.online(LEAD).detail
    if os.path.exists("/usr/lib/ocf/resource.d/heartbeat/Stateful"):
        assert "type Leadership" in driver.online(spec("alone", "OCF Agent", Agent="Stateful")).detail


@pytest.mark.skipif(
    not os.environ.get("CLUSSVC_EMULATED") or not shutil.which("drbdadm"),
    reason="needs the DRBD of script/test-kernels",
)
def test_drbd_keeps_synced_writes_across_promotions(tmp_path):
    """Both DRBD peers are in one kernel, each with a monitor. Only the primary can be opened."""

    def must(*words):
        return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()

    def opened(minor):
        return open(os.open(f"/dev/drbd{minor}", os.O_RDWR | os.O_SYNC), "rb+", buffering=0)

    must("modprobe", "drbd")
    with ExitStack() as stack:
        drivers = []
        for minor in (0, 1):
            must("truncate", "-s", "16M", tmp_path / f"disk{minor}")
            disk, file = must("losetup", "-f", "--show", tmp_path / f"disk{minor}"), tmp_path / f"{minor}.conf"
            file.write_text(
                f"global {{ usage-count no; }} resource r{minor} {{ device minor {minor}; disk {disk};"
                f" meta-disk internal; on {socket.gethostname()} {{ address 127.0.0.1:{7788 + minor}; }}"
                f" on other {{ address 127.0.0.1:{7789 - minor}; }} }}\n"
            )
            must("drbdadm", "-c", file, "create-md", "--force", f"r{minor}")
            drivers.append(Driver(tmp_path / f"run{minor}").start())
            stack.callback(drivers[-1].stop)
            slow = {"pending_timeout_ms": 300_000, "looks_alive_interval_ms": 60_000, "is_alive_interval_ms": 60_000}
            made = spec(
                "copy#1", "OCF Agent", Agent="linbit/drbd", drbd_resource=f"r{minor}", drbdconf=str(file), **slow
            )
            report = drivers[-1].online(as_copy(made))
            assert report.state is ONLINE, report.detail
        must("drbdsetup", "wait-connect", "1")
        must("drbdsetup", "new-current-uuid", "1", "--clear-bitmap")

        def leads(minor, finds, writes):
            lead(drivers[minor])
            with pytest.raises(OSError):
                opened(1 - minor)
            with opened(minor) as device:
                assert device.read(6) == finds
                os.pwrite(device.fileno(), writes, 0)

        leads(0, bytes(6), b"first!")
        assert end(drivers[0], TakeOffline) == ""
        leads(1, b"first!", b"second")
        must("drbdsetup", "down", "r1")
        leads(0, b"second", b"third!")


def test_a_replica_that_waits_for_data_does_not_go_on_without_a_mount_that_is_added(driver, tmp_path):
    waits = "def online(resource): note('waits'); resource.wait_until(lambda: False, limit_ms=600_000)"
    (tmp_path / "copy.py").write_text(SCRIPT + waits)
    replica = as_copy(spec("copy#1", "Generic Script", ScriptFilepath=str(tmp_path / "copy.py")))
    driver.send(OpenResource(spec=replica))
    driver.send(BringOnline(resource=replica.resource, epoch=1))
    wait_until((tmp_path / "role").exists, "the replica waits")

    driver.send(OpenResource(spec=replace(replica, required_mounts=(str(tmp_path),))))

    assert "is not mounted" in driver.wait_state(replica, FAILED).detail
    driver.send(TerminateResource(resource=replica.resource, epoch=1))
    driver.wait_state(replica, OFFLINE)
    driver.send(BringOnline(resource=replica.resource, epoch=1))
    driver.wait(ResourceReported, lambda report: f"because {tmp_path} is not mounted" in report.detail)
