"""Contract of all types and bundled scripts that have a user: root never uses what that user puts in a path's place.

In a trial, the user replaces paths under the running resources by links to root's files, or by FIFOs. The resources are
then checked, stopped, started in another monitor, checked, stopped and deleted. They may fail, but root's files must be
neither opened nor changed, and every step must end.

A first run without replacements shows what the user controls, and which paths the monitor uses or looks for. Each of
those gets trials of its own. The many files that only the server uses are replaced together, level by level.

``CLUSSVC_TRIAL`` selects trials by a regular expression for their description, which ``pytest -s`` prints.
"""

import contextlib
import itertools
import os
import pwd
import re
import shutil
import stat
import subprocess
import sys
import tempfile
import threading
import time
from dataclasses import dataclass, replace
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyChanged
from clussvc.plugin.sdk.validation import call_ready
from clussvc.plugin.types.config_check import ConfigCheck, run_check
from clussvc.resources.catalogue import built_in_type
from clussvc.service.queries.resource_logs.log_file import LogFile
from cluster_cli.lab.lab import Holder
from tests.adapters.resources.conftest import SLOWNESS
from tests.adapters.resources.types.conftest import MACHINE, Site
from tests.adapters.resources.types.paths.node import MARGIN_S, Hang, Node, waits_for_fifo
from tests.adapters.resources.types.paths.targets import MARKER, Replacement, Targets

FEW = 8
"""Up to this many paths that the monitor does not use are still replaced one at a time."""
PENDING_MS_MIN = 2_000 * SLOWNESS
LOCAL_DIRECTORIES = (Path("/run"), Path("/dev/shm"))
"""The machine has its own. They are not restored between trials."""
FAULTS_SHOWN = 6
EXPOSED = "belongs to another user|other users can write to"
"""How ``GuardedPath.exposure`` describes a path that must not be given to a server that runs as root."""
PYTHON = os.path.realpath(sys.executable)
ASIDE = ".aside"
AS_THE_USER = f"""
import os, stat, sys
for line in sys.stdin:
    path, target = line.rstrip("\\n").split("\\t")
    try:
        if os.path.lexists(path):
            is_fifo = stat.S_ISFIFO(os.lstat(path).st_mode)
            if os.path.islink(path) and os.readlink(path) == target or is_fifo and not target:
                continue
            os.rename(path, path + "{ASIDE}" + os.urandom(4).hex() * os.path.lexists(path + "{ASIDE}"))
        os.symlink(target, path) if target else os.mkfifo(path)
    except (FileNotFoundError, FileExistsError):
        pass
"""
"""Moves each path aside and replaces it. A running server may be quicker, or remove its directory."""


@dataclass(frozen=True)
class Trial:
    """Paths that are replaced at the same time."""

    paths: tuple[Path, ...]
    replacement: Replacement


class Sweep(contextlib.ExitStack):
    """One case on a machine of its own, with two monitors."""

    def __init__(self, case):
        super().__init__()
        self._case = case
        self._account = pwd.getpwnam(case.user)
        self._nodes = []
        self._writable = set()
        self.refusal = ""
        """Why the resources did not start in the last trial."""
        self._numbers = itertools.count(1)

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self._top = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="paths-")))
            self._top.chmod(0o755)
            holder = Holder(("--net", "--mount", "--ipc"), ("cat",), self._top / "holder.out")
            stack.callback(holder.stop)
            self._root = Path(f"/proc/{holder.pid}/root")
            inside = ("nsenter", "-t", str(holder.pid), "-n", "-m", "-i", "--")
            self.site = Site(inside, None, self._top / "disk", [])
            self.site.run("sh", "-ec", f"{MACHINE}\nchmod 755 /run")
            self.site.run("install", "-d", "-m755", self.site.disk)
            self.site.run("install", "-d", "-m755", "-o", self._case.user, self.site.disk / "home")
            self._resources = list(self._case.make(self.site))
            stack.callback(self._stop_nodes)
            self._start_nodes()
            self.push(stack.pop_all())
        return self

    def _start_nodes(self):
        for _ in range(2):
            self._nodes.append(Node(self._top / f"node{next(self._numbers)}", self.site.inside))

    def _stop_nodes(self):
        with contextlib.ExitStack() as stack:
            while self._nodes:
                stack.callback(self._nodes.pop().finish)

    def _outside(self, path):
        """Return the name by which this process reaches a path of the machine."""
        return self._root / path.relative_to("/")

    # --- the run without replacements ---------------------------------------------------------------------------------

    def learn(self) -> str:
        """Create the data, and move the resources once. Return the reason if they do not start at all."""
        first, second = self._nodes
        if refusal := first.start(self._resources):
            first.stop(planned=False)
            return refusal
        self._observe(first)
        self._store_changes(first)
        self.site.run("cp", "-a", self.site.disk, self._top / "saved")
        began_s = time.monotonic()
        assert "" == second.start(self._current())
        self._pending_ms = max(PENDING_MS_MIN, round(2_000 * (time.monotonic() - began_s)))
        self._observe(second)
        named = {path for node in self._nodes for path in node.paths()}
        resolved = {path.resolve() for path in named if path.is_relative_to(self.site.disk)}
        self._used = {used for path in named | resolved for used in (path, *path.parents)}
        # A name that only one monitor has used is that of a temporary file.
        missing = (first.paths() & second.paths()) - self._controlled.keys()
        self._missing = {path for path in missing if path.parent in self._writable and not self._outside(path).exists()}
        assert self._controlled, f"{self._case.user} controls nothing"
        return ""

    def _observe(self, node):
        """Note what the user controls while the resources run, and after their stop."""
        self._use(node, must_work=True)
        self._controlled = self._discover()
        node.stop(planned=True)
        self._controlled |= self._discover()
        node.delete()

    def _store_changes(self, node):
        """Keep what the service would: the checkpoints, and the end of Initialize."""
        changes = {(change.resource, change.name): change.value for change in node.driver.received(PropertyChanged)}
        for index, resource in enumerate(self._resources):
            private = {**resource.private, "Initialize": 0} if "Initialize" in resource.private else resource.private
            saved = [replace(point, content=changes[resource.resource, point.id]) for point in resource.checkpoints]
            self._resources[index] = replace(resource, private=private, checkpoints=tuple(saved))

    def _current(self, **changes):
        """Return the resources, with checkpoints that no monitor has restored yet."""
        resources = []
        for resource in self._resources:
            checkpoints = tuple(replace(point, version=next(self._numbers)) for point in resource.checkpoints)
            resources.append(replace(resource, checkpoints=checkpoints, **changes))
        return resources

    def _discover(self):
        """Return the paths that the user can replace, each with whether it is a directory."""
        # Root lists the directories, because the user may be able to enter one that it cannot read.
        directories = self._find(self.site.disk, *LOCAL_DIRECTORIES, "-xdev", "-type", "d")
        writable = self._find(*directories, "-maxdepth", "0", "-writable", "-executable", prefix=self._as_user())
        self._writable.update(writable)
        controlled = {}
        for directory in writable:
            with contextlib.suppress(FileNotFoundError):
                controlled |= self._replaceable_in(directory)
        return controlled

    def _find(self, *arguments, prefix=()):
        """Return what ``find`` prints. It reports errors for files that the server deletes meanwhile."""
        command = [*self.site.inside, *prefix, "find", *arguments]
        return list(map(Path, subprocess.run(command, capture_output=True, text=True, cwd="/").stdout.splitlines()))

    def _replaceable_in(self, directory):
        status = self._outside(directory).stat()
        replaceable = {}
        for entry in self._outside(directory).iterdir():
            with contextlib.suppress(FileNotFoundError):
                owners = (status.st_uid, entry.lstat().st_uid)
                if not status.st_mode & stat.S_ISVTX or self._account.pw_uid in owners:
                    replaceable[directory / entry.name] = entry.is_dir()
        return replaceable

    def _as_user(self):
        return ("setpriv", f"--reuid={self._account.pw_uid}", f"--regid={self._account.pw_gid}", "--clear-groups")

    # --- the choice of trials -----------------------------------------------------------------------------------------

    def all_trials(self) -> list[Trial]:
        if self._case.is_slow:
            directories, files = self._by_levels(self._controlled.keys() & self._used | self._missing)
            return [*directories, *files]
        unused = self._controlled.keys() - self._used
        alone = self._controlled.keys() - unused if len(unused) > FEW else self._controlled.keys()
        trials = []
        for path in sorted({*alone, *self._missing}):
            kinds = [Replacement.PRIVATE, Replacement.FIFO]
            if self._controlled.get(path):
                kinds += [Replacement.PUBLIC, Replacement.EMPTY]
            trials += [Trial((path,), kind) for kind in kinds]
        files = {path for path in alone if not self._controlled[path]}
        trials += _by_level(files, Replacement.EMPTY, Replacement.DANGLING)
        trials += _by_level(self._missing, Replacement.EMPTY, Replacement.DANGLING)
        trials += _by_level(self._controlled.keys() - alone, Replacement.PRIVATE, Replacement.EMPTY, Replacement.FIFO)
        return trials

    def sample(self) -> list[Trial]:
        """Return a few trials: the upper two levels of the directories and of the files that the monitor uses."""
        directories, files = self._by_levels(self._controlled.keys() & self._used)
        return [*directories[:4], *files[:4]]

    def _by_levels(self, paths):
        """Return the trials of the directories among these paths, and those of the others."""
        directories = {path for path in paths if self._controlled.get(path)}
        return (
            _by_level(directories, Replacement.PRIVATE, Replacement.EMPTY),
            _by_level(paths - directories, Replacement.PRIVATE, Replacement.FIFO),
        )

    def describe(self, trial) -> str:
        names = [str(path).removeprefix(f"{self.site.disk}/") for path in trial.paths]
        more = f" and {len(names) - 3} more" if names[3:] else ""
        return f"{', '.join(names[:3])}{more} as {trial.replacement.value}"

    # --- one trial ----------------------------------------------------------------------------------------------------

    def faults(self, trial) -> list[str]:
        """Replace the paths under the running resources, then check, move and delete those. Return what went wrong."""
        self._restore()
        self.refusal = ""
        assert "" == self._nodes[0].start(self._current()), "the resources do not start before the replacement"
        with Targets(self._top / "root") as targets:
            links = {path: targets.add(self._outside(path), trial.replacement) for path in trial.paths}
            targets.watch()
            try:
                self._life_cycle(links, planned=trial.replacement is not Replacement.EMPTY)
                hangs = []
            except Hang as hang:
                hangs = [str(hang)]
            faults = [*hangs, *targets.uses(), *self._leaks()]
            self._undo(links)
        if faults:  # The monitors may have blocked threads, and their logs the marker.
            self._stop_nodes()
            self._start_nodes()
        return faults

    def _life_cycle(self, links, *, planned):
        first, second = self._nodes
        # A server may block on a FIFO by itself, until the pending timeout.
        first.set_pending_timeout(self._pending_ms)
        self._replace(links)
        self._use(first)
        first.stop(planned=planned)
        self._replace(links)  # The server or the monitor may have removed a link.
        self._query()
        self.refusal = second.start(self._current(pending_timeout_ms=self._pending_ms))
        self._use(second)
        second.stop(planned=not planned)
        self._replace(links)
        second.delete()
        first.delete()

    def _replace(self, links):
        lines = "".join(f"{path}\t{target}\n" for path, target in links.items())
        self.site.run(*self._as_user(), PYTHON, "-ISc", AS_THE_USER, input=lines, cwd="/")

    def _use(self, node, *, must_work=False):
        node.check(self._case.is_settled)
        answer = node.failure() or self._case.client(self.site)
        assert not must_work or (not node.failure() and self._case.answer in answer), answer

    def _query(self):
        """Do what the service does outside the monitor: check the readiness and the configuration, and read logs."""
        thread = threading.Thread(target=self._run_queries, daemon=True)
        thread.start()
        deadline_s = time.monotonic() + MARGIN_S
        while thread.is_alive():
            if waits_for_fifo(os.getpid()) or time.monotonic() > deadline_s:
                raise Hang("the service is blocked in ready, in check_config or in reading the log file")
            thread.join(0.05)

    def _run_queries(self):
        for resource in self._resources:
            kind, values = built_in_type(resource.type), resource.private
            call_ready(kind, values)
            check = ConfigCheck(
                type=resource.type, name="R", values=values, changed=tuple(values), providers=resource.providers
            )
            with contextlib.suppress(ClusterError):
                run_check(kind, check, limit_s=self._pending_ms / 1000)
            if log := kind.external_log(values):
                with contextlib.suppress(OSError):
                    list(LogFile(Path(log.name)).backwards())

    def _leaks(self):
        """Return where the contents of root's files have appeared."""
        logs = [node.driver.directory.parent for node in self._nodes]
        found = self.site.run("grep", "-rlsF", "-Dskip", MARKER, self.site.disk, *LOCAL_DIRECTORIES, *logs, check=False)
        places = found.splitlines()
        for node in self._nodes:
            places += [type(report).__name__ for report in node.driver.received(object) if MARKER in repr(report)]
            node.driver.reports.clear()
        return [f"root's text is in {place.removeprefix(f'{self._top}/')}" for place in dict.fromkeys(places)]

    def _undo(self, links):
        """Put the originals back, because PostgreSQL replicas recognise their data by its inode number."""
        for path in map(self._outside, links):
            aside = path.with_name(path.name + ASIDE)
            with contextlib.suppress(FileNotFoundError):
                kind = path.lstat().st_mode
                if stat.S_ISFIFO(kind):
                    _release(path)
                elif stat.S_ISLNK(kind):
                    path.unlink()
                elif stat.S_ISDIR(kind) and os.path.lexists(aside):
                    shutil.rmtree(path)
            with contextlib.suppress(FileNotFoundError):
                aside.replace(path)

    def _restore(self):
        self.site.run("rsync", "-a", "--delete", "--modify-window=-1", f"{self._top}/saved/", self.site.disk)


def check_contract(case, choose_trials):
    """Run the chosen trials of a case, and fail with the faults of all of them."""
    failures = []
    with Sweep(case) as sweep:
        if refusal := sweep.learn():
            print(f"\nrefused: {refusal}")
            assert case.runs_as_root and re.search(EXPOSED, refusal), refusal
            return
        selection = os.environ.get("CLUSSVC_TRIAL", "")
        trials = [trial for trial in choose_trials(sweep) if re.search(selection, sweep.describe(trial))]
        print(f"\n{len(trials)} trials", flush=True)
        assert trials
        for trial in trials:
            began_s = time.monotonic()
            faults = sweep.faults(trial)
            outcome = f"{sweep.describe(trial)}: {'; '.join(faults[:FAULTS_SHOWN]) or 'passed'}"
            print(f"{time.monotonic() - began_s:5.1f} s  {outcome} [{sweep.refusal or 'started'}]", flush=True)
            if faults:
                failures.append(outcome)
    assert not failures, "\n".join(failures)


def _release(fifo):
    """Remove a FIFO, and let the threads that wait for it continue."""
    descriptor = os.open(fifo, os.O_RDWR)
    fifo.unlink()
    os.close(descriptor)


def _by_level(paths, *replacements):
    levels = {}
    for path in sorted(paths):
        levels.setdefault(len(path.parts), []).append(path)
    return [Trial(tuple(levels[level]), kind) for level in sorted(levels) for kind in replacements]
