"""The events of load-balancing farms and of their hosts."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.facts.fact import Fact, Text


class FarmHealthChanged(Fact, code="nlb.health"):
    """The health of a farm has changed, or which of its hosts accept new clients."""

    farm: str
    serving: int
    hosts: int
    causes: tuple[Text, ...] = ()
    more_causes: int = 0

    def wording(self) -> str:
        headline = f"{self.farm} accepts no new clients on any host."
        if self.serving:
            headline = f"{self.farm} serves on {self.serving} of {self.hosts} host{'s' if self.hosts > 1 else ''}."
        more = [f"There are {self.more_causes} more problems."] if self.more_causes else []
        return " ".join([headline, *self.causes, *more])


class FarmHealthIs(Fact, code="farm-health"):
    """The health of a farm after a change."""

    health: str
    has_failed: bool = False

    def wording(self) -> str:
        return f"the health of the farm is {self.health}"


class HostStarted(Fact, code="nlb.started"):
    """A host has started to take part in load balancing."""

    host: int

    def wording(self) -> str:
        return f"Cluster mode started with host id {self.host}."


class HostStopped(Fact, code="nlb.stopped"):
    """A host no longer takes part in load balancing."""

    host: int
    because: Text

    def wording(self) -> str:
        return f"Cluster mode stopped on host {self.host}: {self.because}."


class HostDrained(Fact, code="nlb.stopped.drained"):
    """A draining host has no connections left."""

    host: int

    def wording(self) -> str:
        return f"Host {self.host} has finished draining and stops: no connections are left."


class HostDraining(Fact, code="nlb.draining"):
    """A host accepts no new connections, and stops after its last one."""

    host: int

    def wording(self) -> str:
        return f"Draining of connections started on host {self.host}."


class DrainInterrupted(Fact, code="nlb.draining.interrupted"):
    """A command has ended the draining of a host."""

    host: int
    command: str

    def wording(self) -> str:
        return f"Draining of connections on host {self.host} was interrupted by {self.command}."


class HostReloaded(Fact, code="nlb.reloaded"):
    """A host uses changed parameters."""

    host: int

    def wording(self) -> str:
        return f"The parameters of host {self.host} were reloaded."


class HostWasSilent(Fact, code="nlb.silent"):
    """A host has sent no heartbeat for so long that it has to join again."""

    host: int
    silent_ms: int

    def wording(self) -> str:
        return (
            f"Host {self.host} rejoins the cluster, because other hosts may have taken over its clients. "
            f"It sent no heartbeat for {self.silent_ms} ms."
        )


class HostConverging(Fact, code="nlb.converging"):
    """The hosts are agreeing on a new distribution of the clients."""

    host: int
    cause: str
    because: Text

    def wording(self) -> str:
        return (
            f"Host {self.host} is converging ({self.cause}): {self.because}. The previous map stays in use meanwhile."
        )


class HostConverged(Fact, code="nlb.converged"):
    """The hosts have agreed on the distribution of the clients."""

    host: int
    others: tuple[int, ...]
    is_default: bool = False

    def wording(self) -> str:
        if not self.is_default:
            return f"Host {self.host} converged with {name_hosts(self.others)}."
        others = f"with {name_hosts(self.others)}" if self.others else "alone"
        return f"Host {self.host} converged as DEFAULT host {others} as part of the cluster."


class FarmWasPartitioned(Fact, code="nlb.partition"):
    """Hosts have been serving independently of each other."""

    host: int
    others: tuple[int, ...]

    def wording(self) -> str:
        return (
            f"Duplicate cluster subnets: {name_hosts(self.others)} and host {self.host} have been serving"
            " independently; the network may have been partitioned."
        )


class HeartbeatsLost(Fact, code="nlb.heartbeats_lost"):
    """A host takes no traffic, because it exchanges no heartbeats with others."""

    host: int
    because: Text

    def wording(self) -> str:
        return (
            f"Host {self.host} takes no traffic: {self.because}. "
            "Check the switch ports of the hosts, and that they pass EtherType 0x886F and an MTU of 1280."
        )


class FramesRefused(Fact, code="nlb.refused"):
    """A host has received load-balancing frames that it cannot accept."""

    host: int
    kind: str

    def wording(self) -> str:
        refusal = f"Host {self.host} refuses load-balancing frames ({self.kind})."
        return f"{refusal} Further frames of this kind are only counted."


class HostsMisconfigured(Fact, code="nlb.misconfigured"):
    """The settings of two hosts contradict each other."""

    finding: Text

    def wording(self) -> str:
        return self.finding


def name_hosts(hosts: Iterable[int]) -> str:
    """Format host ids as ``host 2`` or ``hosts 1, 2``."""
    numbers = sorted(hosts)
    return f"host{'s' if len(numbers) > 1 else ''} {', '.join(map(str, numbers))}"
