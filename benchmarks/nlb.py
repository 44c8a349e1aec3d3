"""Load-balancing failover benchmark: what clients see when a host fails. Run ``python -m benchmarks.nlb [--profile
lan]``.

Four lab machines are hosts, and a client machine is on the same bridge. Clients send requests continuously, each from
its own address, and the fault is injected after one or two seconds. Two kinds of client run at the same time:

* *Impatient* clients retry after 100 ms. For those of the failed host, the outage is the longest gap between two
  responses that ends after the fault, from whichever host.
* *Patient* clients wait up to a second. TCP retransmits a lost packet after at least 200 ms (a SYN after a second).
  Among the clients of the other hosts, an attempt without a response therefore counts as *lost*. One that took 200 ms
  or more counts as *late*: either a packet was lost or the machine was busy.

| fault | what happens |
|---|---|
| crash | the machine's switch port goes down, then every process on it is killed |
| process | only the host process is killed (SIGKILL); its monitor restarts it |
| stop | ``nlb stop`` on that host |

``--profile fast`` uses the timing profile ``fast`` and a heartbeat interval of 25 ms instead of 100 ms. Needs root, or
``unshare --user --map-root-user``.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from benchmarks.support.machine import machine
from cluster_cli.lab.lab import Lab, eventually
from tests.lab.cluster import Cluster
from tests.lab.nlb_farm import VIP, Farm, open_farm

RESULTS: Final = Path(__file__).with_name("results")
IMPATIENT, PATIENT = 16, 16
"""More clients can overload the servers on a small machine, which then answer only abandoned requests."""
ROUND_S: Final = 5.0
FAULT_AFTER_S: Final = 1.5
PROFILES: Final = ("fast", "lan", "loopback")

Attempt = tuple[int, float, float, str | None]


def crash(farm: Farm, victim: int) -> None:
    farm.lab[victim].crash()


def process(farm: Farm, victim: int) -> None:
    os.kill(farm.host_process(farm.lab[victim]), signal.SIGKILL)


def stop(farm: Farm, victim: int) -> None:
    farm.nlb("stop", f"{VIP}:NODE{victim}")


FAULTS: Final[dict[str, Callable[[Farm, int], None]]] = {fault.__name__: fault for fault in (crash, process, stop)}


def repair(farm: Farm, fault: str) -> None:
    """Undo the fault."""
    if fault == "crash":
        farm.restart(farm.lab[3])
    elif fault == "stop":
        farm.nlb("start", f"{VIP}:NODE3")
    farm.wait_converged("NODE1", "NODE2", "NODE3", "NODE4")


def one_round(farm: Farm, fault: str, chance: random.Random, victim: int = 3) -> dict[str, Any]:
    """Inject one fault and return the results. Times are in seconds."""
    seen: dict[str, list[Attempt]] = {}

    def run_clients(kind: str, count: int, first: int, limit_ms: int) -> None:
        seen[kind] = [tuple(one) for one in farm.clients("steady", count, ROUND_S, limit_ms, first)]

    threads = [
        threading.Thread(target=run_clients, args=("impatient", IMPATIENT, 0, 100)),
        threading.Thread(target=run_clients, args=("patient", PATIENT, 100, 1000)),
    ]
    for thread in threads:
        thread.start()
    time.sleep(FAULT_AFTER_S + chance.uniform(0, 0.5))
    fault_s = time.monotonic()
    FAULTS[fault](farm, victim)
    host = farm.lab[victim].name
    done_s = time.monotonic()
    for thread in threads:
        thread.join()
    outages = [
        outage
        for outage in (_outage(seen["impatient"], client, fault_s, host) for client in range(IMPATIENT))
        if outage
    ]
    unaffected, lost, late = _losses(seen["patient"], fault_s, host)
    return {
        "fault": fault,
        "command_s": round(done_s - fault_s, 3),
        "clients_of_the_host": len(outages),
        "outage_max_s": round(max(outages), 3),
        "outage_median_s": round(statistics.median(outages), 3),
        "unaffected_clients": unaffected,
        "unaffected_attempts_lost": lost,
        "unaffected_attempts_late": late,
        "load": os.getloadavg()[0],
    }


def _outage(attempts: list[Attempt], client: int, fault_s: float, host: str) -> float | None:
    """Return the outage of a client of that host, or None if the client belonged to another host."""
    answered = [
        (start_s + took_s, answer.strip())
        for number, start_s, took_s, answer in attempts
        if number == client and answer
    ]
    before = [name for end_s, name in answered if end_s < fault_s]
    if before[-1:] != [host]:
        return None
    ends = [end_s for end_s, _ in answered]
    assert ends[-1] >= fault_s, f"client {client} got no answer after the fault; a busy machine also causes that"
    return max(later - earlier for earlier, later in pairwise(ends) if later >= fault_s)


def _losses(attempts: list[Attempt], fault_s: float, host: str) -> tuple[int, int, int]:
    """Return the number of patient clients of the other hosts, and how many of their attempts were lost and late."""
    clients = {number for number, *_ in attempts}
    served = {
        number: next(
            (
                (answer or "").strip()
                for n, start_s, took_s, answer in reversed(attempts)
                if n == number and start_s + took_s < fault_s
            ),
            "",
        )
        for number in clients
    }
    others = {number for number, name in served.items() if name and name != host}
    mine = [(answer, took_s) for number, _, took_s, answer in attempts if number in others]
    lost = sum(answer is None for answer, _ in mine)
    return len(others), lost, sum(answer is not None and took_s >= 0.2 for answer, took_s in mine)


def measure(arguments: argparse.Namespace) -> list[dict[str, Any]]:
    """Run all rounds, alternating between the faults."""
    rounds = []
    rng = random.Random(arguments.seed)
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as directory,
        Lab(directory=Path(directory), nodes=4) as lab,
    ):
        farm = open_farm(Cluster(lab), arguments.profile, ("NODE1", "NODE2", "NODE3", "NODE4"), affinity="Single")
        farm.wait_converged("NODE1", "NODE2", "NODE3", "NODE4")
        for number in range(arguments.rounds):
            for fault in arguments.faults:
                row = one_round(farm, fault, rng)
                repair(farm, fault)
                eventually(lambda: None not in farm.answers(100), "all clients get a response")
                rounds.append({"round": number + 1, **row})
                print(json.dumps(rounds[-1]), flush=True)
    return rounds


def table(rounds: list[dict[str, Any]], faults: list[str]) -> str:
    """Return a Markdown table with one row per fault."""
    lines = [
        "| fault | rounds | clients of the host | outage, median s | outage, max s | others' lost | others' late |",
        "|---|---|---|---|---|---|---|",
    ]
    for fault in faults:
        mine = [one for one in rounds if one["fault"] == fault]
        lines.append(
            f"| {fault} | {len(mine)} | {sum(one['clients_of_the_host'] for one in mine)}"
            f" | {statistics.median(one['outage_median_s'] for one in mine):.3f}"
            f" | {max(one['outage_max_s'] for one in mine):.3f}"
            f" | {sum(one['unaffected_attempts_lost'] for one in mine)}"
            f" | {sum(one['unaffected_attempts_late'] for one in mine)} |"
        )
    return "\n".join(lines)


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(
        prog="nlb", description="Measure what clients see when a load-balancing host fails."
    )
    parser.add_argument("--profile", choices=PROFILES, default="lan")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--faults", type=lambda text: text.split(","), default=list(FAULTS))
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    if unknown := [fault for fault in arguments.faults if fault not in FAULTS]:
        parser.error(f"unknown fault {', '.join(unknown)}; there are {', '.join(FAULTS)}")
    rounds = measure(arguments)
    print(f"\nprofile {arguments.profile}\n\n{table(rounds, arguments.faults)}")
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"nlb-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.write_text(json.dumps({"profile": arguments.profile, "machine": machine(), "rounds": rounds}, indent=2) + "\n")
    print(f"\nResults saved to {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
