"""The causes with which a resource fails. A resource type may also give plain text."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Output, Text
from clussvc.model.service_log.lines import format_duration


class WithOutput(Fact, code="with-output"):
    """An error, with the last lines that the program printed."""

    error: Text
    output: Output

    def wording(self) -> str:
        return f"{self.error.rstrip('.')}. Output: {self.output}"


class ProcessEnded(Fact):
    """The end of a process that the monitor has started."""

    pid: int
    program: str
    out_of_memory: bool = False

    def _ended(self, how: str) -> str:
        memory = ", out of memory (MemoryLimit)" if self.out_of_memory else ""
        return f"process {self.pid} ({self.program}) {how}{memory}"


class ProcessExited(ProcessEnded, code="process-exited"):
    """A process of the resource has exited."""

    status: int
    may_have_daemonized: bool = False

    def wording(self) -> str:
        advice = ", but it must stay in the foreground and not daemonize" if self.may_have_daemonized else ""
        return self._ended(f"ended with exit status {self.status}") + advice


class ProcessKilled(ProcessEnded, code="process-killed"):
    """A signal has ended a process of the resource."""

    signal: str

    def wording(self) -> str:
        return self._ended(f"was ended by {self.signal}")


class WorkerEnded(Fact, code="worker-ended"):
    """The process that runs the resource's script or plug-in has ended."""

    status: int = 0
    signal: str = ""
    was_aborted: bool = False
    memory_limit_mib: int = 0
    refusal: str = ""

    def wording(self) -> str:
        subject = "the worker process of its script or plug-in"
        if self.refusal:
            return f"{subject} cannot be started: {self.refusal}"
        if self.was_aborted:
            return f"{subject} was killed, because a call did not return"
        if self.memory_limit_mib:
            return f"{subject} was killed, because it used more than {self.memory_limit_mib} MiB of memory"
        if self.signal:
            return f"{subject} was ended by {self.signal}; see the resource's log"
        return f"{subject} exited with status {self.status}"


class ServerExited(Fact, code="server-exited"):
    """The resource type has noticed that its server has exited."""

    error: Text

    def wording(self) -> str:
        return str(self.error)


class MonitorFailed(Fact, code="monitor-failed"):
    """The resource monitor has exited, so all of its resources count as failed."""

    monitor: str
    error: Text

    def wording(self) -> str:
        return f"{self.monitor} exited ({self.error})"


class ForcedFailure(Fact, code="forced-failure"):
    """An administrator or a stress test has made the resource fail."""

    def wording(self) -> str:
        return "an administrator forced it to fail"


class ProgramError(Fact, code="program-error"):
    """An error in the words of a script or a program."""

    message: Output

    def wording(self) -> str:
        return str(self.message)


class ExceptionRaised(Fact, code="exception-raised"):
    """The code of a resource type has raised a Python exception."""

    exception: str
    message: Output

    def wording(self) -> str:
        return f"{self.exception}: {self.message}"


class ScriptFailed(Fact, code="script-failed"):
    """A function of a resource script has raised an exception."""

    function: str
    error: Output

    def wording(self) -> str:
        return f"{self.function} of the script failed: {self.error}"


class ScriptReturned(Fact, code="script-returned"):
    """A function of a resource script has returned a value that means failure."""

    function: str
    value: Output
    """The value as Python prints it."""
    is_run_result: bool = False

    def wording(self) -> str:
        hint = ", so return its status" if self.is_run_result else ""
        return f"{self.function} of the script returned {self.value}; success is True, 0 or None{hint}"


class CallTimedOut(Fact, code="call-timed-out"):
    """An entry point of the resource type did not return within its timeout."""

    call: str
    limit_ms: int

    def wording(self) -> str:
        return f"{self.call} did not return within its limit of {self.limit_ms} ms (event 1232)"


class CallStillHung(Fact, code="call-still-hung"):
    """A request was refused, because an earlier call of the resource has timed out and has not returned since."""

    def wording(self) -> str:
        return (
            "the request was refused because an earlier call of the resource has not returned (event 1233);"
            " it is accepted again when the call returns"
        )


class CheckTimedOut(Fact):
    """A check that got no answer in time, which suggests that the checked program hangs."""

    limit_ms: int


class NoResponse(CheckTimedOut, code="no-response"):
    """A server did not answer a check within the check's timeout."""

    target: str

    def wording(self) -> str:
        return f"{self.target} did not respond within {self.limit_ms} ms"


class CommandTimedOut(CheckTimedOut, code="command-timed-out"):
    """A command of the resource did not finish within its timeout, and was killed."""

    program: str

    def wording(self) -> str:
        return f"{self.program} did not finish within {self.limit_ms} ms and was killed"


class CheckCommandFailed(Fact, code="check-command-failed"):
    """The command of a check has exited with an error."""

    program: str
    status: int

    def wording(self) -> str:
        return f"{self.program} exited with status {self.status}"


class UnexpectedStatus(Fact, code="unexpected-http-status"):
    """A server has answered an HTTP check with a status that does not count as healthy."""

    target: str
    status: int
    may_need_host: bool = False

    def wording(self) -> str:
        advice = "; it may need a Host in CheckHeaders" if self.may_need_host else ""
        return f"{self.target} responded with HTTP status {self.status}{advice}"


class AnsweredByOtherGroup(Fact, code="answered-by-other-group"):
    """A process of another group listens on the port of a local check."""

    target: str
    group: str

    def wording(self) -> str:
        return (
            f"{self.target} is answered by a process of the group {self.group}; choose another port, or set"
            " SharedPort=1 if that is a proxy or a server that this resource uses"
        )


class CheckFailed(Fact, code="program-check-failed"):
    """A program's ReadinessCheck or LivenessCheck has failed CheckFailures times in a row."""

    check: str
    attempts: int
    error: Output

    def wording(self) -> str:
        times = f" {self.attempts} times" if self.attempts > 1 else ""
        return f"its {self.check} failed{times} ({self.error})"


class CheckNeverPassed(Fact, code="program-check-never-passed"):
    """A program's check did not pass within StartTimeout."""

    check: str
    limit_ms: int
    error: Output

    def wording(self) -> str:
        return f"its {self.check} did not pass within {format_duration(self.limit_ms)} ({self.error})"


class CheckUnanswered(Fact, code="check-unanswered"):
    """A program is restarted because a Health Check that depends on it has timed out."""

    check: str
    error: Text

    def wording(self) -> str:
        return f"it does not answer the check {self.check} ({self.error})"


class Flapping(Fact, code="check-flapping"):
    """A Health Check fails so often that it is held in the state Failed for a while."""

    error: Text

    def wording(self) -> str:
        return f"{self.error}; the check is flapping"
