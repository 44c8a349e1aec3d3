"""The messages between a monitor and its fork server. A worker is named by a number that the monitor chooses."""

from __future__ import annotations

import signal
from typing import Final

import msgspec

MEMORY_BYTES_MAX: Final = 1 << 30
"""A worker that uses more memory is killed. The programs that it starts do not count."""
END_WITH_STACKS: Final = signal.SIGRTMAX
"""Makes a worker write the stacks of its threads to the resource's log and die, even while one keeps the GIL."""


class Fork(msgspec.Struct, frozen=True):
    """The request for a worker. It comes with the worker's control socket, and may come with a pipe for its output."""

    number: int
    resource: str
    tag: int


class Forked(msgspec.Struct, frozen=True, tag=True):
    """A worker exists. The message comes with its pidfd."""

    number: int
    pid: int


class Exited(msgspec.Struct, frozen=True, tag=True):
    """A worker has ended, or could not be created."""

    number: int
    status: int
    """The exit status, or the negated number of the signal."""
    was_too_large: bool = False
    refusal: str = ""
    """Why there never was a process."""


Notice = Forked | Exited
