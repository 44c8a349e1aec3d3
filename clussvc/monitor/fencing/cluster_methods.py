"""The self-fencing methods that a node finds and arms for ``cluster self-fence``."""

from __future__ import annotations

import contextlib
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.monitor.fencing.armed_record import ArmedRecord, read_armed, write_armed
from clussvc.monitor.fencing.machine import Machine
from clussvc.monitor.fencing.self_fence import SelfFenceMethod
from clussvc.monitor.fencing.watchdog import Watchdog, WatchdogClock, WatchdogFeeder


@dataclass(frozen=True, slots=True, kw_only=True)
class Findings:
    """The methods that work, and why the others do not."""

    methods: tuple[SelfFenceMethod, ...] = ()
    problems: tuple[str, ...] = ()


class ClusterMethods:
    """Tests, arms and disarms them. Calls must not overlap, but any thread may read the attributes."""

    def __init__(self, machine: Machine, run_dir: Path, clock: WatchdogClock, obstacle: str) -> None:
        """``obstacle`` is the reason, if there is one, why this node must never reset its machine."""
        self._machine = machine
        self._run_dir = run_dir
        self._clock = clock
        self._obstacle = obstacle
        self._timeout_s = 0
        """The timeout that was last asked for. The driver may have rounded it up."""
        self._unfit: dict[Path, str] = {}
        """The devices that failed with that timeout. Only a test opens them again."""
        self.feeder: WatchdogFeeder | None = None
        self.armed = Findings()

    def take_over(self, timeout_s: int) -> bool:
        """Feed the watchdog of the previous service process, and return whether that process had armed anything."""
        record = ArmedRecord() if self._obstacle else read_armed(self._run_dir)
        if record.watchdog:
            self._timeout_s = timeout_s
            with contextlib.suppress(ClusterError):
                self._feed(self._machine.open_watchdog(Path(record.watchdog), timeout_s))
        return record != ArmedRecord()

    def test(self, kinds: Collection[str], timeout_s: int) -> Findings:
        """Return what ``use`` would arm. An idle watchdog is started and stopped at once."""
        self._unfit.clear()
        return self._find(kinds, timeout_s, keep=False)

    def use(self, kinds: Collection[str], timeout_s: int) -> None:
        """Arm those of these kinds that work, and disarm all others."""
        has_changed = timeout_s != self._timeout_s
        self._timeout_s = timeout_s
        if has_changed:
            self._unfit.clear()
        feeder = self.feeder
        if feeder is not None and feeder.has_expired:
            return
        if feeder is not None and (has_changed or feeder.has_failed or "watchdog" not in kinds):
            self.feeder = None
            feeder.stop(disarm=True)
        self.armed = self._find(kinds, timeout_s, keep=True)
        with contextlib.suppress(OSError):
            self._record(self.feeder.watchdog.device if self.feeder else None)

    @property
    def uses_sysrq(self) -> bool:
        """Whether sysrq is armed."""
        return any(method.kind == "sysrq" for method in self.armed.methods)

    def _find(self, kinds: Collection[str], timeout_s: int, *, keep: bool) -> Findings:
        if kinds and self._obstacle:
            return Findings(problems=(self._obstacle,))
        methods = []
        problems = []
        if "sysrq" in kinds:
            problem = self._machine.sysrq_problem()
            if problem:
                problems.append(problem)
            else:
                methods.append(SelfFenceMethod(kind="sysrq"))
        if "watchdog" in kinds:
            try:
                watchdog = self.feeder.watchdog if self.feeder else self._find_watchdog(timeout_s, keep=keep)
                methods.append(SelfFenceMethod(kind="watchdog", device=watchdog.device, timeout_s=watchdog.timeout_s))
            except ClusterError as error:
                problems.append(error.message)
        return Findings(methods=tuple(methods), problems=tuple(problems))

    def _find_watchdog(self, timeout_s: int, *, keep: bool) -> Watchdog:
        """Return the first device that works. Raises ClusterError with the problems of all."""
        problems = []
        for device in self._machine.watchdogs():
            problem = self._machine.watchdog_problem(device) or self._unfit.get(device)
            if problem:
                problems.append(problem)
                continue
            try:
                return self._try(device, timeout_s, keep=keep)
            except ClusterError as error:
                self._unfit[device] = error.message
                problems.append(error.message)
            except OSError as error:
                problems.append(f"the use of {device} cannot be recorded in {self._run_dir} ({error.strerror})")
        none = "it has no watchdog; add one, or run 'modprobe softdog'"
        raise ClusterError("watchdog-unusable", "; ".join(problems) or none)

    def _try(self, device: Path, timeout_s: int, *, keep: bool) -> Watchdog:
        if keep:
            self._record(device)
        watchdog = self._machine.open_watchdog(device, timeout_s)
        if keep:
            self._feed(watchdog)
        else:
            watchdog.disarm()
        return watchdog

    def _feed(self, watchdog: Watchdog) -> None:
        self.feeder = WatchdogFeeder(watchdog, self._clock)
        self.feeder.start()

    def _record(self, device: Path | None) -> None:
        write_armed(self._run_dir, ArmedRecord(sysrq=self.uses_sysrq, watchdog=str(device or "")))
