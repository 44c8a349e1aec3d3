"""Access to a pgBackRest repository, from a job or from the replica resource."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin import masking
from clussvc.plugin.types.base import Finished
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.catalog import Archive, Catalog, History
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.logs.program_output import parsing
from clussvc.resources.types.postgresql.server.user_access import chunks_of, temporary_directory
from clussvc.system.guarded import GuardedPath
from clussvc.system.guarded.path import READ_BYTES_MAX
from clussvc.system.host.distribution import package_hint
from clussvc.system.process.run_as import owner_ids

Run = Callable[[Sequence[str]], Finished]
"""Runs a command as the server's user."""
FAILED: Final = "repository-failed"
_STATUS_UNREADABLE: Final = 99
_WARNINGS_TO_STDERR: Final = ("--log-level-console=off", "--log-level-stderr=warn")


class Repository:
    """One stanza, with its configuration file in Folder. Raises ClusterError(``repository-failed``)."""

    def __init__(self, values: Mapping[str, PropertyValue], run: Run) -> None:
        self.values, self._run = values, run
        self.options = pgbackrest.pairs(values, "BackupOptions")
        self.name = f"the stanza {values['BackupStanza']} in {self.options.get('repo1-path')}"

    def call(self, *arguments: str) -> str:
        """Run pgBackRest, and return its standard output."""
        if not shutil.which("pgbackrest"):
            package = package_hint("pgbackrest")
            raise ClusterError("program-not-found", f"pgBackRest is not installed. Install the package {package}")
        # The runners mix warnings into the output, and keep only the end of a long one.
        with tempfile.NamedTemporaryFile("rb", prefix="clussvc-pgbackrest-") as output:
            os.fchown(output.fileno(), *owner_ids(str(self.values["User"]), ""))
            argv = pgbackrest.session_command(self.values, *_WARNINGS_TO_STDERR, *arguments)
            done = self._run(["sh", "-c", 'exec "$@" >"$0"', output.name, *argv])
            text = b"".join(chunks_of(output, output.name, READ_BYTES_MAX)).decode(errors="replace")
            # Newer versions warn about the configuration on standard output, whatever the log levels are.
            if found := re.search(r"WARN: configuration file contains (.*option '.*')", f"{done.output}\n{text}"):
                raise ClusterError(FAILED, f"pgBackRest rejects the {found[1]}. Correct or remove it")
            if done.status:
                raise self.failure(pgbackrest.failure_reason(done.output))
            return text

    def failure(self, reason: str) -> ClusterError:
        """Return the error for a failed access."""
        return ClusterError(FAILED, f"{self.name} cannot be used: {reason}. Check the repository and its options")

    def catalog(self, *, system: str = "", missing_ok: bool = False) -> Catalog:
        """Return the contents. With ``system``, the stanza must belong to the database with that identifier."""
        found = Catalog.of(self._info())
        if not found.archives and not missing_ok:
            remedy = "Mount the same repository on every node, or create it with 'cluster postgresql setup-backups'"
            raise ClusterError(FAILED, f"{self.name} does not exist on this node. {remedy}")
        if found.archives and system not in ("", theirs := found.archives[-1].system):
            problem = f"belongs to another database (system {theirs}, not {system})"
            raise ClusterError("other-database", f"{self.name} {problem}. Use another stanza or repository")
        return found

    def tablespaces(self, backup: str) -> dict[str, GuardedPath]:
        """Return the locations of a backup's tablespaces, by OID."""
        found = self._info(f"--set={backup}")["backup"]
        if not found:
            raise self.failure(f"the backup {backup} no longer exists")
        return {str(each["oid"]): GuardedPath(each["destination"]) for each in found[0].get("tablespace") or ()}

    def histories(self, archive: Archive) -> dict[int, History]:
        """Return the history files by timeline, without the placeholders for skipped numbers."""
        found = {
            int(name[:8], 16): History(text=self.call("repo-get", self._path(archive, name)), archived_s=each["time"])
            for name, each in self._list(self._path(archive), r"^[0-9A-F]{8}\.history$").items()
        }
        return {timeline: each for timeline, each in found.items() if each.ancestors}

    def last_segment(self, archive: Archive, timeline: int) -> tuple[str, int]:
        """Return the newest archived segment of a timeline and the Unix time of its arrival, or ("", 0)."""
        for directory in sorted(self._list(self._path(archive), f"^{timeline:08X}[0-9A-F]{{8}}$"), reverse=True):
            if files := self._list(self._path(archive, directory), r"^[0-9A-F]{24}-[0-9a-f]{40}(\.[a-z0-9]+)?$"):
                return max(files)[:24], files[max(files)]["time"]
        return "", 0

    def _path(self, archive: Archive, *names: str) -> str:
        return "/".join(("archive", str(self.values["BackupStanza"]), archive.id, *names))

    def _list(self, path: str, pattern: str) -> dict[str, Any]:
        output = self.call("repo-ls", "--output=json", path)
        with parsing("pgbackrest", output):
            found = json.loads(output)
        return {name: each for name, each in found.items() if re.match(pattern, name)}

    def _info(self, *options: str) -> Any:
        # With a wrong passphrase, the message quotes random bytes without escaping them.
        output = self.call("info", "--output=json", *options)
        with parsing("pgbackrest", output):
            (stanza,) = json.loads(output, strict=False)
        for status in (each["status"] for each in stanza["repo"]):
            if re.match(r"\[(Format|Crypto)Error\]", status["message"]):
                raise self.failure("its info file is damaged, or repo1-cipher-type or repo1-cipher-pass is wrong")
            if status["code"] == _STATUS_UNREADABLE:
                raise self.failure(masking.head(" ".join(status["message"].splitlines()[:2]), 400).rstrip("."))
        return stanza


@contextlib.contextmanager
def opened(values: Mapping[str, PropertyValue], run: Run) -> Iterator[Repository]:
    """Open a repository with a temporary configuration, which need not be that of a running replica."""
    if problems := list(pgbackrest.problems(values)):
        raise ClusterError("bad-property", "; ".join(problems))
    # unguarded: the directory is root's own
    parent = "/run" if os.access("/run", os.W_OK) else None  # The secrets then do not outlast a crash.
    with temporary_directory(str(values["User"]), "clussvc-pgbackrest-", parent) as directory:
        layout = replace(ReplicaLayout.of(values), directory=directory)
        layout.write(pgbackrest.CONFIG, pgbackrest.config_text(values, layout.directory))
        yield Repository({**values, "Folder": str(directory)}, run)
