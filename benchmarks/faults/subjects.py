"""The contenders of the fault matrix: a web service or a database under one cluster manager, with default settings."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

from benchmarks.faults import servers
from benchmarks.peers.clussvc import GROUP, Clussvc
from benchmarks.peers.contender import Contender, server_of
from benchmarks.peers.keepalived import Keepalived
from benchmarks.peers.pacemaker import Pacemaker
from benchmarks.peers.patroni import SYNCHRONOUS, Patroni
from benchmarks.support import lease
from clussvc.model.settings import AUTO
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.lab import replicated_database
from tests.lab.cluster import Cluster
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.releases.released import RELEASES, released

RATE_HZ: Final = 50
SETTLE_TIMEOUT_S: Final = 60.0
PREVIOUS: Final = f"clussvc-{RELEASES[-1].version}"

Answers = Callable[[], list[float]]
"""Returns the times of all answers that the client has had, in order."""


class Web:
    """An address and a web server."""

    group = GROUP

    def __init__(self, lab: Lab, manager: Contender, cluster: Cluster | None = None) -> None:
        self.lab, self.cluster, self._manager = lab, cluster, manager
        self.watched = partial(servers.watched, lab.nodes, servers.request_page, 0.05)
        manager.begin()

    def settle(self) -> Node:
        """Wait until the cluster is whole and idle, and return the owner."""
        if self.cluster is not None:
            self.cluster.wait_all_up()
            self.cluster.command("group", GROUP, "/clearfailures")
            return self.cluster.owner(on=self.lab[1])
        eventually(self._manager.ready, f"{self._manager.name} is ready", timeout_s=SETTLE_TIMEOUT_S)
        owner = self._manager.active()
        assert owner is not None, "the service has stopped without a fault"
        return owner

    def boot(self, node: Node) -> None:
        node.boot()
        self._manager.restart(node)

    def server(self, node: Node) -> object:
        """Return a value that identifies the server process on a node."""
        return server_of(node)

    @contextlib.contextmanager
    def client(self) -> Iterator[Answers]:
        probe = self.lab.probe(rate_hz=RATE_HZ)
        try:
            yield lambda: [attempt.ended_s for attempt in probe.attempts() if attempt.answer]
        finally:
            probe.stop()

    def lost(self, _owner: Node) -> int:
        return 0


class Postgresql:
    """A primary and two replicas."""

    group = replicated_database.GROUP

    def __init__(self, database: Database, cluster: Cluster | None = None) -> None:
        self.lab, self.cluster, self._database = database.lab, cluster, database
        self.watched = partial(servers.watched, self.lab.nodes, servers.commit, 0.25)
        self.boot = database.boot
        database.create()

    def settle(self) -> Node:
        """Wait until both replicas follow the primary, and return it."""
        self._database.settle()
        return self._database.primary

    def server(self, node: Node) -> object:
        """Return a value that identifies the server process on a node."""
        return [one.pid for one in node.processes() if one.argv[0].endswith("/postgres") and "-D" in one.argv]

    @contextlib.contextmanager
    def client(self) -> Iterator[Answers]:
        self._client = self._database.client()
        try:
            yield lambda: [ended_s for _, _, ended_s in self._client.acknowledged()]
        finally:
            self._client.stop()

    def lost(self, owner: Node) -> int:
        """Return how many acknowledged commits of the last client the primary lacks."""
        return len(self._client.lost(owner, MOUNT_POINT))


Subject = Web | Postgresql


def repair(subject: Subject) -> Node:
    """End all faults, wait for the recovery, and return the owner."""
    subject.lab.stop_dropping(node.port for node in subject.lab.nodes)
    for node in subject.lab.nodes:
        node.heal()
        if not node.up:
            subject.boot(node)
    owner = subject.settle()
    # After two nodes had the address, the client may remember the one that gave it up.
    subject.lab.client_ip("neigh flush all")
    return owner


def assign_roles(subject: Subject, *, owner_coordinates: bool) -> list[Node]:
    """Return the nodes in the order of ROLES. clussvc's group is first moved to or from the coordinator."""
    owner, cluster = subject.settle(), subject.cluster
    coordinator = None
    if cluster is not None:
        lease.shorten_quiet_period(cluster)
        coordinator = cluster.coordinator(owner)
        suitable = [node for node in subject.lab.nodes if (node.name == coordinator) == owner_coordinates]
        assert suitable, "there is no coordinator"
        if owner not in suitable:
            cluster.command("group", subject.group, f"/moveto:{suitable[0].name}", "/wait:60")
            owner = subject.settle()
    return sorted(subject.lab.nodes, key=lambda node: (node is not owner, node.name != coordinator))


def lease_ms(subject: Subject) -> int:
    """Return clussvc's current lease, or 0 for another product."""
    return 0 if subject.cluster is None else lease.lease_ms(subject.cluster)


def await_quiet_lease(subject: Subject, before_ms: int) -> None:
    """Give clussvc time to reach the lease of a quiet cluster, and restore its default settings.

    ``before_ms`` is the lease that the last fault left.
    """
    if subject.cluster is None:
        return
    lease.await_quiet_lease(subject.cluster, before_ms)
    subject.cluster.command("/prop", "TimingQuietPeriod", "/usedefault")


def _clussvc(lab: Lab, commit: str = "") -> Web:
    for node in lab.nodes:
        node.release = released(commit) if commit else None
    return Web(lab, Clussvc(lab, AUTO), Cluster(lab))


def _clussvc_postgresql(lab: Lab) -> Postgresql:
    database = Database(lab)
    database.cluster.form(None)
    return Postgresql(database, database.cluster)


@dataclass(frozen=True, slots=True)
class Entry:
    """How to run a contender."""

    start: Callable[[Lab], Subject]
    program: str = ""
    """The program that must be installed."""
    watch_s: float = 10.0
    """How long a partial fault lasts at least. It exceeds the contender's timeouts, so that late outages are seen."""
    limit_s: float = 30.0
    """When a trial is given up."""
    slow_disks: bool = True
    """False for databases: their client gives up on a commit sooner than two slow syncs take."""


CONTENDERS: Final = {
    "clussvc": Entry(_clussvc),
    PREVIOUS: Entry(partial(_clussvc, commit=RELEASES[-1].commit), "git"),
    "pacemaker": Entry(lambda lab: Web(lab, Pacemaker(lab, None, "10s")), "pacemakerd", watch_s=20),
    "keepalived": Entry(lambda lab: Web(lab, Keepalived(lab, "1")), "keepalived"),
    "clussvc-postgresql": Entry(_clussvc_postgresql, "psql", slow_disks=False),
    "patroni": Entry(lambda lab: Postgresql(Patroni(lab, {})), "patroni", watch_s=40, limit_s=90, slow_disks=False),
    "patroni-sync": Entry(
        lambda lab: Postgresql(Patroni(lab, SYNCHRONOUS)), "patroni", watch_s=40, limit_s=90, slow_disks=False
    ),
}
