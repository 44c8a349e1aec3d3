"""Suspension on three real nodes with a watchdog, without the freezer, and with a process that cannot be frozen.

Each time, the group ends up on exactly one node, and the history says what happened.
"""

from __future__ import annotations

import contextlib
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.settings import find_profile
from clussvc.system.process.cgroups import NO_FREEZER
from cluster_cli.lab.cluster import GroupState
from cluster_cli.lab.lab import Node, children_of, eventually
from tests.adapters.monitor.fencing import test_watchdog
from tests.adapters.resources.suspending import needs_freezer
from tests.adapters.resources.types.disk.machine import needs_loops
from tests.lab.cluster import Cluster

pytestmark = [needs_freezer, needs_loops, pytest.mark.safety]
GROUP, WRITER = "PATIENT", "PATIENT Writer"


class Scene:
    """A group on NODE3 whose program keeps writing to a directory."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.cluster, self.directory, self.owner = cluster, directory, cluster.lab[3]
        self.point = directory / "point"
        self.point.mkdir()
        self._cursor = 0
        self._argv = ("sh", "-c", f"while sleep 0.2; do echo >> {self.point}/count; done")
        cluster.command("group", GROUP, "/create")
        command = f"CommandLine={shlex.join(self._argv)}"
        cluster.command("res", WRITER, "/create", f"/group:{GROUP}", "/type:Generic Application", "/priv", command)
        cluster.command("group", GROUP, "/prop", "FailoverDelay=50")

    def start(self) -> None:
        self.cluster.wait_all_up()
        self.cluster.command("group", GROUP, f"/online:{self.owner.name}", "/wait:60")
        eventually(lambda: self.programs(self.owner), "the program runs")
        self._cursor = max(each["cursor"] for each in self.cluster.query("events", on=self.owner)["events"])

    def programs(self, node: Node) -> list[int]:
        return [each.pid for each in node.processes() if each.argv[1:] == self._argv[1:]]

    def wait_on_one_node(self) -> None:
        """Wait until all nodes show the group online on the only node that has its program."""
        nodes = self.cluster.lab.nodes

        def is_settled() -> bool:
            hosts = [GroupState(node=node.name, state="Online") for node in nodes if self.programs(node)]
            return len(hosts) == 1 and all(self.cluster.group(GROUP, on=node) == hosts[0] for node in nodes)

        eventually(is_settled, "the group runs on exactly one node", timeout_s=90)

    def wait_history(self, name: str, text: str) -> None:
        """Wait for an event since ``start`` whose message contains the text."""

        def since_start(*options: str) -> list[str]:
            events = self.cluster.query("events", *options, on=self.cluster.lab[1])["events"]
            return [each["message"] for each in events if each["cursor"] > self._cursor]

        try:
            eventually(
                lambda: any(text in each for each in since_start(f"/kind:{name}")),
                f"the history has the event {name} with {text!r}",
            )
        except AssertionError as error:
            error.add_note("\n".join(["The history has:", *since_start()]))
            raise

    def stop_service(self) -> None:
        if self.owner.up and self.owner.service() is not None:
            self.owner.stop_service()
            self.owner.wait_service_exit()

    def restart_with(self, source: Path, **variables: str) -> None:
        """Restart the owner's service with a library that is compiled from this file and preloaded."""
        library = self.directory / "preloaded.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl", "-pthread"], check=True, timeout=120)
        self.stop_service()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Node, "starter", None)  # A forked service would not load the library.
            for name, value in {"LD_PRELOAD": str(library), **variables}.items():
                patch.setenv(name, value)
            self.owner.start_service()

    @contextlib.contextmanager
    def blocked_in_the_kernel(self) -> Iterator[int]:
        """Put the program into uninterruptible sleep, by freezing a file system below it. Yield its process id."""
        image = self.directory / "image"
        subprocess.run(["mkfs.ext4", "-q", image, "4M"], check=True, capture_output=True)
        self.owner.run("mount", "-o", "loop", str(image), str(self.point)).check_returncode()
        try:
            self.owner.run("fsfreeze", "--freeze", str(self.point)).check_returncode()
            eventually(self._is_write_blocked, "the write blocks")
            yield self.programs(self.owner)[0]
        finally:
            self.owner.run("fsfreeze", "--unfreeze", str(self.point))
            self.owner.run("umount", "--lazy", str(self.point))

    def _is_write_blocked(self) -> bool:
        # The shell is also in uninterruptible sleep during each vfork(2), but it then has a child.
        pids = self.programs(self.owner)
        return len(pids) == 1 and is_uninterruptible(pids[0]) and not children_of(pids[0])


def is_uninterruptible(pid: int) -> bool:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("D")
    return False


def has_pending_kill(pid: int) -> bool:
    masks = re.findall(r"^(?:Sig|Shd)Pnd:\s+(\w+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    return any(int(each, 16) >> (signal.SIGKILL - 1) & 1 for each in masks)


@pytest.fixture
def scene(cluster: Cluster, tmp_path: Path) -> Iterator[Scene]:
    yield Scene(cluster, tmp_path)
    cluster.reset()
    cluster.command("group", GROUP, "/offline", "/wait:60")
    cluster.command("res", WRITER, "/delete")
    cluster.delete_group(GROUP)


def test_a_process_that_cannot_be_frozen_is_terminated_when_it_wakes(scene: Scene) -> None:
    scene.start()
    owner = scene.owner
    with scene.blocked_in_the_kernel() as blocked:
        owner.mute()
        eventually(lambda: has_pending_kill(blocked), "the monitor has given up freezing the process")
    owner.heal()

    scene.wait_history("group.terminated", "is in uninterruptible sleep")
    scene.wait_on_one_node()
    assert blocked not in scene.programs(owner)


def test_without_the_freezer_a_group_is_terminated(scene: Scene) -> None:
    scene.restart_with(Path(__file__).with_name("no_freezer.c"))
    try:
        scene.start()
        scene.owner.mute()
        eventually(lambda: not scene.programs(scene.owner), "the program is killed")
        scene.owner.heal()

        scene.wait_history("group.terminated", NO_FREEZER)
        scene.wait_on_one_node()
    finally:
        scene.owner.heal()
        scene.stop_service()


def test_a_watchdog_is_fed_during_a_suspension_and_fires_if_it_fails(scene: Scene) -> None:
    """The fake watchdog ends only the service, so the test resets the rest of the machine."""
    owner, device, log = scene.owner, scene.directory / "watchdog", scene.directory / "watchdog.log"
    device.touch()
    written = owner.config.read_text()
    owner.config.write_text(written.replace("self_fence = []", f'self_fence = ["watchdog:{device}:8"]'))
    try:
        scene.restart_with(test_watchdog.SOURCE, WATCHDOG_FILE=str(device), WATCHDOG_LOG=str(log))
        scene.start()
        owner.mute()
        suspended = GroupState(node=owner.name, state="Suspended")
        eventually(lambda: scene.cluster.group(GROUP, on=owner) == suspended, "the group is suspended")
        fed = log.read_text().count("fed")
        eventually(lambda: log.read_text().count("fed") >= fed + 2, "the watchdog is fed")
        owner.heal()
        scene.wait_history("group.resumed", GROUP)

        with scene.blocked_in_the_kernel():
            owner.mute()
            eventually(lambda: "reset" in log.read_text(), "the watchdog fires")
    finally:
        owner.config.write_text(written)
        owner.crash()
    scene.cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", owner.name: "Down"}, on=scene.cluster.lab[1])
    scene.cluster.reset()

    scene.wait_history("node.down", owner.name)
    # The node reports its outage only after it has been admitted.
    eventually(lambda: "self-fenced" in scene.cluster.command("explain", owner.name), "the cause is known")
    explained = scene.cluster.command("explain", owner.name)
    assert f"{owner.name} self-fenced" in explained and WRITER in explained, explained
    scene.wait_on_one_node()


def test_no_pause_around_the_end_of_the_release_budget_fences_the_node(scene: Scene) -> None:
    """A lease has up to a heartbeat interval less than its length left, so the pauses cover that range."""
    owner, mark = scene.owner, scene.directory / "fenced"
    properties = {row["name"]: row["value"] for row in scene.cluster.query("/prop", on=owner)}
    timing = find_profile(properties["TimingProfile"])
    written = owner.config.read_text()
    owner.config.write_text(written.replace("self_fence = []", f'self_fence = ["touch {mark}"]'))
    try:
        scene.stop_service()
        owner.start_service()
        scene.start()
        assert ["command"] == scene.cluster.query("self-fence", "/status", on=owner)["nodes"][2]["methods"]
        for tenths in range(16):
            owner.freeze()
            time.sleep((timing.silence_ms() - timing.heartbeat_interval_ms * tenths / 10) / 1000)
            owner.thaw()
            scene.cluster.wait_all_up()
            scene.wait_on_one_node()
        assert not mark.exists()
    finally:
        owner.config.write_text(written)
        scene.stop_service()
