"""How a node follows ``cluster self-fence``. Its machine is a directory, and its watchdog a fake that updates sysfs."""

import shutil
from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.settings import CLOUD, LAN
from clussvc.monitor.fencing import armed_record, machine
from clussvc.service.runtime import SystemClock
from clussvc.service.self_fencing.manager import SelfFencing
from clussvc.setup.leftovers import release
from clussvc.setup.node_config import NodeConfig
from tests.adapters.resources.conftest import wait_until
from tests.unit.groups.samples import BUILT_IN_TYPES

NODE = Node(id=1, name="N1", addresses=("192.0.2.1",), port=1, up=True, boot=1)
OFF = Config(cluster="c", name="C", level=LEVEL_MAX, types=BUILT_IN_TYPES, timing=LAN, nodes={1: NODE})
ON = replace(OFF, self_fencing="auto")
SYSFS = "sys/class/watchdog/watchdog0"


class FakeWatchdog:
    """Rounds its timeout up to tens of seconds, and allows at most 60."""

    supports_magic_close = True

    def __init__(self, device, timeout_s=10):
        self.device = device
        self.timeout_s = min(timeout_s + -timeout_s % 10, 60)
        self._state = device.parents[1] / SYSFS / "state"
        self._state.write_text("active")
        device.write_text("opened")

    def feed(self):
        self._state.stat()

    def disarm(self):
        if self._state.exists():
            self._state.write_text("inactive")


class Bench:
    def __init__(self, root):
        self.root = root
        self.reports = []
        self.services = []
        self.file = NodeConfig(
            cluster="C",
            cluster_id="c",
            node="N1",
            node_id=1,
            addresses=NODE.addresses,
            port=1,
            admin_port=0,
            data=root,
            socket=root / "socket",
        )
        for directory in (SYSFS, "dev", "run", "proc/self/ns", "proc/1/ns"):
            (root / directory).mkdir(parents=True)
        for kind, name in {**machine.INITIAL_NAMESPACES, "net": "net:[1]"}.items():
            (root / "proc/self/ns" / kind).symlink_to(name)
        (root / "proc/1/ns/net").symlink_to("net:[1]")
        (root / SYSFS / "nowayout").write_text("0")
        (root / SYSFS / "state").write_text("inactive")
        (root / "dev/watchdog0").touch()
        (root / "proc/sysrq-trigger").touch()

    def start(self, config, boot=1, **changes):
        file = replace(self.file, **changes)
        service = SelfFencing(file, boot, machine.Machine(self.root), SystemClock(), self.reports.append)
        self.services.append(service)
        service.open(config, config.timing)
        return service

    def unload_watchdog(self):
        """Remove the device, and install a modprobe that records its arguments and brings the device back."""
        (self.root / SYSFS).rename(self.root / "unloaded")
        modprobe = self.root / "sbin/modprobe"
        modprobe.parent.mkdir()
        modprobe.write_text(f'#!/bin/sh\ncd {self.root}; echo "$@" >>modprobe.log; mv unloaded {SYSFS}\n')
        modprobe.chmod(0o755)
        (self.root / "modprobe.log").touch()

    def read(self, path=f"{SYSFS}/state"):
        return (self.root / path).read_text()


@pytest.fixture
def bench(tmp_path, monkeypatch):
    monkeypatch.setattr(machine, "Watchdog", FakeWatchdog)
    monkeypatch.setattr(armed_record, "Watchdog", FakeWatchdog)
    made = Bench(tmp_path)
    yield made
    for service in made.services:
        service.stop(disarm=True)


def test_a_test_leaves_nothing_armed(bench):
    service = bench.start(OFF)
    assert not bench.read("dev/watchdog0")
    assert service.answer({"test": "auto"})["methods"] == ["sysrq", "watchdog"]
    assert (bench.read(), bench.read("proc/sysrq-trigger"), service.methods) == ("inactive", "", ())


def test_the_node_follows_the_setting_and_the_timing(bench):
    service = bench.start(OFF)
    service.update_config(ON)
    wait_until(lambda: service.answer({})["timeout_s"] == 20, "it is armed")
    assert service.monitors_use_sysrq()

    service.update_config(replace(ON, timing=CLOUD))
    wait_until(lambda: service.answer({})["timeout_s"] == 50, "the timeout has followed")

    service.update_config(replace(ON, timing=replace(CLOUD, lease_ms=60_000)))
    wait_until(lambda: "only 60 s" in service.answer({})["detail"], "the device is too fast")
    assert bench.read() == "inactive"

    service.update_config(OFF)
    wait_until(lambda: not service.methods, "it is disarmed")


@pytest.mark.parametrize(("name", "value"), [("nowayout", "1"), ("nowayout", ""), ("state", "active")])
def test_a_watchdog_that_is_held_or_might_not_stop_is_never_opened(bench, name, value):
    (bench.root / SYSFS / name).write_text(value)
    assert bench.start(ON).answer({"test": "auto"})["methods"] == ["sysrq"]
    assert not bench.read("dev/watchdog0")


@pytest.mark.parametrize("kind", ["pid", "user", "net"])
def test_a_container_arms_nothing(bench, kind):
    link = bench.root / "proc/self/ns" / kind
    link.unlink()
    link.symlink_to("other")
    service = bench.start(ON)
    assert "container" in service.answer({"test": "auto"})["detail"]
    assert not service.methods and not bench.read("dev/watchdog0")


@pytest.mark.parametrize(
    ("changes", "methods"),
    [({"addresses": ("127.0.0.2",)}, []), ({"self_fence": ("none",)}, []), ({"self_fence": ("true",)}, ["command"])],
)
def test_the_node_file_wins(bench, changes, methods):
    service = bench.start(ON, **changes)
    assert service.answer({})["methods"] == methods
    assert not service.monitors_use_sysrq() and not bench.read("dev/watchdog0")


def test_a_node_arms_nothing_before_its_admission(bench):
    assert not bench.start(ON, boot=2).methods


@pytest.mark.parametrize(("config", "state"), [(ON, "active"), (OFF, "inactive")])
def test_the_next_process_takes_the_watchdog_over(bench, config, state):
    bench.start(ON).stop(disarm=False)
    service = bench.start(config, boot=2)
    assert bench.read() == state
    assert bool(service.answer({})["watchdog"]) == (config is ON)


def test_the_release_after_a_crash_disarms_the_watchdog(bench):
    only_watchdog = replace(ON, self_fencing="watchdog")  # A failed release would use the real sysrq.
    bench.start(only_watchdog).stop(disarm=False)
    assert bench.read() == "active"
    release(bench.file)
    assert bench.read() == "inactive"


def test_a_removed_device_is_reported(bench):
    bench.start(ON)
    shutil.rmtree(bench.root / SYSFS)
    wait_until(lambda: bench.reports and bench.reports[-1].methods == ("sysrq",), "the loss is reported")


def with_history(**fields):
    return replace(ON, nodes={1: replace(NODE, **fields)})


@pytest.mark.parametrize("field", ["self_fence_methods", "self_fence_lost"])
def test_a_node_that_had_a_watchdog_loads_softdog_after_a_reboot(bench, field):
    bench.unload_watchdog()
    service = bench.start(with_history(**{field: ("watchdog",)}))
    assert service.answer({})["methods"] == ["sysrq", "watchdog"]
    assert bench.read("modprobe.log") == "softdog\n"


def test_softdog_is_tried_only_once(bench):
    bench.unload_watchdog()
    shutil.rmtree(bench.root / "unloaded")
    config = with_history(self_fence_methods=("watchdog",))
    service = bench.start(config)
    service.update_config(replace(config, self_fencing="watchdog"))
    wait_until(lambda: service.answer({})["setting"] == "watchdog", "the node has looked again")
    assert bench.read("modprobe.log") == "softdog\n"


@pytest.mark.parametrize(
    ("config", "changes"),
    [
        (with_history(self_fence_methods=("sysrq",)), {}),
        (replace(with_history(self_fence_methods=("watchdog",)), self_fencing="sysrq"), {}),
        (with_history(self_fence_methods=("watchdog",)), {"addresses": ("127.0.0.2",)}),
    ],
    ids=["never had one", "not wanted", "shared machine"],
)
def test_other_nodes_load_no_module(bench, config, changes):
    bench.unload_watchdog()
    bench.start(config, **changes).answer({"test": "auto"})
    assert not bench.read("modprobe.log")


def test_softdog_is_not_added_to_another_watchdog(bench):
    bench.unload_watchdog()
    shutil.copytree(bench.root / "unloaded", bench.root / SYSFS)
    bench.start(with_history(self_fence_methods=("watchdog",)))
    assert not bench.read("modprobe.log")


@pytest.mark.parametrize(("device", "loaded"), [("dev/watchdog", "softdog\n"), ("dev/watchdog1", "")])
def test_softdog_is_loaded_for_the_first_watchdog_in_the_node_file(bench, device, loaded):
    bench.unload_watchdog()
    bench.start(OFF, self_fence=(f"watchdog:{bench.root / device}",))
    assert bench.read("modprobe.log") == loaded


def test_the_service_fences_by_sysrq(bench):
    bench.start(replace(ON, self_fencing="sysrq")).fence("a test")
    wait_until(lambda: bench.read("proc/sysrq-trigger") == "b", "sysrq is triggered")
