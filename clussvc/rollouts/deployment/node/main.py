"""The process of one hook or one-off command. Its argument is its record, and its standard input has the job."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.programs.hooks import CommandState
from clussvc.model.user_input.program_hooks import IMAGE, PREPARE_COMMAND, RELEASE_COMMAND, has_command
from clussvc.resources.types.application.preparation import PreparationRecords
from clussvc.resources.types.application.program import command_of
from clussvc.rollouts.deployment.node import containers, programs
from clussvc.rollouts.deployment.node.output import CallerOutput, HookOutput, Output
from clussvc.rollouts.deployment.node.records import CommandRecord, Job
from clussvc.rollouts.deployment.node.supervisor import POLL_S, Supervisor, Unsuccessful
from clussvc.system import codec, masking
from clussvc.system.host.accounts import provide_users
from clussvc.system.process.priority import reset_priority
from clussvc.system.syscalls import LIBC


class _Runner:
    """Runs a job, after the resource's preparation if this node has missed that."""

    def __init__(self, record: CommandRecord, job: Job) -> None:
        self._record = record
        self._job = job
        self._values = job.spec.private
        self._run = record.directory.parent.parent
        self._preparations = PreparationRecords(self._run)
        self._supervisor = Supervisor(record, job)

    def run(self) -> CommandState:
        """Return the outcome."""
        if self._job.missing_disk():
            return CommandState(phase="skipped", reason=f"needs {self._job.missing_disk()}, which is not mounted there")
        try:
            with _start_errors():
                self._prepare()
        except Unsuccessful as ended:
            if self._job.purpose == "prepare":
                return ended.state
            return CommandState(phase="failed", reason=f"did not start, because the preparation {ended.state.reason}")
        try:
            with _start_errors():
                if self._job.purpose == "release":
                    self._release()
                elif self._job.purpose == "run":
                    self._one_off()
        except Unsuccessful as ended:
            return ended.state
        return CommandState(phase="succeeded", exit_status=0)

    def _is_prepared(self) -> bool:
        if not self._job.preparation:
            return True
        if self._job.purpose == "prepare" and not self._job.reuse:
            return False
        is_done = self._preparations.is_done(self._job.preparation)
        return is_done and (IMAGE not in self._values or containers.has_image(self._supervisor))

    def _prepare(self) -> None:
        if self._is_prepared():
            return
        with self._exclusive():
            if self._is_prepared():
                return
            with self._logged("preparation") as output:
                if IMAGE in self._values:
                    containers.pull(self._supervisor, output)
                if has_command(self._values, PREPARE_COMMAND):
                    self._preparations.forget(self._job.preparation)
                    self._execute(command_of(self._values, PREPARE_COMMAND), output, prepares=True)
            paths = [] if IMAGE in self._values else programs.release_paths(self._values)
            for path in paths[:1]:
                _sync_file_system(path)
            self._preparations.record_success(self._job.preparation, paths)

    def _release(self) -> None:
        with self._exclusive(), self._logged("release step") as output:
            self._execute(command_of(self._values, RELEASE_COMMAND), output)

    def _one_off(self) -> None:
        output = CallerOutput(self._record)
        self._execute(self._job.argv, output)
        if output.is_truncated:
            reason = "exited with status 0, but its output was too long and is incomplete. Write it to a file"
            raise Unsuccessful(CommandState(phase="failed", reason=reason))

    def _execute(self, argv: Sequence[str], output: Output, *, prepares: bool = False) -> None:
        provide_users(self._job.spec.system_users)
        run = containers.run if IMAGE in self._values else programs.run
        run(self._supervisor, argv, output, prepares=prepares)

    @contextlib.contextmanager
    def _exclusive(self) -> Iterator[None]:
        """Wait until no other hook of the resource runs on this node."""
        locks = self._run / "hook-locks"
        locks.mkdir(0o700, exist_ok=True)
        with (locks / quote(self._job.spec.resource, safe="")).open("w") as lock:
            while True:
                with contextlib.suppress(BlockingIOError):
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                self._supervisor.require_wanted()
                time.sleep(POLL_S)
            yield

    @contextlib.contextmanager
    def _logged(self, title: str) -> Iterator[HookOutput]:
        output = HookOutput(self._run, self._job)
        output.mark(f"{title} started")
        try:
            with _start_errors():
                yield output
        except Unsuccessful as ended:
            output.mark(f"{title} {ended.state.reason}")
            raise Unsuccessful(replace(ended.state, reason=output.quoted(ended.state.reason))) from None
        output.mark(f"{title} succeeded")


@contextlib.contextmanager
def _start_errors() -> Iterator[None]:
    try:
        yield
    except (ClusterError, OSError, subprocess.TimeoutExpired) as error:
        cause = masking.redactor().redact(error_text(error))
        raise Unsuccessful(CommandState(phase="failed", reason=f"could not run: {cause}")) from error


def _sync_file_system(directory: str) -> None:
    """Flush the release, so that its record cannot survive a power loss that its files do not."""
    with contextlib.suppress(OSError):
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)  # unguarded: nothing is read or written
        LIBC.syncfs(descriptor)
        os.close(descriptor)


def main() -> None:
    """Run the job, and store its outcome."""
    reset_priority()
    os.umask(0o022)
    record = CommandRecord(Path(sys.argv[1]))
    job = codec.from_plain(Job, json.load(sys.stdin))
    spec = job.spec
    names = (spec.name, spec.group_name, spec.node_name)
    masking.know_properties(spec.resource, masking.Properties(spec.private, spec.secret_names, names))
    record.finish(_Runner(record, job).run())


if __name__ == "__main__":
    main()
