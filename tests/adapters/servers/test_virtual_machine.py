"""Virtual Machine with the real QEMU in two monitors. The test is their log, and stops a migration at each step."""

import contextlib
import os
import platform
import shutil
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitoring import (
    CloseResource,
    EverythingTerminated,
    Journey,
    LogLevel,
    OpenResource,
    PropertyChanged,
    ResourceLogged,
    TakeOffline,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from clussvc.resources.types.qemu_talk import ask_qemu
from clussvc.resources.types.virtual_machine import QEMU
from laboratory.guest import Guest
from tests.adapters.monitor.conftest import Driver, marked, spec
from tests.adapters.servers.conftest import refusal
from tests.waiting import wait_until

needs_qemu = pytest.mark.skipif(
    platform.machine() != "x86_64" or not shutil.which(QEMU), reason="needs x86 and the package qemu-system-x86"
)
pytestmark = needs_qemu
LEAVES, COMES = Journey(epoch=2), Journey(epoch=2, address="127.0.0.1")
COLD = ["booted", "shut down", "booted"]


def qemus(monitor):
    found = []
    for pid in marked(monitor.folder):
        with contextlib.suppress(OSError):
            found += [pid] if Path(f"/proc/{pid}/comm").read_text().startswith("qemu") else []
    return found


class Move:
    """The guest runs in ``old``, and ``new`` waits for it."""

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
        """Of this guest: a poll of the one before may have met its end."""
        logged = isinstance(report, ResourceLogged) and report.resource == self.vm.resource
        return logged and report.level is not LogLevel.INFORMATION

    def store(self, monitor):
        said = monitor.next(lambda each: isinstance(each, PropertyChanged) or self.warns(each))
        assert isinstance(said, PropertyChanged), said
        self.vm = replace(self.vm, private={**self.vm.private, said.name: said.value})

    def ask(self, monitor, command):
        return ask_qemu(monitor.folder / "own" / self.vm.resource, command).get("status")

    def send(self):
        self.tell(self.old, LEAVES)
        self.old.send(TakeOffline(resource=self.vm.resource, epoch=1))

    def released(self):
        assert self.old.wait_state(self.vm, ResourceState.OFFLINE).detail == ""
        assert not qemus(self.old)

    def assign(self, journey=COMES):
        """The life of the guest when it runs on the new owner."""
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


def test_it_goes_on_where_it_stopped_and_not_before_it_is_owned(move):
    move.send()
    move.store(move.old)
    move.released()
    wait_until(lambda: move.ask(move.new, "query-status") == "paused", "it is there, and stands still")
    assert move.assign() == ["booted"]

    os.kill(qemus(move.new)[0], signal.SIGKILL)
    move.new.wait_state(move.vm, ResourceState.FAILED)
    assert move.assign() == ["booted", "booted"]


@pytest.mark.parametrize("why", ["the move is off", "deleted", "its lease has ended"])
def test_what_waits_in_vain_is_ended(move, why):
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
def test_the_receiver_stands_still(move):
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


def test_memory_is_not_used_unless_the_log_says_that_it_was_the_last(move):
    move.send()
    move.released()
    assert move.assign() == ["booted", "booted"]


def test_memory_is_not_used_after_another_owner(move):
    move.send()
    move.store(move.old)
    move.released()
    assert move.assign(journey=None) == ["booted", "booted"]


def test_what_cannot_run_says_why(site):
    disk = (str(Guest(site.disk).disk),)
    for values, said in (
        ({"Disks": ("/dev/none",), "Bridges": ("br9",)}, "there is no br9 on this node; there is no /dev/none"),
        ({"Disks": disk, "Options": "-device toaster"}, "'toaster' is not a valid device"),
    ):
        assert said in site.fails(site.resource("Virtual Machine", Accelerator="tcg", MemoryMB=16, **values))
    assert "leave -daemonize" in refusal("Virtual Machine", Options="--daemonize")
    assert "must be like br0" in refusal("Virtual Machine", Bridges=("br0=yes",))
