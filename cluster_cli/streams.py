"""Standard output and standard error: tolerant of the terminal's encoding, and kept in order."""

from __future__ import annotations

import contextlib
import errno
import io
import sys
from collections.abc import Iterator

from clussvc.plugin.commands.output.screen import printable


def prepare() -> None:
    """Print a question mark for characters that the terminal's encoding lacks, instead of failing."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="replace")


@contextlib.contextmanager
def full_disk_reported() -> Iterator[None]:
    """Exit with a message, and not a traceback, if the output goes to a full disk."""
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
            raise
        sys.stdout = None
        sys.exit(f"Error: The output cannot be written: {error.strerror}. The command may have taken effect.")


def has_input() -> bool:
    """Return whether data from a pipe or a file wait on standard input. Nothing is read."""
    import fcntl
    import termios

    if sys.stdin is None or sys.stdin.isatty():
        return False
    try:
        return any(fcntl.ioctl(sys.stdin, termios.FIONREAD, bytes(4)))
    except OSError:
        return False


def print_progress(line: str) -> None:
    """Print a progress line, and flush it so that it also appears at once in a pipe."""
    print(printable(line), flush=True)


def print_error(text: str) -> None:
    """Print to standard error, after flushing standard output."""
    if sys.stdout is not None:
        sys.stdout.flush()
    print(printable(text), file=sys.stderr, flush=True)


def at_terminal() -> bool:
    """Return whether a person can be asked."""
    return all(each is not None and each.isatty() for each in (sys.stdin, sys.stdout))


def ask(question: str) -> bool:
    """Ask a question at the terminal. Anything but yes means no."""
    print(f"{question} [y/N] ", end="", flush=True)
    return sys.stdin.readline().strip().casefold() in ("y", "yes")
