"""Outage after HAProxy is killed, compared with keepalived. Run ``python -m benchmarks.peers.checked_address``.

HAProxy runs on three lab machines. Each contender runs the same check script at the same interval and fall count,
without weights or failback. HAProxy is killed at a random time after a check, and all contenders get the same times.
The outage is the longest gap between the responses that a client gets, with a new connection every 5 ms. The takeover
is the part of it after the deciding check. Needs root, haproxy and keepalived.
"""

from __future__ import annotations

import argparse
import os
import random
import shutil
import signal
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.peers.contender import NETMASK_BITS, address_owner, processes_named
from benchmarks.support.failures import Failures
from cluster_cli.lab.lab import VIP, Lab, Node, eventually
from cluster_cli.lab.probe import longest_gap
from tests.lab.cluster import Cluster

INTERVAL_S: Final = 1
FALL: Final = 2
RATE_HZ: Final = 200
ROUND_S_MIN: Final = 8.0
"""Faster rounds would count as flapping."""

HAPROXY: Final = """frontend web
    mode http
    timeout client 5s
    bind :80
    http-request return status 200 content-type text/plain string {name} hdr connection close
    option httpclose
"""
CHECK: Final = """#!/bin/bash
: </dev/tcp/127.0.0.1/80
status=$?
echo "$status ${EPOCHREALTIME/,/.}" >>/run/attempts
exit $status
"""
KEEPALIVED: Final = """global_defs {{
    vrrp_version 3
    script_user root
}}
vrrp_script haproxy {{
    script /run/check
    interval {interval}
    fall {fall}
    rise 1
}}
vrrp_instance WEB {{
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 77
    priority {priority}
    advert_int {advert_s}
    virtual_ipaddress {{
        {address}
    }}
    track_script {{
        haproxy
    }}
}}
"""


def _write(node: Node, path: str, text: str) -> None:
    node.run("sh", "-c", 'printf %s "$1" >"$0"', path, text).check_returncode()


def _start_haproxy(node: Node) -> None:
    node.run("haproxy", "-D", "-n", "1000", "-f", "/run/haproxy.cfg").check_returncode()


def _attempts(node: Node) -> list[tuple[bool, float]]:
    """Return whether each check on a machine has passed, and its time on the monotonic clock."""
    lines = map(str.split, node.run("cat", "/run/attempts").stdout.splitlines())
    offset_s = time.monotonic() - time.time()
    return [(status == "0", float(at_s) + offset_s) for status, at_s in lines]


def _clussvc(lab: Lab) -> Callable[[], object]:
    cluster = Cluster(lab)
    cluster.form("lan")
    values = (
        "check=command",
        "target=/run/check",
        "user=root",
        f"interval={INTERVAL_S * 1000}",
        f"fall={FALL}",
        "rise=1",
    )
    cluster.command("group", "WEB", "/create", "/template:checked-address", f"address={VIP}/{NETMASK_BITS}", *values)
    cluster.command("group", "WEB", "/online", "/wait:60")
    return partial(cluster.command, "group", "WEB", "/clearfailures")


def _keepalived(advert_s: float, top_priority: int, lab: Lab) -> Callable[[], object]:
    for rank, node in enumerate(lab.nodes):
        values = {"interval": INTERVAL_S, "fall": FALL, "advert_s": advert_s, "priority": top_priority - rank}
        _write(node, "/run/keepalived.conf", KEEPALIVED.format(address=f"{VIP}/{NETMASK_BITS}", **values))
        node.run("keepalived", "--vrrp", "-f", "/run/keepalived.conf").check_returncode()
    return lambda: None


CONTENDERS: Final[dict[str, Callable[[Lab], Callable[[], object]]]] = {
    "clussvc, `lan`": _clussvc,
    "keepalived, `advert_int 1`, priorities 100 to 102": partial(_keepalived, 1, 102),
    "keepalived, `advert_int 0.1`, priorities 100 to 102": partial(_keepalived, 0.1, 102),
    "keepalived, `advert_int 0.1`, priorities 252 to 254": partial(_keepalived, 0.1, 254),
}
"""Each starts a contender, and returns a function that makes it forget the failures of earlier rounds."""


def _round(lab: Lab, phase: float) -> tuple[float, float]:
    """Kill HAProxy on the active machine, and return the outage and the takeover in seconds."""
    eventually(lambda: address_owner(lab), "one machine has the address")
    victim, probe = address_owner(lab), lab.probe(rate_hz=RATE_HZ)
    assert victim is not None
    probe.wait_answered(since_s=time.monotonic(), answers=RATE_HZ // 2)
    (pid,) = processes_named(victim, "haproxy")
    time.sleep((_attempts(victim)[-1][1] + phase * INTERVAL_S - time.monotonic()) % INTERVAL_S)
    killed_s = time.monotonic()
    os.kill(pid, signal.SIGKILL)
    time.sleep(FALL * INTERVAL_S + 1)  # Polling the client's file would take CPU time from the takeover.
    probe.wait_answered(since_s=killed_s, answers=RATE_HZ // 4)
    gap = longest_gap(probe.stop(), since_s=killed_s)
    assert gap is not None
    assert gap.after.node != victim.name
    decided_s = [at_s for passed, at_s in _attempts(victim) if not passed and at_s > killed_s][FALL - 1]
    _start_haproxy(victim)
    eventually(lambda: _attempts(victim)[-1][0], "the check passes again")
    return gap.length_s, gap.after.ended_s - decided_s


def measure(name: str, phases: Sequence[float]) -> str:
    """Run all rounds of a contender, and return its row of the table."""
    rounds = []
    with tempfile.TemporaryDirectory(prefix="lab-") as directory, Lab(directory=Path(directory), nodes=3) as lab:
        for node in lab.nodes:
            _write(node, "/run/haproxy.cfg", HAPROXY.format(name=node.name))
            _write(node, "/run/check", CHECK)
            node.run("chmod", "+x", "/run/check")
            _start_haproxy(node)
        forget_failures = CONTENDERS[name](lab)
        for phase in phases:
            next_s = time.monotonic() + ROUND_S_MIN
            rounds.append(_round(lab, phase))
            forget_failures()
            time.sleep(max(0, next_s - time.monotonic()))
    cells = (
        f"{statistics.median(each):.3f} ({min(each):.3f} to {max(each):.3f})" for each in zip(*rounds, strict=True)
    )
    return f"| {name} | {' | '.join(cells)} | {os.getloadavg()[0]:.1f} |"


def main() -> int:
    """Run the benchmark and print a Markdown table."""
    parser = argparse.ArgumentParser(description="Compare the outage after HAProxy is killed with keepalived's.")
    parser.add_argument("--rounds", type=int, default=12)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    if os.geteuid() or not all(map(shutil.which, ("haproxy", "keepalived"))):
        parser.error("this needs root, and the packages haproxy and keepalived")
    rng = random.Random(arguments.seed)
    # A kill during a check would count for one contender and not for another.
    phases = [rng.uniform(0.03, 0.97) for _ in range(arguments.rounds)]
    print("| Contender | Outage, s | Takeover, s | Load average |\n|---|---|---|---|")
    failures = Failures()
    for name in CONTENDERS:
        with failures.contained(name):
            print(measure(name, phases), flush=True)
    return failures.exit_code


if __name__ == "__main__":
    raise SystemExit(main())
