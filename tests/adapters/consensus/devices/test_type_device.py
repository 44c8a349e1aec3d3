"""Tests of third-party quorum types: the example from the documentation, and misbehaving types."""

from __future__ import annotations

import contextlib
import os
import queue
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import ClassVar

import pytest

from clussvc.consensus.devices import type_device
from clussvc.consensus.devices.factory import open_device
from clussvc.consensus.devices.type_device import TypeDevice, TypeProcess
from clussvc.consensus.devices.type_protocol import Done, Lost, Release, TypeUrl, frame, parse_url
from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.consensus.disk.device_worker import DeviceWorker
from clussvc.consensus.disk.thread import DiskLogThread
from clussvc.model.errors import ClusterError
from clussvc.model.ports.proposals import Outcome, OutcomeKind
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.settings import LOOPBACK, disk_timing
from clussvc.quorum.disk import messages
from clussvc.quorum.disk.layout import Superblock, encode_superblock
from clussvc.quorum.disk.messages import DiskFailed, DiskLeaseRenewed, DiskRequest, Read, Register, Write
from clussvc.service.quorum_type_main import QuorumTypeServer
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import QuorumRequest, choose
from clussvc.system.framing import LENGTH
from tests.adapters.consensus.devices.device_fixtures import sector
from tests.adapters.consensus.devices.type_site import install, install_locked_file
from tests.waiting import wait_until

LIMIT_S = 20.0
CLUSTER = "c" * 32
ODD = """
import os, threading, time

from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.plugin.types.quorum import OwnedElsewhere, QuorumType


class Odd(QuorumType):
    info = ResourceTypeInfo(
        name="Odd Quorum",
        description="Does what its argument says when somebody reads sector 7.",
        private=(
            PropertyInfo(name="Does", kind="S", required=True),
            PropertyInfo(name="Number", kind="D", default=1),
            PropertyInfo(name="Names", kind="M", default=()),
        ),
        quorum_capable=True,
    )
    size_bytes = 64 * 1024 * 1024

    def arbitrate(self, lost):
        self.lost, self.kept = lost, {}
        does = self.resource.properties["Does"]
        if does == "held":
            raise OwnedElsewhere()
        if does == "raise":
            raise RuntimeError("no way")
        if does == "sleep":
            time.sleep(60)
        self.resource.log_warning(f"{self.resource.name} {does} {self.resource.properties}" + "x" * 1000)
        return self

    def release(self):
        if self.resource.properties["Does"] == "stay":
            raise RuntimeError("it stays")
        self.kept = {}

    def read(self, at, size):
        does = self.resource.properties["Does"]
        if at == 7 * 4096:
            if does == "hang":
                time.sleep(60)
            if does == "crash":
                os._exit(9)
            if does == "lose":
                threading.Thread(target=self.lost, args=("somebody else came",)).start()
                time.sleep(0.1)
            if does == "fail":
                raise OSError("a broken disk")
            if does == "short":
                return b"x"
            if does == "text":
                return "text" * 1024
        return b"".join(self.kept.get(each, bytes(4096)) for each in range(at, at + size, 4096))

    def write(self, at, data):
        for begin in range(0, len(data), 4096):
            self.kept[at + begin] = data[begin : begin + 4096]


class Plain(Odd):
    info = ResourceTypeInfo(name="Plain", description="Not quorum-capable.")
"""


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory of type packages on the helper processes' PYTHONPATH."""
    made = tmp_path / "site"
    install_locked_file(made)
    install(made, "odd_quorum", ODD, "Odd Quorum = odd_quorum:Odd\nPlain = odd_quorum:Plain")
    monkeypatch.setenv("PYTHONPATH", str(made))
    return made


@pytest.fixture
def started(site: Path) -> Iterator[Callable[[str], TypeProcess]]:
    """Function that starts type processes, which are killed after the test."""
    made: list[TypeProcess] = []

    def start(place: str, timeout_ms: int = 5_000) -> TypeProcess:
        made.append(TypeProcess(place, timeout_ms=timeout_ms))
        return made[-1]

    yield start
    for process in made:
        process.kill()


def code_of(call: Callable[[], object]) -> str:
    with pytest.raises(ClusterError) as caught:
        call()
    return caught.value.code


# --- URLs -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("place", "found"),
    [
        ("locked-file:///srv/a%20b?SizeMB=200", ("locked-file", {"": "/srv/a b", "SizeMB": "200"})),
        ("Odd-Quorum://", ("Odd-Quorum", {})),
        ("odd-quorum://?a=1&b=c=d&", ("odd-quorum", {"a": "1", "b": "c=d"})),
        ("/srv/disk", None),
        ("iscsi://host/target/1", None),
        ("ISCSI://host/target/1", None),
        ("9p://x", None),
    ],
)
def test_type_urls_are_parsed(place: str, found: tuple[str, dict[str, str]] | None) -> None:
    wanted = None if found is None else TypeUrl(type=found[0], properties=found[1])
    assert wanted == parse_url(place)


@pytest.mark.parametrize("place", ["a://x?y", "a://x?=1", "a://x?b=1&b=2"])
def test_a_malformed_url_is_refused(place: str) -> None:
    with pytest.raises(ClusterError, match="give each property once") as caught:
        parse_url(place)
    assert caught.value.code == "device-unsuitable"


@pytest.mark.parametrize(
    ("place", "words"),
    [
        ("no-such-type://x", "not installed"),
        ("plain://x", "not quorum-capable"),
        ("generic-script://x", "not quorum-capable"),
        ("odd-quorum://", "Does is required"),
        ("odd-quorum://x?Other=1", "Other is not a property"),
        ("odd-quorum://x?Number=many", "Number is 'many'; it must be a number"),
        ("locked-file:///srv/x?SizeMB=7", "SizeMB is 7"),
    ],
)
def test_an_unusable_type_or_property_is_refused(site: Path, place: str, words: str) -> None:
    with pytest.raises(ClusterError, match=words) as caught:
        open_device(place, initiator="", timeout_ms=5_000)
    assert caught.value.code == "device-unsuitable"


# --- the example -----------------------------------------------------------------------------------------------------


def test_one_node_at_a_time_has_the_storage(started: Callable[[str], TypeProcess], tmp_path: Path) -> None:
    """The next owner reads what the previous one wrote, and neither can write out of turn."""
    place = f"locked-file://{tmp_path}/quorum?SizeMB=64"
    one, two = started(place), started(place)
    first = TypeDevice(one, owns_process=False)
    assert (first.sectors, first.reservations) == (64 * 256, True)
    long = b"".join(sector(f"number {number}") for number in range(700))
    first.write(100, long)
    assert code_of(lambda: TypeDevice(two, owns_process=False)) == "reservation-conflict"
    first.release(1)
    assert code_of(lambda: first.write(1, sector("late"))) == "device-lost"
    second = TypeDevice(two, owns_process=False)
    assert second.read(100, 700) == long
    assert code_of(lambda: second.read(64 * 256 - 1, 2)) == "device-lost"
    assert code_of(lambda: TypeDevice(one, owns_process=False)) == "reservation-conflict"
    second.close()
    pid = one.pid
    again = TypeDevice(one, owns_process=True)
    assert one.pid == pid, "the process is used again"
    again.close()
    assert one.pid is None
    assert pid is not None
    wait_until(lambda: not Path(f"/proc/{pid}").exists())


def test_losing_the_file_loses_the_quorum(started: Callable[[str], TypeProcess], tmp_path: Path) -> None:
    """The type reports the loss itself, and every request fails until the quorum is won again."""
    process = started(f"locked-file://{tmp_path}/quorum?SizeMB=64")
    device = TypeDevice(process, owns_process=False)
    device.write(1, sector("before"))
    (tmp_path / "quorum").rename(tmp_path / "taken away")
    said: list[str] = []

    def refused() -> bool:
        try:
            device.write(1, sector("late"))
        except ClusterError as error:
            said.append(error.code)
        return bool(said)

    wait_until(refused)
    assert said == ["reservation-conflict"]
    assert "No such file" in process.lost_because
    assert code_of(lambda: device.read(1, 1)) == "device-lost"
    assert TypeDevice(process, owns_process=False).read(1, 1) == bytes(4096)


def test_a_service_that_is_stuck_does_not_keep_the_quorum(site: Path, tmp_path: Path) -> None:
    """It sends no more requests. When it resumes, another node has the quorum."""
    place = f"locked-file://{tmp_path}/quorum?SizeMB=64"
    stuck, other = TypeProcess(place, timeout_ms=5_000, silence_ms=2_000), TypeProcess(place, timeout_ms=5_000)
    TypeDevice(other, owns_process=False).close()  # Its start may take longer than the idle timeout.
    device = TypeDevice(stuck, owns_process=True)
    device.write(1, sector("x"))
    assert code_of(lambda: TypeDevice(other, owns_process=False)) == "reservation-conflict"
    found: list[TypeDevice] = []

    def won() -> bool:
        with contextlib.suppress(ClusterError):
            found.append(TypeDevice(other, owns_process=False))
        return bool(found)

    wait_until(won)
    with pytest.raises(ClusterError, match="sent no request for 2 s") as caught:
        device.write(1, sector("late"))
    assert caught.value.code == "reservation-conflict"
    assert found[0].read(1, 1) == sector("x")
    device.close()
    other.kill()


def test_a_killed_service_releases_the_quorum(site: Path, tmp_path: Path) -> None:
    """The type's process notices that the connection has closed."""
    place = f"locked-file://{tmp_path}/quorum?SizeMB=64"
    code = (
        "import sys, time; from clussvc.consensus.devices.factory import open_device;"
        f"d = open_device({place!r}, initiator='', timeout_ms=5000);"
        "print(d._process.pid, flush=True); time.sleep(60)"
    )
    service = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True)
    assert service.stdout is not None
    pid = 0
    for line in service.stdout:
        # The type's log lines come first.
        if line.strip().isdecimal():
            pid = int(line)
            break
    assert code_of(lambda: open_device(place, initiator="", timeout_ms=5_000)) == "reservation-conflict"
    service.kill()
    service.wait()
    service.stdout.close()
    wait_until(lambda: not Path(f"/proc/{pid}").exists())
    open_device(place, initiator="", timeout_ms=5_000).close()


def test_a_quorum_log_is_initialized_on_the_types_storage(site: Path, tmp_path: Path) -> None:
    """As on any disk, the storage must be empty, and is refused once it belongs to a cluster."""
    place = f"locked-file://{tmp_path}/quorum?SizeMB=64"
    file = NodeConfig(
        cluster="PAYROLL",
        cluster_id="c" * 32,
        node="NODE1",
        node_id=1,
        addresses=("10.77.0.11",),
        port=3343,
        admin_port=0,
        data=tmp_path,
        socket=tmp_path / "socket",
    )
    quorum = choose(QuorumRequest(place=place), file)
    assert (quorum.kind, quorum.device, quorum.reservations) == (QuorumKind.DISK, place, True)
    before = (tmp_path / "quorum").read_bytes()
    with pytest.raises(ClusterError, match="quorum disk of this cluster"):
        choose(QuorumRequest(place=place), file)
    assert (tmp_path / "quorum").read_bytes() == before


# --- misbehaving types ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("does", "code"), [("held", "reservation-conflict"), ("raise", "device-lost")], ids=["held", "raise"]
)
def test_a_failed_arbitration_reports_the_reason(started: Callable[[str], TypeProcess], does: str, code: str) -> None:
    process = started(f"odd-quorum://{does}")
    with pytest.raises(ClusterError) as caught:
        TypeDevice(process, owns_process=False)
    words = "another node owns it" if does == "held" else "RuntimeError: no way (odd_quorum.py line"
    assert (caught.value.code, words in caught.value.message) == (code, True)


def test_a_hanging_arbitration_times_out(
    started: Callable[[str], TypeProcess], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(type_device, "ARBITRATE_TIMEOUT_MS", 2_000)
    process = started("odd-quorum://sleep")
    with pytest.raises(ClusterError, match="did not reply in time") as caught:
        TypeDevice(process, owns_process=False)
    assert (caught.value.code, process.pid) == ("device-lost", None)


@pytest.mark.parametrize(
    ("does", "code", "words", "ended"),
    [
        ("hang", "device-lost", "did not reply in time", True),
        ("crash", "device-lost", "its process has exited", True),
        ("lose", "reservation-conflict", "somebody else came", False),
        ("fail", "device-lost", "OSError: a broken disk (odd_quorum.py line", False),
        ("short", "device-lost", "1 bytes instead of 4096", False),
        ("text", "device-lost", "TypeError", False),
    ],
)
def test_a_fault_in_the_type_fails_the_request(
    started: Callable[[str, int], TypeProcess], does: str, code: str, words: str, ended: bool
) -> None:
    """The request returns in time, and the quorum can be won again, by a new process if necessary."""
    process = started(f"odd-quorum://{does}", 4_000 if does == "hang" else 30_000)
    device = TypeDevice(process, owns_process=False)
    device.write(7, sector("seven"))
    pid = process.pid
    with pytest.raises(ClusterError) as caught:
        device.read(7, 1)
    assert (caught.value.code, words in caught.value.message) == (code, True), caught.value
    assert (process.pid is None) is ended
    device.close()
    again = TypeDevice(process, owns_process=False)
    again.write(8, sector("eight"))
    assert again.read(8, 1) == sector("eight")
    assert (process.pid != pid) is ended


def test_an_exited_process_is_restarted(started: Callable[[str], TypeProcess]) -> None:
    """The process exits on its own when it is idle."""
    process = started("odd-quorum://nothing")
    TypeDevice(process, owns_process=False).close()
    pid = process.pid
    assert pid is not None
    os.kill(pid, signal.SIGKILL)
    TypeDevice(process, owns_process=False).close()
    assert process.pid not in (None, pid)


def test_a_type_that_does_not_release_is_killed(started: Callable[[str], TypeProcess]) -> None:
    """Killing the process frees whatever it holds."""
    process = started("odd-quorum://stay")
    device = TypeDevice(process, owns_process=False)
    pid = process.pid
    assert pid is not None
    device.close()
    assert process.pid is None
    wait_until(lambda: not Path(f"/proc/{pid}").exists())


@pytest.mark.parametrize(
    "said",
    [
        pytest.param(LENGTH.pack(1 << 30), id="endless"),
        pytest.param(LENGTH.pack(3) + b"\xc1\xc1\xc1", id="no-msgpack"),
        pytest.param(LENGTH.pack(1) + b"\x05", id="no-message"),
        pytest.param(frame(Done(99)), id="not-asked"),
        pytest.param(frame(Release(1)), id="a-question"),
    ],
)
def test_a_process_that_violates_the_protocol_is_killed(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, said: bytes
) -> None:
    """Its output is read within limits, and none of it is trusted."""
    script = tmp_path / "clussvc_broken_type.py"
    script.write_text(
        f"import socket, sys, time\nsocket.socket(fileno=int(sys.argv[2])).sendall({said!r})\ntime.sleep(60)\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setattr(type_device, "PROGRAM", "clussvc_broken_type")
    process = TypeProcess("odd-quorum://x", timeout_ms=5_000)
    assert code_of(lambda: TypeDevice(process, owns_process=False)) == "device-lost"
    assert process.pid is None


def test_the_type_process_accepts_only_requests() -> None:
    """It exits when the service closes the connection or sends anything else."""
    for said in (b"", LENGTH.pack(1 << 30), frame(Lost("x")), LENGTH.pack(2) + b"{}"):
        ours, theirs = socket.socketpair()
        ended: list[int] = []
        thread = threading.Thread(target=lambda theirs=theirs, ended=ended: ended.append(run_host(theirs)))
        thread.start()
        ours.sendall(said)
        ours.shutdown(socket.SHUT_WR)
        thread.join(LIMIT_S)
        assert ended == [0]
        ours.close()
        theirs.close()


def run_host(connection: socket.socket) -> int:
    """Run the type's side of the protocol without the watchdog that would end this process."""

    class Patient(QuorumTypeServer):
        _watchdog = staticmethod(lambda seconds: None)

    def find(name: str) -> type[object]:
        raise AssertionError(name)

    return Patient(connection, find).run()


# --- as the log sees it ----------------------------------------------------------------------------------------------


def test_a_reopened_quorum_counts_as_lost(started: Callable[[str], TypeProcess]) -> None:
    """The owner's process crashed, and another node may have owned the quorum until it was restarted."""
    process = started("odd-quorum://crash")
    block = Superblock(cluster="c" * 32, cluster_name="", disk=7, sectors=2048, prepared_ms=0)
    quorum = Quorum(kind=QuorumKind.DISK, device=process.url, disk=f"{7:016x}", sectors=2048, reservations=True)

    def opened() -> TypeDevice:
        device = TypeDevice(process, owns_process=False)
        device.write(0, encode_superblock(block))
        return device

    worker = DeviceWorker(quorum, "c" * 32, opened, lambda answer: None)

    def ask(request: DiskRequest) -> str:
        answer = worker._perform(request)
        return answer.code if isinstance(answer, DiskFailed) else ""

    assert [ask(Register(key=5)), ask(Write(sector=600, data=sector("x")))] == ["", ""]
    assert ask(Read(sector=7, count=1)) == "device-lost"
    assert ask(Write(sector=600, data=sector("late"))) == "reservation-conflict"
    assert [ask(Read(sector=600, count=1)), ask(Register(key=5))] == ["", ""]
    assert ask(Write(sector=600, data=sector("a new owner"))) == ""
    worker._close()


class Member:
    """One node's log on real threads, with the locked file as its quorum."""

    highest_node = 2
    encrypts = True
    retired = False

    mark = "-"

    def has_applied(self, command: bytes) -> bool:
        return True

    def precedes(self, image: bytes) -> bool:
        return True

    def __init__(self, node: int, place: str, quorum: Quorum) -> None:
        self.applied: list[bytes] = []
        self.held, self.lost = threading.Event(), threading.Event()
        self.because = ""
        self.process = TypeProcess(place, timeout_ms=1_000)
        self.log = DiskLogThread(
            node_id=node,
            cluster_id=CLUSTER,
            boot=1,
            quorum=quorum,
            timing=disk_timing(LOOPBACK),
            open_device=lambda: TypeDevice(self.process, owns_process=False),
            cipher=KeyRingCipher([b"secret"]),
            state_machine=self,
            index=0,
            send=lambda to, frame: None,
            notify=self.told,
            on_leader_changed=lambda leader, leads: None,
            on_fatal=self.failed.append,
            standby_reads=False,
        )

    failed: ClassVar[list[Exception]] = []

    def take_part(self) -> None:
        """Start the log and seek the quorum."""
        self.log.start()
        self.log.contest(wanted=True, client_networks=1)

    def told(self, what: messages.DiskEvent) -> None:
        """Record an event for the core."""
        if isinstance(what, DiskLeaseRenewed):
            self.held.set()
        elif isinstance(what, messages.DiskLost):
            self.because = what.because
            self.held.clear()
            self.lost.set()

    def propose(self, command: bytes) -> None:
        """Propose a command and assert that it commits."""
        done: queue.SimpleQueue[Outcome] = queue.SimpleQueue()
        self.log.propose(command, LIMIT_S, done.put)
        assert done.get(timeout=LIMIT_S).kind is OutcomeKind.COMMITTED

    def apply(self, index: int, command: bytes) -> bytes:
        self.applied.append(command)
        return b""

    @property
    def needs_conversion(self) -> bool:
        return False

    def snapshot_for_reset(self) -> bytes:
        return self.snapshot()

    def snapshot(self) -> bytes:
        return b" ".join(self.applied)

    def restore(self, index: int, image: bytes) -> None:
        self.applied = image.split()

    def stop(self) -> None:
        """Stop the log and the type's process."""
        self.log.stop()
        self.process.kill()


@pytest.fixture
def members(site: Path, tmp_path: Path) -> Iterator[tuple[Member, Member]]:
    """Two nodes that cannot reach each other. The first owns the quorum."""
    place = f"locked-file://{tmp_path}/quorum?SizeMB=64"
    block = Superblock(cluster=CLUSTER, cluster_name="", disk=7, sectors=64 * 256, prepared_ms=0)
    device = open_device(place, initiator="", timeout_ms=5_000)
    device.write(0, encode_superblock(block))
    device.close()
    quorum = Quorum(kind=QuorumKind.DISK, device=place, disk=f"{7:016x}", sectors=64 * 256, reservations=True)
    first, second = Member(1, place, quorum), Member(2, place, quorum)
    first.take_part()
    assert first.held.wait(LIMIT_S)
    second.take_part()
    yield first, second
    first.stop()
    second.stop()
    assert not Member.failed


def take_the_file_away(first: Member, tmp_path: Path) -> None:
    (tmp_path / "quorum").rename(tmp_path / "aside")
    assert first.lost.wait(LIMIT_S)
    (tmp_path / "aside").rename(tmp_path / "quorum")


def kill(first: Member, tmp_path: Path) -> None:
    assert first.process.pid is not None
    os.kill(first.process.pid, signal.SIGKILL)


def freeze(first: Member, tmp_path: Path) -> None:
    assert first.process.pid is not None
    os.kill(first.process.pid, signal.SIGSTOP)


def give_back(first: Member, tmp_path: Path) -> None:
    first.log.contest(wanted=False, client_networks=1)
    first.log.give_back()


@pytest.mark.parametrize(
    ("what", "because"),
    [
        (take_the_file_away, "this node has lost the quorum"),
        (kill, ""),
        (freeze, "disk lease has expired"),
        (give_back, "given up"),
    ],
    ids=["lost", "crashes", "hangs", "gives-back"],
)
def test_a_node_takes_over_after_the_owner_loses_the_quorum(
    members: tuple[Member, Member], tmp_path: Path, what: Callable[[Member, Path], None], because: str
) -> None:
    """Whatever happens to the type's process, no acknowledged entry is lost and there is an owner again."""
    first, second = members
    first.propose(b"kept")
    assert not second.held.is_set()
    what(first, tmp_path)
    assert first.lost.wait(LIMIT_S)
    assert because in first.because
    wait_until(lambda: first.held.is_set() or second.held.is_set())
    owner = first if first.held.is_set() else second
    owner.propose(b"after")
    assert owner.applied == [b"kept", b"after"]
    if what is give_back:
        assert owner is second
