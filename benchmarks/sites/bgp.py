"""Outage after a crash for a client behind a BGP router, and for one on the nodes' segment.

Run ``python -m benchmarks.sites.bgp``. Three nodes share a subnet and run a web server with two addresses. One is in
that subnet and is announced by gratuitous ARP. The other is a host prefix from the template ``bgp``, with its default
BFD timers. Both clients open a new connection every 5 ms and see the same crashes. Needs root and the package bird2.
"""

from __future__ import annotations

import argparse
import os
import random
import shutil
import statistics
import tempfile
import time
from pathlib import Path
from typing import Final

from cluster_cli.lab.cluster import GROUP, WEB_SERVER
from cluster_cli.lab.lab import Holder, eventually
from cluster_cli.lab.probe import longest_gap
from cluster_cli.lab.routed import RoutedLab
from tests.lab.bgp_router import BgpRouter
from tests.lab.cluster import Cluster

ROUTED: Final = "192.0.2.50"
ON_SEGMENT: Final = "10.77.1.200"
RATE_HZ: Final = 200
LATER_S_MAX: Final = 0.3
"""The target: how much later the client behind the router may be served again."""


def _create_group(cluster: Cluster, router: BgpRouter) -> None:
    for words in (
        ("group", GROUP, "/create", "/template:bgp", f"address={ROUTED}/32", *router.template_values),
        ("res", "Segment IP", "/create", f"/group:{GROUP}", "/type:IP Address"),
        ("res", "Segment IP", "/priv", f"Address={ON_SEGMENT}", "SubnetMask=24"),
        ("res", "Server", "/create", f"/group:{GROUP}", "/type:Generic Script"),
        ("res", "Server", "/priv", f"ScriptFilepath={WEB_SERVER}", "Port=80:dword"),
        ("res", "Server", "/adddep:Segment IP"),
        ("res", "Server", f"/adddep:{GROUP} IP"),
        ("group", GROUP, "/online", "/wait:60"),
    ):
        cluster.command(*words)


def _wait_settled(cluster: Cluster) -> None:
    cluster.wait_all_up()

    def sessions() -> list[str]:
        return [each["state"] for each in cluster.query("res", "BGP Session", on=cluster.lab[1])[0]["instances"]]

    eventually(lambda: sessions() == ["Online"] * len(cluster.lab.nodes), "every node has a session", timeout_s=120)
    cluster.command("group", GROUP, "/clearfailures")


def _round(cluster: Cluster, neighbour: Holder, pause_s: float) -> tuple[float, float, float]:
    """Crash the owner. Return both outages, and how much later the client behind the router was served again."""
    lab = cluster.lab
    _wait_settled(cluster)
    victim = cluster.owner(on=lab[1])
    probes = [
        lab.probe(address=ON_SEGMENT, rate_hz=RATE_HZ, machine=neighbour),
        lab.probe(address=ROUTED, rate_hz=RATE_HZ),
    ]
    for probe in probes:
        probe.wait_answered(since_s=time.monotonic(), answers=RATE_HZ // 2)
    time.sleep(pause_s)
    crashed_s = time.monotonic()
    victim.crash()
    time.sleep(2)  # Polling the clients' files would take CPU time from the failover.
    for probe in probes:
        probe.wait_answered(since_s=crashed_s, answers=RATE_HZ // 4)
    near, far = (longest_gap(probe.stop(), since_s=crashed_s) for probe in probes)
    assert near is not None
    assert far is not None
    assert victim.name not in (near.after.node, far.after.node)
    victim.boot()
    victim.start_service()
    return near.length_s, far.length_s, far.after.ended_s - near.after.ended_s


def main() -> int:
    """Print a Markdown table. Return 1 if a round missed the target."""
    parser = argparse.ArgumentParser(description="Compare the outage behind a BGP router with that on the segment.")
    parser.add_argument("--rounds", type=int, default=12)
    parser.add_argument("--profile", default="lan", help="the timing profile (default: %(default)s)")
    arguments = parser.parse_args()
    if os.geteuid() or not shutil.which("bird"):
        parser.error("this needs root and the package bird2")
    with tempfile.TemporaryDirectory(prefix="lab-") as name, RoutedLab(directory=Path(name), sites=(3,)) as lab:
        cluster, neighbour = Cluster(lab), lab.add_host("neighbour", "10.77.1.100")
        cluster.form(arguments.profile)
        _create_group(cluster, BgpRouter(lab))
        rounds = [_round(cluster, neighbour, random.random()) for _ in range(arguments.rounds)]
    print("| After a crash | n | min s | median s | max s |\n|---|---|---|---|---|")
    titles = ("Outage on the same segment", "Outage behind the BGP router", "Served later behind the router by")
    for title, values in zip(titles, zip(*rounds, strict=True), strict=True):
        print(f"| {title} | {len(values)} | {min(values):.3f} | {statistics.median(values):.3f} | {max(values):.3f} |")
    missed = sum(later_s > LATER_S_MAX for *_, later_s in rounds)
    print(f"\nProfile {arguments.profile}, load average {os.getloadavg()[0]:.1f}.", end=" ")
    print(f"{missed} of {len(rounds)} rounds were more than {LATER_S_MAX} s later.")
    return int(missed > 0)


if __name__ == "__main__":
    raise SystemExit(main())
