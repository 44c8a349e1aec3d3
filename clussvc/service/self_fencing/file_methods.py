"""The methods in ``self_fence`` of the node configuration file. They are used as written, even if they have flaws."""

from __future__ import annotations

from dataclasses import replace

import structlog

from clussvc.model.errors import ClusterError
from clussvc.model.settings import Timing
from clussvc.monitor.fencing.cluster_methods import Findings
from clussvc.monitor.fencing.self_fence import SelfFenceMethod, parse_methods, problem_of
from clussvc.monitor.fencing.watchdog import Watchdog, WatchdogClock, WatchdogFeeder

log = structlog.get_logger()


class FileMethods:
    """Checks them, and keeps their watchdog armed while the service runs."""

    def __init__(self, entries: tuple[str, ...], clock: WatchdogClock) -> None:
        """Raises ClusterError(``self-fence-bad``)."""
        self.methods = parse_methods(entries)
        self._clock = clock
        self.feeder: WatchdogFeeder | None = None
        self._watchdog: tuple[SelfFenceMethod, int] | None = None
        """The armed watchdog and its timeout in seconds, if its driver is reliable."""

    def open(self, timing: Timing) -> tuple[str, ...]:
        """Check every self-fencing method and arm the watchdog. Returns one sentence per problem, with its
        consequence.
        """
        found = []
        for means in self.methods:
            problem = self._arm(means) if means.kind == "watchdog" else problem_of(means)
            if problem:
                found.append(f"self-fencing by {means} is not reliable: {problem}")
            else:
                log.info("fence.ready", means=str(means))
        return (*found, *self.timing_problems(timing))

    def _arm(self, means: SelfFenceMethod) -> str:
        try:
            watchdog = Watchdog(means.device, timeout_s=means.timeout_s)
        except ClusterError as error:
            return error.message
        self.feeder = WatchdogFeeder(watchdog, self._clock)
        self.feeder.start()
        log.info("fence.watchdog", device=str(means.device), identity=watchdog.identity, timeout_s=watchdog.timeout_s)
        if not watchdog.can_be_stopped:
            return (
                "its driver cannot be stopped (nowayout), so the machine is reset after every stop of this service "
                "unless the service is started again in time; load the driver without nowayout"
            )
        if not watchdog.supports_magic_close:
            return (
                "its driver stops it when the service dies (no magic close), so it only protects against a hung "
                "service; use another watchdog, such as softdog"
            )
        self._watchdog = means, watchdog.timeout_s
        return ""

    def timing_problems(self, timing: Timing) -> tuple[str, ...]:
        """Return a sentence if the watchdog would fire too late for this timing."""
        if self._watchdog is None:
            return ()
        means, timeout_s = self._watchdog
        beyond_ms = timing.lease_ms + timeout_s * 1_000 - timing.down_after_ms()
        if beyond_ms <= 0:
            return ()
        return (
            f"self-fencing by {means} is not reliable: "
            f"it fires {timeout_s} s after the service and its monitors stall, but the other nodes take over "
            f"after {timing.down_after_ms()} ms, so resources may run twice for up to {beyond_ms} ms; give the "
            "watchdog a shorter timeout, choose a slower timing profile, or use fence devices with FencingRequired=1",
        )

    def findings(self) -> Findings:
        """Return the methods that can work now. A command is not quoted, because it may contain a secret."""
        working = []
        problems = []
        for method in self.methods:
            if method.kind != "watchdog" and not problem_of(method):
                working.append(method)
            elif method.kind == "watchdog" and self.feeder is not None and not self.feeder.has_failed:
                working.append(replace(method, timeout_s=self.feeder.watchdog.timeout_s))
            else:
                problems.append(f"the {method.kind} in its configuration file does not work; see its service log")
        return Findings(methods=tuple(working), problems=tuple(problems))

    def stop(self, *, disarm: bool) -> None:
        """Stop feeding the watchdog. Pass ``disarm`` only if no resource can be running any more."""
        if self.feeder is None:
            return
        left_s = self.feeder.stop(disarm=disarm)
        self.feeder = None
        if left_s:
            log.critical(
                "fence.watchdog-runs",
                because=f"its driver cannot be stopped (nowayout); it resets this machine in {left_s} s",
                remedy="before then, start the service again or another program that feeds the watchdog",
            )
