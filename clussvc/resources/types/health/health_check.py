"""Health Check resource type: online while a periodic check passes. It starts and stops nothing.

The attempts run in a thread of the resource, so their interval and timeout do not depend on the monitor's polls.
:mod:`clussvc.groups.resources.check_policy` decides what follows a failure. The type defines no ``service_runs``,
because the checked daemon is meant to run on other nodes too.
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.groups.resources.check_policy import INTERVAL_MS
from clussvc.model.errors import ClusterError
from clussvc.model.resources.traits import Capability
from clussvc.model.states import StateChangeReason
from clussvc.plugin.sdk.server import current_values
from clussvc.plugin.types.base import Resource, ResourceType
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo, complete_private
from clussvc.resources.types.health.attempts import Attempts
from clussvc.resources.types.health.bgp import BgpCheck
from clussvc.resources.types.health.check import Check, Values
from clussvc.resources.types.health.http_headers import CHECK_HEADERS, headers_of
from clussvc.resources.types.health.local import CommandCheck, LinkCheck, ProcessCheck, UnitCheck
from clussvc.resources.types.health.remote import (
    SHARED_PORT_PROPERTY,
    HttpCheck,
    PingCheck,
    TcpCheck,
    expect_own_server,
    is_host,
    parse_statuses,
)
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.process.load import patient_ms

KINDS: Final[Mapping[str, type[Check]]] = {
    "command": CommandCheck,
    "tcp": TcpCheck,
    "http": HttpCheck,
    "ping": PingCheck,
    "process": ProcessCheck,
    "unit": UnitCheck,
    "link": LinkCheck,
    "bgp": BgpCheck,
}
START_PERIOD_MS: Final = 30_000
HOUR_MS: Final = 3_600_000
TRIAL_MS_MAX: Final = 20_000
"""The limit for the first attempt with changed properties, which must end before the reload times out."""
PROGRESS_S: Final = 0.25
SERVICE_TYPES: Final = ("Generic Application", "Container", "Generic Service", "Generic Script", "OCF Agent")


def _number(name: str, default: int | None, minimum: int, maximum: int, doc: str, **traits: Any) -> PropertyInfo:
    return PropertyInfo(name=name, kind="D", default=default, minimum=minimum, maximum=maximum, doc=doc, **traits)


def _text(name: str, default: str, doc: str) -> PropertyInfo:
    return PropertyInfo(name=name, kind="S", default=default, doc=doc)


class HealthCheck(ResourceType):
    """A periodic check with rise and fall counts."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Health Check",
        description="A periodic check that is online while it passes. It starts and stops nothing.",
        private=(
            PropertyInfo(name="Kind", kind="S", required=True, doc=f"One of: {', '.join(KINDS)}."),
            PropertyInfo(
                name="Target",
                kind="S",
                required=True,
                doc="The command line, HOST:PORT, URL, IP addresses, process name, systemd unit or network interface. "
                "For bgp: all, ipv4 or ipv6.",
                syntax="command",
            ),
            _number(
                "Interval", INTERVAL_MS, 100, HOUR_MS, "Milliseconds between the starts of two attempts.", unit="ms"
            ),
            _number(
                "Timeout",
                2_000,
                100,
                HOUR_MS,
                "Milliseconds after which an attempt is ended and has failed.",
                unit="ms",
            ),
            _number("Fall", 2, 1, 1_000, "Consecutive failed attempts after which the check fails."),
            _number("Rise", 2, 1, 1_000, "Consecutive successful attempts after which a failed check is online."),
            _number(
                "StartPeriod",
                None,
                0,
                HOUR_MS,
                "Milliseconds for which a start waits for the first success before failures count. "
                f"If unset: {START_PERIOD_MS}, or 0 in a parallel group if it depends on no program or service.",
                unit="ms",
            ),
            _number("Invert", 0, 0, 1, "1: the check passes while its condition is false."),
            _text("User", "", "For command: USER or USER:GROUP; empty: root."),
            _number("MinProcesses", 1, 1, 100, "For process: how many must run."),
            _text("ExpectStatus", "200-399", "For http: the statuses that pass, such as 200-299,401."),
            _text("ExpectText", "", "For http: text that the first 64 KiB of the body must contain."),
            _text("HostName", "", "For http: the name for the Host header and the certificate; empty: the URL's."),
            _text("CaFile", "", "For http: a PEM file with the trusted certificates; empty: the system's."),
            _number("VerifyCertificate", 1, 0, 1, "For http: 0 accepts any certificate."),
            CHECK_HEADERS,
            SHARED_PORT_PROPERTY,
        ),
        version=4,
        capabilities=(Capability.CHECK, Capability.QUICK_RELEASE),
        reloadable=True,
    )
    processes_only = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._stopping = threading.Event()
        """Ends the current thread. A reload replaces both."""
        self._decided = threading.Event()
        self._failure = ""
        self._attempts = Attempts(resource)
        self._in_use: Values = {}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check that the Target and the options suit the Kind."""
        kind = KINDS.get(str(values["Kind"]).strip().lower())
        if kind is None:
            return [f"Kind is {values['Kind']!r}; it must be one of: {', '.join(KINDS)}"]
        defaults = complete_private(cls.info, {})
        problems = [
            f"{option} applies only to Kind={name}; reset it to its default"
            for name, other in KINDS.items()
            for option in other.options
            if other is not kind and values.get(option, ()) != defaults.get(option, ())
        ]
        try:
            kind(values)
        except ValueError as error:
            problems.append(f"Target does not suit Kind={values['Kind']}: {error}")
        try:
            headers_of(values)
        except ValueError as error:
            problems.append(str(error))
        if not parse_statuses(str(values["ExpectStatus"])):
            problems.append(f"ExpectStatus is {values['ExpectStatus']!r}; give HTTP statuses such as 200-299,401")
        if values["HostName"] and not is_host(str(values["HostName"])):
            problems.append(f"HostName is {values['HostName']!r}; give a name such as www.example.com")
        return [*problems, *check_absolute(values, "CaFile")]

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Explain that a change is tried first."""
        if change.old and not change.needs_restart and needs_trial(change.old.values, change.new.values):
            yield Verdict.effect(
                f"Resource {change.new.name!r} applies {', '.join(change.changed)} now where the changed check passes. "
                "Where it does not, an online check keeps the previous values, and status reports that."
            )

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that this node can run the check, whatever its result would be."""
        return _configured(values).missing()

    def online(self) -> None:
        """Start the attempts, and wait until they have passed or failed."""
        self._start_thread()
        for checkpoint in itertools.count():
            if self._decided.wait(PROGRESS_S):
                break
            self.resource.report_progress(checkpoint)
        self.is_alive()
        self._attempts.accept_requests()

    def reload(self, changed: Sequence[str]) -> bool:
        """Continue with the new properties, and count from zero.

        A passing check is replaced only by one that passes too, so that a mistake does not fail all nodes at once.
        """
        self.check_again()
        values = current_values(self)
        if values == self._in_use:
            return True  # The rollback of a rejected change.
        if not self._failure and needs_trial(self._in_use, values):
            limit_ms = min(int(str(values["Timeout"])), self.resource.pending_timeout_ms // 2, TRIAL_MS_MAX)
            if failure := self._attempts.once(self._check_of({**values, "Timeout": limit_ms})):
                if self._checks_a_service():
                    return False  # The change may suit the service's next start, as in a deployment.
                raise ClusterError("not-alive", f"the changed check does not pass: {failure}")
        if self._stopping.is_set():
            return True  # Terminated during the attempt.
        self._stopping.set()
        self._attempts.wake()
        self._stopping = threading.Event()
        self._start_thread()
        return True

    def terminate(self) -> None:
        """End the attempts. The monitor kills a running command."""
        self._stopping.set()
        self._decided.set()
        self._attempts.stop()

    def close(self) -> None:
        self.terminate()
        self._attempts.close()

    def resume(self) -> None:
        """Discard the attempt that the suspension has interrupted."""
        self._attempts.resume()

    def is_alive(self) -> bool:
        """Return True, or raise the cause of the failure."""
        if failure := self._failure:
            raise ClusterError("not-alive", failure)
        return True

    def looks_alive(self) -> bool:
        return not self._failure

    def _check_of(self, values: Values) -> Check:
        check = _configured(values)
        if self._checks_a_service():  # Otherwise it is meant for a server that something else runs.
            expect_own_server(check, self.resource, values)
        return check

    def _start_thread(self) -> None:
        self._in_use = current_values(self)
        check = self._check_of(self._in_use)
        threading.Thread(target=self._count, args=(check, self._stopping), name="check", daemon=True).start()

    def _count(self, check: Check, stopping: threading.Event) -> None:
        """Apply Rise and Fall to the results. It continues after a failure, which maintenance mode may ignore."""
        rise, fall = (int(str(check.values[name])) for name in ("Rise", "Fall"))
        has_failed = self.resource.reason is StateChangeReason.RESTART
        checks_a_service = self._checks_a_service()
        checks_the_node = self.resource.instance and not checks_a_service
        period_ms = int(str(check.values.get("StartPeriod", 0 if checks_the_node else START_PERIOD_MS)))
        interval_s = int(str(check.values["Interval"])) / 1000
        counts_from_ms = patient_ms() + (0 if has_failed else period_ms)
        passes = failures = 0
        for failure in self._attempts.repeat(check, stopping, lambda: interval_s):
            started = self._decided.is_set()
            if failure and not started and patient_ms() < counts_from_ms:
                continue
            self._attempts.note("check", failure if started else "")
            if checks_a_service and (started or not failure):
                self._attempts.report_serving("check", failure)
            passes, failures = (0, failures + 1) if failure else (passes + 1, 0)
            # A retry ends at its first failure, so that the next one reads the current properties.
            if failures == (1 if has_failed and not started else fall):
                self._failure, has_failed = failure, True
                if not started:
                    self._decided.set()
                    return
                self.resource.failed(failure)
            elif passes >= (rise if has_failed else 1):
                self._failure = ""
                self._decided.set()

    def _checks_a_service(self) -> bool:
        """Return whether the check depends on a service that the cluster starts, and that may need time for that."""
        return any(map(self.resource.providers, SERVICE_TYPES))


def _configured(values: Values) -> Check:
    return KINDS[str(values["Kind"]).strip().lower()](values)


def needs_trial(old: Mapping[str, object], new: Mapping[str, object]) -> bool:
    """Return whether a change of a check's complete properties could make a passing attempt fail."""
    names = {*old, *new} - {"Interval", "Fall", "Rise", "StartPeriod", "Timeout"}
    has_less_time = int(str(new.get("Timeout", 0))) < int(str(old.get("Timeout", 0)))
    return has_less_time or any(old.get(name) != new.get(name) for name in names)
