"""Runs the programs of a backup. They stay in the job's process group, so that they end with it."""

from __future__ import annotations

import contextlib
import os
import subprocess
import tempfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import IO, Final

from clussvc.model.errors import ClusterError

ERROR_LINES: Final = 3
ERROR_BYTES_MAX: Final = 65_536

Stream = IO[bytes] | int


@dataclass(frozen=True, slots=True, kw_only=True)
class Program:
    """A command line with its own variables. Secrets belong in those, since every user can read the arguments."""

    argv: Sequence[str]
    variables: Mapping[str, str]
    purpose: str
    """What follows "could not" in an error."""
    user: int | None = None
    group: int | None = None

    def output(self, *, stdin: Stream = subprocess.DEVNULL, accepted: Collection[int] = (0,)) -> str:
        """Run it, and return its standard output. Raises ClusterError."""
        with self.running(stdin=stdin, accepted=accepted) as process:
            assert process.stdout is not None
            return process.stdout.read().decode(errors="replace")

    @contextlib.contextmanager
    def running(
        self, *, stdin: Stream = subprocess.DEVNULL, stdout: Stream = subprocess.PIPE, accepted: Collection[int] = (0,)
    ) -> Iterator[subprocess.Popen[bytes]]:
        """Provide the process, and then wait for it. An error in the block kills it. Raises ClusterError."""
        with tempfile.TemporaryFile() as errors:
            process = self._start(stdin, stdout, errors)
            try:
                yield process
            except BrokenPipeError:
                process.kill()  # It has exited already, and its own message has the cause.
            except BaseException:
                process.kill()
                raise
            finally:
                _close(process)
            if process.returncode not in accepted:
                cause = _last_lines(errors) or f"it exited with status {process.returncode}"
                name = os.path.basename(self.argv[0])
                raise ClusterError("backup-tool-failed", f"{name} could not {self.purpose}: {cause}")

    def _start(self, stdin: Stream, stdout: Stream, errors: IO[bytes]) -> subprocess.Popen[bytes]:
        basics = {"PATH": os.environ.get("PATH", os.defpath), "HOME": os.path.expanduser("~"), "LC_ALL": "C"}
        try:
            return subprocess.Popen(
                self.argv,
                cwd="/",
                env={**basics, **self.variables},
                stdin=stdin,
                stdout=stdout,
                stderr=errors,
                user=self.user,
                group=self.group,
                extra_groups=None if self.user is None else [],
            )
        except FileNotFoundError:
            raise ClusterError("program-not-found", f"{self.argv[0]} is not installed. Install it") from None


def _close(process: subprocess.Popen[bytes]) -> None:
    for pipe in (process.stdin, process.stdout):
        if pipe is not None:
            with contextlib.suppress(BrokenPipeError):
                pipe.close()
    process.wait()


def _last_lines(errors: IO[bytes]) -> str:
    """Return whole lines, because a part of one could be a part of a secret, which is not masked."""
    start = max(0, errors.seek(0, os.SEEK_END) - ERROR_BYTES_MAX)
    errors.seek(start)
    lines = errors.read().decode(errors="replace").splitlines()[1 if start else 0 :]
    stripped = [line.strip() for line in lines if line.strip()]
    return "; ".join(stripped[-ERROR_LINES:])
