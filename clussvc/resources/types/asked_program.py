"""Runs a program to ask it something. Whatever it does, it ends in time, and nothing of it is left.

For questions that come without a resource, whose processes would be kept by its monitor. A program may print without
end, hang, or put a part of itself into the background: what it says is kept to a bounded length, and whatever it has
started is found by a mark in the environment.
"""

from __future__ import annotations

import itertools
import os
import select
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.processes import kill_all, tree_of

SAID_MAX: Final = 1 << 20
"""How much it may say, in bytes."""
KILL_LIMIT_MS: Final = 1_000
MARKER: Final = "CLUSSVC_ASKED"

_numbers = itertools.count(1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Said:
    """How it ended, and what it printed."""

    status: int
    output: bytes
    errors: bytes

    @property
    def endless(self) -> bool:
        """Whether it printed more than anybody reads, and was killed for that."""
        return SAID_MAX in (len(self.output), len(self.errors))


def ask_program(words: Sequence[str], environment: Mapping[str, str], limit_ms: int) -> Said:
    """Run it to its end. Raises ClusterError: ``start-failed``, ``command-stuck``."""
    mark = f"{os.getpid()}-{next(_numbers)}"
    try:
        process = subprocess.Popen(
            words,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            cwd="/",
            env={**environment, MARKER: mark},
            start_new_session=True,
        )
    except OSError as error:
        raise ClusterError("start-failed", f"{words[0]} cannot be started: {error.strerror}") from error
    assert process.stdout is not None
    assert process.stderr is not None
    with process.stdout, process.stderr:
        heard = {process.stdout.fileno(): bytearray(), process.stderr.fileno(): bytearray()}
        try:
            ended = _listen(process.pid, heard, monotonic_ms() + limit_ms)
        finally:
            kill_all(tree_of(lambda: (process.pid,), f"{MARKER}={mark}"), KILL_LIMIT_MS)
            process.wait()
    if not ended:
        raise ClusterError(
            "command-stuck", f"{' '.join(words)} did not end within {limit_ms} ms and was killed", retryable=True
        )
    output, errors = (bytes(each) for each in heard.values())
    return Said(status=process.returncode, output=output, errors=errors)


def _listen(pid: int, heard: dict[int, bytearray], until_ms: int) -> bool:
    """Hear it until it ends, or has said enough. Others may keep its pipes open for longer, so these do not tell."""
    pidfd = os.pidfd_open(pid)
    poller = select.poll()
    for number in (pidfd, *heard):
        os.set_blocking(number, False)
        poller.register(number, select.POLLIN)
    ended = False
    try:
        while not ended and (left_ms := until_ms - monotonic_ms()) > 0:
            for number, _ in poller.poll(left_ms):
                if number == pidfd:
                    ended = True
                elif not _hear(number, heard[number]):
                    poller.unregister(number)
            ended = ended or any(len(kept) >= SAID_MAX for kept in heard.values())
    finally:
        os.close(pidfd)
    for number, kept in heard.items():
        _hear(number, kept)
    return ended


def _hear(number: int, kept: bytearray) -> bool:
    """Read what a pipe holds; False at its end."""
    for _ in range(16):  # Its other end may be filled as fast as it is read.
        try:
            chunk = os.read(number, 1 << 16)
        except BlockingIOError:
            return True
        if not chunk:
            return False
        kept += chunk[: SAID_MAX - len(kept)]
    return True
