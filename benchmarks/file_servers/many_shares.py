"""Move of a file server with many shares, as a ratio to that of one with a single share.

Run ``python -m benchmarks.file_servers.many_shares`` as root. Both groups are in one lab cluster, and move in turn. A
*move* lasts from the start of ``cluster group move`` until it has returned and a client is connected to the last share
again. The *outage* is the time for which that client had no connection. The exit code is 1 if the move misses TARGET.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks.file_servers import waiting_client
from benchmarks.support.usage import usage_of
from cluster_cli.lab.lab import NETWORK, Lab, Node, environment
from tests.lab.cluster import Cluster

TARGET: Final = 2.0
ADDRESSES: Final = {"ONE": f"{NETWORK}.210", "MANY": f"{NETWORK}.211"}
WARM_UP_ROUNDS: Final = 1
SETTLE_S: Final = 1.0
"""The pause after a move, in which the nodes store its events. Its processor time counts for that move."""


def create(cluster: Cluster, group: str, shares: Sequence[str]) -> None:
    """Bring a file server with these guest shares online on NODE1."""
    node, disk = cluster.lab[1], cluster.lab.directory / f"{group}.img"
    node.run("mkfs.ext4", "-qF", str(disk), "64M").check_returncode()
    values = (f"address={ADDRESSES[group]}/24", f"disk={disk}")
    cluster.command("group", group, "/create", f"/node:{node.name}", "/template:file-server", *values)
    cluster.command("resource", f"{group} Share", "/delete")
    for name in shares:
        properties = (f"ShareName={name}", f"Path={name}", "Guest=1", "Security=Everyone,grant,C")
        cluster.command("resource", name, "/create", f"/group:{group}", "/type:File Share", "/priv", *properties)
        cluster.command("resource", name, f"/adddep:{group} Server")
    cluster.command("resource", f"{group} Disk", "/online", "/wait:180")
    node.run("install", "-d", *(f"/srv/{group}/{name}" for name in shares)).check_returncode()
    cluster.command("group", group, "/online", "/wait:180")


def _cpu_s(lab: Lab) -> dict[str, float]:
    usages = [usage_of(node).cpu_s for node in lab.nodes]
    return {f"CPU of {kind}s": sum(usage.get(kind, 0) for usage in usages) for kind in ("service", "monitor")}


def move(lab: Lab, group: str, shares: Sequence[str], target: Node) -> dict[str, float]:
    """Move the group under a connected client, and return the measurements in seconds."""
    argv = lab.enter_client(sys.executable, waiting_client.__file__, ADDRESSES[group], *shares)
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment()) as client:
        assert client.stdout is not None
        client.stdout.readline()
        before, begun_s = _cpu_s(lab), time.monotonic()
        lab[1].cluster("group", "move", group, target.name, "--timeout", "180", timeout_s=200).check_returncode()
        returned_s = time.monotonic()
        lost_s, served_s = map(float, client.stdout.readline().split())
    if client.returncode:
        raise SystemExit(f"{group} is online without all of its shares.")
    time.sleep(SETTLE_S)
    used = {kind: total_s - before[kind] for kind, total_s in _cpu_s(lab).items()}
    return {"move": max(returned_s, served_s) - begun_s, "outage": served_s - lost_s, **used}


def main() -> int:
    """Print the medians and their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shares", type=int, default=200)
    parser.add_argument("--rounds", type=int, default=6)
    arguments = parser.parse_args()
    if min(arguments.shares, arguments.rounds) < 1:
        parser.error("all numbers must be positive")
    groups = {"ONE": ["single"], "MANY": [f"share{number:04}" for number in range(arguments.shares)]}
    with tempfile.TemporaryDirectory(prefix="lab-") as name, Lab(directory=Path(name), nodes=2, own_files=True) as lab:
        lab.directory.chmod(0o755)
        cluster = Cluster(lab)
        cluster.form("vm")
        for group, shares in groups.items():
            create(cluster, group, shares)
        moves: dict[str, list[dict[str, float]]] = {group: [] for group in groups}
        for number in range(WARM_UP_ROUNDS + arguments.rounds):
            for group, shares in groups.items():
                moves[group].append(move(lab, group, shares, lab[2 - number % 2]))
    print(f"| | 1 share | {arguments.shares} shares | ratio |\n|---|---|---|---|")
    ratios = {}
    for key in moves["ONE"][0]:
        one_s, many_s = (statistics.median(row[key] for row in moves[group][WARM_UP_ROUNDS:]) for group in groups)
        ratios[key] = many_s / one_s
        print(f"| {key} | {one_s:.2f} s | {many_s:.2f} s | {ratios[key]:.1f} |")
    return int(ratios["move"] > TARGET)


if __name__ == "__main__":
    sys.exit(main())
