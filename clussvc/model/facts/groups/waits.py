"""What a start, a failover or a failback waits for."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_age, format_duration, format_remaining


class AwaitsOwner(Fact, code="awaits-owner"):
    """The group waits for its unreachable owner, for at most its FailoverDelay."""

    node: str
    delay_ms: int
    can_be_moved: bool = False

    def wording(self) -> str:
        clause = f"it waits up to {format_duration(self.delay_ms)} for {self.node} to return (FailoverDelay)"
        return f"{clause}, or until it is moved by hand" if self.can_be_moved else clause


class AwaitsFence(Fact, code="awaits-owner-fence"):
    """The group waits because its unreachable owner could still write to a disk."""

    node: str
    risk: Text

    def wording(self) -> str:
        return f"it waits until {self.node} is fenced, returns or is confirmed down, because {self.risk}"


class AwaitsAttribute(Fact, code="awaits-attribute"):
    """The group waits for a node attribute on its preferred owner."""

    node: str
    attribute: str

    def wording(self) -> str:
        return f"its preferred owner {self.node} has no attribute {self.attribute} yet"


class AwaitsRoom(Fact, code="awaits-room"):
    """The group starts when others have left its node."""

    groups: tuple[str, ...]

    def wording(self) -> str:
        return f"its node has no room until {', '.join(self.groups) or 'another group'} has stopped"


class AwaitsSoftProvider(Fact, code="awaits-soft-provider"):
    """The group waits for a limited time for a group that is starting."""

    provider: str
    limit_ms: int

    def wording(self) -> str:
        return f"it waits up to {format_duration(self.limit_ms)} for {self.provider} to come online"


class AwaitsMove(Fact, code="awaits-move"):
    """The group starts when another has moved."""

    group: str
    node: str

    def wording(self) -> str:
        return f"{self.group} has to move to {self.node} first"


class AwaitsResourceStops(Fact, code="awaits-resource-stops"):
    """The move continues when the owner has stopped the resources."""

    node: str
    resources: tuple[str, ...]

    def wording(self) -> str:
        return f"{self.node} has to take {', '.join(self.resources)} offline first"


class AwaitsDependentStops(Fact, code="awaits-dependent-stops"):
    """The move continues when the dependent groups have stopped."""

    groups: tuple[str, ...]

    def wording(self) -> str:
        return f"its dependent groups have to stop first: {', '.join(self.groups)}"


class AwaitsTurn(Fact, code="awaits-turn"):
    """The group keeps serving until other planned moves have been made."""

    limit: int
    is_automatic: bool = False

    def wording(self) -> str:
        limit = f"{self.limit} at a time, " + ("as MoveLimit is not set" if self.is_automatic else "by MoveLimit")
        return f"it keeps serving until its turn to move ({limit})"


class RunsInInstances(Fact, code="runs-in-instances"):
    """A parallel group has no placement of its own."""

    instances: int

    def wording(self) -> str:
        return (
            f"it runs in {self.instances} instance{'' if self.instances == 1 else 's'}"
            if self.instances
            else "it has no instances"
        )


class FailbackPostponed(Fact, code="failback-postponed"):
    """A failback is due, but has to wait."""

    because: Text
    obstacle: Text

    def wording(self) -> str:
        return f"{self.because}, but {self.obstacle}"


class FailbackWindowClosed(Fact, code="failback-window-closed"):
    """The failback waits for FailbackWindowStart."""

    hour: int

    def wording(self) -> str:
        return f"failback waits until {self.hour:02}:00"


class FailbackAfterNetworkLoss(Fact, code="failback-after-network-loss"):
    """The failback waits because the network has failed recently."""

    left_ms: int

    def wording(self) -> str:
        return f"after a network failure, failback waits another {format_remaining(self.left_ms)}"


class FailbackTargetIsNew(Fact, code="failback-target-is-new"):
    """The failback waits until its target has been up for the FailbackDelay."""

    node: str
    up_ms: int
    losses: int
    left_ms: int

    def wording(self) -> str:
        up = f"has been up for only {format_age(self.up_ms)}" if self.up_ms >= 1000 else "has only just come up"
        lost = f" and has failed {self.losses} times recently" if self.losses > 1 else ""
        return f"{self.node} {up}{lost}; failback waits another {format_remaining(self.left_ms)}"


class FailbackTargetUnreachable(Fact, code="failback-target-unreachable"):
    """The failback waits because its target sends no heartbeats."""

    node: str

    def wording(self) -> str:
        return f"failback to {self.node} waits, because its heartbeats are missing"
