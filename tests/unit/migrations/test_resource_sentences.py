"""The texts of release 0.5.0 about resources, in both directions."""

from dataclasses import replace

import pytest

from clussvc.migrations.sentences.resources import READINESS_PROBLEM
from clussvc.migrations.sentences.translation import read_event, read_text, write_text
from clussvc.model.facts.resources import causes, details, events, readiness, restarts, suspension
from clussvc.model.facts.resources.causes import MonitorFailed
from clussvc.model.facts.resources.failures import FailureKind, failure_in
from clussvc.model.security.quoted_output import event_without_output, without_output
from clussvc.state.result import event_records

EXIT = causes.ProcessExited(pid=7, program="/app", status=3)
CRASH = causes.WithOutput(error=EXIT, output="zz: a (record)")
OLD_CRASH = "process 7 (/app) ended with exit status 3: zz: a (record)"
TIMEOUT = causes.NoResponse(target="127.0.0.1:80", limit_ms=2_000)
USED = {"used": 3, "threshold": 3, "period_ms": 900_000}
OLD_USED = "3 of 3 restarts used in the last 15 min"
NO_SUBNET = readiness.NoInterfaceInSubnet(address="10.0.0.5", host_prefix=32)
OLD_NO_SUBNET = (
    "no network interface of this node has an address in the subnet of 10.0.0.5: give the node an address there, or run"
    " the group on nodes that have one. Name the interface in the property Network only if that subnet is on its"
    " segment and no node has an address in it. If a router or a load balancer delivers the address, use the prefix"
    " length 32"
)
DETAILS = {
    OLD_CRASH: CRASH,
    "process 7 (/app) was ended by SIGKILL, out of memory (MemoryLimit)": causes.ProcessKilled(
        pid=7, program="/app", signal="SIGKILL", out_of_memory=True
    ),
    f"crash loop: {OLD_CRASH}": details.CrashLoop(failure=CRASH),
    f"it failed and is about to be restarted: online failed: {OLD_CRASH}": details.RestartDue(
        failure=details.StartFailed(failure=CRASH)
    ),
    f"{OLD_CRASH} ({OLD_USED}, so its group should fail over)": details.StaysFailed(
        failure=CRASH, decision=restarts.FailoverRequested(**USED)
    ),
    f"busy ({OLD_USED}; it is new or changed and has not run yet, so its failure causes no failover)": (
        details.StaysFailed(failure="busy", decision=restarts.FailsAlone(**USED))
    ),
    "its RestartAction is 0, do not restart": details.StaysFailed(failure="", decision=restarts.RestartDisabled()),
    "online did not return within its limit of 500 ms (event 1232)": details.StartFailed(
        failure=causes.CallTimedOut(call="online", limit_ms=500)
    ),
    "it could not be terminated: /mnt is busy": details.StopFailed(failure="/mnt is busy"),
    "resume failed: resume of the script failed: RuntimeError: zz": details.ResumeFailed(
        failure=causes.ScriptFailed(
            function="resume", error=causes.ExceptionRaised(exception="RuntimeError", message="zz")
        )
    ),
    "online of the script returned 'zz'; success is True, 0 or None": causes.ScriptReturned(
        function="online", value="'zz'"
    ),
    "its LivenessCheck failed 3 times (127.0.0.1:80 did not respond within 2000 ms): zz": causes.WithOutput(
        error=causes.CheckFailed(check="LivenessCheck", attempts=3, error=TIMEOUT), output="zz"
    ),
    f"online failed: {OLD_NO_SUBNET}": details.StartFailed(failure=NO_SUBNET),
    "an administrator forced it to fail": causes.ForcedFailure(),
    "waiting for its ReadinessCheck (zz)": details.Waiting(
        subject=details.PendingCheck(check="ReadinessCheck", error="zz")
    ),
    "it is an alternative for other nodes": details.IdleAlternative(),
}
TEXTS = [
    *(("Resource.detail", old, fact) for old, fact in DETAILS.items()),
    ("ResourceReported.detail", "checkpoint 4294967295", details.Drained()),
    ("ResourceReported.detail", "not-suspendable", details.Started(is_suspendable=False, proves_readiness=True)),
    ("Resource.warnings", "a restart is needed to apply A, B", details.RestartPending(properties=("A", "B"))),
    ("Node.unready", OLD_NO_SUBNET, NO_SUBNET),
    (READINESS_PROBLEM, "port 80 is taken on this node", readiness.InUse(problem="port 80 is taken on this node")),
    (
        "ResourceFailure.because",
        "1 of 3 restarts used in the last 15 min, so it is restarted in place after a pause of 1.5 s",
        restarts.RestartInPlace(used=1, threshold=3, period_ms=900_000, pause_ms=1_500),
    ),
    ("EverythingTerminated.not_suspended", "its reload was running", suspension.CallRunning(call="reload")),
    ("EverythingTerminated.not_suspended", "its processes could not be frozen in time", suspension.NotFrozen()),
    (
        "Kill.message",
        "Resource APP was killed during a planned stop on NODE1: its stop failed: zz.",
        events.ResourceKilled(resource="APP", node="NODE1", notice="its stop failed: zz"),
    ),
    ("Group.overlap", "on NODE1, it froze", suspension.OverlapOnNode(node="NODE1", cause="it froze")),
]


@pytest.mark.parametrize(("place", "old", "fact"), TEXTS)
def test_a_fact_is_written_and_read_in_the_old_wording(place, old, fact):
    read = read_text(old, place)

    assert write_text(fact) == write_text(read) == old
    assert (read.code, without_output(read)) == (fact.code, without_output(fact))
    assert "zz" not in without_output(read)


def test_a_failure_that_was_cut_keeps_its_subnet():
    assert failure_in(read_text(f"online failed: {OLD_NO_SUBNET[:250]}", "Resource.detail")).kind == "subnet-missing"


@pytest.mark.parametrize("output", ["crash loop: x", "x did not respond within 5 ms", "online failed: x"])
def test_the_output_in_an_old_text_is_not_read(output):
    failure = failure_in(read_text(f"/check exited with status 1: {output}", "Resource.detail"))

    assert (failure.kind, failure.operation, failure.is_crash_loop) == (FailureKind.CHECK_FAILED, "monitor", False)
    assert failure.output == output


def test_a_stored_failure_gets_its_facts():
    message = f"Resource APP failed 2 times on NODE1: most recently: {OLD_CRASH}."
    because = f"{OLD_CRASH}; {OLD_USED}, so its group should fail over; reported 4 s later"
    (stored,) = event_records("resource.failed", message, kind="resource", subject="APP", because=because, node="NODE1")

    record = read_event(stored)
    failed = events.ResourceFailed.within(record.message)

    assert replace(record, message=str(record.message), because=str(record.because)) == stored
    assert (failed.kind, failed.exit_status, failed.failures, failed.late_ms) == ("exit", 3, 2, 4_000)
    assert restarts.FailoverRequested.occurs_in(record.because)
    assert "zz" not in f"{event_without_output(record)} {event_without_output(stored)}"


@pytest.mark.parametrize("monitor", ["the default monitor", "the separate monitor of resource 'DB'"])
def test_the_death_of_a_monitor_keeps_its_fact_at_level_4(monitor):
    error = "the resource monitor (process 7) was killed by signal 9"
    failure = MonitorFailed(monitor=monitor, error=error)

    assert write_text(failure) == f"{monitor} exited: {error}"
    assert MonitorFailed.within(read_text(write_text(failure), "ResourceFailure.detail")).fields == failure.fields
