"""A unit of systemd in the hands of the cluster: started, stopped, ended at once, judged.

What is asked of systemd is repeated until its properties say that it is so, since a ``systemctl`` that is told to start
or stop may lose its connection (systemd re-executes itself) or wait behind others. Each call has a limit; systemd goes
on with what it was told.

A *unit* here is a small family: the unit itself, and those that are started and stopped with it. ``postgresql`` of
Debian, for one, does nothing itself: its databases are units of their own, which go on stopping after it has stopped.

Ending at once does not wait for systemd, which may be busy with itself for longer than a node may take to let go of
everything: the processes are killed through their control groups, which are known since the start.

At a shutdown systemd has put a stop of every unit into its queue, and that of a clustered unit waits for the end of the
cluster service (see :mod:`clussvc.resources.types.service.unit_override`), which waits for the unit. So it is stopped
out of turn then.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from typing import Final

from clussvc.linux.syscalls import monotonic_ms
from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import CANNOT_ASK, STILL_RUNNING
from clussvc.resources.types.service import unit_override
from clussvc.resources.types.service.systemctl import Run, Systemctl, UnitStatus, unit_name
from clussvc.resources.types.service.unit_processes import UnitProcesses, members

STOP_ROUND_MS: Final = 5_000
"""After this time a stop is asked for anew; something may have come before it."""
KILL_ROUND_MS: Final = 1_000
"""How long what was killed may take to be gone before it is killed again."""
UNDO_MS: Final = 1_500
"""How long commands may take that undo what a unit did, when it is ended at once."""
DEACTIVATING_MS: Final = 1_000
"""How long a unit that is being stopped may take before it counts as one that runs."""
SETTLE_MS: Final = 20_000
"""How long a unit that is being restarted by hand may take before it counts as dead."""
CACHE_MS: Final = 100
"""For so long an answer is not asked for again; the monitor asks after each start and stop."""
PAUSE_MS: Final = 50

_SHUTDOWN: Final = "--job-mode=ignore-dependencies"


class SystemdUnit:
    """One unit, by the name that an administrator gave it."""

    def __init__(self, typed: str, run: Run, warn: Callable[[str], None], groups: Sequence[str] | None = None) -> None:
        """``warn`` is told what people should know; ``groups`` is what another object of the unit had by that name."""
        self._typed = typed
        self._systemctl = Systemctl(run)
        self._warn = warn
        self._family_before_start: list[UnitStatus] = []
        """The family before the start."""
        self._active_units: dict[str, UnitStatus] = {}
        """What served after the start, as it was last seen."""
        self._processes: tuple[UnitProcesses, ...] | None = None
        """Theirs; None: this machine does not show them."""
        self.groups = groups
        """The control groups whose end is the end of it all; None: it cannot be ended without systemd."""
        self._overridden = False
        """systemd does not restart it."""
        self._killed = False
        self._cached_state: tuple[bool, int] = (False, 0)
        """Whether it runs, and when that was seen after a start or a stop."""
        self._unanswered = False

    # --- starting -------------------------------------------------------------------------------------------------

    def start(self, limit_ms: int) -> None:
        """Start it, and return when it serves. Raises ClusterError: ``cannot-ask``, ``bad-property``, ``no-instance``,
        ``service-not-found``, ``service-masked``, ``service-failed``."""
        deadline_ms = monotonic_ms() + limit_ms
        name = unit_name(self._typed)
        before = self._family_before_start or self._family(name)
        check_loaded(before[0])
        if before[0].enabled:
            self._warn(
                f"systemd starts {before[0].id} at every boot of this node, beside the cluster;"
                f" leave that to the cluster: systemctl disable {before[0].id}"
            )
        # An action must not be repeated, so what is changed about it has to be in force first.
        overridden = self._apply_override(before, reload_now=any(unit.type == "oneshot" for unit in before))
        family, output = self._bring_up(name, deadline_ms)
        if overridden and not all(map(unit_override.is_loaded, family)):
            overridden = self._apply_override(family, reload_now=True)
            if _missing(family):
                family, output = self._bring_up(name, deadline_ms)
        if missing := _missing(family):
            raise ClusterError("service-failed", self._explain_start_failure(missing[0], output))
        self._overridden = overridden
        self._killed = False
        self._cached_state = True, monotonic_ms()
        self._watch(family)

    def _apply_override(self, family: Sequence[UnitStatus], *, reload_now: bool) -> bool:
        """Have systemd leave it to the cluster; False when it does not."""
        try:
            unit_override.write(family)
            if reload_now:
                unit_override.load(self._systemctl, family)
        except ClusterError as error:
            self._warn(f"systemd may restart {family[0].id} by itself: {error.message}")
            return False
        return True

    def _bring_up(self, name: str, deadline_ms: int) -> tuple[list[UnitStatus], str]:
        """Start it, and wait until it stands still one way or the other; what systemctl said if it failed."""
        while True:
            status, output = self._systemctl.call("start", "--", name, limit_ms=deadline_ms - monotonic_ms())
            family: list[UnitStatus] = []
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

    def _watch(self, family: Sequence[UnitStatus]) -> None:
        """Take down how it can be watched and ended without systemd."""
        active = [unit for unit in family if unit.is_active]
        self._active_units = {unit.id: unit for unit in active}
        processes = [UnitProcesses(unit.control_group, unit.main_pid) for unit in active if unit.control_group]
        self._processes = tuple(processes) if all(each.is_visible() for each in processes) else None
        if self._overridden and self._processes is not None and not any(unit.needs_systemd_to_stop for unit in active):
            self.groups = [each.group for each in processes]

    def _explain_start_failure(self, unit: UnitStatus, output: str) -> str:
        text = unit.describe()
        if unit.active == "inactive" and not output:
            text += ": it ended as soon as it was started, or a condition in its unit file is not met on this node"
        journal = self._systemctl.recent_journal(unit.id) or output
        return f"{text}. Its journal: {journal}" if journal else f"{text}; journalctl -u {unit.id} says more"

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
            self._kill([unit for unit in running if unit.has_leftover_processes])
            shutdown = shutdown or _waits_for_shutdown(running)
            self._stop(running, min(left_ms, STOP_ROUND_MS))
            # What systemd has read stays in force, and the next look tells whether it has to forget it.
            unit_override.remove(unit.id for unit in family)
            family = self._known()
        self._mark_stopped(family)
        if not shutdown:
            try:
                unit_override.reload_without(self._systemctl, family)
            except ClusterError as error:
                self._warn(f"systemd still keeps {self._typed} as the cluster wanted it: {error.message}")

    def kill(self, limit_ms: int) -> None:
        """End it at once, and return when it is gone. Raises ClusterError: ``still-running``, ``cannot-ask``."""
        if self._kill_without_systemd():
            return
        begun_ms = monotonic_ms()
        while running := self._running(family := self._known()):
            passed_ms = monotonic_ms() - begun_ms
            if passed_ms >= limit_ms:
                raise ClusterError(STILL_RUNNING, f"it was killed and is not gone: {_describe(running)}")
            self._kill([unit for unit in running if passed_ms >= UNDO_MS or not unit.undone_by_commands])
            self._stop(running, min(limit_ms - passed_ms, KILL_ROUND_MS))
        self._mark_stopped(family)

    def _kill_without_systemd(self) -> bool:
        """Kill all processes; False when that was not all, or something would start it again."""
        if self.groups is None:
            return False
        dead = [UnitProcesses(group).kill(KILL_ROUND_MS) for group in self.groups]
        self._killed = all(dead)
        if self._killed:
            name = unit_name(self._typed)
            # systemd will see for itself, and need not have done so now.
            with contextlib.suppress(ClusterError):
                self._systemctl.call("stop", "--no-block", "--", name, limit_ms=KILL_ROUND_MS)
            unit_override.remove([name, *(group.rpartition("/")[2] for group in self.groups)])
        return self._killed

    def _kill(self, units: Sequence[UnitStatus]) -> None:
        """Send SIGKILL to every process of these units; it matters only that they are gone afterwards."""
        if units:
            names = [unit.id for unit in units]
            self._systemctl.call("kill", "--signal=SIGKILL", "--", *names, limit_ms=KILL_ROUND_MS)

    def _stop(self, units: Sequence[UnitStatus], limit_ms: int) -> None:
        """Ask for the stop, also of what would start them again, and wait for it."""
        names = dict.fromkeys(name for unit in units for name in (unit.id, *unit.triggered_by))
        mode = [_SHUTDOWN] if _waits_for_shutdown(units) else []
        status, _ = self._systemctl.call("stop", *mode, "--", *names, limit_ms=limit_ms)
        if status:
            time.sleep(PAUSE_MS / 1000)

    def _mark_stopped(self, family: Sequence[UnitStatus]) -> None:
        unit_override.remove(unit.id for unit in family)
        self._active_units = {}
        self._cached_state = False, monotonic_ms()

    # --- judging --------------------------------------------------------------------------------------------------

    def runs(self) -> bool:
        """Whether anything of it runs, whoever started it. Raises ClusterError ``cannot-ask``."""
        if self._killed:
            return any(map(members, self.groups or ()))
        if self._was_seen(runs=False):
            return False
        deadline_ms = monotonic_ms() + DEACTIVATING_MS
        while running := self._running(family := self._known()):
            # systemd may not have noted yet that it was ended a moment ago.
            if monotonic_ms() >= deadline_ms or any(unit.active != "deactivating" for unit in running):
                break
            time.sleep(PAUSE_MS / 1000)
        self._family_before_start = family
        return bool(running)

    def looks_alive(self) -> bool:
        """Whether the processes that it was started with still run; systemd is not asked."""
        if self._processes is None:
            return False
        return all(each.are_running() for each in self._processes)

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
            lost = [unit for unit in family if not self._still_active(unit)]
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
        known, seen_ms = self._cached_state
        return known is runs and monotonic_ms() < seen_ms + CACHE_MS

    def _still_active(self, unit: UnitStatus) -> bool:
        before = self._active_units.get(unit.id)
        if before is None:
            # A part that has never served.
            return bool(self._active_units)
        # Units that systemd makes of init scripts stay active when their daemon dies.
        return unit.is_active and not (unit.source and before.sub == "running" and unit.sub == "exited")

    def _seems_alive(self, error: ClusterError) -> bool:
        if not self._unanswered:
            self._unanswered = True
            self._warn(f"{error.message}; until it does, the processes of the service are looked at")
        if self._processes is not None and not self.looks_alive():
            raise ClusterError("service-ended", f"the main process of {self._typed} has ended")
        return True

    # --- the family -----------------------------------------------------------------------------------------------

    def _known(self) -> list[UnitStatus]:
        """The family; nobody where there can be no such unit."""
        try:
            name = unit_name(self._typed)
        except ClusterError:
            return []
        return self._family(name)

    def _family(self, name: str) -> list[UnitStatus]:
        """The unit, and those that live with it."""
        (unit,) = self._systemctl.show([name])
        return [unit, *self._systemctl.show(unit.parts)]

    def _running(self, family: Sequence[UnitStatus]) -> list[UnitStatus]:
        """What runs of the family, and of what it starts now and then."""
        triggered = self._systemctl.show(family[0].triggers) if family else []
        return [unit for unit in (*family, *triggered) if unit.runs]


def _missing(family: Sequence[UnitStatus]) -> list[UnitStatus]:
    """What does not serve after the start, and should; parts whose conditions are not met here are not wanted."""
    return [unit for unit in family if not unit.is_active and (unit.conditions_met or unit is family[0])]


def _waits_for_shutdown(units: Sequence[UnitStatus]) -> bool:
    """A unit that serves, and for which something is planned that does not begin."""
    return any(unit.active == "active" and unit.job for unit in units)


def check_loaded(unit: UnitStatus) -> None:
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


def _describe(units: Sequence[UnitStatus]) -> str:
    return ", ".join(unit.describe() for unit in units)
