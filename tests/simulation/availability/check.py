"""Availability checker: runs one case, and demands the guarantee while its faults last.

If some nodes have quorum, reach each other and can write, then within the stated time:

* **served**: every group runs, on a node that is not known to be deaf or mute.
* **commits**: a change made on any member commits.
* **settled**: no group has moved twice, owners no longer change, and no further member is lost.
* **cheapest remedy**: no node is excluded if one node reaches all, and each has a lease.
* **true links**: no node says that all is well, names a link that works, or omits a cut between two members.

The safety rules and the status checker apply throughout, also if there are no such nodes.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import combinations, groupby, permutations

from clussvc.diagnostics.assessment import Assessment
from clussvc.model.problems import Health
from clussvc.model.settings import AUTO_START_MS, PROFILES, auto_timing
from clussvc.model.view import Channel
from clussvc.state.updates import SetClusterProperties
from tests.simulation.availability.cases import Case
from tests.simulation.checker import Violation
from tests.simulation.faults.tie_fencing import choose_fencing
from tests.simulation.world import World

SYNC_MS = 400
STATUS_MS = 10_000
QUIET_MS = 3_000
STEP_MS = 100
LARGE_TEXT = "x" * 1_000


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a case. ``rule`` is the violated rule, or empty."""

    case: Case
    rule: str = ""
    what: str = ""
    outage_ms: int | None = None
    """The longest time for which one group did not run; None if the guarantee does not apply."""


def run_case(case: Case, *, quiet_ms: int = QUIET_MS) -> Outcome:
    """Run a case. The cluster must stay unchanged for ``quiet_ms`` at the end."""
    timing = auto_timing(AUTO_START_MS) if case.profile == "auto" else PROFILES[case.profile]
    log = case.quorum if case.quorum.startswith("disk-") else "raft"
    with World(nodes=case.nodes, seed=case.seed, timing=timing, log=log, fencing=True) as world:
        try:
            return Outcome(case, outage_ms=_Trial(world, case).run(quiet_ms))
        except AssertionError as error:
            rule = error.rule if isinstance(error, Violation) else "liveness"
            return Outcome(case, rule, f"{error}\n{world.describe()}")


class _Trial:
    def __init__(self, world: World, case: Case) -> None:
        self._world, self._case = world, case
        self._form()
        self._ids = [0, world.leader, *sorted(world.nodes.keys() - {world.leader})]
        self._no_heartbeats = self._directions(case.cut + case.no_udp)
        self._no_streams = self._directions(case.cut + case.no_tcp + case.no_large)
        self._outages_ms = dict.fromkeys(self._groups, 0)

    def _form(self) -> None:
        world, case = self._world, self._case
        for one, other in permutations(world.nodes, 2):
            if (one in case.far) != (other in case.far):
                world.network.distance_ms[one, other] = 25
        world.form()
        if "witness" in case.quorum:
            world.choose_witness()
        if "dynamic" in case.quorum:
            assert world.do(SetClusterProperties(common={"DynamicVotes": 1})) is None
        if case.quorum == "fencing":
            choose_fencing(world, delay_s=1)
        self._groups = [world.make_group(each.name, {"app": []}, on=each.name) for each in world.nodes.values()]
        world.run_until(lambda: all(map(world.online_on, self._groups)))
        world.run_for(500 + case.seed * 37 % 100)
        world.run_until(lambda: world.leader is not None)
        world.status.start()

    def _directions(self, numbered):
        return {(self._ids[sender], self._ids[receiver]) for sender, receiver in numbered}

    def _machines(self, numbers):
        return [self._world.nodes[self._ids[number]] for number in numbers]

    def run(self, quiet_ms: int) -> int | None:
        world = self._world
        guaranteed, all_stay, first_entry = self._has_working_set(), self._has_hub(), len(world.entries) - 1
        before, began_ms, limit_ms = self._placement(), world.now_ms, self._limit_ms()
        self._inject()
        if not guaranteed:
            world.run_for(QUIET_MS)
            return None
        self._watch(began_ms + limit_ms - world.now_ms)
        self._check_served()
        self._check_commits()
        settled = self._placement()
        self._watch(max(quiet_ms, began_ms + STATUS_MS - world.now_ms))
        members, owners = self._placement()
        if owners != settled[1] or not members.items() >= settled[0].items():
            raise Violation("settled", f"{settled} became {self._placement()}")
        self._check_moves(first_entry)
        self._check_status()
        if all_stay and before != settled:
            raise Violation("cheapest remedy", f"{before} became {settled}, although one node reaches all")
        if lost := [
            each.name for each in self._machines(self._case.staying) if members.get(each.name) != before[0][each.name]
        ]:
            raise Violation("cheapest remedy", f"{lost} did not stay")
        self._resume_paused()
        return max(self._outages_ms.values())

    # --- the faults ---------------------------------------------------------------------------------------------------

    def _inject(self) -> None:
        world, case, network = self._world, self._case, self._world.network
        network.cut = self._directions(case.cut)
        network.cut_datagrams = self._directions(case.no_udp)
        network.cut_large = self._directions(case.no_large)
        world.network_changed()
        world.close_ports(self._directions(case.no_tcp))
        for machine in self._machines(case.slow_disks):
            machine.disk.sync_ms = SYNC_MS
        for machine in self._machines(case.full_disks):
            machine.disk.full = True
        for machine in self._machines(case.paused):
            world.suspend(machine.name)
            world.close_port(machine.name)
        self._paused_us = world.scheduler.now_us
        for machine in self._machines(case.crashed):
            world.crash(machine.name)

    def _resume_paused(self) -> None:
        """Resume the paused machines with no time passed on their clocks, and without the log reaching them."""
        world = self._world
        for machine in (each for each in world.nodes.values() if each.suspended):
            hears = any(
                each.is_member and each.awake and (each.id, machine.id) not in self._no_heartbeats
                for each in world.nodes.values()
            )
            allowed_ms = 2 * machine.config.timing.heartbeat_interval_ms if hears else machine.config.timing.lease_ms
            machine.clock.lose(world.scheduler.now_us - self._paused_us)
            world.resume(machine.name)
            machine.excused_until_us += allowed_ms * 1000
            world.run_for(allowed_ms + machine.config.timing.release_budget_ms)
            if machine.running:
                raise Violation("resumed guest", f"{machine.name} still runs {sorted(machine.running)}")

    # --- what is guaranteed -------------------------------------------------------------------------------------------

    def _is_linked(self, one, other) -> bool:
        return {(one, other), (other, one)}.isdisjoint(self._no_heartbeats | self._no_streams)

    def _has_working_set(self) -> bool:
        case, config = self._case, self._world.config
        failed = {each.id for each in self._machines(case.crashed + case.full_disks + case.paused)}
        size = 1 if config.quorum.on_disk else len(config.voters) // 2 + (not config.witness_open)
        sets = combinations(config.voters - failed, size)
        return any(all(self._is_linked(*pair) for pair in combinations(nodes, 2)) for nodes in sets)

    def _has_hub(self) -> bool:
        case, config = self._case, self._world.config
        if config.quorum.on_disk or any(
            (case.crashed, case.full_disks, case.slow_disks, case.paused, case.no_large, case.no_tcp)
        ):
            return False
        linked = {node: {other for other in config.nodes if self._is_linked(node, other)} for node in config.nodes}
        leases = all(2 * len(others & config.voters) > len(config.voters) for others in linked.values())
        return leases and any(len(linked[voter]) == case.nodes for voter in config.voters)

    def _limit_ms(self) -> int:
        """Return the time that docs/safety.md states."""
        case, timing = self._case, self._world.timing
        slow = case.no_tcp or case.no_large or case.full_disks or case.quorum == "fencing"
        return 3 * timing.down_after_ms() + (25_000 if slow else 4_000) + 20 * SYNC_MS * bool(case.slow_disks)

    # --- the rules ----------------------------------------------------------------------------------------------------

    def _members(self):
        return [each for each in self._world.nodes.values() if each.is_member and each.awake]

    def _host(self, group):
        wanted = {each.id for each in self._world.config.resources_of(group)}
        return next((each for each in self._members() if wanted <= each.all_online()), None)

    def _placement(self):
        config = self._world.config
        members = {node.name: node.incarnation for node in config.nodes.values() if node.up}
        return members, [config.groups[group].owned for group in self._groups]

    def _watch(self, for_ms: int) -> None:
        for step in range(for_ms // STEP_MS):
            if self._case.no_large and step % 10 == 0:
                for machine in self._members():
                    self._world.command(SetClusterProperties(common={"Description": LARGE_TEXT}), on=machine.name)
            self._world.run_for(STEP_MS)
            for group in self._groups:
                self._outages_ms[group] += STEP_MS * (self._host(group) is None)

    def _check_served(self) -> None:
        for group in self._groups:
            if (host := self._host(group)) is None:
                raise Violation("served", f"{group} runs nowhere")
            others = [each.id for each in self._world.nodes.values() if each is not host and each.awake]
            deaf = {(other, host.id) in self._no_heartbeats for other in others}
            mute = {(host.id, other) in self._no_heartbeats for other in others}
            one_way = (deaf, mute) in (({True}, {False}), ({False}, {True}))
            if one_way and others[1:] and all(self._is_linked(*pair) for pair in combinations(others, 2)):
                raise Violation("served", f"{group} runs on {host.name}, which only sends or only receives")

    def _check_commits(self) -> None:
        for machine in self._members():
            refusal = self._world.do(SetClusterProperties(common={"Description": LARGE_TEXT}), on=machine.name)
            if refusal is not None:
                raise Violation("commits", f"a change on {machine.name} failed: {refusal.message}")

    def _check_moves(self, first_entry: int) -> None:
        world = self._world
        if world.quorum.on_disk and world.leader != self._ids[1]:
            return  # Each owner of the disk may have taken the groups before it yielded.
        for group in self._groups:
            configs = (config for _, config, _ in world.entries[first_entry:])
            online = (each for each in configs if next(each.resources_of(group)).state.value == "Online")
            owners = [owner for owner, _ in groupby(each.groups[group].owner for each in online)]
            # A fault that takes longer to detect may cause another move.
            case = self._case
            if len(owners) > 2 + bool(case.no_tcp or case.no_large or case.full_disks):
                raise Violation("settled", f"{group} ran on {owners}")

    def _check_status(self) -> None:
        world, members = self._world, {each.id for each in self._members()}
        for machine in (each for each in world.nodes.values() if each.awake):
            view = machine.core.view(machine.clock.now_ms)
            health = Assessment(machine.config, view, machine.clock.wall_ms).health
            if health is Health.OK and (self._no_heartbeats or self._case.no_tcp):
                raise Violation("true links", f"{machine.name} says that all is well")
            named = {each: {(x.sender, x.receiver) for x in view.links if x.channel is each} for each in Channel}
            false = named[Channel.HEARTBEATS] - self._no_heartbeats
            false |= {each for each in named[Channel.CONNECTION] if self._no_streams.isdisjoint({each, each[::-1]})}
            heard = {node for node in members if (node, machine.id) not in self._no_heartbeats}
            omitted = {each for each in self._no_heartbeats - named[Channel.HEARTBEATS] if each[1] in heard}
            blocked = self._directions(self._case.no_tcp) - named[Channel.CONNECTION]
            omitted |= {each for each in blocked if each[0] in heard}
            omitted = {each for each in omitted if members >= {machine.id, *each}}
            if false or omitted:
                raise Violation("true links", f"{machine.name} blames {sorted(false)} and omits {sorted(omitted)}")
