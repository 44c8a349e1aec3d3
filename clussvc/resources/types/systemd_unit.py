"""A unit of systemd in the hands of the cluster: started, stopped, ended at once, judged.

What is asked of systemd is repeated until its properties say that it is so, since a ``systemctl`` that is told to start
or stop may lose its connection (systemd re-executes itself) or wait behind others. Each call has a limit; systemd goes
on with what it was told.

A *unit* here is a small family: the unit itself, and those that are started and stopped with it. ``postgresql`` of
Debian, for one, does nothing itself: its databases are units of their own, which go on stopping after it has stopped.

Ending at once does not wait for systemd, which may be busy with itself for longer than a node may take to let go of
everything: the processes are killed through their control groups, which are known since the start.

At a shutdown systemd has put a stop of every unit into its queue, and that of a clustered unit waits for the end of the
cluster service (see :mod:`clussvc.resources.types.unit_override`), which waits for the unit. So it is stopped out of
turn then.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.types import unit_override
from clussvc.resources.types.base import CANNOT_ASK, STILL_RUNNING
from clussvc.resources.types.systemctl import Run, Systemctl, Unit, unit_name
from clussvc.resources.types.unit_processes import UnitProcesses, members

STOP_ROUND_MS: Final = 5_000
"""After this time a stop is asked for anew; something may have come before it."""
KILL_ROUND_MS: Final = 1_000
"""How long what was killed may take to be gone before it is killed again."""
UNDO_MS: Final = 1_500
"""How long commands may take that undo what a unit did, when it is ended at once."""
ENDING_MS: Final = 1_000
"""How long a unit that is being stopped may take before it counts as one that runs."""
SETTLE_MS: Final = 20_000
"""How long a unit that is being restarted by hand may take before it counts as dead."""
FRESH_MS: Final = 100
"""For so long an answer is not asked for again; the monitor asks after each start and stop."""
PAUSE_MS: Final = 50

_SHUTDOWN: Final = "--job-mode=ignore-dependencies"


class SystemdUnit:
    """One unit, by the name that an administrator gave it."""

    def __init__(self, typed: str, run: Run, warn: Callable[[str], None], groups: Sequence[str] | None = None) -> None:
        """``warn`` is told what people should know; ``groups`` is what another object of the unit had by that name."""
        self._typed = typed
        self._ask = Systemctl(run)
        self._warn = warn
        self._looked: list[Unit] = []
        """The family before the start."""
        self._served: dict[str, Unit] = {}
        """What served after the start, as it was last seen."""
        self._processes: tuple[UnitProcesses, ...] | None = None
        """Theirs; None: this machine does not show them."""
        self.groups = groups
        """The control groups whose end is the end of it all; None: it cannot be ended without systemd."""
        self._held = False
        """systemd does not restart it."""
        self._killed = False
        self._fresh: tuple[bool, int] = (False, 0)
        """Whether it runs, and when that was seen after a start or a stop."""
        self._unanswered = False

    # --- starting -------------------------------------------------------------------------------------------------

    def start(self, limit_ms: int) -> None:
        """Start it, and return when it serves. Raises ClusterError: ``cannot-ask``, ``bad-property``, ``no-instance``,
        ``service-not-found``, ``service-masked``, ``service-failed``."""
        deadline_ms = monotonic_ms() + limit_ms
        name = unit_name(self._typed)
        before = self._looked or self._family(name)
        check_loaded(before[0])
        if before[0].enabled:
            self._warn(
                f"systemd starts {before[0].id} at every boot of this node, beside the cluster;"
                f" leave that to the cluster: systemctl disable {before[0].id}"
            )
        # An action must not be repeated, so what is changed about it has to be in force first.
        held = self._take_over(before, at_once=any(unit.type == "oneshot" for unit in before))
        family, output = self._bring_up(name, deadline_ms)
        if held and not all(map(unit_override.in_force, family)):
            held = self._take_over(family, at_once=True)
            if _missing(family):
                family, output = self._bring_up(name, deadline_ms)
        if missing := _missing(family):
            raise ClusterError("service-failed", self._why_not(missing[0], output))
        self._held = held
        self._killed = False
        self._fresh = True, monotonic_ms()
        self._watch(family)

    def _take_over(self, family: Sequence[Unit], *, at_once: bool) -> bool:
        """Have systemd leave it to the cluster; False when it does not."""
        try:
            unit_override.write(family)
            if at_once:
                unit_override.put_in_force(self._ask, family)
        except ClusterError as error:
            self._warn(f"systemd may restart {family[0].id} by itself: {error.message}")
            return False
        return True

    def _bring_up(self, name: str, deadline_ms: int) -> tuple[list[Unit], str]:
        """Start it, and wait until it stands still one way or the other; what systemctl said if it failed."""
        while True:
            status, output = self._ask.call("start", "--", name, limit_ms=deadline_ms - monotonic_ms())
            family: list[Unit] = []
            try:
                family = self._family(name)
            except ClusterError as error:
                if error.code != CANNOT_ASK or monotonic_ms() >= deadline_ms:
                    raise
            if family and all(unit.settled for unit in family):
                return family, output if status else ""
            if monotonic_ms() >= deadline_ms:
                raise ClusterError("service-failed", f"it did not start in time: {_describe(family)}")
            time.sleep(PAUSE_MS / 1000)

    def _watch(self, family: Sequence[Unit]) -> None:
        """Take down how it can be watched and ended without systemd."""
        serving = [unit for unit in family if unit.serves]
        self._served = {unit.id: unit for unit in serving}
        processes = [UnitProcesses(unit.control_group, unit.main_pid) for unit in serving if unit.control_group]
        self._processes = tuple(processes) if all(each.can_be_seen() for each in processes) else None
        if self._held and self._processes is not None and not any(unit.needs_systemd_to_end for unit in serving):
            self.groups = [each.group for each in processes]

    def _why_not(self, unit: Unit, output: str) -> str:
        text = unit.describe()
        if unit.active == "inactive" and not output:
            text += ": it ended as soon as it was started, or a condition in its unit file is not met on this node"
        said = self._ask.last_words(unit.id) or output
        return f"{text}. Its journal: {said}" if said else f"{text}; journalctl -u {unit.id} says more"

    # --- stopping -------------------------------------------------------------------------------------------------

    def stop(self, limit_ms: int) -> None:
        """Stop it in order, as long as its unit allows, and return when it is gone.

        Raises ClusterError: ``still-running``, ``cannot-ask``.
        """
        deadline_ms = monotonic_ms() + limit_ms
        shutdown = False
        family = self._known()
        while running := self._running(family):
            left_ms = deadline_ms - monotonic_ms()
            if left_ms <= 0:
                raise ClusterError(STILL_RUNNING, f"it did not stop in time: {_describe(running)}")
            self._kill([unit for unit in running if unit.left_over])
            shutdown = shutdown or _waits_for_shutdown(running)
            self._stop(running, min(left_ms, STOP_ROUND_MS))
            # What systemd has read stays in force, and the next look tells whether it has to forget it.
            unit_override.remove(unit.id for unit in family)
            family = self._known()
        self._is_gone(family)
        if not shutdown:
            try:
                unit_override.reload_without(self._ask, family)
            except ClusterError as error:
                self._warn(f"systemd still keeps {self._typed} as the cluster wanted it: {error.message}")

    def end(self, limit_ms: int) -> None:
        """End it at once, and return when it is gone. Raises ClusterError: ``still-running``, ``cannot-ask``."""
        if self._end_without_systemd():
            return
        begun_ms = monotonic_ms()
        while running := self._running(family := self._known()):
            passed_ms = monotonic_ms() - begun_ms
            if passed_ms >= limit_ms:
                raise ClusterError(STILL_RUNNING, f"it was killed and is not gone: {_describe(running)}")
            self._kill([unit for unit in running if passed_ms >= UNDO_MS or not unit.undone_by_commands])
            self._stop(running, min(limit_ms - passed_ms, KILL_ROUND_MS))
        self._is_gone(family)

    def _end_without_systemd(self) -> bool:
        """Kill all processes; False when that was not all, or something would start it again."""
        if self.groups is None:
            return False
        dead = [UnitProcesses(group).kill(KILL_ROUND_MS) for group in self.groups]
        self._killed = all(dead)
        if self._killed:
            name = unit_name(self._typed)
            # systemd will see for itself, and need not have done so now.
            with contextlib.suppress(ClusterError):
                self._ask.call("stop", "--no-block", "--", name, limit_ms=KILL_ROUND_MS)
            unit_override.remove([name, *(group.rpartition("/")[2] for group in self.groups)])
        return self._killed

    def _kill(self, units: Sequence[Unit]) -> None:
        """Send SIGKILL to every process of these units; it matters only that they are gone afterwards."""
        if units:
            names = [unit.id for unit in units]
            self._ask.call("kill", "--signal=SIGKILL", "--", *names, limit_ms=KILL_ROUND_MS)

    def _stop(self, units: Sequence[Unit], limit_ms: int) -> None:
        """Ask for the stop, also of what would start them again, and wait for it."""
        names = dict.fromkeys(name for unit in units for name in (unit.id, *unit.triggered_by))
        mode = [_SHUTDOWN] if _waits_for_shutdown(units) else []
        status, _ = self._ask.call("stop", *mode, "--", *names, limit_ms=limit_ms)
        if status:
            time.sleep(PAUSE_MS / 1000)

    def _is_gone(self, family: Sequence[Unit]) -> None:
        unit_override.remove(unit.id for unit in family)
        self._served = {}
        self._fresh = False, monotonic_ms()

    # --- judging --------------------------------------------------------------------------------------------------

    def runs(self) -> bool:
        """Whether anything of it runs, whoever started it. Raises ClusterError ``cannot-ask``."""
        if self._killed:
            return any(map(members, self.groups or ()))
        if self._was_seen(runs=False):
            return False
        deadline_ms = monotonic_ms() + ENDING_MS
        while running := self._running(family := self._known()):
            # systemd may not have noted yet that it was ended a moment ago.
            if monotonic_ms() >= deadline_ms or any(unit.active != "deactivating" for unit in running):
                break
            time.sleep(PAUSE_MS / 1000)
        self._looked = family
        return bool(running)

    def looks_alive(self) -> bool:
        """Whether the processes that it was started with still run; systemd is not asked."""
        if self._processes is None:
            return False
        return all(each.serve() for each in self._processes)

    def check(self) -> bool:
        """Whether it serves. Raises ClusterError ``service-ended``, which says why not.

        Where systemd does not answer, its processes decide: a healthy service must not be ended because somebody else
        is busy.
        """
        if self._was_seen(runs=True):
            return True
        deadline_ms = monotonic_ms() + SETTLE_MS
        while True:
            try:
                family = self._known()
            except ClusterError as error:
                if error.code != CANNOT_ASK:
                    raise
                return self._seems_alive(error)
            self._unanswered = False
            lost = [unit for unit in family if not self._still_serves(unit)]
            if not lost:
                if not self.looks_alive():
                    # It was restarted by hand.
                    self._watch(family)
                return True
            # Somebody restarts it by hand, or a package does.
            if monotonic_ms() >= deadline_ms or not all(unit.job for unit in lost):
                raise ClusterError("service-ended", _describe(lost))
            time.sleep(PAUSE_MS / 1000)

    def _was_seen(self, *, runs: bool) -> bool:
        """Whether that was the answer a moment ago."""
        known, seen_ms = self._fresh
        return known is runs and monotonic_ms() < seen_ms + FRESH_MS

    def _still_serves(self, unit: Unit) -> bool:
        before = self._served.get(unit.id)
        if before is None:
            # A part that has never served.
            return bool(self._served)
        # Units that systemd makes of init scripts stay active when their daemon dies.
        return unit.serves and not (unit.source and before.sub == "running" and unit.sub == "exited")

    def _seems_alive(self, error: ClusterError) -> bool:
        if not self._unanswered:
            self._unanswered = True
            self._warn(f"{error.message}; until it does, the processes of the service are looked at")
        if self._processes is not None and not self.looks_alive():
            raise ClusterError("service-ended", f"the main process of {self._typed} has ended")
        return True

    # --- the family -----------------------------------------------------------------------------------------------

    def _known(self) -> list[Unit]:
        """The family; nobody where there can be no such unit."""
        try:
            name = unit_name(self._typed)
        except ClusterError:
            return []
        return self._family(name)

    def _family(self, name: str) -> list[Unit]:
        """The unit, and those that live with it."""
        (unit,) = self._ask.show([name])
        return [unit, *self._ask.show(unit.parts)]

    def _running(self, family: Sequence[Unit]) -> list[Unit]:
        """What runs of the family, and of what it starts now and then."""
        triggered = self._ask.show(family[0].triggers) if family else []
        return [unit for unit in (*family, *triggered) if unit.runs]


def _missing(family: Sequence[Unit]) -> list[Unit]:
    """What does not serve after the start, and should; parts whose conditions are not met here are not wanted."""
    return [unit for unit in family if not unit.serves and (unit.wanted_here or unit is family[0])]


def _waits_for_shutdown(units: Sequence[Unit]) -> bool:
    """A unit that serves, and for which something is planned that does not begin."""
    return any(unit.active == "active" and unit.job for unit in units)


def check_loaded(unit: Unit) -> None:
    """Say what keeps a unit from being started, and the way out."""
    if unit.load == "not-found":
        raise ClusterError(
            "service-not-found",
            f"systemd knows no unit {unit.id} on this node: install the service here, correct ServiceName"
            " (systemctl list-unit-files shows all names), or remove this node from the possible owners",
        )
    if unit.load == "masked":
        raise ClusterError(
            "service-masked", f"{unit.id} is masked on this node, so it cannot be started: systemctl unmask {unit.id}"
        )
    if unit.load in ("bad-setting", "error"):
        raise ClusterError(
            "service-failed",
            f"systemd cannot use the unit file: {unit.load_error or unit.load}; systemctl status {unit.id} says more",
        )


def _describe(units: Sequence[Unit]) -> str:
    return ", ".join(unit.describe() for unit in units)
