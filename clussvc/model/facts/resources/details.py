"""The details of a resource's state. Those of a failure quote its cause (:mod:`.causes`)."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Output, Text


class FailureDetail(Fact):
    """A failure, with the operation in which it occurred or with what has followed from it."""

    failure: Text


class StartFailed(FailureDetail, code="start-failed"):
    """The resource has failed to start."""

    def wording(self) -> str:
        return f"failed to start: {self.failure}"


class ResumeFailed(FailureDetail, code="resume-failed"):
    """The resource has failed to resume after a suspension."""

    def wording(self) -> str:
        return f"failed to resume: {self.failure}"


class StopFailed(FailureDetail, code="stop-failed"):
    """The resource could not be terminated, and may still be running."""

    def wording(self) -> str:
        return f"could not be terminated: {self.failure}"


class RestartDue(FailureDetail, code="restart-due"):
    """The resource has failed, and waits for its restart."""

    def wording(self) -> str:
        return f"about to be restarted after a failure: {self.failure}"


class CrashLoop(FailureDetail, code="crash-loop"):
    """The program keeps exiting soon after its start. It counts as online once it outlasts its previous runs."""

    def wording(self) -> str:
        return f"crash loop: {self.failure}"


class StaysFailed(FailureDetail, code="stays-failed"):
    """The resource has failed, and the restart policy has given up."""

    decision: Text

    def wording(self) -> str:
        return f"{self.failure} ({self.decision})" if self.failure else str(self.decision)


class FailedElsewhere(Fact, code="last-failed-elsewhere"):
    """The resource keeps failing, and has yet to be tried on its present owner."""

    node: str
    cause: Text

    def wording(self) -> str:
        return f"it last failed on {self.node}: {self.cause}"


class Waiting(Fact, code="start-waiting"):
    """The resource is starting, and waits for something. It has not failed."""

    subject: Text

    def wording(self) -> str:
        return f"waiting for {self.subject}"


class PendingCheck(Fact, code="program-check-pending"):
    """A starting program has yet to pass its check."""

    check: str
    error: Output

    def wording(self) -> str:
        return f"its {self.check} ({self.error})"


class Drained(Fact, code="connections-drained"):
    """A load-balancing host that is going offline has no connections left, so its servers may stop."""

    def wording(self) -> str:
        return "its connections have drained"


class Started(Fact, code="started-with-limits"):
    """The resource is online, but cannot be suspended or is not known to serve yet."""

    is_suspendable: bool
    proves_readiness: bool

    def wording(self) -> str:
        limits = {"it cannot be suspended": self.is_suspendable, "its readiness is unknown": self.proves_readiness}
        return ", and ".join(limit for limit, is_absent in limits.items() if not is_absent)


class IdleAlternative(Fact, code="idle-alternative"):
    """The resource is offline because it is an alternative that only other nodes use."""

    def wording(self) -> str:
        return "it is an alternative for other nodes"


class RestartPending(Fact, code="restart-pending"):
    """Changed properties take effect only when the resource is restarted."""

    properties: tuple[str, ...]

    def wording(self) -> str:
        return f"a restart is needed to apply {', '.join(self.properties)}"


class NotReady(Fact, code="program-not-ready"):
    """A running program fails its ReadinessCheck, so it gets no new clients."""

    error: Output

    def wording(self) -> str:
        return f"it is not ready, because {self.error}"
