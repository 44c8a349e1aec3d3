"""The cluster managers of the hiccup benchmark, each with a server that clients stay connected to."""

from __future__ import annotations

import contextlib
import shlex
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.peers.contender import NETMASK_BITS
from benchmarks.peers.pacemaker import Pacemaker
from benchmarks.peers.patroni import TUNED, Patroni
from clussvc.quorum.disk.layout import DISK_BYTES_MIN
from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.hiccups import stalled_network
from cluster_cli.lab.lab import VIP, Lab, Node, eventually
from tests.lab import replicated_database
from tests.lab.cluster import Cluster
from tests.lab.iscsi_target import IscsiTarget
from tests.lab.session_client import POSTGRESQL_PORT, SERVER, SessionClient

SETTLE_TIMEOUT_S: Final = 180.0
POSTGRESQL_RATE_HZ: Final = 20
"""New connections per second and address. Each costs PostgreSQL a process."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    """A running cluster."""

    lab: Lab
    settle: Callable[[], Node]
    """Wait until the cluster is whole and idle, clear its failure counts, and return the machine that serves."""
    client: Callable[[Node], SessionClient]
    """Start a client of the server on that machine."""
    cluster: Cluster | None = None
    """Only for clussvc."""
    group: str = GROUP

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        """Stall the network. A witness is a local directory here, so it is made unreachable by renaming it."""
        share, hidden = self.lab.directory / "witness", self.lab.directory / "hidden"
        with stalled_network(self.lab), contextlib.ExitStack() as ends:
            if share.exists():
                share.rename(hidden)
                ends.callback(hidden.rename, share)
            yield


@contextlib.contextmanager
def _lab(nodes: int = 3) -> Iterator[Lab]:
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name,
        Lab(directory=Path(name), nodes=nodes) as lab,
    ):
        yield lab


def _only_server(lab: Lab) -> Node:
    """Wait until exactly one machine has a server process, suspended or not, and only that one has the address."""
    found: list[Node] = []

    def single() -> bool:
        found[:] = [node for node in lab.nodes for one in node.processes() if one.argv == SERVER]
        return len(found) == 1 and found == [node for node in lab.nodes if VIP in node.addresses()]

    eventually(single, "the server and its address are on exactly one machine", timeout_s=SETTLE_TIMEOUT_S)
    return found[0]


@contextlib.contextmanager
def clussvc(profile: str, *, quorum: str = "majority") -> Iterator[Subject]:
    """Run an IP Address and a Generic Application: on three nodes, or on two with a witness or an iSCSI disk."""
    with _lab(3 if quorum == "majority" else 2) as lab, contextlib.ExitStack() as ends:
        cluster = Cluster(lab)
        if quorum == "disk":
            storage = ends.enter_context(contextlib.closing(IscsiTarget(lab, size_bytes=2 * DISK_BYTES_MIN)))
            cluster.form(profile, storage.url)
        else:
            cluster.form(profile)
        if quorum == "witness":
            (lab.directory / "witness").mkdir()
            cluster.command("/quorum", f"/witness:{lab.directory}/witness", "/force")
        cluster.command("group", GROUP, "/create")
        for name, kind, *private in (
            ("IP", "IP Address", f"Address={VIP}", f"SubnetMask={NETMASK_BITS}"),
            ("APP", "Generic Application", f"CommandLine={shlex.join(SERVER)}"),
        ):
            cluster.command("res", name, "/create", f"/group:{GROUP}", f"/type:{kind}", "/priv", *private)
        cluster.command("res", "APP", "/adddep:IP")
        cluster.command("group", GROUP, "/online:NODE1", "/wait:60")

        def settle() -> Node:
            cluster.wait_all_up()
            cluster.owner(on=lab[1])
            cluster.command("group", GROUP, "/clearfailures")
            return _only_server(lab)

        yield Subject(lab=lab, settle=settle, client=lambda _: SessionClient(lab, [VIP]), cluster=cluster)


@contextlib.contextmanager
def pacemaker(_profile: str, *, token_ms: int | None = None) -> Iterator[Subject]:
    """Run an IPaddr2 and the same server under Pacemaker."""
    with _lab() as lab:
        manager = Pacemaker(lab, token_ms, "200ms" if token_ms else "1s")
        manager.server = SERVER
        manager.begin()

        def settle() -> Node:
            eventually(manager.ready, "Pacemaker is idle", timeout_s=SETTLE_TIMEOUT_S)
            return _only_server(lab)

        yield Subject(lab=lab, settle=settle, client=lambda _: SessionClient(lab, [VIP]))


@contextlib.contextmanager
def postgresql(profile: str, *, patroni: dict[str, object] | None = None) -> Iterator[Subject]:
    """Run a primary and two replicas under clussvc, or under Patroni with these settings."""
    with _lab() as lab:
        database = replicated_database.Database(lab) if patroni is None else Patroni(lab, patroni)
        if patroni is None:
            database.cluster.form(profile)
        database.create()

        def settle() -> Node:
            database.settle()
            return database.primary

        def client(primary: Node) -> SessionClient:
            nodes = [primary, *(node for node in lab.nodes if node is not primary)]
            addresses = [database.address] if patroni is None else [node.address for node in nodes]
            return SessionClient(lab, addresses, port=POSTGRESQL_PORT, rate_hz=POSTGRESQL_RATE_HZ * len(addresses))

        cluster = database.cluster if patroni is None else None
        yield Subject(lab=lab, settle=settle, client=client, cluster=cluster, group=replicated_database.GROUP)


SUBJECTS: Final[dict[str, tuple[str, Callable[[str], contextlib.AbstractContextManager[Subject]]]]] = {
    "clussvc": ("", clussvc),
    "clussvc-witness": ("", partial(clussvc, quorum="witness")),
    "clussvc-disk": ("tgtd", partial(clussvc, quorum="disk")),
    "clussvc-postgresql": ("psql", postgresql),
    "pacemaker": ("pacemakerd", pacemaker),
    "pacemaker-tuned": ("pacemakerd", partial(pacemaker, token_ms=300)),
    "patroni": ("patroni", partial(postgresql, patroni={})),
    "patroni-tuned": ("patroni", partial(postgresql, patroni=TUNED)),
}
"""For each subject, the program that must be installed, and a function of clussvc's timing profile that runs it."""
