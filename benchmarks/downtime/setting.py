"""The cluster of the benchmark: a web program at a floating address, replicated PostgreSQL, and their clients."""

from __future__ import annotations

import contextlib
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from benchmarks.downtime.comparison import Request
from cluster_cli.lab.lab import Lab, Node, WaitTimeout
from tests.lab import replicated_database
from tests.lab.downtime import WEB, create_web_group
from tests.lab.replicated_database import Database
from tests.lab.witness_daemon import WitnessDaemon
from tests.torture.machines import Supervisor

SQL: Final = replicated_database.GROUP
WEB_RATE_HZ: Final = 25
COMMIT_RATE_HZ: Final = 100
RECOVERY_LIMIT_S: Final = 120.0
SERVED_S: Final = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Client:
    """The client of one group."""

    requests: Callable[[], list[Request]]
    interval_s: float
    """The time between two requests."""


class Setting:
    """A running cluster with its clients. Two nodes get a witness daemon."""

    def __init__(self, lab: Lab, rng: random.Random, stack: contextlib.ExitStack) -> None:
        self.lab = lab
        self.broken_mark = lab.directory / "broken"
        self.database = Database(lab)
        self.cluster = self.database.cluster
        self.supervisor = Supervisor(lab, {}, rng)
        self.supervisor.after_boot = self.database.mount
        self.cluster.form(None)
        if len(lab.nodes) == 2:
            witness = stack.enter_context(contextlib.closing(WitnessDaemon(lab)))
            self.cluster.command("/quorum", *witness.options("lab"))
        create_web_group(self.cluster, self.broken_mark)
        self.database.create()
        self.database.settle()
        self._probe = lab.probe(rate_hz=WEB_RATE_HZ)
        self._committer = self.database.client()
        stack.callback(self._committer.stop)
        self.clients = {
            WEB: Client(requests=self._pages, interval_s=1 / WEB_RATE_HZ),
            SQL: Client(requests=self._commits, interval_s=1 / COMMIT_RATE_HZ),
        }

    def _pages(self) -> list[Request]:
        return [Request(attempt.begun_s, attempt.ended_s, bool(attempt.answer)) for attempt in self._probe.attempts()]

    def _commits(self) -> list[Request]:
        served = [Request(begun_s, ended_s, True) for _, begun_s, ended_s in self._committer.acknowledged()]
        failed = [Request(begun_s, ended_s, False) for begun_s, ended_s in self._committer.failed()]
        return sorted((*served, *failed), key=lambda request: request.begun_s)

    def owner(self, group: str) -> Node:
        """Return the owner of a group in a cluster that has recovered."""
        state = self.cluster.group(group, on=self.lab[1])
        assert state is not None, f"NODE1 does not report {group}"
        return self.lab.named(state.node)

    def recover(self) -> None:
        """Wait until all nodes are up and in sync, and both groups have been online for a while."""
        nodes = self.lab.nodes
        if not self.supervisor.wait(lambda: all(map(self.cluster.is_active_member, nodes)), RECOVERY_LIMIT_S):
            raise WaitTimeout("\n".join(["the nodes did not return", *(node.tail() for node in nodes)]))
        self.database.settle()
        self.database.command("group", WEB, "/clearfailures")
        for node in nodes:
            self.database.command("node", node.name, "/clearfailures")
        if not self.supervisor.wait(self._are_online, RECOVERY_LIMIT_S):
            raise WaitTimeout(f"the groups did not return:\n{nodes[0].cluster('status').stdout}")
        self._committer.wait_for(1, since_s=time.monotonic(), timeout_s=RECOVERY_LIMIT_S)
        time.sleep(SERVED_S)

    def _are_online(self) -> bool:
        states = (self.cluster.group(group, on=self.lab[1]) for group in self.clients)
        return all(state is not None and state.state == "Online" for state in states)
