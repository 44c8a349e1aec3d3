"""Commands and a start with a full event history. Run ``python -m benchmarks.years.full_history`` as root.

A cluster of one node runs the groups APP and BUSY. It is restarted with three databases in turn, so that a change of
load affects all alike. One has only the cluster's own events. The others have received 120,000 events over 400 days,
among them 120 failures of APP. The rest are changes of a private property in one, and failures and restarts of BUSY in
the other, each with its outage. Processor time is that of the command and the service together.
A start lasts until the node answers that it is up.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Final

from benchmarks.startup import CLUSTER, time_once
from clussvc.admin.client import CommandRefused, connect
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.model.errors import ClusterError
from clussvc.model.facts.outages import ResourceLost
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.outage import Outage
from clussvc.model.outages.table import EntryOutages
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, Author, HistoryEntry, Record, ValueChange
from clussvc.model.states import ResourceState
from clussvc.state.object_values import PRIVATE
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.cli.fake_access import FakeAccess

BATCHES: Final = 120
BATCH_EVENTS: Final = RECORDS_PER_ENTRY_MAX
BATCH_MS: Final = 400 * 86_400_000 // BATCHES
PROGRAM: Final = [{"name": "CommandLine", "text": "/bin/sleep 1d"}]
GROUPS: Final = ("APP", "BUSY")
HISTORIES: Final = ("new", "changes", "flapping")
COMMANDS: Final = ("status", "explain APP", "explain APP --last", "availability show", "availability show APP")

Times = dict[tuple[str, str], list[tuple[float, float]]]
"""Wall-clock and processor times by action and history."""


def _failure(node: str, resource: str) -> Iterator[Record]:
    for state in ("failed", "online"):
        message = f"Resource {resource} is {state} on {node}."
        yield Record(name=f"resource.{state}", message=message, kind="resource", object=resource, node=node)


def _records(node: str, history: str, batch: int) -> Iterator[Record]:
    yield from _failure(node, "APP program")
    if history == "flapping":
        yield from [*_failure(node, "BUSY program")] * (BATCH_EVENTS // 2 - 1)
        return
    for number in range(batch * BATCH_EVENTS + 2, (batch + 1) * BATCH_EVENTS):
        yield Record(
            name="group.properties",
            message=f"Private properties of group BUSY were set: Build from 'b{number - 1}' to 'b{number}'.",
            kind="group",
            object="BUSY",
            author=Author(who="root", place=node),
            changes=(
                ValueChange(
                    kind="group", object="BUSY", name=f"{PRIVATE}Build", old=f"b{number - 1}", new=f"b{number}"
                ),
            ),
            number=number,
        )


def _outages(entries: list[HistoryEntry]) -> Iterator[Outage]:
    """Yield an outage of one second for each failure."""
    for entry in entries:
        record = entry.record
        if record.name == "resource.failed":
            group = record.object.split()[0]
            yield Outage(
                id=str(entry.cursor),
                kind="group",
                subject=group,
                name=group,
                node=record.node,
                cause=ResourceLost(resource=record.object, node=record.node, detail="it exited"),
                planned=False,
                earliest_ms=entry.at_ms,
                began_ms=entry.at_ms,
                latest_ms=entry.at_ms,
                ended_ms=entry.at_ms + 1_000,
            )


def write_history(path: Path, history: str) -> None:
    """Write a database whose events end an hour ago."""
    online = {"type": "Generic Application", "state": ResourceState.ONLINE, "persistent_state": True}
    config = replace(
        FakeAccess().config(),
        groups={name: Group(id=name, name=name, owner=1, released=False) for name in GROUPS},
        resources={name: Resource(id=name, name=f"{name} program", group=name, **online) for name in GROUPS},
    )
    began_ms = time.time_ns() // 1_000_000 - BATCHES * BATCH_MS - 1_000 * BATCH_EVENTS - 3_600_000
    with closing(SqliteConfigStore(path)) as store:
        for batch in range(1, BATCHES + 1) if history != "new" else ():
            at_ms = began_ms + batch * BATCH_MS
            entries = [
                HistoryEntry(cursor=batch * BATCH_EVENTS + second, at_ms=at_ms + 1_000 * second, record=record)
                for second, record in enumerate(_records("NODE1", history, batch))
            ]
            store.save(batch, config, entries, [EntryOutages(index=batch, at_ms=at_ms, outages=(*_outages(entries),))])


def install(node: Node, history: Path) -> None:
    """Put a history before the newest events of a stopped node."""
    path = node.data / "cluster.db"
    with closing(SqliteConfigStore(path)) as store:
        stored = store.load()
        events = store.history(after=(BATCHES + 1) * BATCH_EVENTS, limit=1_000)
    assert stored
    shutil.copyfile(history, path)
    with closing(SqliteConfigStore(path)) as store:
        with store.writing() as connection:
            for group in stored[1].groups.values():
                rename = "UPDATE outages SET subject = ?1, value = json_set(value, '$.subject', ?1) WHERE subject = ?2"
                connection.exec_driver_sql(rename, (group.id, group.name))
        store.save(*stored, events, [])


def create(node: Node) -> None:
    """Create and start a cluster of one node with both groups."""
    node.clussvc("create", "--cluster", f"C{node.number}", "--node", node.name, "--address", node.address, *node.paths)
    start(node)
    with connect(socket_path=str(node.socket)) as cluster:
        for batch in range(BATCHES):  # Each batch needs the cursors of one log entry.
            cluster.change("Cluster", "set_properties", [{"name": "Description", "text": str(batch)}], [])
        for group in GROUPS:
            cluster.change("Group", "create", group)
            cluster.change("Resource", "create", f"{group} program", "Generic Application", group)
            cluster.change("Resource", "set_private", f"{group} program", PROGRAM, [])
            cluster.change("Group", "online", group)
    _wait_online(node)


def _wait_online(node: Node) -> None:
    with connect(socket_path=str(node.socket)) as cluster:
        eventually(lambda: all(row["state"] == "Online" for row in cluster.call("Resource", "status")), "all is online")


def _service_cpu_ms(node: Node) -> float:
    fields = Path(f"/proc/{node.service()}/stat").read_text().rpartition(")")[2].split()
    return 1_000 * (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _is_up(node: Node) -> bool:
    try:
        with connect(socket_path=str(node.socket)) as cluster:
            return bool(cluster.call("Node", "status")[0]["state"] == "Up")
    except ClusterError, CommandRefused:
        return False


def start(node: Node) -> tuple[float, float]:
    """Start the service, and return the wall-clock and processor time in milliseconds."""
    start_s = time.perf_counter()
    node.start_service()
    eventually(lambda: _is_up(node), f"{node.name} is up", timeout_s=120)
    return 1_000 * (time.perf_counter() - start_s), _service_cpu_ms(node)


def stop(node: Node) -> None:
    node.stop_service()
    node.wait_service_exit()


def measure(node: Node, histories: Path, times: Times) -> None:
    """Add the times of one round."""
    for history in HISTORIES:
        stop(node)
        install(node, histories / history)
        times["start", history].append(start(node))
        _wait_online(node)
        for command in COMMANDS:
            before_ms = _service_cpu_ms(node)
            wall_ms, cpu_ms = time_once(node, (CLUSTER, *command.split()))
            times[command, history].append((wall_ms, cpu_ms + _service_cpu_ms(node) - before_ms))


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(prog="full_history", description="Measure commands with a full event history.")
    parser.add_argument("--rounds", type=int, default=5, help="0 only writes the databases")
    parser.add_argument("--histories", type=Path, help="keep the databases in this directory, and reuse them")
    parser.add_argument("--seconds", type=int, default=120, help="begin no further round after this time")
    arguments = parser.parse_args()
    deadline_s = time.monotonic() + arguments.seconds
    with tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as directory:
        histories = arguments.histories or Path(directory)
        for history in HISTORIES:
            if not (histories / history).exists():
                write_history(histories / history, history)
        if not arguments.rounds:
            return
        times: Times = defaultdict(list)
        with Lab(directory=Path(directory), nodes=1) as lab:
            create(lab[1])
            for _ in range(arguments.rounds):
                measure(lab[1], histories, times)
                if time.monotonic() > deadline_s:
                    break
        report(times)


def report(times: Times) -> None:
    """Print the medians and their ratios to those of the new cluster, as Markdown tables."""
    rounds = len(times["start", "new"])
    print(f"Medians of {rounds} rounds on {os.cpu_count()} cores, at a load average of {os.getloadavg()[0]:.1f}.")
    for column, title in enumerate(("Elapsed time", "Processor time")):
        medians = {key: statistics.median(sample[column] for sample in samples) for key, samples in times.items()}
        print(f"\n| {title} in ms | New | Full of changes | Ratio | Full of failures | Ratio |")
        print("|---|---|---|---|---|---|")
        for action in ("start", *COMMANDS):
            new_ms = medians[action, "new"]
            cells = ["Start of the node" if action == "start" else f"`{action}`", f"{new_ms:,.0f}"]
            for history in HISTORIES[1:]:
                full_ms = medians[action, history]
                cells += [f"{full_ms:,.0f}", f"{full_ms / new_ms:.2f}"]
            print(f"| {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
