"""The campaign's faults, and the plan that a seed selects from them.

A fault names nodes by role. Its function returns when the fault is in place, and the campaign repairs it later.
"""

from __future__ import annotations

import itertools
import random
import signal
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks.campaign import administration
from benchmarks.campaign.scene import Scene
from benchmarks.campaign.subject import must
from benchmarks.faults.catalogue import LINKS, PARTIAL
from cluster_cli.lab import hiccups
from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import Node, eventually, signal_all
from tests.lab.replicated_database import GROUP

ROLES: Final = ("primary", "synchronous", "other")
ANY_ROLE: Final = ("primary", "synchronous", "other", "primary")
REPLICAS: Final = ROLES[1:]
HOLD_S: Final = (2.0, 5.0)
STALLED_SYNC_MS: Final = 5_000
SLOW_SYNC_MS: Final = 40
SLOW_CHECKPOINT_TABLES: Final = 150
SLOW_CHECKPOINT_S: Final = 8.0
PORT_RULES: Final = {
    "from the primary": ("input", "iifname eth0 tcp sport"),
    "to the primary": ("output", "oifname eth0 tcp dport"),
}


# --- single faults ----------------------------------------------------------------------------------------------------


def crash(scene: Scene) -> None:
    scene.database.cut_power(scene.target)


def kill_server(scene: Scene) -> None:
    signal_all(scene.database.servers(scene.target), signal.SIGKILL)


def kill_service(scene: Scene) -> None:
    scene.target.kill_service()


def isolate(scene: Scene) -> None:
    scene.target.mute()


def partition(scene: Scene) -> None:
    """Cut a node off from the others. The clients still reach all three."""
    PARTIAL["isolated"](scene.database.lab, [scene.target, *scene.others])


def partial_partition(scene: Scene) -> None:
    """Break a random set of one-way links that leaves two nodes connected."""
    pattern = scene.rng.choice(sorted(LINKS))
    scene.notes.append(f"{pattern}, where A, B, C are {', '.join(ROLES)}")
    LINKS[pattern](scene.database.lab, scene.nodes)


def one_way(scene: Scene) -> None:
    name = scene.rng.choice(("receives-nothing", "sends-nothing", "one-way-out", "one-way-in", "no-udp", "no-tcp"))
    others = scene.others
    scene.notes.append(f"{name}, where B is {others[0].name}")
    PARTIAL[name](scene.database.lab, [scene.target, *others])


def block_replication(scene: Scene) -> None:
    """Drop one direction of a replica's connection. If the target is the primary, do that on both replicas."""
    for node in scene.nodes[1:] if scene.target is scene.nodes[0] else [scene.target]:
        _block_port(scene, node)


def _block_port(scene: Scene, replica: Node) -> None:
    direction = scene.rng.choice(sorted(PORT_RULES))
    scene.notes.append(f"{replica.name} loses packets {direction}")
    hook, match = PORT_RULES[direction]
    chain = f"chain drops {{ type filter hook {hook} priority 0; {match} {scene.database.dialect.port} drop; }}"
    must(replica, "nft", f"table inet campaign {{ {chain}; }}")
    scene.undo.callback(lambda: replica.up and replica.run("nft", "delete table inet campaign"))


def stall_server(scene: Scene) -> None:
    signal_all(scene.database.servers(scene.target), signal.SIGSTOP)
    # The cluster may kill the server meanwhile, so look the processes up again.
    scene.undo.callback(lambda: signal_all(scene.database.servers(scene.target), signal.SIGCONT))


def stall_node(scene: Scene) -> None:
    scene.undo.enter_context(hiccups.paused(scene.database.lab, [scene.target]))


def stall_network(scene: Scene) -> None:
    scene.undo.enter_context(hiccups.stalled_network(scene.database.lab))


def stall_disk(scene: Scene) -> None:
    scene.target.slow_disk(STALLED_SYNC_MS)


def fill_disk(scene: Scene) -> None:
    disk = scene.database.data_disks[scene.target]
    scene.undo.callback(disk.free)
    disk.fill()


def power_loss(scene: Scene) -> None:
    scene.database.cut_power(*scene.nodes)
    for node in scene.rng.sample(scene.nodes, len(scene.nodes)):
        scene.database.boot(node)


def switchover(scene: Scene) -> None:
    """Move the primary, after the probation that earlier faults may have caused the target."""
    preview = "group", "move", GROUP, scene.target.name, "--dry-run"
    limit_s = scene.database.recovery_limit_s
    eventually(lambda: not scene.target.cluster(*preview).returncode, "the target is eligible", timeout_s=limit_s)
    scene.database.command("group", GROUP, f"/moveto:{scene.target.name}", "/wait:60")


# --- overlapping faults -----------------------------------------------------------------------------------------------


def crash_synchronous_then_primary(scene: Scene) -> None:
    """Crash both nodes that have every commit. Only the replica returns, and it may have missed some."""
    primary, synchronous, _ = scene.nodes
    scene.database.cut_power(synchronous)
    scene.wait_up_to(3)
    scene.database.cut_power(primary)
    scene.database.boot(synchronous)


def kill_synchronous_then_primary(scene: Scene) -> None:
    primary, synchronous, _ = scene.nodes
    signal_all(scene.database.servers(synchronous), signal.SIGKILL)
    scene.wait_up_to(1)
    signal_all(scene.database.servers(primary), signal.SIGKILL)


def block_then_crash(scene: Scene) -> None:
    """Let a replica fall behind, and crash the primary."""
    _block_port(scene, scene.target)
    scene.wait_up_to(4)
    scene.database.cut_power(scene.nodes[0])


def block_then_isolate(scene: Scene) -> None:
    """Cut the synchronous replica's connection, and isolate the primary while it is being replaced."""
    _block_port(scene, scene.nodes[1])
    scene.wait_up_to(4)
    scene.nodes[0].mute()


def crash_primary_twice(scene: Scene) -> None:
    """Crash the primary, and then its successor while the first one rejoins."""
    scene.database.cut_power(scene.nodes[0])
    assert scene.await_service(), "no server took over from the first primary"
    successor = scene.database.primary
    scene.database.boot(scene.nodes[0])
    scene.wait_up_to(4)
    scene.database.cut_power(successor)


def power_loss_without_primary(scene: Scene) -> None:
    scene.database.cut_power(*scene.nodes)
    for node in scene.nodes[1:]:
        scene.database.boot(node)


def crash_in_switchover(scene: Scene) -> None:
    """Crash the old or the new primary during a switchover."""
    _, synchronous, other = scene.nodes
    # The exit code is not checked, because it is not zero while the move is pending.
    started = run_cli(other.socket, ("group", GROUP, f"/moveto:{synchronous.name}", "/wait:0"))
    scene.notes.append(f"the move returned {started.returncode}")
    scene.wait_up_to(0.3)
    scene.database.cut_power(scene.target)


def isolate_during_slow_checkpoint(scene: Scene) -> None:
    """Let the former primary return while its successor still syncs the files of many new tables."""
    primary, *replicas = scene.nodes
    with scene.database.dialect.session_on(primary) as session:
        for number in range(SLOW_CHECKPOINT_TABLES):
            session.execute(f"drop table if exists small_{number}")
            session.execute(f"create table small_{number} (number bigint primary key)")
    for node in replicas:
        node.slow_disk(SLOW_SYNC_MS)
    primary.mute()
    eventually(lambda: set(scene.database.writable()) - {primary}, "a replica is promoted")
    for node in set(replicas) - set(scene.database.writable()):
        node.slow_disk(0)  # MariaDB's acknowledger syncs each event, and could not keep up with the writers.
    assert scene.await_service(), "no server took over from the isolated primary"
    primary.heal()
    scene.wait(SLOW_CHECKPOINT_S)


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of fault."""

    inject: Callable[[Scene], None]
    targets: Sequence[str] = ("primary",)
    """The roles that the fault hits in turn."""
    tolerable: Sequence[str] = ROLES
    """The targets with which commits must resume while the fault lasts. Without a replica, strict mode blocks them."""
    hold_s: tuple[float, float] = HOLD_S
    """The range of the fault's minimum duration."""


LONG_HOLD_S: Final = (6.0, 10.0)
"""Long enough for the nodes that are left to promote a server, if they wrongly would."""

KINDS: Final = {
    "crash": Kind(crash, ANY_ROLE),
    "kill-server": Kind(kill_server, ANY_ROLE),
    "kill-service": Kind(kill_service, ANY_ROLE),
    "isolate": Kind(isolate, ANY_ROLE),
    "partition": Kind(partition, ANY_ROLE),
    "partial-partition": Kind(partial_partition),
    "one-way": Kind(one_way, ANY_ROLE),
    "block-replication": Kind(
        block_replication, ("synchronous", "primary", "other", "synchronous"), tolerable=REPLICAS
    ),
    "stall-server": Kind(stall_server, ANY_ROLE),
    "stall-node": Kind(stall_node, ANY_ROLE),
    "stall-network": Kind(stall_network, tolerable=(), hold_s=(0.5, 5.0)),
    "stall-disk": Kind(stall_disk, ANY_ROLE, tolerable=REPLICAS),
    "full-disk": Kind(fill_disk, ANY_ROLE),
    "power-loss": Kind(power_loss),
    "switchover": Kind(switchover, REPLICAS, hold_s=(0, 0)),
    "crash-synchronous-then-primary": Kind(crash_synchronous_then_primary, tolerable=(), hold_s=LONG_HOLD_S),
    "kill-synchronous-then-primary": Kind(kill_synchronous_then_primary),
    "block-then-crash": Kind(block_then_crash, REPLICAS, tolerable=(), hold_s=LONG_HOLD_S),
    "block-then-isolate": Kind(block_then_isolate, tolerable=(), hold_s=LONG_HOLD_S),
    "crash-primary-twice": Kind(crash_primary_twice, tolerable=()),
    "power-loss-without-primary": Kind(power_loss_without_primary, tolerable=(), hold_s=LONG_HOLD_S),
    "crash-in-switchover": Kind(crash_in_switchover, ROLES[:2], tolerable=()),
    "slow-checkpoint": Kind(isolate_during_slow_checkpoint),
    "recreate": Kind(administration.recreate, REPLICAS, hold_s=(0, 0)),
    "recreate-without-primary": Kind(administration.recreate_without_primary, REPLICAS, tolerable=()),
    "restore": Kind(administration.restore, REPLICAS, hold_s=(0, 0)),
    "undo": Kind(administration.undo, REPLICAS, hold_s=(0, 0)),
    "evict": Kind(administration.evict, ROLES, hold_s=(0, 0)),
    "replace": Kind(administration.replace, ROLES, hold_s=(0, 0)),
    "shutdown": Kind(administration.shut_all_down, hold_s=(0, 0)),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One planned fault."""

    number: int
    kind: str
    role: str
    seed: int
    """The seed of the fault's delays and variants."""


def plan(seed: int, kinds: Sequence[str]) -> Iterator[Trial]:
    """Yield trials without end. Every kind occurs once before any repeats, and hits its targets in turn."""
    rng = random.Random(seed)
    targets = {kind: itertools.cycle(KINDS[kind].targets) for kind in kinds}
    numbers = itertools.count(1)
    while True:
        for kind in rng.sample(kinds, len(kinds)):
            yield Trial(number=next(numbers), kind=kind, role=next(targets[kind]), seed=rng.getrandbits(32))
