"""Core benchmark: processor time of one node's core while all resources come online.

Run ``python -m benchmarks.core [--resources 500]``. It uses a one-node cluster, a log that commits every proposal
immediately, and monitors that complete every command immediately. It reports processor time per event and in total. If
the work for one event grows with the number of resources, the time per event shows it.
"""

from __future__ import annotations

import argparse
import cProfile
import pstats
import sys
import time
from collections import deque
from dataclasses import replace

from clussvc.core.actions import CommandMonitor, Propose, StartMonitor
from clussvc.core.events import (
    CommandArrived,
    Committed,
    ConfigInstalled,
    Event,
    LeadershipChanged,
    MonitorReported,
    Tick,
    coalesce_reports,
)
from clussvc.core.node import NodeCore
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, RequestId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitor_messages import (
    BringOnline,
    EverythingTerminated,
    MonitorStarted,
    ResourceReported,
    TerminateEverything,
)
from clussvc.model.objects.resources import Resource
from clussvc.model.settings import LAN
from clussvc.model.states import ResourceState
from clussvc.resources.catalogue import built_in_declarations
from clussvc.service.runtime import EVENTS_PER_TURN_MAX
from clussvc.state.apply.entry import apply
from clussvc.state.updates import Batch, CreateCluster, CreateGroup, OnlineGroup, Update

WALL_MS = 1_767_225_600_000
NODE = NodeId(1)


class Bench:
    """A node core with a minimal simulated environment."""

    def __init__(self) -> None:
        found = CreateCluster(
            name="BENCH",
            timing_profile="lan",
            node_name="NODE1",
            addresses=("192.0.2.1",),
            port=3343,
            admin_port=0,
            utc_offset_min=0,
            group=GroupId("cluster-group"),
            level=LEVEL_MAX,
            types=built_in_declarations(),
        )
        self.now_ms = 1_000
        self.core = NodeCore(
            node=NODE,
            boot=1,
            timing=LAN,
            peers={},
            index=0,
            config=None,
            now_ms=self.now_ms,
            found=(RequestId("bench"), found),
        )
        self.config: Config | None = None
        self.index = 0
        self.events: deque[Event] = deque()
        self.handled = 0
        self.spent_ns = 0

    def run(self) -> None:
        """Handle events until none are left."""
        while self.events or self.core.deadline_ms <= self.now_ms:
            waiting = [self.events.popleft() for _ in range(min(len(self.events), EVENTS_PER_TURN_MAX))]
            for event in coalesce_reports(waiting or [Tick()]):
                self.turn(event)

    def turn(self, event: Event) -> None:
        """Handle one event and perform the resulting actions."""
        start_ns = time.process_time_ns()
        actions = self.core.handle(event, now_ms=self.now_ms, wall_ms=WALL_MS + self.now_ms)
        self.core.view(self.now_ms)
        self.spent_ns += time.process_time_ns() - start_ns
        self.handled += 1
        for action in actions:
            self._perform(action)

    def _perform(self, action: object) -> None:
        if isinstance(action, Propose):
            applied = apply(self.config, action.proposal)
            self.config = applied.config
            self.index += 1
            self.events.append(
                Committed(
                    index=self.index,
                    proposal=action.proposal,
                    config=applied.config,
                    refusal=applied.refusal,
                    records=applied.records,
                )
            )
        elif isinstance(action, StartMonitor):
            self.events.append(MonitorReported(monitor=action.monitor, report=MonitorStarted(pid=1)))
        elif isinstance(action, CommandMonitor):
            command = action.command
            if isinstance(command, TerminateEverything):
                report = EverythingTerminated(ticket=command.ticket, left=())
                self.events.append(MonitorReported(monitor=action.monitor, report=report))
            elif isinstance(command, BringOnline):
                for state in (ResourceState.ONLINE_PENDING, ResourceState.ONLINE):
                    report = ResourceReported(resource=command.resource, epoch=command.epoch, state=state)
                    self.events.append(MonitorReported(monitor=action.monitor, report=report))

    def tick(self, count: int = 1) -> None:
        """Advance the time by 100 ms per tick."""
        for _ in range(count):
            self.now_ms += 100
            self.events.append(Tick())
            self.run()

    def submit(self, name: str, *changes: Update) -> None:
        """Submit a batch of updates as an administrator's command."""
        self.events.append(CommandArrived(request=RequestId(name), update=Batch(updates=changes)))
        self.run()


def measure(groups: int, resources: int) -> tuple[int, float]:
    """Bring all resources online. Return the number of events handled and their total processor time in ms."""
    bench = created(groups, resources)
    bench.handled = bench.spent_ns = 0
    bring_online(bench, groups, resources)
    return bench.handled, bench.spent_ns / 1e6


def created(groups: int, resources: int) -> Bench:
    """Return a one-node cluster that owns these groups, all offline."""
    bench = Bench()
    bench.events += [Tick(), LeadershipChanged(leader=NODE, is_leader=True, members=frozenset({NODE}))]
    bench.run()
    bench.tick(20)
    ids = [GroupId(f"g{number}") for number in range(groups)]
    bench.submit("groups", *(CreateGroup(group=each, name=each, on=NODE) for each in ids))
    made = [
        Resource(
            id=ResourceId(f"r{number}"),
            name=f"r{number}",
            type="Generic Script",
            group=ids[number % groups],
            private={"ScriptFilepath": "/opt/dummy.py"},
        )
        for number in range(resources)
    ]
    assert bench.config is not None
    # Install them all at once, because creating thousands through updates takes longer than the measurement.
    bench.config = replace(bench.config, resources={each.id: each for each in made})
    bench.index += 1
    bench.events.append(ConfigInstalled(index=bench.index, config=bench.config))
    bench.tick()
    return bench


def bring_online(bench: Bench, groups: int, resources: int) -> None:
    """Bring all groups online with one request."""
    bench.submit("online", *(OnlineGroup(group=GroupId(f"g{number}")) for number in range(groups)))
    bench.tick(5)
    assert bench.config is not None
    online = [each for each in bench.config.resources.values() if each.state is ResourceState.ONLINE]
    assert len(online) == resources, f"{len(online)} of {resources} are online"


def main() -> int:
    """Measure with a quarter, half and all of the resources, to show the growth."""
    parser = argparse.ArgumentParser(
        prog="core", description="Measure the processor time of the core while all resources come online."
    )
    parser.add_argument("--resources", type=int, default=1_000)
    parser.add_argument("--profile", action="store_true", help="show where the time goes")
    arguments = parser.parse_args()
    for share in (4, 2, 1):
        resources = arguments.resources // share
        events, spent_ms = measure(max(1, resources * 3 // 10), resources)
        each_us = 1_000 * spent_ms / events
        print(f"{resources:>6} resources: {events:>6} events, {spent_ms:8.1f} ms, {each_us:7.1f} us for each event")
    if arguments.profile:
        profile = cProfile.Profile()
        profile.runcall(measure, max(1, arguments.resources * 3 // 10), arguments.resources)
        pstats.Stats(profile).sort_stats("tottime").print_stats(25)
    return 0


if __name__ == "__main__":
    sys.exit(main())
