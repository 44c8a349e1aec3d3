"""The service as an administrator uses it, with real processes on loopback addresses.

This covers starting, restarting, joining, and every way in which a start can be refused. Tests that need several
machines use namespaces and are in tests/cluster.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from clussvc.admin.client import connect
from clussvc.consensus.transport.authority import Authority, KeyPair, expiry_of, today
from cluster_cli.lab.cluster import run_cli
from tests import preloaded
from tests.cluster.timing import LONG_LEASE
from tests.ports import free_port

SLEEP = f"sleep 1000.{os.getpid()}"
"""Unique, because the service refuses to start a command that another test is running outside the cluster."""
LIMIT_S = 60.0


class Machine:
    """One node on its own loopback address."""

    def __init__(self, folder: Path, number: int, port: int) -> None:
        self.folder = folder / f"n{number}"
        self.folder.mkdir()
        self.name = f"NODE{number}"
        self.address = f"127.0.0.{number}"
        self.port = port
        self.config = self.folder / "node.toml"
        self.data = self.folder / "data"
        self.process: preloaded.Started | None = None

    def clussvc(self, *words: str) -> subprocess.CompletedProcess[str]:
        return preloaded.run(*words, timeout=LIMIT_S)

    def options(self) -> list[str]:
        return [
            *("--node", self.name, "--address", self.address, "--port", str(self.port), "--admin-port", "0"),
            *("--config", str(self.config), "--data", str(self.data), "--socket", str(self.folder / "s")),
        ]

    def create(self, name: str = "T") -> subprocess.CompletedProcess[str]:
        return self.clussvc(
            "create", "--cluster", name, "--profile", LONG_LEASE, "--quorum", "majority", *self.options()
        )

    def join(self, token: str) -> subprocess.CompletedProcess[str]:
        return self.clussvc("join", token, *self.options())

    def start(self) -> None:
        assert self.process is None
        with (self.folder / "stderr").open("a") as said, open(os.devnull, "w") as nowhere:
            self.process = preloaded.Started(("run", "--config", str(self.config)), output=nowhere, errors=said)

    def refused(self) -> str:
        """Start the service, expect a refusal, and return its error output."""
        done = self.clussvc("run", "--config", str(self.config))
        assert done.returncode == 1, (done.returncode, done.stderr)
        return done.stderr

    def kill(self) -> None:
        assert self.process is not None
        self.process.kill()
        self.process.wait(LIMIT_S)
        self.process = None

    def stop(self) -> int:
        assert self.process is not None
        self.process.terminate()
        code = self.process.wait(LIMIT_S)
        self.process = None
        return code

    def cluster(self, *words: str) -> subprocess.CompletedProcess[str]:
        return run_cli(self.folder / "s", words)

    def ask(self, *words: str) -> Any:
        done = run_cli(self.folder / "s", words, as_data=True)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def wait_up(self, *names: str) -> None:
        deadline = time.monotonic() + LIMIT_S
        states: dict[str, str] = {}
        while any(states.get(name) != "Up" for name in names or (self.name,)):
            said = (self.folder / "stderr").read_text()[-2_000:]
            assert time.monotonic() < deadline, f"{states}\n{said}"
            time.sleep(0.05)
            # A service that has just started still shows the state from when it stopped.
            if (self.ask("cluster") or {}).get("phase") == "member":
                states = {node["name"]: node["state"] for node in self.ask("node") or ()}

    def end(self) -> None:
        if self.process is not None:
            self.process.terminate()
            try:
                self.process.wait(20)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[tuple[Machine, Machine]]:
    port = free_port()
    pair = Machine(tmp_path, 1, port), Machine(tmp_path, 2, port)
    yield pair
    for machine in pair:
        machine.end()


@pytest.fixture
def one(machines: tuple[Machine, Machine]) -> Machine:
    """A running one-node cluster with one application online."""
    first, _ = machines
    assert first.create().returncode == 0
    first.start()
    first.wait_up()
    for words in (
        ("group", "SQL", "/create"),
        ("res", "app", "/create", "/group:SQL", "/type:Generic Application"),
        ("res", "app", "/priv", f"CommandLine={SLEEP}"),
        ("group", "SQL", "/online", "/wait:30"),
    ):
        done = first.cluster(*words)
        assert done.returncode == 0, done.stdout + done.stderr
    return first


def app_state(machine: Machine) -> str:
    return str(machine.ask("res", "app")[0]["state"])


def wait_online(machine: Machine) -> None:
    deadline = time.monotonic() + LIMIT_S
    while app_state(machine) != "Online":
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_everything_is_kept_across_kill_9(one: Machine) -> None:
    """The configuration, the desired state and the history survive, and the event cursor continues."""
    before = one.ask("events")
    one.kill()
    one.start()
    one.wait_up()
    wait_online(one)
    after = one.ask("events")

    assert after["events"][: len(before["events"])] == before["events"]
    assert after["cursor"] > before["cursor"]


def test_a_corrected_command_line_brings_the_group_online(one: Machine) -> None:
    """After repeated immediate failures, correcting the property is enough; no further command is needed."""
    assert one.cluster("res", "app", "/priv", f"CommandLine={SLEEP} and a typing mistake").returncode == 0
    assert one.cluster("res", "app", "/fail").returncode == 0
    deadline = time.monotonic() + LIMIT_S
    while app_state(one) != "Failed":
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert one.cluster("res", "app", "/priv", f"CommandLine={SLEEP}1").returncode == 0
    mended_s = time.monotonic()
    wait_online(one)

    assert time.monotonic() - mended_s < 10, "it only came online when it was tried again anyway"


def monitor_folders(machine: Machine) -> dict[str, str]:
    """Return the monitors of this node and their processes: pid and monitor directory."""
    marker = f"CLUSSVC_RUN={machine.data.resolve()}/run/"
    found: dict[str, str] = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            try:
                environment = (entry / "environ").read_bytes().decode(errors="replace").split("\0")
            except OSError:
                continue
            for word in environment:
                if word.startswith(marker):
                    found[entry.name] = word.removeprefix(marker)
    return found


def test_waiting_for_an_operation_returns_when_it_is_done(one: Machine) -> None:
    """The reported state is current at that moment, and a wait for the service to stop ends when it does."""
    with connect(socket_path=str(one.folder / "s")) as client:
        for wanted in ("offline", "online"):
            client.change("Group", wanted, "SQL")
            assert client.wait_for(f"group {wanted}", "SQL", limit_s=LIMIT_S)["progress"] == "done"
            assert client.call("Group", "status", "SQL")[0]["state"] == wanted.capitalize()
        client.change("Cluster", "renew_log")
        assert client.wait_for("quorum change", limit_s=LIMIT_S)["progress"] == "done"
    stopped = one.cluster("node", "/stop", "/wait", "/yes")

    assert (stopped.returncode, "has stopped" in stopped.stdout) == (0, True), stopped.stdout + stopped.stderr


def test_a_clean_stop_succeeds_and_leaves_nothing_running(one: Machine) -> None:
    assert monitor_folders(one)
    assert one.stop() == 0

    assert monitor_folders(one) == {}


def test_the_separate_monitor_of_a_deleted_resource_exits(one: Machine) -> None:
    """The default monitor keeps running."""
    for words in (
        ("res", "own", "/create", "/group:SQL", "/type:Generic Application", "/separate"),
        ("res", "own", "/priv", f"CommandLine={SLEEP}"),
        ("res", "own", "/online", "/wait:30"),
    ):
        done = one.cluster(*words)
        assert done.returncode == 0, done.stdout + done.stderr
    assert len(set(monitor_folders(one).values())) == 2
    assert one.cluster("res", "own", "/delete").returncode == 0
    deadline = time.monotonic() + LIMIT_S
    while set(monitor_folders(one).values()) != {"default"}:
        assert time.monotonic() < deadline, monitor_folders(one)
        time.sleep(0.05)

    assert app_state(one) == "Online"


def test_a_damaged_database_is_named_and_can_be_rebuilt_from_the_log(one: Machine) -> None:
    """The remedy in the message works, and nothing is lost."""
    assert one.stop() == 0
    database = one.data / "cluster.db"
    content = bytearray(database.read_bytes())
    content[4096:12288] = os.urandom(8192)
    database.write_bytes(content)
    (one.data / "cluster.db-wal").unlink(missing_ok=True)
    said = one.refused()
    assert "database-damaged" in said
    assert str(database) in said
    for part in one.data.glob("cluster.db*"):
        part.rename(part.with_name("old-" + part.name))
    one.start()
    one.wait_up()

    assert [group["name"] for group in one.ask("group")] == ["Cluster Group", "SQL"]
    wait_online(one)


def test_a_damaged_journal_is_named_and_changes_nothing(one: Machine) -> None:
    """One byte is flipped in the middle of data that was already durable."""
    assert one.stop() == 0
    journal = max((one.data / "log").iterdir(), key=lambda path: path.stat().st_size)
    content = bytearray(journal.read_bytes())
    content[len(content) // 2] ^= 0xFF
    journal.write_bytes(content)
    said = one.refused()

    assert "journal" in said
    assert str(journal) in said
    assert journal.read_bytes() == content


def test_a_lost_journal_is_not_taken_for_a_first_start(one: Machine) -> None:
    """A node that has lost its Raft state must not vote under its old identity."""
    assert one.stop() == 0
    shutil.rmtree(one.data / "log")
    said = one.refused()

    assert "journal" in said


def test_a_second_service_and_a_second_cluster_are_refused(one: Machine) -> None:
    """The data directory is already in use, whatever the new cluster is called."""
    assert "already-running" in one.refused()
    again = one.create("OTHER")

    assert again.returncode == 1
    assert "'T'" in again.stderr


def test_a_start_on_a_machine_that_is_not_a_node_names_the_remedy(machines: tuple[Machine, Machine]) -> None:
    assert "cluster create NAME" in machines[0].refused()


def token_for(machine: Machine, name: str, *more: str) -> str:
    done = machine.cluster(f"/addnodes:{name}", *more)
    assert done.returncode == 0, done.stdout + done.stderr
    found = re.search(r"clj1-\S+", done.stdout)
    assert found is not None, done.stdout
    return found.group()


def test_a_token_admits_its_node_once(one: Machine, machines: tuple[Machine, Machine]) -> None:
    """The token is refused for another name, when damaged, and on second use. The right node joins."""
    _, two = machines
    token = token_for(one, "NODE2")
    two.name = "OTHER"
    refused = two.join(token)
    assert refused.returncode == 1
    assert "token" in refused.stderr
    assert "copy the whole token again" in two.join(token[:-5]).stderr
    two.name = "NODE2"
    joined = two.join(token)
    assert joined.returncode == 0, joined.stderr
    two.start()
    two.wait_up("NODE1", "NODE2")
    three = Machine(one.folder.parent, 3, one.port)
    three.name = "NODE2"
    used = three.join(token)

    assert used.returncode == 1
    assert "join token was refused" in used.stderr
    assert not three.config.exists()
    assert [node["name"] for node in one.ask("node")] == ["NODE1", "NODE2"]


def test_a_founder_without_its_database_finds_the_others(one: Machine, machines: tuple[Machine, Machine]) -> None:
    """The founder was alone at creation and both votes are needed, so it must remember the nodes that joined since."""
    _, two = machines
    assert two.join(token_for(one, "NODE2")).returncode == 0
    two.start()
    one.wait_up("NODE1", "NODE2")
    assert one.stop() == 0
    for part in one.data.glob("cluster.db*"):
        part.unlink()
    one.start()
    one.wait_up("NODE1", "NODE2")

    assert [group["name"] for group in one.ask("group")] == ["Cluster Group", "SQL"]


@pytest.mark.parametrize("name", ["node.key", "node.pem", "ca.key", "heartbeat.key"])
def test_missing_and_damaged_keys_are_named(machines: tuple[Machine, Machine], name: str) -> None:
    """The error is a message, not a traceback."""
    first, _ = machines
    assert first.create().returncode == 0
    key = first.data / "keys" / name
    key.rename(key.with_suffix(".away"))
    assert str(key) in (said := first.refused())
    assert "Traceback" not in said
    key.write_text("rubbish")
    if name != "heartbeat.key":
        assert "Traceback" not in first.refused()


def test_an_expired_token_is_refused(one: Machine, machines: tuple[Machine, Machine]) -> None:
    """The cluster refuses it, and nothing is written."""
    _, two = machines
    token = token_for(one, "NODE2", "/validfor:1")
    time.sleep(1)  # The validity counts from the commit, which can be well after the time stamp in the token.
    refused = two.join(token)

    assert refused.returncode == 1
    assert "expired" in refused.stderr
    assert not two.config.exists()


def test_unknown_names_and_bad_values_change_nothing(one: Machine) -> None:
    """Each error names the object and has a non-zero exit code, and no event is recorded."""
    index = one.ask("events")["cursor"]
    for words, named in (
        (("group", "NOPE", "/online"), "NOPE"),
        (("res", "NOPE", "/offline"), "NOPE"),
        (("group", "SQL", "/moveto:NODE9"), "NODE9"),
        (("group", "SQL", "/prop", "FailoverThreshold=many"), "FailoverThreshold"),
        (("group", "SQL", "/prop", "NoSuchThing=1"), "NoSuchThing"),
        (("res", "app", "/adddep:app"), "app"),
        (("res", "app", "/priv", "Nonsense=1"), "Nonsense"),
        (("group", "SQL", "/delete"), "app"),
        (("group", "SQL", "/create"), "SQL"),
        (("group", "/frobnicate"), "frobnicate"),
    ):
        done = one.cluster(*words)
        assert done.returncode != 0, words
        assert named in done.stdout + done.stderr, (words, done.stdout, done.stderr)

    assert one.ask("events")["cursor"] == index
    assert app_state(one) == "Online"


def test_a_service_does_not_outlive_one_of_its_threads() -> None:
    """An exception in an adapter's thread is logged and exits the process with code 70."""
    program = (
        "import threading, time\n"
        "from clussvc.service.commands.run import _die_with_thread\n"
        "threading.excepthook = _die_with_thread\n"
        "threading.Thread(target=lambda: [][0], name='streams').start()\n"
        "time.sleep(60)\n"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=LIMIT_S, check=False)

    assert done.returncode == 70
    assert "streams ended" in done.stdout + done.stderr
    assert "IndexError" in done.stdout + done.stderr


def test_an_expired_certificate_is_renewed_by_the_running_service(one: Machine, monkeypatch) -> None:
    """The node starts despite it, and the status shows the new expiry date."""
    keys = one.data / "keys"
    pair = KeyPair(certificate=(keys / "ca.pem").read_bytes(), key=(keys / "ca.key").read_bytes())
    authority = Authority(cluster_id=one.ask("cluster")["id"], pair=pair)
    one.stop()
    monkeypatch.setattr("clussvc.consensus.transport.authority.today", lambda: datetime(2001, 1, 1, tzinfo=UTC))
    ended = authority.renew((keys / "node.pem").read_bytes())
    monkeypatch.undo()
    (keys / "node.pem").write_bytes(ended)
    one.start()
    one.wait_up()
    deadline_s = time.monotonic() + LIMIT_S
    while expiry_of((keys / "node.pem").read_bytes()) < today():
        assert time.monotonic() < deadline_s, "it is not renewed"
        time.sleep(0.05)

    assert one.ask("cluster")["certificate_ends"][one.name] == f"{expiry_of((keys / 'node.pem').read_bytes()):%Y-%m-%d}"
