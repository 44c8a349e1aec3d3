"""Nemesis (fault injector): chooses from the seed which faults hit the machines, when, and for how long.

Two lanes run concurrently, one for network faults and one for all others, so a service may be killed while its machine
is isolated. Within a lane, faults follow each other with pauses in between. Kinds are drawn from a shuffled deck, so
each occurs once before any repeats. Periodically both lanes pause until the cluster has recovered, which it must do
within a stated time. The nemesis undoes every fault, but leaves restarting services to the supervisor, which stands in
for systemd.
"""

from __future__ import annotations

import os
import random
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from cluster_cli.lab.lab import Node
from tests.torture.machines import Supervisor
from tests.torture.overlaps import Pause

LENGTH_S: Final = (1.0, 8.0)
"""The range of durations of a lasting fault."""
REST_S: Final = (2.0, 8.0)
"""The range of pauses between two faults of a lane."""
RECOVERY_EVERY_S: Final = (20.0, 45.0)
"""The range of intervals at which faults pause until the cluster has recovered."""
RECOVERY_LIMIT_S: Final = 90.0
"""The timeout for recovery, sized for a busy machine. Recovery normally takes a few seconds."""

Heal = Callable[[], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """An injected fault."""

    kind: str
    what: str
    heal: Heal | None = None
    """The function that ends the fault, or None if it is instantaneous."""


class Nemesis:
    """The scheduler of faults. Call ``tick`` frequently."""

    def __init__(
        self,
        supervisor: Supervisor,
        *,
        kinds: Sequence[str],
        rng: random.Random,
        recovered: Callable[[], str],
        log: Callable[[str], None],
    ) -> None:
        """``recovered`` returns what is still missing, or an empty string if the cluster has recovered."""
        assert set(kinds) <= set(KINDS), kinds
        self.counts: Counter[str] = Counter()
        self.pauses: list[Pause] = []
        self.recoveries_s: list[float] = []
        self.stuck: list[str] = []
        self._supervisor = supervisor
        self._rng = rng
        self._recovered = recovered
        self._log = log
        self._lanes = [
            _Lane(self, [kind for kind in kinds if kind in NETWORK]),
            _Lane(self, [kind for kind in kinds if kind not in NETWORK]),
        ]
        self._recover_at_s = time.monotonic() + rng.uniform(*RECOVERY_EVERY_S)
        self._recovering_since_s: float | None = None

    def tick(self) -> None:
        """Start or end the faults that are due."""
        now_s = time.monotonic()
        if now_s >= self._recover_at_s:
            self._wait_for_recovery(now_s)
            return
        for lane in self._lanes:
            lane.tick(now_s)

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
        taken_s = now_s - self._recovering_since_s
        if missing and taken_s <= RECOVERY_LIMIT_S:
            return
        if missing:
            self.stuck.append(f"not recovered {taken_s:.0f} s after the last fault: {missing}")
            self._log(self.stuck[-1])
        else:
            self.recoveries_s.append(taken_s)
        self._recovering_since_s = None
        self._recover_at_s = now_s + self._rng.uniform(*RECOVERY_EVERY_S)

    def stop(self) -> None:
        """End all active faults."""
        for lane in self._lanes:
            lane.heal()

    # --- methods for the lanes ----------------------------------------------------------------------------------------

    def begin(self, kind: str) -> Fault | None:
        """Inject a fault now. Return None if there is no target for it."""
        fault = KINDS[kind](self)
        if fault is not None:
            self.counts[kind] += 1
            self._log(f"{kind}: {fault.what}")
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
        return Fault(kind="crash", what=f"power failure of {node.name}", heal=node.boot)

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
        if node is None:
            return None
        from_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
        node.freeze()

        def thaw() -> None:
            node.thaw()
            to_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
            self.pauses.append(Pause(node=node.name, from_ns=from_ns, to_ns=to_ns))

        return Fault(kind="pause", what=f"{node.name} is paused", heal=thaw)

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

    # --- the network ------------------------------------------------------------------------------------------------

    def partition(self) -> Fault | None:
        nodes = self._supervisor.lab.nodes
        side = self._rng.sample(nodes, self._rng.randint(1, len(nodes) - 1))
        rest = [node for node in nodes if node not in side]
        pairs = [(one, other) for one in side for other in rest]
        both = pairs + [(other, one) for one, other in pairs]
        return self._block("partition", both, f"{_named(side)} | {_named(rest)}")

    def one_way(self) -> Fault | None:
        node = self._rng.choice(self._supervisor.lab.nodes)
        others = [other for other in self._supervisor.lab.nodes if other is not node]
        some = self._rng.sample(others, self._rng.randint(1, len(others)))
        if self._rng.random() < 0.5:
            pairs, what = [(node, other) for other in some], f"packets from {node.name} to {_named(some)} are lost"
        else:
            pairs, what = [(other, node) for other in some], f"packets from {_named(some)} to {node.name} are lost"
        return self._block("one-way", pairs, what)

    def _block(self, kind: str, pairs: Sequence[tuple[Node, Node]], what: str) -> Fault | None:
        lost = [(sender, receiver) for sender, receiver in pairs if sender.up]
        for sender, receiver in lost:
            self._supervisor.block(sender, receiver)

        def heal() -> None:
            for sender, receiver in lost:
                self._supervisor.unblock(sender, receiver)

        return Fault(kind=kind, what=what, heal=heal) if lost else None


KINDS: Final[Mapping[str, Callable[[Nemesis], Fault | None]]] = {
    "kill": Nemesis.kill,
    "kill-some": Nemesis.kill_some,
    "kill-all": Nemesis.kill_all,
    "crash": Nemesis.crash,
    "stop": Nemesis.stop_service,
    "pause": Nemesis.pause,
    "partition": Nemesis.partition,
    "one-way": Nemesis.one_way,
    "full-disk": Nemesis.full_disk,
    "monitor-kill": Nemesis.monitor_kill,
}
"""All kinds of faults by name."""

NETWORK: Final = frozenset({"partition", "one-way"})


class _Lane:
    """A sequence of faults that do not overlap."""

    def __init__(self, nemesis: Nemesis, kinds: Sequence[str]) -> None:
        self._nemesis = nemesis
        self._kinds = kinds
        self._deck: Iterator[str] = iter(())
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
            fault = self._nemesis.begin(self._draw())
            if fault is not None and fault.heal is not None:
                self._fault = fault
                self._next_s = time.monotonic() + self._nemesis.length_s(LENGTH_S)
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
