"""Virtual Machine with the real QEMU in two monitors. The test plays the replicated log, and interrupts migrations."""

import contextlib
import os
import platform
import shutil
import signal
import socket
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    CloseResource,
    EverythingTerminated,
    LiveMigration,
    LogLevel,
    OpenResource,
    PropertyChanged,
    ResourceLogged,
    TakeOffline,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from clussvc.resources.types.vm.guest_probe import RESETS_MAX, ProbeAction, ProbeOutage, ResetWatch
from clussvc.resources.types.vm.qmp import qmp_command
from clussvc.resources.types.vm.virtual_machine import QEMU, VirtualMachine
from tests.adapters.resources.conftest import Driver, marked, spec
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.adapters.resources.types.conftest import refusal
from tests.lab.vm_guest import Guest
from tests.waiting import wait_until

needs_qemu = pytest.mark.skipif(
    platform.machine() != "x86_64" or not shutil.which(QEMU), reason="needs x86 and the package qemu-system-x86"
)
pytestmark = needs_qemu
LEAVES, COMES = LiveMigration(epoch=2), LiveMigration(epoch=2, address="127.0.0.1")
COLD = ["booted", "shut down", "booted"]


def qemus(monitor):
    found = []
    for pid in marked(monitor.directory):
        with contextlib.suppress(OSError):
            found += [pid] if Path(f"/proc/{pid}/comm").read_text().startswith("qemu") else []
    return found


class Move:
    """A migration in which the guest runs in ``old``, and ``new`` waits to receive it."""

    def __init__(self, old, new, folder, **values):
        self.old, self.new, self.guest = old, new, Guest(folder)
        given = {"Disks": (str(self.guest.disk),), "MemoryMB": 16, "Accelerator": "tcg", "Options": self.guest.options}
        self.vm = spec(folder.name, "Virtual Machine", group=folder.name, pending_timeout_ms=60_000, **given, **values)
        report = old.online(self.vm)
        assert report.state is ResourceState.ONLINE, report.detail
        self.guest.runs()
        self.tell(new, COMES)
        self.store(new)

    def tell(self, monitor, journey):
        monitor.send(OpenResource(spec=replace(self.vm, journey=journey)))

    def warns(self, report):
        """Return whether the report is a new warning about this guest. A late poll of the previous one may warn."""
        logged = isinstance(report, ResourceLogged) and report.resource == self.vm.resource
        expected = logged and report.text.startswith("a restart is needed to apply Disks")
        return logged and report.level is not LogLevel.INFORMATION and not expected

    def store(self, monitor):
        said = monitor.next(lambda each: isinstance(each, PropertyChanged) or self.warns(each))
        assert isinstance(said, PropertyChanged), said
        self.vm = replace(self.vm, private={**self.vm.private, said.name: said.value})

    def ask(self, monitor, command):
        return qmp_command(monitor.directory / "own" / self.vm.resource, command).get("status")

    def send(self):
        self.tell(self.old, LEAVES)
        self.old.send(TakeOffline(resource=self.vm.resource, epoch=1))

    def released(self):
        assert self.old.wait_state(self.vm, ResourceState.OFFLINE).detail == ""
        assert not qemus(self.old)

    def assign(self, journey=COMES):
        """Bring the guest online on the new owner, and return its history of boots and shutdowns."""
        report = self.new.online(replace(self.vm, journey=journey), epoch=2)
        assert report.state is ResourceState.ONLINE, report.detail
        assert len(qemus(self.new)) == 1
        return self.guest.runs()


def end_all(monitor):
    monitor.send(TerminateEverything(ticket=2, why="the test says so"))
    monitor.wait(EverythingTerminated)
    assert not qemus(monitor)


@pytest.fixture(scope="module")
def two(tmp_path_factory):
    made = [Driver(tmp_path_factory.mktemp("vm"), wait_s=60).start() for _ in range(2)]
    yield made
    for each in made:
        each.finish()


@pytest.fixture
def move(two, tmp_path, request):
    try:
        yield Move(*two, tmp_path, **getattr(request, "param", {}))
    finally:
        for each in two:
            end_all(each)


def test_a_migrated_guest_resumes_only_when_the_new_node_owns_it(move):
    move.send()
    move.store(move.old)
    move.released()
    wait_until(lambda: move.ask(move.new, "query-status") == "paused", "it is there, and stands still")
    assert move.assign() == ["booted"]

    os.kill(qemus(move.new)[0], signal.SIGKILL)
    move.new.wait_state(move.vm, ResourceState.FAILED)
    assert move.assign() == ["booted", "booted"]


@pytest.mark.parametrize("why", ["the move is off", "deleted", "its lease has ended"])
def test_an_unused_receiver_is_killed(move, why):
    assert qemus(move.new)
    if why == "deleted":
        move.new.send(CloseResource(resource=move.vm.resource))
    elif why == "the move is off":
        move.tell(move.new, None)
    else:
        end_all(move.new)
    wait_until(lambda: not qemus(move.new), "it is gone")
    assert move.guest.runs() == ["booted"]


def test_the_sender_dies_before_it_sends(move):
    end_all(move.old)
    assert move.assign() == ["booted", "booted"]


def test_the_receiver_dies_before_it_gets_anything(move):
    end_all(move.new)
    move.send()
    assert "Connection refused" in move.old.next(move.warns).text
    move.released()
    assert move.assign() == COLD


@pytest.mark.parametrize("move", [{"MigrationTimeout": 1}], indirect=True)
def test_the_receiver_hangs(move):
    os.kill(qemus(move.new)[0], signal.SIGSTOP)
    move.send()
    assert "MigrationTimeout" in move.old.next(move.warns).text
    move.released()
    assert move.assign() == COLD


def test_the_receiver_cannot_use_what_it_gets(move):
    move.tell(move.new, None)
    move.vm = replace(move.vm, private={**move.vm.private, "MemoryMB": 32})
    move.tell(move.new, COMES)
    move.store(move.new)
    move.send()
    move.released()
    assert move.assign() == COLD


@pytest.mark.parametrize("change", ["the sender knows", "only the receiver knows", "the file is replaced"])
def test_a_running_guest_never_gets_another_disk(move, change):
    other = shutil.copy(move.guest.disk, move.guest.disk.with_name("other.img"))
    before = move.vm.private
    move.tell(move.new, None)
    if change == "the file is replaced":
        other.replace(move.guest.disk)
    else:
        move.vm = replace(move.vm, private={**before, "Disks": (str(other),)})
    move.tell(move.new, COMES)
    move.store(move.new)
    if change == "only the receiver knows":
        move.vm = replace(move.vm, private={**move.vm.private, "Disks": before["Disks"]})
    move.send()
    said = move.old.next(lambda each: move.warns(each) or isinstance(each, PropertyChanged))
    assert "live migration is not possible" in getattr(said, "text", "it was sent")
    move.released()
    assert move.assign() == COLD


def logged(monitor, text):
    """Wait for that log line. The resource must not fail before."""
    said = monitor.next(
        lambda each: text in getattr(each, "text", "") or getattr(each, "state", None) is ResourceState.FAILED
    )
    assert isinstance(said, ResourceLogged), said


def test_a_paused_guest_is_left_alone_and_shut_down_cleanly(move):
    move.ask(move.old, "stop")
    logged(move.old, "QEMU reports 'paused'")
    move.ask(move.old, "cont")
    assert move.guest.runs() == ["booted"]
    move.ask(move.old, "stop")
    move.old.send(TakeOffline(resource=move.vm.resource, epoch=1))
    move.released()
    assert move.guest.lifecycle() == ["booted", "shut down"]


def test_a_failing_probe_is_tolerated_and_then_causes_a_clean_shutdown(two, tmp_path):
    monitor, guest = two[0], Guest(tmp_path)
    given = {"Disks": (str(guest.disk),), "MemoryMB": 16, "Accelerator": "tcg", "Options": guest.options}
    try:
        with socket.create_server(("127.0.0.1", 0), backlog=1024) as sshd:
            probe = f"127.0.0.1:{sshd.getsockname()[1]}"
            vm = spec(tmp_path.name, "Virtual Machine", pending_timeout_ms=60_000, Probe=probe, **given)
            assert monitor.online(vm).state is ResourceState.ONLINE
        logged(monitor, "restarted if that lasts 300 s")
        assert guest.runs() == ["booted"]
        monitor.send(OpenResource(spec=replace(vm, private={**vm.private, "ProbeTimeout": 1})))
        assert "(ProbeTimeout) and was shut down" in monitor.wait_state(vm, ResourceState.FAILED).detail
        assert guest.lifecycle() == ["booted", "shut down"]
    finally:
        end_all(monitor)


def test_a_reboot_restarts_the_probe_timeout_but_a_boot_loop_fails():
    outage = ProbeOutage()

    def at(seconds, was_reset=False):
        return outage.failed(1000 * seconds, was_reset=was_reset, timeout_ms=100_000, shutdown_ms=10_000)

    assert at(0) is ProbeAction.WARN
    for number in range(1, RESETS_MAX + 1):
        assert [at(90 * number, was_reset=True), at(90 * number + 80)] == [ProbeAction.WAIT] * 2
    end = 90 * RESETS_MAX + 100
    assert [at(end, was_reset=True), at(end + 9), at(end + 10)] == [
        ProbeAction.SHUT_DOWN,
        ProbeAction.SHUT_DOWN,
        ProbeAction.FAIL,
    ]


def test_a_reboot_is_noticed(tmp_path):
    sockets = [word for name in ("qmp", "events") for word in ("-qmp", f"unix:{name}.sock,server=on,wait=off")]
    with subprocess.Popen([QEMU, "-S", "-nodefaults", "-display", "none", "-m", "16", *sockets], cwd=tmp_path) as qemu:
        try:
            wait_until((tmp_path / "events.sock").exists, "QEMU listens")
            qmp_command(tmp_path, "query-status")
            with contextlib.closing(ResetWatch(tmp_path)) as watch:
                assert not watch.was_reset()
                wait_until(lambda: qmp_command(tmp_path, "system_reset") or watch.was_reset(), "the reset is reported")
        finally:
            qemu.kill()


def test_migrated_memory_is_used_only_if_the_transfer_was_recorded(move):
    move.send()
    move.released()
    assert move.assign() == ["booted", "booted"]


def test_migrated_memory_is_not_used_after_another_owner(move):
    move.send()
    move.store(move.old)
    move.released()
    assert move.assign(journey=None) == ["booted", "booted"]


def test_a_guest_that_cannot_start_reports_the_reason(site):
    disk = (str(Guest(site.disk).disk),)
    (site.disk / "cloud.img").write_bytes(b"QFI\xfb\0\0\0\3".ljust(1 << 20, b"\0"))
    (site.disk / "vmware.img").write_bytes(b"KDMV".ljust(1 << 20, b"\0"))
    (site.disk / "forged.raw").symlink_to("cloud.img")
    site.kill(site.online(site.resource("Virtual Machine", Accelerator="tcg", MemoryMB=16, Disks=("forged.raw",))))
    for values, said in (
        ({"Disks": ("cloud.img",)}, "is a qcow2 image, but its name makes it a raw disk: rename it"),
        ({"Disks": (f"{site.disk}/vmware.img",)}, "qemu-img convert -f vmdk"),
        ({"Disks": ("/dev/none",), "Bridges": ("br9",)}, "there is no br9; there is no /dev/none"),
        ({"Disks": disk, "Options": "-device toaster"}, "'toaster' is not a valid device"),
    ):
        assert said in site.fails(site.resource("Virtual Machine", Accelerator="tcg", MemoryMB=16, **values))
    assert "leave -daemonize" in refusal("Virtual Machine", Options="--daemonize")
    assert "must be like br0" in refusal("Virtual Machine", Bridges=("br0=yes",))


@needs_freezer
def test_a_suspended_guest_continues_unless_its_image_is_used_elsewhere(two, tmp_path):
    """Its image is unlocked only while it is suspended, so that the next owner can boot from it."""
    (old, new), guest = two, Guest(tmp_path)
    given = {"Disks": (str(guest.disk),), "MemoryMB": 16, "Accelerator": "tcg", "Options": guest.options}
    vm = suspendable(spec("frozen", "Virtual Machine", group="frozen", pending_timeout_ms=60_000, **given))
    try:
        assert old.online(vm).state is ResourceState.ONLINE
        guest.runs()
        assert old.suspend(vm, budget_ms=BUDGET_MS).suspended == (vm.resource,)
        assert old.resume(vm).state is ResourceState.ONLINE
        assert guest.runs() == ["booted"]
        assert '"write" lock' in new.online(vm, epoch=2).detail

        assert old.suspend(vm, budget_ms=BUDGET_MS).suspended == (vm.resource,)
        assert new.online(vm, epoch=3).state is ResourceState.ONLINE
        assert "is locked by another program" in old.resume(vm, epoch=4).detail
        assert not qemus(old)
        wait_until(lambda: guest.runs() == ["booted", "booted"], "only the new guest counts")
    finally:
        for each in two:
            end_all(each)
            each.renew_lease()


@pytest.mark.parametrize(
    ("options", "obstacle"),
    [
        ("-cpu host -drive file=a.iso,media=cdrom -netdev tap,id=a,vhost=off", ""),
        ("--drive file=b.img,aio=native", "a disk that is added by --drive"),
        ("-device vfio-pci,host=01:00.0", "vfio in Options"),
        ("-netdev tap,id=a,vhost=on", "vhost in Options"),
    ],
)
def test_options_that_escape_a_freeze_are_obstacles(options, obstacle):
    found = VirtualMachine.suspension_obstacle({"Options": options})
    assert (obstacle in found, bool(found)) == (True, bool(obstacle))
