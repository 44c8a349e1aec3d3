"""What release 0.5.0 wrote about resources."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from clussvc.migrations.sentences.sentence import Read, Sentence, Wording, Write
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.resources import causes, details, events, readiness, restarts, suspension
from clussvc.model.records import Record

READINESS_PROBLEM: Final = "readiness-problem"
"""The place of one problem in a node's reply to a readiness check."""

_UNITS_MS: Final = {"days": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1_000}
_SECONDS: Final = r"[0-9]{1,12}(?:\.[0-9]{1,3})?"
_FAILS_ALONE: Final = "it is new or changed and has not run yet, so its failure causes no failover"
_REPLACED: Final = "its group stays as long as another alternative works"


@dataclass(frozen=True)
class _Pattern:
    """A wording that no template describes. The groups of the pattern are the arguments of ``fields``."""

    fact: type[Fact]
    pattern: str
    fields: Callable[..., Mapping[str, Any]]
    """Takes the function that reads a quoted text, and then the groups."""
    text: Callable[[Any, Write], str]

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        match = re.fullmatch(self.pattern, text, re.DOTALL)
        return self.fact(**self.fields(read_quoted, *match.groups())) if match else None

    def write(self, fact: Any, write_quoted: Write) -> str:
        return self.text(fact, write_quoted)


def _ms(seconds: str | None) -> int:
    return round(1_000 * float(seconds or 0))


def _period_text(ms: int) -> str:
    for unit in ("days", "h", "min"):
        size_ms = _UNITS_MS[unit]
        if ms >= 10 * size_ms:
            return f"{ms // size_ms} {unit}"
        if ms >= 2 * size_ms:
            return f"{10 * ms // size_ms / 10:g} {unit}"
    return f"{max(ms, 0) / 1000:.1f} s"


def _counted(fact: type[Fact], ending: str) -> _Pattern:
    """A restart decision that begins with the number of restarts."""
    has_pause = fact is restarts.RestartInPlace

    def fields(_: Read, used: str, threshold: str, period: str, unit: str, pause: str | None) -> dict[str, int]:
        counts = {"used": int(used), "threshold": int(threshold), "period_ms": round(float(period) * _UNITS_MS[unit])}
        return {**counts, "pause_ms": _ms(pause)} if has_pause else counts

    def text(decision: Any, _: Write) -> str:
        window = f"{decision.used} of {decision.threshold} restarts used in the last {_period_text(decision.period_ms)}"
        pause = f" after a pause of {round(decision.pause_ms / 1000, 1):g} s" if has_pause and decision.pause_ms else ""
        return f"{window}{ending}{pause}"

    window = rf"([0-9]{{1,10}}) of ([0-9]{{1,10}}) restarts used in the last ({_SECONDS}) (days|h|min|s)"
    return _Pattern(fact, rf"{window}{re.escape(ending)}(?: after a pause of ({_SECONDS}) s)?", fields, text)


def _process_ends() -> list[Wording]:
    wordings: list[Wording] = []
    for out_of_memory, memory in ((False, ""), (True, ", out of memory (MemoryLimit)")):
        process = "process {pid:number} ({program}) "
        killed = process + "was ended by {signal}" + memory
        wordings.append(Sentence(causes.ProcessKilled, killed, {"out_of_memory": out_of_memory}))
        for daemonized, advice in ((False, ""), (True, ", but it must stay in the foreground and not daemonize")):
            fixed = {"out_of_memory": out_of_memory, "may_have_daemonized": daemonized}
            exited = process + "ended with exit status {status:number}" + memory + advice
            wordings.append(Sentence(causes.ProcessExited, exited, fixed))
    return wordings[::-1]


def _check_failed(fact: causes.CheckFailed, write: Write) -> str:
    return f"its {fact.check} failed{f' {fact.attempts} times' if fact.attempts > 1 else ''} ({write(fact.error)})"


def _no_interface(fact: readiness.NoInterfaceInSubnet, _: Write) -> str:
    return (
        f"no network interface of this node has an address in the subnet of {fact.address}: give the node an address"
        " there, or run the group on nodes that have one. Name the interface in the property Network only if that"
        " subnet is on its segment and no node has an address in it. If a router or a load balancer delivers the"
        f" address, use the prefix length {fact.host_prefix}"
    )


def _prefix_covers_node(fact: readiness.PrefixCoversNode, _: Write) -> str:
    return (
        f"{fact.address}/{fact.prefix} on {fact.interface} would cut this node off from {fact.peer}"
        f" ({fact.peer_address}), because this node is not in the subnet {fact.subnet}. Run the group on nodes in that"
        " subnet, or choose an address in a subnet in which no node has an address"
    )


def _prefix_fields(_: Read, *groups: str) -> dict[str, Any]:
    fields: dict[str, Any] = dict(
        zip(("address", "prefix", "interface", "peer", "peer_address", "subnet"), groups, strict=True)
    )
    return {**fields, "prefix": int(fields["prefix"])}


def _whole(fact: type[Fact], field: str, pattern: str) -> _Pattern:
    """A fact that only classifies a text."""
    return _Pattern(fact, f"({pattern})", lambda _, text: {field: text}, lambda own, write: write(own.fields[field]))


_ERROR_BEFORE_OUTPUT: Final = (
    r"process [0-9]+ \(.*?\) (?:ended with exit status|was ended by) [^:]*"
    r"|\S+ exited with status [0-9]+"
    r"|its \w+Check (?:failed|did not pass)[^(]*\((?:[^()]|\([^()]*\))*\)"
)
_SUBNETS: Final[list[Wording]] = [
    _Pattern(
        readiness.NoInterfaceInSubnet,
        r"no network interface of this node has an address in the subnet of (\S+): give the node an address there.*",
        lambda _, address: {"address": address, "host_prefix": 128 if ":" in address else 32},
        _no_interface,
    ),
    _Pattern(
        readiness.PrefixCoversNode,
        r"(\S+)/([0-9]{1,3}) on (\S+) would cut this node off from (\S+) \((\S+)\), because this node is not in the"
        r" subnet (\S+?)\.?(?: Run the group .*)?",
        _prefix_fields,
        _prefix_covers_node,
    ),
]
_CAUSES: Final[list[Wording]] = [
    # These come first, so that what they quote is not taken for a wording.
    Sentence(causes.ScriptFailed, "{function:word} of the script failed: {error:exception}"),
    *(
        Sentence(
            causes.ScriptReturned,
            "{function:word} of the script returned {value}; success is True, 0 or None" + hint,
            {"is_run_result": bool(hint)},
        )
        for hint in ("", ", so return its status")
    ),
    Sentence(causes.CheckUnanswered, "it does not answer the check {check}: {error:cause}"),
    Sentence(causes.Flapping, "{error:cause}; the check is flapping"),
    _Pattern(
        causes.WithOutput,
        rf"({_ERROR_BEFORE_OUTPUT}): (.*)",
        lambda read, error, output: {"error": read(error, "cause"), "output": output},
        lambda fact, write: f"{write(fact.error)}: {fact.output}",
    ),
    _Pattern(
        causes.CheckFailed,
        r"its (\w+Check) failed(?: ([0-9]{1,9}) times)? \((.*)\)",
        lambda read, check, times, error: {"check": check, "attempts": int(times or 1), "error": read(error, "cause")},
        _check_failed,
    ),
    _Pattern(
        causes.CheckNeverPassed,
        rf"its (\w+Check) did not pass within ({_SECONDS}) s \((.*)\)",
        lambda read, check, limit, error: {"check": check, "limit_ms": _ms(limit), "error": read(error, "cause")},
        lambda fact, write: f"its {fact.check} did not pass within {fact.limit_ms / 1000:g} s ({write(fact.error)})",
    ),
    *_process_ends(),
    *_SUBNETS,
    Sentence(causes.ForcedFailure, "an administrator forced it to fail"),
    Sentence(causes.CallTimedOut, "{call:word} did not return within its limit of {limit_ms:number} ms (event 1232)"),
    Sentence(causes.NoResponse, "{target:word} did not respond within {limit_ms:number} ms"),
    Sentence(causes.CommandTimedOut, "{program:word} did not finish within {limit_ms:number} ms and was killed"),
    Sentence(causes.CheckCommandFailed, "{program:word} exited with status {status:number}"),
    *(
        Sentence(
            causes.UnexpectedStatus,
            "{target:word} responded with HTTP status {status:number}" + advice,
            {"may_need_host": bool(advice)},
        )
        for advice in ("", "; it may need a Host in CheckHeaders")
    ),
    _Pattern(
        causes.MonitorFailed,
        r"((?:a|the|the default|the separate) monitor(?: of .*?)?) exited: (.*)",
        lambda _, monitor, error: {"monitor": monitor, "error": error},
        lambda fact, write: f"{fact.monitor} exited: {write(fact.error)}",
    ),
    _whole(
        causes.ServerExited,
        "error",
        r"the database server has exited|mariadbd process [0-9]+ \(.*?\) (?:ended with exit status|was ended by) .*",
    ),
]
_EXCEPTION: Final = _Pattern(
    causes.ExceptionRaised,
    r"((?:[A-Z]\w*)?(?:Error|Exception)): (.*)",
    lambda _, exception, message: {"exception": exception, "message": message},
    lambda fact, _: f"{fact.exception}: {fact.message}",
)


def _timed_out(fact: type[Fact], call: str, prefix: str) -> _Pattern:
    """An operation that has failed. A timeout of its own entry point had no prefix."""

    def text(detail: details.FailureDetail, write: Write) -> str:
        is_own = isinstance(detail.failure, causes.CallTimedOut) and detail.failure.call == call
        return ("" if is_own else prefix) + write(detail.failure)

    own = f"{call} did not return within its limit"
    pattern = rf"(?:{prefix}(?!{own})|(?={own}))(.*)"
    return _Pattern(fact, pattern, lambda read, failure: {"failure": read(failure, "cause")}, text)


_FAILURES: Final[list[Wording]] = [
    _timed_out(details.StartFailed, "online", "online failed: "),
    _timed_out(details.ResumeFailed, "resume", "resume failed: "),
    _timed_out(details.StopFailed, "terminate", "it could not be terminated: "),
    *_CAUSES,
    _EXCEPTION,
]
_WAITING: Final = Sentence(details.Waiting, "waiting for {subject:awaited}")
_PROGRESS: Final[list[Wording]] = [
    _WAITING,
    Sentence(details.Drained, "checkpoint 4294967295"),
    Sentence(details.Started, "not-suspendable", {"is_suspendable": False, "proves_readiness": True}),
    Sentence(details.Started, "readiness-unknown", {"is_suspendable": True, "proves_readiness": False}),
    Sentence(
        details.Started, "not-suspendable readiness-unknown", {"is_suspendable": False, "proves_readiness": False}
    ),
]
_CRASH_LOOP: Final = Sentence(details.CrashLoop, "crash loop: {failure:failure}")
_DETAILS: Final[list[Wording]] = [
    _Pattern(
        details.StaysFailed,
        r"(?:(.*) \(|(?=[^()]*$))((?:[0-9]+ of [0-9]+ restarts used|its RestartAction is 0)[^()]*)\)?",
        lambda read, failure, decision: {
            "failure": read(failure or "", "failure"),
            "decision": read(decision, "decision"),
        },
        lambda fact, write: f"{write(fact.failure)} ({write(fact.decision)})" if fact.failure else write(fact.decision),
    ),
    Sentence(details.RestartDue, "it failed and is about to be restarted: {failure:failure}"),
    _CRASH_LOOP,
    Sentence(details.IdleAlternative, "it is an alternative for other nodes"),
    *_PROGRESS,
    *_FAILURES,
]
_DECISIONS: Final[list[Wording]] = [
    _counted(restarts.RestartInPlace, ", so it is restarted in place"),
    _counted(restarts.FailoverRequested, ", so its group should fail over"),
    _counted(restarts.GroupStays, ", and its RestartAction is 1, so the group stays"),
    _counted(restarts.FailsAlone, f"; {_FAILS_ALONE}"),
    _counted(restarts.Replaced, f"; {_REPLACED}"),
    Sentence(restarts.RestartDisabled, "its RestartAction is 0, do not restart"),
    Sentence(restarts.IgnoredInMaintenance, "it is not restarted in maintenance mode"),
    Sentence(
        restarts.StopRetried,
        "termination is retried every 5 s, and its group stays on this node until that succeeds",
        {"interval_ms": 5_000},
    ),
    Sentence(restarts.CheckRepeated, "the check is repeated until it passes", {"is_unproven": False}),
    Sentence(restarts.CheckRepeated, _FAILS_ALONE, {"is_unproven": True}),
    Sentence(restarts.CheckFailsOver, "its group should fail over", {"is_replaced": False}),
    Sentence(restarts.CheckFailsOver, _REPLACED, {"is_replaced": True}),
]
_OBSTACLES: Final[list[Wording]] = [
    Sentence(suspension.BeingTerminated, "it was being terminated"),
    Sentence(suspension.BeingResumed, "it was being resumed"),
    _Pattern(
        suspension.SuspendedTooLong,
        rf"it was suspended for longer than its limit of ({_SECONDS}) s",
        lambda _, limit: {"limit_ms": _ms(limit)},
        lambda fact, _: f"it was suspended for longer than its limit of {fact.limit_ms / 1000:g} s",
    ),
    Sentence(suspension.NotOnline, "it was {state}"),
    Sentence(suspension.CallRunning, "its {call} was running"),
    _Pattern(
        suspension.StepFailed,
        r"([\w ]+) failed: (.*)",
        lambda _, step, error: {"step": step, "error": error},
        lambda fact, write: f"{fact.step} failed: {write(fact.error)}",
    ),
    Sentence(suspension.StepTimedOut, "{step} did not return in time"),
    Sentence(suspension.NotFrozen, "its processes could not be frozen in time", {"pid": 0}),
    Sentence(
        suspension.NotFrozen,
        "its processes could not be frozen in time: process {pid:number} ({program}) is in uninterruptible sleep",
    ),
]
_IN_USE: Final = _whole(
    readiness.InUse,
    "problem",
    r"(?:the probe )?port [0-9]+ is taken on .*|something is already mounted at .*"
    r"|the kernel's NFS server is already running on .*",
)

SENTENCES: Final[Mapping[str, Sequence[Wording]]] = {
    "Resource.detail ResourceStatus.detail LocalResource.detail HeldResourceView.detail": _DETAILS,
    "NodeFailure.detail ResourceFailure.detail LocalFailure.detail": [_CRASH_LOOP, *_FAILURES],
    "ResourceReported.detail": [*_PROGRESS, *_FAILURES],
    "failure LocalResource.last_failure": _FAILURES,
    "cause": [*_CAUSES, _EXCEPTION],
    "exception": [_EXCEPTION],
    "awaited": [Sentence(details.PendingCheck, "its {check:word} ({error:cause})")],
    "decision ResourceFailure.because LocalFailure.because": _DECISIONS,
    "LocalResource.wants_failover LocalResource.escalated": [
        Sentence(restarts.RestartsExhausted, "{resource} failed and has no restarts left"),
        Sentence(restarts.CheckDoesNotPass, "the check {resource} does not pass"),
    ],
    "Resource.warnings SetResourceWarning.text WarningChanged.text": [
        Sentence(details.RestartPending, "a restart is needed to apply {properties:names}"),
        Sentence(details.NotReady, "it is not ready: {error:cause}"),
        *_CAUSES,
    ],
    "EverythingTerminated.not_suspended": _OBSTACLES,
    "Node.unready ReportUnready.resources": _SUBNETS,
    READINESS_PROBLEM: [*_SUBNETS, _IN_USE],
    "Kill.message": [
        Sentence(
            events.ResourceKilled, "Resource {resource} was killed during a planned stop on {node:word}: {notice}."
        )
    ],
    "Group.overlap": [Sentence(suspension.OverlapOnNode, "on {node:word}, {cause:Overlap.cause}")],
}

_HANDLED: Final = re.compile(
    r"(.*?)(?:; ((?:[0-9]+ of [0-9]+ restarts used|its RestartAction is 0|termination is retried|it is not restarted in"
    rf"|the check is repeated|its group should fail over|{_FAILS_ALONE}|{_REPLACED})[^()]*?))?"
    r"(?:; reported ([0-9]{1,9}) s later)?",
    re.DOTALL,
)


def _failed(record: Record, read: Read) -> Record:
    match = _HANDLED.fullmatch(record.because)
    assert match is not None, "the pattern matches any text"
    failure, late_ms = read(match[1], "ResourceFailure.detail"), _ms(match[3])
    times = re.match(r" failed ([0-9]{1,9}) times on ", record.message.removeprefix(f"Resource {record.object}"))
    message = events.ResourceFailed.of(
        failure, resource=record.object, node=record.node, failures=int(times[1]) if times else 1, late_ms=late_ms
    )
    because = events.FailureHandled(failure=failure, decision=read(match[2] or "", "decision"), late_ms=late_ms)
    return replace(record, message=message.with_text(record.message), because=because.with_text(record.because))


EVENTS: Final[Mapping[str, Callable[[Record, Read], Record]]] = {"resource.failed": _failed}
