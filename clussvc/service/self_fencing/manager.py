"""Self-fencing of one node. ``self_fence`` in its configuration file takes precedence over the cluster's setting.

A node arms for that setting only once it was admitted, because the log that it reads before may be outdated.
"""

from __future__ import annotations

import ipaddress
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, Final

import structlog

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.monitor.fencing.cluster_methods import ClusterMethods, Findings
from clussvc.monitor.fencing.machine import Machine
from clussvc.monitor.fencing.self_fence import SelfFenceMethod, fence_self
from clussvc.monitor.fencing.watchdog import WatchdogClock, WatchdogFeeder
from clussvc.plugin.masking import head
from clussvc.quorum.membership.self_fencing import METHODS_OF_SETTING, WATCHDOG_S_MIN, watchdog_timeout_s
from clussvc.service.self_fencing.file_methods import FileMethods
from clussvc.setup.node_config import NodeConfig
from clussvc.state.updates import ReportSelfFencing, Update

CHECK_INTERVAL_S: Final = 2.0
RETRY_S: Final = 5.0
"""Minimum interval between self-fencing attempts, in case the machine survives the first one."""
DETAIL_LENGTH_MAX: Final = 1_000

log = structlog.get_logger()


class SelfFencing:
    """Follows the setting in a thread, reports the result, and fences. Calls from the core thread do not block."""

    def __init__(
        self, file: NodeConfig, boot: int, machine: Machine, clock: WatchdogClock, execute: Callable[[Update], object]
    ) -> None:
        """Raises ClusterError(``self-fence-bad``)."""
        self._node = NodeId(file.node_id)
        self._boot = boot
        self._machine = machine
        self._execute = execute
        self.of_file = FileMethods(file.self_fence, clock)
        obstacle = _obstacle(file, machine)
        self._of_cluster = ClusterMethods(machine, file.run, clock, obstacle)
        self._may_load_softdog = not obstacle
        self._lock = threading.Lock()
        """Guards the devices and the setting."""
        self._config: Config | None = None
        self._setting = ""
        self._may_arm = False
        self._stopped = False
        self._used_s: float | None = None
        self._wake = threading.Event()

    def open(self, config: Config | None, timing: Timing) -> tuple[str, ...]:
        """Arm the node file's methods, or those of the previous process. Returns the problems of the former."""
        self._may_arm = self._of_cluster.take_over(watchdog_timeout_s(config) if config else WATCHDOG_S_MIN)
        if config is not None:
            self.update_config(config)
        self._follow()
        threading.Thread(target=self._run, name="self-fencing", daemon=True).start()
        for method in self.of_file.methods:
            if method.kind == "watchdog" and self._machine.is_first_watchdog(method.device):
                self._load_softdog()
        return self.of_file.open(timing)

    def stop(self, *, disarm: bool) -> None:
        """Stop feeding the watchdog. Pass ``disarm`` only if no resource can be running any more."""
        self.of_file.stop(disarm=disarm)
        with self._lock:
            self._stopped = True
            if disarm:
                self._of_cluster.use((), 0)
            elif self._of_cluster.feeder is not None:
                self._of_cluster.feeder.stop(disarm=False)
        self._wake.set()

    def update_config(self, config: Config) -> None:
        """Follow a new configuration."""
        before = self._config
        self._config = config
        own = config.nodes.get(self._node)
        if own is not None and own.up and own.boot == self._boot:
            self._may_arm = True
        if before is None or self._inputs(before) != self._inputs(config):
            self._wake.set()

    def _inputs(self, config: Config) -> object:
        return config.self_fencing and (config.self_fencing, config.timing, config.nodes.get(self._node))

    def _run(self) -> None:
        while not self._stopped:
            self._wake.wait(CHECK_INTERVAL_S if self._setting else None)
            self._wake.clear()
            self._follow()
            self._report()

    def _follow(self) -> None:
        with self._lock:
            if self._stopped:
                return
            may_arm = self._may_arm
            config = self._config
            setting = config.self_fencing if config and may_arm else ""
            kinds = () if self.of_file.methods else METHODS_OF_SETTING.get(setting, ())
            if "watchdog" in kinds and self._has_had_watchdog():
                self._load_softdog()
            before = self._of_cluster.armed
            self._of_cluster.use(kinds, watchdog_timeout_s(config) if config else WATCHDOG_S_MIN)
            self._setting = setting
            if self._of_cluster.armed != before:
                log.info("fence.methods", **self._describe(self._of_cluster.armed))

    def _has_had_watchdog(self) -> bool:
        own = self._config.nodes.get(self._node) if self._config else None
        return own is not None and "watchdog" in (*own.self_fence_methods, *own.self_fence_lost)

    def _load_softdog(self) -> None:
        """Replace a watchdog that has not returned after a reboot. Each process tries that once."""
        if self._may_load_softdog:
            self._may_load_softdog = False
            self._machine.load_softdog()

    def _report(self) -> None:
        """Propose this node's methods if the configuration has others. The next check repeats a failed proposal."""
        own = self._config.nodes.get(self._node) if self._config else None
        if own is None or not own.up or not self._setting or self._stopped:
            return
        state = self.answer({})
        methods = tuple(state["methods"])
        if (methods, state["detail"]) != (own.self_fence_methods, own.self_fence_detail):
            self._execute(
                ReportSelfFencing(node=own.id, setting=self._setting, methods=methods, detail=state["detail"])
            )

    def answer(self, question: Mapping[str, Any]) -> dict[str, Any]:
        """Answer the node query: the methods in use, or those that would work with the setting in ``test``."""
        with self._lock:
            if self.of_file.methods:
                findings = self.of_file.findings()
            elif "test" in question and self._config is not None and not self._stopped:
                findings = self._of_cluster.test(METHODS_OF_SETTING[question["test"]], watchdog_timeout_s(self._config))
            else:
                findings = self._of_cluster.armed
            return self._describe(findings)

    def _describe(self, findings: Findings) -> dict[str, Any]:
        watchdog = next((method for method in findings.methods if method.kind == "watchdog"), None)
        return {
            "setting": self._setting,
            "methods": sorted({method.kind for method in findings.methods}),
            "watchdog": str(watchdog.device) if watchdog else "",
            "timeout_s": watchdog.timeout_s if watchdog else 0,
            "node_file": bool(self.of_file.methods),
            "detail": head("; ".join(findings.problems), DETAIL_LENGTH_MAX),
        }

    @property
    def methods(self) -> tuple[SelfFenceMethod, ...]:
        """The methods that ``fence`` would use."""
        return self.of_file.methods or self._of_cluster.armed.methods

    def monitors_use_sysrq(self) -> bool:
        """Return whether the cluster's setting has armed sysrq. Monitors get the node file's methods at their start."""
        return self._of_cluster.uses_sysrq

    @property
    def _feeder(self) -> WatchdogFeeder | None:
        return self.of_file.feeder or self._of_cluster.feeder

    def feed_watchdog(self, until_ms: int) -> None:
        """Allow the watchdog to be fed until ``until_ms``, because the core is alive."""
        feeder = self._feeder
        if feeder is not None:
            feeder.feed_until(until_ms)

    def fence(self, reason: str) -> None:
        """Fence this machine by all its methods, or log a critical error if there is none."""
        if not self.methods:
            log.critical("fence.not-configured", because=reason, remedy="run 'cluster self-fence enable'")
            return
        now_s = time.monotonic()
        if self._used_s is not None and now_s - self._used_s < RETRY_S:
            return
        self._used_s = now_s
        log.critical("fence.self", because=reason, means=[str(method) for method in self.methods])
        threading.Thread(target=self._fence, name="fence-self", daemon=True).start()

    def _fence(self) -> None:
        feeder = self._feeder
        fence_self(
            self.methods,
            expire_watchdog=lambda: feeder.expire() if feeder is not None else None,
            report=lambda method, outcome: log.critical("fence.used", means=method, outcome=outcome),
            sysrq=self._machine.sysrq,
        )


def _obstacle(file: NodeConfig, machine: Machine) -> str:
    """Return why the cluster's setting must arm nothing on this node, or an empty string."""
    if [entry.strip().casefold() for entry in file.self_fence] == ["none"]:
        return 'its configuration file has self_fence = "none"; remove that, and restart its service'
    if any(ipaddress.ip_address(address).is_loopback for address in file.addresses):
        return "it has a loopback address, so it shares its machine with the other nodes"
    return machine.sharing_problem()
