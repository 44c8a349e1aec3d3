"""Runs the actions of ``tool`` for a resource or a job."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Protocol

from clussvc.plugin import masking
from clussvc.plugin.jobs import ClusterError, Job
from clussvc.plugin.types import Resource

REQUEST_VARIABLE: Final = "CLUSSVC_BACKUP_REQUEST"
PROGRESS: Final = "progress="
ANSWER: Final = "answer="
NO_LIMIT_MS: Final = 7 * 24 * 3_600_000


class Runner(Protocol):
    """Runs a command as root with further environment variables, and returns its output."""

    def __call__(self, words: Sequence[str], environment: Mapping[str, str], /) -> str: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Restored:
    """The result of a recovery."""

    backup: str
    timeline: int
    gtid: str
    reached_s: int
    """The data are those of this Unix time."""
    last_commit_s: int
    """The time of the last replayed transaction; 0 if there was none."""
    prepared: int
    """The number of XA transactions that are prepared, but not decided."""


class BackupTool:
    """The tool for the database with these properties. All methods raise ClusterError."""

    def __init__(self, values: Mapping[str, Any], run: Runner) -> None:
        self._values = dict(values)
        self._run = run

    @classmethod
    def for_resource(cls, resource: Resource, values: Mapping[str, Any], limit_ms: int = NO_LIMIT_MS) -> BackupTool:
        """Run it as a process of the resource."""
        return cls(
            values, lambda words, variables: resource.run(words, environment=variables, limit_ms=limit_ms).output
        )

    @classmethod
    def for_job(cls, job: Job, values: Mapping[str, Any]) -> BackupTool:
        """Run it in a job, which shows its progress."""
        show = _progress_filter(job.progress)

        def run(words: Sequence[str], variables: Mapping[str, str]) -> str:
            return job.run([*words, "--progress"], environment=variables, on_line=show).output

        return cls(values, run)

    def call(self, action: str, **arguments: Any) -> Any:
        """Return the result of a method of ``tool.Actions``."""
        request = json.dumps({"values": self._values, "arguments": arguments})
        installation = Path(__file__).parents[__name__.count(".")]  # unguarded: the product's own files
        environment = {REQUEST_VARIABLE: request, "PYTHONPATH": str(installation)}
        output = self._run([sys.executable, "-P", "-m", f"{__package__}.tool", action], environment)
        answers = [line.removeprefix(ANSWER) for line in output.splitlines() if line.startswith(ANSWER)]
        if not answers:
            raise ClusterError("backup-failed", f"the backup tool was interrupted: {masking.tail(output, 600)}")
        answer = json.loads(answers[-1])
        if "error" in answer:
            raise ClusterError(answer["code"], answer["error"])
        return answer["result"]

    def needed_bytes(self) -> int:
        """Return the disk space that ``restore_latest`` needs."""
        return int(self.call("plan", target={})["needed_bytes"])

    def restore_latest(self, scratch: Path) -> Restored:
        """Restore the newest backup with the whole archive into ``scratch/data``. The server's user owns ``scratch``.

        This uses no live server and only reads the repository. ``scratch_server`` starts a server on the result. Among
        the error codes are ``no-repository``, ``no-backups``, ``wrong-passphrase``, ``backup-damaged``,
        ``archive-gap``, ``disk-full`` and ``restore-failed``.
        """
        return Restored(**self.call("restore", target={}, scratch=str(scratch)))


def _progress_filter(show: Callable[[str], None]) -> Callable[[str], None]:
    def on_line(line: str) -> None:
        if line.startswith(PROGRESS):
            show(line.removeprefix(PROGRESS))

    return on_line
