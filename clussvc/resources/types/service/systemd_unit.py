"""systemd unit control: start, stop, kill and health checks for Generic Service.

A request is repeated until the unit's properties show the result, because ``systemctl start`` and ``stop`` may lose
their connection when systemd re-executes itself, or may wait behind other jobs. Each call has a timeout, after which
systemd still carries out the job.

The code handles a *family* (:mod:`.unit_family`). Debian's ``postgresql``, for example, does nothing itself. Its
databases are separate units, which are still stopping after it has stopped.

A kill does not wait for systemd, which may be busy for longer than a node's release budget. The processes are killed
through their control groups, which were recorded at the start. Only systemd can stop a timer, socket, path or mount, so
for those it must confirm the stop afterwards.

A suspension freezes the same control groups, also without systemd (:mod:`.unit_processes`). Its SIGTERM and SIGCONT do
not make a frozen process run. It removes the control groups when the processes have been killed. ``ExecStop`` is
blocked from the suspension until the resume, or until systemd has stopped the unit (:mod:`.unit_override`).

At a shutdown systemd has queued a stop job for every unit. The job of a clustered unit waits for the cluster service to
stop (see :mod:`.unit_override`), which in turn waits for the unit. The unit is then stopped with its ordering
dependencies ignored.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc.model.errors import ClusterError, ProgramCrashed
from clussvc.model.resources.stops import with_time_advice
from clussvc.plugin.types.base import CANNOT_ASK, STILL_RUNNING
from clussvc.resources.types.service import package_manager, unit_family, unit_guard, unit_override
from clussvc.resources.types.service.systemctl import Run, Systemctl, UnitStatus, unit_name
from clussvc.resources.types.service.unit_processes import UnitProcesses, kill_mount_users, members
from clussvc.system import cancellation
from clussvc.system.syscalls import monotonic_ms

STOP_ROUND_MS: Final = 5_000
"""A stop is requested again after this time, because another job may have replaced it."""
KILL_ROUND_MS: Final = 1_000
"""Time to wait for killed processes before they are killed again."""
CONFIRM_MS: Final = 3_000
"""Time for systemd to stop a killed unit whose commands are blocked."""
UNDO_MS: Final = 1_500
"""Time for a unit's stop commands when it is being killed."""
DEACTIVATING_MS: Final = 1_000
"""Time to wait for a deactivating unit before it counts as running."""
SETTLE_MS: Final = 20_000
"""Time to wait for a manual restart before the unit counts as failed."""
CACHE_MS: Final = 100
"""Time for which a state is cached. The monitor queries it right after each start and stop."""
UPGRADE_MS: Final = 600_000
"""Time to wait for a package upgrade that has stopped the unit, unless the limit of its start is longer."""
PAUSE_MS: Final = 50

_CRASHES: Final = ("exit-code", "core-dump", "oom-kill")
"""The results of a unit that has ended by its own fault, and was not stopped or killed by somebody."""
_SHUTDOWN: Final = "--job-mode=ignore-dependencies"


class SystemdUnit:
    """Controls one unit and its family, given the name that the administrator configured."""

    def __init__(
        self, typed: str, run: Run, warn: Callable[[str], None], record: Mapping[str, Any] | None = None
    ) -> None:
        """``warn`` receives warnings for the administrator. ``record`` is the undo record of a dead monitor, if any."""
        record = record or {}
        self._typed = typed
        self._systemctl = Systemctl(run)
        self._warn = warn
        self._family_before_start: list[UnitStatus] = []
        """The family as it was before the start."""
        self._active_units: dict[str, UnitStatus] = {}
        """The units that were active after the start, as last seen."""
        self._processes: tuple[UnitProcesses, ...] | None = None
        """The processes of those units; None if this machine does not expose them."""
        self.groups: Sequence[str] | None = record.get("groups")
        """The control groups whose kill stops the whole family; None if stopping it needs systemd."""
        self._members: dict[str, str] = dict(record.get("members", {}))
        """The family at the start, with each service's control group. They are stopped even if unit files change."""
        self._helpers: Sequence[str] = record.get("helpers", ())
        """The helpers that were started for the family."""
        self._late = frozenset({unit_override.own_unit()})
        self._alive_s = time.time()
        """When it was last seen running, on the clock of file times."""
        self._upgrade_limit_ms = UPGRADE_MS
        self._upgrade_deadline_ms: int | None = None
        self._started_after_upgrade = False
        self._overridden = False
        """Whether the override is loaded, so that systemd does not restart the unit."""
        self._guarded: frozenset[str] = frozenset()
        """The units whose override can block their commands."""
        self._killed = False
        self._cached_state: tuple[bool, int] = (False, 0)
        """Whether the unit runs, and when that was observed after a start or a stop."""
        self._unanswered = False

    @property
    def record(self) -> dict[str, Any]:
        """The undo record, with which another monitor can kill the unit."""
        return {"unit": self._typed, "groups": self.groups, "members": self._members, "helpers": self._helpers}

    @property
    def awaits_upgrade(self) -> bool:
        """Whether the last check found the unit stopped by a package upgrade."""
        return self._upgrade_deadline_ms is not None

    # --- starting -------------------------------------------------------------------------------------------------

    def start(self, limit_ms: int) -> None:
        """Start the unit and wait until it is active.

        Raises ClusterError: ``cannot-ask``, ``bad-property``, ``no-instance``, ``service-not-found``,
        ``service-masked``, ``service-failed``, ``unit-in-use``.
        """
        deadline_ms = monotonic_ms() + limit_ms
        name = unit_name(self._typed)
        before = self._family_before_start or self._family(name)
        check_startable(self._systemctl, before)
        if self._is_taken(before[0]):
            message = f"{name} is an alias of {before[0].id}, which another resource uses: delete one of the two"
            raise ClusterError("unit-in-use", message)
        if before[0].enabled:
            self._warn(
                f"systemd starts {before[0].id} at every boot of this node, outside the cluster; disable that: "
                f"systemctl disable {before[0].id}"
            )
        self._members = {unit.id: unit.expected_group if unit.id.endswith(".service") else "" for unit in before}
        helpers = unit_family.helpers_of(self._systemctl, before)
        self._helpers = [unit.id for unit in helpers if not unit.runs and unit.type != "oneshot"]
        unit_override.mark(self._helpers)
        self._upgrade_limit_ms = max(UPGRADE_MS, limit_ms)
        if any(unit_guard.exists(unit.id) for unit in before):
            unit_override.write(before, self._late)  # The start guard needs it, so a failure is more than a warning.
        # A oneshot unit must not run twice, so its override has to be loaded before the start.
        overridden = self._apply_override(before, reload_now=any(unit.type == "oneshot" for unit in before))
        # A socket or path starts its killed service again until it is stopped itself, which can use up the start limit.
        self._systemctl.reset_start_limits([unit.id for unit in before if unit.on_demand])
        began_s = time.time()
        family, output = self._bring_up(name, deadline_ms)
        # Only now has systemd loaded all the units through which the override could close an ordering cycle.
        with contextlib.suppress(ClusterError):
            self._late = unit_family.ordered_after(self._systemctl, unit_override.own_unit())
        if overridden and not all(unit_override.is_loaded(unit, self._late) for unit in family):
            overridden = self._apply_override(family, reload_now=True)
            if _missing(family):
                family, output = self._bring_up(name, deadline_ms)
        if missing := _missing(family):
            raise ClusterError("service-failed", self._explain_start_failure(missing[0], output, began_s))
        self._overridden = overridden
        self._guarded = frozenset(unit.id for unit in family if overridden and unit.stop_commands)
        self._killed = False
        self._cached_state = True, monotonic_ms()
        self._watch(family)

    def _apply_override(self, family: Sequence[UnitStatus], *, reload_now: bool) -> bool:
        """Write the override that leaves restarts to the cluster. Return False if that fails."""
        try:
            unit_override.write(family, self._late)
            if reload_now:
                unit_override.load(self._systemctl, family, self._late)
        except ClusterError as error:
            self._warn(f"systemd may restart {family[0].id} by itself: {error.message}")
            return False
        return True

    def _bring_up(self, name: str, deadline_ms: int) -> tuple[list[UnitStatus], str]:
        """Start the unit and wait for a stable state. Return the family, and the output of systemctl if it failed."""
        while True:
            status, output = self._systemctl.call("start", "--", name, limit_ms=deadline_ms - monotonic_ms())
            family: list[UnitStatus] = []
            try:
                family = self._family(name)
            except ClusterError as error:
                if error.code != CANNOT_ASK or monotonic_ms() >= deadline_ms:
                    raise
            if family and all(unit.settled or unit.on_demand for unit in family):
                return family, output if status else ""
            if monotonic_ms() >= deadline_ms:
                raise ClusterError("service-failed", f"it did not start in time: {_describe(family)}")
            cancellation.sleep(PAUSE_MS / 1000)

    def _watch(self, family: Sequence[UnitStatus]) -> None:
        """Record the processes and control groups, so that the unit can be checked and killed without systemd."""
        active = [unit for unit in family if unit.is_active and not unit.on_demand]
        self._alive_s = time.time()
        self._active_units = {unit.id: unit for unit in active}
        processes = [UnitProcesses(unit.control_group, unit.main_pid) for unit in active if unit.control_group]
        self._processes = tuple(processes) if all(each.is_visible() for each in processes) else None
        needs_systemd = self._helpers or any(unit.needs_systemd_to_stop for unit in active)
        can_be_killed = self._overridden and self._processes is not None and not needs_systemd
        self.groups = [each.group for each in processes] if can_be_killed else None

    def _explain_start_failure(self, unit: UnitStatus, output: str, began_s: float) -> str:
        text = unit.describe()
        if unit.active == "inactive" and not output:
            text += ": it ended as soon as it was started, or a condition in its unit file is not met"
        journal = self._systemctl.recent_journal(unit.id, f"@{began_s:.6f}") or output
        return f"{text}. Its journal: {journal}" if journal else f"{text}; see journalctl -u {unit.id}"

    @property
    def reports_readiness(self) -> bool:
        """Whether the started services tell systemd when they are ready."""
        return not any(unit.type in ("simple", "exec", "idle") for unit in self._active_units.values())

    # --- suspension -----------------------------------------------------------------------------------------------

    def suspension_obstacle(self) -> str:
        """Return why the unit cannot be suspended, or "". Queries systemd unless this object has started the unit."""
        if not self._active_units:
            return _suspension_obstacle(self._known())
        if obstacle := _suspension_obstacle(list(self._active_units.values())):
            return obstacle
        if self._helpers:
            return f"it has started {self._helpers[0]}, which is not part of it"
        if self.groups is None:
            return f"{self._typed} cannot be controlled without systemd"
        added = [unit.id for unit in self._active_units.values() if unit.stop_commands and unit.id not in self._guarded]
        return f"{added[0]} was given ExecStop after the cluster started it" if added else ""

    def freeze(self, left_ms: Callable[[], int]) -> None:
        """Freeze the processes. Raises ClusterError ``not-frozen``."""
        # The unit may have been changed and restarted manually.
        if obstacle := self.suspension_obstacle():
            raise ClusterError("not-frozen", obstacle)
        for name in self._guarded.intersection(self._active_units):
            try:
                unit_override.block_commands(name)
            except OSError as error:
                raise ClusterError("not-frozen", f"ExecStop of {name} cannot be blocked: {error.strerror}") from error
        for group in self.groups or ():
            if not UnitProcesses(group).freeze(left_ms()):
                raise ClusterError("not-frozen", f"the processes of {group} could not be frozen in time")

    def thaw(self) -> None:
        """Let the processes continue. Raises ClusterError ``service-ended`` if the unit did not survive."""
        if not self.looks_alive() or not all(UnitProcesses(group).thaw() for group in self.groups or ()):
            raise ClusterError("service-ended", f"{self._typed} has ended while it was suspended")
        unit_override.allow_commands(self._guarded)

    # --- stopping -------------------------------------------------------------------------------------------------

    def stop(
        self, limit_ms: int, progress: Callable[[int], None] | None = None, blocked: Callable[[str], None] | None = None
    ) -> str:
        """Stop the unit cleanly and wait until it is gone. Return why something was killed, or "" if nothing was.

        With ``progress``, which is called meanwhile, the units' own stop timeouts apply if they are longer.
        ``blocked`` is called once with the reason if an unmount fails, which is retried.
        Raises ClusterError: ``still-running``, ``cannot-ask``.
        """
        started_ms = monotonic_ms()
        shutdown, killed = False, ""
        signalled: set[str] = set()
        family = self._with_work(self._known())
        stopping = {unit.id for unit in family if unit.runs}
        if progress is not None:
            limit_ms = max([limit_ms, *(unit.stop_timeout_ms + STOP_ROUND_MS for unit in family)])
        while running := _running(family):
            passed_ms = monotonic_ms() - started_ms
            if passed_ms >= limit_ms:
                reason = f"it did not stop in time: {_describe(running)}"
                raise ClusterError(STILL_RUNNING, reason if progress is None else with_time_advice(reason))
            if progress is not None:
                progress(passed_ms)
            killed = self._end_leftovers(running, signalled, passed_ms) or killed
            shutdown = shutdown or _waits_for_shutdown(running)
            self._stop(running, min(limit_ms - passed_ms, STOP_ROUND_MS))
            # A loaded override stays in effect. The next query shows whether systemd needs a reload to drop it.
            unit_override.remove(unit.id for unit in family)
            family = self._with_work(self._known())
            busy = [unit.id for unit in family if unit.sub == "mounted" and not unit.job]
            if busy and blocked is not None and not shutdown:
                blocked(f"{busy[0]} cannot be unmounted yet: {self._systemctl.recent_journal(busy[0]) or 'it is busy'}")
                blocked = None
        self._mark_stopped(family)
        if not shutdown:
            try:
                unit_override.reload_without(self._systemctl, family)
            except ClusterError as error:
                self._warn(f"systemd still applies the cluster's override to {self._typed}: {error.message}")
        overdue = (unit.id for unit in family if unit.id in stopping and unit.result == "timeout")
        return next((f"{name} did not stop within its TimeoutStopSec" for name in overdue), killed)

    def _end_leftovers(self, units: Sequence[UnitStatus], signalled: set[str], passed_ms: int) -> str:
        """End the processes that KillMode spares: SIGTERM once, SIGKILL after the stop timeout. Describe any kill."""
        killed = ""
        for unit in (unit for unit in units if unit.has_leftover_processes):
            if unit.id not in signalled:
                signalled.add(unit.id)
                self._kill([unit], "SIGTERM")
            elif 0 < unit.stop_timeout_ms <= passed_ms:
                self._kill([unit])
                killed = f"processes of {unit.id} did not end within its TimeoutStopSec"
            cancellation.sleep(PAUSE_MS / 1000)
        return killed

    def kill(self, limit_ms: int) -> None:
        """Kill the unit and wait until it is gone. Raises ClusterError: ``still-running``, ``cannot-ask``."""
        if self._kill_without_systemd():
            return
        started_ms = monotonic_ms()
        for name, group in self._members.items():
            started = self._active_units.get(name)
            if group and self._active_units and not (started and started.undone_by_commands):
                UnitProcesses(group).kill(PAUSE_MS)
        while running := _running(family := self._with_work(self._known())):
            passed_ms = monotonic_ms() - started_ms
            if passed_ms >= limit_ms:
                raise ClusterError(STILL_RUNNING, f"it was killed but is still running: {_describe(running)}")
            doomed = [unit for unit in running if passed_ms >= UNDO_MS or not unit.undone_by_commands]
            for unit in (unit for unit in doomed if unit.undone_by_commands):
                self._warn(f"ExecStop of {unit.id} is killed, so some of its effects may remain on this node")
            self._kill([unit for unit in doomed if unit.sub != "unmounting"])
            for unit in (unit for unit in running if unit.sub == "mounted"):
                if users := kill_mount_users(unit.mount_point):
                    self._warn(f"{unit.mount_point} was still used by {', '.join(users)}, which were killed")
            self._stop(running, min(limit_ms - passed_ms, KILL_ROUND_MS))
        self._mark_stopped(family)

    def _kill_without_systemd(self) -> bool:
        """Kill all processes. Return False if that is not enough, or if something would start the unit again."""
        if self.groups is None:
            return False
        dead = [UnitProcesses(group).kill(KILL_ROUND_MS) for group in self.groups]
        self._killed = all(dead)
        if self._killed:
            names = [unit_name(self._typed), *self._members, *(group.rpartition("/")[2] for group in self.groups)]
            self._stop_killed(list(dict.fromkeys(names)))
        return self._killed

    def _stop_killed(self, names: Sequence[str]) -> None:
        """Have systemd stop the killed units, of which the first is the main one, and remove their overrides."""
        is_blocked = any(map(unit_override.are_commands_blocked, names))
        # systemd will notice the exit by itself. Only blocked commands must stay blocked until it has.
        arguments = ("--", *names) if is_blocked else ("--no-block", "--", *names)
        status = None
        with contextlib.suppress(ClusterError):
            status, _ = self._systemctl.call("stop", *arguments, limit_ms=CONFIRM_MS if is_blocked else KILL_ROUND_MS)
        if is_blocked and status != 0:
            self._warn(
                f"systemd has not confirmed the stop of {names[0]}; until a reboot, only the cluster can start it"
            )
            return
        unit_override.allow_commands(names)
        unit_override.remove(names)

    def _kill(self, units: Sequence[UnitStatus], signal: str = "SIGKILL") -> None:
        """Signal every process of these units. Errors are ignored; the caller checks that they are gone."""
        if units:
            names = [unit.id for unit in units]
            self._systemctl.call("kill", f"--signal={signal}", "--", *names, limit_ms=KILL_ROUND_MS)

    def _stop(self, units: Sequence[UnitStatus], limit_ms: int) -> None:
        """Stop these units and any that could activate them again, and wait for that."""
        names = dict.fromkeys(name for unit in units for name in (unit.id, *unit.triggered_by))
        # A starting unit has a job anyway, which hides whether its stop would wait for that of the cluster service.
        is_starting = any(unit.active == "activating" and unit.job for unit in units)
        mode = [_SHUTDOWN] if is_starting or _waits_for_shutdown(units) else []
        status, _ = self._systemctl.call("stop", *mode, "--", *names, limit_ms=limit_ms)
        if status:
            cancellation.sleep(PAUSE_MS / 1000)

    def _mark_stopped(self, family: Sequence[UnitStatus]) -> None:
        unit_override.allow_commands(unit.id for unit in family)
        unit_override.remove(unit.id for unit in family)
        unit_override.remove(self._helpers)
        self._active_units = {}
        self._cached_state = False, monotonic_ms()

    # --- health checks ------------------------------------------------------------------------------------------------

    def runs(self) -> bool:
        """Return whether any part of the family runs, whoever started it. Raises ClusterError ``cannot-ask``."""
        if self._killed:
            return any(map(members, self.groups or ()))
        if self._was_seen(runs=False):
            return False
        deadline_ms = monotonic_ms() + DEACTIVATING_MS
        while running := _running(self._with_work(family := self._known())):
            # systemd may not have noticed yet that it was killed a moment ago.
            if monotonic_ms() >= deadline_ms or any(unit.active != "deactivating" for unit in running):
                break
            cancellation.sleep(PAUSE_MS / 1000)
        self._family_before_start = family
        return bool(running)

    def pids(self) -> list[int]:
        """Return the processes of the started units; none if this machine does not expose them."""
        return sorted(pid for processes in self._processes or () for pid in members(processes.group))

    def looks_alive(self) -> bool:
        """Return whether the processes recorded at the start still run, without querying systemd."""
        if self._processes is None or self.awaits_upgrade or not all(each.are_running() for each in self._processes):
            return False
        if self._processes:
            self._alive_s = time.time()
        return True

    def has_lost_override(self) -> bool:
        """Return whether an override was deleted while the unit is online. The next check restores it."""
        return self._overridden and not self._killed and not all(map(unit_override.exists, self._active_units))

    def check(self) -> bool:
        """Check that the unit is active. Raises ClusterError ``service-ended`` with the reason if it is not.

        If systemd does not reply, the processes decide: a healthy service must not be stopped because systemd is busy.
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
                if self.has_lost_override():
                    self._apply_override(family, reload_now=True)
                self._upgrade_deadline_ms, self._started_after_upgrade, self._alive_s = None, False, time.time()
                if not self.looks_alive():
                    # It was restarted manually.
                    self._watch(family)
                return True
            if all(unit.ended_cleanly for unit in lost) and (self._is_shutting_down() or self._follow_upgrade(lost)):
                return True
            # A pending job means that an administrator or a package is restarting it.
            if monotonic_ms() >= deadline_ms or not all(unit.job for unit in lost):
                error_type = ProgramCrashed if any(unit.result in _CRASHES for unit in lost) else ClusterError
                raise error_type("service-ended", _describe(lost))
            cancellation.sleep(PAUSE_MS / 1000)

    def absent_members(self) -> str:
        """Describe the units that a target wants but could not start here. Raises ClusterError ``cannot-ask``."""
        names = set(unit_family.wanted_by_targets(self._active_units.values())) - self._members.keys()
        down = [unit for unit in self._systemctl.show(sorted(names)) if not unit.runs]
        absent = [unit for unit in down if unit.load != "loaded" or unit_guard.exists(unit.id)]
        return ", ".join(f"{unit.id} ({unit.active if unit.load == 'loaded' else unit.load})" for unit in absent)

    def _is_shutting_down(self) -> bool:
        """Return whether the machine shuts down. systemd then stops a unit that is ordered after the cluster."""
        return self._systemctl.call("is-system-running", limit_ms=KILL_ROUND_MS)[1].strip() == "stopping"

    def _follow_upgrade(self, lost: Sequence[UnitStatus]) -> bool:
        """Return whether a package upgrade explains that these units are down, and start them once when it is over.

        A package does not start a disabled unit again. Raises ClusterError ``service-ended`` if it takes too long.
        """
        if self._upgrade_deadline_ms is None:
            if not package_manager.was_active(self._alive_s):
                return False
            self._upgrade_deadline_ms = monotonic_ms() + self._upgrade_limit_ms
        if monotonic_ms() >= self._upgrade_deadline_ms:
            raise ClusterError("service-ended", f"{_describe(lost)}, and a package upgrade did not finish in time")
        if any(unit.job for unit in lost) or package_manager.is_unfinished(self._alive_s):
            return True
        if self._started_after_upgrade:
            return False
        self._started_after_upgrade = True
        self._systemctl.call("start", "--no-block", "--", *(unit.id for unit in lost), limit_ms=STOP_ROUND_MS)
        return True

    def _was_seen(self, *, runs: bool) -> bool:
        """Return whether that state was observed a moment ago."""
        known, seen_ms = self._cached_state
        return known is runs and monotonic_ms() < seen_ms + CACHE_MS

    def _still_active(self, unit: UnitStatus) -> bool:
        before = self._active_units.get(unit.id)
        if before is None:
            # A unit of the family that was never active does not count as a failure.
            return bool(self._active_units)
        # A unit that systemd generates from an init script stays active when its daemon dies; only SubState changes.
        return unit.is_active and not (unit.source and before.sub == "running" and unit.sub == "exited")

    def _seems_alive(self, error: ClusterError) -> bool:
        if not self._unanswered:
            self._unanswered = True
            self._warn(f"{error.message}; until it does, the service's processes are checked instead")
        if self._processes is not None and not self.looks_alive():
            raise ClusterError("service-ended", f"the main process of {self._typed} has ended")
        return True

    # --- the family -----------------------------------------------------------------------------------------------

    def _known(self) -> list[UnitStatus]:
        """Return the family; empty if the name is invalid, or stands for the unit of another resource."""
        try:
            name = unit_name(self._typed)
        except ClusterError:
            return []
        family = self._family(name)
        return [] if self._is_taken(family[0]) else family

    def _is_taken(self, unit: UnitStatus) -> bool:
        """Return whether the name has become an alias of another resource's unit since the claims were checked."""
        name = unit_name(self._typed)
        return not self._members and name != unit.id and unit_guard.holder(unit.id) not in ("", name)

    def _family(self, name: str) -> list[UnitStatus]:
        """Return the unit and the units that start and stop with it."""
        (unit,) = self._systemctl.show([name])
        return unit_family.family_of(self._systemctl, unit)

    def _with_work(self, family: Sequence[UnitStatus]) -> list[UnitStatus]:
        """Return the family and all else that must stop with it: former members, connections, and helpers."""
        former = self._members.keys() - {unit.id for unit in family}
        connections = [unit.connections for unit in family if unit.connections]
        units = [*family, *self._systemctl.show([*former, *connections])]
        helpers = self._systemctl.show(self._helpers)
        return units + unit_family.unshared(self._systemctl, helpers, [unit.id for unit in units])


def _running(units: Sequence[UnitStatus]) -> list[UnitStatus]:
    return [unit for unit in units if unit.runs]


def _missing(family: Sequence[UnitStatus]) -> list[UnitStatus]:
    """Return the units that should be active after the start and are not. Parts whose conditions are unmet are
    excluded.
    """
    down = (unit for unit in family if not unit.is_active and not unit.on_demand)
    return [unit for unit in down if (unit.conditions_met or unit is family[0])]


def _suspension_obstacle(family: Sequence[UnitStatus]) -> str:
    """Return why freezing these units, and killing them later, may not keep them from acting; empty if it does."""
    for unit in family:
        if not unit.id.endswith((".service", ".target")):
            return f"{unit.id} is not a service"
        if unit.triggered_by:
            return f"{unit.triggered_by[0]} can activate {unit.id}"
        if unit.acts_later:
            return f"{unit.id} has the setting {unit.acts_later[0]}"
        if unit.relies_on_stop_commands:
            return f"{unit.id} has ExecStop but no main process"
    if not any(unit.id.endswith(".service") and unit.type != "oneshot" for unit in family):
        return "it has no long-running process"
    return ""


def _waits_for_shutdown(units: Sequence[UnitStatus]) -> bool:
    """Return whether an active unit has a job that does not begin, as at a shutdown."""
    return any(unit.active == "active" and unit.job for unit in units)


def check_startable(client: Systemctl, family: Sequence[UnitStatus]) -> None:
    """Raise ClusterError if the unit cannot be loaded, or is a target of whose members none can."""
    check_loaded(family[0])
    if all(unit.id.endswith(".target") for unit in family):
        for unit in client.show(unit_family.wanted_by_targets(family)):
            if not unit.id.endswith(".target"):
                check_loaded(unit)


def check_loaded(unit: UnitStatus) -> None:
    """Raise ClusterError, with the remedy, if the unit's load state prevents a start."""
    if unit.load == "not-found":
        raise ClusterError(
            "service-not-found",
            f"systemd knows no unit {unit.id}: install the service here, or correct ServiceName"
            " (systemctl list-unit-files shows all names)",
        )
    if unit.load == "masked":
        raise ClusterError(
            "service-masked", f"{unit.id} is masked, so it cannot be started: systemctl unmask {unit.id}"
        )
    if unit.load in ("bad-setting", "error"):
        raise ClusterError(
            "service-failed",
            f"systemd cannot use the unit file: {unit.load_error or unit.load}; see systemctl status {unit.id}",
        )


def _describe(units: Sequence[UnitStatus]) -> str:
    return ", ".join(unit.describe() for unit in units)
