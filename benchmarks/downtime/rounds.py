"""One round: faults and a command that overlap, drawn from the seed."""

from __future__ import annotations

import contextlib
import random
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Executor
from dataclasses import dataclass
from typing import Final

from benchmarks.downtime.setting import RECOVERY_LIMIT_S, SQL, Setting
from cluster_cli.lab import hiccups
from cluster_cli.lab.lab import Node, Process, signal_all
from tests.lab.downtime import WEB, WEB_PROGRAM

FAULTS_PER_ROUND: Final = (2, 3)
COMMAND_SHARE: Final = 2 / 3
START_S: Final = (0.0, 3.0)
LENGTH_S: Final = (0.6, 4.0)
TICK_S: Final = 0.02

Fault = Callable[[Setting, Node], contextlib.AbstractContextManager[None]]


@contextlib.contextmanager
def _crash(setting: Setting, node: Node) -> Iterator[None]:
    setting.supervisor.crash(node)
    yield
    setting.supervisor.boot(node)


@contextlib.contextmanager
def _mute(_setting: Setting, node: Node) -> Iterator[None]:
    node.mute()
    yield
    node.heal()


@contextlib.contextmanager
def _break_readiness(setting: Setting, _node: Node) -> Iterator[None]:
    setting.broken_mark.touch()
    yield
    setting.broken_mark.unlink(missing_ok=True)


@contextlib.contextmanager
def _kill_service(setting: Setting, node: Node) -> Iterator[None]:
    setting.supervisor.kill_services([node])
    yield


def _killing(is_victim: Callable[[Node, Process], bool]) -> Fault:
    @contextlib.contextmanager
    def kill(_setting: Setting, node: Node) -> Iterator[None]:
        signal_all([process for process in node.processes() if is_victim(node, process)][:1], signal.SIGKILL)
        yield

    return kill


FAULTS: Final[Mapping[str, Fault]] = {
    "crash": _crash,
    "pause": lambda setting, node: hiccups.paused(setting.lab, [node]),
    "mute": _mute,
    "not-ready": _break_readiness,
    "kill-program": _killing(lambda _, process: str(WEB_PROGRAM) in process.argv),
    "kill-server": _killing(lambda _, process: process.argv[0].endswith("/postgres") and "-D" in process.argv),
    "kill-monitor": _killing(lambda node, process: process.pid in node.monitors()),
    "kill-service": _kill_service,
}
"""On a node that is not the primary, most of them cost the database a replica."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Injection:
    """A fault or a command, with its times in seconds from the start of the round."""

    kind: str
    node: Node
    start_s: float
    length_s: float = 0.0
    command: tuple[str, ...] = ()

    def __str__(self) -> str:
        what = " ".join(self.command) or f"{self.kind} {self.node.name} for {self.length_s:.1f} s"
        return f"{self.start_s:.1f} s: {what}"


def draw(setting: Setting, rng: random.Random) -> list[Injection]:
    """Return the injections of a round. A node gets at most one fault."""
    free = [*setting.lab.nodes]
    rng.shuffle(free)
    injections = []
    for kind in rng.sample(sorted(FAULTS), rng.randint(*FAULTS_PER_ROUND)):
        node = setting.owner(WEB) if kind in ("kill-program", "not-ready") else next(iter(free), None)
        start_s, length_s = rng.uniform(*START_S), rng.uniform(*LENGTH_S)
        if node is None or (kind != "not-ready" and node not in free):
            continue
        if kind != "not-ready":
            free.remove(node)
        injections.append(Injection(kind=kind, node=node, start_s=start_s, length_s=length_s))
    if rng.random() < COMMAND_SHARE:
        target, via = rng.choice(setting.lab.nodes), rng.choice(setting.lab.nodes)
        commands = [("group", "move", WEB, target.name), ("group", "move", SQL, target.name)]
        if len(setting.lab.nodes) > 2:  # A cluster with a witness refuses it.
            commands.append(("node", "restart", target.name))
        injections.append(
            Injection(kind="command", node=via, start_s=rng.uniform(*START_S), command=rng.choice(commands))
        )
    return sorted(injections, key=lambda injection: injection.start_s)


def run(setting: Setting, injections: list[Injection], background: Executor) -> None:
    """Inject and undo the faults. A command may fail, and the round lasts until it has ended."""
    began_s = time.monotonic()
    waiting = [*injections]
    commands = []
    active: dict[Injection, contextlib.ExitStack] = {}
    with contextlib.ExitStack() as undo_all:
        while waiting or active:
            elapsed_s = time.monotonic() - began_s
            if waiting and waiting[0].start_s <= elapsed_s:
                injection = waiting.pop(0)
                if injection.command:
                    commands.append(background.submit(_run_command, injection))
                else:
                    undo = active[injection] = undo_all.enter_context(contextlib.ExitStack())
                    undo.enter_context(FAULTS[injection.kind](setting, injection.node))
            for injection in [fault for fault in active if fault.start_s + fault.length_s <= elapsed_s]:
                active.pop(injection).close()
            setting.supervisor.tick()
            time.sleep(TICK_S)
    setting.supervisor.wait(lambda: all(command.done() for command in commands), RECOVERY_LIMIT_S)


def _run_command(injection: Injection) -> None:
    with contextlib.suppress(subprocess.TimeoutExpired):
        if injection.node.up:
            injection.node.cluster(*injection.command)
