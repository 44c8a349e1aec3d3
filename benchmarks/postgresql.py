"""PostgreSQL failover on a shared disk. Run ``python -m benchmarks.postgresql [--rounds 20]``.

Each contender gets three lab machines and the same address, disk (ext4 on a loop device) and database, which is passed
from one contender to the next. ``pgbench`` loads it with four clients. Another client commits a hundred numbers a
second and records which were acknowledged. The owner is unplugged and all its processes are killed, at a random phase
of all timers. The outage is the longest gap between two acknowledgements. Afterwards the database must contain every
acknowledged number and at least as many transactions as pgbench counted.

Pacemaker uses its stock resource agents (Filesystem, IPaddr2, pgsql), without fencing because the machines have no
fence device. Needs root and the Debian packages postgresql, pacemaker, corosync, resource-agents, kmod and
pacemaker-cli-utils. Contenders that are not installed are skipped.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

from benchmarks.peers.contender import NETMASK_BITS
from benchmarks.peers.pacemaker import Pacemaker
from benchmarks.support.failures import Failures
from benchmarks.support.machine import machine
from cluster_cli.lab.lab import VIP, Lab, Node, eventually
from tests.lab.cluster import Cluster
from tests.lab.commit_client import PROGRAMS, CommitClient, PgbenchLoad, allow_client, run_query

RESULTS: Final = Path(__file__).with_name("results")
MOUNT: Final = "/run/SQL"
DATA: Final = f"{MOUNT}/data"
DISK_BYTES: Final = 2 << 30
SCALE: Final = 10
"""pgbench scale factor: a million accounts, 150 MB."""
SETTLE_TIMEOUT_S: Final = 180.0
PHASE_S: Final = 2.0
NUMBERS_PER_ROUND: Final = 1_000_000
AS_POSTGRES: Final = ("setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups", "--")


class OurService:
    """clussvc with the group from the postgresql template."""

    def __init__(self, lab: Lab, profile: str, disk: str) -> None:
        self.name = f"clussvc {profile}"
        self._lab, self._profile, self._disk = lab, profile, disk
        self._cluster = Cluster(lab)

    def begin(self) -> None:
        """Form the cluster and bring the database online."""
        self._cluster.form(self._profile)
        values = (
            f"address={VIP}/{NETMASK_BITS}",
            f"disk={self._disk}",
            f"mount={MOUNT}",
            "new=0",
            "fencing_required=0",
        )
        self._cluster.command("group", "SQL", "/create", "/template:postgresql", *values, "log=/run/sql-log/server.log")
        self._cluster.command("group", "SQL", "/online:NODE1", "/wait:60")

    def ready(self) -> bool:
        """Return whether every node reports that it is an active member, and the group is online."""
        return (
            all(node.up and self._cluster.is_active_member(node) for node in self._lab.nodes)
            and self.active() is not None
        )

    def active(self) -> Node | None:
        """Return the owner of the group if it is online."""
        for node in self._lab.nodes:
            if node.up and self._cluster.is_active_member(node):
                group = self._cluster.group("SQL", on=node)
                return self._lab.named(group.node) if group is not None and group.state == "Online" else None
        return None

    def restart(self, node: Node) -> None:
        """Start the service of a machine that was booted."""
        node.start_service()

    def after(self, node: Node) -> None:
        """Clear the failure counts."""
        self._cluster.command("group", "SQL", "/clearfailures", on=node)

    def end(self) -> None:
        """Stop the group, to release the disk."""
        owner = self.active()
        if owner is not None:
            self._cluster.command("group", "SQL", "/offline", "/wait:60", on=owner)


class WithPacemaker(Pacemaker):
    """Pacemaker with a group of Filesystem, IPaddr2 and pgsql."""

    served = "sql"

    def __init__(self, lab: Lab, token_ms: int | None, monitor: str, disk: str) -> None:
        super().__init__(lab, token_ms, monitor)
        parts = (
            ("fs", "Filesystem", {"device": disk, "directory": MOUNT, "fstype": "ext4"}),
            ("vip", "IPaddr2", {"ip": VIP, "cidr_netmask": NETMASK_BITS, "nic": "eth0"}),
            (
                "sql",
                "pgsql",
                {
                    "pgctl": f"{PROGRAMS}/pg_ctl",
                    "psql": f"{PROGRAMS}/psql",
                    "pgdata": DATA,
                    "socketdir": DATA,
                    "pghost": DATA,
                    "start_opt": f"-k {DATA} -h {VIP}",
                },
            ),
        )
        self.resources = '<resources><group id="g">' + "".join(self._primitive(*part) for part in parts)
        self.resources += "</group></resources>"

    def _primitive(self, name: str, agent: str, values: dict[str, object]) -> str:
        pairs = "".join(f'<nvpair id="{name}-{key}" name="{key}" value="{value}"/>' for key, value in values.items())
        watch = f'<op id="{name}-mon" name="monitor" interval="{self._monitor}" timeout="20s"/>'
        return (
            f'<primitive id="{name}" class="ocf" provider="heartbeat" type="{agent}">'
            f'<instance_attributes id="{name}-ia">{pairs}</instance_attributes>'
            f"<operations>{watch}</operations></primitive>"
        )

    def restart(self, node: Node) -> None:
        """Create the mount point, and start the daemons."""
        node.run("mkdir", "-p", MOUNT)
        super().restart(node)

    def end(self) -> None:
        """Stop the group, to release the disk."""
        node = self._lab[1]
        node.run("crm_resource", "--meta", "-r", "g", "-p", "target-role", "-v", "Stopped")
        eventually(
            lambda: not any(MOUNT in Path(f"/proc/{each.holder.pid}/mounts").read_text() for each in self._lab.nodes),
            "Pacemaker has stopped the group",
            timeout_s=60,
        )
        super().end()


CONTENDERS: Final[dict[str, Callable[[Lab, str], Any]]] = {
    "clussvc-lan": lambda lab, disk: OurService(lab, "lan", disk),
    "clussvc-fast": lambda lab, disk: OurService(lab, "fast", disk),
    "pacemaker-default": lambda lab, disk: WithPacemaker(lab, None, "10s", disk),
    "pacemaker-tuned": lambda lab, disk: WithPacemaker(lab, 300, "1s", disk),
}


@contextlib.contextmanager
def shared_disk(directory: Path) -> Iterator[str]:
    """Yield a loop device that contains a new database."""
    image = directory / "disk.img"
    with image.open("wb") as file:
        file.truncate(DISK_BYTES)
    subprocess.run(["mkfs.ext4", "-q", "-F", image], check=True)
    args = ["losetup", "--find", "--show", "--direct-io=on", str(image)]
    device = subprocess.run(args, check=True, capture_output=True, text=True).stdout.strip()
    try:
        with Lab(directory=directory / "making", nodes=1) as lab:
            make_database(lab[1], device)
        yield device
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


def make_database(node: Node, device: str) -> None:
    """Create a database that has the pgbench tables and accepts the client."""

    def must(*args: str) -> None:
        completed = node.run(*args, timeout_s=240)
        assert not completed.returncode, f"{' '.join(args)}: {completed.stdout}{completed.stderr}"

    must("mkdir", "-p", MOUNT)
    must("mount", device, MOUNT)
    must("install", "-d", "-o", "postgres", "-g", "postgres", "-m", "0700", DATA)
    must(*AS_POSTGRES, f"{PROGRAMS}/initdb", "--locale=C.UTF-8", "--auth=trust", "-D", DATA)
    control = (*AS_POSTGRES, f"{PROGRAMS}/pg_ctl", "-w", "-D", DATA)
    must(*control, "-o", f"-k {DATA} -h ''", "-l", f"{DATA}/first.log", "start")
    allow_client(node, DATA)
    must(*AS_POSTGRES, f"{PROGRAMS}/pgbench", "-q", "-i", "-s", str(SCALE), "-h", DATA)
    must(*control, "stop")
    must("umount", MOUNT)


def one_round(lab: Lab, contender: Any, first: int, chance: random.Random) -> dict[str, Any]:
    """Crash the owner once, bring it back, and return the results."""
    eventually(contender.ready, f"{contender.name} is ready", timeout_s=SETTLE_TIMEOUT_S)
    owner = contender.active()
    client = CommitClient(lab, VIP, first=first)
    try:
        client.wait_for(100, since_s=time.monotonic(), timeout_s=SETTLE_TIMEOUT_S)
        time.sleep(chance.uniform(0, PHASE_S))
        load, fault_s = os.getloadavg()[0], time.monotonic()
        owner.crash()
        client.wait_for(100, since_s=fault_s + 0.1, timeout_s=SETTLE_TIMEOUT_S)
        outage_s = client.outage_s(since_s=fault_s)
    finally:
        client.stop()
    eventually(lambda: contender.active() is not None, "the database has an owner", timeout_s=SETTLE_TIMEOUT_S)
    successor = contender.active()
    lost = client.lost(successor, DATA)
    owner.boot()
    contender.restart(owner)
    eventually(contender.ready, f"{contender.name} has recovered", timeout_s=SETTLE_TIMEOUT_S)
    contender.after(successor)
    return {
        "contender": contender.name,
        "outage_s": round(outage_s, 3),
        "from": owner.name,
        "to": successor.name,
        "acknowledged": len(client.acknowledged()),
        "lost": len(lost),
        "load": round(load, 1),
    }


def measure(
    tag: str, disk: str, directory: Path, rounds: int, start: int, chance: random.Random
) -> Iterator[dict[str, Any]]:
    """Run all rounds of one contender."""
    with Lab(directory=directory) as lab:
        contender = CONTENDERS[tag](lab, disk)
        contender.begin()
        eventually(contender.ready, f"{contender.name} is ready", timeout_s=SETTLE_TIMEOUT_S)
        before = int(run_query(contender.active(), DATA, "select count(*) from pgbench_history"))
        busy = PgbenchLoad(lab, VIP)
        try:
            for number in range(rounds):
                yield {"tag": tag, **one_round(lab, contender, (start + number) * NUMBERS_PER_ROUND, chance)}
        finally:
            busy.stop()
        stored = int(run_query(contender.active(), DATA, "select count(*) from pgbench_history")) - before
        assert busy.counted() <= stored, f"pgbench counted {busy.counted()} transactions, but only {stored} are stored"
        print(f"{contender.name}: pgbench counted {busy.counted()} transactions, and {stored} are stored", flush=True)
        contender.end()


def table(found: list[dict[str, Any]]) -> str:
    """Return a Markdown table with one row per contender."""
    lines = [
        "| contender | n | min s | median s | max s | commits acknowledged | lost |",
        "|---|---|---|---|---|---|---|",
    ]
    for name in dict.fromkeys(one["contender"] for one in found):
        mine = [one for one in found if one["contender"] == name]
        taken = [one["outage_s"] for one in mine]
        figures = " | ".join(f"{value:.3f}" for value in (min(taken), statistics.median(taken), max(taken)))
        sums = " | ".join(str(sum(one[key] for one in mine)) for key in ("acknowledged", "lost"))
        lines.append(f"| {name} | {len(mine)} | {figures} | {sums} |")
    return "\n".join(lines)


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(
        prog="postgresql", description="Measure the outage and the lost commits of a PostgreSQL failover."
    )
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--contenders", type=lambda text: text.split(","), default=["clussvc-lan", "pacemaker-default"])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--add", type=Path, help="append to this file of earlier results")
    arguments = parser.parse_args()
    if unknown := [tag for tag in arguments.contenders if tag not in CONTENDERS]:
        parser.error(f"unknown contender {', '.join(unknown)}; there are {', '.join(CONTENDERS)}")
    rng, found = random.Random(arguments.seed), []
    with tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name:
        directory = Path(name)
        with shared_disk(directory) as disk:
            failures = Failures()
            for place, tag in enumerate(arguments.contenders):
                if tag.startswith("pacemaker") and not shutil.which("pacemakerd"):
                    print(f"{tag} is skipped: install pacemaker corosync resource-agents pacemaker-cli-utils kmod")
                    continue
                start = 1 + place * arguments.rounds
                with failures.contained(tag):
                    for row in measure(tag, disk, directory / tag, arguments.rounds, start, rng):
                        found.append(row)
                        print(
                            f"{row['contender']:<40} {row['outage_s']:7.3f} s  {row['from']} -> {row['to']}"
                            f"  {row['lost']} of {row['acknowledged']} lost, load {row['load']}",
                            flush=True,
                        )
    path = arguments.add or RESULTS / f"postgresql-{time.strftime('%Y%m%dT%H%M%S')}.json"
    if path.exists():
        found = json.loads(path.read_text())["rounds"] + found
    print(f"\n{table(found)}")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"machine": machine(), "rounds": found}, indent=2) + "\n")
    print(f"\nResults saved to {path}")
    return 1 if any(one["lost"] for one in found) else failures.exit_code


if __name__ == "__main__":
    sys.exit(main())
