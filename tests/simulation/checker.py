"""Invariant checker: compares the true state of every machine with the safety rules after every event.

The checker does not use the code under test. It reads what runs from the monitors and what was received from the
network, and evaluates these rules itself:

* **one owner**: a group never runs on two machines, including isolated ones (no split brain).
* **one instance**: a machine has at most one instance of a parallel group, both in the log and running.
* **R1**: an epoch has one owner, and a group changes owner only after it was released. When the log records a release
  or a node as down, the affected resources no longer run there. Every start has an assignment in the log.
* **R2, R4**: nothing runs for longer than the release budget after the last moment at which the node could have known
  that a majority received its heartbeats.
* **R3**: a proposal that a node is down is correct. Either a majority has received nothing from it for long enough, or
  it runs nothing and has announced that.
* **quorum changes**: a node may act on a lease from any quorum that it can know of. It may be declared down only when
  all those leases have expired.
* **the log**: all nodes have the same entry at an index and the same state after it. An acknowledged change is in the
  log once. A change that was reported as not made is not in it.
* **patience**: no machine is fenced for a gap in its heartbeats that is much shorter than FencingDelay.
* **unprotected disks**: a Physical Disk, which no simulated storage protects, never starts while another machine has
  it, even one that is paused or otherwise excused, unless an administrator has accepted that.
* **dependencies**: a resource starts only when its providers are online.

A fault outside the safety assumptions *excuses* a machine. One is that its service and monitors are both stopped while
its resources keep running, unless the other nodes must fence it before they take over. Another is clock drift beyond
the allowed rate. ``docs/safety.md`` lists the assumptions.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Protocol

from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import HeartbeatTimeout
from clussvc.model.ids import GroupId, NodeId, RequestId, ResourceId
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.settings import Timing
from clussvc.quorum.membership.fencing import FenceOrder
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.state.nodes.majority import is_majority
from clussvc.state.updates import Batch, NodeDown, NodeUp, Proposal, Update

RECEPTIONS_KEPT = 200
"""The number of heartbeat receptions remembered for each pair of nodes."""

SLACK_MS = 60
"""Tolerance beyond the release budget, for powering off a machine, the deadman's timer and rounding."""

CLEANUP_MS = 10_000
"""Within this time after its start, a service has cleaned up after its previous boot or has self-fenced."""

FIRST_ATTEMPT_MS = 10_000
"""A change is not requested again within this time, unless its outcome was reported as unknown."""


class Violation(AssertionError):
    """A violated invariant."""

    def __init__(self, rule: str, what: str) -> None:
        super().__init__(f"{rule}: {what}")
        self.rule = rule
        self.what = what


class ObservedMachine(Protocol):
    """The part of a machine that the checker inspects."""

    id: NodeId

    def all_running(self) -> dict[ResourceId, int]:
        """Return all running resources with their epochs."""

    def all_online(self) -> set[ResourceId]:
        """Return the resources that are online with no transition in progress."""

    @property
    def config(self) -> Config | None:
        """The configuration that the service has read from the log."""

    @property
    def excused(self) -> bool:
        """Whether a fault outside the safety assumptions affects the machine or has just ended."""


@dataclass
class _MachineFacts:
    """The checker's records about one machine. Times are microseconds of simulated time."""

    received_by: dict[NodeId, int] = field(default_factory=dict)
    """For each other node, the send time of the newest heartbeat that it has received from this machine."""
    received_boot: dict[NodeId, int] = field(default_factory=dict)
    """For each other node, the boot number in that heartbeat."""
    receptions_us: dict[tuple[NodeId, int], deque[int]] = field(default_factory=dict)
    """For each other node and each boot of this machine, the reception times of heartbeats, newest last."""
    first_us: dict[tuple[NodeId, int], int] = field(default_factory=dict)
    """For each other node and each boot of this machine, the reception time of the first heartbeat."""
    voters: frozenset[NodeId] = frozenset()
    electorates: tuple[frozenset[NodeId], ...] = ()
    voters_since_us: int = 0
    config: Config | None = None
    """The configuration from which the electorates were last computed."""
    leased_until_us: float = -1
    """Until when a majority's lease is known to cover the machine, as long as its configuration stays the same."""
    timing: Timing | None = None
    """The timing that the machine used at the last check."""
    slower: tuple[tuple[Timing, int], ...] = ()
    """Earlier, slower timings, each with the time until which its leases may still be valid."""
    disk_lease_us: dict[int, int] = field(default_factory=dict)
    """For each quorum generation, the time until which the process holds the disk lease and grants leases."""
    monitor_lease_us: dict[int, int] = field(default_factory=dict)
    """For each generation, until when the monitors may rely on that disk lease, even if the process is gone."""
    generation: int = 0
    """The quorum generation that the machine used at the last check."""
    changed_us: int = -(10**15)
    """When the machine was first seen to use that generation."""
    granted_us: dict[int, int] = field(default_factory=dict)
    """For each boot, the send time of the newest heartbeat that a node received while it owned the quorum disk."""

    @property
    def monitor_lease_until_us(self) -> int:
        """The time until which the monitors may rely on the lease of any quorum disk."""
        return max(self.monitor_lease_us.values(), default=-1)

    @property
    def disk_lease_until_us(self) -> int:
        """The time until which the process holds the lease of any quorum disk."""
        return max(self.disk_lease_us.values(), default=-1)


class InvariantChecker:
    """The invariant checker of one world. ``timing`` is a callable because the profile can change."""

    def __init__(
        self,
        machines: Callable[[], Iterable[ObservedMachine]],
        now_us: Callable[[], int],
        timing: Callable[[], Timing],
    ) -> None:
        self._machines = machines
        self._now_us = now_us
        self._timing = timing
        self._facts: defaultdict[NodeId, _MachineFacts] = defaultdict(_MachineFacts)
        self._owner_of: dict[tuple[GroupId, int], NodeId] = {}
        self._groups: dict[ResourceId, GroupId] = {}
        self._patterns: dict[GroupId, GroupId] = {}
        """The parallel group of every instance that has ever existed."""
        self._moved_from: dict[ResourceId, tuple[NodeId, int]] = {}
        """For a resource that was moved to another group, the owner and epoch of its previous group."""
        self._committed: dict[RequestId, int] = {}
        self.acknowledged: dict[RequestId, int] = {}
        self._asked_us: dict[RequestId, int] = {}
        self._admission_us: dict[tuple[NodeId, int, int], int] = {}
        """When the admission of a node was first proposed, for each boot and attempt."""
        self._ended_incarnations: set[tuple[NodeId, int]] = set()
        """The incarnations that were announced as over, by a last will or a withdrawal."""
        self._admission_requests: dict[NodeId, tuple[int, int]] = {}
        """The newest boot and attempt with which each node requested admission while it ran nothing."""
        self._answered: set[RequestId] = set()
        self._applied: set[RequestId] = set()
        """Requests that are in the log and were not refused."""
        self._denied: set[RequestId] = set()
        """Requests that were reported to an administrator as certainly not applied."""
        self.witness: dict[int, WitnessDecision] = {}
        """The true decisions on the witness share, or the first ones made by fencing, by voters version."""
        self._renews_own_lease: set[NodeId] = set()
        """The nodes in whose configuration the fencing tie-breaker is open."""
        self._newest_config: Config | None = None
        """The configuration before the newest entry."""
        self.newest = 0
        """The newest index that any machine has applied."""
        self.lenient_until_us = -1
        """Until this time, clock drift exceeds the allowed rate or did so recently."""
        self.counts: Counter[str] = Counter()
        self.constraints = None
        """The checker of :mod:`tests.simulation.groups.constraints`, in the scenarios that have constraints."""

    @property
    def strict(self) -> bool:
        """Whether the assumptions about clocks hold now."""
        return self._now_us() > self.lenient_until_us

    # --- events -------------------------------------------------------------------------------------------------------

    def heartbeat_received(self, sender: NodeId, receiver: NodeId, boot: int, sent_us: int) -> None:
        """Record that a heartbeat reached another node's service."""
        facts, now_us = self._facts[sender], self._now_us()
        if sent_us <= facts.received_by.get(receiver, -1):
            # A duplicate or reordered heartbeat adds no information.
            return
        facts.received_by[receiver] = sent_us
        facts.received_boot[receiver] = boot
        owner = self._facts.get(receiver)
        if owner is not None and owner.disk_lease_us and owner.disk_lease_until_us > now_us:
            facts.granted_us[boot] = max(facts.granted_us.get(boot, -1), sent_us)
        if (receptions := facts.receptions_us.get((receiver, boot))) is None:
            facts.first_us[receiver, boot] = now_us
            receptions = facts.receptions_us[receiver, boot] = deque(maxlen=RECEPTIONS_KEPT)
        receptions.append(now_us)

    def disk_lease_renewed(self, machine: ObservedMachine, until_us: int, generation: int = 0) -> None:
        """Record that a machine owns the quorum disk of this generation until this time."""
        now_us = self._now_us()
        for other in self._machines():
            facts = self._facts.get(other.id)
            if facts is None or other.id == machine.id or not self.strict:
                continue
            if facts.disk_lease_us.get(generation, -1) > now_us and until_us > now_us:
                raise Violation("one disk owner", f"n{machine.id} and n{other.id} own the quorum disk at once")
        owner = self._facts[machine.id]
        owner.disk_lease_us[generation] = until_us
        owner.monitor_lease_us[generation] = max(until_us, owner.monitor_lease_us.get(generation, -1))
        for facts in self._facts.values():
            # The new owner's first heartbeat grants leases for the heartbeats that it received earlier.
            if machine.id in facts.received_by:
                boot = facts.received_boot[machine.id]
                facts.granted_us[boot] = max(facts.granted_us.get(boot, -1), facts.received_by[machine.id])

    def disk_lease_ended(self, machine: ObservedMachine, generation: int = 0, *, released: bool = False) -> None:
        """Record that the machine has released the quorum disk, or that its process is gone."""
        facts = self._facts.get(machine.id)
        if facts is not None and generation in facts.disk_lease_us:
            facts.disk_lease_us[generation] = min(facts.disk_lease_us[generation], self._now_us())
            if released and not machine.all_running():
                # A node that releases the disk runs nothing, and its monitors cannot start anything on their own.
                facts.monitor_lease_us[generation] = min(facts.monitor_lease_us[generation], self._now_us())

    def starts(self, machine: ObservedMachine, resource: ResourceId, epoch: int) -> None:
        """Check that a resource may start."""
        self.counts["starts"] += 1
        config = machine.config
        known = config.resources.get(resource) if config is not None else None
        if known is not None and config.groups[known.group].autonomous:
            machine.started_autonomously.add(resource)
            return
        # A command may wait in a frozen monitor while the resource is deleted or moved.
        home = known.group if known is not None else self._groups.get(resource)
        group = config.groups.get(home) if config is not None and home is not None else None
        if (
            home is not None
            and config is not None
            and group is None
            and self._owner_of.get((home, epoch)) == machine.id
        ):
            # The group was deleted while the command waited. No other node had or will have that epoch.
            self._check_exclusive(machine, resource, home)
            return
        if config is None or group is None:
            raise Violation("R1", f"n{machine.id} starts {resource}, which is not in the log that it has read")
        # A command that waited in a frozen monitor may predate a move between two groups on the same node.
        moved = group.epoch != epoch and self._moved_from.get(resource) == (machine.id, epoch)
        if group.owner != machine.id or group.released or not (group.epoch == epoch or moved):
            raise Violation(
                "R1",
                f"n{machine.id} starts {resource} under epoch {epoch}; in the log that it has read, group {group.id}"
                f" has epoch {group.epoch} and {'no owner' if group.released else f'the owner n{group.owner}'}",
            )
        if not moved and self._owner_of.get((group.id, epoch), machine.id) != machine.id:
            raise Violation("R1", f"n{machine.id} starts {resource} under epoch {epoch}, which is another node's")
        online = machine.all_online()
        choices = known.alternatives if known is not None else ()
        unneeded = set().union(*choices) if any(all(one in online for one in each) for each in choices) else ()
        for provider in known.depends_on if known is not None else ():
            if provider not in online and provider not in unneeded:
                raise Violation("dependencies", f"n{machine.id} starts {resource} while {provider} is not online")
        self._groups[resource] = group.id
        self._check_exclusive(machine, resource, group.id)
        if known is not None and known.type == "Physical Disk":
            self._check_fenced(machine, config, known)
        if self.constraints is not None:
            self.constraints.starts(machine, group, epoch)

    def stops(self, machine: ObservedMachine, resource: ResourceId) -> None:
        """Check that a resource may be taken offline."""
        if self.constraints is not None:
            self.constraints.stops(machine, resource)

    def _check_exclusive(self, machine: ObservedMachine, resource: ResourceId, group: GroupId) -> None:
        """Check that the group runs on no other machine, and that this one runs no other instance of its pattern."""
        for running in machine.all_running() if group in self._patterns and not self._excused(machine) else ():
            other_group = self._groups.get(running)
            if other_group == group or other_group is None:
                continue
            if self._patterns.get(other_group) == self._patterns[group]:
                raise Violation(
                    "one instance", f"n{machine.id} starts {resource} of {group} while {running} of {other_group} runs"
                )
        for other in self._machines():
            if other.id == machine.id or self._excused(other) or self._excused(machine) or not self.strict:
                continue
            for running in other.all_running():
                if self._groups.get(running) == group:
                    raise Violation(
                        "one owner", f"group {group} runs on n{other.id} ({running}) and n{machine.id} ({resource})"
                    )

    def _check_fenced(self, machine: ObservedMachine, config: Config, disk: Resource) -> None:
        """Check that no other machine has an unprotected disk, whatever its excuse."""
        if config.level < 5 or disk.fencing_required == "0" or disk.disk_protection:
            return
        self.counts["disk starts"] += 1
        for other in self._machines():
            if other.id != machine.id and disk.id in other.all_running():
                raise Violation("unprotected disk", f"n{machine.id} starts {disk.id}, which n{other.id} still has")

    def _excused(self, machine: ObservedMachine) -> bool:
        """Return whether the assumptions allow the machine's resources to overlap with those of a new owner.

        They do not if the other nodes must fence the machine before they take over.
        """
        config = self._newest_config
        fenced = config is not None and config.fencing_required and bool(config.fence_devices_of(machine.id))
        return machine.excused and not fenced

    def withdrawal_announced(self, machine: ObservedMachine, incarnation: int) -> None:
        """Check an unhealthy service's announcement that its incarnation is over and nothing runs."""
        if running := machine.all_running():
            raise Violation(
                "R1",
                f"n{machine.id} announces that it released everything, but {', '.join(sorted(running))} runs there",
            )
        self._ended_incarnations.add((machine.id, incarnation))

    def admission_requested(self, machine: ObservedMachine, boot: int, attempt: int) -> None:
        """Record that a service requests admission in its heartbeats."""
        if not machine.all_running():
            self._admission_requests[machine.id] = max(
                (boot, attempt), self._admission_requests.get(machine.id, (0, 0))
            )

    def last_will_sent(self, machine: ObservedMachine, incarnation: int) -> None:
        """Check the last will of a dead service, which states that its incarnation is over and nothing runs."""
        self.counts["wills"] += 1
        running = machine.all_running()
        if running:
            raise Violation(
                "R1", f"the last will of n{machine.id} states that nothing runs, but {', '.join(sorted(running))} does"
            )
        self._ended_incarnations.add((machine.id, incarnation))

    def proposes(self, machine: ObservedMachine, proposal: Proposal) -> None:
        """Check a proposal that a service submits to the log."""
        for update in _updates(proposal):
            if isinstance(update, NodeUp):
                self._admission_us.setdefault((update.node, update.boot, update.attempt), self._now_us())
            if isinstance(update, NodeDown) and not update.stopped:
                self._check_silence(machine, update)

    def decided(self, machine: ObservedMachine, decision: WitnessDecision) -> None:
        """Check that the two nodes do not both break a tie by fencing."""
        if machine.config is None or not machine.config.fencing_breaks_ties:
            return
        self.counts["ties"] += 1
        if self.witness.setdefault(decision.version, decision) != decision:
            raise Violation("one decision", f"both nodes have dropped the other's vote in version {decision.version}")

    def fence_ordered(self, machine: ObservedMachine, order: FenceOrder) -> None:
        """Check that a node that is fenced for its silence has a long gap on some link, or had one until just now."""
        config, victim, now_us = machine.config, order.devices[0].node, self._now_us()
        self.counts["fence orders"] += 1
        if config is None or not self.strict or not (order.breaks_tie or HeartbeatTimeout.occurs_in(order.reason)):
            return
        links = [(victim, other) for other in config.nodes if other != victim]
        links += [(machine.id, victim)] if order.breaks_tie else []
        recent_us, longest_us = now_us - 2_000 * config.timing.lease_ms, 0
        for sender, receiver in links:
            boots = (times for (node, _), times in self._facts[sender].receptions_us.items() if node == receiver)
            times_us = sorted(time_us for times in boots for time_us in times) or [0]
            gaps_us = (end - start for start, end in pairwise([*times_us, now_us]) if end >= recent_us)
            longest_us = max(longest_us, *gaps_us)
        if longest_us < 900_000 * config.fencing_delay_s:
            raise Violation("patience", f"n{machine.id} fences n{victim} for a gap of {longest_us // 1000} ms")

    def command_sent(self, request: RequestId) -> None:
        """Record an administrator's request. The node may be frozen and process it much later."""
        self._asked_us.setdefault(request, self._now_us())

    def replied(self, request: RequestId, refusal: Report | None) -> None:
        """Check the reply to an administrator's request."""
        first = request not in self._answered
        self._answered.add(request)
        if refusal is not None:
            self.counts["unknown" if refusal.code == "outcome-unknown" else "refused"] += 1
            if refusal.code == "no-quorum" and first:
                self._deny(request)
            return
        self.counts["acknowledged"] += 1
        index = self._committed.get(request)
        if index is None:
            raise Violation("acknowledged", f"change {request} was acknowledged and is not in the log")
        self.acknowledged[request] = index

    def _deny(self, request: RequestId) -> None:
        """Check a reply that nothing was changed.

        The reply to a retry covers only that attempt, and the first attempt may have been applied. The check is
        therefore limited to replies that come too early to belong to a retry.
        """
        asked_us = self._asked_us.get(request)
        if asked_us is None or self._now_us() - asked_us > FIRST_ATTEMPT_MS * 1000:
            return
        if request in self._applied:
            raise Violation("acknowledged", f"change {request} was reported as not made, but is in the log")
        self._denied.add(request)

    def committed(self, index: int, proposal: Proposal, before: Config | None, after: Config) -> None:
        """Check an entry when the first node applies it."""
        if self.constraints is not None:
            self.constraints.committed(after)
        self.newest = max(self.newest, index)
        self._newest_config = before
        self.counts["entries"] += 1
        if proposal.request in self._committed:
            if before is not None and after is not before:
                raise Violation("applied once", f"change {proposal.request} was applied again at {index}")
            return
        self._committed[proposal.request] = index
        if after.recent.get(proposal.request) is None:
            self._applied.add(proposal.request)
            if proposal.request in self._denied:
                raise Violation(
                    "acknowledged", f"change {proposal.request} was applied after it was reported as not made"
                )
        if before is None:
            return
        if after.resources is not before.resources:
            # A resource that was moved belongs to its new group from now on, wherever it runs.
            for resource in after.resources.values():
                former = before.groups.get(self._groups.get(resource.id, resource.group))
                if former is not None and former.id != resource.group and former.owner is not None:
                    self._moved_from[resource.id] = former.owner, former.epoch
                self._groups[resource.id] = resource.group
        if after.groups is not before.groups:
            self._check_instances(before, after)
        for group in after.groups.values():
            earlier = before.groups.get(group.id)
            if earlier is group:
                continue
            if earlier is None and group.instance_of is None:
                # Simulated administrators may reuse the id of a deleted group (the product's ids are random). The
                # epochs of the new group and of its instances start again.
                self._owner_of = {
                    key: owner
                    for key, owner in self._owner_of.items()
                    if key[0] != group.id and self._patterns.get(key[0]) != group.id
                }
            self._check_hand_over(group.id, before, after)
        for node in before.nodes.values():
            later = after.nodes.get(node.id)
            ended = later is None or not later.up or later.incarnation != node.incarnation
            if node.up and ended and not _confirmed(proposal, node.id):
                self._check_nothing_runs(node.id, f"the log ends the incarnation of n{node.id}")

    def _check_instances(self, before: Config, after: Config) -> None:
        """Check that a node owns at most one instance of a parallel group, and that removed instances have stopped."""
        owned: set[tuple[GroupId, NodeId]] = set()
        for group in after.groups.values():
            if group.instance_of is None:
                continue
            self._patterns[group.id] = group.instance_of
            if group.owner is not None and not group.released:
                if (group.instance_of, group.owner) in owned:
                    raise Violation("one instance", f"n{group.owner} owns two instances of {group.instance_of}")
                owned.add((group.instance_of, group.owner))
        for group in before.groups.values():
            if group.instance_of is not None and group.id not in after.groups and group.owner is not None:
                self._check_nothing_runs(group.owner, f"the instance {group.id} is gone from the log", group.id)

    # --- periodic checks ----------------------------------------------------------------------------------------------

    def check(self) -> None:
        """Check the rules that the passing of time alone can violate. Called periodically."""
        now_us = self._now_us()
        for machine in self._machines():
            facts, config = self._facts[machine.id], machine.config
            self._track_own_lease(machine, facts)
            if config is facts.config and now_us <= facts.leased_until_us and not self.witness:
                continue
            # Track the timing even while nothing runs or the rules are suspended: its leases count later.
            self._timings_of(machine, facts)
            running = machine.all_running()
            if running and self.strict and not machine.excused:
                self._check_lease(machine, running)

    def config_applied(self, machine: ObservedMachine) -> None:
        """Record the machine's timing now. A timing that lasts only between two checks also produces leases."""
        facts = self._facts[machine.id]
        facts.leased_until_us = -1
        self._track_own_lease(machine, facts)
        self._timings_of(machine, facts)

    def _track_own_lease(self, machine: ObservedMachine, facts: _MachineFacts) -> None:
        """Count a lease as renewed for as long as the node's configuration has the fencing tie-breaker open."""
        if machine.id in self._renews_own_lease:
            facts.voters_since_us = self._now_us()
        config = machine.config
        if config is not None and config.fencing_breaks_ties and config.witness_open:
            self._renews_own_lease.add(machine.id)
        else:
            self._renews_own_lease.discard(machine.id)

    def _check_lease(self, machine: ObservedMachine, running: dict[ResourceId, int]) -> None:
        config = machine.config
        facts = self._facts[machine.id]
        now_us = self._now_us()
        unchanged = config is facts.config and not self.witness
        facts.config, facts.leased_until_us = config, -1
        if config is not None and not unchanged and self._electorates(config) != facts.electorates:
            facts.voters, facts.voters_since_us = config.voters, now_us
            facts.electorates = self._electorates(config)
        if not facts.voters or config is None:
            return
        if config.quorum.generation != facts.generation:
            facts.generation, facts.changed_us = config.quorum.generation, now_us
        by_majority, by_grants = self._lost_majority(machine, facts), ""
        if config.quorum.on_disk or config.quorum.former_hold_ms:
            by_grants, facts.leased_until_us = self._lost_grants(machine, facts, config), -1
            me = config.nodes.get(machine.id)
            if config.quorum.on_disk and (me is None or not me.unsettled):
                # A majority's leases are valid only during the change from that majority to the disk.
                by_majority = by_grants
        else:
            by_grants = by_majority
        if by_majority and by_grants:
            why = by_grants if config.quorum.on_disk else by_majority
            raise Violation("R2", f"n{machine.id} still runs {', '.join(sorted(running))} {why}")

    def _lost_majority(self, machine: ObservedMachine, facts: _MachineFacts) -> str:
        """Return a description of how long the machine has had no lease from a majority; empty if it has one."""
        now_us = self._now_us()
        # Assume the best case for this node: every heartbeat that another node received was also acknowledged.
        last_us = facts.voters_since_us
        for electorate in facts.electorates:
            sent = [facts.received_by.get(voter, -1) if voter != machine.id else now_us for voter in electorate]
            last_us = max(last_us, sorted(sent, reverse=True)[len(electorate) // 2])
        for timing in self._timings_of(machine, facts):
            allowed_ms = (timing.lease_ms + timing.release_budget_ms) * (1 + timing.drift_ppm / 1e6) + SLACK_MS
            if now_us - last_us <= allowed_ms * 1000:
                if timing is facts.timing and not facts.slower and not self.witness:
                    # Receptions only add to the lease, so no check can fail before this time.
                    facts.leased_until_us = last_us + allowed_ms * 1000
                return ""
        return f"{(now_us - last_us) // 1000} ms after a majority last received its heartbeat"

    def _electorates(self, config: Config) -> tuple[frozenset[NodeId], ...]:
        """Return the voter sets in which a node with this configuration may count a majority."""
        decision = self.witness.get(config.witness.opened) if config.witness_open else None
        return (config.voters,) if decision is None else (config.voters, config.voters - {decision.dropped})

    def _lost_grants(self, machine: ObservedMachine, facts: _MachineFacts, config: Config) -> str:
        """Return a description of how long the machine has had no lease from a disk owner; empty if it has one."""
        now_us, granted_us = self._now_us(), max(facts.granted_us.values(), default=-1)
        present = config.quorum.generation
        for timing in self._timings_of(machine, facts):
            budget_us = timing.release_budget_ms * 1000 * (1 + timing.drift_ppm / 1e6)
            lease_us = timing.lease_ms * 1000 * (1 + timing.drift_ppm / 1e6)
            over_us = max(granted_us + lease_us, facts.monitor_lease_us.get(present, -1))
            # The last owner of a former quorum disk may continue for one more lease.
            over_us = max(
                [over_us, *(until + lease_us for each, until in facts.monitor_lease_us.items() if each < present)]
            )
            if now_us <= over_us + budget_us + SLACK_MS * 1000:
                return ""
        return (
            f"{(now_us - granted_us) // 1000} ms after a disk owner last received its heartbeat, and"
            f" {(now_us - facts.monitor_lease_until_us) // 1000} ms after its own disk lease"
        )

    def _timings_of(self, machine: ObservedMachine, facts: _MachineFacts) -> list[Timing]:
        """Return the timings under which the machine's current leases may have been computed."""
        config = machine.config
        now = config.timing if config is not None else self._timing()
        if now is facts.timing and not facts.slower:
            return [now]
        before = facts.timing or now
        if now.faster_than(before):
            former_ms = config.quorum.former_hold_ms if config is not None else 0
            lasting_ms = before.silence_ms() + former_ms + SLACK_MS
            facts.slower = (*facts.slower, (before, self._now_us() + lasting_ms * 1000))
        facts.timing = now
        facts.slower = tuple((slower, until_us) for slower, until_us in facts.slower if self._now_us() < until_us)
        return [now, *(slower for slower, _ in facts.slower)]

    def _check_silence(self, machine: ObservedMachine, update: NodeDown) -> None:
        if machine.id == update.node:
            # A node may declare itself down without a silence, but only if it runs nothing.
            if running := machine.all_running():
                raise Violation(
                    "R1",
                    f"n{machine.id} announces that it released everything, but {', '.join(sorted(running))} runs there",
                )
            return
        config = machine.config
        victim = config.nodes.get(update.node) if config is not None else None
        if config is None or victim is None or not self.strict or victim.incarnation != update.incarnation:
            return
        if (
            config.voters_version != update.voters_version
            or (victim.id, victim.incarnation) in self._ended_incarnations
        ):
            return
        if self._admission_requests.get(victim.id, (0, 0)) > (victim.boot, victim.attempt):
            # The node itself has requested a new admission.
            return
        timing = config.timing
        least_us = int((timing.lease_ms + timing.release_budget_ms) * 1000 * (1 - timing.drift_ppm / 1e6)) - 2_000
        facts = self._facts[update.node]
        later = [
            first_us
            for (receiver, boot), first_us in facts.first_us.items()
            if receiver == machine.id and boot > victim.boot
        ]
        if later and self._now_us() - max(later) >= CLEANUP_MS * 1000 + least_us:
            # A new boot of the service proves that the previous one is over. With two voters, no majority can observe a
            # silence. A quorum disk that the new boot owns gives the old one no lease.
            return
        if config.quorum.on_disk or config.quorum.former_hold_ms:
            self._check_leases_expired(machine, update.node, facts, victim.boot, timing, config.quorum.generation)
        if config.quorum.on_disk and not victim.unsettled:
            return
        if any(self._silent_for(electorate, victim, least_us) for electorate in self._electorates(config)):
            return
        raise Violation(
            "R3",
            f"n{machine.id} declares n{update.node} down, although no majority of {sorted(config.voters)} has received"
            f" nothing from it for {least_us // 1000} ms at the same time",
        )

    def _silent_for(self, voters: frozenset[NodeId], victim: Node, least_us: int) -> bool:
        """Return whether a majority of these voters received nothing from the node during one common interval."""
        facts = self._facts[victim.id]
        others = [voter for voter in voters if voter != victim.id]
        times = {voter: facts.receptions_us.get((voter, victim.boot), ()) for voter in others}
        # A silence may already have ended, so try every moment at which one could have begun. A silence that ended
        # before this incarnation requested admission does not count. The request came after a majority had received its
        # heartbeats, and shortly before its admission was proposed.
        firsts = sorted(
            facts.first_us[voter, victim.boot] for voter in others if (voter, victim.boot) in facts.first_us
        )
        asked_us = self._admission_us.get((victim.id, victim.boot, victim.attempt), 0) - least_us
        asked_us = max([asked_us, *firsts[: len(voters) // 2]])
        for start_us in sorted({0, *(time_us for known in times.values() for time_us in known)}):
            end_us = max(start_us + least_us, asked_us)
            quiet = {voter for voter, known in times.items() if _received_nothing(known, start_us, end_us)}
            blocked = victim.unsettled and not is_majority(voters - quiet, voters)
            if end_us <= self._now_us() and (blocked or is_majority(quiet, set(voters))):
                return True
        return False

    def _check_leases_expired(
        self, machine: ObservedMachine, node: NodeId, facts: _MachineFacts, boot: int, timing: Timing, present: int
    ) -> None:
        """Check that a node that is declared down can no longer act on a grant or on its own disk lease."""
        factor = 1 - timing.drift_ppm / 1e6
        lease_us, budget_us = timing.lease_ms * factor * 1000, timing.release_budget_ms * factor * 1000
        granted_us = facts.granted_us.get(boot, -1)
        for other in self._machines():
            if other.id == node and other.config is not None and other.config.quorum.generation < present:
                # The node computes its lease with the timing that it has read.
                lease_us = max(lease_us, other.config.timing.lease_ms * factor * 1000)
        over_us = max(granted_us + lease_us, facts.monitor_lease_us.get(present, -1))
        over_us = max(
            [over_us, *(until + lease_us for each, until in facts.monitor_lease_us.items() if each < present)]
        )
        if self._now_us() < over_us + budget_us - 2_000:
            raise Violation("R3", f"n{machine.id} declares n{node} down, which may still act")

    def _check_hand_over(self, group_id: GroupId, before: Config, after: Config) -> None:
        earlier, group = before.groups.get(group_id), after.groups[group_id]
        if group.owner is not None and not group.released:
            first = self._owner_of.setdefault((group_id, group.epoch), group.owner)
            if first != group.owner:
                raise Violation("R1", f"epoch {group.epoch} of group {group_id} belongs to n{first} and n{group.owner}")
        if earlier is None:
            return
        if group.epoch < earlier.epoch:
            raise Violation("R1", f"the epoch of group {group_id} went back from {earlier.epoch} to {group.epoch}")
        changed_hands = group.owner != earlier.owner or group.epoch != earlier.epoch
        if changed_hands and not earlier.released and earlier.owner is not None:
            owner = before.nodes.get(earlier.owner)
            later = after.nodes.get(earlier.owner)
            over = owner is None or later is None or not later.up or later.incarnation != owner.incarnation
            if not over:
                raise Violation("R1", f"group {group_id} was reassigned before n{earlier.owner} had released it")
        if group.released and not earlier.released and earlier.owner is not None:
            self._check_nothing_runs(
                earlier.owner, f"the log records that n{earlier.owner} released {group_id}", group_id
            )

    def _check_nothing_runs(self, node: NodeId, why: str, group: GroupId | None = None) -> None:
        if not self.strict:
            return
        for machine in self._machines():
            if machine.id != node or self._excused(machine):
                continue
            left = [r for r in machine.all_running() if group is None or self._groups.get(r) == group]
            if left:
                raise Violation("R1", f"{why}, but {', '.join(sorted(left))} still runs there")


def _received_nothing(known: Sequence[int], start_us: int, end_us: int) -> bool:
    """Return whether no reception falls in the interval. An interval older than the records never counts as silent."""
    if len(known) == RECEPTIONS_KEPT and start_us < known[0]:
        return False
    return not any(start_us < time_us <= end_us for time_us in known)


def _updates(proposal: Proposal) -> tuple[Update, ...]:
    update = proposal.update
    return update.updates if isinstance(update, Batch) else (update,)


def _confirmed(proposal: Proposal, node: NodeId) -> bool:
    """Return whether an administrator confirmed that the node is down. That cannot be verified."""
    return any(
        getattr(update, "node", None) == node and type(update).__name__ == "ConfirmNodeDown"
        for update in _updates(proposal)
    )
