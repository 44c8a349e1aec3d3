"""What a resource type holds of its resource: the hand through which it acts.

Everything that a type makes goes through here, so that it can be ended whatever the type does: starting a process and
writing a record are refused when the resource is being stopped, under the same lock under which the stop is declared.
Calls that stop something (offline, terminate, close) may run commands at any time; what these leave is killed.
"""

from __future__ import annotations

import os
import select
import signal
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, TypeVar
from urllib.parse import quote

from clussvc.model.copies import FITNESS_MAX, WORDS_MAX, Position, Standing
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import LogLevel, Notice, PropertyValue, ReloadFailed, ResourceSpec
from clussvc.model.states import StateChangeReason
from clussvc.resources.monitor.deadman import StartGate
from clussvc.resources.monitor.groups import MonitorGroups, ResourceOrigin
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.notices import Notices
from clussvc.resources.monitor.outputs import Outputs
from clussvc.resources.monitor.patience import ask_until_true
from clussvc.resources.monitor.processes import (
    RESOURCE_MARKER,
    RUN_MARKER,
    Chooser,
    kill_all,
    living,
    send_signal,
    started_at,
    tree_of,
)
from clussvc.resources.monitor.property_bag import PropertyBag, plain_text
from clussvc.resources.monitor.provider import Provider, provider_in, providers_in
from clussvc.resources.monitor.records import Record, RecordBook
from clussvc.resources.monitor.run_as import RunAs
from clussvc.resources.monitor.spawner import ManagedProcess, Spawner, SpawnRequest
from clussvc.resources.monitor.workers import Call, CallKind, CallPool
from clussvc.resources.types.base import Copies, LocalCopy, Process

OUTPUT_BYTES_MAX: Final = 65_536
"""How much of the output of a command is kept."""
LAST_OUTPUT_BYTES: Final = 4_096
LAST_LINES: Final = 4
LAST_WORDS_MAX: Final = 600
BUSY_PER_TIMEOUT: Final = 4
"""How often a pending resource that waits says so within its pending timeout."""

T = TypeVar("T")

_PENDING: Final = frozenset({CallKind.ONLINE, CallKind.OFFLINE})
_STOPPING: Final = frozenset({CallKind.OFFLINE, CallKind.TERMINATE, CallKind.CLOSE})


@dataclass(frozen=True, slots=True, kw_only=True)
class Finished:
    """A command that was run to its end."""

    status: int
    output: str


class HandleSink:
    """What a handle tells the monitor; every method may be called from any thread and returns at once."""

    def logged(self, resource: ResourceId, level: LogLevel, text: str) -> None:
        """Text for the cluster log."""
        raise NotImplementedError

    def noticed(self, notice: Notice) -> None:
        """A warning, an event or a failed reload."""
        raise NotImplementedError

    def lease_runs(self) -> bool:
        """Whether the node holds its lease."""
        raise NotImplementedError

    def progressed(self, resource: ResourceId, checkpoint: int) -> None:
        """A changed checkpoint."""
        raise NotImplementedError

    def failed(self, resource: ResourceId, run: int, why: str) -> None:
        """The resource failed during its run of that number."""
        raise NotImplementedError

    def property_changed(self, resource: ResourceId, name: str, value: PropertyValue | None) -> None:
        """A private property was set, or removed."""
        raise NotImplementedError

    def tell_copies(self, resource: ResourceId, term: int, nodes: Iterable[str] | None, timeline: int = 0) -> Copies:
        """See ``Resource.tell_copies``; this one waits."""
        raise NotImplementedError

    def tell_standings(
        self, resource: ResourceId, standings: tuple[Standing, ...], position: Position | None = None, term: int = 0
    ) -> None:
        """See ``Resource.tell_standings``."""
        raise NotImplementedError

    def local_copy(self, name: str) -> LocalCopy:
        """See ``Resource.local_copy``."""
        raise NotImplementedError

    def watch(self, resource: ResourceId, fd: int, handler: Callable[[], None] | None) -> None:
        """Call ``handler`` when ``fd`` is readable; None ends that. Ending waits until the handler does not run."""
        raise NotImplementedError


class ResourceHandle:
    """One resource, as its type sees it; the interface is described at ``clussvc.resources.types.base.Resource``."""

    def __init__(
        self,
        spec: ResourceSpec,
        *,
        run_folder: Path,
        sink: HandleSink,
        gate: StartGate,
        spawner: Spawner,
        pool: CallPool,
        records: RecordBook,
        groups: MonitorGroups,
        outputs: Outputs,
    ) -> None:
        self.spec = spec
        self._run_folder = run_folder
        self._sink = sink
        self._gate = gate
        self._spawner = spawner
        self._pool = pool
        self._records = records
        self._outputs = outputs
        self._origin = ResourceOrigin(groups, spec.resource)
        self._permit: int | None = None
        self._run = 0
        self.exited_in_run = -1
        """The latest run in which an essential process has exited by itself."""
        self._checkpoint: int | None = None
        self._busy_count = 0
        self._processes: dict[int, ManagedProcess] = {}
        self._fds: set[int] = set()
        self._adopted: dict[int, int] = {}
        """Processes that entry points forked by themselves: pid and time of start."""
        self.call: Call | None = None
        """The call that runs now, set by the monitor: what its thread forked belongs to the resource."""
        self._lock = threading.Lock()
        self.reason = StateChangeReason.UNKNOWN
        self.journey = spec.journey
        self._pending_timeout_ms = spec.pending_timeout_ms
        self._notices = Notices(self.id, sink.noticed, lambda level, text: sink.logged(self.id, level, text))
        self.properties = self._bag(spec)

    # --- for the monitor ------------------------------------------------------------------------------------------

    def begin(self, spec: ResourceSpec, permit: int, reason: StateChangeReason) -> None:
        """A new run starts: things may be started under ``permit``, with the properties of now."""
        self.spec = spec
        self.properties = self._bag(spec)
        self.reason = reason
        self._checkpoint = None
        self._notices.begin_run()
        with self._gate.lock:
            self._run += 1
            self._permit = permit

    @property
    def run_number(self) -> int:
        """Which run this is; a failure that is told late is recognised by it."""
        return self._run

    def end(self) -> None:
        """From now on nothing is started."""
        with self._gate.lock:
            self._permit = None

    def renew(self, spec: ResourceSpec) -> None:
        """Take over changed properties while nothing runs."""
        self.reason = StateChangeReason.UNKNOWN
        self.spec = spec
        self.properties = self._bag(spec)

    def hear(self, spec: ResourceSpec) -> None:
        """Take over what counts at once, also while it runs: the monitor limits the next call by the new timeout."""
        self.properties.hear(spec.private)
        self.journey = spec.journey
        self._pending_timeout_ms = spec.pending_timeout_ms

    def changed_in(self, spec: ResourceSpec) -> tuple[str, ...]:
        """The names of properties that others have changed since this run began."""
        return self.properties.changed_in(spec.private)

    def take_over(self, spec: ResourceSpec, changed: Sequence[str]) -> None:
        """Have these properties as they are now, while it runs."""
        self.properties = self.properties.taking(spec.private, changed)

    def reload_failed(self, spec: ResourceSpec, changed: Sequence[str], reason: str) -> None:
        """Report that the resource runs on without these properties of ``spec``."""
        rejected = self.properties.reject(spec.private, changed)
        last_good = {name: self.properties.get(name) for name in changed}
        self._sink.noticed(ReloadFailed(resource=self.id, text=reason, rejected=rejected, last_good=last_good))

    def still_busy(self) -> None:
        """Restart the pending timeout."""
        self._busy_count += 1
        self._sink.progressed(self.id, self._busy_count)

    def kill_processes(self, limit_ms: int) -> tuple[int, ...]:
        """Kill the whole tree; the pids that could not be killed, normally none. Ended processes are reaped."""
        left = kill_all(self._tree(), limit_ms, self._origin.kill)
        self.reap_ended()
        self._origin.forget()
        return left

    def reap_ended(self) -> None:
        """Give back the numbers of processes that have ended. Not while the resource is to notice their end."""
        with self._lock:
            ended = [process for process in self._processes.values() if process.ended is not None]
        for process in ended:
            self.unwatch_fd(process.pidfd)
            with self._lock:
                if process.reap():
                    self._processes.pop(process.pid, None)

    def adopt(self, pids: set[int]) -> None:
        """These belong to the resource, though they were started without its help."""
        with self._lock:
            found = {pid: started_at(pid) for pid in self._adopted.keys() | pids}
            self._adopted = {
                pid: started
                for pid, started in found.items()
                if started is not None and self._adopted.get(pid, started) == started
            }

    def tracked(self) -> set[int]:
        """The pids that are not to be reaped by anybody else."""
        with self._lock:
            return set(self._processes)

    # --- for the type ---------------------------------------------------------------------------------------------

    @property
    def id(self) -> ResourceId:
        """See the interface."""
        return self.spec.resource

    @property
    def name(self) -> str:
        """See the interface."""
        return self.spec.name

    @property
    def group_name(self) -> str:
        """See the interface."""
        return self.spec.group_name

    @property
    def node_name(self) -> str:
        """The name of the node on which it runs."""
        return self.spec.node_name

    @property
    def instance(self) -> int:
        """The number of its instance of a parallel group; 0: its group runs on one node."""
        return self.spec.instance

    @property
    def instances(self) -> int:
        """See the interface."""
        return self.spec.instances

    @property
    def copies(self) -> int:
        """See the interface."""
        return self.spec.copies

    @property
    def base_name(self) -> str:
        """The name without the number of the instance."""
        return self.spec.base_name or self.spec.name

    @property
    def peer_addresses(self) -> tuple[tuple[str, str], ...]:
        """See the interface."""
        return self.spec.peer_addresses

    @property
    def may_serve(self) -> bool:
        """See the interface."""
        with self._gate.lock:
            permitted = self._gate.valid(self._permit)
        return permitted and self._sink.lease_runs()

    @property
    def run_folder(self) -> Path:
        """See the interface."""
        return self._run_folder

    @property
    def pending_timeout_ms(self) -> int:
        """See the interface."""
        return self._pending_timeout_ms

    def log_information(self, text: str) -> None:
        """See the interface."""
        self._sink.logged(self.id, LogLevel.INFORMATION, plain_text(text))

    def log_warning(self, text: str) -> None:
        """See the interface."""
        self._sink.logged(self.id, LogLevel.WARNING, plain_text(text))

    def log_error(self, text: str) -> None:
        """See the interface."""
        self._sink.logged(self.id, LogLevel.ERROR, plain_text(text))

    def raise_warning(self, key: str, text: str) -> None:
        """See the interface."""
        self._notices.raise_warning(key, text)

    def clear_warning(self, key: str) -> None:
        """See the interface."""
        self._notices.clear_warning(key)

    def report_event(self, text: str, *, error: bool = False) -> None:
        """See the interface."""
        self._notices.report_event(text, error=bool(error))

    def report_progress(self, checkpoint: int) -> None:
        """See the interface."""
        if checkpoint != self._checkpoint:
            self._checkpoint = checkpoint
            self._sink.progressed(self.id, checkpoint)

    def failed(self, why: str) -> None:
        """See the interface."""
        self._sink.failed(self.id, self._run, plain_text(why))

    def provider(self, type_name: str) -> Provider:
        """See the interface."""
        return provider_in(self.spec, type_name)

    def providers(self, type_name: str) -> tuple[Provider, ...]:
        """See the interface."""
        return providers_in(self.spec, type_name)

    def tell_copies(self, nodes: Iterable[str] | None, *, term: int = 0, timeline: int = 0) -> Copies:
        """See the interface."""
        return self._sink.tell_copies(self.id, term, nodes, timeline)

    def tell_standings(self, standings: Iterable[Standing], *, position: Position | None = None, term: int = 0) -> None:
        """See the interface."""
        bounded = (
            replace(
                each,
                fitness=max(-FITNESS_MAX, min(int(each.fitness), FITNESS_MAX)),
                words=plain_text(each.words)[:WORDS_MAX],
            )
            for each in standings
        )
        self._sink.tell_standings(self.id, tuple(bounded), position, term)

    def local_copy(self, name: str) -> LocalCopy:
        """See the interface."""
        return self._sink.local_copy(name)

    def wait_until(self, question: Callable[[], T], *, limit_ms: int | None = None, every_ms: int = 100) -> T:
        """See the interface."""
        call = self._pool.current()
        timeout_ms = self.pending_timeout_ms
        limit_ms = timeout_ms if limit_ms is None else limit_ms
        if call is not None and call.kind not in _PENDING:
            # Its limit is not extended by anything, and who is in time can say what was missing.
            limit_ms = min(limit_ms, call.limit_ms * 3 // 4)
        return ask_until_true(
            question,
            limit_ms=limit_ms,
            every_ms=every_ms,
            pause=_sleep if call is None else call.pause,
            still_busy=self.still_busy,
            busy_every_ms=timeout_ms // BUSY_PER_TIMEOUT,
        )

    def start_process(
        self,
        words: Sequence[str],
        *,
        folder: str = "/",
        environment: Mapping[str, str] | None = None,
        essential: bool = True,
        user: str | int = "",
        group: str | int = "",
        limits: Mapping[str, int | str] | None = None,
        host_name: str = "",
    ) -> ManagedProcess:
        """See the interface."""
        run_as = RunAs(user=user, group=group, limits=limits or {}, host_name=host_name)
        path = self._log_path()
        path.parent.mkdir(mode=0o700, exist_ok=True)
        with open(path, "ab") as log:
            run, printed = self._run, log.tell()
            process = self._spawn(words, folder, environment, log.fileno(), run_as)
        if essential:
            self._watch(process, run, printed)
        return process

    def need_process(self, process: Process) -> None:
        """See the interface."""
        self._watch(self._processes[process.pid], self._run, self._log_path().stat().st_size)

    def _watch(self, process: ManagedProcess, run: int, printed: int) -> None:
        """Its end is a failure of that run. One that ends by itself has usually said why, after byte ``printed``."""

        def ended() -> None:
            self.unwatch_fd(process.pidfd)
            if (process.ended or 0) >= 0:
                self.exited_in_run = run
            lines = self._output_from(printed).splitlines() if (process.ended or 0) > 0 else []
            said = " ".join(" ".join(lines[-LAST_LINES:]).split())[-LAST_WORDS_MAX:]
            self._sink.failed(self.id, run, plain_text(process.describe_end() + (f": {said}" if said else "")))

        self.watch_fd(process.pidfd, ended)

    def run(
        self,
        words: Sequence[str],
        *,
        limit_ms: int = 30_000,
        folder: str = "/",
        environment: Mapping[str, str] | None = None,
        user: str | int = "",
        group: str | int = "",
        limits: Mapping[str, int | str] | None = None,
        host_name: str = "",
    ) -> Finished:
        """See the interface."""
        run_as = RunAs(user=user, group=group, limits=limits or {}, host_name=host_name)
        output, theirs = self._outputs.begin()
        try:
            try:
                process = self._spawn(words, folder, environment, theirs, run_as)
            finally:
                os.close(theirs)
            try:
                status = process.wait(limit_ms)
                if status is None:
                    raise ClusterError(
                        "command-stuck", f"{words[0]} did not end within {limit_ms} ms and was killed", retryable=True
                    )
            finally:
                self._end_command(process)
            size = output.seek(0, os.SEEK_END)
            output.seek(max(0, size - OUTPUT_BYTES_MAX))
            return Finished(status=status, output=output.read().decode(errors="replace").strip())
        finally:
            self._outputs.end(output)

    def last_output(self, limit_bytes: int = LAST_OUTPUT_BYTES) -> str:
        """See the interface."""
        return self._output_from(0, limit_bytes)

    def _output_from(self, first: int, limit_bytes: int = LAST_OUTPUT_BYTES) -> str:
        try:
            with open(self._log_path(), "rb") as log:
                size = os.fstat(log.fileno()).st_size
                log.seek(max(first if first <= size else 0, size - limit_bytes))
                return log.read().decode(errors="replace").strip()
        except OSError:
            return ""

    def stop_processes(self, grace_ms: int) -> None:
        """See the interface."""
        tree = self._tree()
        for process in living(tree):
            pidfd = send_signal(process, signal.SIGTERM)
            if pidfd is not None:
                os.close(pidfd)
        deadline_ms = monotonic_ms() + grace_ms
        while (found := living(tree)) and (left_ms := deadline_ms - monotonic_ms()) > 0:
            pidfd = send_signal(found[0], 0)
            if pidfd is not None:
                poller = select.poll()
                poller.register(pidfd, select.POLLIN)
                poller.poll(left_ms)
                os.close(pidfd)
        self.kill_processes(limit_ms=5_000)

    def watch_fd(self, fd: int, handler: Callable[[], None]) -> None:
        """See the interface."""
        self._fds.add(fd)
        self._sink.watch(self.id, fd, handler)

    def unwatch_fd(self, fd: int) -> None:
        """See the interface."""
        if fd in self._fds:
            self._fds.discard(fd)
            self._sink.watch(self.id, fd, None)

    def remember(self, record: Mapping[str, Any]) -> None:
        """See the interface."""
        with self._gate.lock:
            if not self._may_start():
                raise ClusterError(
                    "not-permitted", f"the resource {self.name!r} is being stopped and may not make anything any more"
                )
            self._records.write(Record(resource=self.id, type=self.spec.type, made=record))

    def forget(self) -> None:
        """See the interface."""
        self._records.erase(self.id)

    # --- helpers --------------------------------------------------------------------------------------------------

    def _bag(self, spec: ResourceSpec) -> PropertyBag:
        return PropertyBag(spec.private, lambda name, value: self._sink.property_changed(self.id, name, value))

    def _may_start(self) -> bool:
        """Whether the calling thread may start something. The caller holds the lock of the gate."""
        call = self._pool.current()
        if call is not None and call.kind in _STOPPING:
            return True
        return (call is None or not call.aborted) and self._gate.valid(self._permit)

    def _spawn(
        self, words: Sequence[str], folder: str, environment: Mapping[str, str] | None, output: int, run_as: RunAs
    ) -> ManagedProcess:
        if isinstance(words, str) or not words:
            raise ClusterError("bad-command", f"a command is a list of words, not {words!r}")
        call = self._pool.current()
        stopping = call is not None and call.kind in _STOPPING
        aborted = call.aborted if call is not None else False
        process = self._spawner.spawn(
            SpawnRequest(
                resource=self.id,
                words=[str(word) for word in words],
                folder=folder,
                environment=self._environment(environment, run_as),
                output=output,
                run_as=run_as,
                allowed=lambda: stopping or (not aborted and self._gate.valid(self._permit)),
            )
        )
        with self._lock:
            self._processes[process.pid] = process
        return process

    def _end_command(self, process: ManagedProcess) -> None:
        """A command has ended, or is made to: with its session, though not with daemons that left it."""
        if process.ended is None:
            kill_all(tree_of(lambda: (process.pid,)), limit_ms=1_000)
        with self._lock:
            if process.reap():
                self._processes.pop(process.pid, None)

    def _environment(self, more: Mapping[str, str] | None, run_as: RunAs) -> dict[str, str]:
        environment = {**run_as.environment(), **(more or {})}
        environment[RESOURCE_MARKER] = self.id
        environment[RUN_MARKER] = str(self._run_folder)
        environment["CLUSSVC_NODE"] = self.spec.node_name
        environment["CLUSSVC_INSTANCE"] = str(self.spec.instance or "")
        if name := run_as.host_name or self.spec.network_name:
            environment["HOSTNAME"] = environment["COMPUTERNAME"] = name
        return environment

    def _tree(self) -> Chooser:
        # The resource alone would not do: several nodes of one cluster may live on one machine for a trial.
        markers = f"{RESOURCE_MARKER}={self.id}", f"{RUN_MARKER}={self._run_folder}"
        return tree_of(self._roots, *markers, origin=self._origin)

    def _roots(self) -> set[int]:
        call = self.call
        forked = call.forked() if call is not None and not call.finished.is_set() else set()
        with self._lock:
            adopted = {pid for pid, started in self._adopted.items() if started_at(pid) == started}
        return self.tracked() | adopted | forked

    def _log_path(self) -> Path:
        return self._run_folder / "log" / f"{quote(self.id, safe='')}.log"


def _sleep(pause_ms: int) -> None:
    time.sleep(pause_ms / 1000)
