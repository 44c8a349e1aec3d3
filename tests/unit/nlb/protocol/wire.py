"""A simulated segment that delivers every frame immediately, for tests and scenarios of the convergence machine."""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import IPv4Address

from clussvc.model.ids import HostId
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters, InterfaceAddress
from clussvc.nlb.config.port_rule import PortRule, RuleScope, parse_rules
from clussvc.nlb.protocol.convergence import Convergence
from clussvc.nlb.protocol.heartbeat import MembershipHeartbeat
from clussvc.nlb.protocol.messages import (
    ClaimAnswered,
    ClaimVerdict,
    Control,
    HeartbeatReceived,
    HostStatus,
    LogEvent,
    MapsReceived,
    NlbAction,
    NlbEvent,
    NlbTick,
    OwnershipTable,
    ResourcesOnline,
    RuleState,
    SendClaim,
    SendHeartbeat,
    SendMaps,
    UseTable,
)

PRIMARY = InterfaceAddress(address=IPv4Address("192.0.2.10"), prefix=24)
RULES = parse_rules(["All 25 TCP Single", "All 80 TCP Multiple", "All 443 TCP Multiple None 30 resource=WEB"])[0]


class Wire:
    """Several hosts with one clock. Messages arrive in order, and are lost only if ``lost`` is set."""

    def __init__(self, *numbers: int, buckets: int = 60, rules: tuple[PortRule, ...] = RULES) -> None:
        self.now_ms = 1_000
        self.cluster = ClusterParameters(address=PRIMARY, rules=rules, bucket_count=buckets)
        self.hosts: dict[int, Convergence] = {}
        self.tables: dict[int, OwnershipTable] = {}
        self.notes: list[tuple[int, LogEvent]] = []
        """The log events, each with the key of the host that logged it."""
        self.noted_ms: list[int] = []
        self.lost: Callable[[int, int, MembershipHeartbeat], bool] | None = None
        """Returns whether a heartbeat from one host to another is lost."""
        self.valid_until_ms: dict[int, int] = {}
        self._waiting: list[tuple[int, NlbEvent]] = []
        self._claims: list[tuple[int, SendClaim]] = []
        self._rule_states: dict[Convergence, dict[int, RuleState]] = {}
        for number in numbers:
            self.add(number)

    def add(self, number: int, *, code: int = 0, cluster: ClusterParameters | None = None, key: int = 0) -> None:
        """Start a host."""
        host = HostParameters(node=f"n{number}", host=HostId(number))
        machine = Convergence(
            cluster=cluster or self.cluster, host=host, host_code=code or number, boot=self.now_ms, quorum=True
        )
        self.hosts[key or number] = machine
        self.send(key or number, ResourcesOnline(names=frozenset({"web"})))

    def send(self, number: int, event: NlbEvent) -> None:
        """Send an event to one host, and deliver everything that follows from it."""
        self.perform(number, self.hosts[number].handle(event, self.now_ms))
        self._deliver()

    def perform(self, number: int, actions: tuple[NlbAction, ...]) -> None:
        """Perform a machine's actions."""
        for action in actions:
            match action:
                case SendHeartbeat(heartbeat=heartbeat, valid_until_ms=valid_until_ms):
                    self.valid_until_ms[number] = valid_until_ms
                    said = HeartbeatReceived(heartbeat=heartbeat, source=f"mac{number}")
                    self._waiting += [
                        (other, said)
                        for other in self.hosts
                        if other != number and not (self.lost and self.lost(number, other, heartbeat))
                    ]
                case SendMaps(part=part):
                    self._waiting += [(other, MapsReceived(part=part)) for other in self.hosts if other != number]
                case SendClaim():
                    self._claims.append((number, action))
                case UseTable(table=table):
                    self.tables[number] = table
                case LogEvent():
                    self.notes.append((number, action))
                    self.noted_ms.append(self.now_ms)

    def _deliver(self) -> None:
        while self._waiting or self._claims:
            if not self._waiting:
                self._judge(*self._claims.pop(0))
            number, event = self._waiting.pop(0)
            if number in self.hosts:
                self.perform(number, self.hosts[number].handle(event, self.now_ms))

    def _judge(self, sender: int, sent: SendClaim) -> None:
        verdict = ClaimVerdict.UNREACHABLE
        if sent.to in self.hosts:
            verdict, actions = self.hosts[sent.to].answer_claim(sent.claim, self.now_ms)
            self.perform(sent.to, actions)
        self._waiting.append((sender, ClaimAnswered(host=sent.to, ticket=sent.ticket, verdict=verdict)))

    def run(self, for_ms: int) -> None:
        """Advance the clock, and tick every host at its deadlines."""
        end_ms = self.now_ms + for_ms
        while True:
            due = [(host.deadline_ms, number) for number, host in self.hosts.items() if host.deadline_ms is not None]
            next_ms, number = min(due, default=(end_ms + 1, 0))
            if next_ms is None or next_ms > end_ms:
                break
            self.now_ms = max(self.now_ms, next_ms)
            self.send(number, NlbTick())
        self.now_ms = end_ms

    def remove(self, number: int) -> None:
        """Remove a host without an announcement."""
        del self.hosts[number]
        self.tables.pop(number, None)

    def control(self, number: int, what: Control) -> HostStatus:
        """Send a command to a host."""
        status, actions = self.hosts[number].control(what, self.now_ms)
        self.perform(number, actions)
        self._deliver()
        return status

    def set_rules(self, number: int, state: RuleState, scope: RuleScope) -> None:
        """Set the desired state of the rules in a scope on one host."""
        machine = self.hosts[number]
        states = self._rule_states.setdefault(machine, {})
        states |= {rule.code(): state for rule in machine.view(self.now_ms).rules if scope.matches(rule)}
        self.perform(number, machine.set_rule_states(states, self.now_ms))
        self._deliver()

    def state(self, number: int) -> str:
        """Return a host's state, as a query shows it."""
        return self.hosts[number].view(self.now_ms).state

    def states(self) -> dict[int, str]:
        """Return the states of all hosts."""
        return {number: self.state(number) for number in self.hosts}

    def owned(self, number: int, slot: int = 1) -> int:
        """Return the number of buckets that a host serves in a slot. The default, the second rule, is shared
        equally.
        """
        table = self.tables[number]
        return table.slots[slot].owners.count(number) if table.active else 0

    def passing(self, number: int) -> str:
        """Return the state of the second rule on a host."""
        return self.tables[number].slots[1].passing.value

    def messages(self, event_id: int) -> list[str]:
        """Return the messages with this event number."""
        return [note.message for _, note in self.notes if note.event_id == event_id]


def settled(*numbers: int, buckets: int = 60) -> Wire:
    """Return hosts that have converged."""
    wire = Wire(*numbers, buckets=buckets)
    wire.run(1_000)
    assert set(wire.states().values()) <= {"converged", "converged as DEFAULT"}
    return wire
