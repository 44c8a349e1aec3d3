"""A replicated database on the lab's machines, made by its template, and what can happen to it."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from dataclasses import dataclass
from typing import Final

from laboratory.commits import PROGRAMS, RULE, TABLE, Commits, as_postgres, ask
from laboratory.formation import Cluster
from laboratory.lab import NETWORK, PREFIX, Lab, Node, eventually, signal_all

GROUP: Final = "SQL"
ADDRESS: Final = f"{NETWORK}.201"
FOLDER: Final = "/run/sql"
"""On each machine; its own disk is mounted there."""
SETTLE_LIMIT_S: Final = 120.0
FAULTS: Final = {
    "crash": "the leader's machine loses its power",
    "server": "its database server is killed",
    "move": "planned move",
    "cable": "its cable is pulled",
    "silence": "silent cut",
    "service": "its cluster service is killed",
    "lag": "a copy stands still, and then the leader's machine loses its power",
    "full": "its disk is full",
    "blackout": "all machines lose their power",
}
SMALL: Final = "4G"
"""Each leader begins a file of the log, and a benchmark has a hundred."""
NUMBERS_PER_CLIENT: Final = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Round:
    """What clients have seen of one fault."""

    outage_s: float
    acknowledged: int
    lost: int


class Database:
    """The group SQL with its copies."""

    address = ADDRESS

    def __init__(self, lab: Lab, *, small_disks: bool = False) -> None:
        """``small_disks``: file systems of their own, which can be filled."""
        self.cluster = Cluster(lab)
        self.lab = lab
        self._small = small_disks
        self._clients = 0
        for node in lab.nodes:
            if small_disks:
                subprocess.run(["mkfs.ext4", "-qF", node.folder / "sql", SMALL], check=True, capture_output=True)
            else:
                (node.folder / "sql").mkdir()
            self.mount(node)

    def create(self, *values: str) -> None:
        """Make it and bring it online on NODE1, with tables for the clients."""
        made = f"address={ADDRESS}/{PREFIX}", f"folder={FOLDER}", *values
        self.command("group", GROUP, "/create", "/template:postgresql-copies", *made)
        self.command("res", f"{GROUP} Copy", "/priv", f"Access={RULE}")
        self.command("group", GROUP, f"/online:{self.lab[1].name}", "/wait:60")
        self.fill()

    def fill(self) -> None:
        """Make the tables."""
        ask(self.leader, FOLDER, TABLE)
        as_postgres(self.leader, f"{PROGRAMS}/pgbench", "-q", "-i", "-h", FOLDER)

    def command(self, *words: str) -> str:
        """Typed on a node that takes part."""
        return self.cluster.command(*words, on=self._member())

    def _member(self) -> Node:
        found: list[Node] = []

        def look() -> bool:
            found.extend(node for node in self.lab.nodes if not found and node.up and self.cluster.takes_part(node))
            return bool(found)

        eventually(look, "a node takes part", timeout_s=SETTLE_LIMIT_S)
        return found[0]

    def mount(self, node: Node) -> None:
        """Mount the data disk of a machine."""
        done = node.run(
            "mount", "-o", f"{'loop' if self._small else 'bind'},X-mount.mkdir", f"{node.folder}/sql", FOLDER
        )
        assert not done.returncode, done.stderr

    def boot(self, node: Node) -> None:
        """Switch a machine on, with its disk and its service."""
        node.boot()
        self.mount(node)
        self.start(node)

    def start(self, node: Node) -> None:
        """What looks after the database there."""
        node.start_service()

    def ask(self, node: Node, query: str) -> str:
        """What the server there answers; nothing if it does not."""
        return node.run(f"{PROGRAMS}/psql", "-XAtq", "-h", FOLDER, "-U", "postgres", "-c", query).stdout.strip()

    @property
    def leader(self) -> Node:
        """The one machine whose server accepts writes."""
        found: list[Node] = []

        def look() -> bool:
            found[:] = [
                each for each in self.lab.nodes if each.up and self.ask(each, "select pg_is_in_recovery()") == "f"
            ]
            return len(found) == 1

        eventually(look, "one server leads", timeout_s=SETTLE_LIMIT_S)
        return found[0]

    def wait_in_step(self, *nodes: Node) -> None:
        """Until these may lead by the log, and no others, and the leader is online."""

        def fits() -> bool:
            said: list[dict[str, object]] = self.cluster.ask("res", f"{GROUP} Leader", on=self._member()) or [{}]
            return said[0].get("state") == "Online" and said[0].get("in_step") == [node.name for node in nodes]

        try:
            eventually(fits, f"in step are {[node.name for node in nodes]}", timeout_s=SETTLE_LIMIT_S)
        except AssertionError as error:
            raise AssertionError("\n".join([str(error), *(node.tail() for node in self.lab.nodes)])) from None

    def settle(self) -> None:
        """Wait until every machine's copy is in step, as if nothing had ever failed."""
        self.cluster.wait_all_up()
        for group in (GROUP, f"{GROUP} Copies"):
            self.command("group", group, "/clearfailures")
        self.wait_in_step(*self.lab.nodes)

    def move(self, leader: Node) -> None:
        """Have the next one lead."""
        self.command("group", GROUP, f"/moveto:{self._after(leader).name}", "/wait:60")

    def _after(self, node: Node) -> Node:
        return self.lab.nodes[node.number % len(self.lab.nodes)]

    def client(self, on: Node | None = None) -> Commits:
        """One more that commits; ``on``: beside the server of that machine."""
        self._clients += 1
        return Commits(self.lab, on.address if on else self.address, first=self._clients * NUMBERS_PER_CLIENT, on=on)

    def suffer(self, fault: str, *, after_s: float = 0.0) -> Round:
        """One of FAULTS under a client that commits, and then everything in order again.

        A leader that is cut off keeps a client of its own: what it acknowledged beside its heir would be lost.
        """
        leader = self.leader
        clients = [self.client(), *([self.client(on=leader)] if fault in ("cable", "silence", "service") else [])]
        try:
            for each in clients:
                each.wait_for(10, since_s=0)
            time.sleep(after_s)
            since_s = time.monotonic()
            self._strike(fault, leader)
            clients[0].wait_for(30, since_s=time.monotonic(), timeout_s=SETTLE_LIMIT_S)
            outage_s = clients[0].outage_s(since_s=since_s)
            self._mend(fault, leader)
            self.settle()
        except AssertionError as error:
            for node in (each for each in self.lab.nodes if each.up):
                error.add_note(f"{node.tail()}\n{node.run('df', FOLDER).stdout}")
            raise
        finally:
            for each in clients:
                each.end()
        heir = self.leader
        lost = sum(len(each.lost(heir, FOLDER)) for each in clients)
        return Round(outage_s=outage_s, acknowledged=sum(len(each.acknowledged()) for each in clients), lost=lost)

    def _strike(self, fault: str, leader: Node) -> None:
        match fault:
            case "server":
                ours = (one for one in leader.processes() if one.words[0].endswith("/postgres") and "-D" in one.words)
                os.kill(next(ours).pid, signal.SIGKILL)
            case "move":
                self.move(leader)
            case "lag":
                slow = self._after(leader)
                signal_all([one for one in slow.processes() if "walreceiver" in one.words[0]], signal.SIGSTOP)
                self.wait_in_step(*(node for node in self.lab.nodes if node is not slow))
                leader.crash()
            case "full":
                leader.run("fallocate", "--length", SMALL, f"{FOLDER}/ballast")
                eventually(lambda: self.leader is not leader, "another one leads", timeout_s=SETTLE_LIMIT_S)
            case "blackout":
                for node in self.lab.nodes:
                    node.crash()
                for node in self.lab.nodes:
                    self.boot(node)
            case "cable" | "silence":
                (leader.cut if fault == "cable" else leader.mute)()
            case _:
                {"crash": leader.crash, "service": leader.kill_service}[fault]()

    def _mend(self, fault: str, former: Node) -> None:
        if not former.up:
            self.boot(former)
        if fault == "service":
            self.start(former)
        elif fault == "lag":
            self._after(former).thaw()
        elif fault == "full":
            former.run("rm", f"{FOLDER}/ballast")
        elif fault in ("cable", "silence"):
            former.heal()
