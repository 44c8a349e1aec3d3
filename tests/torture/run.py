"""One torture run: form the cluster, run clients under faults, heal, wait for recovery, and check the histories."""

from __future__ import annotations

import os
import random
import re
import sys
import threading
import time
import uuid
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any, Final

from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.model.settings import PROFILES
from clussvc.system.process.procfs import cgroup_of, describe_process, describe_state
from cluster_cli.lab.cluster import STEP_TIMEOUT_S, CommandFailed
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.lab.cluster import Cluster
from tests.torture import recorder, truth
from tests.torture.appends import check_appends
from tests.torture.availability import Availability, changed_since, recorded_within
from tests.torture.clients import Administrator, Client, ClientThread
from tests.torture.faults import RECOVERY_LIMIT_S, SUSPENDING, Nemesis
from tests.torture.history import Kind, Operation, write_history
from tests.torture.machines import SmallDisk, Supervisor
from tests.torture.observer import Observer
from tests.torture.overlaps import check_overlaps, read_lines
from tests.torture.registers import Verdict, check_register
from tests.torture.result import Result
from tests.torture.suspensions import RESUMED, TERMINATED, SuspensionWatcher
from tests.torture.workloads import FAILOVER_DELAY_S, Check, Commits, DiskCounter

GROUPS: Final = 12
"""The number of groups for registers and lists. Few clients then share a group, which keeps its history checkable."""
RECORDERS_PER_NODE: Final = 1
SMALL_DISKS: Final = 2
"""The number of machines with a tmpfs that can be filled. The others keep the fsync of a real disk."""
TICK_S: Final = 0.05
PROGRESS_INTERVAL_S: Final = 15.0
AGREEMENT_TIMEOUT_S: Final = 30.0
DEFECT: Final = re.compile(r"admin\.(?:defect|connection-defect)|Traceback \(most recent call last\)")
"""The pattern of a caught defect in a service's output."""
SHOWN_MAX: Final = 5
STATE_FILE: Final = "not-recovered.txt"


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The options of a run."""

    seconds: float
    nodes: int
    clients: int
    seed: int
    kinds: Sequence[str]
    workloads: Sequence[str]
    profile: str
    think_s: float


class Run:
    """The phases of one run. They execute in the thread that owns the lab."""

    def __init__(self, plan: Plan, lab: Lab, disks: dict[str, SmallDisk], log: Callable[[str], None]) -> None:
        self._plan = plan
        self._lab = lab
        self._log = log
        self._rng = random.Random(plan.seed)
        self._sockets = {node.name: str(node.socket) for node in lab.nodes}
        self._observer = Observer(self._sockets)
        self._supervisor = Supervisor(lab, disks, random.Random(self._rng.random()))
        self._data = [f"DATA{number}" for number in range(1, GROUPS + 1)]
        self._recorders = [f"RECORDER{number}" for number in range(1, RECORDERS_PER_NODE * plan.nodes + 1)]
        self.recorder_file = lab.directory / "recorder.txt"
        self.history_file = lab.directory / "history.jsonl"
        self._findings: list[str] = []
        self._stop = threading.Event()
        self._clients: list[ClientThread] = []
        self._watcher = SuspensionWatcher(lab)
        self._poller = truth.StatusPoller(self._sockets, self._stop)
        self._workloads: list[DiskCounter | Commits] = []

    def execute(self) -> Result:
        """Run all phases and return the result."""
        self._form()
        availability = Availability(self._unserved)
        nemesis = Nemesis(
            self._supervisor,
            self._watcher,
            availability,
            timing=PROFILES[self._plan.profile],
            kinds=self._plan.kinds,
            rng=random.Random(self._rng.random()),
            recovered=self._missing,
            log=self._log,
        )
        begun_s = time.monotonic()
        self._start_clients(nemesis)
        self._poller.start()
        try:
            self._inject_faults(nemesis, begun_s)
        finally:
            self._stop.set()
            seconds = time.monotonic() - begun_s
            nemesis.stop()
        self._recover(nemesis)
        final = self._final_lists()
        self._observer.close()
        checks = [availability.check(), *self._check_truth(), *self._finish_workloads()]
        return self._check(nemesis, seconds, final, checks)

    def _unserved(self, window_ns: int) -> list[str]:
        """Return what has made no progress in the last ``window_ns``, by its own records and not by the status."""
        since_ns = time.monotonic_ns() - window_ns
        served = recorded_within(self.recorder_file, window_ns)
        served |= {one.group for one in self._workloads if isinstance(one, Commits) and one.committed_since(since_ns)}
        groups = [*self._recorders, *(workload.group for workload in self._workloads)]
        unserved = [group for group in groups if group not in served]
        if not any(changed_since(client.history, since_ns) for client in self._clients):
            unserved.append("configuration changes")
        return unserved

    def _missing(self) -> str:
        self._watcher.tick()
        return self._observer.missing([*self._recorders, *(workload.group for workload in self._workloads)])

    # --- forming ----------------------------------------------------------------------------------------------------

    def _form(self) -> None:
        cluster = Cluster(self._lab)
        self._log(f"{self._plan.nodes} machines form a cluster (timing profile {self._plan.profile!r})")
        cluster.form(self._plan.profile)
        for group in self._data:
            cluster.command("group", group, "/create")
        for number, group in enumerate(self._recorders):
            self._make_recorder(cluster, group, self._lab.nodes[number % len(self._lab.nodes)])
            cluster.command("group", group, "/prop", f"FailoverDelay={number % 2 * FAILOVER_DELAY_S}")
        self._make_workloads(cluster)
        missing = ""

        def recovered() -> bool:
            nonlocal missing
            missing = self._missing()
            return not missing

        eventually(recovered, "the cluster is healthy before the first fault", timeout_s=STEP_TIMEOUT_S)

    def _make_workloads(self, cluster: Cluster) -> None:
        if "disk" in self._plan.workloads:
            for number, delay_s in enumerate((0, FAILOVER_DELAY_S), 1):
                group, home = f"COUNTER{number}", self._lab.nodes[number]
                self._workloads.append(
                    DiskCounter(cluster, group, home, delay_s=delay_s, recorder_file=self.recorder_file)
                )
        if "postgresql" in self._plan.workloads:
            delay_s = self._plan.seed % 2 * FAILOVER_DELAY_S
            self._log(f"creating a replicated database with FailoverDelay={delay_s}")
            commits = Commits(cluster, delay_s=delay_s)
            self._supervisor.after_boot = commits.database.mount
            self._workloads.append(commits)
            commits.start(self._stop)

    def _make_recorder(self, cluster: Cluster, group: str, home: Node) -> None:
        """Create a group with one recorder resource and practically unlimited failovers and restarts."""
        resource = f"{group} Program"
        program = f"{sys.executable} -I -S {recorder.__file__} {self.recorder_file} {group}"
        for args in (
            ("group", group, "/create"),
            ("group", group, "/prop", "FailoverThreshold=1000000"),
            ("res", resource, "/create", f"/group:{group}", "/type:Generic Application"),
            ("res", resource, "/priv", f"CommandLine={program}"),
            ("res", resource, "/prop", "RestartThreshold=1000000"),
            ("group", group, f"/online:{home.name}"),
        ):
            cluster.command(*args)

    # --- the run ----------------------------------------------------------------------------------------------------

    def _start_clients(self, nemesis: Nemesis) -> None:
        run, numbers = uuid.uuid4().hex[:12], count(1)
        for number in range(1, self._plan.clients + 2):
            common: dict[str, Any] = {
                "sockets": self._sockets,
                "rng": random.Random(self._rng.random()),
                "numbers": numbers,
                "stop": self._stop,
                "run": run,
                "think_s": self._plan.think_s,
            }
            if number <= self._plan.clients:
                self._clients.append(Client(number, groups=self._data, **common))
            else:
                mover = Administrator(number, groups=self._recorders, rests=lambda: nemesis.is_recovering, **common)
                self._clients.append(mover)
        for client in self._clients:
            client.start()

    def _inject_faults(self, nemesis: Nemesis, begun_s: float) -> None:
        progress_s = begun_s + PROGRESS_INTERVAL_S
        while (now_s := time.monotonic()) < begun_s + self._plan.seconds:
            self._supervisor.tick()
            self._watcher.tick()
            nemesis.tick()
            if now_s >= progress_s:
                progress_s = now_s + PROGRESS_INTERVAL_S
                count_ = sum(len(client.history) for client in self._clients)
                self._log(f"{count_} operations, {sum(nemesis.counts.values())} faults")
            if nemesis.stuck:
                self._record_state(nemesis.stuck[-1])
                break
            time.sleep(TICK_S)

    def _recover(self, nemesis: Nemesis) -> None:
        """Heal all faults, stop the clients, and wait until the cluster has recovered and all nodes agree."""
        self._log("all faults are healed; waiting for recovery")
        self._supervisor.heal_all()
        for client in self._clients:
            self._supervisor.wait(lambda client=client: not client.is_alive(), 60)  # type: ignore[misc]
            if client.is_alive():
                self._findings.append(f"{client.name} did not stop: it still waits for an answer")
        missing = ""

        def recovered() -> bool:
            nonlocal missing
            missing = self._missing()
            return not missing

        begun_s = time.monotonic()
        if self._supervisor.wait(recovered, RECOVERY_LIMIT_S):
            nemesis.recoveries_s.append(time.monotonic() - begun_s)
        else:
            self._findings.append(f"not recovered {RECOVERY_LIMIT_S:.0f} s after everything was healed: {missing}")
            self._record_state(self._findings[-1])
        shown: dict[str, str] = {}

        def agree() -> bool:
            shown.update(self._observer.fingerprints())
            return len(set(shown.values())) == 1

        if not self._supervisor.wait(agree, AGREEMENT_TIMEOUT_S):
            self._findings.append(f"the nodes' configurations differ: {shown}")

    def _record_state(self, finding: str) -> None:
        """Record the state of every node before healing or the end of the run changes it."""
        with open(self._lab.directory / STATE_FILE, "a", encoding="utf-8") as file:
            print(f"{time.ctime()}, load average {os.getloadavg()[0]:.1f}: {finding}", file=file)
            for node in self._lab.nodes:
                print(describe_node(node, self._observer), file=file)
        self._log(f"the state of every node is in {STATE_FILE}")

    def _final_lists(self) -> dict[str, str | None]:
        """Return the final lists. A node that shows different lists or never answers is a finding.

        On a busy machine a node may briefly lose quorum, so failed reads are retried.
        """
        seen: dict[str, dict[str, str | None]] = {}
        why: dict[str, str] = {}

        def answered() -> bool:
            for node in self._sockets:
                if node in seen:
                    continue
                try:
                    seen[node] = self._observer.lists(node, self._data)
                except Exception as problem:  # noqa: BLE001 (any failure to answer is reported)
                    why[node] = str(problem)
            return len(seen) == len(self._sockets)

        if not self._supervisor.wait(answered, AGREEMENT_TIMEOUT_S):
            silent = [node for node in self._sockets if node not in seen]
            self._findings += [f"{node} does not show its lists: {why.get(node, 'no answer')}" for node in silent]
        first = next(iter(seen.values()), {})
        self._findings += [
            f"{node} shows different lists from the first node" for node, it in seen.items() if it != first
        ]
        return first

    # --- checking -----------------------------------------------------------------------------------------------------

    def _check_truth(self) -> list[Check]:
        """Compare the statuses and the history with the recorders' lines."""
        detection_ms = PROFILES[self._plan.profile].down_after_ms()
        lines = read_lines(self.recorder_file)
        checks = [truth.check_status(self._poller.claims, lines, truth.STATUS_DELAY_MS + detection_ms)]
        try:
            from_ms, outages = truth.read_outages(self._sockets.values())
        except (ClusterError, CommandRefused) as problem:
            self._findings.append(f"the history cannot be checked: {problem}")
            return checks
        return [*checks, truth.check_history(outages, lines, from_ms, truth.HISTORY_DELAY_MS + detection_ms)]

    def _finish_workloads(self) -> list[Check]:
        checks: list[Check] = []
        for workload in self._workloads:
            try:
                checks += workload.finish()
            except (AssertionError, CommandFailed) as problem:
                self._findings.append(f"the data of {workload.group} cannot be checked: {problem}")
        self._findings += [f"nothing was checked for '{check.violation}'" for check in checks if not check.checked]
        return checks

    def _check_suspensions(self, nemesis: Nemesis) -> None:
        """Require that the faults that aim at suspensions have caused one, and all kinds together both outcomes."""
        injected = [kind for kind in SUSPENDING if nemesis.counts[kind]]
        unseen = sorted({RESUMED, TERMINATED} - {outcome for _, outcome in self._watcher.outcomes})
        if (injected and not self._watcher.outcomes) or (unseen and len(injected) == len(SUSPENDING)):
            self._findings.append(f"no suspended resource was {' or '.join(unseen)}, so that was not tested")

    def _check(self, nemesis: Nemesis, seconds: float, final: dict[str, str | None], workloads: list[Check]) -> Result:
        self._log("checking the histories")
        operations = sorted((one for client in self._clients for one in client.history), key=lambda one: one.number)
        write_history(self.history_file, operations)
        self._findings += nemesis.stuck
        self._check_suspensions(nemesis)
        self._findings += _first_few([line for client in self._clients for line in client.unexpected])
        for end in self._supervisor.exits:
            if not end.because:
                self._findings.append(f"the service of {end.node} exited unexpectedly with code {end.code}")
        for node in self._lab.nodes:
            self._findings += _defects(node)
        return Result(
            seconds=seconds,
            operations=operations,
            faults=nemesis.counts,
            registers=list(check_registers(operations)),
            appended=check_appends(operations, final),
            recorded=check_overlaps(read_lines(self.recorder_file), nemesis.pauses),
            workloads=workloads,
            suspensions=self._watcher.outcomes,
            recoveries_s=nemesis.recoveries_s,
            exits=Counter(end.because or "unexplained" for end in self._supervisor.exits),
            findings=self._findings,
        )


def describe_node(node: Node, observer: Observer) -> str:
    """Return the processes of a machine, and what its service reports."""
    pids = [process.pid for process in node.processes()]
    processes = [f"{describe_process(pid)} is {describe_state(pid)} in {cgroup_of(pid)}" for pid in pids]
    return "\n".join([f"== {node.name} is {'on' if node.up else 'off'}", *processes, observer.describe(node.name)])


def check_registers(operations: Iterable[Operation]) -> Iterator[Verdict]:
    """Check each register separately. Group descriptions start empty, and list segments start absent."""
    by_key: defaultdict[str, list[Operation]] = defaultdict(list)
    for operation in operations:
        if operation.kind is not Kind.MOVE:
            by_key[operation.key].append(operation)
    for key, history in sorted(by_key.items()):
        yield check_register(key, history, initial=None if "/" in key else "")


@contextmanager
def small_disks(directory: Path, count_: int) -> Iterator[dict[str, SmallDisk]]:
    """Mount file systems for the data directories of the first machines. They must outlive the machines."""
    disks: dict[str, SmallDisk] = {}
    try:
        for number in range(1, count_ + 1):
            disks[f"NODE{number}"] = SmallDisk(directory / f"n{number}" / "data")
        yield disks
    finally:
        for disk in disks.values():
            disk.unmount()


def _first_few(lines: list[str]) -> list[str]:
    more = [f"... and {len(lines) - SHOWN_MAX} more answers like these"] if len(lines) > SHOWN_MAX else []
    return lines[:SHOWN_MAX] + more


def _defects(node: Node) -> list[str]:
    """Return the defects that the service logged, except for full disks. Its exits are checked separately."""
    lines = node.log.read_text(errors="replace").splitlines() if node.log.exists() else []
    found = [at for at, line in enumerate(lines) if DEFECT.search(line) and "No space left on device" not in line]
    return _first_few(
        [f"{node.name} logged: " + "\n".join(line[-2_000:] for line in lines[at : at + 12]) for at in found]
    )
