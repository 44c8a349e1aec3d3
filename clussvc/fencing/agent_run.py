"""One run of a fence agent: its parameters go in, and what it says comes out, within its time and up to a limit.

Each run is a process in a session of its own. It is killed with everything that it started when its time is over, and
what it prints is kept up to a limit and otherwise thrown away, so a program that hangs or never ends talking costs no
more than its time.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import IO, Final

from clussvc.model.errors import ClusterError

OUTPUT_BYTES_MAX: Final = 256 * 1024
"""What is kept of each stream; the metadata of the largest agents have about 12 KB."""
DETAIL_LENGTH_MAX: Final = 300
SEARCHED: Final = "/usr/sbin:/sbin:/usr/local/sbin:/usr/bin:/bin:/usr/local/bin"
"""Where agents are looked for after the service's own path."""

_STAMP: Final = re.compile(r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+\s+")
_COMPLAINT: Final = re.compile(r"^(?:ERROR|CRITICAL)(?::root)?:\s*")
_SAYS_NOTHING: Final = ("Please use '-h' for usage", "validate-all failed")
"""What the library of the collection adds to every complaint."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentRun:
    """How one run ended."""

    status: int
    """The exit status; negative: the signal that ended it."""
    output: str
    errors: str
    cut: bool = False
    """It said more than is kept."""

    @property
    def detail(self) -> str:
        """What went wrong by its own words, in one line; for people."""
        ended = f"exit status {self.status}" if self.status >= 0 else f"ended by signal {-self.status}"
        return f"{ended}: {self.complaint or 'it said nothing'}"

    @property
    def complaint(self) -> str:
        """The errors that it tells, or else what it said last; empty if it said nothing."""
        lines = [_STAMP.sub("", _plain(line)) for line in (self.errors.strip() or self.output).splitlines()]
        lines = [line for line in lines if line and _COMPLAINT.sub("", line) not in _SAYS_NOTHING]
        errors = [_COMPLAINT.sub("", line) for line in lines if _COMPLAINT.match(line)]
        return "; ".join(dict.fromkeys(errors) or lines[-1:])[:DETAIL_LENGTH_MAX]


def _plain(line: str) -> str:
    """Without what a terminal would obey."""
    return "".join(sign if sign.isprintable() else " " for sign in line).strip()


def find_agent(agent: str) -> str:
    """The whole path of an agent.

    Raises ClusterError(``agent-not-found``).
    """
    path = shutil.which(agent, path=os.pathsep.join((os.environ.get("PATH", ""), SEARCHED)))
    if path is None:
        raise ClusterError(
            "agent-not-found",
            f"there is no fence agent {agent!r} on this node; install it (package fence-agents) or give its whole path",
        )
    return path


def run_agent(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> AgentRun:
    """Run an agent to its end.

    Raises ClusterError: ``agent-not-found``; ``agent-failed`` when the system refuses to start it; ``agent-timeout``.
    """
    path = find_agent(agent)
    given = "".join(f"{name}={value}\n" for name, value in parameters.items()).encode("utf-8", "surrogateescape")
    # The service may run with real-time priority; what it starts must not.
    ordinary = shutil.which("chrt")
    words = [ordinary, "--other", "0", path] if ordinary else [path]
    try:
        process = subprocess.Popen(
            words,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
            close_fds=True,
            # What it and the programs that it asks say is read by people and by programs alike.
            env={**os.environ, "LC_ALL": "C", "LANGUAGE": ""},
        )
    except OSError as error:
        raise ClusterError("agent-failed", f"fence agent {path} cannot be started: {error.strerror}") from error
    try:
        output, errors, ended = _converse(process, given, time.monotonic() + timeout_ms / 1000)
    finally:
        # Also what it left behind: a fence agent has nothing to do after its end.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        status = process.wait()
        for stream in (process.stdin, process.stdout, process.stderr):
            assert stream is not None
            with contextlib.suppress(OSError):
                stream.close()
    if not ended:
        raise ClusterError("agent-timeout", f"fence agent {agent} did not end within {timeout_ms} ms and was killed")
    return AgentRun(
        status=status,
        output=output.decode("utf-8", "replace"),
        errors=errors.decode("utf-8", "replace"),
        cut=OUTPUT_BYTES_MAX in (len(output), len(errors)),
    )


def _converse(process: subprocess.Popen[bytes], given: bytes, end_s: float) -> tuple[bytes, bytes, bool]:
    """Feed and read until the process ends or its time is over; what it said, and whether it ended."""
    stdin, stdout, stderr = process.stdin, process.stdout, process.stderr
    assert stdin is not None
    assert stdout is not None
    assert stderr is not None
    kept: dict[int, bytearray] = {stdout.fileno(): bytearray(), stderr.fileno(): bytearray()}
    for stream in (stdin, stdout, stderr):
        os.set_blocking(stream.fileno(), False)
    pidfd, feeding = os.pidfd_open(process.pid), stdin.fileno()
    poller = select.poll()
    poller.register(pidfd, select.POLLIN)
    for number in kept:
        poller.register(number, select.POLLIN)
    poller.register(feeding, select.POLLOUT)
    ended = False
    try:
        while not ended and (left_s := end_s - time.monotonic()) > 0:
            for number, _ in poller.poll(max(1, int(left_s * 1000))):
                if number == pidfd:
                    ended = True
                elif number == feeding:
                    given = _feed(stdin, given)
                    if not given:
                        poller.unregister(number)
                        stdin.close()
                elif not _drain(number, kept[number]):
                    poller.unregister(number)
    finally:
        os.close(pidfd)
    for number, held in kept.items():
        _drain(number, held)
    said = [bytes(held) for held in kept.values()]
    return said[0], said[1], ended


def _feed(stdin: IO[bytes], given: bytes) -> bytes:
    """Write what the pipe takes; what is left, nothing if the other end is closed."""
    try:
        return given[os.write(stdin.fileno(), given) :]
    except BlockingIOError:
        return given
    except OSError:
        return b""


def _drain(number: int, held: bytearray) -> bool:
    """Read what is there, and keep it up to the limit; False at the end of the stream."""
    for _ in range(64):
        try:
            chunk = os.read(number, 1 << 16)
        except BlockingIOError:
            return True
        except OSError:
            return False
        if not chunk:
            return False
        held += chunk[: OUTPUT_BYTES_MAX - len(held)]
    return True
