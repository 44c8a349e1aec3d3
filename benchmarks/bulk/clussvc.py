"""The groups as IP Address and Generic Application resources of clussvc."""

from __future__ import annotations

import itertools
import json
import subprocess
import sys
from collections.abc import Callable, Mapping
from typing import Any, Final

from benchmarks.bulk.groups import CHECK, SERVER, Group, command_line
from benchmarks.bulk.manager import IDLE_POLL_S, START_LIMIT_S, within
from benchmarks.bulk.observer import Observer
from clussvc.admin.client import ClusterClient, connect
from clussvc.api.results.history import EventRow
from cluster_cli.lab.lab import Lab, Node, environment
from tests.lab.cluster import Cluster

COMMAND_LIMIT_S: Final = 120.0
GROUPS_PER_FILE: Final = 150
EVENTS_PER_PAGE: Final = 1000
PROBLEMS_SHOWN: Final = 5

Entry = dict[str, Any]
"""An object in a configuration file."""


def address_entry(address: str) -> Entry:
    host, _, prefix = address.partition("/")
    return {"Type": "IP Address", "Parameters": {"Address": host, "SubnetMask": prefix, "Network": "eth0"}}


def program_entry(command: list[str], **parameters: object) -> Entry:
    return {"Type": "Generic Application", "Parameters": {"CommandLine": command, **parameters}}


def group_entry(group: Group, observer: Observer) -> Entry:
    server = group.program(SERVER)
    check = {"ReadinessCheck": CHECK} if group.checked else {}
    secret = {"TOKEN": group.secret}
    resources = {server: program_entry(command_line(observer.fifo(server)), SecretEnvironment=secret, **check)}
    for needed, program in itertools.pairwise(group.programs):
        resources[program] = program_entry(command_line(observer.fifo(program))) | {"Dependencies": [needed]}
    if group.address:
        resources[f"{group.name}-address"] = address_entry(group.address)
        resources[server]["Dependencies"] = [f"{group.name}-address"]
    return {"PreferredOwners": [group.home], "Resources": resources}


class Clussvc:
    """A cluster that is administered with ``cluster``, in a new process for each command."""

    def __init__(self, lab: Lab, observer: Observer, profile: str) -> None:
        self.lab = lab
        self.observer = observer
        self.cluster = Cluster(lab)
        self._profile = profile

    def install(self) -> None:
        """Form the cluster, create the groups, and wait until they run."""
        self.install_entries({group.name: group_entry(group, self.observer) for group in self.observer.groups})

    def install_entries(self, groups: Mapping[str, Entry]) -> None:
        self.cluster.form(self._profile)
        self.apply(groups)

    def apply(self, groups: Mapping[str, Entry]) -> None:
        """Create or change these groups, and wait until they are online."""
        path = self.lab.directory / "groups.yaml"
        for names in itertools.batched(groups, GROUPS_PER_FILE, strict=False):
            entries = {name: groups[name] | {"PersistentState": "online"} for name in names}
            path.write_text(json.dumps({"groups": entries}))
            self.command("config", "apply", str(path), "--no-wait")
        assert within(START_LIMIT_S, self.is_idle, IDLE_POLL_S), f"the groups did not start\n{self.lab[1].tail()}"

    def command(self, *words: str) -> str:
        """Run a command on NODE1, and return its output."""
        completed = subprocess.run(
            [sys.executable, "-m", "cluster_cli", *words],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_LIMIT_S,
            check=False,
            env=environment(CLUSSVC_SOCKET=str(self.lab[1].socket)),
        )
        assert not completed.returncode, f"cluster {' '.join(words)}: {completed.stdout[-2000:]}{completed.stderr}"
        return completed.stdout

    def client(self) -> ClusterClient:
        return connect(socket_path=str(self.lab[1].socket))

    def start(self, node: Node) -> None:
        node.start_service()

    def is_idle(self) -> bool:
        return self.are_all("Online")

    def are_all(self, state: str) -> bool:
        """Return whether NODE1 is a member, and reports all groups of the benchmark at rest in this state."""
        if not self.cluster.is_active_member(self.lab[1]):
            return False
        with self.client() as client:
            groups = [group for group in client.call("Group", "status") if group["name"] != "Cluster Group"]
        return all(group["state"] == state and not group["moving"] for group in groups)

    def move(self, group: Group, node: str) -> None:
        self.command("group", "move", group.name, node, "--wait")

    def drain(self, node: str) -> None:
        self.command("node", "drain", node, "--wait")

    def resume(self, node: str) -> None:
        self.command("node", "resume", node, "--wait")

    def follow(self, *names: str) -> Callable[[], list[EventRow]]:
        """Return a function that returns the events with these names since now, or since its last call."""
        with self.client() as client:
            cursor = client.call("EventStream", "newest", 1)["cursor"]

        def read() -> list[EventRow]:
            nonlocal cursor
            selected: list[EventRow] = []
            with self.client() as client:
                while True:
                    events, cursor = client.events(cursor, limit=EVENTS_PER_PAGE)
                    if not events:
                        return selected
                    selected += [event for event in events if event["name"] in names]

        return read

    def watch_troubles(self) -> Callable[[], dict[str, int]]:
        events = self.follow("resource.failed", "monitor.died")

        def count() -> dict[str, int]:
            names = [event["name"] for event in events()]
            with self.client() as client:
                report = client.call("Insight", "health")
            for problem in report["problems"][:PROBLEMS_SHOWN]:
                print(problem)
            return {
                "failures": names.count("resource.failed"),
                "dead_monitors": names.count("monitor.died"),
                "problem_count": report["problem_count"],
            }

        return count
