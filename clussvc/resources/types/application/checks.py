"""Readiness and liveness checks of a program.

The start waits until each has passed once. Afterwards a failing readiness check only raises a warning, which takes the
instance out of load balancing, and a failing liveness check fails the resource. The checks keep the properties with
which the program was started.
"""

from __future__ import annotations

import os
import re
import shlex
import threading
import time
from collections.abc import Callable, Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import (
    CheckCommandFailed,
    CheckFailed,
    CheckNeverPassed,
    CheckTimedOut,
    UnexpectedStatus,
)
from clussvc.model.facts.resources.details import NotReady, PendingCheck
from clussvc.model.resources.conditions import NOT_READY
from clussvc.model.user_input.known_settings import command_line_problem
from clussvc.model.user_input.programs import LIVENESS_CHECK, READINESS_CHECK
from clussvc.plugin.sdk.output_tail import with_output
from clussvc.plugin.types.base import Finished, Resource, update_warning
from clussvc.resources.types.application.http_options import STATUSES
from clussvc.resources.types.health.attempts import Attempts
from clussvc.resources.types.health.check import Check, Values
from clussvc.resources.types.health.http_headers import CHECK_HEADERS, headers_of
from clussvc.resources.types.health.remote import HttpCheck, TcpCheck, expect_own_server
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.process.load import work_ms

INTERVAL_MS: Final = 2_000
TIMEOUT_MS: Final = 3_000
FAILURES: Final = 3
START_INTERVAL_S: Final = (0.02, 0.5)
"""The range of the interval until a check first passes. Within it, the interval is a twentieth of the wait so far."""
WAIT_STEP_S: Final = 0.02
"""A start can be aborted only between two waits."""
REPORT_EVERY_S: Final = 0.5
REWORD_AFTER_S: Final = 5.0
"""Each new description of the wait becomes an entry in the replicated log."""

REDIRECTS: Final = (301, 302, 303, 307, 308)
ALIVE_STATUSES: Final = (401, 403, 429)
ALIVE_EXITS: Final = (os.EX_TEMPFAIL, os.EX_NOPERM)
"""Answers of a program that is busy or refuses the check. A restart would not help it."""
_LOOPBACK: Final = re.compile(r"localhost|127(\.\d+){3}|0\.0\.0\.0|::1?")
_REFUSED_WARNING: Final = "liveness-refused"
_HTTP_OPTIONS: Final[Values] = {
    "ExpectText": "",
    "HostName": "",
    "CaFile": "",
    "VerifyCertificate": 0,  # A certificate rarely names the local address.
}

RunCommand = Callable[[Sequence[str], int], Finished]
"""Runs a command as the program itself is run, with a timeout in milliseconds."""


class _ProgramCommand(Check):
    """Passes if a command exits with 0."""

    run: RunCommand
    status = 0

    def __init__(self, values: Values) -> None:
        super().__init__(values)
        if re.match(r"[\w.\[\]-]*:[0-9]|[0-9]+$|\w+://", self.target):
            raise ValueError("give http://HOST:PORT/PATH, https://HOST:PORT/PATH, tcp://HOST:PORT or a command")
        if problem := command_line_problem(self.target):
            raise ValueError(problem)
        self.argv = shlex.split(self.target)

    def attempt(self, resource: Resource) -> str:
        self.status = 0
        result = self.run(self.argv, self.timeout_ms)
        self.status = result.status
        failure = CheckCommandFailed(program=self.argv[0], status=result.status)
        return with_output(failure, result.output, length_max=160) if result.status else ""


def parse_check(values: Values, name: str) -> Check | None:
    """Return the check in a property, or None if it is not set. Raises ValueError."""
    target = str(values.get(name, "")).strip()
    given = {"Target": target, "Timeout": values.get("CheckTimeout", TIMEOUT_MS)}
    try:
        if target.lower().startswith(("http://", "https://")):
            given["ExpectStatus"] = values.get("CheckStatus") or STATUSES
            given[CHECK_HEADERS.name] = values.get(CHECK_HEADERS.name, ())
            return HttpCheck({**given, **_HTTP_OPTIONS})
        if target.lower().startswith("tcp://"):
            return TcpCheck({**given, "Target": target[len("tcp://") :].removeprefix(":").removesuffix("/")})
        return _ProgramCommand(given) if target else None
    except ValueError as error:
        raise ValueError(f"{name}: {error}") from None


def check_commands(values: Values) -> list[list[str]]:
    """Return the commands that the checks run."""
    parsed = (parse_check(values, name) for name in (READINESS_CHECK, LIVENESS_CHECK))
    return [check.argv for check in parsed if isinstance(check, _ProgramCommand)]


def checked_ports(values: Values, own_addresses: Sequence[str]) -> list[int]:
    """Return the ports to which the checks connect at a loopback address or one of ``own_addresses``."""
    ports = set()
    for name in (READINESS_CHECK, LIVENESS_CHECK):
        try:
            check = parse_check(values, name)
        except ValueError:
            continue  # Validation reports it.
        if isinstance(check, TcpCheck) and (check.host in own_addresses or _LOOPBACK.fullmatch(check.host)):
            ports.add(check.port)
    return sorted(ports)


def _shows_life(check: Check) -> bool:
    """Return whether the last attempt failed with an answer that only a working program gives."""
    if isinstance(check, HttpCheck):
        return check.status in ALIVE_STATUSES
    return isinstance(check, _ProgramCommand) and check.status in ALIVE_EXITS


class ProgramChecks:
    """The checks of one run. Each has a thread, so that an attempt that hangs delays no stop."""

    def __init__(self, resource: Resource, run_command: RunCommand) -> None:
        self._resource, self._run_command = resource, run_command
        self._attempts = Attempts(resource)
        self._stopping = threading.Event()
        self._last_failures: dict[str, str] = {}
        self._timed_out: dict[str, bool] = {}
        self._failure = ""

    @property
    def seems_hung(self) -> bool:
        """Whether the latest attempts of all checks got no answer."""
        latest = [*self._timed_out.values()]
        return bool(latest) and all(latest)

    def start(self, values: Values) -> None:
        """Start the checks, and wait until each has passed. Raises ClusterError(``not-ready``) after StartTimeout."""
        limit_s = int(str(values.get("StartTimeout", 0))) or self._resource.pending_timeout_ms / 1000
        deadline_ms = work_ms() + round(limit_s * 1000)
        for name in (READINESS_CHECK, LIVENESS_CHECK):
            if (check := parse_check(values, name)) is None:
                continue
            if isinstance(check, _ProgramCommand):
                check.run = self._run_command
            expect_own_server(check, self._resource, values)
            passed = threading.Event()
            threading.Thread(target=self._watch, args=(name, check, values, passed), name="check", daemon=True).start()
            if not self._await(name, passed, deadline_ms):
                self.stop()
                problem = CheckNeverPassed(check=name, limit_ms=round(limit_s * 1000), error=self._last_failure(name))
                raise ClusterError("not-ready", with_output(problem, self._resource.last_output()))
        self._attempts.accept_requests()

    def stop(self) -> None:
        """End the attempts."""
        self._stopping.set()
        self._attempts.stop()

    def close(self) -> None:
        """End the attempts, and remove their socket."""
        self.stop()
        self._attempts.close()

    def resume(self) -> None:
        """Continue after a suspension."""
        self._attempts.resume()

    def require_alive(self) -> None:
        """Raise ClusterError(``not-alive``) while the liveness check fails, which maintenance mode may ignore."""
        if failure := self._failure:
            raise ClusterError("not-alive", failure)

    def _last_failure(self, name: str) -> str:
        return self._last_failures.get(name, "no answer yet")

    def _await(self, name: str, passed: threading.Event, deadline_ms: int) -> bool:
        report_s, reword_s, subject = time.monotonic() + REPORT_EVERY_S, 0.0, ""
        while not passed.wait(WAIT_STEP_S):
            raise_if_aborted()
            now_s = time.monotonic()
            if work_ms() >= deadline_ms:
                return False
            if now_s < report_s:
                continue
            if now_s >= reword_s:
                subject = PendingCheck(check=name, error=self._last_failure(name))
                reword_s = now_s + REWORD_AFTER_S
            self._resource.report_waiting(subject)
            report_s = now_s + REPORT_EVERY_S
        return True

    def _watch(self, name: str, check: Check, values: Values, passed: threading.Event) -> None:
        began_s, failures = time.monotonic(), 0
        failures_max = int(str(values.get("CheckFailures", FAILURES)))
        report = self._report_liveness if name == LIVENESS_CHECK else self._report_readiness

        def interval_s() -> float:
            if passed.is_set():
                return int(str(values.get("CheckInterval", INTERVAL_MS))) / 1000
            shortest_s, longest_s = START_INTERVAL_S
            return min(max((time.monotonic() - began_s) / 20, shortest_s), longest_s)

        def judge(failure: str) -> str:
            if isinstance(failure, UnexpectedStatus) and failure.status == 400 and "Host" not in headers_of(values):
                failure = failure.with_fields(may_need_host=True)
            return self._without_refusal(check, failure) if name == LIVENESS_CHECK else failure

        for failure in self._attempts.repeat(check, self._stopping, interval_s, judge):
            self._timed_out[name] = CheckTimedOut.occurs_in(failure)
            self._attempts.note(name, failure if passed.is_set() else "")
            if passed.is_set() or not failure:
                self._attempts.report_serving(name, failure)
            if not failure:
                failures = 0
                report("")
                self._report_redirect(name, check, values)
                passed.set()
                continue
            self._last_failures[name] = failure
            failures += passed.is_set()
            if failures == failures_max:
                report(CheckFailed(check=name, attempts=failures, error=failure))

    def _without_refusal(self, check: Check, failure: str) -> str:
        if failure and _shows_life(check):
            self._resource.raise_warning(_REFUSED_WARNING, f"it is busy, or refuses its {LIVENESS_CHECK}: {failure}")
            return ""
        self._resource.clear_warning(_REFUSED_WARNING)
        return failure

    def _report_redirect(self, name: str, check: Check, values: Values) -> None:
        """Warn of a check that passes by a redirect, which a framework can send without loading the application."""
        if not isinstance(check, HttpCheck) or values.get("CheckStatus"):
            return
        text = (
            f"its {name} passes only by a redirect (HTTP {check.status}), which a broken release may send too. "
            f"Change the URL, set CheckHeaders such as 'X-Forwarded-Proto: https', or set CheckStatus={check.status}"
        )
        update_warning(self._resource, f"redirect {name}", text if check.status in REDIRECTS else "")

    def _report_readiness(self, failure: str) -> None:
        update_warning(self._resource, NOT_READY, failure and NotReady(error=failure))

    def _report_liveness(self, failure: str) -> None:
        self._failure = failure
        if failure:
            self._resource.failed(with_output(failure, self._resource.last_output()))
