"""The lab's cluster, with the queries, faults and repairs that only tests and benchmarks need."""

from __future__ import annotations

import signal
import sys
from pathlib import Path

from clussvc.system.process.cgroups import is_frozen_process
from clussvc.system.process.procfs import stat_fields
from cluster_cli.lab import cluster
from cluster_cli.lab.cluster import GROUP, STEP_TIMEOUT_S, WEB_RESOURCES, WEB_SERVER, WORKER, GroupState, run_cli
from cluster_cli.lab.lab import VIP, Node, eventually

PF_EXITING = 0x4
SIGKILL_PENDING = 1 << signal.SIGKILL - 1


def can_act(pid: int) -> bool:
    """Return whether a process exists and is neither frozen nor dying.

    A frozen process that is killed leaves the freezer in order to exit, without running any of its own code.
    """
    if is_frozen_process(pid) is not False:
        return False
    try:
        fields = stat_fields(pid)
    except OSError:
        return False
    flags, pending = int(fields[6]), int(fields[28])
    return not (flags & PF_EXITING or pending & SIGKILL_PENDING)


class Cluster(cluster.Cluster):
    def resource_states(self, on: Node) -> dict[str, str]:
        """Return the state of each resource as seen from ``on``."""
        return {resource["name"]: resource["state"] for resource in self.query("res", on=on) or ()}

    def coordinator(self, on: Node) -> str | None:
        """Return the name of the coordinator as seen from ``on``."""
        status = self.query("cluster", on=on)
        return status["coordinator"] if status else None

    def wait_caught_up(self, *nodes: Node) -> None:
        """Wait until each of these nodes (default: all) has applied every log entry that one of them has applied now.

        A command returns once its own node has applied the change. Other nodes may still answer from the state before.
        """

        def applied(node: Node) -> int:
            return int(self.query("cluster", on=node)["index"])

        nodes = nodes or tuple(self.lab.nodes)
        newest = max(map(applied, nodes))
        names = ", ".join(node.name for node in nodes)
        self._wait(lambda: min(newest, *map(applied, nodes)), newest, f"{names} have applied entry", STEP_TIMEOUT_S)

    def repair(self) -> None:
        """Undo all faults, and wait until all nodes are up."""
        for node in self.lab.nodes:
            if not node.up:
                node.boot()
            node.heal()
            node.thaw()
            if node.service() is None:
                node.start_service()
        self.wait_all_up()

    def reset(self) -> None:
        """Undo all faults, move the web group back to NODE1 and clear all failure counts."""
        first, *_ = self.lab.nodes
        self.repair()
        # An automatic failback may be in progress, and a second move is refused until it has finished.
        preferred = ("group", GROUP, f"/moveto:{first.name}", "/wait:60")

        def move_error() -> str:
            result = run_cli(first.socket, preferred)
            return f"exit code {result.returncode}: {result.stderr}" if result.returncode else ""

        self._wait(move_error, "", "the error of the move back is", STEP_TIMEOUT_S)
        self.command("group", GROUP, "/clearfailures")
        for node in self.lab.nodes:
            self.command("node", node.name, "/clearfailures")
            self.wait_group(first.name, on=node)

    def delete_group(self, group: str) -> None:
        """Delete an empty group. The instances of a parallel group disappear shortly after its last resource."""
        eventually(lambda: not self.query("group", group, on=self.lab[1])[0]["instances"], f"{group} has no instances")
        self.command("group", group, "/delete")

    def fail_back(self, group: str, preferred: Node) -> None:
        """Make a powered-off machine the preferred owner of a group, boot it, and wait for the failback."""
        via = next(node for node in self.lab.nodes if node.up)
        self.command("group", group, f"/setowners:{preferred.name}", on=via)
        self.command("group", group, "/prop", "AutoFailbackType=1", "FailbackDelay=0", on=via)
        preferred.boot()
        preferred.start_service()
        expected = GroupState(node=preferred.name, state="Online")
        self._wait(lambda: self.group(group, on=via), expected, f"group {group} is", STEP_TIMEOUT_S)

    def skip_worker_history(self) -> None:
        """Exclude the numbers written so far from ``check_worker``, and wait until the application writes another.

        When a frozen machine resumes, its resources run briefly until the deadman timer fires, and the application
        writes a number in that interval. No cluster can prevent this without fencing.
        """
        self._worker_lines_skipped = self._worker_lines()
        eventually(lambda: self._worker_lines() > self._worker_lines_skipped, "the application writes another number")

    def _worker_lines(self) -> int:
        return len(self.worker_file.read_text().splitlines())

    def group_footprint(self, node: Node) -> list[str]:
        """Return the address and the processes of the web group that are active on a machine.

        Suspended processes cannot act, so they are left out.
        """
        found = [f"address {VIP}"] if VIP in node.addresses() else []
        programs = {str(WEB_SERVER), str(WORKER)}
        pids = (one.pid for one in node.processes() if programs & set(one.argv))
        return found + [f"process {pid}" for pid in pids if can_act(pid)]

    def process(self, node: Node, program: Path) -> int | None:
        """Return the id of the process that runs ``program`` on a machine."""
        return next((one.pid for one in node.processes() if str(program) in one.argv), None)

    def create_web_group(self, *, failback: bool) -> None:
        """Create the web group (an IP address, a web server and an application) and bring it online."""
        names = ",".join(node.name for node in self.lab.nodes)
        ip, server, worker = WEB_RESOURCES
        for words in (
            ("group", GROUP, "/create"),
            ("group", GROUP, f"/setowners:{names}"),
            ("group", GROUP, "/prop", f"AutoFailbackType={int(failback)}", *(["FailbackDelay=0"] if failback else [])),
            ("res", ip, "/create", f"/group:{GROUP}", "/type:IP Address"),
            ("res", ip, "/priv", f"Address={VIP}", "SubnetMask=255.255.255.0"),
            ("res", server, "/create", f"/group:{GROUP}", "/type:Generic Script"),
            ("res", server, "/priv", f"ScriptFilepath={WEB_SERVER}", "Port=80:dword"),
            ("res", server, f"/adddep:{ip}"),
            ("res", worker, "/create", f"/group:{GROUP}", "/type:Generic Application"),
            ("res", worker, "/priv", f"CommandLine={sys.executable} {WORKER} {self.worker_file}"),
            ("res", worker, f"/adddep:{server}"),
            ("group", GROUP, f"/online:{self.lab[1].name}", "/wait:60"),
        ):
            self.command(*words)
