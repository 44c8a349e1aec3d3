"""Quorum disk benchmark on two nodes. Run ``python -m benchmarks.quorum_disk [--disks file,iscsi,iscsi-sync] [--rounds
5]``.

It uses the default settings with a shared file (on-disk lease), an iSCSI disk from ``tgt`` (persistent reservations),
and an iSCSI disk whose target writes through to the host's disk. For each it measures:

* The latency of a synchronous 4096-byte write through the product's adapter, alternating with that of a committed log
  entry (``benchmarks.disk_log``), and the latency of an update for one client, on the disk's owner and on the other
  node.
* The client-visible outage when the group's node crashes or is disconnected from its peer, both when it owns the disk
  and when it does not. ``--rounds 0`` skips this.

Needs root. iSCSI is skipped if ``tgt`` is not installed.
"""

from __future__ import annotations

import argparse
import json
import random
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Final

from benchmarks.outage import SETTLED_ANSWERS, one_round
from benchmarks.support.machine import machine
from benchmarks.updates import measure as measure_updates
from clussvc.quorum.disk.layout import DISK_BYTES_MIN, PREVIOUS_BOOT_WRITE_MS
from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import REPOSITORY, Lab, Node, environment
from tests.lab.cluster import Cluster
from tests.lab.iscsi_target import IscsiTarget, iscsi_available

RESULTS: Final = Path(__file__).with_name("results")
ENTRIES: Final = 1_000
DISKS: Final = ("file", "iscsi", "iscsi-sync")
FAULTS: Final = ("crash", "cut")


def measure_disk_log(node: Node, place: str) -> dict[str, Any]:
    """Run benchmarks.disk_log on a node, against a scratch disk of the same kind."""
    args = (sys.executable, "-m", "benchmarks.disk_log", place, "--entries", str(ENTRIES))
    completed = subprocess.run(
        node.enter("env", f"PYTHONPATH={REPOSITORY}", *args),
        capture_output=True,
        text=True,
        check=False,
        env=environment(),
    )
    assert completed.returncode == 0, completed.stderr
    found: dict[str, Any] = json.loads(completed.stdout)
    return found


def measure(disk: str, rounds: int, chance: random.Random) -> dict[str, Any]:
    """Run all measurements for one kind of disk."""
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name,
        Lab(directory=Path(name), nodes=2) as lab,
    ):
        storage = None
        if disk != "file":
            storage = IscsiTarget(lab, size_bytes=2 * DISK_BYTES_MIN, synchronous=disk == "iscsi-sync")
        try:
            return _measure(lab, disk, storage, rounds, chance)
        finally:
            if storage is not None:
                storage.close()


def _measure(lab: Lab, disk: str, storage: IscsiTarget | None, rounds: int, rng: random.Random) -> dict[str, Any]:
    cluster = Cluster(lab)
    place = storage.url if storage else str(lab.directory / "quorum.disk")
    cluster.form("lan", quorum=place)
    owner = lab.named(str(cluster.coordinator(lab[1])))
    other = next(node for node in lab.nodes if node is not owner)
    found: dict[str, Any] = {
        "log": measure_disk_log(owner, storage.add_disk() if storage else str(lab.directory / "scratch.disk")),
        "updates_on_owner": measure_updates("clussvc", owner, str(owner.socket), 1, 10.0),
        "updates_on_other": measure_updates("clussvc", other, str(other.socket), 1, 10.0),
    }
    print(f"{disk}: {json.dumps(found)}", flush=True)
    cluster.create_web_group(failback=True)
    # Keep the group from reaching its failover threshold.
    cluster.command("group", GROUP, "/prop", "FailoverThreshold=1000")
    found["rounds"] = []
    for number in range(rounds):
        for fault in FAULTS:
            for owns in (True, False):
                cluster.reset()
                _give_disk(cluster, owns)
                probe = lab.probe(rate_hz=SETTLED_ANSWERS)
                row = one_round(cluster, probe, fault, rng)
                probe.stop()
                found["rounds"].append({"round": number + 1, "owns": owns, **row})
                print(f"{disk} round {number + 1} {fault} owns={owns}: {row['outage_s']:.3f} s", flush=True)
    return found


def _give_disk(cluster: Cluster, owns: bool) -> None:
    """Make NODE1, which runs the group, own the disk or not, by restarting the service of the unwanted owner."""
    first, second = cluster.lab.nodes
    wanted, unwanted = (first, second) if owns else (second, first)
    if str(cluster.coordinator(wanted)) == wanted.name:
        return
    unwanted.stop_service()
    unwanted.wait_service_exit()
    unwanted.start_service()
    cluster.wait_all_up()
    # A node that has just started delays its first write to the disk. Exclude that from the measurement.
    time.sleep(PREVIOUS_BOOT_WRITE_MS / 1000)
    if cluster.owner(on=first) is not first:
        cluster.command("group", GROUP, f"/moveto:{first.name}", "/wait:60")


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="quorum_disk", description="Measure two nodes with a quorum disk.")
    parser.add_argument("--disks", type=lambda text: text.split(","), default=list(DISKS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    disks = [disk for disk in arguments.disks if disk == "file" or iscsi_available()]
    rng = random.Random(arguments.seed)
    found = {"machine": machine(), "disks": {disk: measure(disk, arguments.rounds, rng) for disk in disks}}
    path = RESULTS / f"quorum-disk-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(found, indent=2) + "\n")
    for disk, results in found["disks"].items():
        for fault in FAULTS:
            for owns in (True, False) if results["rounds"] else ():
                mine = [one["outage_s"] for one in results["rounds"] if (one["fault"], one["owns"]) == (fault, owns)]
                what = f"{disk} {fault} {'of the owner' if owns else 'of the other node'}"
                print(f"{what}: {min(mine):.3f} / {statistics.median(mine):.3f} / {max(mine):.3f} s")
    print(f"Results saved to {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
