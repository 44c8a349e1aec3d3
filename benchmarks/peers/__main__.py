"""Failover time compared with Pacemaker and keepalived. Run ``python -m benchmarks.peers``.

Each contender keeps one address and one web server available on three lab machines, or on two if a disk or a third
machine is the tie-breaker. The contenders run one after another with the same faults and the same client. The client
opens a new connection every 5 ms, which succeeds if the response arrives within 250 ms. The outage is the longest gap
between two responses that ends after the fault. A random delay precedes each fault, so that faults hit periodic timers
at any phase.

| fault | what happens |
|---|---|
| crash | the active machine's switch port goes down, then every process on it is killed |
| leader | the same for the Raft leader, which is first made the active machine |
| cut | the active machine's switch port goes down; it sees its link go down |
| mute | the switch drops all traffic from and to the active machine, whose link stays up; it is healed later |
| server | the web server's process is killed |
| daemon | the cluster service's process is killed, but not its resources |
| move | a planned move to another machine |

Contenders that are not installed are skipped (Debian: pacemaker, corosync, resource-agents, pacemaker-cli-utils,
keepalived). Needs root.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import shutil
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

from benchmarks.peers.clussvc import CheckedAddress, Clussvc, NewCluster
from benchmarks.peers.contender import Contender, server_of
from benchmarks.peers.keepalived import Keepalived
from benchmarks.peers.pacemaker import Pacemaker
from benchmarks.support.failures import Failures
from benchmarks.support.machine import machine
from cluster_cli.lab.lab import Lab, Node, Probe, eventually
from cluster_cli.lab.probe import longest_gap
from tests.releases.released import released

RESULTS: Final = Path(__file__).parent.parent / "results"
RATE_HZ: Final = 200
SETTLED_ANSWERS: Final = RATE_HZ
SETTLE_TIMEOUT_S: Final = 180.0
RETURN_S: Final = 3.0
"""How long to watch for another gap after the recovery."""

FAULTS: Final = ("crash", "leader", "cut", "mute", "server", "daemon", "move")

CONTENDERS: Final[dict[str, tuple[str, Callable[[Lab], Contender]]]] = {
    "clussvc-auto": ("", lambda lab: Clussvc(lab, "auto")),
    "clussvc-new": ("", NewCluster),
    "clussvc-lan": ("", lambda lab: Clussvc(lab, "lan")),
    "clussvc-lan-program": ("", lambda lab: Clussvc(lab, "lan", program=True)),
    "clussvc-checked-address": ("", CheckedAddress),
    "clussvc-fast": ("", lambda lab: Clussvc(lab, "fast")),
    "clussvc-fast-address": ("", lambda lab: Clussvc(lab, "fast", alone=True)),
    "pacemaker-default": ("pacemakerd", lambda lab: Pacemaker(lab, None, "1s")),
    "pacemaker-tuned": ("pacemakerd", lambda lab: Pacemaker(lab, 300, "200ms")),
    "clussvc-disk": ("tgtd", lambda lab: Clussvc(lab, "lan", disk=True)),
    "clussvc-witness": ("", lambda lab: Clussvc(lab, "auto", witness=True)),
    "pacemaker-qdevice": ("corosync-qdevice", lambda lab: Pacemaker(lab, None, "1s", qdevice=True)),
    "pacemaker-qdevice-tuned": ("corosync-qdevice", lambda lab: Pacemaker(lab, 300, "200ms", qdevice=True)),
    "keepalived-1": ("keepalived", lambda lab: Keepalived(lab, "1")),
    "keepalived-0.1": ("keepalived", lambda lab: Keepalived(lab, "0.1")),
}
"""For each contender, the program that must be installed and a factory."""

TWO_NODES: Final = frozenset({"clussvc-disk", "clussvc-witness", "pacemaker-qdevice", "pacemaker-qdevice-tuned"})
"""Contenders that run on two machines, with a third that is only the tie-breaker. The others run on three."""

PACKAGES: Final = {
    "tgtd": "tgt libiscsi7",
    "corosync-qdevice": "pacemaker corosync corosync-qdevice corosync-qnetd resource-agents pacemaker-cli-utils",
    "pacemakerd": "pacemaker corosync resource-agents pacemaker-cli-utils",
    "keepalived": "keepalived",
}


class Round:
    """One fault and the recovery from it."""

    def __init__(self, lab: Lab, contender: Contender, fault: str, rng: random.Random, return_s: float) -> None:
        self._lab = lab
        self._contender = contender
        self._fault = fault
        self._chance = rng
        self._return_s = return_s

    def run(self) -> dict[str, Any]:
        """Run the round and return its results. Times are in seconds."""
        contender = self._contender
        self._ready()
        victim = self._victim()
        if isinstance(contender, Clussvc):
            contender.await_lease()
        # A new probe for each round keeps its file short, which is reread at every poll.
        probe = self._lab.probe(rate_hz=RATE_HZ)
        probe.wait_answered(since_s=time.monotonic(), answers=SETTLED_ANSWERS, timeout_s=SETTLE_TIMEOUT_S)
        lease_ms = contender.lease_ms() if isinstance(contender, Clussvc) else 0
        time.sleep(self._chance.uniform(0, contender.phase_s))
        fault_s = time.monotonic()
        self._inject(victim)
        if self._fault == "move":
            # A move that is slow to start must not be mistaken for one without a gap.
            eventually(
                lambda: contender.active() not in (None, victim), "the group has moved", timeout_s=SETTLE_TIMEOUT_S
            )
        probe.wait_answered(since_s=max(fault_s + 0.02, time.monotonic() - 1), answers=SETTLED_ANSWERS)
        over_s = time.monotonic()
        gap = longest_gap(probe.attempts(), since_s=fault_s, until_s=over_s)
        assert gap is not None
        time.sleep(max(0.0, fault_s + contender.hold_s - time.monotonic()) if self._fault in ("cut", "mute") else 0)
        return_s = self._recover(victim, probe)
        probe.stop()
        return {
            "fault": self._fault,
            "outage_s": round(gap.length_s, 4),
            "from": gap.before.node,
            "to": gap.after.node,
            "gap_on_return_s": round(return_s, 4),
            "lease_ms": lease_ms,
        }

    def _ready(self) -> None:
        eventually(self._contender.ready, f"{self._contender.name} is ready", timeout_s=SETTLE_TIMEOUT_S)

    def _victim(self) -> Node:
        contender = self._contender
        victim = contender.active()
        assert victim is not None
        if self._fault == "leader":
            assert isinstance(contender, Clussvc)
            leader = contender.leader()
            assert leader is not None
            if leader is not victim:
                contender.move(victim, leader)
                self._ready()
            return leader
        return victim

    def _inject(self, victim: Node) -> None:
        match self._fault:
            case "crash" | "leader":
                victim.crash()
            case "cut":
                victim.cut()
            case "mute":
                victim.mute()
            case "server":
                pid = server_of(victim)
                assert pid is not None, f"the web server does not run on {victim.name}"
                os.kill(pid, signal.SIGKILL)
            case "daemon":
                assert isinstance(self._contender, Clussvc)
                self._contender.kill_daemon(victim)
            case "move":
                others = [node for node in self._lab.nodes if node is not victim]
                self._contender.move(victim, self._chance.choice(others))

    def _recover(self, victim: Node, probe: Probe) -> float:
        """Undo the fault, and return the longest gap during the recovery."""
        back_s = time.monotonic()
        match self._fault:
            case "crash" | "leader":
                victim.boot()
                self._contender.restart(victim)
            case "cut" | "mute":
                victim.heal()
        self._contender.after(victim)
        self._ready()
        time.sleep(self._return_s)
        probe.wait_answered(since_s=time.monotonic(), answers=SETTLED_ANSWERS, timeout_s=SETTLE_TIMEOUT_S)
        gap = longest_gap(probe.attempts(), since_s=back_s)
        assert gap is not None
        return gap.length_s


def measure(
    tag: str, faults: list[str], rounds: int, seed: int, return_s: float = RETURN_S, commit: str = ""
) -> Iterator[dict[str, Any]]:
    """Run all rounds of one contender, alternating between the faults. ``commit`` selects a release of clussvc."""
    _, make = CONTENDERS[tag]
    rng = random.Random(seed)
    nodes = 2 if tag in TWO_NODES else 3
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name,
        Lab(directory=Path(name), nodes=nodes) as lab,
        contextlib.ExitStack() as ends,
    ):
        for node in lab.nodes:
            node.release = released(commit) if commit else None
        contender = make(lab)
        ends.callback(contender.end)
        contender.begin()
        for number in range(1, rounds + 1):
            for fault in faults:
                if fault not in contender.faults:
                    continue
                row = Round(lab, contender, fault, rng, return_s).run()
                print(
                    f"{contender.name:<40} {fault:<7} {row['outage_s']:8.3f} s  {row['from']} -> {row['to']}"
                    f"   on return {row['gap_on_return_s']:.3f} s",
                    flush=True,
                )
                yield {"contender": contender.name, "version": contender.version(), "round": number, **row}


def table(rounds: list[dict[str, Any]]) -> str:
    """Return a Markdown table with one row per contender and fault."""
    lines = [
        "| contender | fault | n | min s | median s | max s | on return, max s |",
        "|---|---|---|---|---|---|---|",
    ]
    for name in dict.fromkeys(one["contender"] for one in rounds):
        for fault in FAULTS:
            mine = [one for one in rounds if one["contender"] == name and one["fault"] == fault]
            if mine:
                outages = [one["outage_s"] for one in mine]
                lines.append(
                    f"| {name} | {fault} | {len(mine)} | {min(outages):.3f} | {statistics.median(outages):.3f}"
                    f" | {max(outages):.3f} | {max(one['gap_on_return_s'] for one in mine):.3f} |"
                )
    return "\n".join(lines)


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="peers", description="Compare outages with other cluster managers.")
    parser.add_argument("--contenders", type=lambda text: text.split(","), default=list(CONTENDERS))
    parser.add_argument("--faults", type=lambda text: text.split(","), default=list(FAULTS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--output", type=Path)
    arguments = parser.parse_args()
    for given, known in ((arguments.contenders, CONTENDERS), (arguments.faults, FAULTS)):
        if unknown := [one for one in given if one not in known]:
            parser.error(f"unknown: {', '.join(unknown)}; there are {', '.join(known)}")
    path = arguments.output or RESULTS / f"peers-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    rounds: list[dict[str, Any]] = []
    failures = Failures()
    for tag in arguments.contenders:
        program, _ = CONTENDERS[tag]
        if program and shutil.which(program) is None:
            print(f"{tag}: skipped, since {program} is not installed (Debian: {PACKAGES[program]})", flush=True)
            continue
        with failures.contained(tag):
            rounds += measure(tag, arguments.faults, arguments.rounds, arguments.seed)
        path.write_text(json.dumps({"machine": machine(), "rounds": rounds}, indent=2) + "\n")
    print(f"\n{table(rounds)}\n\nResults saved to {path}")
    return failures.exit_code


if __name__ == "__main__":
    sys.exit(main())
