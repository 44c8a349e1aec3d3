"""A directory without a shared disk: its owner copies it to the other nodes with rsync, periodically and before a move.

    Folder    absolute, the same on all nodes; on the first owner, create the empty file .synced in it
    Nodes     the node names, separated by commas
    Target    the rsync destination on another node, which must also be readable; by default ssh, with root's key
    Interval  seconds between two rounds
    User      the user that reads and writes the files on all nodes; needed unless only root can change Folder.
              It must own Folder on every node. User=root keeps all owners, but trusts everybody who can write there.

A crash loses what was written since the last round. The cluster records which nodes have that round, and starts the
group only there. Each copy also has its history in .synced, so that an older one never replaces a newer one, even if
the cluster has no record. Files that a round overwrites or deletes on another node are kept there in .replaced, one
version each. SQLite databases are sent as snapshots. Before a node uses a copy that it has received, it undoes an
interrupted round and any changes that were made there, or fetches the copy again.
"""

import contextlib
import json
import os
import re
import shlex
import shutil
import sys
import threading
import time
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import clussvc.plugin
from clussvc.plugin.jobs import ClusterError
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.replication import FileCopy, ReplicaStatus

DEFAULTS = {"Folder": "", "Nodes": "", "Target": "{node}:{folder}", "Interval": 60}
KNOWN_PROPERTIES = (*DEFAULTS, "User")
MARK, STATE, REPLACED = ".synced", ".synced.d", ".replaced"
OWN_FILES = [f"--exclude=/{name}" for name in (MARK, STATE, REPLACED)]
ENVIRONMENT = {"RSYNC_RSH": "ssh -oBatchMode=yes -oConnectTimeout=5", "TZ": "UTC"}
KEPT_MAX = 10
"""More directories .replaced/kept-TIME than this raise a warning. Each may have the only copy of some changes."""
RUNS_MAX = 500
"""The length of a copy's history. A node that has missed more starts is no longer recognised as behind."""
PASSES_MAX = 2
"""How often a round sends files that change meanwhile."""
DOUBTFUL_MAX = 400
"""How many paths fit on a command line."""
DAY_MS, QUERY_MS, FAILOVER_QUERY_MS = 86_400_000, 15_000, 3_000
RETRY_S, REPORT_S, OVERDUE_S = 3, 20, 300
RESEND_S = 600
"""How often an unchanged directory is sent again, which repairs what was changed on the other nodes."""
FAILURES = (OSError, ValueError, RuntimeError, ClusterError)


# --- The history of a copy --------------------------------------------------------------------------------------------


class Run(NamedTuple):
    """One start of the resource."""

    number: int
    id: str
    """It begins with the time, which decides between equal numbers."""
    first_round: int
    """The round of the copy from which it started."""
    forced: bool


class Copy(NamedTuple):
    """The contents of .synced. An empty file, from an administrator or from release 0.5.0, is a copy without runs."""

    runs: tuple[Run, ...] = ()
    round: int = 0
    """Counts the rounds that had changes, across all runs."""
    live: bool = False
    """Programs may have written here since that round."""
    received: bool = False
    """Another node has sent it. Only on the last owner may an administrator change the files of a stopped group."""
    receiving: bool = False
    """The files are not those of that round: a later one has begun to replace them, or somebody has changed them."""
    contents: str = ""
    """The name of the list with which that round can be undone."""
    resource: str = ""
    term: int = 0
    """With ``resource``, the cluster's record under which the copy was made."""
    adopted: str = ""
    """The newest change in the files with which the first run started."""
    copied_s: tuple[tuple[str, int], ...] = ()
    """For each node, the time of its last copy."""

    @property
    def rank(self) -> tuple[object, ...]:
        """A key by which newer copies sort last."""
        return (self.runs[-1][:2] if self.runs else (), self.round, self.live)


def parse_mark(text: str) -> Copy:
    """Return the copy that a mark describes. Text of an administrator counts as none."""
    try:
        fields = json.loads(text)
        copy = Copy(**{name: fields[name] for name in Copy._fields})
        return copy._replace(runs=tuple(Run(*run) for run in copy.runs))
    except ValueError, TypeError, KeyError:
        return Copy()


def lead(copy: Copy, other: Copy) -> int | None:
    """Return how many rounds the copy has that the other lacks, or None if they have no common history."""
    own, others = _last_rounds(copy), _last_rounds(other)
    common = [min(own[run], others[run]) for run in own if run in others]
    return copy.round - common[-1] if common else None


def _last_rounds(copy: Copy) -> dict[str, int]:
    ends = [*(run.first_round for run in copy.runs[1:]), copy.round]
    return {run.id: end for run, end in zip(copy.runs, ends, strict=False)}


def may_replace(old: Copy, new: Copy) -> bool:
    """Return whether ``new`` supersedes ``old``. A crash may have left a single round on only some of the nodes."""
    known = {run.id for run in old.runs}
    return lead(old, new) in (0, 1) or any(run.forced and run.id not in known for run in new.runs)


def has_own_data(old: Copy | None, new: Copy) -> bool:
    """Return whether ``old`` may have files that never reached ``new``."""
    return old is None or old.live or lead(old, new) != 0


# --- Files, here and on other nodes -----------------------------------------------------------------------------------


class Folder:
    """The directory on all nodes. Its methods raise one of FAILURES."""

    def __init__(self, resource: Any) -> None:
        self.resource = resource
        self.path = str(resource.Folder).rstrip("/")
        self.user = str(resource.properties.get("User") or "")
        names = re.findall(r"\w[\w.-]*", str(resource.Nodes))
        self.peers = [name for name in dict.fromkeys(names) if name.casefold() != resource.node_name.casefold()]
        self.deadline_s: float | None = None
        self._helper = _helper_source()

    def act(self, action: str, *arguments: str) -> Any:
        """Run an action of helpers/folder_files.py as the user, and return its result."""
        return self._act([action, self.path, *arguments], "" if self.user == "root" else self.user)

    def _act(self, arguments: Sequence[str], user: str) -> Any:
        python = os.path.realpath(sys.executable)  # unguarded: the product's own interpreter
        words = [python, "-I", "-S", "-c", self._helper, *arguments]
        return json.loads(self._run(words, user=user).splitlines()[-1])

    def _run(self, words: Sequence[str], *, user: str = "", limit_ms: int = DAY_MS) -> str:
        if self.deadline_s is not None:
            limit_ms = min(limit_ms, max(1, int((self.deadline_s - time.monotonic()) * 1000)))
        done = self.resource.run(words, environment=ENVIRONMENT, user=user, limit_ms=limit_ms)
        if done.status not in (0, 24):  # 24: a file has vanished meanwhile.
            error = FileNotFoundError if done.status == 23 and re.search(r"\(2\)$", done.output, re.M) else OSError
            raise error(done.output.partition("\n")[0].strip() or f"{words[0]} has exited with status {done.status}")
        return str(done.output)

    def _rsync_words(self) -> list[str]:
        words = ["rsync", "--archive", "--fsync", "--timeout=20", "--modify-window=-1", "--no-motd"]
        if self.user and self.user != "root":  # rsync gives up root on both nodes, after ssh has used root's key.
            words += [f"--copy-as={self.user}", f"--remote-option=--copy-as={self.user}"]
        return words

    def rsync(self, *arguments: str, limit_ms: int = DAY_MS) -> None:
        """Run rsync."""
        self._run([*self._rsync_words(), *arguments], limit_ms=limit_ms)

    def on(self, node: str | None) -> str:
        """Return rsync's name for the directory on a node, or on this one."""
        if node is None:
            return self.path
        return str(self.resource.Target).replace("{node}", node).replace("{folder}", self.path).rstrip("/")

    def own_mark(self, *, asks_peers: bool = False) -> Copy:
        """Read this node's mark. With ``asks_peers``, the error says whether another node has a copy."""
        mark = GuardedPath(self.path, MARK)
        if not mark.exists():
            raise RuntimeError(self._describe_missing_copy(asks_peers))
        return parse_mark(mark.read_text(errors="replace"))

    def _describe_missing_copy(self, asks_peers: bool) -> str:
        node = self.resource.node_name
        mark = shlex.quote(f"{self.path}/{MARK}")
        touch = f"run 'touch {mark}' on {node}"
        if asks_peers and all(map(self._has_no_mark, self.peers)):
            return f"no node has a copy yet. To use {node}'s files, {touch}"
        return f"{node} has no copy. To fill an empty directory from the other nodes, or to use its files, {touch}"

    def _has_no_mark(self, node: str) -> bool:
        try:
            self.rsync("--list-only", f"{self.on(node)}/{MARK}", limit_ms=QUERY_MS)
        except FAILURES as error:
            return isinstance(error, FileNotFoundError)
        return False

    def mark_on(self, node: str, limit_ms: int = QUERY_MS) -> Copy | None:
        """Fetch a node's mark, or return None if it has no copy."""
        try:
            self.rsync("--ignore-times", f"{self.on(node)}/{MARK}", f"{self.path}/{STATE}/", limit_ms=limit_ms)
        except FileNotFoundError:
            return None
        mark = GuardedPath(self.path, STATE, MARK)
        return parse_mark(mark.read_text(errors="replace")) if not mark.is_symlink() and mark.is_file() else None

    def write_mark(self, copy: Copy, node: str | None = None) -> None:
        """Replace the mark on a node, or on this one."""
        self.act("write_mark", MARK if node is None else f"{STATE}/mark", json.dumps(copy._asdict()))
        if node is not None:
            self.rsync("--ignore-times", f"{self.path}/{STATE}/mark", f"{self.on(node)}/{MARK}", limit_ms=QUERY_MS)

    def newest_change(self, node: str | None = None) -> str:
        """Return the time of the newest change in a node's files. Only that can compare copies without a history."""
        listing = [*self._rsync_words(), "--list-only", *OWN_FILES, f"{self.on(node)}/"]
        return str(self._act(["newest_change", "/", *listing], ""))

    def fetch_files(self, node: str, backups: str) -> None:
        """Replace this node's files by those of another, where nothing writes."""
        self.rsync(
            *_replacing(backups), "--checksum", "--delete-after", *OWN_FILES, f"{self.on(node)}/", f"{self.path}/"
        )

    def send_files(self, node: str, backups: str, *, compares_all: bool = False) -> None:
        """Replace a node's files, with the snapshots in place of the databases. Their journals are deleted there.

        rsync skips a file whose size and time are equal, so the contents of doubtful files, or of all, are compared.
        """
        databases = json.loads(GuardedPath(self.path, STATE, "database-names").read_text())
        rules = [f"--filter=- /{_pattern(name)}" for name in databases]
        rules += [f"--filter=H /{_pattern(name + end)}" for name in databases for end in ("-wal", "-shm", "-journal")]
        doubtful = json.loads(GuardedPath(self.path, STATE, "doubtful").read_text())
        if compares_all or len(doubtful) > DOUBTFUL_MAX:
            rules, doubtful = [*rules, "--checksum"], []
        self.rsync(*_replacing(backups), "--delete-after", *OWN_FILES, *rules, f"{self.path}/", f"{self.on(node)}/")
        if files := [f"{self.path}/./{name}" for name in doubtful]:
            options = ["--checksum", "--relative", "--no-implied-dirs", "--ignore-missing-args"]
            self.rsync(*_replacing(backups), *options, *files, f"{self.on(node)}/")
        if snapshots := [f"{self.path}/{STATE}/databases/./{name}" for name in databases]:
            self.rsync(*_replacing(backups), "--relative", "--no-implied-dirs", *snapshots, f"{self.on(node)}/")

    def send_copy(self, node: str, old: Copy | None, new: Copy, *, compares_all: bool) -> bool:
        """Replace a node's copy. Returns whether the directory has changed meanwhile."""
        undo = f"{STATE}/undo/{time.time_ns()}"
        is_retry = old is not None and old.receiving
        backups = _kept_directory() if has_own_data(old, new) else undo if is_retry else REPLACED
        contents = "contents-b" if old is not None and old.contents == "contents-a" else "contents-a"
        if old is not None:
            self.write_mark(old._replace(receiving=True), node)
        self.send_files(node, backups, compares_all=compares_all)
        verdict, passes = self.act("verify", contents), 1
        while verdict != "exact" and passes < PASSES_MAX:
            self.act("prepare")
            self.send_files(node, f"{undo}-{passes}")
            verdict, passes = self.act("verify", contents), passes + 1
        if verdict == "unsafe":
            raise RuntimeError("new SQLite databases keep appearing during the round")
        self.rsync("--ignore-times", f"{self.path}/{STATE}/outgoing/", f"{self.on(node)}/{STATE}/")
        self.write_mark(new._replace(live=False, received=True, contents=contents), node)
        if is_retry or passes > 1:
            self.rsync("--delete", f"{self.path}/{STATE}/empty/", f"{self.on(node)}/{STATE}/undo/")
        return passes > 1


def _helper_source() -> str:
    """Read the helper beside this script, or else the installed one. The user may be unable to read either."""
    beside = GuardedPath(os.path.realpath(__file__)).parent  # unguarded: the script is run as root in any case
    for directory in (beside, GuardedPath(clussvc.plugin.__file__).parents[2] / "resource_scripts"):
        with contextlib.suppress(FileNotFoundError):
            return (directory / "helpers/folder_files.py").read_text()
    raise RuntimeError(f"{beside}/helpers/folder_files.py is missing; copy it together with the script")


def _replacing(backups: str) -> list[str]:
    return ["--delay-updates", "--backup", f"--backup-dir={backups}"]


def _kept_directory() -> str:
    return f"{REPLACED}/kept-{time.strftime('%Y%m%dT%H%M%S', time.gmtime())}.{time.time_ns() % 10**9:09}"


def _pattern(name: str) -> str:
    """Return the rsync pattern for a name. A backslash is special only in a pattern with a wildcard."""
    return re.sub(r"([*?[\\])", r"\\\1", name) if re.search(r"[*?[]", name) else name


def _utc(time_s: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(time_s))


# --- The start --------------------------------------------------------------------------------------------------------


class Start:
    """One attempt to make this node's copy the newest one."""

    def __init__(self, folder: Folder, *, is_first: bool) -> None:
        self.folder = folder
        self.copy = self._whole_copy()
        self.record = folder.resource.tell_copies(None)
        self.is_forced = bool(self.record.history and self.record.history.forced)
        is_same_record = self.copy.resource == folder.resource.id and self.copy.term < self.record.term
        self.is_recorded = is_first and bool(self.record.nodes) and is_same_record
        """The cluster has chosen this node by a record that is not older than the copy. Each attempt raises the term,
        so only the first can tell.
        """
        self.marks: dict[str, Copy | None] = {}
        self.silent: dict[str, str] = {}
        down = {name.casefold() for name in self.record.down} if self.is_recorded else ()
        for node in folder.peers:
            try:
                if node.casefold() in down:
                    raise OSError("it is down")
                self.marks[node] = folder.mark_on(node, FAILOVER_QUERY_MS if self.is_recorded else QUERY_MS)
            except FAILURES as error:
                self.silent[node] = str(error)

    def _whole_copy(self) -> Copy:
        copy = self.folder.own_mark()
        if copy.received and copy.contents and not (copy.receiving or self.folder.act("is_intact", copy.contents)):
            self.folder.resource.report_event(
                f"files were changed on {self.folder.resource.node_name} while it was a standby. Those changes are not "
                f"used, and are moved to {self.folder.path}/{REPLACED}/kept-TIME"
            )
            copy = copy._replace(receiving=True)
            self.folder.write_mark(copy)
        if copy.receiving and copy.contents and self.folder.act("roll_back", copy.contents, _kept_directory()):
            copy = copy._replace(receiving=False)
            self.folder.write_mark(copy)
            self.folder.resource.log_information("the copy of the last whole round was restored")
        return copy

    def obstacle(self) -> str:
        """Fetch a newer copy if there is one. Return what the start has to wait for, or ""."""
        if self.is_forced:
            return ""
        if self.copy.runs and self.silent and not self.is_recorded:
            nodes = ", ".join(f"{node} ({error})" for node, error in self.silent.items())
            return f"{nodes}, which may have a newer copy"
        newer = {node: mark for node, mark in self.marks.items() if mark is not None and mark.rank > self.copy.rank}
        for node in sorted(newer, key=lambda node: (newer[node].rank, not newer[node].receiving), reverse=True):
            if self._fetch(node, newer[node]):
                return ""
            if not self.is_recorded:
                return f"a move to {node}, whose newer copy cannot replace this one"
        if self.copy.receiving and not self._fetch_again():
            raise RuntimeError(
                "its copy is incomplete, because a round was interrupted or files were changed here, and the last "
                "owner cannot replace it. Start it on another node"
            )
        if self.copy.received and self.copy.contents and self.folder.act("is_touched", self.copy.contents):
            self._fetch_again()  # An edit may have kept the size and the time. Without the sender, nobody can tell.
        if not self.copy.runs:
            own = self.folder.newest_change()
            for node, mark in self.marks.items():
                if mark is not None and not mark.receiving and self.folder.newest_change(node) > own:
                    return f"a move to {node}, which has newer files"
        return ""

    def _fetch_again(self) -> bool:
        """Fetch the same round from the node that has sent it. Another standby's files may have changed too."""
        equal = {node: mark for node, mark in self.marks.items() if mark is not None and mark.rank == self.copy.rank}
        return any(self._fetch(node, mark) for node, mark in equal.items() if not mark.received)

    def _fetch(self, node: str, newer: Copy) -> bool:
        folder, copy = self.folder, self.copy
        is_older = may_replace(copy, newer) if copy.runs else copy.receiving or folder.newest_change() <= newer.adopted
        if newer.receiving or not is_older:
            return False
        is_own = has_own_data(copy, newer) or copy.receiving or newer.rank == copy.rank
        backups = _kept_directory() if is_own else REPLACED
        folder.write_mark(copy._replace(receiving=True))
        try:
            folder.fetch_files(node, backups)
        except FAILURES as error:
            folder.resource.log_warning(f"the copy on {node} could not be fetched: {error}")
            self.copy = self._whole_copy()
            return False
        self.copy = newer._replace(live=False, contents="")
        folder.write_mark(self.copy)
        folder.resource.log_information(f"the copy on {node} was fetched; replaced files are in {backups}")
        return True

    def begin_run(self) -> tuple[Copy, list[str]]:
        """Add a run to the copy's history. Returns the copy, and the other nodes that have its round."""
        copy, resource = self.copy, self.folder.resource
        marks = {node: mark for node, mark in self.marks.items() if mark is not None and mark.runs}
        equal = [node for node, mark in marks.items() if mark.rank[:2] == copy.rank[:2] and not mark.receiving]
        ahead = [*self.silent, *(node for node, mark in marks.items() if mark.rank > copy.rank)]
        if self.is_forced and ahead:
            copied_s = dict(copy.copied_s).get(resource.node_name.casefold())
            age = f"the copy of {_utc(copied_s)}" if copied_s else "its own copy"
            resource.raise_warning(
                "data-lost:copy",
                f"it was forced to start on {resource.node_name} with {age}. Newer files on {', '.join(ahead)} are "
                f"moved to {self.folder.path}/{REPLACED}/kept-TIME there",
            )
        numbers = [known.runs[-1].number + 1 for known in (copy, *marks.values()) if known.runs]
        run = Run(max([self.record.term, *numbers]), f"{time.time_ns():x}", copy.round, self.is_forced)
        copy = copy._replace(adopted=copy.adopted if copy.runs else self.folder.newest_change())
        copy = copy._replace(
            runs=(*copy.runs, run)[-RUNS_MAX:], live=True, received=False, receiving=False, contents=""
        )
        return copy._replace(resource=resource.id, term=self.record.term), equal


# --- Rounds -----------------------------------------------------------------------------------------------------------


class Owner:
    """Sends the rounds, and tells the cluster which nodes have the last one."""

    def __init__(self, folder: Folder, copy: Copy, equal: Iterable[str]) -> None:
        self.folder, self.resource, self.copy = folder, folder.resource, copy
        self.in_sync = set(equal)
        self.recorded: set[str] | None = None
        self.names: dict[str, str] = {}
        """The cluster's spelling of the nodes that it has accepted."""
        self.has_changes = True
        self.kept: int | None = None
        """The number of directories with kept files, once they were counted."""
        self.current: dict[str, float] = {}
        """The nodes that have the current round, each with the time at which it is sent again."""
        self.compared: set[str] = set()
        """The nodes with which the contents of all files were compared in this run."""
        self.copied_s = dict(copy.copied_s)
        self.reported_s, self.finished_s = 0.0, time.monotonic()
        self.over, self.lock = threading.Event(), threading.Lock()
        self.thread = threading.Thread(target=self._repeat, daemon=True)

    def record(self) -> None:
        """Tell the cluster which nodes are in sync, unless it knows."""
        if self.recorded == self.in_sync:
            return
        nodes, self.recorded = set(self.in_sync), None
        spellings = {spelling for node in nodes for spelling in (node, node.upper(), node.lower())}
        answer = self.resource.tell_copies({self.resource.node_name, *spellings}, term=self.copy.term)
        self.names |= {name.casefold(): name for name in answer.nodes}
        self.recorded, self.reported_s = nodes, 0.0

    def _repeat(self) -> None:
        while not self.over.is_set():
            try:
                with self.lock:
                    self.run_round(sorted(self.folder.peers, key=lambda node: node not in self.in_sync))
                self._check_kept()
            except FAILURES as error:
                if not self.over.is_set():
                    self.resource.log_warning(f"the nodes that are in sync could not be recorded: {error}")
            self.over.wait(int(self.resource.Interval))

    def _check_kept(self) -> None:
        """Warn of many kept directories. Their number does not grow while this node is the owner."""
        if self.over.is_set() or (self.kept is not None and self.kept <= KEPT_MAX):
            return
        try:
            self.kept = kept = self.folder.act("count_kept")
        except FAILURES:
            return  # The round has reported why the directory cannot be read.
        if kept > KEPT_MAX:
            self.resource.raise_warning(
                "kept-data",
                f"{self.folder.path}/{REPLACED} on {self.resource.node_name} has {kept} directories kept-TIME with "
                "changes that were replaced. Save what you need, and delete them",
            )
        else:
            self.resource.clear_warning("kept-data")

    def run_round(self, nodes: Sequence[str], *, is_last: bool = False) -> None:
        """Bring the nodes up to date. Raises only if the cluster does not answer, or the resource is stopping."""
        self.record()  # No round begins while a node that lacks the previous one counts as in sync.
        if not self.has_own_directory():
            return  # The resource fails, and the other nodes take over with their last round.
        began_s, problem = int(time.time()), ""
        try:
            self._prepare()
        except FAILURES as error:
            self.current, self.compared, self.has_changes, problem = {}, set(), True, str(error)
        self.copied_s[self.resource.node_name.casefold()] = began_s
        for node in nodes:
            failure = problem or self._update(node, began_s)
            if not is_last and (self.over.is_set() or not self.resource.may_serve):
                return  # The stop has caused the failure, and its last round decides.
            if node in self.current:
                self.in_sync.add(node)
            else:
                self.in_sync.discard(node)
            self.record()
            self._warn(node, failure)
        self.finished_s = time.monotonic()
        self.resource.clear_warning("copying")
        if is_last or not self.reported_s or self.finished_s - self.reported_s >= REPORT_S:
            self._report()

    def has_own_directory(self) -> bool:
        """Return whether the directory is still the one with which this run has begun."""
        try:
            return self.folder.own_mark().runs[-1:] == self.copy.runs[-1:]
        except FAILURES:
            return False

    def _prepare(self) -> None:
        are_current = not self.has_changes and self.current.keys() == set(self.folder.peers)
        if self.folder.act("prepare", "current" if are_current else "behind") or self.has_changes:
            self.current, self.has_changes = {}, True
            self.copy = self.copy._replace(round=self.copy.round + 1, copied_s=tuple(self.copied_s.items()))
            self.folder.write_mark(self.copy)
            self.has_changes = False

    def _update(self, node: str, began_s: int) -> str:
        """Send the current round unless the node has it. Returns the reason for a failure, or ""."""
        try:
            old = self.folder.mark_on(node)
            is_due = time.monotonic() >= self.current.get(node, 0)
            if is_due or old is None or old.receiving or old.rank[:2] != self.copy.rank[:2]:
                self.current.pop(node, None)
                self._send(node, old, began_s)
                self.current[node] = time.monotonic() + RESEND_S
        except FAILURES as error:
            return str(error)
        self.copied_s[node.casefold()] = began_s
        return ""

    def _send(self, node: str, old: Copy | None, began_s: int) -> None:
        if old is not None and not self._supersedes(node, old):
            raise RuntimeError(
                f"it has files that may be newer, and is not overwritten. To use them, stop the group and run 'cluster "
                f"resource promote' for {node}. To give them up, delete {self.folder.path}/{MARK} there"
            )
        copied_s = tuple({**self.copied_s, node.casefold(): began_s}.items())
        had_changes, self.has_changes = self.has_changes, True  # A second pass consumes the changes that it finds.
        new, compares_all = self.copy._replace(copied_s=copied_s), node not in self.compared
        self.has_changes = self.folder.send_copy(node, old, new, compares_all=compares_all) or had_changes
        self.compared.add(node)
        if old is not None and old.runs and has_own_data(old, self.copy):
            self.resource.report_event(
                f"{node} may have had changes that no other node received. The files that were replaced there are in "
                f"{self.folder.path}/{REPLACED}/kept-TIME"
            )

    def _supersedes(self, node: str, old: Copy) -> bool:
        if may_replace(old, self.copy):
            return True
        return not old.runs and (old.receiving or self.folder.newest_change(node) <= self.copy.adopted)

    def _age(self, node: str) -> str:
        return FileCopy(copied_ms=1000 * self.copied_s.get(node.casefold(), 0))

    def _warn(self, node: str, failure: str) -> None:
        if failure:
            self.resource.raise_warning(f"copy:{node}", f"{node} {self._age(node)}, and gets no rounds: {failure}")
        elif node.casefold() not in self.names:
            self.resource.raise_warning(f"copy:{node}", f"{node} in Nodes is not the name of a node")
        else:
            self.resource.clear_warning(f"copy:{node}")

    def _report(self) -> None:
        self.reported_s = time.monotonic()
        self.resource.tell_standings(
            ReplicaStatus(node=self.names.get(node.casefold(), node), fitness=0, words=self._age(node))
            for node in (self.resource.node_name, *self.folder.peers)
        )

    def check_progress(self) -> None:
        """Warn while a round takes so long that the copies age."""
        if time.monotonic() - self.finished_s > int(self.resource.Interval) + OVERDUE_S:
            ages = "; ".join(f"{node} {self._age(node)}" for node in self.folder.peers)
            self.resource.raise_warning("copying", f"a round has not finished for over {OVERDUE_S} s: {ages}")

    def stop(self) -> None:
        """Send the last round. Only the nodes that receive it stay in sync, so a move to another one turns back."""
        self.over.set()
        limit_s = self.resource.stop_left_ms() / 1000 * 0.8
        self.folder.deadline_s = time.monotonic() + limit_s
        if not self.lock.acquire(timeout=limit_s):
            self.in_sync = set()
            self.record()
            return
        try:
            self.run_round(sorted(self.in_sync), is_last=True)
        finally:
            self.lock.release()
        with contextlib.suppress(*FAILURES):  # The copy then counts as one whose owner has crashed.
            if not self.has_changes and self.has_own_directory():
                self.folder.act("finish", "contents-a")
                stopped = self.copy._replace(live=False, contents="contents-a", copied_s=tuple(self.copied_s.items()))
                self.folder.write_mark(stopped)


owners: list[Owner] = []


# --- Entry points -----------------------------------------------------------------------------------------------------


def check(values: Any) -> str:
    """Validate the properties."""
    folder, interval = str(values.get("Folder", "")), str(values.get("Interval", 60))
    if folder and not re.match("/+[^/.]", folder):
        return f"Folder is {folder!r}; it must be an absolute path below /"
    if not interval.isdecimal() or not int(interval):
        return f"Interval is {interval!r}; it must be a number of seconds"
    return ""


def ready(values: Any) -> str:
    """Check the prerequisites on this node."""
    if not shutil.which("rsync"):
        return "there is no rsync on this node: install the package rsync"
    return _exposure(values)


def _exposure(values: Any) -> str:
    """Return why rsync must not run as root, or "". It would follow the links of another user."""
    if values.get("User") or not values.get("Folder"):
        return ""
    reason = GuardedPath(values["Folder"]).exposure()
    return reason and f"root cannot copy {values['Folder']} safely, because {reason}. Set User to the files' owner"


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Make sure that this node has the newest copy, and start the rounds."""
    if not (resource.Folder and resource.Nodes):
        raise RuntimeError("set Folder and Nodes")
    if problem := _exposure(resource.properties):
        raise RuntimeError(problem)
    folder = Folder(resource)
    folder.own_mark(asks_peers=True)
    folder.act("set_up")
    owner = Owner(folder, *_newest_copy(folder).begin_run())
    folder.write_mark(owner.copy)
    owner.record()
    if behind := [node for node in folder.peers if node not in owner.in_sync]:
        resource.raise_warning("copying", f"the first round has not reached {', '.join(behind)} yet")
    owners.append(owner)
    owner.thread.start()


def _newest_copy(folder: Folder) -> Start:
    """Wait until the start may go on. Fetching a copy may take longer than the pending timeout."""
    resource, finished = folder.resource, threading.Event()
    subject = ["the copies of the other nodes"]

    def report_waiting() -> None:
        while not finished.wait(1):
            resource.report_waiting(subject[0])

    threading.Thread(target=report_waiting, daemon=True).start()
    try:
        start = Start(folder, is_first=True)
        while obstacle := start.obstacle():
            subject[0] = obstacle
            force = f"cluster resource promote {shlex.quote(resource.name)} {resource.node_name} --force"
            resource.raise_warning("waiting", f"it waits for {obstacle}. To use this node's files anyway: {force}")
            retry_s = time.monotonic() + RETRY_S
            resource.wait_until(lambda retry_s=retry_s: time.monotonic() >= retry_s, limit_ms=DAY_MS)
            start = Start(folder, is_first=False)
    finally:
        finished.set()
    resource.clear_warning("waiting")
    return start


def offline(resource: Any) -> None:
    """Run a last round, now that the resources which depend on the directory have stopped."""
    try:
        if owners and not owners[0].over.is_set():
            owners[0].stop()
    except FAILURES as error:
        resource.raise_warning("move-loses-data:copy", f"its last round could not be recorded: {error}")


def terminate(resource: Any) -> None:
    """Start no further round."""
    for owner in owners:
        owner.over.set()


def is_alive(resource: Any) -> bool:
    """Check that the rounds go on."""
    if not owners or owners[0].over.is_set():
        return False
    if not owners[0].has_own_directory():
        raise RuntimeError(
            f"{owners[0].folder.path}/{MARK} is gone or was replaced, so the directory may be another one"
        )
    owners[0].check_progress()
    return owners[0].thread.is_alive()


looks_alive = is_alive
