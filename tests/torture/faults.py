"""Nemesis (fault injector): chooses from the seed which faults hit the machines, when, and for how long.

Two lanes run concurrently, one for network faults and one for all others, so a service may be killed while its machine
is isolated. Within a lane, faults follow each other with pauses in between. Kinds are drawn from a shuffled deck, so
each occurs once before any repeats; one that finds no target is tried again. Periodically both lanes pause until the
cluster has recovered, which it must do within a stated time. The nemesis undoes every fault, but leaves restarting
services to the supervisor, which stands in for systemd.

Some kinds aim at suspensions. Their lengths lie around the lease, the declaration of death and the failover delay.

After each recovery, one fault that leaves a connected quorum is injected alone, and stays until the cluster serves in
spite of it.
"""

from __future__ import annotations

import itertools
import os
import random
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.settings import Timing
from cluster_cli.lab import drops, hiccups
from cluster_cli.lab.lab import Node
from tests.torture.availability import Availability
from tests.torture.machines import Supervisor
from tests.torture.overlaps import Pause
from tests.torture.suspensions import SuspensionWatcher
from tests.torture.workloads import FAILOVER_DELAY_S

LENGTH_S: Final = (1.0, 8.0)
"""The range of durations of a lasting fault."""
REST_S: Final = (2.0, 8.0)
"""The range of pauses between two faults of a lane."""
RECOVERY_EVERY_S: Final = (20.0, 45.0)
"""The range of intervals at which faults pause until the cluster has recovered."""
OBSTACLES_SHOWN: Final = 5
RECOVERY_LIMIT_S: Final = 90.0
"""The timeout for recovery, sized for a busy machine. Recovery normally takes a few seconds."""
LOSS_PERCENT: Final = (5, 60)
SYNC_DELAY_MS: Final = (50, 400)
ATTEMPTS: Final = 5
"""How often in a row a kind is tried while it finds no target, for example because of the other lane's fault."""

Heal = Callable[[], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """An injected fault."""

    kind: str
    what: str
    heal: Heal | None = None
    """The function that ends the fault, or None if it is instantaneous."""
    length_s: float | None = None
    """How long the fault lasts, or None for a random time in LENGTH_S."""


class Nemesis:
    """The scheduler of faults. Call ``tick`` frequently."""

    def __init__(
        self,
        supervisor: Supervisor,
        watcher: SuspensionWatcher,
        availability: Availability,
        *,
        timing: Timing,
        kinds: Sequence[str],
        rng: random.Random,
        recovered: Callable[[], str],
        log: Callable[[str], None],
    ) -> None:
        """``recovered`` returns what is still missing, or an empty string if the cluster has recovered."""
        assert set(kinds) <= set(KINDS), kinds
        lasting = [kind for kind in kinds if kind in LASTING]
        self.counts: Counter[str] = Counter(dict.fromkeys(kinds, 0))
        self.pauses: list[Pause] = []
        self.recoveries_s: list[float] = []
        self.stuck: list[str] = []
        self._supervisor = supervisor
        self._watcher = watcher
        self._availability = availability
        self._lasting_kinds = itertools.cycle(rng.sample(lasting, len(lasting)))
        self._lasting: Fault | None = None
        self._timing = timing
        self._rng = rng
        self._recovered = recovered
        self._log = log
        self._lanes = [
            _Lane(self, [kind for kind in kinds if kind in NETWORK]),
            _Lane(self, [kind for kind in kinds if kind not in NETWORK]),
        ]
        self._recover_at_s = time.monotonic() + rng.uniform(*RECOVERY_EVERY_S)
        self._recovering_since_s: float | None = None
        self._obstacles: Counter[str] = Counter()
        """What the current recovery has waited for. The last answer may only show a move that has just begun."""

    def tick(self) -> None:
        """Start or end the faults that are due."""
        now_s = time.monotonic()
        if self._lasting is not None:
            if outcome := self._availability.poll():
                self._log(outcome)
                self._end_lasting()
                self._recover_at_s = now_s + self._rng.uniform(*RECOVERY_EVERY_S)
            return
        if now_s >= self._recover_at_s:
            self._wait_for_recovery(now_s)
            return
        for lane in self._lanes:
            lane.tick(now_s)

    @property
    def is_recovering(self) -> bool:
        """Whether all faults have ended and the recovery is being timed."""
        return self._recovering_since_s is not None

    def _wait_for_recovery(self, now_s: float) -> None:
        """Let active faults end without starting new ones, then time the recovery."""
        active = [lane for lane in self._lanes if lane.active]
        for lane in active:
            lane.tick(now_s)
        if active:
            return
        if self._recovering_since_s is None:
            self._recovering_since_s = now_s
        missing = self._recovered()
        self._obstacles[missing] += 1
        taken_s = now_s - self._recovering_since_s
        if missing and taken_s <= RECOVERY_LIMIT_S:
            return
        if missing:
            ((usual, _),) = self._obstacles.most_common(1)
            self.stuck.append(f"not recovered {taken_s:.0f} s after the last fault: {usual}")
            self._log(self.stuck[-1])
            for obstacle, count in self._obstacles.most_common(OBSTACLES_SHOWN):
                self._log(f"  {count} of {self._obstacles.total()} checks: {obstacle}")
        else:
            self.recoveries_s.append(taken_s)
            self._begin_lasting()
        self._recovering_since_s = None
        self._obstacles.clear()
        self._recover_at_s = now_s + self._rng.uniform(*RECOVERY_EVERY_S)

    def _begin_lasting(self) -> None:
        kind = next(self._lasting_kinds, None)
        self._lasting = self.begin(kind) if kind else None
        if self._lasting is not None:
            self._availability.demand(f"{kind} ({self._lasting.what})")

    def _end_lasting(self) -> None:
        fault, self._lasting = self._lasting, None
        if fault is not None and fault.heal is not None:
            fault.heal()

    def stop(self) -> None:
        """End all active faults."""
        self._end_lasting()
        for lane in self._lanes:
            lane.heal()

    # --- methods for the lanes ----------------------------------------------------------------------------------------

    def begin(self, kind: str) -> Fault | None:
        """Inject a fault now. Return None if there is no target for it."""
        fault = KINDS[kind](self)
        if fault is not None:
            self.counts[kind] += 1
            self._log(f"{kind}: {fault.what}" + (f", for {fault.length_s:.2f} s" if fault.length_s else ""))
        else:
            self._log(f"{kind}: there is no target")
        return fault

    def length_s(self, limits: tuple[float, float]) -> float:
        return self._rng.uniform(*limits)

    def shuffled(self, kinds: Sequence[str]) -> list[str]:
        return self._rng.sample(kinds, len(kinds))

    def _nodes(self) -> list[Node]:
        return [node for node in self._supervisor.lab.nodes if self._supervisor.runs(node)]

    def _one(self) -> Node | None:
        nodes = self._nodes()
        return self._rng.choice(nodes) if nodes else None

    # --- processes and machines -------------------------------------------------------------------------------------

    def kill(self) -> Fault | None:
        return self._kill("kill", 1)

    def kill_some(self) -> Fault | None:
        return self._kill("kill-some", max(2, (len(self._supervisor.lab.nodes) - 1) // 2))

    def kill_all(self) -> Fault | None:
        return self._kill("kill-all", len(self._supervisor.lab.nodes))

    def _kill(self, kind: str, count: int) -> Fault | None:
        nodes = self._nodes()
        victims = self._rng.sample(nodes, min(count, len(nodes)))
        if not victims:
            return None
        self._supervisor.kill_services(victims)
        return Fault(kind=kind, what=f"the services of {_named(victims)}")

    def crash(self) -> Fault | None:
        node = self._one()
        if node is None:
            return None
        self._supervisor.crash(node)
        return Fault(kind="crash", what=f"power failure of {node.name}", heal=lambda: self._supervisor.boot(node))

    def stop_service(self) -> Fault | None:
        node = self._one()
        pid = node.service() if node else None
        if node is None or pid is None:
            return None
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGSTOP)
        return Fault(kind="stop", what=f"SIGSTOP of the service of {node.name}", heal=node.thaw)

    def pause(self) -> Fault | None:
        node = self._one()
        return self._pause("pause", [node]) if node else None

    def _pause(self, kind: str, nodes: Sequence[Node], length_s: float | None = None) -> Fault:
        from_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
        for node in nodes:
            node.freeze()

        def thaw() -> None:
            for node in nodes:
                node.thaw()
                to_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
                self.pauses.append(Pause(node=node.name, from_ns=from_ns, to_ns=to_ns))

        return Fault(kind=kind, what=f"pause of {_named(nodes)}", heal=thaw, length_s=length_s)

    def monitor_kill(self) -> Fault | None:
        node = self._one()
        monitors = node.monitors() if node else []
        if node is None or not monitors:
            return None
        with suppress(ProcessLookupError):
            os.kill(self._rng.choice(monitors), signal.SIGKILL)
        return Fault(kind="monitor-kill", what=f"a resource monitor of {node.name}")

    def full_disk(self) -> Fault | None:
        names = sorted(self._supervisor.disks)
        if not names:
            return None
        name = self._rng.choice(names)
        disk = self._supervisor.disks[name]
        disk.fill()
        return Fault(kind="full-disk", what=f"the disk of {name} is full", heal=disk.free)

    def slow_disk(self) -> Fault | None:
        everyone = self._supervisor.lab.nodes
        nodes = self._rng.sample(everyone, self._rng.randint(1, len(everyone)))

        def set_delay(delay_ms: int) -> None:
            for node in nodes:
                node.slow_disk(delay_ms)

        delay_ms = self._rng.randint(*SYNC_DELAY_MS)
        set_delay(delay_ms)
        return Fault(kind="slow-disk", what=f"syncs take {delay_ms} ms on {_named(nodes)}", heal=lambda: set_delay(0))

    # --- the network ------------------------------------------------------------------------------------------------

    def partition(self) -> Fault | None:
        nodes = self._supervisor.lab.nodes
        side = self._rng.sample(nodes, self._rng.randint(1, len(nodes) - 1))
        rest = [node for node in nodes if node not in side]
        pairs = [(one, other) for one in side for other in rest]
        return self._block("partition", pairs, f"{_named(side)} | {_named(rest)}", both=True)

    def pair_cut(self) -> Fault | None:
        one, other = self._rng.sample(self._supervisor.lab.nodes, 2)
        return self._block("pair-cut", [(one, other)], f"{one.name} | {other.name}", both=True)

    def one_way(self) -> Fault | None:
        return self._one_way("one-way", "packets")

    def one_channel(self) -> Fault | None:
        only = self._rng.choice(sorted(drops.KINDS))
        return self._one_way("one-channel", f"{only} packets", only=only)

    def loss(self) -> Fault | None:
        percent = self._rng.randint(*LOSS_PERCENT)
        return self._one_way("loss", f"{percent} % of the packets", percent=percent)

    def _one_way(self, kind: str, packets: str, **options: Any) -> Fault:
        """Drop packets from or to one node. At least every other time, that affects all its links."""
        node = self._rng.choice(self._supervisor.lab.nodes)
        others = [other for other in self._supervisor.lab.nodes if other is not node]
        some = others if self._rng.random() < 0.5 else self._rng.sample(others, self._rng.randint(1, len(others)))
        if self._rng.random() < 0.5:
            pairs, what = [(node, other) for other in some], f"{packets} from {node.name} to {_named(some)} are lost"
        else:
            pairs, what = [(other, node) for other in some], f"{packets} from {_named(some)} to {node.name} are lost"
        return self._block(kind, pairs, what, **options)

    def _block(self, kind: str, pairs: Sequence[tuple[Node, Node]], what: str, **options: Any) -> Fault:
        self._supervisor.lab.drop(*pairs, **options)
        return Fault(kind=kind, what=what, heal=self._supervisor.unblock)

    # --- suspensions ------------------------------------------------------------------------------------------------

    def stall(self) -> Fault | None:
        undo = ExitStack()
        undo.enter_context(hiccups.stalled_network(self._supervisor.lab))
        return Fault(kind="stall", what="the switch forwards nothing", heal=undo.close, length_s=self._critical_s())

    def short_cut(self) -> Fault | None:
        node = self._busy_one()
        return self._cut("short-cut", node, f"{node.name} is cut off", self._critical_s()) if node else None

    def short_pause(self) -> Fault | None:
        node = self._busy_one()
        return self._pause("short-pause", [node], self._critical_s()) if node else None

    def pause_all(self) -> Fault | None:
        nodes = self._nodes()
        return self._pause("pause-all", nodes, self._critical_s()) if nodes else None

    def frozen_kill(self) -> Fault | None:
        return self._kill_suspended("frozen-kill", "service", lambda node: self._supervisor.kill_services([node]))

    def frozen_monitor_kill(self) -> Fault | None:
        def kill_monitors(node: Node) -> None:
            for pid in node.monitors():
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)

        return self._kill_suspended("frozen-monitor-kill", "monitors", kill_monitors)

    def _kill_suspended(self, kind: str, victim: str, kill: Callable[[Node], None]) -> Fault | None:
        """Cut a node off, and kill processes there once resources are frozen, at once or after the takeover."""
        node = self._busy_one()
        if node is None:
            return None
        fault = self._cut(kind, node, f"the {victim} of the suspended {node.name}", self._critical_s())
        assert fault.heal is not None
        if not self._supervisor.wait(lambda: self._watcher.is_suspended(node), 2 * self._declared_s):
            fault.heal()
            return None
        time.sleep(self._rng.choice((0, self._declared_s)))
        kill(node)
        return fault

    def _cut(self, kind: str, node: Node, what: str, length_s: float) -> Fault:
        """Drop a machine's frames at the switch. The other lane may remove its port meanwhile."""

        def set_state(state: str) -> None:
            with suppress(subprocess.CalledProcessError):
                self._supervisor.lab.on_switch("bridge", "link", "set", "dev", node.port, "state", state)

        set_state("0")
        return Fault(kind=kind, what=what, heal=lambda: set_state("3"), length_s=length_s)

    def _busy_one(self) -> Node | None:
        nodes = [node for node in self._watcher.hosts() if self._supervisor.runs(node)]
        return self._rng.choice(nodes) if nodes else None

    @property
    def _declared_s(self) -> float:
        return (self._timing.lease_ms + self._timing.release_budget_ms) / 1000

    def _critical_s(self) -> float:
        """Return a length near a time at which the outcome of a fault changes."""
        limits_s = (self._timing.lease_ms / 1000, self._declared_s, self._declared_s + FAILOVER_DELAY_S)
        return self._rng.choice(limits_s) * self._rng.uniform(0.7, 1.5)


KINDS: Final[Mapping[str, Callable[[Nemesis], Fault | None]]] = {
    "kill": Nemesis.kill,
    "kill-some": Nemesis.kill_some,
    "kill-all": Nemesis.kill_all,
    "crash": Nemesis.crash,
    "stop": Nemesis.stop_service,
    "pause": Nemesis.pause,
    "partition": Nemesis.partition,
    "one-way": Nemesis.one_way,
    "pair-cut": Nemesis.pair_cut,
    "one-channel": Nemesis.one_channel,
    "loss": Nemesis.loss,
    "slow-disk": Nemesis.slow_disk,
    "full-disk": Nemesis.full_disk,
    "monitor-kill": Nemesis.monitor_kill,
    "stall": Nemesis.stall,
    "short-cut": Nemesis.short_cut,
    "short-pause": Nemesis.short_pause,
    "pause-all": Nemesis.pause_all,
    "frozen-kill": Nemesis.frozen_kill,
    "frozen-monitor-kill": Nemesis.frozen_monitor_kill,
}
"""All kinds of faults by name."""

PARTIAL: Final = ("one-way", "pair-cut", "one-channel", "loss")
LASTING: Final = (*PARTIAL, "slow-disk", "full-disk")
"""The kinds that always leave a quorum of nodes that reach each other and can write."""
NETWORK: Final = frozenset({"partition", *PARTIAL, "stall", "short-cut", "frozen-kill", "frozen-monitor-kill"})
SUSPENDING: Final = ("stall", "short-cut", "short-pause", "pause-all", "frozen-kill", "frozen-monitor-kill")
"""The kinds that aim at suspensions."""


class _Lane:
    """A sequence of faults that do not overlap."""

    def __init__(self, nemesis: Nemesis, kinds: Sequence[str]) -> None:
        self._nemesis = nemesis
        self._kinds = kinds
        self._deck: Iterator[str] = iter(())
        self._attempts: list[str] = []
        """The remaining attempts of the kind that was drawn last."""
        self._fault: Fault | None = None
        self._next_s = time.monotonic() + nemesis.length_s(REST_S)

    @property
    def active(self) -> bool:
        """Whether a fault is active."""
        return self._fault is not None

    def tick(self, now_s: float) -> None:
        """End or start a fault, if one is due."""
        if not self._kinds or now_s < self._next_s:
            return
        if self._fault is not None:
            self.heal()
        else:
            self._attempts = self._attempts or [self._draw()] * ATTEMPTS
            fault = self._nemesis.begin(self._attempts.pop())
            if fault is not None:
                self._attempts = []
            if fault is not None and fault.heal is not None:
                self._fault = fault
                self._next_s = time.monotonic() + (fault.length_s or self._nemesis.length_s(LENGTH_S))
                return
        self._next_s = time.monotonic() + self._nemesis.length_s(REST_S)

    def heal(self) -> None:
        """End the active fault, if there is one."""
        fault, self._fault = self._fault, None
        if fault is not None and fault.heal is not None:
            fault.heal()

    def _draw(self) -> str:
        kind = next(self._deck, None)
        if kind is None:
            self._deck = iter(self._nemesis.shuffled(self._kinds))
            kind = next(self._deck)
        return kind


def _named(nodes: Sequence[Node]) -> str:
    return ", ".join(sorted(node.name for node in nodes))
