"""Scalability benchmark: time and processor cost to start, move and fail over many resources.

``python -m benchmarks.bulk [--nodes 3] [--resources 500] [--groups 150] [--profile lan]`` forms a cluster in the lab,
creates the groups and resources in batches, and measures the steps below in turn. The resources are Generic Scripts
that only keep a file (:mod:`.support.dummy`), like Pacemaker's Dummy agent. All nodes share the same processors, so
on a busy host the reported CPU seconds are more meaningful than the elapsed times. Needs root, or ``unshare --user
--map-root-user``. Results are written to ``benchmarks/results/``.

| step | from | to |
|---|---|---|
| create | the first batch | the response to the last batch |
| online | ``cluster group * /online`` | every resource has its file, and the cluster reports all as Online |
| move | one request that moves all groups of a node | the same |
| drain | ``cluster node drain`` | the same |
| crash | a node's port is down and all its processes are killed | it is declared down; then as above |
| idle | 20 s without activity | CPU time per node |

``--times 10`` compares creation, start, drain and crash with those of a cluster that has ten times as much.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

from rich.console import Console
from rich.table import Table

from benchmarks.support.usage import file_sizes, thread_times, usage_of
from clussvc.admin.client import ClusterClient, connect
from clussvc.admin.wire import CHANGES_MAX
from clussvc.model.settings import PROFILES
from cluster_cli.lab.lab import Lab, Node
from tests.lab.cluster import Cluster

RESULTS: Final = Path(__file__).with_name("results")
SCRIPT: Final = Path(__file__).with_name("support") / "dummy.py"
STEP_TIMEOUT_S: Final = 600.0
SETTLE_S: Final = 40.0
"""Time after which the processes that check new resources (about 16 MiB each) have exited."""
IDLE_S: Final = 20.0
POLL_S: Final = 0.02
COMPARED: Final = (
    ("create", "answered_s"),
    ("online", "online_s"),
    ("drain", "online_s"),
    ("crash", "online_s"),
    ("crash", "after_detection_s"),
)


class Bulk:
    """One cluster with many resources."""

    def __init__(self, cluster: Cluster, directory: Path, *, groups: int, resources: int) -> None:
        self.cluster = cluster
        self.directory = directory
        self.directory.mkdir()
        self.groups = [f"G{number:04}" for number in range(groups)]
        self.resources = [(f"R{number:04}", self.groups[number % groups]) for number in range(resources)]
        self.result: dict[str, Any] = {}

    # --- steps ------------------------------------------------------------------------------------------------------

    def create(self, script: Path = SCRIPT) -> None:
        """Create the groups, spread over the nodes in turn, and then the resources."""
        nodes = [node.name for node in self.cluster.lab.nodes]
        changes: list[tuple[Any, ...]] = [
            ("Group", "create", name, nodes[number % len(nodes)]) for number, name in enumerate(self.groups)
        ]
        private = [_assigned("ScriptFilepath", str(script)), _assigned("StateFolder", str(self.directory))]
        changes += [
            ("Resource", "create", name, "Generic Script", group, {"private": private})
            for name, group in self.resources
        ]
        with self._client() as client:
            self._timed("create", lambda: _in_batches(client, changes))
            _until(lambda: all(group["node"] for group in client.call("Group", "status")), "groups have owners")

    def online(self) -> None:
        """Bring all groups online with one command."""
        with self._client() as client:
            args = ("group", "*", "/online", f"/wait:{STEP_TIMEOUT_S:.0f}")
            self._timed("online", lambda: self.cluster.command(*args), lambda: self._all_online(client))

    def move(self) -> None:
        """Move all groups off the last node, and back."""
        leaver = self.cluster.lab.nodes[-1]
        with self._client() as client:
            mine = [group["name"] for group in client.call("Group", "status", None, leaver.name)]
            away = [("Group", "move", name) for name in mine if name != "Cluster Group"]
            self.result["moved_groups"] = len(away)
            client.change("Node", "pause", leaver.name)
            held = len(self._files(leaver))
            self._timed("move", lambda: _in_batches(client, away), lambda: self._moved(client, leaver, 0))
            client.change("Node", "resume", leaver.name)
            back = [(*change, leaver.name) for change in away]
            self._timed("move_back", lambda: _in_batches(client, back), lambda: self._moved(client, leaver, held))

    def drain(self) -> None:
        """Drain the first node, and resume it without moving the groups back."""
        leaver = self.cluster.lab[1]
        with self._client() as client:
            words = ("node", leaver.name, "/drain", f"/wait:{STEP_TIMEOUT_S:.0f}")
            self._timed("drain", lambda: self.cluster.command(*words), lambda: self._moved(client, leaver, 0))
            client.change("Node", "resume", leaver.name)

    def crash(self) -> None:
        """Crash the last node that is not the coordinator."""
        with self._client() as client:
            leader = client.call("Cluster", "status")["coordinator"]
            victim = next(node for node in reversed(self.cluster.lab.nodes) if node.name != leader)
            self.result["lost_resources"] = len(self._files(victim))
            cursor = client.call("EventStream", "newest", 1)["cursor"]
            start_s, begun_wall_s, before = time.monotonic(), time.time(), self._cpu()
            victim.crash()
            for file in self._files(victim):
                (self.directory / victim.name / file).unlink()
            self._timed("crash", lambda: None, lambda: self._all_online(client), since=(start_s, before))
            down, *_, last = _times(client, cursor)
            self.result["crash"]["detected_s"] = round(down - begun_wall_s, 3)
            self.result["crash"]["after_detection_s"] = round(last - down, 3)

    def idle(self, name: str) -> None:
        """Measure the resource usage of the idle cluster."""
        time.sleep(SETTLE_S)
        up = [node for node in self.cluster.lab.nodes if node.up]
        before = {node.name: (usage_of(node), thread_times(node)) for node in up}
        start_s = time.monotonic()
        time.sleep(IDLE_S)
        took_s = time.monotonic() - start_s
        found = {}
        for node in up:
            usage, (earlier, threads) = usage_of(node), before[node.name]
            busiest = sorted(
                (
                    (round(100 * (now - threads.get(key, 0)) / took_s, 2), key)
                    for key, now in thread_times(node).items()
                ),
                reverse=True,
            )
            found[node.name] = {
                "cpu_percent": round(100 * (usage.cpu_total_s - earlier.cpu_total_s) / took_s, 2),
                "cpu_percent_by_kind": {
                    kind: round(100 * (now - earlier.cpu_s.get(kind, 0)) / took_s, 2)
                    for kind, now in usage.cpu_s.items()
                },
                "busiest_threads": [f"{share} % {key}" for share, key in busiest[:8] if share],
                "pss_mib": round(usage.pss_total_mib, 1),
                "pss_mib_by_kind": {kind: round(now, 1) for kind, now in usage.pss_mib.items()},
                "processes": usage.processes,
                "threads": usage.threads,
                "files": file_sizes(node),
            }
        self.result[name] = found

    # --- observation --------------------------------------------------------------------------------------------------

    def _client(self) -> ClusterClient:
        return connect(socket_path=str(self.cluster.lab[1].socket))

    def _files(self, node: Node) -> list[str]:
        directory = self.directory / node.name
        return os.listdir(directory) if directory.exists() else []

    def _moved(self, client: ClusterClient, node: Node, files: int) -> Iterator[str]:
        """Wait until the node runs this many resources, and then for the milestones.

        Polling all nodes, or the status of all groups, throughout the move would take processor time from it.
        """
        _until(lambda: len(self._files(node)) == files, f"{node.name} runs {files} resources")
        yield from self._all_online(client)

    def _all_online(self, client: ClusterClient) -> Iterator[str]:
        """Wait for each milestone in turn, and yield its name."""
        nodes = self.cluster.lab.nodes
        _until(
            lambda: sum(len(self._files(node)) for node in nodes) == len(self.resources),
            "all resources have their files",
        )
        yield "started_s"
        wanted = set(self.groups)

        def all_reported_online() -> bool:
            states = {group["name"]: (group["state"], group["moving"]) for group in client.call("Group", "status")}
            return all(states[name] == ("Online", False) for name in wanted)

        _until(all_reported_online, "the cluster reports every group as Online", pause_s=0.1)
        yield "online_s"

    def _cpu(self) -> dict[str, float]:
        return {
            f"{node.name} {kind}": cpu_s
            for node in self.cluster.lab.nodes
            if node.up
            for kind, cpu_s in usage_of(node).cpu_s.items()
        }

    def _timed(
        self,
        name: str,
        act: Callable[[], object],
        marks: Callable[[], Iterator[str]] = lambda: iter(()),
        since: tuple[float, dict[str, float]] | None = None,
    ) -> None:
        start_s, before = since or (time.monotonic(), self._cpu())
        act()
        found: dict[str, Any] = {"answered_s": round(time.monotonic() - start_s, 3)}
        for mark in marks():
            found[mark] = round(time.monotonic() - start_s, 3)
        spent = {key: round(cpu_s - before.get(key, 0), 2) for key, cpu_s in self._cpu().items()}
        found["cpu_s"] = spent
        found["cpu_total_s"] = round(sum(spent.values()), 2)
        self.result[name] = found
        print(f"{name}: {json.dumps(found)}", file=sys.stderr, flush=True)


def _assigned(name: str, text: str) -> dict[str, Any]:
    return {"name": name, "text": text, "parts": [text], "format": None}


def _in_batches(client: ClusterClient, changes: list[tuple[Any, ...]]) -> None:
    for start in range(0, len(changes), CHANGES_MAX):
        client.change_many(changes[start : start + CHANGES_MAX])


def _until(predicate: Callable[[], bool], what: str, *, pause_s: float = POLL_S) -> None:
    deadline_s = time.monotonic() + STEP_TIMEOUT_S
    while not predicate():
        assert time.monotonic() < deadline_s, f"timed out after {STEP_TIMEOUT_S:g} s waiting until {what}"
        time.sleep(pause_s)


def _times(client: ClusterClient, cursor: int) -> list[float]:
    """Return the Unix times of the node.down event and of every later group.online event."""
    found: list[float] = []
    while True:
        events, after = client.events(cursor, limit=1000)
        found += [event["at_ms"] / 1000 for event in events if event["name"] == "node.down" and not found]
        found += [event["at_ms"] / 1000 for event in events if event["name"] == "group.online" and found]
        if not events:
            return found
        cursor = after


def measure(arguments: argparse.Namespace) -> dict[str, Any]:
    """Run all steps on a new cluster."""
    temporary = tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)
    with temporary as directory, Lab(directory=Path(directory), nodes=arguments.nodes) as lab:
        cluster = Cluster(lab)
        cluster.form(arguments.profile)
        bulk = Bulk(cluster, Path(directory) / "state", groups=arguments.groups, resources=arguments.resources)
        try:
            if "idle" in arguments.steps:
                bulk.idle("empty")
            for step in ("create", "online"):
                getattr(bulk, step)()
            if "idle" in arguments.steps:
                bulk.idle("loaded")
            for step in ("move", "drain", "crash"):
                if step in arguments.steps:
                    getattr(bulk, step)()
        finally:
            for node in lab.nodes if arguments.keep_logs else ():
                (arguments.keep_logs / f"{node.name}.log").write_bytes((node.data / "service.log").read_bytes())
        bulk.result["gave_up"] = sum(node.log.read_text().count("node.releasing") for node in lab.nodes)
        return bulk.result


def tables(result: dict[str, Any], arguments: argparse.Namespace) -> Iterator[Table]:
    """Yield the result tables."""
    title = f"{arguments.resources} resources, {arguments.groups} groups, {arguments.nodes} nodes, {arguments.profile}"
    steps = Table("step", "answered s", "started s", "online s", "CPU s, all nodes", title=title)
    for name in ("create", "online", "move", "move_back", "drain", "crash"):
        if name in result:
            found = result[name]
            figures = [found.get(key, "") for key in ("answered_s", "started_s", "online_s", "cpu_total_s")]
            steps.add_row(name, *map(str, figures))
    yield steps
    if "crash" in result:
        crash = Table("lost resources", "detected s", "all online after detection s", title="node crash")
        crash.add_row(
            *(str(each) for each in (result["lost_resources"], result["crash"]["detected_s"])),
            str(result["crash"]["after_detection_s"]),
        )
        yield crash
    idle = Table("node", "idle", "CPU %", "PSS MiB", "service", "monitor", "threads", title="idle")
    for name in ("empty", "loaded"):
        for node, found in result.get(name, {}).items():
            kinds = found["pss_mib_by_kind"]
            shown = (found["cpu_percent"], found["pss_mib"], kinds.get("service"), kinds.get("monitor"))
            idle.add_row(node, name, *map(str, shown), str(found["threads"]))
    yield idle


def compare_sizes(arguments: argparse.Namespace) -> Table:
    """Measure the small cluster before and after the large one, and return the ratios to the mean."""

    def run(factor: int) -> dict[str, Any]:
        size = {"resources": factor * arguments.resources, "groups": factor * arguments.groups}
        return measure(argparse.Namespace(**{**vars(arguments), **size, "steps": ["drain", "crash"]}))

    before = run(1)
    large = run(arguments.times)
    after = run(1)
    table = Table("step", "small s", "large s", "ratio", title=f"{arguments.times} times {arguments.resources}")
    for step, end in COMPARED:
        small_s = (before[step][end] + after[step][end]) / 2
        large_s = large[step][end]
        table.add_row(f"{step} ({end})", f"{small_s:.2f}", f"{large_s:.2f}", f"{large_s / small_s:.1f}")
    return table


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="bulk", description="Measure a cluster with many resources.")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--resources", type=int, default=500)
    parser.add_argument("--groups", type=int, default=150)
    parser.add_argument("--profile", choices=sorted(PROFILES), default="lan")
    parser.add_argument("--steps", type=lambda text: text.split(","), default=["idle", "move", "crash"])
    parser.add_argument("--keep-logs", type=Path, help="directory in which to save the service logs")
    parser.add_argument("--output", type=Path)
    parser.add_argument("--times", type=int, help="compare with a cluster that is this many times as large")
    arguments = parser.parse_args()
    if arguments.times:
        Console().print(compare_sizes(arguments))
        return 0
    result = measure(arguments)
    console = Console()
    for table in tables(result, arguments):
        console.print(table)
    print(f"Nodes released their resources {result['gave_up']} times.")
    stamp = time.strftime("%Y%m%dT%H%M%S")
    path = arguments.output or RESULTS / f"bulk-{arguments.nodes}-{arguments.resources}-{stamp}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    machine = {"kernel": platform.release(), "python": platform.python_version(), "cpus": os.cpu_count()}
    options = {key: getattr(arguments, key) for key in ("nodes", "resources", "groups", "profile")}
    path.write_text(json.dumps({**options, "machine": machine, "load": os.getloadavg(), **result}, indent=2) + "\n")
    print(f"\nResults saved to {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
